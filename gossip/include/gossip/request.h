/* The requests that local programs make of a peer (gossip/peer.h), which passes each to the module that serves it. */
#ifndef GOSSIP_REQUEST_H
#define GOSSIP_REQUEST_H

#include "gossip/control.h"
#include "gossip/quorum.h"
#include "replica/path_set.h"
#include "replica/view_partial.h"

enum gossip_peer_request_kind {
    GOSSIP_PEER_CONTROL, /* control: the volume registry and `cluster init`; its token is set from this one */
    /* view_options (id may be zero: one is drawn; snapshot and vector are set here, and symbolic links in
     * sub are resolved; a REPLICA_VIEW_FIXED view is opened as given) → struct gossip_opened */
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
    /* volume, stream, first: the same for a span of a file that is still being written (replica/stream.h) */
    GOSSIP_PEER_SEND_SPAN,
    /* volume, content, first, count (0: all) → when present: nothing, or for a whole content a struct
     * gossip_progress. Of a content that is larger than
     * contents_limit only ranges of a few chunks, and what was read of it goes first. BUSY: all the space is
     * taken by what others are reading; ask again. With `view` and `read.path`, a program has missed that
     * file, and its neighbours may be prefetched (gossip/planner.h) */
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
    /* volume, path (the name or id of a node, not empty): its voters break that node's leases on open files → as FREE_HISTORY,
     * with the number of broken leases in place of the bytes */
    GOSSIP_PEER_BREAK_LEASES,
    /* dry_run: lets go of contents that nothing needs here → struct gossip_released; BUSY: not now. Of those
     * in `offered` only, if there are any; else of those that `volume` names, if it is given */
    GOSSIP_PEER_RELEASE,
    /* volume, path: what these names lead to stays, now and after later commits → nothing; NOSPACE: too many.
     * With `held` only until CANCEL, and no answer before; BUSY: too many are held. `targets` stay as well, and
     * replace those that the pin had. With `updates`, a path that is not pinned is left so */
    GOSSIP_PEER_PIN,
    /* volume, path: ends the pins of it and of what is below → how many, as a uint64_t; NOTFOUND: there are none */
    GOSSIP_PEER_UNPIN,
    GOSSIP_PEER_CANCEL, /* token of an earlier request whose caller has gone; no answer */
    /* → nothing, if this node is up to date and any other voter may be stopped now. UNAVAILABLE, with the
     * reason: not yet. BUSY: another check is running. REFUSED: this node is a cache */
    GOSSIP_PEER_READINESS,
    /* view_options (only its volume, and its version: a commit or a time), mode, path (empty, or the position of the
     * previous answer) → a struct replica_cut with that commit, and a page of its changes (replica/cut.h) */
    GOSSIP_PEER_SHOW,
    /* volume: a voter pushes its commits to this node until CANCEL → an empty progress answer at once, and whenever the
     * volume's applied state or registry entry changes. NOTFOUND: the volume is not attached; BUSY: too many follow */
    GOSSIP_PEER_FOLLOW,
    /* view, timeout_ms, and `read` or needs_whole → nothing, once the view has the names for that (gossip/partial.h).
     * UNAVAILABLE: no voter has sent them; STALE: none has them any more */
    GOSSIP_PEER_NAMES,
    GOSSIP_PEER_TAKE_OVER, /* dry_run: gossip/takeover.h */
    GOSSIP_PEER_BUCKET,    /* volume, bucket: gossip/bucket.h */
    /* The last three are for views with REPLICA_VIEW_SHARED (docs/internals/protocol-shared.md), whose snapshots they move.
     * They take timeout_ms. A COMMIT of such a view is a PUBLISH of everything, and a RELOAD is a REFRESH.
     *
     * view, path (empty: all files that are not being saved), appends → commit result, once the writes of that file are
     * committed. Other files stay out.
     * The writes are merged with those of other nodes; the result lists the paths at which that was not possible. After
     * an error the data is kept. Errors beyond those of a commit: CONFLICT (with `appends`: the data has changed, and the
     * snapshot shows that), STALE (it is committed, but its directory was renamed or removed), EXPIRED (the fence) */
    GOSSIP_PEER_PUBLISH,
    /* view, edit → commit result, or the edit's error. The edit runs tentatively (replica/view_shared.h), and again after
     * each conflict, so it must have no other lasting effect, and must not name a new draft. After any error but
     * INDETERMINATE it has been undone */
    GOSSIP_PEER_CHANGE,
    /* view → reload result without paths, after a quorum round that began after the request */
    GOSSIP_PEER_REFRESH,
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
     * being deleted, for example with an open view that shows it. Only a voter's own modules commit a list without a view, in `volume`. */
    const struct replica_op_list *ops;
    /* COMMIT: if not NULL, the commit happens only if these conditions hold (replica/condition.h; borrowed for the step).
     * Requests that share a commit share their conditions. */
    const struct replica_buffer *conditions;
    /* COMMIT: no user has asked for it, so leftovers must not replace newer work (replica/view_leftover.h). */
    bool is_automatic;
    enum replica_commit_cause cause; /* COMMIT: it decides about held and abandoned files. */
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
    bool is_distant; /* FETCH: as of struct gossip_planner_place */
    bool is_warm;    /* FETCH: the data is kept as if it had been reused */
    /* FETCH of a whole content: it displaces neither open files nor what other pins keep. PIN with `updates`: the pin of
     * this node's pools is meant */
    bool is_for_pool;
    uint64_t bytes;
    uint64_t stream;
    bool
        has_base; /* OFFER: the contents travel as differences, so they go to the voters even in a volume with a bucket */
    bool is_write; /* MAKE_SPACE */
    bool dry_run;  /* RELEASE, TAKE_OVER: only reports */
    const struct replica_content_id
        *offered; /* OFFER, RELEASE (at most GOSSIP_RELEASE_MAX): borrowed for the step */
    size_t offered_n;
    struct replica_path path; /* PIN, UNPIN, PUBLISH: borrowed for the step */
    /* PIN: where the symbolic links in path and below it lead. Borrowed for the step; NULL: there are none. */
    const struct replica_path_set *targets;
    const struct gossip_bucket_request *bucket; /* BUCKET: borrowed until the final answer or CANCEL */
    struct replica_view_read read;              /* NAMES, FETCH: borrowed for the step */
    bool needs_whole;                           /* NAMES */
    bool held, updates;
    bool
        needs_trees; /* VIEW_OPEN, unless it is local: waits until the map has the trees of all tags (replica/lean.h). */
    bool appends; /* PUBLISH: the caller can repeat the writes on top of newer data. */
    int (*edit)(void *context, struct replica_view *view, struct replica_kv_batch *log);
    void *context; /* borrowed until the final answer */
    /* EDIT: the answer waits until what was written is synced, contents that are filled included */
    bool durable;
    struct replica_message
        message; /* COMMIT: if several requests share a commit, the first message is kept. */
};

