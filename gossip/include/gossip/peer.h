/* peer: one node's whole protocol. Owns the modules and the volumes, routes events to them and their notes to
 * each other. The node and the simulator both drive exactly this. */
#ifndef GOSSIP_PEER_H
#define GOSSIP_PEER_H

#include "gossip/access.h"
#include "gossip/bucket_options.h"
#include "gossip/bucket_status.h"
#include "gossip/clocks.h"
#include "gossip/control.h"
#include "gossip/quorum.h"
#include "gossip/replication.h"
#include "gossip/request.h"
#include "gossip/space.h"
#include "gossip/swarm.h"

struct gossip_peer_options {
    struct gossip_member_options member;
    struct gossip_control_options control;
    struct gossip_replication_options replication;
    struct gossip_quorum_options quorum;
    struct gossip_swarm_options swarm;
    struct gossip_bucket_options bucket;
    struct gossip_directory *directory; /* borrowed; outlives the peer */
    struct gossip_member_record self;   /* store, generation, endpoint, roles … */
    struct gossip_principal principal;  /* our own credential */
    struct replica_secret secret;       /* the store's, by which it knows its own words again */
    const char *const *join;            /* borrowed for the call */
    size_t join_n;
    /* Bytes of contents; cached ones are let go of in good time before it; 0: none */
    uint64_t contents_limit;
    uint64_t seed;
};
/* Every module's defaults; self, principal and join are the caller's. */
void gossip_peer_options_default(struct gossip_peer_options *options);

struct gossip_peer;

/* log, map and contents are borrowed, outlive the peer, and are read by it; only the shell writes them
 * (contents: also the peer, by ingest, begin and remove). Loads what an earlier life stored, then expects a
 * START event. Errors: CORRUPT, VERSION, IO, NOMEM. */
int gossip_peer_new(const struct gossip_peer_options *options, struct replica_kv *log, struct replica_kv *map,
                    struct replica_contents *contents, struct gossip_peer **ret_peer);
void gossip_peer_destroy(struct gossip_peer **peer);
/* Our own credential is another one from now on. Between steps. */
void gossip_peer_set_principal(struct gossip_peer *peer, const struct gossip_principal *principal);
/* Between steps: at that time the store, which may be this node's, was waiting for a disk that completed requests. The
 * timeouts of commits, reloads and locks count from then, if it is this node or a voter of their volume, and unless a
 * majority of those voters is offline. */
void gossip_peer_note_disk_progress(struct gossip_peer *peer, const struct replica_id *store, uint64_t at_ms);
/* Without an auditor, nothing is recorded. */
void gossip_peer_set_auditor(struct gossip_peer *peer, gossip_auditor_fn auditor, void *context);

enum gossip_peer_event_kind {
    GOSSIP_PEER_EVENT_START,
    GOSSIP_PEER_EVENT_TIMER,
    GOSSIP_PEER_EVENT_MESSAGE, /* module, message */
    GOSSIP_PEER_EVENT_SYNCED,  /* batches up to synced are durable */
    GOSSIP_PEER_EVENT_REQUEST, /* request, borrowed until the step returns (its edit context longer) */
    /* view, draft, size: became content (or inline bytes), or code */
    GOSSIP_PEER_EVENT_SETTLED,
    GOSSIP_PEER_EVENT_PIECE, /* source, content, piece, following, bytes, code (STALE: an unusable difference) */
    GOSSIP_PEER_EVENT_UPLOADED,   /* source: the receiver, content, piece, bytes, code */
    GOSSIP_PEER_EVENT_RESOLVED,   /* endpoints of the --join names, resolved anew */
    GOSSIP_PEER_EVENT_MAP_SYNCED, /* the map kv is durable as of when the update's map_mark was taken */
    /* size: cached data is evicted while the store holds more; bytes: how many more it can take, a hint for placement */
    GOSSIP_PEER_EVENT_CAPACITY, /* code: NOSPACE while the store counts as full */
    /* content: the shell found its bytes damaged, and let go of them. Said again now and then until it is
     * whole */
    GOSSIP_PEER_EVENT_DAMAGED,
    GOSSIP_PEER_EVENT_WRITTEN, /* content, code: from replica_contents_behind_work */
    GOSSIP_PEER_EVENT_LEAVE,   /* the process ends in order: the others are told; seats stay */
    /* code: a write or sync failed. From now on this peer neither votes nor writes: it is a member, gives
     * contents away, and takes requests to read what is here (VIEW_OPEN with mode LOCAL, closing such a view,
     * FETCH); others are answered with code. Commits, reloads, openings and control requests under way are
     * not answered any more: the shell does */
    GOSSIP_PEER_EVENT_FAILED,
    GOSSIP_PEER_EVENT_BUCKET,  /* result: an order has ended */
    GOSSIP_PEER_EVENT_FLUSHED, /* content, bytes: so many more of a deferred content have reached the disk */
    GOSSIP_PEER_EVENT_CONTACT, /* contact */
};
struct gossip_peer_event {
    enum gossip_peer_event_kind kind;
    struct gossip_time time;
    uint64_t batch;  /* number that the update of this step will get */
    uint64_t synced; /* every batch up to this is durable */
    enum gossip_module module;
    struct gossip_message message;
    const struct gossip_peer_request *request;
    struct replica_id view;
    uint64_t draft;
    bool has_base; /* SETTLED: as in an OFFER */
    struct replica_blob blob;
    uint64_t size;
    const int64_t *mtime_ns; /* of the draft; NULL: not known */
    uint64_t written_ms;     /* the wall clock at the draft's last write; 0: not known */
    struct replica_id source;
    struct replica_content_id content;
    struct replica_piece piece;
    uint32_t following; /* Further chunks of the run that were written with `piece`; 0 unless code is 0. */
    bool is_buffered;   /* The piece waited in memory before it was written, as on the data channel. */
    uint64_t bytes;
    uint64_t saved_bytes; /* The part of `bytes` that differences kept off the network. */
    bool is_link_faster;  /* UPLOADED: differences would have been slower than whole chunks. */
    int code;
    const char *const *endpoints;
    size_t endpoints_n;
    const struct gossip_bucket_result *result; /* gossip/bucket.h */
    const struct gossip_contact *contact;
};
/* Bad messages are counted and dropped, never an error. Errors: NOMEM, IO, CORRUPT: the shell must stop. */
int gossip_peer_step(struct gossip_peer *peer, const struct gossip_peer_event *event,
                     struct gossip_update *update);
