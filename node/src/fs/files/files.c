/* What is open, and what entries say of files that are being written. */
#include "fs/files/files_internal.h"

#include "daemon/shell/node.h"
#include "replica/contents_files.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Versions */

struct file_version *files_version(struct node_file *file)
{
    struct file_version *version;
    pthread_mutex_lock(&file->lock);
    version = file->version;
    atomic_fetch_add(&version->references, 1);
    pthread_mutex_unlock(&file->lock);
    return version;
}

void files_version_release(struct file_version *version)
{
    unsigned before;
    if (version == NULL)
        return;
    before = atomic_fetch_sub(&version->references, 1);
    assert(before > 0); /* else it was freed already */
    if (before > 1)
        return;
    if (version->draft != NULL && atomic_load(&version->unnamed))
        (void)replica_draft_files_remove(version->files->contents, replica_draft_number(version->draft));
    replica_draft_close(&version->draft);
    replica_contents_reader_close(&version->reader);
    free(version);
}

bool files_content_of(struct file_version *version, struct replica_content_id *ret_content)
{
    if (version->source == FILE_DRAFT)
        return replica_draft_base_content(version->draft, ret_content);
    if (version->source != FILE_CONTENT)
        return false;
    *ret_content = *replica_contents_reader_id(version->reader);
    return true;
}

bool files_content(struct node_file *file, struct replica_content_id *ret_content)
{
    struct file_version *version = files_version(file);
    const bool has_content = files_content_of(version, ret_content);
    files_version_release(version);
    return has_content;
}

static struct file_version *new_version(struct node_files *files, enum file_source source)
{
    struct file_version *version = calloc(1, sizeof *version);
    if (version == NULL)
        return NULL;
    atomic_init(&version->references, 1);
    version->files = files;
    version->source = source;
    version->opened_ms = source == FILE_DRAFT ? node_wall_ms() : 0;
    return version;
}

struct file_version *files_version_of_draft(struct node_files *files, struct replica_draft *draft,
                                            bool unnamed)
{
    struct file_version *version = new_version(files, FILE_DRAFT);
    if (version == NULL)
        return NULL;
    version->draft = draft;
    atomic_init(&version->unnamed, unnamed);
    return version;
}

static int open_entry(struct node_files *files, const struct replica_entry *entry,
                      struct file_version **ret_version)
{
    static const enum file_source SOURCES[] = {[REPLICA_BLOB_INLINE] = FILE_INLINE,
                                               [REPLICA_BLOB_CONTENT] = FILE_CONTENT,
                                               [REPLICA_BLOB_DRAFT] = FILE_DRAFT};
    const struct replica_blob *blob = &entry->blob;
    struct file_version *version = new_version(files, SOURCES[blob->kind]);
    int rv = 0;
    if (version == NULL)
        return REPLICA_E_NOMEM;
    version->size = entry->size;
    version->mtime_ns = entry->mtime_ns;
    if (version->source == FILE_CONTENT)
        rv = replica_contents_reader_open(files->contents, &blob->content, &version->reader);
    else if (version->source == FILE_DRAFT)
        rv = replica_draft_open(files->contents, blob->draft, &version->draft);
    else if (blob->size > 0) {
        assert(blob->size <= sizeof version->bytes); /* the view takes no other entries */
        memcpy(version->bytes, blob->data, blob->size);
    }
    if (rv == 0)
        *ret_version = version;
    else
        files_version_release(version);
    return rv;
}

/* Files */

static struct node_file *new_file(struct node_files *files, const struct node_file_origin *origin,
                                  struct file_version *version)
{
    struct node_file *file = calloc(1, sizeof *file);
    if (file == NULL)
        return NULL;
    file->files = files;
    file->origin = *origin;
    file->version = version;
    atomic_init(&file->references, 1);
    pthread_mutex_init(&file->lock, NULL);
    file_lease_add(file);
    return file;
}

int node_files_open(struct node_files *files, const struct node_file_origin *origin,
                    const struct replica_entry *entry, struct node_file **ret_file)
{
    struct file_version *version = NULL;
    struct node_file *file;
    int rv = entry->kind == REPLICA_KIND_FILE ? open_entry(files, entry, &version) : REPLICA_E_INVALID;
    if (rv != 0)
        return rv;
    file = new_file(files, origin, version);
    if (file == NULL) {
        files_version_release(version);
        return REPLICA_E_NOMEM;
    }
    *ret_file = file;
    return 0;
}

int node_files_clone(struct node_file *file, struct node_file **ret_file)
{
    struct file_version *version = files_version(file);
    struct node_file *clone = new_file(file->files, &file->origin, version);
    if (clone == NULL) {
        files_version_release(version);
        return REPLICA_E_NOMEM;
    }
    *ret_file = clone;
    return 0;
}

