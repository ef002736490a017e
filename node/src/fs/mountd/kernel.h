/* kernel: the FUSE system calls that a privileged node makes itself, and that remora-mountd makes for other nodes. They
 * check no permissions, and fail as system calls do, with -1 and errno. Any thread. */
#ifndef NODE_MOUNTD_KERNEL_H
#define NODE_MOUNTD_KERNEL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

bool mountd_kernel_is_fuse(int fd);
bool mountd_kernel_is_same_file(int one, int other);
/* openat(2) that follows no symbolic link. resolve: further SYSCALLS_RESOLVE_ flags. */
int mountd_kernel_open(int directory, const char *path, int flags, uint64_t resolve);

/* Mounts for all users, with nosuid and nodev. The FUSE descriptor is returned to the caller. */
int mountd_kernel_mount(const char *path, const char *volume, bool read_only, uid_t owner);
/* The same with the source as the mount table is to show it, and with further flags and options of mount(2).
 * Each of those options follows a comma. */
int mountd_kernel_mount_source(const char *path, const char *source, unsigned long flags, const char *more,
                               uid_t owner);
/* Raises the read-ahead of the mount with that device number. The reply to INIT would lower it again. */
int mountd_kernel_tune(dev_t device);

/* Returns the root of the file system that a FUSE descriptor (borrowed) serves, wherever that is mounted. It
 * needs Linux 5.15, CAP_SYS_ADMIN, and the user namespace of the mount. */
int mountd_kernel_open_root(int fuse);
/* Has the kernel look up a path below that root. This waits for the node. It is async-signal-safe. */
void mountd_kernel_look_up(int root, const char *path);

/* Has the kernel queue the unanswered requests again. Linux 6.9. */
int mountd_kernel_resend(int fuse);

/* Registers a file (borrowed) for passthrough, and returns its backing id. Linux 6.9. */
int32_t mountd_kernel_register(int fuse, int file);
int mountd_kernel_unregister(int fuse, int32_t backing);

#endif
