/* save: whether a program is saving an open file. Commits that nobody has asked for follow four rules:
 *
 * 1. A file that is being saved is *held*, from its creation or its truncation to zero until its writer
 *    closes, syncs or renames it. A commit leaves it out, and trailing removals wait for it
 *    (replica/view_removals.h).
 * 2. A *log* is not held. That is a file which is written with O_APPEND, as lines of text, or under the name
 *    of a known binary log. Neither is a journal of SQLite.
 * 3. One limit ends the hold of a new file, and the wait of removals. A file that replaces another has none.
 * 4. If the writer is killed, or the node refuses its write, the file is *abandoned*. After a kill, a new file is
 *    published instead if it is text, or if another change has *passed* it.
 *
 *                 ┌──────── creation, or truncation to zero ───────▾
 *              IN_PLACE ◂── close, sync, commit, log, or limit ── HELD ── the writer is killed ──▸ ABANDONED
 *                                                                  ▴──── truncation, or write ─────────┘
 *
 * This module follows the calls on one file. A hold must outlive the node, so the view has a *mark* for it,
 * and replica/view_unfinished.h applies the rules to commits. The caller passes each change of the mark on.
 *
 * The caller supplies the time and the locking. Pure. */
#ifndef REPLICA_SAVE_H
#define REPLICA_SAVE_H

#include "replica/view_unfinished.h"

/* Text is a log this long after its first write. A configuration file is text too, but it is complete within a moment. */
#define REPLICA_SAVE_LOG_AGE_MS 5000
/* Text that has grown to this size by then is more likely an export, and is a log only at the second age. */
#define REPLICA_SAVE_YOUNG_LOG_MAX    ((uint64_t)1 << 20)
#define REPLICA_SAVE_LARGE_LOG_AGE_MS 60000

#define REPLICA_SAVE_SAMPLE_MAX                                                                              \
    4096 /* bytes of each write that are examined, so that a large text costs little */

enum replica_save_state { REPLICA_SAVE_IN_PLACE, REPLICA_SAVE_HELD, REPLICA_SAVE_ABANDONED };

/* What became of the last save of a file that is still open. The view cannot tell, because new text has no mark, so the
 * caller keeps this for the next node. PENDING also stands for unknown. */
enum replica_save_outcome { REPLICA_SAVE_PENDING, REPLICA_SAVE_FINISHED, REPLICA_SAVE_LOG };

/* A zeroed one is IN_PLACE. Times are monotonic. */
struct replica_save {
    uint64_t began_ms;   /* of the hold */
    uint64_t written_ms; /* the first write since then */
    uint64_t end;        /* of the highest write since then */
    uint8_t state;       /* enum replica_save_state */
    uint8_t recorded;    /* the enum replica_view_mark that the view has */
    bool replaces : 1;   /* An earlier version has to be protected. */
    bool is_resumed : 1; /* The writer continues an abandoned file. */
    bool is_log : 1;
    bool is_text : 1;          /* There are writes, and all were sequential text. */
    bool is_binary : 1;        /* A write was not. */
    bool has_line : 1;         /* A write has ended a line. */
    bool may_be_closed : 1;    /* The writer has closed a descriptor, and has not written since. */
    bool follows_removals : 1; /* replica_view_removals_begin_save; the caller sets it. */
    bool has_asked : 1;        /* The caller has called replica_view_removals_await, and sets this. */
    bool is_awaited : 1;       /* Removals wait for the save, or did. */
    bool is_torn : 1;          /* REPLICA_VIEW_MARK_TORN */
    bool is_passed : 1;        /* REPLICA_VIEW_MARK_PASSED */
    bool is_refused : 1;   /* It is abandoned, because the write that would have reached `end` has failed. */
    bool has_finished : 1; /* A change is finished. The caller clears this, and releases the removals. */
};

struct replica_save_write {
    const char *data; /* NULL: the call only allocates space, or the bytes come from a mapping. */
    uint64_t n, offset;
    bool appends, syncs, is_mapped; /* O_APPEND; O_DSYNC; a store into a mapping */
};

/* Events */

/* A writer opens a file that is not held, and that the view shows in that state. The last open decides about a log. */
void replica_save_open(struct replica_save *save, enum replica_view_file_state state, bool appends);
/* A writer has created the file, or has truncated it to zero. `replaces` says that it had data before. */
void replica_save_begin(struct replica_save *save, struct replica_path path, bool replaces, uint64_t now_ms);
/* The last node had the file open for writing, and the view shows it in that state. `sample` has its first
 * bytes, up to REPLICA_SAVE_SAMPLE_MAX, or is NULL if they cannot be read. */
void replica_save_restore(struct replica_save *save, struct replica_path path,
                          enum replica_view_file_state state, const char *sample, uint64_t size,
                          uint64_t now_ms);
/* After that, with the last node's replica_save_outcome. */
void replica_save_restore_outcome(struct replica_save *save, enum replica_save_outcome outcome);
/* Finally, if its writer has opened it with O_APPEND. */
void replica_save_restore_appender(struct replica_save *save);
void replica_save_write(struct replica_save *save, const struct replica_save_write *write, uint64_t now_ms);
/* The writer has closed a descriptor, of which it may have a duplicate. One of the next two events says which. */
void replica_save_close(struct replica_save *save);
void replica_save_keep_open(struct replica_save *save);
/* The writer has closed or renamed the file, its last descriptor is gone, or a program has synced it. */
void replica_save_end(struct replica_save *save);
/* The writer is dying of a signal. */
void replica_save_kill(struct replica_save *save, uint64_t now_ms);
/* The node has refused the last write for lack of space, or else a call without data, such as an allocation. */
void replica_save_refuse(struct replica_save *save, bool has_data, uint64_t now_ms);
/* A change of another file has been finished. Returns whether that is news for this save. */
bool replica_save_pass(struct replica_save *save);
/* A commit has taken the file as it is. */
void replica_save_publish(struct replica_save *save);
/* Applies the ages of logs, and the limit. Call it before each commit. */
void replica_save_tick(struct replica_save *save, uint64_t now_ms);

/* Results */

/* The mark that the view should have. If it differs from `recorded`, the caller sets both. */
enum replica_view_mark replica_save_mark(const struct replica_save *save);
enum replica_save_outcome replica_save_outcome(const struct replica_save *save);
/* Whether the caller must call replica_view_removals_await now, whose result is `is_awaited`. A new file that is
 * still empty may be a lock file or a buffered log, and delays nothing. */
bool replica_save_delays_removals(const struct replica_save *save);
/* A commit with that cause begins. Adds the file to its writers, if it is held. Errors: LIMIT, NOMEM. */
int replica_save_add_writer(struct replica_save *save, struct replica_path path,
                            enum replica_commit_cause cause, struct replica_view_writers *writers);

void replica_save_check_invariants(const struct replica_save *save);

#endif
