/* Assembles a store from its directories, the chunk store and the drafts. */
#include "data/draft/draft.h"

#include "replica/leaf_memo.h"

#include <stdlib.h>

static void destroy(struct replica_contents *contents)
{
    struct files *files = files_of(contents);
    const int fds[] = {files->draft, files->quarantine, files->data, files->temporary};
    draft_close_all(files);
    stream_close_all(files);
    replica_leaf_memo_destroy(&files->leaf_memo);
    free(files->derived);
    store_close(&files->store);
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
        if (fds[i] >= 0)
            files_close(files, fds[i]);
    if (files->is_local)
        files->store.disk->ops->destroy(files->store.disk);
    pthread_mutex_destroy(&files->drafts_lock);
    pthread_mutex_destroy(&files->slabs_lock);
    free(files);
}

static int open_directory(const struct files *files, const char *name, int *ret_file)
{
    const int rv = files_disk(files)->ops->make_directory(files_disk(files), name);
    return rv != 0 && rv != REPLICA_E_EXISTS ? rv : files_open(files, name, REPLICA_DISK_READ, ret_file);
}

static int open_directories(struct files *files)
{
    int rv = open_directory(files, "draft", &files->draft);
    if (rv == 0)
        rv = open_directory(files, "quarantine", &files->quarantine);
    if (rv == 0)
        rv = open_directory(files, "data", &files->data);
    return rv != 0 ? rv : open_directory(files, "tmp", &files->temporary);
}

/* Only the first addition to a table can fail, and a draft that exists on disk must get its slot. */
static int allocate_table(struct replica_table *table)
{
    struct replica_slot slot;
    const int rv = replica_table_add(table, &slot, 0);
    if (rv == 0)
        replica_table_remove(table, &slot);
    return rv;
}

int replica_draft_store_open(struct replica_disk *disk, const struct replica_contents_options *options,
                             struct replica_contents **ret_contents)
{
    struct files *files = calloc(1, sizeof *files);
    int rv;
    if (files == NULL)
        return REPLICA_E_NOMEM;
    rv = store_init(&files->store, disk, options);
    files->ops = store_ops;
    files->ops.is_derived = draft_derived_exists;
    files->ops.derived_base = draft_derived_base;
    files->ops.derived_piece = draft_derived_piece;
    files->ops.destroy = destroy;
    files->store.base.ops = &files->ops;
    files->store.on_sync_error = draft_sync_fail_inode;
    files->draft = files->quarantine = files->data = files->temporary = -1;
    pthread_mutex_init(&files->drafts_lock, NULL);
    pthread_mutex_init(&files->slabs_lock, NULL);
    if (rv == 0)
        rv = allocate_table(&files->drafts);
    if (rv == 0)
        rv = stream_init(files);
    if (rv == 0)
        rv = replica_leaf_memo_new(&files->leaf_memo);
    if (rv == 0)
        rv = open_directories(files);
    if (rv == 0)
        rv = store_recover(&files->store);
    if (rv == 0)
        rv = draft_small_load_all(files);
    if (rv != 0)
        destroy(&files->store.base);
    else
        *ret_contents = &files->store.base;
    return rv;
}
