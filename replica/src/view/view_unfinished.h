/* What the files that implement replica/view_unfinished.h and replica/view_removals.h offer to each other, and to
 * the other files of views. Errors: CORRUPT, IO, NOMEM. */
#ifndef REPLICA_SRC_VIEW_UNFINISHED_H
#define REPLICA_SRC_VIEW_UNFINISHED_H

#include "replica/view_removals.h"
#include "replica/view_unfinished.h"
#include "view/view_change.h"

/* view_unfinished.c */

/* Whether the record is that of an unfinished or abandoned file. */
bool view_unfinished_is_marked(const struct replica_view *view, const struct view_record *record);
/* The target whose records have the data of the file at `path`: its link object, or else its whole path, which is written
 * into `text`. Errors: also NOTFOUND and TOOBIG, for a path that no file can have. */
int view_unfinished_find_target(struct replica_view *view, struct replica_path path,
                                char text[REPLICA_PATH_MAX + 1], struct replica_target_name *ret_name);
/* The reverse. The path points into `name` or `text`. Errors: also NOTFOUND. */
int view_unfinished_find_path(struct replica_view *view, const struct replica_target_name *name,
                              char text[REPLICA_PATH_MAX + 1], struct replica_path *ret_path);
/* Whether the target's newest record has a mark. */
int view_unfinished_is_at(struct replica_view *view, const struct replica_target_name *name, bool *ret_is);
/* Whether an unfinished or abandoned file lies below a directory (whole). */
int view_unfinished_is_below(struct replica_view *view, struct replica_path directory, bool *ret_is);

/* Asks the hook, if there is one. `writers` starts zeroed, and the caller closes its files in any case. */
int view_unfinished_find_writers(struct replica_view *view, enum replica_commit_cause cause,
                                 struct replica_kv_batch *log, struct replica_view_writers *writers);

/* view_finished.c */

/* Later changes leave the present records beneath them, unless that has been done too often since the last commit. */
void view_unfinished_begin_generation(struct replica_view *view, struct replica_kv_batch *log);

/* view_abandoned.c */

/* A file has got the mark ABANDONED. */
void view_abandoned_note(struct replica_view *view, struct replica_kv_batch *log);
int view_abandoned_load(struct replica_view *view);
void view_abandoned_close(struct replica_view *view);
/* The view has no abandoned file any more. */
void view_abandoned_clear(struct replica_view *view, struct replica_kv_batch *log);

typedef int (*view_abandoned_visit_fn)(const struct view_change *change, struct replica_path path,
                                       void *context);
/* Visits each abandoned file. A non-zero result ends the walk and is returned. */
int view_abandoned_each(struct replica_view *view, view_abandoned_visit_fn visit, void *context);
/* Whether the volume has another version of the target than the one on which its dirty records are based. */
int view_abandoned_is_superseded(const struct view_change *change, bool *ret_is);
/* A shared view is about to set the file aside. If it is torn, that is remembered until its path is saved again. */
int view_abandoned_remember_torn(struct replica_view *view, struct replica_path path);
/* Adds that path. */
int view_abandoned_list_torn(struct replica_view *view, struct replica_path_set *paths);
/* Moves the files into a new directory, and undoes the removals that wait for them. Errors: also NOTFOUND (all
 * are clean), and those of replica_view_aside_move_files. */
int view_abandoned_set_aside(struct replica_view *view, const struct replica_path_set *paths,
                             uint64_t time_ms, struct replica_kv_batch *log);

/* view_refused.c */

/* Whether the view may have a refused file for which removals wait. Only a commit finds out for certain. */
bool view_refused_is_recent(const struct replica_view *view);
/* Whether the trailing removals wait for those files. `is_save_awaited` is the answer if nothing has been refused. */
bool view_refused_holds_removals(struct replica_view *view, const struct replica_path_set *unfinished,
                                 bool is_save_awaited);
/* No removal is trailing. Forgets the refusals if no refused file is left. */
void view_refused_expire(struct replica_view *view, struct replica_kv_batch *log);
/* The quota has refused to create that path, which is relative to the view. */
void view_refused_note_name(struct replica_view *view, struct replica_path path,
                            struct replica_kv_batch *log);
/* The view gets that name, whose path is whole. */
void view_refused_note_creation(const struct replica_view *view, struct replica_path full,
                                struct replica_kv_batch *log);
/* The volume has space again, or the removals that have waited for the names are committed or undone. */
void view_refused_forget_names(const struct replica_view *view, struct replica_kv_batch *log);
/* Those files are about to be set aside. */
int view_refused_note_aside(struct replica_view *view, const struct replica_path_set *leaving,
                            struct replica_kv_batch *log);
void view_refused_forget(const struct replica_view *view, struct replica_kv_batch *log);

/* view_quota.c. The trailing removals, compared with the finished changes. After an error of the store, both are false. */
struct view_quota_removals {
    bool are_needed;   /* The quota would refuse a commit without them. */
    bool are_replaced; /* What has been saved since may be the successor of the removed files. */
};
struct view_quota_removals view_quota_weigh_removals(struct replica_view *view);

