#include "fs/mount/resume/state.h"
#include "fs/mount/calls/handles.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/shared/shared_writes.h"
#include "fs/mount/snapshot/changes.h"

#include "platform/process/log.h"
#include "replica/error.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#define BYTES_PER_INODE 150               /* in a journal without obsolete records, with a typical name */
#define OBSOLETE_MIN    ((size_t)1 << 20) /* A rewrite that frees fewer bytes is not worth its time. */
#define BULK_INODES     20000             /* These fill several huge pages. */
#define BATCH_RECORDS   96                /* that are restored together */

#define MOUNT_FIELDS(X)                                                                                      \
    X(client, mount->client)                                                                                 \
    X(setting, mount->setting)                                                                               \
    X(is_lent, mount->is_lent)

/* A new option needs no field, because RECORD_OPTIONS has it. */
#define OPTION_FIELDS(X)                                                                                     \
    X(uid, options->uid)                                                                                     \
    X(gid, options->gid)                                                                                     \
    X(user, options->user)                                                                                   \
    X(read_timeout_ms, options->read_timeout_ms)                                                             \
    X(follow, options->follow)                                                                               \
    X(is_read_only, options->read_only)                                                                      \
    X(is_manual, options->manual)                                                                            \
    X(has_no_links, options->no_links)                                                                       \
    X(verifies, options->verifies)                                                                           \
    X(is_shared, options->shared)

#define LOCK_FIELDS(X)                                                                                       \
    X(key, lock->key)                                                                                        \
    X(owner, lock->owner)                                                                                    \
    X(handle, lock->handle)                                                                                  \
    X(first, lock->first)                                                                                    \
    X(last, lock->last)                                                                                      \
    X(pid, lock->pid)                                                                                        \
    X(type, lock->type)                                                                                      \
    X(is_flock, lock->is_flock)                                                                              \
    X(may_be_released, lock->may_be_released)                                                                \
    X(path_key, lock->path_key)                                                                              \
    X(id, lock->id)                                                                                          \
    X(is_lost, lock->is_lost)

/* Saving; the lock of inodes is held */

static uint8_t direct_mmap_flag(const struct node_mount *mount)
{
    return mount->options.shared ? RECORD_SHARED_MAPS_DIRECT : RECORD_MAPS_DIRECT;
}

static void save_mount(struct node_mount *mount)
{
    const struct node_mount_options *options = &mount->options;
    struct record_mount record = {
        .flags = (uint8_t)((options->preloads ? RECORD_PRELOADS : 0) | direct_mmap_flag(mount))};
    if (options->fd >= 0 && !mount->is_displaced)
        record.flags |= RECORD_IS_FOREIGN;
    if ((record.flags & RECORD_IS_FOREIGN) != 0 && options->group_writes)
        record.flags |= RECORD_GROUP_WRITES;
    MOUNT_FIELDS(RECORD_SAVE)
    OPTION_FIELDS(RECORD_SAVE)
    mount_journal_append(&mount->inodes.journal, RECORD_MOUNT, &record, sizeof record, mount->path,
                         strlen(mount->path));

    uint8_t encoded[MOUNT_OPTIONS_RECORD_MAX];
    const size_t n = mount_options_encode(options, encoded);
    mount_journal_append(&mount->inodes.journal, RECORD_OPTIONS, encoded, n, NULL, 0);
}

static void save_detached(struct node_mount *mount)
{
    mount_journal_append(&mount->inodes.journal, RECORD_DETACHED, "", 0, NULL, 0);
}

static void save_init(struct node_mount *mount)
{
    mount_journal_append(&mount->inodes.journal, RECORD_INIT, &mount->saved.init, sizeof mount->saved.init,
                         &mount->saved.device, sizeof mount->saved.device);
}

static void save_refusal(struct node_mount *mount)
{
    const struct mount_saved *saved = &mount->saved;
    mount_journal_append(&mount->inodes.journal, RECORD_REFUSAL, &saved->refusal_code,
                         sizeof saved->refusal_code, saved->refusal, strlen(saved->refusal));
}

static void save_lock(struct node_mount *mount, enum mount_record_kind kind, const struct mount_lock *lock)
{
    struct record_lock record;
    LOCK_FIELDS(RECORD_SAVE)
    mount_journal_append(&mount->inodes.journal, kind, &record, sizeof record, NULL, 0);
}

