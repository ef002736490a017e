/* intent: keeps the inode table consistent with the view, although one is saved in the journal and the other in the store.
 *
 *   1. The step that edits the view commits an *intent* to the journal: how the inodes must follow, and a ticket.
 *   2. The step's batch writes the edit and the ticket to the store, atomically.
 *   3. The intent is applied to the inodes at the instant at which the step's picture is published.
 *
 * If the node dies before 3, the next node finds the intent. It applies the intent if the store has the ticket, and drops it
 * otherwise. A step carries out one edit, so the store needs only the newest ticket.
 *
 * Loop only. */
#ifndef NODE_MOUNT_INTENT_H
#define NODE_MOUNT_INTENT_H

#include "fs/mount/resume/journal.h"
#include "fs/mount/resume/records.h"
#include "replica/kv.h"
#include "replica/path.h"

struct node_mount;

/* The values are saved in journals. */
enum mount_intent_kind {
    MOUNT_INTENT_NONE = 0,
    MOUNT_INTENT_ONCE = 1, /* The inodes stay as they are, but the request is not idempotent. */
    MOUNT_INTENT_REPLACE =
        2, /* `name` in parent was made or removed. argument: it was the inode's last name */
    MOUNT_INTENT_RENAME = 3,     /* `name` in parent is new_name in target. argument: enum mount_target */
    MOUNT_INTENT_API_RENAME = 4, /* the same, by an application */
    MOUNT_INTENT_LINK = 5,       /* inode has new_name in target, too */
    MOUNT_INTENT_DRAFT = 6,      /* inode has a new draft. argument: the hash of its blob */
};

struct mount_intent {
    struct record_intent record;
    char name[REPLICA_NAME_MAX + 1], new_name[REPLICA_NAME_MAX + 1];
};

/* Step 1. The arguments are copied, and the ticket is set here. The caller holds the inodes until the step has ended. */
void mount_intent_declare(struct node_mount *mount, const struct record_intent *record, const char *name,
                          const char *new_name);
/* Step 3, with mount->lock held; or, without `is_written`, drops the intent. There need not be one. */
void mount_intent_resolve(struct node_mount *mount, bool is_written);

/* For an edit of a shared view, once it is committed: step 3 alone, with mount->lock held. */
void mount_intent_apply(struct node_mount *mount, const struct record_intent *record, const char *name,
                        const char *new_name);

/* Returns the store's ticket, or 0. Errors: those of replica_kv_get. */
int mount_intent_read_ticket(struct replica_kv *log, uint64_t *ret_ticket);
/* For state.c, which holds the lock of inodes. Errors: CORRUPT. */
int mount_intent_restore(struct node_mount *mount, struct mount_record *record);

#endif
