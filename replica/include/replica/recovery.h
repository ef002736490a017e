/* recovery: reconciles the views with their drafts when a node starts. A node and the simulator run the same code.
 *
 * A draft's bytes are written without a sync, but the record that references it is synced with the log. A killed process
 * loses neither; after a power loss, the record may reference bytes that never reached the disk. So each start makes the
 * drafts that it finds durable, and records the machine's boot id and the number of its first draft. A graceful stop makes
 * the new drafts durable too, and records that. If that record is missing and the boot id has changed, the drafts of the
 * last run are not trusted, unless they have a SYNCED note (replica/contents_draft_note.h).
 *
 * Invariant: each draft that a view references is kept with its bytes, or reported. A reported draft is set aside, and its
 * paths revert to what lies beneath. The removals and renames that have followed it are undone (replica/view_salvage.h). */
#ifndef REPLICA_RECOVERY_H
#define REPLICA_RECOVERY_H

#include "replica/view.h"

#define REPLICA_BOOT_ID_SIZE 36

enum replica_loss {
    REPLICA_LOSS_NONE,
    REPLICA_LOSS_MISSING,  /* The draft's file is gone. */
    REPLICA_LOSS_UNSYNCED, /* The power failed before the draft was synced. */
    REPLICA_LOSS_DAMAGED,  /* The record of its base is damaged. */
    REPLICA_LOSS_FAILED,   /* The disk reported a writeback error. */
    REPLICA_LOSS_CONTENT,  /* It became a content, which is gone. */
};

struct replica_lost_write {
    enum replica_loss loss;
    struct replica_view *view;
    uint64_t draft;               /* 0 for CONTENT */
    struct replica_path path;     /* empty for a link object without a name */
    struct replica_kv_batch *log; /* the batch that reverts the file */
};

/* All pointers are borrowed. */
struct replica_recovery {
    struct replica_kv *log;
    struct replica_contents *contents; /* a store with drafts */
    struct replica_views *views;
    uint8_t boot_id[REPLICA_BOOT_ID_SIZE]; /* If it never changes, no power loss is noticed. */
    const uint64_t *open; /* Drafts that stay even if no view references them, in any order. */
    size_t open_n;
    /* Called before the file is reverted, so a crash may repeat a report but cannot suppress it. */
    void (*report)(void *context, const struct replica_lost_write *lost);
    /* May be NULL. Follows the reports of a view in which so many removed or renamed paths are back. */
    void (*report_undone)(void *context, struct replica_view *view, uint64_t paths_n);
    void *context;
};

/* Call this before the peer starts and before any draft is made. It removes the drafts that nothing needs.
 * *ret_first_draft: for replica_recovery_end. Errors: IO, NOSPACE, CORRUPT, NOMEM. */
int replica_recovery_start(const struct replica_recovery *recovery, uint64_t *ret_first_draft);
/* A graceful stop; nothing is written any more. It uses only log, contents and boot_id. Errors: IO, NOSPACE. */
int replica_recovery_end(const struct replica_recovery *recovery, uint64_t first_draft);

#endif