static void save_session(struct node_mount *mount)
{
    const struct gossip_lock_session *session = &mount->locks.session;
    const struct record_session record = {session->id, session->token, session->restarts,
                                          session->is_releasing || mount->locks.releases > 0};
    if (mount->options.shared)
        mount_journal_append(&mount->inodes.journal, RECORD_SESSION, &record, sizeof record, NULL, 0);
}

static void save_everything(void *context)
{
    struct node_mount *mount = context;
    save_mount(mount);
    if (mount->outlives_path)
        save_detached(mount);
    save_init(mount);
    save_refusal(mount);
    mount_inodes_saved_write_all(&mount->inodes);
    mount_changes_write_all(mount);
    mount_handles_write_all(mount);
    mount_shared_writes_save_all(mount);
    REPLICA_SET_EACH (struct mount_locked_file, file, &mount->locks.files)
        REPLICA_LIST_EACH (struct mount_lock, lock, &file->locks, link)
            save_lock(mount, RECORD_LOCK, lock);
    save_session(mount);
    mount_requests_write_all(mount, false);
}

/* Changes */

void mount_state_set_init(struct node_mount *mount, const void *request, size_t n)
{
    pthread_mutex_lock(&mount->inodes.lock);
    memmove(&mount->saved.init, request, n < sizeof mount->saved.init ? n : sizeof mount->saved.init);
    save_init(mount);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_state_save_detached(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->inodes.lock);
    save_detached(mount);
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount);
}

void mount_state_set_refusal(struct node_mount *mount, int code, const char *message)
{
    pthread_mutex_lock(&mount->inodes.lock);
    if (code == 0 || mount->saved.refusal_code == 0) {
        mount->saved.refusal_code = code;
        snprintf(mount->saved.refusal, sizeof mount->saved.refusal, "%s", message);
        save_refusal(mount);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount);
}

static int change_locks(struct mount_locks *locks, uint32_t kind, const struct mount_lock *lock)
{
    if (kind == RECORD_LOCK)
        return mount_locks_set(locks, lock);
    if (kind == RECORD_FLUSH)
        mount_locks_flush(locks, lock->key, lock->owner, lock->handle);
    else if (kind == RECORD_LOSS)
        mount_locks_lose(locks);
    else
        mount_locks_release(locks, lock->key, lock->handle);
    return 0;
}

/* A conflict is saved too, because it ends a flock that was to be converted. */
int mount_state_change_locks(struct node_mount *mount, enum mount_record_kind kind,
                             const struct mount_lock *lock)
{
    const int error = change_locks(&mount->locks, kind, lock);
    if (error == ENOLCK)
        return error;
    pthread_mutex_lock(&mount->inodes.lock);
    save_lock(mount, kind, lock);
    pthread_mutex_unlock(&mount->inodes.lock);
    return error;
}

void mount_state_save_session(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->inodes.lock);
    save_session(mount);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* The journal */

/* mount->lock keeps the commit from falling between the records of one intent. */
void mount_state_commit(struct node_mount *mount)
{
    if (!atomic_load(&mount->inodes.journal.is_dirty))
        return;
    pthread_mutex_lock(&mount->lock);
    pthread_mutex_lock(&mount->inodes.lock);
    mount_journal_commit(&mount->inodes.journal);
    pthread_mutex_unlock(&mount->inodes.lock);
    pthread_mutex_unlock(&mount->lock);
}

