#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/edits/open_drafts.h"
#include "fs/mount/edits/saves.h"
#include "fs/mount/kernel/listings.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mount/snapshot/grow.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/twins.h"

#include "fs/files/file_source.h"
#include "platform/process/log.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

struct mount_source {
    struct replica_slot slot;
    uint64_t id; /* the draft's number, or 0 */
    struct mount_inode *inode;
    size_t handles;
    struct replica_blob blob; /* Its data points to `bytes`. */
    uint8_t bytes[REPLICA_INLINE_MAX];
};

/* The tables; the lock is held */

static struct mount_handle *find_handle(const struct node_mount *mount, uint64_t id)
{
    REPLICA_TABLE_MATCHES (struct mount_handle, handle, &mount->handles, slot,
                           replica_table_hash(0, &id, sizeof id))
        if (handle->id == id)
            return handle;
    return NULL;
}

static struct mount_source *find_source(const struct node_mount *mount, uint64_t id)
{
    REPLICA_TABLE_MATCHES (struct mount_source, source, &mount->sources, slot,
                           replica_table_hash(0, &id, sizeof id))
        if (source->id == id)
            return source;
    return NULL;
}

/* Sources without a draft are never looked up, and must not all share one chain. */
static int add_source(struct node_mount *mount, struct mount_source *source)
{
    const uint64_t key = source->id != 0 ? source->id : source->inode->number;
    return replica_table_add(&mount->sources, &source->slot, replica_table_hash(0, &key, sizeof key));
}

static uint8_t implied_modes(const struct mount_inode *inode)
{
    return inode->copy == 0 ? MOUNT_ID_FIRST : 0;
}

/* A handle that has no mode yet counts as one without passthrough, unless it waits for a preload. */
static void save_source(struct node_mount *mount, const struct mount_source *source)
{
    const struct record_source record = {.inode = source->inode->number,
                                         .draft = source->blob.draft,
                                         .content = source->blob.content,
                                         .blob_kind = source->blob.kind,
                                         .backing_id = source->inode->copy};
    mount_journal_append(&mount->inodes.journal, RECORD_SOURCE, &record, sizeof record, source->bytes,
                         source->blob.size);
    const struct record_modes modes = {record.inode, source->inode->cached_ids};
    if (modes.cached_ids != implied_modes(source->inode) &&
        (modes.cached_ids != 0 || (mount->options.preloads && mount_found_is_large(&source->inode->found))))
        mount_journal_append(&mount->inodes.journal, RECORD_MODES, &modes, sizeof modes, NULL, 0);
}

void mount_handles_save_modes(struct node_mount *mount, const struct mount_inode *inode)
{
    save_source(mount, inode->source);
}

static void set_source(struct node_mount *mount, struct mount_source *source, const struct replica_blob *blob)
{
    source->blob = *blob;
    source->blob.data = source->bytes;
    source->blob.size = blob->kind == REPLICA_BLOB_INLINE ? blob->size : 0;
    if (source->blob.size > 0)
        memcpy(source->bytes, blob->data, blob->size);
    replica_table_remove(&mount->sources, &source->slot);
    source->id = blob->kind == REPLICA_BLOB_DRAFT ? blob->draft : 0;
    (void)add_source(mount, source); /* Only the first addition to a table can fail. */
    save_source(mount, source);
}

void mount_handles_read_source(struct node_mount *mount, const struct mount_inode *inode)
{
    uint8_t bytes[REPLICA_INLINE_MAX];
    struct replica_blob blob;
    if (inode->source == NULL || inode->file == NULL)
        return;
    node_file_source_get(inode->file, bytes, &blob);
    if (blob.kind != REPLICA_BLOB_DRAFT || blob.draft != inode->source->id)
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
        if (add_source(mount, inode->source) != 0) {
            free(inode->source);
            inode->source = NULL;
            return REPLICA_E_NOMEM;
        }
    }
    inode->source->handles++;
    return 0;
}

static void save_position(struct node_mount *mount, const struct mount_handle *handle)
{
    mount_journal_append(&mount->inodes.journal, RECORD_POSITION, &handle->id, sizeof handle->id,
                         handle->position.data, handle->position.size);
}

static void save_handle(struct node_mount *mount, const struct mount_handle *handle)
{
    const struct record_open record = {
        .handle = handle->id, .inode = handle->inode->number, .is_writer = handle->is_writer};
    const struct record_opening opening = {.thread = handle->opening.thread,
                                           .access = (uint16_t)handle->opening.access,
                                           .begins_save = handle->opening.begins_save,
                                           .appends = handle->opening.appends};
    mount_journal_append(&mount->inodes.journal, RECORD_OPEN, &record, sizeof record, &opening,
                         sizeof opening);
    if (handle->position.size > 0)
        save_position(mount, handle);
}

