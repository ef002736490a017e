/* The swarm in a cache group (gossip/group.h). A reader gets each stripe from its owner (swarm_route.c), and an owner fetches
 * from the voters what it is asked for and lacks (swarm_relay.c).
 *
 *   reader ──ASK, read-through──▸ owner ──ASK──▸ deputy, which may have owned the stripe before
 *      │                            └──if the deputy lacks it──▸ voters
 *      └──if the owner refuses or times out──▸ voters
 *
 * A node reads through only for stripes that it considers its own, and it never forwards those as read-through requests. So
 * requests do not loop while members disagree about the membership. */
#ifndef GOSSIP_SRC_SWARM_GROUP_H
#define GOSSIP_SRC_SWARM_GROUP_H

#include "gossip/group.h"
#include "gossip/swarm.h"
#include "replica/list.h"

/* Chunks that an owner fetches for others at once: in all, and for one peer. A peer of this version stays below its limits. */
#define SWARM_RELAYS_MAX           4096
#define SWARM_RELAY_BYTES_MAX      ((uint64_t)256 << 20)
#define SWARM_PEER_RELAYS_MAX      1024
#define SWARM_PEER_RELAY_BYTES_MAX ((uint64_t)32 << 20)

struct swarm_fetch;
struct swarm_holder;
struct swarm_item;
struct swarm_peer;
struct swarm_relay;
struct swarm_request;
struct swarm_routes;
struct swarm_run;

/* What the group adds to a peer. */
struct swarm_group_peer {
    /* As an owner. Read-through requests have their own queues, window and credit. Otherwise two members could fill their windows
     * with requests that the other one cannot serve until its own window has space. */
    struct replica_list ready[2]; /* holders, as in swarm_peer */
    uint32_t asked;
    uint64_t asked_bytes;
    bool is_full;
    uint64_t wait_heard_ms; /* when its last WAIT arrived */
    uint32_t timeouts;      /* in a row */
    uint64_t skipped_until_ms;
    /* As a reader. */
    struct replica_list relays;
    uint64_t relay_bytes;
    uint64_t wait_sent_ms;
};

/* What the group adds to the swarm. */
struct swarm_group {
    uint64_t asked_bytes;        /* of read-through requests to all owners */
    struct swarm_relay **relays; /* SWARM_RELAYS_MAX slots; NULL before the first relay */
    uint32_t relays_n, next_slot;
    uint64_t relay_bytes;
    uint64_t arrival_ms; /* when the last piece of any content arrived */
    struct gossip_swarm_group_status status;
};

/* swarm_route.c */

/* Makes the owner or the deputy the first holder of a new small fetch. */
void swarm_route_small(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Chooses the sources of the stripes that a large fetch needs next. It ends no request. */
void swarm_route_plan(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Cancels the requests to members that are no longer used. */
void swarm_route_cancel_stale(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* The fetch has no requests. */
void swarm_route_close(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Whether the group decides where this large fetch gets its chunks. */
bool swarm_route_is_active(const struct swarm_fetch *fetch);
/* Whether a member is about to be asked. */
bool swarm_route_is_queued(const struct swarm_fetch *fetch);
/* The chunks of that word which an ordinary holder may be asked for. */
uint64_t swarm_route_allowed(const struct swarm_holder *holder, size_t word);
/* The chunks of that word which no member is asked for. */
uint64_t swarm_route_direct(const struct swarm_fetch *fetch, size_t word);
/* The next chunk to request from the source of a stripe. */
bool swarm_route_pick(const struct swarm_holder *source, struct swarm_run *ret_run);
/* The source of the chunk's stripe if it is that store, or NULL. */
struct swarm_holder *swarm_route_source(const struct swarm_fetch *fetch, const struct replica_id *store,
                                        uint32_t chunk);
/* Counts a request that was added or is about to be freed. */
void swarm_route_count(struct gossip_swarm *swarm, const struct swarm_request *request, bool is_added);
/* For requests to a holder with is_member. */
bool swarm_route_is_expired(const struct gossip_swarm *swarm, const struct swarm_request *request);
void swarm_route_on_refused(struct gossip_swarm *swarm, const struct swarm_request *request);
/* The member has timed out or sent wrong bytes, and is skipped for a while. */
void swarm_route_give_up(struct gossip_swarm *swarm, struct swarm_holder *source);
void swarm_route_on_piece(struct gossip_swarm *swarm, const struct gossip_swarm_event *event);
void swarm_route_on_wait(struct gossip_swarm *swarm, const struct replica_id *from);

/* swarm_relay.c */

/* Starts to fetch a piece that the peer may read, and that is not here. Errors: ABSENT (this node does not fetch it for the
 * peer), BUSY (a limit is reached). */
int swarm_relay_begin(struct gossip_swarm *swarm, struct swarm_peer *peer, const struct swarm_item *item,
                      struct gossip_update *update);
/* Removes the answers for relays from the update, beginning at that index, and acts on them. */
void swarm_relay_take_answers(struct gossip_swarm *swarm, size_t first, struct gossip_update *update);
/* The fetch will not get its content soon, so the relays that wait for it are refused. */
void swarm_relay_refuse(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);
/* The peer no longer wants the item, or with NULL anything. The chunks are still fetched, because this node owns them. */
void swarm_relay_cancel(struct swarm_peer *peer, const struct swarm_item *item);
void swarm_relay_close(struct gossip_swarm *swarm);

#endif
