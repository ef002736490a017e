/* save: how a program writes an open file, and what that means for the commits that nobody has asked for.
 *
 *   IN_PLACE ──truncation to zero──▸ REWRITE ◂──creation where a file has just been
 *       ▴                               │
 *       ├── the writer's close, fsync, a commit that takes the file, or it turns out to be a log
 *       │
 *       └── last close, fsync, or it turns out to be a log ── NEW ◂──any other creation
 *
 * A REWRITE is withheld for as long as it takes, and has a mark in the view (replica/view_unfinished.h). A NEW file is withheld
 * during its *grace*. A *log* is written with O_APPEND, or sequentially as lines of text, and is never withheld.
 *
 * The caller supplies the time and the locking. Pure. */
#ifndef NODE_MOUNT_SAVE_H
#define NODE_MOUNT_SAVE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define MOUNT_SAVE_PAUSE_MS 5000  /* A writer that has paused for this long has no grace. */
#define MOUNT_SAVE_GRACE_MS 60000 /* for a writer that never pauses */

#define MOUNT_SAVE_ANY_HANDLE UINT64_MAX /* Several have written, or a mapping has. */

enum mount_save_kind { MOUNT_SAVE_IN_PLACE, MOUNT_SAVE_NEW, MOUNT_SAVE_REWRITE };

/* It is zero while the file has no writers. Times are monotonic, and never 0. */
struct mount_save {
    uint64_t began_ms;   /* the truncation or creation */
    uint64_t first_ms;   /* the first write since began_ms; 0: there is none */
    uint64_t grace_ms;   /* the first write that no commit has taken; 0: there is none */
    uint64_t written_ms; /* the last write without O_APPEND; 0: there is none */
    uint64_t end;        /* of the highest write since began_ms */
    uint64_t handle;     /* of those writes, or MOUNT_SAVE_ANY_HANDLE; 0: there are none */
    pid_t thread;        /* that truncated or created the file; 0: unknown */
    uint8_t kind;        /* enum mount_save_kind */
    bool is_log : 1;
    bool is_binary : 1;    /* A write was not text, or not sequential. */
    bool is_examined : 1;  /* A write has been seen. A restart forgets the earlier ones. */
    bool has_line : 1;     /* A write has ended a line. */
    bool is_published : 1; /* A commit has taken the file while it was open. */
    bool was_withheld : 1; /* A background commit has left it out. */
    bool has_original : 1; /* The truncation has emptied a committed version. */
};

void mount_save_begin(struct mount_save *save, enum mount_save_kind kind, pid_t thread, uint64_t now_ms);
/* A descriptor was opened for writing. */
void mount_save_open(struct mount_save *save, bool appends);
/* A write without O_APPEND. data is NULL if the call only allocates space. */
void mount_save_write(struct mount_save *save, const char *data, uint64_t n, uint64_t offset,
                      uint64_t now_ms);
void mount_save_append(struct mount_save *save);
/* From now on the file counts as written in place. */
void mount_save_end(struct mount_save *save);
/* A commit has taken the file as it is now. */
void mount_save_publish(struct mount_save *save);
/* Decides whether the file has turned out to be a log. The functions below rely on that. */
void mount_save_tick(struct mount_save *save, uint64_t now_ms);

/* Whether a background commit leaves the file out. */
bool mount_save_is_withheld(const struct mount_save *save, uint64_t now_ms);
/* Whether a background commit should wait as a whole, because the file may be inconsistent with others. */
bool mount_save_is_busy(const struct mount_save *save, uint64_t now_ms);
/* Whether the file may be the successor of files that have been removed. */
bool mount_save_delays_removals(const struct mount_save *save, uint64_t now_ms);
/* Whether the file is being saved, and would probably be useless if it got no further writes. */
bool mount_save_is_incomplete(const struct mount_save *save, uint64_t now_ms);

#endif
