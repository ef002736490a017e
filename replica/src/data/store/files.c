/* The store of a node: its directories on the file system. */
#include "data/draft/draft.h"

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

/* Opening and closing */

static void destroy(struct replica_contents *contents)
{
    struct files *files = files_of(contents);
    const int fds[] = {files->draft, files->quarantine, files->data, files->temporary};
    draft_derived_close_all(files);
    draft_close_all(files);
    store_close(&files->store);
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    files->store.disk->ops->destroy(files->store.disk);
    pthread_mutex_destroy(&files->drafts_lock);
    pthread_mutex_destroy(&files->slabs_lock);
    free(files);
}

struct files *files_of(const struct replica_contents *contents)
{
    assert(contents->ops->destroy == destroy);
    return (struct files *)contents;
}

static int open_directory(const struct files *files, const char *name, int *ret_fd)
{
    if (mkdirat(files->directory, name, 0700) != 0 && errno != EEXIST)
        return files_errno();
    *ret_fd = openat(files->directory, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return *ret_fd >= 0 ? 0 : files_errno();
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

int replica_contents_files_open(const char *path, const struct replica_contents_options *options,
                                struct replica_contents **ret_contents)
{
    struct files *files = calloc(1, sizeof *files);
    struct replica_disk *disk;
    int rv = files == NULL ? REPLICA_E_NOMEM : replica_disk_posix_open(path, &disk);
    if (rv != 0) {
        free(files);
        return rv;
    }
    rv = store_init(&files->store, disk, options);
    files->ops = store_ops;
    files->ops.is_derived = draft_derived_exists;
    files->ops.derived_base = draft_derived_base;
    files->ops.derived_page = draft_derived_page;
    files->ops.destroy = destroy;
    files->store.base.ops = &files->ops;
    files->directory = replica_disk_posix_root(disk);
    files->draft = files->quarantine = files->data = files->temporary = -1;
    pthread_mutex_init(&files->drafts_lock, NULL);
    pthread_mutex_init(&files->slabs_lock, NULL);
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