#define GOSSIP_RELEASE_MAX 50 /* contents that one request names: a few reads each */

/* What RELEASE has come to. */
struct gossip_released {
    uint64_t contents, bytes; /* let go of, or with dry_run what could be */
    /* Stays: this store votes for its volume; it is pinned; somebody needs it now; most voters are away, so
     * this may be the only copy. */
    uint64_t seat_bytes, pin_bytes, use_bytes, alone_bytes;
    uint64_t
        settling_bytes;  /* the part of use_bytes that only waits for the disk; a later request frees it */
    uint64_t open_bytes; /* the part of `bytes` that programs have open */
};

/* What is pinned. Paths are kept as names: what they lead to may change, or not be there. */
#define GOSSIP_PINS_MAX      1000 /* each is asked before a content goes */
#define GOSSIP_PINS_HELD_MAX 1000 /* besides: who may only hold some takes no place from those that last */
#define GOSSIP_PINS_POOL_MAX 256  /* besides: those of this node's pools */
struct gossip_pin {
    struct replica_id volume;
    struct replica_path path; /* borrowed until the next step */
    bool rests;               /* it keeps nothing until its volume, which is deleted, is undeleted */
    bool is_of_pool;          /* The registry has it for a pool of this node (gossip/pool.h). */
};

#endif
