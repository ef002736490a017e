/* volume: one store's replica of one volume: its log of deltas, which of them are held, committed, ordered
 * and applied, and the proposals that it holds for writers. The protocol around it (who may mint, when
 * something is committed) is gossip's.
 *
 *   stored     the contiguous prefix of each actor's deltas that lies in the log
 *   held       the prefix that a voter would ack: dependencies held and closure filled
 *   committed  what a majority is known to hold; may run ahead of stored
 *   ordered    what has a place in the order of application (apply_seq 1, 2, 3 …), recorded in the log
 *   applied    what the map shows
 * A delta passes them in this order: replica_volume_store or _mint, _hold (voters), _commit, _order, _apply.
 * And applied ⊆ ordered ⊆ stored ∩ committed; base ⊆ applied. What base covers has left the log, or never was
 * in it. A delta is applied to the map only once its place in the order is durable, so after a crash the map
 * never shows what the log does not know, and applying again from the last checkpoint writes the same
 * records.
 *
 * Writes go into the log and map batches given; the volume's own memory changes at once, so the batches must
 * be applied whatever else happens, or the volume be destroyed and loaded again. Records:
 * docs/internals/storage-format.md, "Log". Pure. */
#ifndef REPLICA_VOLUME_H
#define REPLICA_VOLUME_H

#include "replica/contents.h"
#include "replica/map.h"

#define REPLICA_DOTS_PER_ID 8 /* dots minted for one commit id; each is a retry elsewhere */

struct replica_volume;

struct replica_volume_options {
    struct replica_kv *log, *map;      /* borrowed; transactions over the batches that the calls write */
    struct replica_contents *contents; /* borrowed */
    struct replica_id volume;
    struct replica_id store;      /* this one */
    struct replica_secret secret; /* its own: what it mints is marked with it */
};
/* Loads, or starts empty. A map that is behind the last checkpoint (lost, or made anew) is applied from the
 * start again. Errors: CORRUPT; STALE: the map shows what the log has lost; IO, NOMEM. */
int replica_volume_new(const struct replica_volume_options *options, struct replica_volume **ret_volume);
void replica_volume_destroy(struct replica_volume **volume);

/* A copy of the counters, borrowed until the next call that writes. */
struct replica_volume_state {
    struct replica_id id;
    struct replica_vector stored, held, committed, ordered, applied;
    struct replica_vector base; /* the log begins after it: cut, or brought by an image */
    uint64_t base_seq;          /* likewise of the order: places up to this are not in it */
    uint64_t log_bytes;         /* of the deltas in the log and of their op lists */
    uint64_t ordered_seq, applied_seq;
    uint64_t checkpoint_seq; /* of the last checkpoint: a restart applies again from there */
    /* replica/history.h */
    uint64_t promised;                  /* this store mints nothing at or below that hlc */
    uint64_t floor;                     /* what is stamped at or below that hlc … */
    struct replica_vector floor_vector; /* … is covered by this, and nothing else ever will be */
    uint64_t swept_floor;               /* removals up to that hlc may have left the map */
    uint64_t swept_seq;                 /* states before this place may not be whole */
    uint64_t hlc_high;                  /* highest hlc of any delta ever stored */
    uint64_t last_commit_ms;            /* writer's clock of the newest applied delta; 0: none */
    struct replica_totals totals;       /* of applied_seq */
    /* The map was lost, and the log does not begin at the beginning: nothing is applied until an image has
     * come (replica/image.h) */
    bool map_lost;
    bool is_lean; /* It omits the trees of tags: replica/lean.h. */
    bool rewound; /* it has given up a history at some time: replica/rewind.h */
};
const struct replica_volume_state *replica_volume_state(const struct replica_volume *volume);
const struct replica_map *replica_volume_map(const struct replica_volume *volume);

/* Adds a delta record that came from a peer. Errors: MALFORMED, EXISTS (already stored), STALE (a gap before
 * it: ask for the earlier ones); then nothing changed. Carried contents are not ingested here. */
int replica_volume_store(struct replica_volume *volume, const uint8_t *record, size_t n,
                         struct replica_kv_batch *log);

/* The last stored dot of an actor, which was not applied, never was: its delta leaves the log, and its commit
 * id is not known by it. Errors: CORRUPT, IO, NOMEM. */
int replica_volume_forget(struct replica_volume *volume, const struct replica_actor *actor,
                          struct replica_kv_batch *log);

