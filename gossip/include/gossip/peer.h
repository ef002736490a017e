/* peer: one node's whole protocol. Owns the modules and the volumes, routes events to them and their notes to
 * each other. It also decides which contents and volumes this store lets go of. The node and the simulator
 * both drive exactly this. */
#ifndef GOSSIP_PEER_H
#define GOSSIP_PEER_H

#include "gossip/bucket_options.h"
#include "gossip/control.h"
#include "gossip/quorum.h"
#include "gossip/replication.h"
#include "gossip/swarm.h"
#include "replica/path_set.h"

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

enum gossip_peer_request_kind {
    GOSSIP_PEER_CONTROL, /* control: the volume registry and `cluster init`; its token is set from this one */
    /* view_options (id may be zero: one is drawn; snapshot and vector are set here, and symbolic links in
     * sub are resolved; a REPLICA_VIEW_FIXED view is opened as given) → view id, apply_seq */
    GOSSIP_PEER_VIEW_OPEN,
    GOSSIP_PEER_VIEW_CLOSE, /* view */
    /* view, edit: called in a step until it does not return AGAIN; its result is the answer. Edits of one
     * view are carried out one after the other, in the order of their requests */
    GOSSIP_PEER_VIEW_EDIT,
    GOSSIP_PEER_COMMIT, /* view → commit result, and its codes: gossip/quorum.h */
    /* view: its commit under way is not wanted any more → nothing: it will certainly not happen, ends with
     * REFUSED, and its drafts are kept. BUSY: somebody may have been asked to mint it, it goes on. NOTFOUND:
     * none is under way */
    GOSSIP_PEER_WITHDRAW,
    GOSSIP_PEER_RELOAD, /* view, mode, at_least → reload result (gossip/quorum.h) */
    /* volume, offered: contents above GOSSIP_CARRIED_MAX that a commit will name soon start their way to the
     * voters → nothing, at once. In a volume with a bucket, all written contents are offered, and go there instead;
     * `content` is the version that they replace, if any */
    GOSSIP_PEER_OFFER,
    /* volume, content, first, count (0: all) → when present: nothing, or for a whole content the bytes received
     * meanwhile. Of a content that is larger than
     * contents_limit only ranges of a few chunks, and what was read of it goes first. BUSY: all the space is
     * taken by what others are reading; ask again */
    GOSSIP_PEER_FETCH,
    /* volume, content, first: that chunk, which was here, has been read → nothing, at once. What follows is
     * brought to whoever reads in order */
    GOSSIP_PEER_WAS_READ,
    /* bytes: evicts up to so many → nothing, if any were freed. NOSPACE: nothing is only cached; BUSY: it is in use, so
     * ask again. With is_write, a voter also frees history */
    GOSSIP_PEER_MAKE_SPACE,
    /* volume: asks its voters how far back they have the history (replica/horizon.h) → as FREE_HISTORY */
    GOSSIP_PEER_HORIZON,
    /* volume: its voters free its history now → for each voter: store, whether it has answered, the bytes that it freed,
     * and what holds the rest (gossip/space.h). DENIED: the credential may not write to the volume */
    GOSSIP_PEER_FREE_HISTORY,
    /* dry_run: lets go of contents that nothing needs here → struct gossip_released; BUSY: not now. Of those
     * in `offered` only, if there are any; else of those that `volume` names, if it is given */
    GOSSIP_PEER_RELEASE,
    /* volume, path: what these names lead to stays, now and after later commits → nothing; NOSPACE: too many.
     * With `held` only until CANCEL, and no answer before; BUSY: too many are held. `targets` stay as well, and
     * replace those that the pin had. With `updates`, a path that is not pinned is left so */
    GOSSIP_PEER_PIN,
    /* volume, path: ends the pins of it and of what is below → how many; NOTFOUND: there are none */
    GOSSIP_PEER_UNPIN,
    GOSSIP_PEER_CANCEL, /* token of an earlier request whose caller has gone; no answer */
    /* → nothing, if this node is up to date and any other voter may be stopped now. UNAVAILABLE, with the
     * reason: not yet. BUSY: another check is running. REFUSED: this node is a cache */
    GOSSIP_PEER_READINESS,
    /* view_options (only its volume, and its version: a commit or a time), mode, path (empty, or the position of the
     * previous answer) → array [cut, parts]: that commit, and a page of its changes (replica/cut.h) */
    GOSSIP_PEER_SHOW,
    /* volume: a voter pushes its commits to this node until CANCEL → an empty progress answer at once, and whenever the
     * volume's applied state or registry entry changes. NOTFOUND: the volume is not attached; BUSY: too many follow */
    GOSSIP_PEER_FOLLOW,
    GOSSIP_PEER_TAKE_OVER, /* dry_run: gossip/takeover.h */
    GOSSIP_PEER_BUCKET,    /* volume, bucket: gossip/bucket.h */
};