/* view_previous.c. A change must have an unfinished file, a link of one or a trailing removal as its newest record. */

/* Whether the next commit can show nothing in the file's place, and whether it would show an uncommitted version. */
int view_previous_is_missing(const struct view_change *change, bool *ret_is);
int view_previous_is_uncommitted(const struct view_change *change, bool *ret_is);
/* Whether it would show a file that is not empty. */
int view_previous_has_data(const struct view_change *change, bool *ret_has);
/* Whether it would show a file that is known to be empty. */
int view_previous_is_empty(const struct view_change *change, bool *ret_is);
/* The object that the name was a link of. Errors: also NOTFOUND. */
int view_previous_find_object(const struct view_change *change, struct replica_id *ret_object);
/* Whether the name was a link of that unfinished object before its save began, and the save has repeated it. */
int view_previous_is_repeated(struct replica_view *view, const struct replica_target_name *name,
                              const struct replica_id *object, bool *ret_is);
/* Moves the change into the newest generation, which must have been begun for that. The previous version stays. */
int view_previous_leave_out(struct view_change *change);
/* Forgets such a change, so that the view shows the previous version. */
int view_previous_uncover(struct replica_view *view, const struct replica_target_name *name,
                          struct replica_kv_batch *log);
/* The marked record `source` is about to be written to another target, in that generation. */
int view_previous_note_move(struct replica_view *view, const struct replica_target_name *from,
                            const struct view_record *source, const struct replica_target_name *to,
                            uint64_t generation);
/* A call that renames or links has ended with that code, which is returned unless this fails. Once the change is
 * complete, each noted file gets its previous version beneath it. */
int view_previous_end_move(struct replica_view *view, int code, struct replica_kv_batch *log);
void view_previous_forget_moves(struct replica_view *view);

/* view_removals.c */

void view_removals_init(struct replica_view *view);
int view_removals_load(struct replica_view *view);
void view_removals_forget(const struct replica_view *view, struct replica_kv_batch *log);
void view_removals_close(struct replica_view *view);

enum view_removals_event {
    VIEW_REMOVALS_WRITE,  /* creates or changes an entry where it is */
    VIEW_REMOVALS_REMOVE, /* removes a name, and nothing else depends on that */
    VIEW_REMOVALS_OTHER,  /* such as either end of a rename */
};
/* The record is about to be written over `beneath`, which may be NULL. A trailing removal gets its round. */
void view_removals_note(struct replica_view *view, enum view_removals_event event,
                        const struct replica_target_name *name, const struct view_record *beneath,
                        struct view_record *record, struct replica_kv_batch *log);
/* The name is about to be removed. After a refusal, that must not overwrite the record of an older file, which may have to stay. */
void view_removals_keep_beneath(struct replica_view *view, const struct replica_target_name *name,
                                struct replica_kv_batch *log);
/* Releases the trailing removals, even if they wait for a refused file. */
void view_removals_end_round(struct replica_view *view, struct replica_kv_batch *log);
bool view_removals_is_trailing(const struct replica_view *view, const struct view_record *record);
/* A commit begins, and leaves out those files. Returns whether the trailing removals wait, and else releases them. */
bool view_removals_review(struct replica_view *view, const struct replica_path_set *unfinished,
                          uint64_t time_ms, struct replica_kv_batch *log);

typedef int (*view_removals_visit_fn)(struct replica_view *view, const struct replica_target_name *name,
                                      void *context);
/* Visits the trailing removals up to that generation. A non-zero result ends the walk and is returned. */
int view_removals_each(struct replica_view *view, uint64_t high, view_removals_visit_fn visit, void *context);
/* Those saves will never be completed. Undoes the removals if they wait for one of them, and counts them. */
int view_removals_undo(struct replica_view *view, const struct replica_path_set *failed,
                       struct replica_kv_batch *log, uint64_t *ret_n);

/* view_withhold.c */

/* Freezes all dirty records but those of the files, and of the trailing removals. Errors: also NOTFOUND. */
int view_withhold_freeze(struct replica_view *view, const struct replica_path_set *files, bool has_removals,
                         const struct replica_id *commit, uint64_t time_ms, struct replica_kv_batch *log);
/* Forgets the records with which the object's unfinished save has repeated its names. The object must still have its own. */
int view_withhold_uncover_names(struct replica_view *view, const struct replica_target_name *object,
                                struct replica_kv_batch *log);
/* Forgets the marked records, so that the finished version beneath them is back. Errors: also NOTFOUND (the target
 * has no such dirty records, or another version has been committed since). */
int view_withhold_uncover_finished(struct replica_view *view, const struct replica_target_name *name,
                                   struct replica_kv_batch *log);

/* view_database.c. Adds those of the open journals to `withheld` that no commit needs. Errors: also LIMIT. */
int view_database_withhold(struct replica_view *view, const struct replica_path_set *journals,
                           struct replica_path_set *withheld);

#endif
