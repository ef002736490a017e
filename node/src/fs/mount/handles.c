#include "fs/mount/handles.h"
#include "fs/mount/grow.h"
#include "fs/mount/opened.h"
#include "fs/mount/shown.h"
#include "fs/mount/state.h"

#include "fs/files/file_source.h"
#include "platform/process/log.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

struct mount_source {
    struct mount_index_entry entry; /* Its key is the draft's number, or 0. */
    struct mount_inode *inode;
    size_t handles;
    struct replica_blob blob; /* Its data points to `bytes`. */
    uint8_t bytes[REPLICA_INLINE_MAX];
};

/* The tables; the lock is held */

static void save_source(void *context, void *object)
{
    struct node_mount *mount = context;
    const struct mount_source *source = object;
    const struct record_source record = {.inode = source->inode->number,
                                         .draft = source->blob.draft,
                                         .content = source->blob.content,
                                         .blob_kind = source->blob.kind,
                                         .backing_id = source->inode->copy};
    mount_journal_append(&mount->inodes.journal, RECORD_SOURCE, &record, sizeof record, source->bytes,
                         source->blob.size);
}

static void set_source(struct node_mount *mount, struct mount_source *source, const struct replica_blob *blob)
{
    source->blob = *blob;
    source->blob.data = source->bytes;
    source->blob.size = blob->kind == REPLICA_BLOB_INLINE ? blob->size : 0;
    if (source->blob.size > 0)
        memcpy(source->bytes, blob->data, blob->size);
    mount_index_remove(&mount->sources, &source->entry);
    mount_index_add(&mount->sources, &source->entry, blob->kind == REPLICA_BLOB_DRAFT ? blob->draft : 0);
    save_source(mount, source);
}

void mount_handles_read_source(struct node_mount *mount, const struct mount_inode *inode)
{
    uint8_t bytes[REPLICA_INLINE_MAX];
    struct replica_blob blob;
    if (inode->source == NULL || inode->file == NULL)
        return;
    node_file_source_get(inode->file, bytes, &blob);
    if (blob.kind != REPLICA_BLOB_DRAFT || blob.draft != inode->source->entry.key)
        set_source(mount, inode->source, &blob);
}

/* A new source names draft 0, which cannot be opened. */
static int use_source(struct node_mount *mount, struct mount_inode *inode)
{
    if (inode->source == NULL) {
        inode->source = malloc(sizeof *inode->source);
        if (inode->source == NULL)
            return REPLICA_E_NOMEM;
        *inode->source = (struct mount_source){.inode = inode, .blob = {.kind = REPLICA_BLOB_DRAFT}};
        mount_index_add(&mount->sources, &inode->source->entry, 0);
    }
    inode->source->handles++;
    return 0;
}

static void save_position(struct node_mount *mount, const struct mount_handle *handle)
{
    mount_journal_append(&mount->inodes.journal, RECORD_POSITION, &handle->entry.key,
                         sizeof handle->entry.key, handle->position.data, handle->position.size);
}

static void save_handle(void *context, void *object)
{
    struct node_mount *mount = context;
    const struct mount_handle *handle = object;
    const struct record_open record = {
        .handle = handle->entry.key, .inode = handle->inode->number, .is_writer = handle->is_writer};
    mount_journal_append(&mount->inodes.journal, RECORD_OPEN, &record, sizeof record, NULL, 0);
    if (handle->position.size > 0)
        save_position(mount, handle);
}

/* Errors: EXISTS, NOMEM. */
static int add_handle(struct node_mount *mount, uint64_t id, struct mount_inode *inode, bool is_writer)
{
    const bool is_directory = inode->found.kind == REPLICA_KIND_DIRECTORY;
    struct mount_handle *handle;
    if (mount_index_find(&mount->handles, id) != NULL)
        return REPLICA_E_EXISTS;
    handle = malloc(sizeof *handle);
    if (handle == NULL || (!is_directory && use_source(mount, inode) != 0)) {
        free(handle);
        return REPLICA_E_NOMEM;
    }
    *handle = (struct mount_handle){.inode = inode, .is_directory = is_directory, .is_writer = is_writer};
    mount_index_add(&mount->handles, &handle->entry, id);
    save_handle(mount, handle);
    if (!is_directory && inode->source->handles == 1)
        mount_handles_read_source(mount, inode);
    return 0;
}

static void remove_handle(void *context, void *object)
{
    struct node_mount *mount = context;
    struct mount_handle *handle = object;
    struct mount_inode *inode = handle->inode;
    if (!handle->is_directory && --inode->source->handles == 0) {
        mount_index_remove(&mount->sources, &inode->source->entry);
        free(inode->source);
        inode->source = NULL;
    }
    mount_index_remove(&mount->handles, &handle->entry);
    mount_directory_free_listing(handle->listing);
    replica_buffer_close(&handle->position);
    free(handle);
}