/* The step's batches have been applied: deletes and evicts the contents that it has ordered, unless they have a reason to
 * stay by now. It may add answers to the update, and set `sync`, `again` and `wake_ms`. Errors: as of a step. */
int gossip_peer_step_applied(struct gossip_peer *peer, struct gossip_update *update);

/* The shell starts its own calls (gossip/rpc.h) and asks for leases (gossip/lease.h) between steps. */
struct gossip_rpc *gossip_peer_rpc(const struct gossip_peer *peer);
struct gossip_leases *gossip_peer_leases(const struct gossip_peer *peer);
struct gossip_revocation *gossip_peer_revocation(const struct gossip_peer *peer); /* gossip/revocation.h */

/* Read-only access for the shell's own answers (status, listings); valid between steps. */
const struct gossip_member *gossip_peer_member(const struct gossip_peer *peer);
const struct gossip_control *gossip_peer_control(const struct gossip_peer *peer);
const struct gossip_swarm *gossip_peer_swarm(const struct gossip_peer *peer);
struct replica_views *gossip_peer_views(const struct gossip_peer *peer);
/* The volume's replica here; NULL if it is not attached (yet). */
struct replica_volume *gossip_peer_volume(const struct gossip_peer *peer, const struct replica_id *id);
/* None unless this node is a voter of the volume. */
struct gossip_proposals gossip_peer_proposals(const struct gossip_peer *peer,
                                              const struct replica_id *volume);
/* Whether anything here names that content: a version that is kept, a view, a commit on its way. Else it is
 * past, and may be nowhere. */
bool gossip_peer_names(const struct gossip_peer *peer, const struct replica_content_id *content);
/* The pins that last, in no order; i below the first one's result. */
size_t gossip_peer_pins(const struct gossip_peer *peer);
struct gossip_pin gossip_peer_pin_at(const struct gossip_peer *peer, size_t i);
/* Deltas that earlier lives had put in order and the map does not show yet: views of a later snapshot show
 * too little. */
uint64_t gossip_peer_behind(const struct gossip_peer *peer,
                            const struct replica_id *volume); /* NULL: of all */
/* The apply_seq up to which the shell may take versions from the queue of replica/map_extended.h. It is 0 while a voter is
 * still fetching their data, and if the volume is not attached. */
uint64_t gossip_peer_foldable_seq(const struct gossip_peer *peer, const struct replica_id *volume);
/* Whether other nodes that can be reached hold whatever was committed to the volume. Else this store may have
 * the only copy of something. */
bool gossip_peer_is_held_elsewhere(const struct gossip_peer *peer, const struct replica_id *volume);
/* Whether the voters' history of the volume differs from this node's, and the node has not followed them
 * yet. */
bool gossip_peer_is_diverged(const struct gossip_peer *peer, const struct replica_id *volume);
/* Compares this node's clock with those of the live voters that have answered its commits. */
void gossip_peer_compare_clocks(const struct gossip_peer *peer, struct gossip_time time,
                                struct gossip_clocks_report *ret_report);
uint64_t
gossip_peer_malformed(const struct gossip_peer *peer); /* messages dropped as malformed or not allowed */

/* Begins a scan (gossip/holdings.h), which is returned to the caller and borrows the peer. Errors: NOMEM. */
struct gossip_holdings;
int gossip_peer_holdings_new(const struct gossip_peer *peer, const struct replica_id *volume,
                             struct gossip_holdings **ret_holdings);

struct gossip_space_status gossip_space_status(const struct gossip_peer *peer);
/* Returns what has been freed since the last call, one volume at a time. False: there is nothing more. */
bool gossip_space_take_freed(struct gossip_peer *peer, struct gossip_space_freed *ret_freed);

/* GOSSIP_BUCKET_STATUS without a request; `objects` and `bytes` may be a few seconds old. False: this node is not the
 * voter that archives the volume, or that did so until the volume was fenced. */
bool gossip_peer_bucket_status(const struct gossip_peer *peer, const struct replica_id *volume,
                               struct gossip_bucket_status *ret_status);
/* Between steps: the node has begun to shut down, and GOSSIP_BUCKET_STOP will follow its last commits. Other voters that stop
 * meanwhile wait for it. */
void gossip_peer_bucket_begin_stop(struct gossip_peer *peer);

/* Aborts if something does not hold that always must: a fault of our own. For tests and simulations, after
 * each step. */
void gossip_peer_check_invariants(const struct gossip_peer *peer);

#endif
