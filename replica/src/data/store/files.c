/* The store of a node: its directories on the file system. */
#include "data/store/files.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

int files_errno(void)
{
    return replica_error_of_errno(errno);
}

int files_make_temporary(struct files *files, char ret_path[STORE_PATH_MAX], int *ret_fd)
{
    store_add_temporary(&files->store, ret_path);
    *ret_fd = openat(files->directory, ret_path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return *ret_fd < 0 ? files_errno() : 0;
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

/* Directories that somebody has removed */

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
    return !is_in_place(files->directory, "data", files->data) ||
           !is_in_place(files->directory, "tmp", files->temporary) ||
           !is_in_place(files->directory, "draft", files->draft) ||
           !is_in_place(files->directory, "quarantine", files->quarantine) ||
           !has_all_data_directories(files);
}
