/* The inside of a peer: its modules, and what it routes. */
#ifndef GOSSIP_SRC_PEER_H
#define GOSSIP_SRC_PEER_H

#include "gossip/group.h"
#include "gossip/peer.h"
#include "gossip/revocation.h"
#include "replica/transaction.h"
#include "retention/purge_return.h"
#include "retention/retention.h"
#include "retention/survey.h"
#include "volume/local/view_edits.h"
#include "volume/lock/lock.h"
#include "volume/quorum/voter/quorum_readiness.h"
#include "volume/replication/attached_volume.h"
#include "volume/replication/replication.h"
#include "volume/shared/shared.h"

/* What was kept last of where the control log's members are. */
struct peer_addresses {
    uint64_t changes; /* of membership, when last looked at */
    size_t n;
    struct replica_id stores[GOSSIP_CONTROL_MEMBERS_MAX];
};

struct gossip_peer {
    struct gossip_principal principal;
    struct replica_id self;
    struct replica_transaction log_transaction, map_transaction; /* over the batches of the running step */
    struct replica_kv *log, *map;                                /* those two, which all modules read */
    struct replica_contents *contents;
    struct gossip_member *member;
    struct gossip_control *control;
    struct gossip_swarm *swarm;
    struct gossip_bucket *bucket;
    struct gossip_running running;
    struct gossip_rpc rpc;
    struct gossip_leases *leases;
    struct gossip_readers readers;
    struct survey_responder survey;
    struct replica_views *views;
    struct attached_volume_table table;
    struct gossip_replication replication;
    struct gossip_quorum quorum;
    struct gossip_random random;
    struct view_edits edits;
    struct gossip_shared shared;
    struct gossip_locks locks;
    uint64_t malformed;
    bool ended; /* its store has lost what it had synced, and has said so */
    struct gossip_retention retention;
    struct peer_addresses addresses;
    uint64_t anchors_due_ms;
    struct quorum_readiness readiness;
    struct gossip_revocation revocation;
    struct purge_returns returns;
    struct {
        uint64_t commits_n;
        bool is_committing; /* for one volume at a time */
    } nameless;
};

int peer_request(struct gossip_peer *peer, const struct gossip_peer_event *event,
                 struct gossip_update *update);
/* Makes a module's request in the running step. context: the peer. */
int peer_request_for_module(void *context, const struct gossip_peer_request *request);
/* Starts a GOSSIP_PEER_FETCH at once, in the running step. context: the peer. */
int peer_request_fetch(void *context, const struct gossip_peer_request *request);

/* The store failed: ends all edits. From then on only peer_failed_takes says what goes on. */
void peer_failed_begin(struct gossip_peer *peer, int code, struct gossip_update *update);
/* Whether an event still concerns a peer whose store has failed; requests that do not are answered. */
bool peer_failed_takes(struct gossip_peer *peer, const struct gossip_peer_event *event,
                       struct gossip_update *update);

/* bases.c: the `bases` of struct gossip_swarm_directory. */
bool peer_bases_of(void *context, const struct replica_id *volume, const struct replica_content_id *content,
                   struct replica_bases *ret_bases);

/* places.c: where the program of a FETCH reads. The place's path points into `text`. False: it is not known. */
bool peer_places_find(const struct gossip_peer *peer, const struct gossip_peer_request *request,
                      char text[REPLICA_PATH_MAX + 1], struct gossip_planner_place *ret_place);
/* The `walk` and `view_bytes` of struct gossip_swarm_directory. */
int peer_places_walk(void *context, const struct gossip_planner_walk *walk, size_t *reads);
uint64_t peer_places_view_bytes(void *context, const struct replica_id *id);

/* traces.c: gives the swarm its module traces. Errors: NOMEM. */
int peer_traces_attach(struct gossip_peer *peer, uint64_t seed);

/* anchors.c: tells membership which nodes this one depends on. */
void peer_anchors_update(struct gossip_peer *peer, uint64_t now_ms);

/* nameless.c: frees the linked files that have no name left. Errors: those of the store. */
int peer_nameless_tick(struct gossip_peer *peer, struct gossip_update *update);
void peer_nameless_take_answers(struct gossip_peer *peer, struct gossip_update *update);

/* addresses.c: membership hears where an earlier life found others; this life keeps that up to date. */
int peer_addresses_recall(struct gossip_peer *peer);
void peer_addresses_keep(struct gossip_peer *peer, struct gossip_update *update);

#endif