/* Requests */

static void release_inode(struct node_mount *mount, const struct mount_handle *handle)
{
    if (handle->is_directory)
        mount_inodes_leave(&mount->inodes, handle->inode);
    else
        mount_file_close(mount, handle->inode, handle->is_writer);
}

int mount_handles_open(struct node_mount *mount, uint64_t id, struct mount_inode *inode, bool is_writer)
{
    struct mount_handle unused = {.inode = inode, .is_writer = is_writer};
    int rv;
    pthread_mutex_lock(&mount->inodes.lock);
    unused.is_directory = inode->found.kind == REPLICA_KIND_DIRECTORY;
    rv = add_handle(mount, id, inode, is_writer);
    pthread_mutex_unlock(&mount->inodes.lock);
    if (rv != 0)
        release_inode(mount, &unused);
    return rv == REPLICA_E_EXISTS ? 0 : rv;
}

struct mount_handle *mount_handles_find(struct node_mount *mount, uint64_t id)
{
    struct mount_handle *handle;
    pthread_mutex_lock(&mount->inodes.lock);
    handle = mount_index_find(&mount->handles, id);
    pthread_mutex_unlock(&mount->inodes.lock);
    return handle;
}

void mount_handles_close(struct node_mount *mount, uint64_t id)
{
    struct mount_handle *handle = mount_handles_find(mount, id), closed;
    if (handle == NULL)
        return;
    if (!handle->is_directory)
        mount_lock_calls_release(mount, handle->inode, id);
    pthread_mutex_lock(&mount->inodes.lock);
    closed = *handle;
    remove_handle(mount, handle);
    mount_journal_append(&mount->inodes.journal, RECORD_CLOSE, &id, sizeof id, NULL, 0);
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount); /* The next node must not use a backing id that has been closed. */
    release_inode(mount, &closed);
}

void mount_handles_free_all(struct node_mount *mount)
{
    mount_index_each(&mount->handles, remove_handle, mount);
}

