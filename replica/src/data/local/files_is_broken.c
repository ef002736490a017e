/* Detects that somebody has removed or moved a directory of a local store. */
#include "data/store/files.h"

#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

static bool is_in_place(int parent, const char *name, int fd)
{
    struct stat used, named;
    if (fstatat(parent, name, &named, 0) != 0)
        return errno != ENOENT && errno != ENOTDIR;
    return fstat(fd, &used) != 0 || (used.st_ino == named.st_ino && used.st_dev == named.st_dev);
}

static bool has_all_data_directories(struct files *files)
{
    struct stat status;
    bool has_all = true;
    int rv;
    if (fstat(files->data, &status) != 0 || (status.st_mtim.tv_sec == files->data_changed.tv_sec &&
                                             status.st_mtim.tv_nsec == files->data_changed.tv_nsec))
        return true;
    pthread_mutex_lock(&files->store.lock);
    rv = store_recover_find_directories(&files->store, false, &has_all);
    pthread_mutex_unlock(&files->store.lock);
    if (rv == 0 && has_all)
        files->data_changed = status.st_mtim;
    return has_all;
}

bool replica_contents_files_is_broken(struct replica_contents *contents)
{
    struct files *files = files_of(contents);
    assert(files->is_local);
    const int root = replica_disk_posix_root(files_disk(files));
    return !is_in_place(root, "data", files->data) || !is_in_place(root, "tmp", files->temporary) ||
           !is_in_place(root, "draft", files->draft) || !is_in_place(root, "quarantine", files->quarantine) ||
           !has_all_data_directories(files);
}
