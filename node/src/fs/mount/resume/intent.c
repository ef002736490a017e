#include "fs/mount/resume/intent.h"
#include "fs/mount/inodes/inodes_missing.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/resume/state.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

#define TICKET_KEY "M"

void mount_intent_declare(struct node_mount *mount, const struct record_intent *record, const char *name,
                          const char *new_name)
{
    struct mount_intent *intent = &mount->intent;
    char names[sizeof intent->name + sizeof intent->new_name];
    const char *end = stpcpy(stpcpy(names, name) + 1, new_name) + 1;
    assert(intent->record.kind == MOUNT_INTENT_NONE); /* A step carries out one edit. */
    intent->record = *record;
    intent->record.ticket = ++mount->mounts->ticket;
    strcpy(intent->name, name);
    strcpy(intent->new_name, new_name);
    pthread_mutex_lock(&mount->inodes.lock);
    mount_journal_append(&mount->inodes.journal, RECORD_INTENT, &intent->record, sizeof intent->record, names,
                         (size_t)(end - names));
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount);
}

void node_mounts_stamp(struct node_mounts *mounts, struct replica_kv_batch *log)
{
    uint8_t value[sizeof mounts->ticket];
    if (mounts->stamped == mounts->ticket)
        return;
    mounts->stamped = mounts->ticket;
    replica_u64_encode(mounts->ticket, value);
    replica_kv_batch_put(log, TICKET_KEY, 1, value, sizeof value);
}

int mount_intent_read_ticket(struct replica_kv *log, uint64_t *ret_ticket)
{
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(log, TICKET_KEY, 1, &value);
    *ret_ticket = rv == 0 && value.size == sizeof *ret_ticket ? replica_u64_decode(value.data) : 0;
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A directory's ctime changes with its names. The view keeps its mtime. */
static void touch_directory(struct mount_inodes *inodes, struct mount_inode *directory)
{
    pthread_mutex_lock(&inodes->lock);
    mount_inodes_ctime_touch(inodes, directory);
    mount_inodes_saved_update(inodes, directory);
    pthread_mutex_unlock(&inodes->lock);
}

static void apply_intent(struct mount_inodes *inodes, const struct mount_intent *intent)
{
    const struct record_intent *record = &intent->record;
    struct mount_inode *inode, *parent, *target;
    pthread_mutex_lock(&inodes->lock);
    inode = mount_inodes_peek(inodes, record->inode);
    parent = mount_inodes_peek(inodes, record->parent);
    target = mount_inodes_peek(inodes, record->target);
    pthread_mutex_unlock(&inodes->lock);
    switch (record->kind) {
    case MOUNT_INTENT_REPLACE:
        mount_inodes_names_remove(inodes, parent, intent->name, record->argument != 0);
        mount_inodes_missing_note_creation(inodes, parent, intent->name);
        touch_directory(inodes, parent);
        break;
    case MOUNT_INTENT_RENAME:
        (void)mount_inodes_names_move(inodes, parent, intent->name, target, intent->new_name,
                                      (enum mount_target)record->argument);
        mount_inodes_missing_note_creation(inodes, target, intent->new_name);
        touch_directory(inodes, parent);
        touch_directory(inodes, target);
        break;
    case MOUNT_INTENT_API_RENAME:
        mount_inodes_cached_outdate(inodes, parent, intent->name);
        mount_inodes_cached_outdate(inodes, target, intent->new_name);
        (void)mount_inodes_names_move(inodes, parent, intent->name, target, intent->new_name,
                                      MOUNT_TARGET_LINKED /* mount_stale_find settles that */);
        break;
    case MOUNT_INTENT_LINK:
        mount_inodes_names_link(inodes, inode, target, intent->new_name);
        mount_inodes_missing_note_creation(inodes, target, intent->new_name);
        touch_directory(inodes, target);
        break;
    case MOUNT_INTENT_DRAFT:
        mount_inodes_bind_draft(inodes, inode, record->argument);
        break;
    default:
        break;
    }
}

/* The commit cannot wait: the next step replaces the store's ticket. */
void mount_intent_resolve(struct node_mount *mount, bool is_written)
{
    struct record_intent *record = &mount->intent.record;
    if (record->kind == MOUNT_INTENT_NONE)
        return;
    if (is_written)
        apply_intent(&mount->inodes, &mount->intent);
    if (is_written && record->request != 0)
        mount_requests_set_applied(mount, record->request);
    record->kind = MOUNT_INTENT_NONE;
    pthread_mutex_lock(&mount->inodes.lock);
    mount_journal_append(&mount->inodes.journal, RECORD_RESOLVED, NULL, 0, NULL, 0);
    mount_journal_commit(&mount->inodes.journal);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_intent_apply(struct node_mount *mount, const struct record_intent *record, const char *name,
                        const char *new_name)
{
    struct mount_intent intent = {.record = *record};
    strcpy(intent.name, name);
    strcpy(intent.new_name, new_name);
    apply_intent(&mount->inodes, &intent);
    if (record->request != 0)
        mount_requests_set_applied(mount, record->request);
}

/* Restoring */

static bool shift_name(struct mount_record *from, char ret_name[REPLICA_NAME_MAX + 1])
{
    const size_t n = strnlen((const char *)from->body, from->size);
    return n <= REPLICA_NAME_MAX && mount_journal_shift(from, ret_name, n + 1);
}

static bool is_place(struct mount_inodes *inodes, uint64_t directory, const char *name)
{
    return mount_inodes_peek(inodes, directory) != NULL && name[0] != '\0' && strchr(name, '/') == NULL;
}

static bool is_applicable(struct mount_inodes *inodes, const struct mount_intent *intent)
{
    const struct record_intent *record = &intent->record;
    const struct mount_inode *inode = mount_inodes_peek(inodes, record->inode);
    const bool has_file = inode != NULL && inode->found.kind != REPLICA_KIND_DIRECTORY;
    const bool has_name = is_place(inodes, record->parent, intent->name);
    const bool has_new_name = is_place(inodes, record->target, intent->new_name);
    switch (record->kind) {
    case MOUNT_INTENT_ONCE:
        return true;
    case MOUNT_INTENT_REPLACE:
        return has_name;
    case MOUNT_INTENT_RENAME:
    case MOUNT_INTENT_API_RENAME:
        return has_name && has_new_name && record->argument <= MOUNT_TARGET_EXCHANGED;
    case MOUNT_INTENT_LINK:
        return has_file && has_new_name;
    case MOUNT_INTENT_DRAFT:
        return has_file;
    default:
        return false;
    }
}

int mount_intent_restore(struct node_mount *mount, struct mount_record *record)
{
    struct mount_intent *intent = &mount->intent;
    if (record->kind == RECORD_RESOLVED) {
        intent->record.kind = MOUNT_INTENT_NONE;
        return 0;
    }
    return mount_journal_shift(record, &intent->record, sizeof intent->record) &&
                   shift_name(record, intent->name) && shift_name(record, intent->new_name) &&
                   intent->record.request == mount_requests_id(intent->record.request) &&
                   is_applicable(&mount->inodes, intent)
               ? 0
               : REPLICA_E_CORRUPT;
}