/* Errors: EXISTS, NOMEM. */
static int add_handle(struct node_mount *mount, uint64_t id, struct mount_inode *inode, bool is_writer,
                      struct mount_opening opening)
{
    const bool is_directory = inode->found.kind == REPLICA_KIND_DIRECTORY;
    struct mount_handle *handle;
    if (find_handle(mount, id) != NULL)
        return REPLICA_E_EXISTS;
    handle = malloc(sizeof *handle);
    if (handle == NULL ||
        replica_table_add(&mount->handles, &handle->slot, replica_table_hash(0, &id, sizeof id)) != 0) {
        free(handle);
        return REPLICA_E_NOMEM;
    }
    if (!is_directory && use_source(mount, inode) != 0) {
        replica_table_remove(&mount->handles, &handle->slot);
        free(handle);
        return REPLICA_E_NOMEM;
    }
    *handle = (struct mount_handle){.slot = handle->slot,
                                    .id = id,
                                    .inode = inode,
                                    .is_directory = is_directory,
                                    .is_writer = is_writer,
                                    .opening = opening,
                                    .looked_up_s = inode->names == NULL ? 0 : inode->names->looked_up_s};
    save_handle(mount, handle);
    if (!is_directory && inode->source->handles == 1)
        mount_handles_read_source(mount, inode);
    return 0;
}

