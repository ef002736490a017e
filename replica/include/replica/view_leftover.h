/* view_leftover: the uncommitted changes of a writer that is gone must not replace newer work.
 *
 *   none ──mark──▸ leftovers ──a commit has taken them all──▸ none
 *                      └──────their conditional commit has lost, or they are incomplete: they are set aside──▸ none
 *
 * If only appended text files conflict, they alone are set aside, and the others are still leftovers.
 *
 * An automatic commit of a view with leftovers is conditional (gossip/request.h). Leftovers are the view's generations up to the
 * mark. A new writer that inherits them writes into later ones, which are not set aside with them.
 *
 * The shell marks a view when its mount ends, and at each start if the mount is not resumed. The mark therefore needs a record
 * only once the view is reloaded or mounted again. Pure. */
#ifndef REPLICA_VIEW_LEFTOVER_H
#define REPLICA_VIEW_LEFTOVER_H

#include "replica/condition.h"
#include "replica/view_aside.h"

struct replica_view_leftover {
    uint64_t snapshot; /* the last one that their writer has seen */
    uint64_t lost_n;   /* files that were dropped from them, because a part of their data exists nowhere */
    bool
        has_last_commit; /* The next commit that is requested counts as the writer's own, except for what it had inherited. */
    struct replica_id commit; /* their last automatic commit */
    uint64_t seen_hlc; /* of the newest removal that their writer had seen at the paths of that commit */
    /* The last leftovers that were set aside since the view was loaded */
    struct replica_view_aside_name directory;
    size_t parent_size; /* So many bytes of the view's sub-path name the parent of that directory. */
    size_t files_n;
    uint64_t dropped_n;                      /* their lost_n */
    char dropped_name[REPLICA_NAME_MAX + 1]; /* of one such file; empty after a restart */
    bool has_only_logs;                      /* The other changes have stayed. */
    bool is_unreported;
};

/* Declares the view's present changes to be leftovers, also between steps. With has_last_commit the writer has ended gracefully, and
 * its last commit follows. That has no effect if the view is shared. */
void replica_view_leftover_mark(struct replica_view *view, bool has_last_commit);
/* Turns on automatic commits (REPLICA_VIEW_AUTO) for a view whose writer is gone, and whose changes are independent of each
 * other. It sets no mark, so a conflict affects only its own file. */
void replica_view_leftover_publish(struct replica_view *view, struct replica_kv_batch *log);
/* A new writer takes the view over. Its changes are kept apart from the leftovers, and the mark survives a restart. */
void replica_view_leftover_inherit(struct replica_view *view, struct replica_kv_batch *log);
/* Makes the mark survive a restart. */
void replica_view_leftover_save(const struct replica_view *view, struct replica_kv_batch *log);
void replica_view_leftover_clear(struct replica_view *view, struct replica_kv_batch *log);

/* view may be NULL. */
bool replica_view_leftover_exists(const struct replica_view *view);
/* The newest generation with leftovers; 0: the view is not marked. */
uint64_t replica_view_leftover_generation(const struct replica_view *view);
/* Whether the leftovers lack a file, or are a rank's share of a failed group commit. They are then never published at their
 * paths. */
bool replica_view_leftover_is_incomplete(const struct replica_view *view);

/* Call this for each request of a commit. Returns the newest generation that the request has to treat as leftovers if it is
 * automatic, or 0. */
uint64_t replica_view_leftover_note_request(struct replica_view *view);
/* The frozen commit is their automatic one. Its ops say so, and a rewrite that is open on another node then replaces the file. */
void replica_view_leftover_note_commit(struct replica_view *view);
/* Call this with each piece of that commit's op list. Errors: MALFORMED, CORRUPT, IO, NOMEM. */
int replica_view_leftover_note_ops(struct replica_view *view, const uint8_t *ops, size_t n);
/* The condition under which that commit revives no name that another writer has created and removed. */
struct replica_condition replica_view_leftover_condition(const struct replica_view *view);
/* Adds a condition for each directory of that commit's ops which another writer has created too, so that TREE accepts it. It does so
 * only if all new files of the commit are logs. Errors: TOOBIG, MALFORMED, CORRUPT, IO, NOMEM. */
int replica_view_leftover_share_directories(struct replica_view *view, const struct replica_buffer *ops,
                                            struct replica_buffer *conditions);

/* Whether all records that name the draft are of generations up to `high`. Errors: CORRUPT, IO, NOMEM. */
int replica_view_leftover_has_draft(const struct replica_view *view, uint64_t draft, uint64_t high,
                                    bool *ret_has);
/* Forgets such a draft, whose base no node has any more. The leftovers are incomplete from now on. Errors: CORRUPT, IO, NOMEM. */
int replica_view_leftover_drop_draft(struct replica_view *view, uint64_t draft, struct replica_kv_batch *log);

/* Moves the leftovers up to the generation `high` into a new directory. That lies in the view's root, or in the nearest directory
 * above it that no other writer has removed or replaced. Errors: as replica_view_aside_move. */
int replica_view_leftover_set_aside(struct replica_view *view, uint64_t high, uint64_t wall_ms,
                                    struct replica_kv_batch *log);
/* Their commit has lost, and is thawed. If only appended text files conflict, moves these into a new directory in the view's
 * root. `refused` (borrowed) is the whole path at which the commit has lost; appends to other paths stay, because the next commit
 * may merge them. It is NULL if the view's commits merge no appends.
 * The log kv must show the pending batch. Errors: NOTFOUND (there may be other conflicts), CORRUPT, IO, NOMEM. */
int replica_view_leftover_set_logs_aside(struct replica_view *view, struct replica_contents *contents,
                                         uint64_t high, const char *refused, uint64_t wall_ms,
                                         struct replica_kv_batch *log);
/* Borrowed. */
const struct replica_view_leftover *replica_view_leftover_state(const struct replica_view *view);
/* Returns each view once whose leftovers were set aside, and then NULL. */
const struct replica_view *replica_view_leftover_next_report(struct replica_views *views);

#endif
