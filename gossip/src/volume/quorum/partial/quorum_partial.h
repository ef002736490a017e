/* A cache reads before it has the map: its views open on partial layers (replica/partial.h), whose slices come from the voters.
 * docs/internals/protocol-partial.md is the specification.
 *
 *   quorum_partial.c         the layers: their completion, their end, and when the replica follows
 *   quorum_partial_reload.c  opens and reloads views on them
 *   quorum_partial_wait.c    requests that wait for slices
 *   quorum_partial_data.c    what fetches of file data read in layers
 *   quorum_partial_ask.c     questions to voters
 *   quorum_partial_bundle.c  completes a tag through the swarm: a large one, or one that has moved
 *   quorum_partial_serve.c   their answers, and the encoding of both
 *
 * Invariant: a view shows the same tree until it is reloaded, whether that comes from its layer or from the map. */
#ifndef GOSSIP_SRC_QUORUM_PARTIAL_H
#define GOSSIP_SRC_QUORUM_PARTIAL_H

#include "gossip/request.h"
#include "gossip/rpc.h"
#include "replica/catalog.h"
#include "replica/view_partial.h"
#include "runtime/record.h"
#include "volume/quorum/quorum.h"

#define PARTIAL_LAYERS_MAX  256        /* on a node; further views wait for the map */
#define PARTIAL_ASKS_MAX    8          /* in flight for one layer */
#define PARTIAL_WAITERS_MAX 4096       /* Further requests are told BUSY. */
#define PARTIAL_LOOKUP_SIZE (8 * 1024) /* of the slice for one name; it has about 50 of its neighbors too */

enum {
    QUORUM_SNAPSHOT_ASK =
        40,          /* reader → voter: struct partial_question, with the vector to cover and the tag */
    QUORUM_SNAPSHOT, /* voter → reader: struct partial_answer. REFUSED: the volume is small */
    QUORUM_SLICE_ASK,
    QUORUM_SLICE,
};

/* In both, is_slice follows from the message's type, and is set before decoding. */
struct partial_question {
    bool is_slice;
    uint64_t round;
    struct replica_slice_snapshot snapshot;
    struct replica_slice_key from;
    uint32_t size;
    bool is_report; /* It asks nothing, and lists the sender's releases (quorum_release.h). */
    struct record_items releases;
};
struct partial_answer {
    bool is_slice;
    uint64_t round;
    int64_t code;
    struct replica_slice_snapshot snapshot;
    struct replica_slice slice;
};

struct partial_layer {
    struct replica_link link;
    struct replica_partial stored;
    bool is_complete;
    bool is_outdated;        /* A voter has said that its tag has moved, or was deleted. */
    bool is_filling;         /* It is being completed. */
    uint64_t fill_at_ms;     /* Until then, only a small tag is completed. */
    uint64_t bytes, slices;  /* received in this life */
    uint64_t steps;          /* of the replica, when that was last checked */
    uint64_t progress_ms;    /* when a slice or one of those steps last came */
    uint64_t settle_at_ms;   /* when its views may move to the map; 0: the replica is behind */
    uint64_t expired_ms;     /* Until then no voter is asked, because all have lacked the history. */
    struct replica_id voter; /* that has last answered */
    size_t asks_n;
    struct bundle *bundle; /* that completes it; the table of bundles owns it */
    bool has_tried_patch, has_tried_bundle;
    struct replica_id base;                  /* the layer to which the patch applies */
    struct replica_vector checked;           /* The voters had no further purge at this vector. */
    struct replica_partial_kv tree, catalog; /* quorum_partial_data.c */
    struct replica_slice_key missed;         /* by them */
    size_t locatings;                        /* fetches that have had to wait for the catalog */
};

/* A reload's state, for as long as it may end on a layer. */
struct partial_reload {
    uint64_t asked_ms; /* when a voter was first asked for its snapshot; 0: not yet */
    bool has_answer;
    int code;
    struct replica_slice_snapshot snapshot;
    struct replica_vector before; /* The view showed this when the reload began. */
    struct partial_layer *layer;  /* that the reload waits for */
    bool is_release;              /* Until the answer, `snapshot` says which one. */
    bool only_describes;          /* It is a GOSSIP_PEER_SHOW. */
};

static inline bool partial_is_of_tag(const struct partial_layer *layer)
{
    return layer->stored.snapshot.tag[0] != '\0';
}

/* quorum_partial.c */
int quorum_partial_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                         struct gossip_update *update);
void quorum_partial_close(struct gossip_quorum *quorum);
void quorum_partial_check_invariants(const struct gossip_quorum *quorum);
/* All three may return NULL. The last finds the most recently opened layer of a tag, or with "" of the volume's own tree. */
struct partial_layer *quorum_partial_find(const struct gossip_quorum *quorum, const struct replica_id *id);
struct partial_layer *quorum_partial_of_view(const struct gossip_quorum *quorum,
                                             const struct replica_view *view);
struct partial_layer *quorum_partial_newest(const struct gossip_quorum *quorum,
                                            const struct replica_id *volume, const char *tag);
/* Whether two snapshots show the same under the same name. Voters find a tree by its tag. */
bool quorum_partial_is_same(const struct replica_slice_snapshot *a, const struct replica_slice_snapshot *b);
/* Finds or creates the layer of a snapshot. NULL: there is no place or no memory. */
struct partial_layer *quorum_partial_open(struct gossip_quorum *quorum, struct attached_volume *attached,
                                          const struct replica_slice_snapshot *snapshot,
                                          struct gossip_update *update);
