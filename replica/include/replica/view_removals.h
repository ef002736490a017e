/* view_removals: the one case in which a background commit delays a finished change.
 *
 * A program may remove its last checkpoint before it saves the next one. The removals that no finished change
 * has followed are *trailing*. They wait while a save that began after them is unfinished, so that other nodes
 * stay at the instant before them. No other state is made up: any finished change releases them all.
 *
 *   none ──removal──▸ trailing ──a later save has data──▸ waiting ──that save is set aside──▸ undone
 *     ▴                  │  ▴──────removal, or mkdir─────────┤
 *     └──────────────────┴───────────────────────────────────┘
 *        a finished change, or a commit that takes them
 *
 * The view notices the changes that write a record. Only the mount knows what a write to a draft means, so it
 * reports the finished ones. Logs are no changes, and neither are the directories of the save.
 *
 * Paths are relative to the view. The log kv must show the pending batch (replica/transaction.h). Pure. */
#ifndef REPLICA_VIEW_REMOVALS_H
#define REPLICA_VIEW_REMOVALS_H

#include "replica/view.h"

/* A save begins. Returns whether it follows trailing removals. */
bool replica_view_removals_begin_save(struct replica_view *view, struct replica_path path,
                                      struct replica_kv_batch *log);
/* Whether they are still trailing, and would wait for that save. */
bool replica_view_removals_are_before(const struct replica_view *view, struct replica_path path);
/* That save replaces a file, or has got its first data. Returns whether removals wait for it. */
bool replica_view_removals_await(struct replica_view *view, struct replica_path path,
                                 struct replica_kv_batch *log);
/* A program has finished a change. After a refusal, that may release nothing (replica/view_refused.h). */
void replica_view_removals_release(struct replica_view *view, struct replica_kv_batch *log);

#endif
