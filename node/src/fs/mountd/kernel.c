#include "fs/mountd/kernel.h"

#include "fs/mountd/wire.h"
#include "platform/process/mount_table.h"
#include "platform/process/syscalls.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define FUSE_DEVICE   makedev(10, 229)
#define READ_AHEAD_KB 1024 /* measured best for files that are read through the node */

bool mountd_kernel_is_fuse(int fd)
{
    struct stat status;
    return fstat(fd, &status) == 0 && S_ISCHR(status.st_mode) && status.st_rdev == FUSE_DEVICE;
}

bool mountd_kernel_is_same_file(int one, int other)
{
    struct stat a, b;
    return fstat(one, &a) == 0 && fstat(other, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

int mountd_kernel_open(int directory, const char *path, int flags, uint64_t resolve)
{
    return syscalls_openat2(directory, path, flags | O_CLOEXEC, resolve | SYSCALLS_RESOLVE_NO_SYMLINKS);
}

int mountd_kernel_mount_source(const char *path, const char *source, unsigned long flags, const char *more,
                               uid_t owner)
{
    char options[4096]; /* mount(2) reads at most a page. */
    const int fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    int error;
    if (fd < 0)
        return -1;
    snprintf(options, sizeof options,
             "fd=%d,rootmode=40000,user_id=%u,group_id=0,default_permissions,allow_other%s", fd,
             (unsigned)owner, more);
    if (mount(source, path, MOUNT_TABLE_VOLUME_TYPE, MS_NOSUID | MS_NODEV | flags, options) == 0)
        return fd;
    error = errno;
    close(fd);
    errno = error;
    return -1;
}

int mountd_kernel_mount(const char *path, const char *volume, bool read_only, uid_t owner)
{
    char source[128];

    snprintf(source, sizeof source, "remora:%.100s", volume);
    return mountd_kernel_mount_source(path, source, read_only ? MS_RDONLY : 0, "", owner);
}

/* A second mount of a connection shares the superblock of the first, and so its dentries and inodes
 * (fuse_get_tree in fs/fuse/inode.c). Without `rootmode`, the kernel refuses to begin a new file system. */
int mountd_kernel_open_root(int fuse)
{
    const unsigned attributes =
        SYSCALLS_MOUNT_ATTR_RDONLY | SYSCALLS_MOUNT_ATTR_NOSUID | SYSCALLS_MOUNT_ATTR_NODEV;
    const int context = syscalls_fsopen("fuse");
    char number[16];
    int root = -1;
    if (context < 0)
        return -1;

    snprintf(number, sizeof number, "%d", fuse);
    if (syscalls_fsconfig(context, SYSCALLS_FSCONFIG_SET_STRING, "fd", number) == 0 &&
        syscalls_fsconfig(context, SYSCALLS_FSCONFIG_CMD_CREATE, NULL, NULL) == 0)
        root = syscalls_fsmount(context, attributes);

    const int error = errno;
    close(context);
    errno = error;
    return root;
}

void mountd_kernel_look_up(int root, const char *path)
{
    const int fd =
        mountd_kernel_open(root, path, O_PATH, SYSCALLS_RESOLVE_BENEATH | SYSCALLS_RESOLVE_NO_XDEV);
    if (fd >= 0)
        close(fd);
}

int mountd_kernel_tune(dev_t device)
{
    char name[64];
    FILE *file;
    snprintf(name, sizeof name, "/sys/class/bdi/%u:%u/read_ahead_kb", major(device), minor(device));
    file = fopen(name, "we");
    if (file == NULL)
        return -1;
    fprintf(file, "%d\n", READ_AHEAD_KB);
    return fclose(file);
}

int mountd_kernel_resend(int fuse)
{
    const struct fuse_out_header notice = {.len = sizeof notice, .error = WIRE_NOTIFY_RESEND};
    return write(fuse, &notice, sizeof notice) < 0 ? -1 : 0;
}

int32_t mountd_kernel_register(int fuse, int file)
{
    struct wire_backing_map map = {.fd = file};
    return ioctl(fuse, WIRE_BACKING_OPEN, &map);
}

int mountd_kernel_unregister(int fuse, int32_t backing)
{
    return ioctl(fuse, WIRE_BACKING_CLOSE, &backing);
}
