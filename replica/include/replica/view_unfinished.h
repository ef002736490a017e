/* view_unfinished: a commit that no program has asked for never replaces a complete file with a partial one.
 *
 * A file is *unfinished* while a program rewrites it from the start. The mark is part of the file's dirty record, so it reaches
 * the disk together with the truncation, survives a crash, and follows later writes, renames and links.
 *
 *   finished ──mark──▸ unfinished ──its writer removes the mark, or a commit takes the record──▸ finished
 *                          └────────its writer is gone: it is set aside──▸ the committed version is back
 *
 * Only the shell knows which writers are alive, so a hook names the files that a commit *withholds*. Their records move into a
 * new generation, and the commit takes the generations below that. A requested commit withholds nothing. A shared view chooses
 * the files of each commit anyway (replica/view_select.h), and needs only the marks.
 *
 * Paths are relative to the view. The log kv must show the pending batch (replica/transaction.h). Errors: CORRUPT, IO, NOMEM.
 * Pure. */
#ifndef REPLICA_VIEW_UNFINISHED_H
#define REPLICA_VIEW_UNFINISHED_H

#include "replica/delta.h"
#include "replica/path_set.h"
#include "replica/view_aside.h"

/* Removals wait this long for a save. That covers a slow checkpoint, and still frees space within minutes. */
#define REPLICA_VIEW_REMOVALS_WAIT_MS ((uint64_t)5 * 60 * 1000)

enum replica_view_file_state {
    REPLICA_VIEW_FILE_CLEAN,      /* It has no dirty draft. */
    REPLICA_VIEW_FILE_NEW,        /* Its draft replaces no committed version. */
    REPLICA_VIEW_FILE_CHANGED,    /* Its draft replaces one, also if that was removed or renamed first. */
    REPLICA_VIEW_FILE_UNFINISHED, /* Its draft has the mark. */
};

int replica_view_unfinished_state(struct replica_view *view, struct replica_path path,
                                  enum replica_view_file_state *ret_state);
/* Sets or removes the mark. A clean file stays as it is. */
int replica_view_unfinished_mark(struct replica_view *view, struct replica_path path, bool is_unfinished,
                                 struct replica_kv_batch *log);
/* Keeps the files as they are now for the next commit, even if they are rewritten before it. Without this, a file that is
 * saved again and again might be unfinished at every commit. */
void replica_view_unfinished_seal(struct replica_view *view, struct replica_kv_batch *log);
/* A save can never be completed. Marks its new files, and undoes the removals that were waiting for
 * the save, because they may be those of the last complete checkpoint. */
int replica_view_unfinished_interrupt(struct replica_view *view, const struct replica_path_set *files,
                                      struct replica_kv_batch *log, uint64_t *ret_removals_n);

/* The programs that write to a view. */
struct replica_view_writers {
    bool are_alive;                /* A mount can still take writes. */
    struct replica_path_set files; /* that the commit withholds */
    bool are_saving;               /* Removals wait too, so that a rotation does not overtake the save. */
};

struct replica_view_writers_hook {
    /* Called in the step in which a commit begins that was not requested. `writers` starts zeroed. */
    int (*find)(struct replica_view_writers_hook *hook, struct replica_view *view,
                enum replica_commit_cause cause, struct replica_view_writers *writers);
};
/* The hook is borrowed. Without one, no view has living writers. */
void replica_view_unfinished_set_hook(struct replica_views *views, struct replica_view_writers_hook *hook);

/* As replica_view_commit_freeze, but it first sets aside the unfinished files whose writers are gone, and then leaves out what
 * living writers withhold. Errors: also NOTFOUND, if nothing else can be committed now. */
int replica_view_unfinished_freeze(struct replica_view *view, enum replica_commit_cause cause,
                                   const struct replica_id *commit, uint64_t time_ms,
                                   struct replica_kv_batch *log);
/* Whether the last replica_view_unfinished_freeze has frozen nothing, because it could not separate a rewrite
 * from the other changes. */
bool replica_view_unfinished_is_blocking(const struct replica_view *view);

/* The last files of a view that were set aside since it was loaded. */
struct replica_view_unfinished_report {
    struct replica_view_aside_name directory; /* empty: there were none */
    size_t files_n;
    char first[REPLICA_NAME_MAX + 1]; /* the name of one of them */
    bool is_unreported;
};
/* Borrowed. */
const struct replica_view_unfinished_report *replica_view_unfinished_report(const struct replica_view *view);
/* Returns each view once that has set files aside, and then NULL. */
const struct replica_view *replica_view_unfinished_next_report(struct replica_views *views);

#endif
