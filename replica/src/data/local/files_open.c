/* The store with its drafts on a directory of the local file system. */
#include "data/draft/draft.h"

int replica_contents_files_open(const char *path, const struct replica_contents_options *options,
                                struct replica_contents **ret_contents)
{
    struct replica_disk *disk;
    int rv = replica_disk_posix_open(path, &disk);
    if (rv != 0)
        return rv;
    disk->reserve = options->reserve;
    rv = replica_draft_store_open(disk, options, ret_contents);
    if (rv == 0)
        files_of(*ret_contents)->is_local = true;
    else
        disk->ops->destroy(disk);
    return rv;
}