int node_files_create(struct node_files *files, const struct node_file_origin *origin,
                      struct replica_entry *entry, struct node_file **ret_file)
{
    struct file_version *version;
    struct replica_draft *draft;
    struct node_file *file = NULL;
    int rv = replica_draft_new_small(files->contents, entry->mtime_ns, &draft);
    if (rv != 0)
        return rv;
    entry->size = 0;
    entry->blob = (struct replica_blob){.kind = REPLICA_BLOB_DRAFT, .draft = replica_draft_number(draft)};
    version = files_version_of_draft(files, draft, true);
    if (version != NULL)
        file = new_file(files, origin, version);
    if (file == NULL) {
        (void)replica_draft_files_remove(files->contents, entry->blob.draft);
        if (version == NULL)
            replica_draft_close(&draft);
        files_version_release(version);
        return REPLICA_E_NOMEM;
    }
    atomic_store(&file->writing, true);
    *ret_file = file;
    return 0;
}

void node_files_keep(struct node_file *file)
{
    atomic_fetch_add(&file->references, 1);
}

void node_files_release(struct node_file **file)
{
    struct node_file *gone = *file;
    unsigned before;
    *file = NULL;
    if (gone == NULL)
        return;
    before = atomic_fetch_sub(&gone->references, 1);
    assert(before > 0); /* else it was freed already */
    if (before > 1)
        return;
    assert(gone->begins.n == 0); /* each of these keeps the file */
    file_lease_remove(gone);
    file_unjoin(gone);
    files_version_release(gone->version);
    pthread_mutex_destroy(&gone->lock);
    free(gone);
}

/* What a file is now */

void node_files_look(struct node_file *file, struct node_file_times *ret_times)
{
    struct file_version *version = files_version(file);
    *ret_times = (struct node_file_times){
        .size = version->size, .mtime_ns = version->mtime_ns, .is_unnamed = atomic_load(&version->unnamed)};
    if (version->source == FILE_DRAFT)
        replica_draft_look(version->draft, &ret_times->size, &ret_times->mtime_ns);
    files_version_release(version);
}

void node_files_refresh(struct node_files *files, struct replica_entry *entry)
{
    uint64_t size;
    int64_t mtime_ns;
    if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind != REPLICA_BLOB_DRAFT ||
        replica_draft_glance(files->contents, entry->blob.draft, &size, &mtime_ns) != 0)
        return;
    entry->size = size;
    if (entry->blob.draft >= REPLICA_DRAFT_DATED)
        entry->mtime_ns = mtime_ns;
}

/* Smaller files count whole, which saves a lookup for each of them. */
static bool may_have_holes(uint64_t size)
{
    return size > REPLICA_CONTENTS_PACKED_MAX;
}

uint64_t node_files_data_bytes(struct node_file *file)
{
    struct file_version *version = files_version(file);
    uint64_t bytes = version->size;
    if (version->source == FILE_DRAFT)
        bytes = replica_draft_data_bytes(version->draft);
    else if (may_have_holes(bytes))
        bytes =
            replica_contents_data_bytes(file->files->contents, replica_contents_reader_id(version->reader));
    files_version_release(version);
    return bytes;
}

uint64_t node_files_entry_data_bytes(struct node_files *files, const struct replica_entry *entry)
{
    struct replica_draft *draft;
    uint64_t bytes = entry->size;
    if (may_have_holes(bytes) && entry->blob.kind == REPLICA_BLOB_CONTENT)
        return replica_contents_data_bytes(files->contents, &entry->blob.content);
    if (may_have_holes(bytes) && replica_draft_open(files->contents, entry->blob.draft, &draft) == 0) {
        bytes = replica_draft_data_bytes(draft);
        replica_draft_close(&draft);
    }
    return bytes;
}

/* All files of a node */

int node_files_new(struct node *node, struct node_files **ret_files)
{
    struct node_files *files = calloc(1, sizeof *files);
    int rv = files == NULL ? REPLICA_E_NOMEM : 0;
    if (rv == 0) {
        files->node = node;
        files->loop = node_get_loop(node);
        files->contents = node_get_contents(node);
        files->look_at_ms = UINT64_MAX;
        pthread_mutex_init(&files->lock, NULL);
        pthread_mutex_init(&files->uses.lock, NULL);
        pthread_mutex_init(&files->open_lock, NULL);
        file_lease_attach(files, true);
        file_quota_init(files);
        rv = node_loop_timer_new(files->loop, file_fetch_look, files, &files->timer);
    }
    if (rv == 0)
        rv = file_backlog_start(files);
    if (rv == 0)
        *ret_files = files;
    else
        node_files_destroy(&files);
    return rv;
}

void node_files_destroy(struct node_files **files)
{
    struct node_files *gone = *files;
    if (gone == NULL)
        return;
    file_lease_attach(gone, false);
    file_backlog_stop(gone);
    file_begin_close(gone);
    file_fetch_close(gone);
    file_preload_close(gone);
    file_groups_close(gone);
    file_quota_close(gone);
    node_loop_timer_destroy(&gone->timer);
    pthread_mutex_destroy(&gone->open_lock);
    pthread_mutex_destroy(&gone->uses.lock);
    pthread_mutex_destroy(&gone->lock);
    free(gone);
    *files = NULL;
}