static void remove_handle(struct node_mount *mount, struct mount_handle *handle)
{
    struct mount_inode *inode = handle->inode;
    if (!handle->is_directory && --inode->source->handles == 0) {
        replica_table_remove(&mount->sources, &inode->source->slot);
        free(inode->source);
        inode->source = NULL;
    }
    mount_listings_close(handle);
    replica_table_remove(&mount->handles, &handle->slot);
    mount_directory_free_listing(handle->listing);
    replica_buffer_close(&handle->position);
    replica_buffer_close(&handle->trees);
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

int mount_handles_open(struct node_mount *mount, uint64_t id, struct mount_inode *inode, bool is_writer,
                       struct mount_opening opening)
{
    struct mount_handle unused = {.inode = inode, .is_writer = is_writer};
    int rv;
    pthread_mutex_lock(&mount->inodes.lock);
    unused.is_directory = inode->found.kind == REPLICA_KIND_DIRECTORY;
    rv = add_handle(mount, id, inode, is_writer, opening);
    if (rv == 0)
        mount_twins_note_use(mount, find_handle(mount, id));
    pthread_mutex_unlock(&mount->inodes.lock);
    if (rv != 0)
        release_inode(mount, &unused);
    return rv == REPLICA_E_EXISTS ? 0 : rv;
}

struct mount_opening mount_handles_opening(struct node_mount *mount, uint64_t id)
{
    struct mount_opening opening = {0};

    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_handle *handle = find_handle(mount, id);
    if (handle != NULL)
        opening = handle->opening;
    pthread_mutex_unlock(&mount->inodes.lock);
    return opening;
}

void mount_handles_note_flush(struct node_mount *mount, uint64_t id)
{
    pthread_mutex_lock(&mount->inodes.lock);
    struct mount_handle *handle = find_handle(mount, id);
    if (handle != NULL)
        handle->was_flushed = true;
    pthread_mutex_unlock(&mount->inodes.lock);
}

static bool is_sibling(const struct mount_handle *other, const struct mount_handle *writer)
{
    return other != writer && other->inode == writer->inode && other->is_writer && !other->was_flushed &&
           other->opening.access == writer->opening.access;
}

size_t mount_handles_list_siblings(struct node_mount *mount, uint64_t id, pid_t *ret_threads, size_t max)
{
    size_t n = 0;

    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_handle *writer = find_handle(mount, id);
    if (writer != NULL && writer->inode->writers > 1) {
        REPLICA_TABLE_EACH (const struct mount_handle, other, &mount->handles, slot)
            if (n < max && is_sibling(other, writer))
                ret_threads[n++] = other->opening.thread;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return n;
}

static bool is_writer_of(const struct mount_handle *handle, const struct mount_inode *inode, pid_t thread)
{
    return handle != NULL && handle->inode == inode && handle->is_writer && handle->opening.thread == thread;
}

uint64_t mount_handles_note_truncation(struct node_mount *mount, const struct mount_inode *inode,
                                       pid_t thread, uint64_t likely)
{
    struct mount_handle *last = NULL;
    if (thread == 0)
        return 0;
    if (inode->writers == 1 && is_writer_of(find_handle(mount, likely), inode, thread))
        return likely;

    REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot)
        if (is_writer_of(handle, inode, thread) && (last == NULL || handle->id > last->id))
            last = handle;
    if (last == NULL)
        return 0;

    /* The next node must tell it from the file's other handles. The journal cannot change a record, so the handle
     * is closed and opened again there. That loses nothing while the file has another handle. */
    if (inode->writers > 1 && !last->opening.begins_save) {
        last->opening.begins_save = true;
        mount_journal_append(&mount->inodes.journal, RECORD_CLOSE, &last->id, sizeof last->id, NULL, 0);
        save_handle(mount, last);
    }
    return last->id;
}

static bool has_thread(const pid_t *threads, size_t n, pid_t thread)
{
    for (size_t i = 0; i < n; i++)
        if (threads[i] == thread)
            return true;
    return false;
}

bool mount_handles_has_opener(struct node_mount *mount, pid_t thread)
{
    bool has = false;

    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_TABLE_EACH (const struct mount_handle, handle, &mount->handles, slot) {
        has = !handle->is_directory && handle->opening.thread == thread;
        if (has)
            break;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return has;
}

size_t mount_handles_list_openers(struct node_mount *mount, pid_t *ret_threads, size_t max)
{
    size_t n = 0;

    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_TABLE_EACH (const struct mount_handle, handle, &mount->handles, slot) {
        const pid_t thread = handle->opening.thread;
        if (n < max && !handle->is_directory && thread != 0 && !has_thread(ret_threads, n, thread))
            ret_threads[n++] = thread;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return n;
}

struct mount_handle *mount_handles_find(struct node_mount *mount, uint64_t id)
{
    struct mount_handle *handle;
    pthread_mutex_lock(&mount->inodes.lock);
    handle = find_handle(mount, id);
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
    if (closed.inode->pages == PAGES_DROPPED && closed.inode->dropper == id)
        closed.inode->pages = PAGES_CURRENT;
    remove_handle(mount, handle);
    mount_journal_append(&mount->inodes.journal, RECORD_CLOSE, &id, sizeof id, NULL, 0);
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount); /* The next node must not use a backing id that has been closed. */
    release_inode(mount, &closed);
}

void mount_handles_free_all(struct node_mount *mount)
{
    REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot)
        remove_handle(mount, handle);
    replica_table_close(&mount->handles);
    replica_table_close(&mount->sources);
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
    while ((source = find_source(mount, draft)) != NULL)
        set_source(mount, source, blob);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void node_mounts_list_drafts(struct node_mounts *mounts, struct replica_buffer *drafts)
{
    REPLICA_LIST_EACH (struct node_mount, mount, &mounts->all, link) {
        pthread_mutex_lock(&mount->inodes.lock);
        REPLICA_TABLE_EACH (struct mount_source, source, &mount->sources, slot)
            if (source->id != 0)
                (void)replica_buffer_append(drafts, &source->id, sizeof source->id);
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

/* The view comes first: the last node may have died between naming a new draft and saving it as the source. But another
 * node's version needs a switch (shared_pages.h), so the file stays behind, unless it is a draft, which may be gone. */
static void choose_source(struct node_mount *mount, struct mount_inode *inode,
                          const struct replica_blob *shown)
{
    const struct replica_blob *saved = &inode->source->blob;
    pthread_mutex_lock(&mount->inodes.lock);
    const bool differs = mount->options.shared && shown->kind != REPLICA_BLOB_DRAFT &&
                         mount_attributes_hash_blob(&mount->origin.volume, shown) !=
                             mount_attributes_hash_blob(&mount->origin.volume, saved);
    inode->is_behind = differs && saved->kind != REPLICA_BLOB_DRAFT;
    if (!inode->is_behind) {
        inode->has_switched |= differs;
        mount_inodes_saved_update(&mount->inodes, inode);
        set_source(mount, inode->source, shown);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

static void reopen_file(struct node_mount *mount, struct mount_inode *inode)
{
    struct replica_version version;
    int rv;
    if (inode->source == NULL || inode->file != NULL)
        return;
    replica_version_init(&version);
    if (mount_lookup_at(mount, inode, &version) == 0)
        choose_source(mount, inode, &version.entry.blob);
    replica_version_close(&version);
    if (inode->writers > 0 && inode->found.draft) /* Writes do not save this time. */
        mount_inodes_ctime_touch(&mount->inodes, inode);
    rv = open_source(mount, inode->source);
    if (rv == 0 && inode->has_switched && (rv = mount_shared_pages_inherit(mount, inode)) != 0)
        node_files_release(&inode->file); /* Without the switch, stale pages could be written into it. */
    if (inode->has_switched || (inode->pages == PAGES_OLD && !inode->is_behind))
        mount_pages_drop_on_resume(mount, inode);
    if (inode->writers > 0)
        mount_saves_restore(mount, inode);
    mount_open_drafts_add(mount, inode, inode->writers > 0, 0 /* The thread is not saved. */);
    if (rv != 0)
        node_log(NODE_LOG_ERROR, "mount",
                 "path=\"%s\" error=%s text=\"the data of open inode %llu is gone, so calls on it fail with "
                 "ESTALE\"",
                 mount->path, replica_error_symbol(rv), (unsigned long long)inode->number);
}

void mount_handles_reopen(struct node_mount *mount)
{
    REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot)
        reopen_file(mount, handle->inode);

    REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot)
        if (handle->is_writer && (handle->opening.begins_save || handle->inode->writers == 1))
            mount_saves_restore_writer(mount, handle);

    REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot)
        if (handle->is_writer && handle->opening.appends)
            mount_saves_restore_appender(mount, handle);
}

void mount_handles_disown(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_TABLE_EACH (struct mount_source, source, &mount->sources, slot)
        if (source->inode->file != NULL)
            node_file_source_disown(source->inode->file);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_handles_write_all(struct node_mount *mount)
{
    REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot)
        save_handle(mount, handle);
    REPLICA_TABLE_EACH (struct mount_source, source, &mount->sources, slot)
        save_source(mount, source);
}

static int restore_open(struct node_mount *mount, struct mount_record *from)
{
    struct mount_inode *inode;
    struct record_open record;
    int rv;
    if (!mount_journal_shift(from, &record, sizeof record) ||
        (inode = mount_inodes_peek(&mount->inodes, record.inode)) == NULL)
        return REPLICA_E_CORRUPT;

    struct record_opening saved = {0};
    struct mount_opening opening = {0};
    if (mount_journal_shift(from, &saved, sizeof saved) && saved.thread >= 0 &&
        saved.access <= MOUNT_ACCESS_WRITES_ONLY)
        opening = (struct mount_opening){.thread = saved.thread,
                                         .access = (enum mount_access)saved.access,
                                         .begins_save = saved.begins_save != 0,
                                         .appends = saved.appends != 0};

    rv = add_handle(mount, record.handle, inode, record.is_writer != 0, opening);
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
    inode->cached_ids = implied_modes(inode);
    set_source(mount, inode->source,
               &(struct replica_blob){.kind = record.blob_kind,
                                      .data = from->body,
                                      .size = from->size,
                                      .content = record.content,
                                      .draft = record.draft});
    return 0;
}

static int restore_modes(struct node_mount *mount, struct mount_record *from)
{
    struct mount_inode *inode;
    struct record_modes record;
    if (!mount_journal_shift(from, &record, sizeof record) ||
        record.cached_ids > (MOUNT_ID_FIRST | MOUNT_ID_ALIAS) ||
        (inode = mount_inodes_peek(&mount->inodes, record.inode)) == NULL || inode->source == NULL)
        return REPLICA_E_CORRUPT;
    inode->cached_ids = (uint8_t)record.cached_ids;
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
    if (record->kind == RECORD_MODES)
        return restore_modes(mount, record);
    if (!mount_journal_shift(record, &id, sizeof id) || (handle = find_handle(mount, id)) == NULL)
        return REPLICA_E_CORRUPT;
    if (record->kind == RECORD_POSITION) {
        replica_buffer_clear(&handle->position);
        return replica_buffer_append(&handle->position, record->body, record->size);
    }
    inode = handle->inode;
    remove_handle(mount, handle);
    if (inode->source == NULL) {
        inode->copy = 0;
        inode->cached_ids = 0;
    }
    return 0;
}

/* A later record can replace an inode, but an open file never becomes a directory, or the reverse. */
int mount_handles_check_restored(struct node_mount *mount)
{
    REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot)
        if (handle->is_directory != (handle->inode->found.kind == REPLICA_KIND_DIRECTORY))
            return REPLICA_E_CORRUPT;
    return 0;
}

void mount_handles_count_restored(struct node_mount *mount)
{
    REPLICA_TABLE_EACH (struct mount_handle, handle, &mount->handles, slot) {
        if (handle->is_directory) {
            handle->inode->users++;
            mount_listings_restore(mount, handle);
        } else {
            mount_file_count_open(&mount->inodes, handle->inode, handle->is_writer);
        }
    }
}
