/* An unprivileged container cannot share a mount with its neighbors. The helper therefore mounts in the pod's emptyDir on the
 * host, from where the mount propagates into all of the pod's containers.
 *
 * A sidecar cannot tell its own restart from the pod's deletion, and the kubelet cannot delete an emptyDir that has a mount in it.
 * But the kubelet deletes each volume independently, once all containers have ended. So the pod is gone when its other emptyDir
 * is. This needs no state, and no access to the Kubernetes API. */
#include "fs/mountd/kernel.h"
#include "fs/mountd/server.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#define VOLUMES "volumes/kubernetes.io~empty-dir/remora-volumes"
#define WITNESS "../remora-socket"

/* With FNM_PERIOD, a wildcard does not match "..". */
#define CSI_TARGET       "/?*/volumes/kubernetes.io~csi/?*/mount"
#define CSI_TARGET_DEPTH 5

/* Opens the emptyDir for mounts of the next pod that has one. Returns -1 after the last pod. */
static int open_next_pod(DIR *pods)
{
    char path[NAME_MAX + sizeof "/" VOLUMES];
    const struct dirent *pod;
    int fd = -1;
    while (fd < 0 && (pod = readdir(pods)) != NULL) {
        snprintf(path, sizeof path, "%s/" VOLUMES, pod->d_name);
        if (pod->d_name[0] != '.')
            fd = mountd_kernel_open(dirfd(pods), path, O_RDONLY | O_DIRECTORY, 0);
    }
    return fd;
}

static bool is_deleted(int volumes)
{
    return faccessat(volumes, WITNESS, F_OK, 0) != 0 && errno == ENOENT;
}

int mountd_pods_open(const char *pods, int directory)
{
    DIR *all = opendir(pods);
    int fd;
    if (all == NULL)
        return -1;
    while ((fd = open_next_pod(all)) >= 0 && (!mountd_kernel_is_same_file(fd, directory) || is_deleted(fd)))
        close(fd);
    closedir(all);
    return fd;
}

int mountd_pods_open_csi(const char *pods, const char *path)
{
    const char *pod = path + strlen(path);
    char above[PATH_MAX];
    int all, fd;
    for (int slashes = 0; pod > path && slashes < CSI_TARGET_DEPTH;)
        slashes += *--pod == '/';
    if (fnmatch(CSI_TARGET, pod, FNM_PATHNAME | FNM_PERIOD) != 0)
        return -1;
    snprintf(above, sizeof above, ".%.*s", (int)(strrchr(pod, '/') - pod), pod);
    all = open(pods, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (all < 0)
        return -1;
    fd = mountd_kernel_open(all, above, O_PATH | O_DIRECTORY, 0);
    close(all);
    return fd;
}

/* MNT_FORCE aborts the FUSE connection, which releases the kubelet if it is waiting in the mount already. */
static void unmount_children(DIR *volumes)
{
    char path[NAME_MAX + 32];
    const struct dirent *entry;
    while ((entry = readdir(volumes)) != NULL) {
        snprintf(path, sizeof path, "/proc/self/fd/%d/%s", dirfd(volumes), entry->d_name);
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            (void)umount2(path, MNT_FORCE | MNT_DETACH | UMOUNT_NOFOLLOW);
    }
}

void mountd_pods_sweep(const char *pods)
{
    DIR *all = opendir(pods);
    int fd;
    if (all == NULL)
        return;
    while ((fd = open_next_pod(all)) >= 0) {
        DIR *volumes = is_deleted(fd) ? fdopendir(fd) : NULL;
        if (volumes == NULL) {
            close(fd);
            continue;
        }
        unmount_children(volumes);
        closedir(volumes);
    }
    closedir(all);
}