/* Whether this node is a cache whose replica has never caught up. */
bool quorum_partial_is_new(const struct gossip_quorum *quorum, const struct attached_volume *attached);
/* Whether the replica stays empty, because only tags have been read. attached may be NULL. */
bool quorum_partial_is_dormant(const struct attached_volume *attached);
/* The replica is needed now, or after the delay that a first read gets. attached may be NULL. */
void quorum_partial_wake(struct attached_volume *attached, struct gossip_update *update);
void quorum_partial_wake_soon(const struct gossip_quorum *quorum, struct attached_volume *attached);
/* Whether any operation can use the view. */
bool quorum_partial_is_whole(const struct gossip_quorum *quorum, const struct replica_view *view);
/* Whether the layer has expired and its volume is deleted, so that not even a reload can make its views whole. */
bool quorum_partial_is_stranded(const struct gossip_quorum *quorum, const struct partial_layer *layer);
/* An operation waits for the layer. */
void quorum_partial_hurry(struct gossip_quorum *quorum, struct partial_layer *layer,
                          struct gossip_update *update);

/* quorum_partial_reload.c */
/* Gives a new reload its state, if it may end on a layer. Errors: NOMEM. */
int quorum_partial_reload_prepare(struct gossip_quorum *quorum, struct reload *reload,
                                  struct attached_volume *attached);
/* Lets a reload that has found no commit try its id as the name of a release. False: the id cannot be one. */
bool quorum_partial_reload_try_release(struct reload *reload, bool only_describes);
/* For a reload in the phase APPLYING. Returns 0 if it continues as any other does, 1 if it waits here or has ended, or an error
 * of the store. */
int quorum_partial_reload_continue(struct gossip_quorum *quorum, struct reload *reload,
                                   struct attached_volume *attached, struct gossip_update *update);
void quorum_partial_reload_free(struct gossip_quorum *quorum, struct reload *reload);

/* quorum_partial_wait.c */
/* Takes a GOSSIP_PEER_NAMES, or a GOSSIP_PEER_FETCH that has to wait. Returns 0 for any other fetch, 1, or an error. */
int quorum_partial_wait_add(struct gossip_quorum *quorum, const struct gossip_peer_request *request,
                            struct gossip_time time, struct gossip_update *update);
int quorum_partial_wait_tick(struct gossip_quorum *quorum, struct gossip_update *update);
/* Token 0 forgets all requests. */
void quorum_partial_wait_cancel(struct gossip_quorum *quorum, uint64_t token);
void quorum_partial_wait_fail(struct gossip_quorum *quorum, int code, const char *reason,
                              struct gossip_update *update);

/* quorum_partial_data.c */
/* Whether layers stand in for the replica's catalog. */
bool quorum_partial_data_lacks_catalog(const struct gossip_quorum *quorum, const struct replica_id *volume);
/* The newest layer that references a content, or NULL. */
struct partial_layer *quorum_partial_data_layer(const struct gossip_quorum *quorum,
                                                const struct replica_id *volume,
                                                const struct replica_content_id *content);
/* For prefetching, and for locating data in the bucket. Both are borrowed until the next step, which asks for a slice that a read
 * has missed. */
struct replica_map quorum_partial_data_tree(const struct gossip_quorum *quorum, struct partial_layer *layer);
struct replica_map quorum_partial_data_catalog(const struct gossip_quorum *quorum,
                                               struct partial_layer *layer);
/* Errors: NOTFOUND. */
int quorum_partial_data_find_object(const struct gossip_quorum *quorum, const struct replica_id *volume,
                                    const struct replica_id *id, struct replica_object *ret_object);
/* Asks for the slices that a fetch is going to read. Errors: UNAVAILABLE (some are missing), those of the store. */
int quorum_partial_data_prepare(struct gossip_quorum *quorum, struct partial_layer *layer,
                                const struct gossip_peer_request *fetch, struct gossip_update *update);

/* quorum_partial_ask.c. A question is repeated, at one voter after the other, until it is answered or cancelled. */
/* Gets a slice from this node's replica or from a voter, unless it is on its way or too many are. Errors: those of the store. */
int quorum_partial_ask_slice(struct gossip_quorum *quorum, struct partial_layer *layer,
                             const struct replica_slice_key *from, uint32_t size,
                             struct gossip_update *update);
/* Asks for a snapshot that covers the reload's join; or for news of the layer's tag and of purges. Errors: NOMEM. */
int quorum_partial_ask_snapshot(struct gossip_quorum *quorum, struct reload *reload, const char *tag);
int quorum_partial_ask_news(struct gossip_quorum *quorum, struct partial_layer *layer);
int quorum_partial_ask_receive(struct gossip_quorum *quorum, const struct gossip_message *message,
                               struct gossip_update *update);
int quorum_partial_ask_tick(struct gossip_quorum *quorum, struct gossip_update *update);
/* owner: a layer or a reload. */
void quorum_partial_ask_cancel(struct gossip_quorum *quorum, const void *owner);

/* Adds an untrusted slice. Errors: BUSY (it predates a purge), and those of replica_partial_add. */
int quorum_partial_ask_take_slice(struct gossip_quorum *quorum, struct partial_layer *layer,
                                  const struct attached_volume *attached, const struct replica_slice *slice,
                                  struct gossip_update *update);

/* quorum_partial_bundle.c. While layer->bundle is set afterwards, the voters are asked only for slices that readers miss. Errors:
 * those of the store. */
int quorum_partial_bundle_continue(struct gossip_quorum *quorum, struct partial_layer *layer,
                                   struct gossip_update *update);

/* quorum_partial_serve.c */
void quorum_partial_serve_code_question(struct replica_codec *c, struct partial_question *question);
void quorum_partial_serve_code_answer(struct replica_codec *c, struct partial_answer *answer);
int quorum_partial_serve(struct gossip_quorum *quorum, const struct gossip_message *message,
                         struct gossip_update *update);

#endif
