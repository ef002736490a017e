/* view_unfinished: a commit that no program has asked for never publishes a file that is being saved, or whose
 * writer was killed during the save. replica/save.h has the rules, and decides which files these are.
 *
 * Such a file has a *mark* in its dirty record. The mark reaches the disk together with the creation or the
 * truncation, survives a crash, and follows later writes, renames and links.
 *
 *   none ◂──▸ UNFINISHED ──its writer is killed, or its mount has ended──▸ ABANDONED ──▸ set aside
 *     ▴                                                                        │
 *     └──── an explicit commit takes it, or a program has completed it ────────┘
 *
 * An abandoned file is set aside when its mount ends, or when another version of its path is committed. Its
 * previous version is back then, and so are the files whose removal was waiting (replica/view_removals.h).
 *
 * A new file is not abandoned if it has been *passed*: another change was finished after its creation. That change may
 * rely on the file, as the notes of a downloader do, and the mount never had the one without the other. Such a file
 * loses its mark with its writer, and is committed as a local disk would have it.
 *
 * Only the shell knows which writers are alive, so a hook names the files that a commit *withholds*. Their
 * records move into a new generation, and the commit takes the generations below that. It thus shows their
 * previous versions, also under the names that they have got since, and never waits for a writer. A shared
 * view chooses the files of each commit anyway (replica/view_select.h).
 *
 * Paths are relative to the view. The log kv must show the pending batch (replica/transaction.h).
 * Errors: CORRUPT, IO, NOMEM. Pure. */
#ifndef REPLICA_VIEW_UNFINISHED_H
#define REPLICA_VIEW_UNFINISHED_H

#include "replica/delta.h"
#include "replica/path_set.h"
#include "replica/view_aside.h"

/* A new file is held this long, and removals wait this long for a save. That covers a slow checkpoint, and
 * still shows a recording, or frees space, within minutes. */
#define REPLICA_VIEW_HOLD_LIMIT_MS ((uint64_t)5 * 60 * 1000)

#define REPLICA_VIEW_UNFINISHED_NAMED_MAX 100 /* files in one report, which a user has to read */

enum replica_view_mark {
    REPLICA_VIEW_MARK_NONE,
    REPLICA_VIEW_MARK_UNFINISHED,
    REPLICA_VIEW_MARK_PASSED, /* unfinished too: another change has been finished since the save began */
    REPLICA_VIEW_MARK_ABANDONED,
    REPLICA_VIEW_MARK_TORN, /* abandoned too: a refusal has ended a save, or a signal a replacement */
};

enum replica_view_file_state {
    REPLICA_VIEW_FILE_CLEAN,          /* It has neither a dirty draft nor a mark. */
    REPLICA_VIEW_FILE_NEW,            /* Its draft replaces no committed version. */
    REPLICA_VIEW_FILE_CHANGED,        /* Its draft replaces one, also if that was removed or renamed first. */
    REPLICA_VIEW_FILE_UNFINISHED_NEW, /* It has the mark, and replaces no version or an empty one. */
    REPLICA_VIEW_FILE_UNFINISHED,     /* It has the mark, and replaces any other version. */
    REPLICA_VIEW_FILE_ABANDONED,
};

/* The view may be a reader (replica/view_reader.h). */
int replica_view_unfinished_state(struct replica_view *view, struct replica_path path,
                                  enum replica_view_file_state *ret_state);
/* Sets or removes the mark. An abandoned file keeps its mark in spite of NONE if another version of its path has
 * been committed. A new file that has been passed loses its mark in spite of ABANDONED. Errors: also NOTFOUND (the file is clean). */
int replica_view_unfinished_mark(struct replica_view *view, struct replica_path path,
                                 enum replica_view_mark mark, struct replica_kv_batch *log);
/* The file is about to get a new draft for a rewrite. If its present version is complete but uncommitted, that
 * stays beneath the draft, and the next commit takes it. It is the last checkpoint if the writer is killed. */