void mount_handles_set_position(struct node_mount *mount, struct mount_handle *handle,
                                struct replica_buffer *position)
{
    pthread_mutex_lock(&mount->inodes.lock);
    replica_buffer_close(&handle->position);
    handle->position = *position;
    save_position(mount, handle);
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* Sources */

void mount_handles_update_source(struct node_mount *mount, struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    mount_handles_read_source(mount, inode);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_handles_settled(struct node_mount *mount, uint64_t draft, const struct replica_blob *blob)
{
    struct mount_source *source;
    pthread_mutex_lock(&mount->inodes.lock);
    while ((source = mount_index_find(&mount->sources, draft)) != NULL)
        set_source(mount, source, blob);
    pthread_mutex_unlock(&mount->inodes.lock);
}

static void list_draft(void *drafts, void *object)
{
    const struct mount_source *source = object;
    if (source->entry.key != 0)
        (void)replica_buffer_append(drafts, &source->entry.key, sizeof source->entry.key);
}

void node_mounts_list_drafts(struct node_mounts *mounts, struct replica_buffer *drafts)
{
    for (struct node_mount *mount = mounts->first; mount != NULL; mount = mount->next) {
        pthread_mutex_lock(&mount->inodes.lock);
        mount_index_each(&mount->sources, list_draft, drafts);
        pthread_mutex_unlock(&mount->inodes.lock);
        mount_state_commit(mount); /* The caller may delete a draft that an earlier record names. */
    }
}

/* From one node to the next */

static int open_source(struct node_mount *mount, const struct mount_source *source)
{
    const struct replica_blob *blob = &source->blob;
    struct mount_inode *inode = source->inode;
    const struct replica_entry entry = {.kind = REPLICA_KIND_FILE,
                                        .blob = *blob,
                                        .mtime_ns = inode->found.mtime_ns,
                                        .size = blob->kind == REPLICA_BLOB_CONTENT ? blob->content.length
                                                                                   : blob->size};
    const int rv = node_files_open(node_get_files(mount->node), &mount->origin, &entry, &inode->file);
    inode->is_mtime_moving |= blob->kind == REPLICA_BLOB_DRAFT;
    if (rv == 0)
        mount_grow_track(mount, inode, &entry, 0 /* It has not been compared with any snapshot. */);
    return rv;
}

/* The view comes first: the last node may have died between naming a new draft and saving it as the source. */
static void reopen_file(void *context, void *object)
{
    struct node_mount *mount = context;
    struct mount_inode *inode = ((struct mount_handle *)object)->inode;
    struct replica_version version;
    int rv;
    if (inode->source == NULL || inode->file != NULL)
        return;
    replica_version_init(&version);
    if (mount_lookup_at(mount, inode, &version) == 0) {
        pthread_mutex_lock(&mount->inodes.lock);
        set_source(mount, inode->source, &version.entry.blob);
        pthread_mutex_unlock(&mount->inodes.lock);
    }
    replica_version_close(&version);
    if (inode->writers > 0 && inode->found.draft) { /* Writes do not save these two times. */
        mount_inodes_ctime_touch(&mount->inodes, inode);
        atomic_store(&inode->written_ms, node_now_ms());
    }
    rv = open_source(mount, inode->source);
    if (rv != 0)
        node_log(NODE_LOG_ERROR, "mount",
                 "path=\"%s\" error=%s text=\"the data of open inode %llu is gone, so calls on it fail with "
                 "ESTALE\"",
                 mount->path, replica_error_symbol(rv), (unsigned long long)inode->number);
}

void mount_handles_reopen(struct node_mount *mount)
{
    mount_index_each(&mount->handles, reopen_file, mount);
}

static void disown_file(void *context, void *object)
{
    const struct mount_source *source = object;
    (void)context;
    if (source->inode->file != NULL)
        node_file_source_disown(source->inode->file);
}

void mount_handles_disown(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->inodes.lock);
    mount_index_each(&mount->sources, disown_file, NULL);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_handles_write_all(struct node_mount *mount)
{
    mount_index_each(&mount->handles, save_handle, mount);
    mount_index_each(&mount->sources, save_source, mount);
}

static int restore_open(struct node_mount *mount, struct mount_record *from)
{
    struct mount_inode *inode;
    struct record_open record;
    int rv;
    if (!mount_journal_shift(from, &record, sizeof record) ||
        (inode = mount_inodes_peek(&mount->inodes, record.inode)) == NULL)
        return REPLICA_E_CORRUPT;
    rv = add_handle(mount, record.handle, inode, record.is_writer != 0);
    return rv == REPLICA_E_EXISTS ? REPLICA_E_CORRUPT : rv;
}

static int restore_source(struct node_mount *mount, struct mount_record *from)
{
    struct mount_inode *inode;
    struct record_source record;
    if (!mount_journal_shift(from, &record, sizeof record) || from->size > REPLICA_INLINE_MAX ||
        (record.blob_kind != REPLICA_BLOB_INLINE && record.blob_kind != REPLICA_BLOB_CONTENT &&
         record.blob_kind != REPLICA_BLOB_DRAFT) ||
        (inode = mount_inodes_peek(&mount->inodes, record.inode)) == NULL || inode->source == NULL)
        return REPLICA_E_CORRUPT;
    inode->copy = record.backing_id;
    set_source(mount, inode->source,
               &(struct replica_blob){.kind = record.blob_kind,
                                      .data = from->body,
                                      .size = from->size,
                                      .content = record.content,
                                      .draft = record.draft});
    return 0;
}

int mount_handles_restore(struct node_mount *mount, struct mount_record *record)
{
    struct mount_handle *handle;
    struct mount_inode *inode;
    uint64_t id;
    if (record->kind == RECORD_OPEN)
        return restore_open(mount, record);
    if (record->kind == RECORD_SOURCE)
        return restore_source(mount, record);
    if (!mount_journal_shift(record, &id, sizeof id) ||
        (handle = mount_index_find(&mount->handles, id)) == NULL)
        return REPLICA_E_CORRUPT;
    if (record->kind == RECORD_POSITION) {
        replica_buffer_clear(&handle->position);
        return replica_buffer_append(&handle->position, record->body, record->size);
    }
    inode = handle->inode;
    remove_handle(mount, handle);
    if (inode->source == NULL)
        inode->copy = 0;
    return 0;
}

static void check_kind(void *context, void *object)
{
    const struct mount_handle *handle = object;
    int *rv = context;
    if (handle->is_directory != (handle->inode->found.kind == REPLICA_KIND_DIRECTORY))
        *rv = REPLICA_E_CORRUPT;
}

/* A later record can replace an inode, but an open file never becomes a directory, or the reverse. */
int mount_handles_check_restored(struct node_mount *mount)
{
    int rv = 0;
    mount_index_each(&mount->handles, check_kind, &rv);
    return rv;
}

static void count_handle(void *inodes, void *object)
{
    const struct mount_handle *handle = object;
    if (handle->is_directory)
        handle->inode->users++;
    else
        mount_file_count_open(inodes, handle->inode, handle->is_writer);
}

void mount_handles_count_restored(struct node_mount *mount)
{
    mount_index_each(&mount->handles, count_handle, &mount->inodes);
}
