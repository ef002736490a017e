/* Subscriptions: how a node that follows a volume gets every commit promptly.
 *
 * A follower (subscription.c) sends SUBSCRIBE to one voter of the volume about every second. That voter (subscribers.c)
 * keeps it as a subscriber for the length of a lease, and sends it a PUSH with the deltas that it has put in order since
 * the last one. Each SUBSCRIBE is answered with a PUSH too, which proves that the voter is alive and reveals a lost PUSH.
 *
 * Subscriptions only lower the latency. They are kept in memory, and digests and pulls still deliver whatever they miss.
 * Messages: docs/internals/protocol-volumes.md, "Subscriptions". */
#ifndef GOSSIP_SRC_SUBSCRIPTION_H
#define GOSSIP_SRC_SUBSCRIPTION_H

#include "gossip/control.h"

enum { MESSAGE_SUBSCRIBE = 8 };

#define SUBSCRIPTION_RENEW_MS 1000
/* The lease outlasts several lost renewals. A follower renews as long after its last caller has gone, because a watch
 * is a series of calls. */
#define SUBSCRIPTION_LEASE_MS 5000
#define FOLLOW_REQUESTS_MAX   4096  /* Open FOLLOW requests of a node; another one gets BUSY. */
#define SUBSCRIBERS_MAX       16384 /* Of a voter, over all volumes; another SUBSCRIBE gets no answer. */

struct gossip_replication;
struct gossip_replication_event;

struct subscriptions {
    struct subscription *items; /* one for each followed volume */
    size_t n, capacity;
    struct follow_request *followers;
    size_t followers_n, followers_capacity;
};

struct subscribers {
    struct subscriber *items; /* sorted by volume and store */
    size_t n, capacity;
    size_t turn;         /* The next round of pushes starts at this index. */
    size_t unvisited;    /* Subscribers that have not had their turn since the last commit. */
    uint64_t push_at_ms; /* The earliest time of the next round. */
    uint64_t expire_at_ms;
};

/* subscription.c */
/* Starts a GOSSIP_PEER_FOLLOW request. Errors: NOMEM. */
int subscription_follow(struct gossip_replication *replication, const struct replica_id *volume,
                        uint64_t token, struct gossip_update *update);
void subscription_cancel(struct gossip_replication *replication, uint64_t token);
/* Tells the volume's FOLLOW requests that its state or its registry entry has changed. */
void subscription_notify(const struct gossip_replication *replication, const struct replica_id *volume,
                         struct gossip_update *update);
/* A seat of the volume has sent a PUSH. */
void subscription_hear(struct gossip_replication *replication, const struct replica_id *volume,
                       const struct replica_id *from, uint64_t now_ms);
/* Whether to leave out a digest of the volume. While a voter answers the subscription, most are left out. */
bool subscription_spares_digest(struct gossip_replication *replication, const struct replica_id *volume);
void subscription_tick(struct gossip_replication *replication, uint64_t now_ms, struct gossip_update *update);
/* Frees both sides. */
void subscription_close(struct gossip_replication *replication);

/* subscribers.c. Errors: as gossip_replication_step. */
int subscribers_receive(struct gossip_replication *replication, const struct gossip_replication_event *event,
                        struct gossip_update *update);
/* Deltas were applied, or an image was installed. The pushes start in a later step. */
void subscribers_wake(struct gossip_replication *replication, uint64_t now_ms, struct gossip_update *update);
int subscribers_tick(struct gossip_replication *replication, uint64_t now_ms, struct gossip_update *update);

#endif
