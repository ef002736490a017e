/* File operations of drafts. The disk's errors about names become IO, so that callers do not mistake them for their own. */
#include "data/store/files.h"

#include <assert.h>

static int hide_name_error(int code)
{
    return code == REPLICA_E_NOTFOUND || code == REPLICA_E_EXISTS || code == REPLICA_E_DENIED ? REPLICA_E_IO
                                                                                              : code;
}

int files_open(const struct files *files, const char *path, enum replica_disk_mode mode, int *ret_file)
{
    const int rv = files_disk(files)->ops->open(files_disk(files), path, mode, ret_file);
    return rv == REPLICA_E_NOTFOUND ? rv : hide_name_error(rv);
}

int files_create(const struct files *files, const char *path, int *ret_file)
{
    struct replica_disk *disk = files_disk(files);
    int rv = disk->ops->open(disk, path, REPLICA_DISK_CREATE_UPDATE, ret_file);
    if (rv == REPLICA_E_EXISTS && (rv = files_remove(files, path)) == 0)
        rv = disk->ops->open(disk, path, REPLICA_DISK_CREATE_UPDATE, ret_file);
    return hide_name_error(rv);
}

int files_rename(const struct files *files, const char *from, const char *to)
{
    return hide_name_error(files_disk(files)->ops->rename(files_disk(files), from, to));
}

int files_remove(const struct files *files, const char *path)
{
    const int rv = files_disk(files)->ops->remove(files_disk(files), path);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTEMPTY ? 0 : rv;
}

int files_make_temporary(struct files *files, char ret_path[STORE_PATH_MAX], int *ret_file)
{
    store_add_temporary(&files->store, ret_path);
    return files_create(files, ret_path, ret_file);
}

uint64_t replica_contents_files_hashed(const struct replica_contents *contents)
{
    return atomic_load(&files_of(contents)->hashed);
}

struct files *files_of(const struct replica_contents *contents)
{
    struct files *files = (struct files *)contents;
    assert(contents->ops == &files->ops);
    return files;
}