/* A rewrite is due when half of the journal is obsolete, so its cost per record is constant. */
static int rewrite_if_due(struct node_mount *mount)
{
    struct mount_journal *journal = &mount->inodes.journal;
    size_t estimate;
    int rv = 0;
    pthread_mutex_lock(&mount->locks.mutex);
    pthread_mutex_lock(&mount->inodes.lock);
    estimate = mount->inodes.n * BYTES_PER_INODE;
    if (journal->is_open &&
        (journal->file == NULL || journal->length > 2 * (estimate + mount->saved.excess) + OBSOLETE_MIN)) {
        rv = mount_journal_rewrite(journal, save_everything, mount);
        mount->saved.excess = journal->length > estimate ? journal->length - estimate : 0;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    pthread_mutex_unlock(&mount->locks.mutex);
    return rv;
}

int mount_state_create(struct node_mount *mount)
{
    const int rv = mount_journal_create(&mount->inodes.journal);
    return rv == 0 ? rewrite_if_due(mount) : rv;
}

void mount_state_compact(struct node_mount *mount)
{
    const bool has_failed = rewrite_if_due(mount) != 0;
    if (has_failed && !mount->saved.has_failed)
        node_log(NODE_LOG_WARNING, "mount",
                 "path=\"%s\" text=\"there is no memory for the mount's state, so a restart of the node "
                 "would disconnect it\"",
                 mount->path);
    mount->saved.has_failed = has_failed;
    mount_state_commit(mount);
}

int mount_state_seal(struct node_mount *mount, int ret_fds[MOUNT_JOURNAL_FILES])
{
    struct mount_journal *journal = &mount->inodes.journal;
    int rv;
    pthread_mutex_lock(&mount->inodes.lock);
    mount_requests_write_all(mount, true);
    mount_journal_commit(journal);
    rv = journal->file != NULL ? 0 : REPLICA_E_NOMEM;
    for (size_t i = 0; rv == 0 && i < MOUNT_JOURNAL_FILES; i++) {
        ret_fds[i] = journal->fds[i];
        journal->fds[i] = -1;
    }
    mount_journal_close(journal);
    pthread_mutex_unlock(&mount->inodes.lock);
    return rv;
}

/* Restoring */

static bool take_text(struct mount_record *from, char *ret_text, size_t size)
{
    if (from->size >= size)
        return false;
    ret_text[from->size] = '\0';
    return mount_journal_shift(from, ret_text, from->size);
}

static int restore_mount(struct node_mount *mount, struct mount_record *from)
{
    struct record_mount record;
    if (!mount_journal_shift(from, &record, sizeof record) || record.follow > NODE_MOUNT_FOLLOW_WARM ||
        !take_text(from, mount->path, sizeof mount->path))
        return REPLICA_E_CORRUPT;
    MOUNT_FIELDS(RECORD_RESTORE)
    struct node_mount_options *options = &mount->options;
    OPTION_FIELDS(RECORD_RESTORE)
    options->group_writes = record.flags & RECORD_GROUP_WRITES;
    options->preloads = record.flags & RECORD_PRELOADS;
    mount->saved.is_foreign = record.flags & RECORD_IS_FOREIGN;
    return 0;
}

static int restore_cache_time(struct node_mount_options *options, struct mount_record *from)
{
    const bool is_read = mount_journal_shift(from, &options->cache_time_ms, sizeof options->cache_time_ms);
    return is_read && options->shared ? 0 : REPLICA_E_CORRUPT;
}

static int restore_init(struct mount_saved *saved, struct mount_record *from)
{
    if (!mount_journal_shift(from, &saved->init, sizeof saved->init) ||
        !mount_journal_shift(from, &saved->device, sizeof saved->device))
        return REPLICA_E_CORRUPT;
    return 0;
}

static int restore_refusal(struct mount_saved *saved, struct mount_record *from)
{
    return mount_journal_shift(from, &saved->refusal_code, sizeof saved->refusal_code) &&
                   saved->refusal_code <= 0 && take_text(from, saved->refusal, sizeof saved->refusal)
               ? 0
               : REPLICA_E_CORRUPT;
}

static int restore_lock(struct mount_locks *locks, struct mount_record *from)
{
    struct record_lock record = {0};
    struct mount_lock *lock = &(struct mount_lock){0};
    if (!mount_journal_shift(from, &record, sizeof record) || record.first > record.last ||
        record.last > INT64_MAX ||
        (record.type != F_RDLCK && record.type != F_WRLCK && record.type != F_UNLCK))
        return REPLICA_E_CORRUPT;
    LOCK_FIELDS(RECORD_RESTORE)
    return change_locks(locks, from->kind, lock) == ENOLCK ? REPLICA_E_NOMEM : 0;
}

static int restore_session(struct mount_locks *locks, struct mount_record *from)
{
    struct record_session record;
    if (!mount_journal_shift(from, &record, sizeof record))
        return REPLICA_E_CORRUPT;
    locks->session =
        (struct gossip_lock_session){record.id, record.token, record.restarts, record.is_releasing != 0};
    return 0;
}

struct restoring {
    struct node_mount *mount;
    struct replica_buffer held; /* mount_inodes_saved_restore */
    struct mount_record batch[BATCH_RECORDS];
    size_t batch_n;
    uint64_t ticket;
};

static int restore_record(struct restoring *restoring, struct mount_record *record)
{
    struct node_mount *mount = restoring->mount;
    switch (record->kind) {
    case RECORD_MOUNT:
        return restore_mount(mount, record);
    case RECORD_DETACHED:
        mount->outlives_path = true;
        return 0;
    case RECORD_OPTIONS:
        return mount_options_decode(&mount->options, record->body, record->size);
    case RECORD_CACHE_TIME:
        return restore_cache_time(&mount->options, record);
    case RECORD_INIT:
        return restore_init(&mount->saved, record);
    case RECORD_REFUSAL:
        return restore_refusal(&mount->saved, record);
    case RECORD_INODE:
    case RECORD_LOOKUPS:
    case RECORD_NAME:
    case RECORD_RELOAD:
        return mount_inodes_saved_restore(&mount->inodes, record, &restoring->held);
    case RECORD_MOVE:
    case RECORD_CHANGED:
        return mount_changes_restore(mount, record);
    case RECORD_OPEN:
    case RECORD_CLOSE:
    case RECORD_SOURCE:
    case RECORD_MODES:
    case RECORD_POSITION:
        return mount_handles_restore(mount, record);
    case RECORD_LOCK:
    case RECORD_FLUSH:
    case RECORD_RELEASE:
    case RECORD_LOSS:
        return restore_lock(&mount->locks, record);
    case RECORD_SESSION:
        return restore_session(&mount->locks, record);
    case RECORD_REQUEST:
    case RECORD_REPLY:
    case RECORD_STRIKES:
    case RECORD_COMMIT:
    case RECORD_APPEND:
        return mount_requests_restore(mount, record);
    case RECORD_WRITES:
    case RECORD_PUBLISHED:
        return mount_shared_writes_restore(mount, record, restoring->ticket);
    case RECORD_INTENT:
    case RECORD_RESOLVED:
        return mount_intent_restore(mount, record);
    default:
        return REPLICA_E_CORRUPT;
    }
}

/* In large tables each record costs a cache miss. The misses of a batch overlap. */
static int restore_batch(struct restoring *restoring)
{
    int rv = 0;
    for (size_t i = 0; i < restoring->batch_n; i++)
        mount_inodes_saved_prefetch(&restoring->mount->inodes, restoring->batch[i]);
    for (size_t i = 0; rv == 0 && i < restoring->batch_n; i++)
        rv = restore_record(restoring, &restoring->batch[i]);
    restoring->batch_n = 0;
    return rv;
}

static int add_to_batch(void *context, struct mount_record *record)
{
    struct restoring *restoring = context;
    restoring->batch[restoring->batch_n++] = *record;
    return restoring->batch_n == BATCH_RECORDS ? restore_batch(restoring) : 0;
}

/* The mount has no journal yet, so the replayed changes are not saved again. */
static int replay_journal(struct restoring *restoring, const struct mount_journal *journal)
{
    struct mount_inodes *inodes = &restoring->mount->inodes;
    int rv;
    pthread_mutex_lock(&inodes->lock);
    mount_inodes_tables_reserve(inodes, journal->length / BYTES_PER_INODE);
    inodes->memory.is_bulk = journal->length / BYTES_PER_INODE >= BULK_INODES;
    rv = mount_journal_each(journal, add_to_batch, restoring);
    if (rv == 0)
        rv = restore_batch(restoring);
    if (rv == 0 && !mount_options_are_storable(&restoring->mount->options))
        rv = REPLICA_E_CORRUPT;
    if (rv == 0)
        rv = mount_handles_check_restored(restoring->mount);
    inodes->memory.is_bulk = false;
    pthread_mutex_unlock(&inodes->lock);
    return rv;
}

static void finish_restoring(struct restoring *restoring, uint64_t ticket)
{
    struct node_mount *mount = restoring->mount;
    struct mount_inodes *inodes = &mount->inodes;
    mount->origin.timeout_ms = mounts_read_timeout_ms(mount);
    mount_inodes_cached_record(inodes, true); /* for the invalidation with which the mount resumes */
    mount_intent_resolve(mount, mount->intent.record.ticket == ticket);
    pthread_mutex_lock(&inodes->lock);
    mount_handles_count_restored(mount);
    mount_inodes_saved_release(inodes, &restoring->held);
    pthread_mutex_unlock(&inodes->lock);
    if (inodes->reloads_n > 0)
        mount->snapshot = inodes->reloads[inodes->reloads_n - 1].apply_seq;
}

int mount_state_restore(struct node_mount *mount, const int fds[MOUNT_JOURNAL_FILES], uint64_t ticket)
{
    struct restoring restoring = {.mount = mount, .ticket = ticket};
    struct mount_journal journal;
    int rv = mount_journal_open(&journal, fds);
    if (rv == 0)
        rv = replay_journal(&restoring, &journal);
    if (rv == 0) {
        mount->inodes.journal = journal;
        finish_restoring(&restoring, ticket);
    } else {
        mount_journal_close(&journal);
    }
    replica_buffer_close(&restoring.held);
    return rv;
}
