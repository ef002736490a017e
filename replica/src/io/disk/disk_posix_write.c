#include "replica/contents_files_write.h"

#include "replica/error.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sched.h>
#include <stdbool.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

/* Writing is about a quarter of the work that a chunk causes, so fewer CPUs cannot saturate the lock. A queue then
 * only means that the lock's holder is waiting for a CPU. */
#define SATURATING_CPUS 5
/* One thread that writes and one that waits keep the lock busy. */
#define QUEUED_MAX 2

static atomic_uint planned_cpus;

int replica_file_write_all(int fd, const void *data, size_t n, uint64_t offset)
{
    for (size_t done = 0; done < n;) {
        const ssize_t wrote = pwrite(fd, (const uint8_t *)data + done, n - done, (off_t)(offset + done));
        if (wrote < 0 && errno != EINTR)
            return replica_error_of_errno(errno);
        done += wrote < 0 ? 0 : (size_t)wrote;
    }
    return 0;
}

int replica_file_read_all(int fd, void *data, size_t n, uint64_t offset)
{
    for (size_t done = 0; done < n;) {
        const ssize_t got = pread(fd, (uint8_t *)data + done, n - done, (off_t)(offset + done));
        if (got == 0 || (got < 0 && errno != EINTR))
            return got == 0 ? REPLICA_E_CORRUPT : replica_error_of_errno(errno);
        done += got < 0 ? 0 : (size_t)got;
    }
    return 0;
}

int replica_file_seek(int fd, uint64_t offset, bool finds_hole, uint64_t *ret_offset)
{
    const off_t at = lseek(fd, (off_t)offset, finds_hole ? SEEK_HOLE : SEEK_DATA);
    if (at < 0)
        return errno == ENXIO ? REPLICA_E_NOTFOUND : replica_error_of_errno(errno);
    *ret_offset = (uint64_t)at;
    return 0;
}

void replica_file_write_back(int fd, uint64_t offset, size_t n)
{
    (void)sync_file_range(fd, (off_t)offset, (off_t)n, SYNC_FILE_RANGE_WRITE);
}

void replica_file_set_cpus(unsigned cpus)
{
    atomic_store(&planned_cpus, cpus);
}

unsigned replica_file_cpus(void)
{
    const unsigned cpus = atomic_load(&planned_cpus);
    cpu_set_t set;
    if (cpus > 0)
        return cpus;
    return sched_getaffinity(0, sizeof set, &set) == 0 ? (unsigned)CPU_COUNT(&set) : CPU_SETSIZE;
}

/* Other file systems lock ranges, or keep mapped pages in a second cache. An overlay maps the file of its upper layer,
 * which is ext4 or XFS in practice. */
static bool locks_inode(int fd)
{
    struct statfs disk;
    unsigned long type;
    if (fstatfs(fd, &disk) != 0)
        return false;
    type = (unsigned long)disk.f_type;
    return type == EXT4_SUPER_MAGIC || type == XFS_SUPER_MAGIC || type == TMPFS_MAGIC ||
           type == OVERLAYFS_SUPER_MAGIC;
}

/* The kernel does the copying, so a page that cannot be written (a full disk, an I/O error, a truncated file) yields EFAULT
 * where memcpy would raise SIGBUS. The mapping is the call's local side: the remote side is pinned and dirtied behind the
 * file system's back. Returns false if anything fails, which includes a seccomp filter that denies the call. */
static bool write_mapped(int fd, const void *data, size_t n, uint64_t offset)
{
    const struct iovec from = {.iov_base = (void *)data, .iov_len = n};
    const struct iovec to = {.iov_base = mmap(NULL, n, PROT_WRITE, MAP_SHARED, fd, (off_t)offset),
                             .iov_len = n};
    bool written;
    if (to.iov_base == MAP_FAILED)
        return false;
    written = process_vm_readv(getpid(), &to, 1, &from, 1, 0) == (ssize_t)n;
    munmap(to.iov_base, n);
    return written;
}

static int write_in_turn(struct replica_file_writer *writer, int fd, const void *data, size_t n,
                         uint64_t offset)
{
    int rv, error;
    atomic_fetch_add(&writer->queued, 1);
    pthread_mutex_lock(&writer->lock);
    rv = replica_file_write_all(fd, data, n, offset);
    error = errno;
    pthread_mutex_unlock(&writer->lock);
    atomic_fetch_sub(&writer->queued, 1);
    errno = error;
    return rv;
}

/* After a failure of the mapping, pwrite writes the whole range again or names the error. */
int replica_file_write(struct replica_file_writer *writer, int fd, const void *data, size_t n,
                       uint64_t offset)
{
    if (atomic_load(&writer->queued) >= QUEUED_MAX && replica_file_cpus() >= SATURATING_CPUS) {
        if (!locks_inode(fd))
            return replica_file_write_all(fd, data, n, offset);
        if (write_mapped(fd, data, n, offset))
            return 0;
    }
    return write_in_turn(writer, fd, data, n, offset);
}