/* Mints the next dot of actor for a proposal (replica_volume_proposal_read's bytes) under a stamp, and stores
 * it. ret_record: the delta record, initialised by the caller. Errors: TOOBIG, CORRUPT, NOMEM. */
int replica_volume_mint(struct replica_volume *volume, const struct replica_actor *actor,
                        const uint8_t *proposal, size_t n, uint64_t stamp_hlc, struct replica_kv_batch *log,
                        struct replica_dot *ret_dot, struct replica_buffer *ret_record);

/* Raises hlc_high, as if a delta with that hlc had been stored. */
void replica_volume_raise_hlc(struct replica_volume *volume, uint64_t hlc, struct replica_kv_batch *log);

/* The newest dot of a store that came here, and what it knows it by: it cannot have forgotten that. Stays
 * when the delta leaves the log. */
struct replica_minted {
    struct replica_dot dot;
    struct replica_id commit;
    struct replica_proof proof;
};
/* Errors: NOTFOUND, CORRUPT, IO, NOMEM. */
int replica_volume_minted(const struct replica_volume *volume, const struct replica_id *store,
                          struct replica_minted *ret_minted);
/* Whether this store gave that dot to that commit, whether it remembers that or not. */
bool replica_volume_proves(const struct replica_volume *volume, const struct replica_minted *minted);

/* A stored delta's record. Errors: NOTFOUND, CORRUPT. */
int replica_volume_read(const struct replica_volume *volume, const struct replica_dot *dot,
                        struct replica_buffer *ret_record);

/* A dot of that commit id that `within` covers (held: what this voter knows; committed: its fate). Errors:
 * NOTFOUND. */
int replica_volume_find(const struct replica_volume *volume, const struct replica_id *commit,
                        const struct replica_vector *within, struct replica_dot *ret_dot);

/* The hlc of a known commit's stamp. Errors: NOTFOUND. */
int replica_volume_find_hlc(const struct replica_volume *volume, const struct replica_id *commit,
                            uint64_t *ret_hlc);

/* The dot is next in its actor's prefix, its dependencies are held and its closure is filled (all checked by
 * the caller): held grows. */
int replica_volume_hold(struct replica_volume *volume, const struct replica_dot *dot);
/* All that was applied when it stood at this vector is held: the contents of what was live then, or of what
 * took its place, are filled. */
int replica_volume_hold_all(struct replica_volume *volume, const struct replica_vector *applied);
/* This store has no part in the volume any more: what it held may go. */
void replica_volume_hold_nothing(struct replica_volume *volume, struct replica_kv_batch *log);
/* held as of the last sync; written with the head, so that a restart begins from it. Only ever what is
 * durable, contents included. */
void replica_volume_set_durable(struct replica_volume *volume, const struct replica_vector *held);

/* What is known to be held by a majority. *ret_rose: it was news. Errors: TOOBIG. */
int replica_volume_commit(struct replica_volume *volume, const struct replica_vector *committed,
                          struct replica_kv_batch *log, bool *ret_rose);

/* Actors of epochs below `since` have ended, with what cut says (replica_vector_cut). */
struct replica_volume_ended {
    uint64_t since; /* 0 or 1: none has */
    struct replica_vector cut;
    /* This store holds contents for the volume: what is stored goes on being named until it is held, too */
    bool holds;
    /* A stored delta that never was: its proposal lies in the log again. May be NULL. */
    int (*discarded)(void *context, const uint8_t *proposal, size_t n);
    void *context;
};
/* To be said after loading, and in the step in which it becomes known. The first time, what the log has of
 * them beyond the cut goes, and what the cut has is committed. Errors: CORRUPT (it was applied), IO,
 * NOMEM. */
int replica_volume_end(struct replica_volume *volume, const struct replica_volume_ended *ended, size_t *reads,
                       struct replica_kv_batch *log);
/* What is stored, as others are told: ended actors are not named once all of them is here. */
void replica_volume_stored(const struct replica_volume *volume, struct replica_vector *ret_stored);
/* Whether all dots of a vector are stored. Its `since` may stand for an earlier change of voters than the newest. */
bool replica_volume_has_stored(const struct replica_volume *volume, const struct replica_vector *vector);

/* Gives places in the order to what is stored, committed and has its dependencies ordered; at most max.
 * *ret_n: how many. */
int replica_volume_order(struct replica_volume *volume, size_t max, struct replica_kv_batch *log,
                         size_t *ret_n);
/* Whether a delta is partly applied. */
bool replica_volume_is_applying(const struct replica_volume *volume);
/* Takes back the places of the deltas that are not applied, so that a takeover can discard them. None may be partly
 * applied. */
