/* What view_unfinished.c and view_withhold.c offer to the other files of views. Errors: CORRUPT, IO, NOMEM. */
#ifndef REPLICA_SRC_VIEW_UNFINISHED_H
#define REPLICA_SRC_VIEW_UNFINISHED_H

#include "replica/view_unfinished.h"
#include "view/view.h"

/* The mark counts only on a dirty draft: a commit that has frozen or settled the file has released it. */
bool view_unfinished_is_marked(const struct replica_view *view, const struct view_record *record);
/* The target whose records have the data of the file at `path`: its link object, or else its whole path, which is written
 * into `text`. Errors: also NOTFOUND and TOOBIG, for a path that no file can have. */
int view_unfinished_find_target(struct replica_view *view, struct replica_path path,
                                char text[REPLICA_PATH_MAX + 1], struct replica_target_name *ret_name);
/* Whether an unfinished file lies below a directory (whole). */
int view_unfinished_is_below(struct replica_view *view, struct replica_path directory, bool *ret_is);

/* Freezes all dirty records but those that the writers withhold. Errors: also NOTFOUND. */
int view_withhold_freeze(struct replica_view *view, const struct replica_view_writers *writers,
                         const struct replica_id *commit, uint64_t time_ms, struct replica_kv_batch *log);
/* Forgets the removals that a commit would withhold during a save, and counts them. */
int view_withhold_undo_removals(struct replica_view *view, struct replica_kv_batch *log, uint64_t *ret_n);

#endif
