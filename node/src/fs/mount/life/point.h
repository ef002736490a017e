/* point: mounting as root, and unmounting, whoever answers there. Any thread that may wait; without libfuse3, too. */
#ifndef NODE_MOUNT_POINT_H
#define NODE_MOUNT_POINT_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

/* Mounts as root does, for a node that serves the descriptor: returned to the caller. volume: its name, for people. Errors:
 * DENIED. */
int mount_point_attach(const char *path, const char *volume, bool read_only, int *ret_fd);
/* Errors: BUSY (files are open there, and lazy was not given: then their users keep them), DENIED, IO,
 * UNAVAILABLE (the helper is down). */
int mount_point_detach(const char *path, bool lazy);
/* Fails all waiting and future calls in the mount, also in its bind mounts, and detaches it. No node can
 * resume it then. Errors: DENIED (nothing has changed), BUSY (calls fail, but the mount is not detached). */
int mount_point_abort(const char *path);

enum mount_point_state {
    MOUNT_POINT_ANSWERS, /* also if nothing is mounted there */
    MOUNT_POINT_CLEARED, /* A node that is gone had left its mount. */
    MOUNT_POINT_DEAD,    /* Such a mount could not be removed. */
    MOUNT_POINT_SILENT,  /* The node is stopped, or hangs. */
};

/* Removes dead mounts as mount_point_clear_dead does. It forks, and returns after timeout_ms at the latest. */
enum mount_point_state mount_point_settle(const char *path, uint32_t timeout_ms);
/* Whether a node that is gone has left its mount at path. It blocks while the mount is silent. */
bool mount_point_is_dead(const char *path);
/* Whether anything is mounted at path, as the kernel lists it: no file system is asked. Each call reads the
 * whole mount table, so a loop over mounts must read it once instead (process/mount_table.h). */
bool mount_point_is_listed(const char *path);
/* Whether opening the path would make an automounter mount something there; likewise. */
bool mount_point_is_idle_automount(const char *path);
/* Whether the path is, or lies in, the mount of a volume; likewise. */
bool mount_point_is_in_volume(const char *path);
/* The st_dev of the mount at path, which need not be served yet. Returns 0 if the path leads nowhere. */
uint64_t mount_point_find_device(const char *path);
/* Resolves a directory as realpath(3) does, but makes no call into a volume that is mounted there, and triggers no
 * automount there. Returns 0 or an errno. */
int mount_point_resolve(const char *directory, char ret_path[PATH_MAX]);
/* Whether a mount at the resolved path would cover the directory. */
bool mount_point_covers(const char *path, const char *directory);
/* Takes away such mounts, however many lie above each other. */
void mount_point_clear_dead(const char *path);

#endif