int replica_view_unfinished_keep_finished(struct replica_view *view, struct replica_path path,
                                          struct replica_kv_batch *log);
/* Whether that function has any effect on the view. */
bool replica_view_unfinished_keeps_finished(const struct replica_view *view);
/* Adds the paths of the abandoned files. That costs nothing unless there are some. Errors: also LIMIT. */
int replica_view_unfinished_list_abandoned(struct replica_view *view, struct replica_path_set *paths);
/* The same for the *torn* ones among them, which were refused or to replace a file. A shared view sets these aside at once. It lists the last one instead,
 * until its path is saved again. */
int replica_view_unfinished_list_torn(struct replica_view *view, struct replica_path_set *paths);

/* The programs that write to a view. */
struct replica_view_writers {
    bool are_alive;                /* A mount can still take writes. */
    bool are_leaving;              /* That mount is ending, so no program can return to an abandoned file. */
    struct replica_path_set files; /* that are held */
    /* Open files that have the name of a database's index, or are empty and have that of a journal (replica/journal.h). */
    struct replica_path_set journals;
};
void replica_view_unfinished_close_writers(struct replica_view_writers *writers);

struct replica_view_writers_hook {
    /* Called in the step in which a commit begins. It may bring marks up to date. `writers` starts zeroed. */
    int (*find)(struct replica_view_writers_hook *hook, struct replica_view *view,
                enum replica_commit_cause cause, struct replica_kv_batch *log,
                struct replica_view_writers *writers);
};
/* The hook is borrowed. Without one, no view has living writers. */
void replica_view_unfinished_set_hook(struct replica_views *views, struct replica_view_writers_hook *hook);

/* As replica_view_commit_freeze, but it first sets aside the abandoned files that cannot stay, and then leaves
 * out what a commit with that cause must not take. Errors: also NOTFOUND, if nothing else can be committed now. */
int replica_view_unfinished_freeze(struct replica_view *view, enum replica_commit_cause cause,
                                   const struct replica_id *commit, uint64_t time_ms,
                                   struct replica_kv_batch *log);
/* For a commit that does not call that. Abandons the files whose writers have ended with their mount, and then adds
 * the paths of all abandoned files. Errors: also LIMIT. */
int replica_view_unfinished_list_killed(struct replica_view *view, struct replica_kv_batch *log,
                                        struct replica_path_set *paths);
/* Whether the last replica_view_unfinished_freeze has taken an abandoned file. This node may not know of newer
 * work yet, so the commit needs a condition. */
bool replica_view_unfinished_needs_condition(const struct replica_view *view);
/* That commit has lost, and is thawed. Sets its abandoned files aside. Errors: also NOTFOUND (there are none), and
 * those of replica_view_aside_move_files. */
int replica_view_unfinished_set_aside(struct replica_view *view, uint64_t time_ms,
                                      struct replica_kv_batch *log);
/* The same for one file of a shared view. Errors: also NOTFOUND (it has no uncommitted version, or is not abandoned after all). */
int replica_view_unfinished_set_file_aside(struct replica_view *view, struct replica_path path,
                                           uint64_t time_ms, struct replica_kv_batch *log);

/* The last files of a view that were set aside since it was loaded. */
struct replica_view_unfinished_report {
    struct replica_view_aside_name directory; /* empty: there were none */
    size_t files_n;
    uint64_t removals_n;              /* that were undone with them */
    char first[REPLICA_NAME_MAX + 1]; /* the name of one of them */
    bool is_unreported;
};
/* Borrowed. */
const struct replica_view_unfinished_report *replica_view_unfinished_report(const struct replica_view *view);
/* The former paths of the first files that were set aside since then. Borrowed. */
const struct replica_path_set *replica_view_unfinished_moved(const struct replica_view *view);
/* Returns each view once that has set files aside, and then NULL. */
const struct replica_view *replica_view_unfinished_next_report(struct replica_views *views);

#endif
