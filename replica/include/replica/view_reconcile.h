/* view_reconcile: an earlier write never replaces a later one that has been committed.
 *
 * A commit's op list says what its view has changed since the versions that it saw. Before the list is proposed, each op is compared with
 * the newest version that this node has applied. If another writer has changed the target:
 *
 *   this view has                      the commit has
 *   saved or removed the file          the op, if that was the later write; otherwise a *copy* of the file in lost+found-…
 *   changed only attributes            their data with our attributes
 *   linked it, or renamed it away      no op for the old path
 *   appended text                      their file, followed by our text
 *   changed data in place              only a copy
 *
 * Attributes that they have changed also reach our overwrite of that file, and its new name.
 *
 * A database and its journals count as one file that is changed in place.
 *
 * The view itself never changes, so its programs keep their files. It remembers where it has *diverged* from what it has committed.
 *
 * This node may lack the newest versions. Whatever depends on them needs conditions, and a commit that loses is reconciled again. Saves
 * alone need none, unless their commit is late (quorum_writer_reconcile.c).
 *
 * Errors: CORRUPT, IO, NOMEM. Pure. */
#ifndef REPLICA_VIEW_RECONCILE_H
#define REPLICA_VIEW_RECONCILE_H

#include "replica/view.h"
#include "replica/volume.h"

enum replica_reconcile_policy {
    REPLICA_RECONCILE_BY_TIME,
    REPLICA_RECONCILE_OVERRIDE, /* The commit is explicit, so its saves and removals count as the later writes. */
    REPLICA_RECONCILE_MERGE, /* The commit has conditions on all its ops. Only attributes and appends are merged. */
    REPLICA_RECONCILE_STRICT, /* The same for a caller who has to hear of each conflict. Nothing is merged. */
};

/* Whether the commit's own conditions refuse each conflict that is not merged. */
static inline bool replica_reconcile_is_guarded(enum replica_reconcile_policy policy)
{
    return policy == REPLICA_RECONCILE_MERGE || policy == REPLICA_RECONCILE_STRICT;
}

/* All pointers are borrowed for one call. */
struct replica_reconcile_step {
    struct replica_view *view; /* Its commit is frozen, and its drafts are settled. */
    const struct replica_volume *volume;
    struct replica_contents *contents;
    struct replica_buffer *ops; /* the complete list; it and its counts are replaced at the end */
    uint64_t *op_count, *byte_count;
    uint64_t wall_ms;
    size_t *reads, reads_max;
    struct replica_kv_batch *log;
};

struct replica_reconcile_result {
    struct replica_vector applied;     /* the state with which the ops were compared */
    bool needs_conditions;             /* Some op is only right in that state. */
    bool has_merged;                   /* Some op has data of that state. */
    uint64_t oldest_write_ms;          /* of the saves and removals */
    struct replica_content_id missing; /* after ABSENT */
    /* The contents that were made of appends, and those that they were made of. Nothing else keeps them. */
    struct replica_content_id *joined, *sources;
    size_t joined_n, sources_n;
};

struct replica_reconciliation;

/* trusts_clock: the times of this node's writes can be compared with those of others. NULL: there is no memory. */
struct replica_reconciliation *replica_view_reconcile_new(const struct replica_volume *volume,
                                                          enum replica_reconcile_policy policy,
                                                          bool trusts_clock);
void replica_view_reconcile_destroy(struct replica_reconciliation **reconciliation);

/* Returns AGAIN until the list has been replaced. Errors: also NOSPACE, and ABSENT (fetch the missing content, or give it up, and call
 * again). */
int replica_view_reconcile(struct replica_reconciliation *reconciliation,
                           const struct replica_reconcile_step *step);
/* The missing content cannot be fetched, so this append gets a copy instead, and so does each further one that lacks data. */
void replica_view_reconcile_give_up(struct replica_reconciliation *reconciliation);

/* Borrowed. */
const struct replica_reconcile_result *
replica_view_reconcile_result(const struct replica_reconciliation *reconciliation);
/* Adds the conditions under which the new list is right. Errors: TOOBIG, NOMEM. */
int replica_view_reconcile_add_conditions(const struct replica_reconciliation *reconciliation,
                                          struct replica_buffer *conditions);

/* Whether the view shows anything else than its commits have published. */
bool replica_view_reconcile_has_any_diverged(const struct replica_view *view);
/* Whether the draft is that of a file whose earlier writes only this node has in this form. Its content must then not rest on
 * those (replica/contents_derived.h). */
bool replica_view_reconcile_has_diverged(struct replica_view *view, uint64_t draft);

#endif