struct gossip_peer_request {
    enum gossip_peer_request_kind kind;
    uint64_t token; /* unique among those not yet finally answered; not 0 */
    struct gossip_control_request control;
    struct replica_view_options view_options; /* its sub-path: borrowed for the step */
    struct replica_id view;
    struct replica_id volume;
    struct gossip_group_call group; /* COMMIT */
    /* COMMIT: if not NULL, this finished list is committed (borrowed for the step). The view must have no uncommitted
     * changes, and shows the result only after a reload. The caller keeps the file data that the ops reference from
     * being deleted, for example with an open view that shows it. Only the module bucket commits a list without a view, in `volume` */
    const struct replica_op_list *ops;
    enum gossip_reload_mode mode;
    struct gossip_token at_least;
    /* RELOAD in two requests, for a caller that must prepare for the new snapshot. The first has `stays`: it applies
     * the commits, leaves the view alone, and answers with nothing. The second has mode LOCAL and `up_to` (borrowed for
     * the step): a state that the volume has had since, to which the view moves */
    bool stays;
    const struct gossip_snapshot *up_to;
    uint32_t timeout_ms; /* CONTROL, VIEW_OPEN, COMMIT, RELOAD: without progress; 0: the module's default */
    struct replica_content_id content;
    uint32_t first, count;
    bool
        is_prefetch; /* FETCH: nobody waits for it, so it displaces no data in use, and a range may be shortened */
    bool
        is_exact; /* FETCH: the caller is not a sequential reader, so nothing after the range is prefetched */
    bool is_warm; /* FETCH: the data is kept as if it had been reused */
    uint64_t bytes;
    bool is_write; /* MAKE_SPACE */
    bool dry_run;  /* RELEASE, TAKE_OVER: only reports */
    const struct replica_content_id
        *offered; /* OFFER, RELEASE (at most GOSSIP_RELEASE_MAX): borrowed for the step */
    size_t offered_n;
    struct replica_path path; /* PIN, UNPIN: borrowed for the step */
    /* PIN: where the symbolic links in path and below it lead. Borrowed for the step; NULL: there are none. */
    const struct replica_path_set *targets;
    const struct gossip_bucket_request *bucket; /* BUCKET: borrowed until the final answer or CANCEL */
    bool held, updates;
    int (*edit)(void *context, struct replica_view *view, struct replica_kv_batch *log);
    void *context; /* borrowed until the final answer */
    /* EDIT: the answer waits until what was written is synced, contents that are filled included */
    bool durable;
    struct replica_message
        message; /* COMMIT: if several requests share a commit, the first message is kept. */
};

#define GOSSIP_RELEASE_MAX 50 /* contents that one request names: a few reads each */

/* What RELEASE has come to: as an array in this order. */
struct gossip_released {
    uint64_t contents, bytes; /* let go of, or with dry_run what could be */
    /* Stays: this store votes for its volume; it is pinned; somebody needs it now; most voters are away, so
     * this may be the only copy. */
    uint64_t seat_bytes, pin_bytes, use_bytes, alone_bytes;
};
#define GOSSIP_RELEASED_ITEMS 6

/* What is pinned. Paths are kept as names: what they lead to may change, or not be there. */
#define GOSSIP_PINS_MAX      1000 /* each is asked before a content goes */
#define GOSSIP_PINS_HELD_MAX 1000 /* besides: who may only hold some takes no place from those that last */
struct gossip_pin {
    struct replica_id volume;
    struct replica_path path; /* borrowed until the next step */
    bool rests;               /* it keeps nothing until its volume, which is deleted, is undeleted */
};

