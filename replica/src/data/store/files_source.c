#include "replica/contents_files_source.h"

#include "data/store/files.h"
#include "replica/contents_files_write.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#define TICK_MS 10 /* the longest that the kernel has: CONFIG_HZ is 100 or more */
#define MS      1000000L

int replica_files_source_reopen(int fd)
{
    int flags = fcntl(fd, F_GETFL), mode = flags & O_ACCMODE;
    char name[32];
    if (flags < 0 || flags & O_PATH || (mode != O_RDONLY && mode != O_RDWR))
        return -1; /* its owner has shown no right to read it, and this process may have more */
    snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
    return open(name, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
}

int replica_files_source_look(int fd, struct stat *ret_status)
{
    struct statx fresh;
    (void)statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &fresh);
    return fstat(fd, ret_status);
}

static bool is_same_time(const struct timespec *a, const struct timespec *b)
{
    return a->tv_sec == b->tv_sec && a->tv_nsec == b->tv_nsec;
}

bool replica_files_source_is_unchanged(const struct stat *before, const struct stat *after)
{
    return before->st_size == after->st_size && is_same_time(&before->st_mtim, &after->st_mtim) &&
           is_same_time(&before->st_ctim, &after->st_ctim);
}

/* Writes within one tick of the kernel's clock give a file the same time: waits until the tick of the last
 * one is over. False: the file system counts in whole seconds, which are too long to wait for. */
static bool pass_tick(int fd)
{
    const struct timespec pause = {.tv_nsec = MS};
    for (;;) {
        struct timespec now;
        struct stat status;
        int64_t seconds, since_ns;
        if (fstat(fd, &status) != 0)
            return false;
        clock_gettime(CLOCK_REALTIME_COARSE, &now); /* what the kernel takes the times of files from */
        seconds = (int64_t)now.tv_sec - status.st_mtim.tv_sec;
        if (seconds < -1 || seconds > 1)
            return true;
        since_ns = seconds * 1000 * MS + now.tv_nsec - status.st_mtim.tv_nsec;
        if (since_ns > 0 || since_ns < -TICK_MS * MS) /* or it was set to one that is far from coming */
            return status.st_mtim.tv_nsec != 0;
        nanosleep(&pause, NULL);
    }
}

/* Whether nobody has it open for writing, or mapped: only then there is a lease to be had, and only for its
 * owner. Should another one open it just now, he waits until the lease is given back, and we get a signal:
 * one that is ignored by default. */
static bool has_no_writer(int fd)
{
    bool has_none;
    (void)fcntl(fd, F_SETSIG, SIGURG);
    has_none = fcntl(fd, F_SETLEASE, F_RDLCK) == 0;
    (void)fcntl(fd, F_SETLEASE, F_UNLCK);
    (void)fcntl(fd, F_SETSIG, 0);
    return has_none;
}

/* Whether a sync makes the file's pages read-only until the next store, which then changes its time. Of
 * others it is not known. */
static bool tells_of_stores(const struct statfs *disk)
{
    switch ((unsigned long)disk->f_type) {
    case EXT4_SUPER_MAGIC: /* and those before it */
    case XFS_SUPER_MAGIC:
    case BTRFS_SUPER_MAGIC:
    case F2FS_SUPER_MAGIC:
    case NFS_SUPER_MAGIC: /* when it is looked at */
        return true;
    default:
        return false;
    }
}

/* There a file's times tell nothing of maps, and who made it by memfd_create does not count as its writer. */
static bool is_memory(const struct statfs *disk)
{
    return (unsigned long)disk->f_type == TMPFS_MAGIC || (unsigned long)disk->f_type == HUGETLBFS_MAGIC;
}

/* A file in memory that nobody can write to any more. */
static bool is_sealed(int fd)
{
    const int all = F_SEAL_WRITE | F_SEAL_SHRINK | F_SEAL_GROW, seals = fcntl(fd, F_GET_SEALS);
    return seals >= 0 && (seals & all) == all;
}

bool replica_files_source_show_writes(int fd, bool is_own)
{
    struct statfs disk;
    bool has_none, is_overlay;
    if (is_sealed(fd))
        return true;
    if (fstatfs(fd, &disk) != 0 || is_memory(&disk) || !pass_tick(fd))
        return false;
    has_none = is_own && has_no_writer(fd);
    /* An overlay does not know of maps whose descriptor is closed: the file beneath has them. */
    is_overlay = (unsigned long)disk.f_type == OVERLAYFS_SUPER_MAGIC;
    if (has_none && !is_overlay)
        return true;
    return (has_none || tells_of_stores(&disk)) && fsync(fd) == 0;
}

int replica_files_source_read_small(int fd, void *data, size_t n)
{
    uint8_t again[REPLICA_FILE_SMALL_MAX];
    int rv;
    assert(n <= sizeof again);
    rv = replica_file_read_all(fd, data, n, 0);
    if (rv == 0)
        rv = replica_file_read_all(fd, again, n, 0);
    if (rv == REPLICA_E_CORRUPT || (rv == 0 && memcmp(data, again, n) != 0))
        return REPLICA_E_BUSY;
    return rv != 0 && errno == EBADF ? REPLICA_E_DENIED : rv;
}