void replica_volume_order_undo(struct replica_volume *volume, struct replica_kv_batch *log);
/* Places up to ordered_seq are durable: their deltas may be applied. */
void replica_volume_order_synced(struct replica_volume *volume, uint64_t ordered_seq);
/* Applies the next ordered, durable delta, or a bounded piece of it. *reads grows. *ret_wanted: an op list
 * that is missing here (length 0: none). Returns AGAIN if more could be done at once, 0 if not. */
int replica_volume_apply(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log,
                         struct replica_kv_batch *map, struct replica_content_id *ret_wanted);

/* The map is durable as of when the checkpoint was taken: writes it to the log; a restart applies again from
 * there. */
void replica_volume_checkpoint_take(struct replica_volume *volume);
int replica_volume_checkpoint_write(struct replica_volume *volume, struct replica_kv_batch *log);

/* Cuts the log: its oldest places go while it has more than bytes_max, and those up to upto_seq anyway; never
 * past the last checkpoint, nor (kept; NULL: all may go) past a dot that this vector does not cover. A
 * bounded piece per call, that of the steps before must be applied: AGAIN until 0. Known commit ids stay. */
int replica_volume_truncate(struct replica_volume *volume, uint64_t bytes_max, uint64_t upto_seq,
                            const struct replica_vector *kept, size_t *reads, struct replica_kv_batch *log);

/* Proposals: what a voter holds for a writer, under the commit id, until its outcome is known. record: a
 * delta without dot and stamp. Putting the same one again changes nothing; one that differs in its node alone
 * takes its place. Errors: MALFORMED, MISMATCH (another proposal under that id), NOTFOUND. */
int replica_volume_proposal_add(struct replica_volume *volume, const uint8_t *record, size_t n,
                                struct replica_kv_batch *log);
int replica_volume_proposal_read(const struct replica_volume *volume, const struct replica_id *commit,
                                 struct replica_buffer *ret_record);
/* All that are in the log, in no order. visit's first non-zero result ends it and is returned. */
int replica_volume_proposal_each(const struct replica_volume *volume,
                                 int (*visit)(void *context, const uint8_t *record, size_t n), void *context);
/* Takes a proposal out of the log; the caller has taken out before what it needs. */
void replica_volume_proposal_remove(struct replica_volume *volume, const struct replica_id *commit,
                                    struct replica_kv_batch *log);
/* Notes that a proposal or stored delta needs a content, which then stays here. Once the delta is applied,
 * the map names its contents, and the note goes. */
void replica_volume_need(struct replica_volume *volume, const struct replica_id *commit,
                         const struct replica_content_id *content, struct replica_kv_batch *log);
void replica_volume_need_remove(struct replica_volume *volume, const struct replica_id *commit,
                                const struct replica_content_id *content, struct replica_kv_batch *log);
/* Whether that volume (NULL: any) has a need record for the content, live or not (replica/need.h). One seek. */
int replica_volume_need_exists(struct replica_kv *log, const struct replica_id *volume,
                               const struct replica_content_id *content, bool *ret_needed);
/* The commits of this volume that need content, each visited until visit returns other than 0, which is
 * handed on. */
int replica_volume_need_each(const struct replica_volume *volume, const struct replica_content_id *content,
                             int (*visit)(void *context, const struct replica_id *commit), void *context);

/* Deltas in the order of application, newest first, as far back as the log goes, below before_seq (0: from
 * the newest); first those that are stored but not ordered (committed false, apply_seq 0) if before_seq is
 * 0. */
int replica_volume_commits(struct replica_volume *volume, uint64_t before_seq, size_t max,
                           int (*visit)(void *context, uint64_t apply_seq, bool committed,
                                        const struct replica_delta *delta),
                           void *context);
/* The dot at a place in the order. Errors: NOTFOUND. */
int replica_volume_at(const struct replica_volume *volume, uint64_t apply_seq, struct replica_dot *ret_dot);
/* Walks the ops of the delta at that place, as replica_ops_each does. Errors: also NOTFOUND, and those of replica_delta_ops. */
int replica_volume_each_op(const struct replica_volume *volume, uint64_t apply_seq,
                           int (*visit)(void *context, const struct replica_op *op), void *context);

/* Aborts if the stages of the volume's deltas do not hold what the opening comment says. For tests, between
 * calls. */
void replica_volume_check_invariants(const struct replica_volume *volume);

#endif