enum gossip_peer_event_kind {
    GOSSIP_PEER_EVENT_START,
    GOSSIP_PEER_EVENT_TIMER,
    GOSSIP_PEER_EVENT_MESSAGE, /* module, message */
    GOSSIP_PEER_EVENT_SYNCED,  /* batches up to synced are durable */
    GOSSIP_PEER_EVENT_REQUEST, /* request, borrowed until the step returns (its edit context longer) */
    /* view, draft, size: became content (or inline bytes), or code */
    GOSSIP_PEER_EVENT_SETTLED,
    GOSSIP_PEER_EVENT_PIECE,      /* source, content, piece, following, bytes, code */
    GOSSIP_PEER_EVENT_UPLOADED,   /* source: the receiver, content, piece, bytes, code */
    GOSSIP_PEER_EVENT_RESOLVED,   /* endpoints of the --join names, resolved anew */
    GOSSIP_PEER_EVENT_MAP_SYNCED, /* the map kv is durable as of when the update's map_mark was taken */
    /* size: cached data is evicted while the store holds more; bytes: how many more it can take, a hint for placement */
    GOSSIP_PEER_EVENT_CAPACITY,
    /* content: the shell found its bytes damaged, and let go of them. Said again now and then until it is
     * whole */
    GOSSIP_PEER_EVENT_DAMAGED,
    GOSSIP_PEER_EVENT_LEAVE, /* the process ends in order: the others are told; seats stay */
    /* code: a write or sync failed. From now on this peer neither votes nor writes: it is a member, gives
     * contents away, and takes requests to read what is here (VIEW_OPEN with mode LOCAL, closing such a view,
     * FETCH); others are answered with code. Commits, reloads, openings and control requests under way are
     * not answered any more: the shell does */
    GOSSIP_PEER_EVENT_FAILED,
    GOSSIP_PEER_EVENT_BUCKET, /* result: an order has ended */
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
    struct replica_blob blob;
    uint64_t size;
    const int64_t *mtime_ns; /* of the draft; NULL: not known */
    struct replica_id source;
    struct replica_content_id content;
    struct replica_piece piece;
    uint32_t following; /* Further chunks of the run that were written with `piece`; 0 unless code is 0. */
    bool is_buffered;   /* The piece waited in memory before it was written, as on the data channel. */
    uint64_t bytes;
    int code;
    const char *const *endpoints;
    size_t endpoints_n;
    const struct gossip_bucket_result *result; /* gossip/bucket.h */
};
/* Bad messages are counted and dropped, never an error. Errors: NOMEM, IO, CORRUPT: the shell must stop. */
int gossip_peer_step(struct gossip_peer *peer, const struct gossip_peer_event *event,
                     struct gossip_update *update);

/* Read-only access for the shell's own answers (status, listings); valid between steps. */
const struct gossip_member *gossip_peer_member(const struct gossip_peer *peer);
const struct gossip_control *gossip_peer_control(const struct gossip_peer *peer);
const struct gossip_swarm *gossip_peer_swarm(const struct gossip_peer *peer);
struct replica_views *gossip_peer_views(const struct gossip_peer *peer);
/* The volume's replica here; NULL if it is not attached (yet). */
struct replica_volume *gossip_peer_volume(const struct gossip_peer *peer, const struct replica_id *id);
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
/* Whether other nodes that can be reached hold whatever was committed to the volume. Else this store may have
 * the only copy of something. */
bool gossip_peer_is_held_elsewhere(const struct gossip_peer *peer, const struct replica_id *volume);
/* Whether the voters' history of the volume differs from this node's, and the node has not followed them
 * yet. */
bool gossip_peer_is_diverged(const struct gossip_peer *peer, const struct replica_id *volume);
/* By how much this node's clock is ahead of the others' (the middle one of the voters that last answered its
 * commits). False: no other has. */
bool gossip_peer_clock_ahead(const struct gossip_peer *peer, int64_t *ret_ms);
uint64_t
gossip_peer_malformed(const struct gossip_peer *peer); /* messages dropped as malformed or not allowed */

/* Aborts if something does not hold that always must: a fault of our own. For tests and simulations, after
 * each step. */
void gossip_peer_check_invariants(const struct gossip_peer *peer);

#endif
