/* The disk of the store. Each thread writes a file of its own as a transfer does, chunk by chunk through the page
 * cache, and later reads it back past the cache.
 *
 * A thread syncs after each batch of chunks, and then drops the batch from the cache. So the time is bounded on a slow
 * disk, and cached file data is not displaced. The files have no names, so the kernel frees them however the process
 * ends. */
#include "services/bench/crew.h"

#include "platform/process/loop.h"
#include "replica/error.h"
#include "replica/number.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/vfs.h>
#include <unistd.h>

#define MIB         ((uint64_t)1 << 20)
#define THREADS_MIN 4  /* While one thread syncs, others must keep the disk busy. */
#define THREADS_MAX 16 /* A core writes more than 1 GB/s into the page cache, so these exceed 100 Gbit/s. */
#define BATCH_MAX   (32 * MIB)
#define BATCHES_MIN 10 /* A batch doubles while it takes less than this part of the duration. */
#define READ_SIZE   (2 * MIB)
#define BLOCK_SIZE  4096
#define BYTES_MIN   (THREADS_MAX * MIB)
#define BYTES_MAX   (16384 * MIB) /* More than a second at 100 Gbit/s. */
#define TMPFS_MAX   (64 * MIB)    /* Files on tmpfs count towards the container's memory limit. */
#define SPACE_PART  4
/* For file systems without O_TMPFILE. The store removes such names at its start (docs/internals/storage-format.md). */
#define FALLBACK_NAME "tmp.bench"

struct disk {
    unsigned threads;
    int fds[THREADS_MAX];
    uint64_t sizes[THREADS_MAX];
    uint64_t size_max; /* Of each file. */
    uint64_t free_min; /* Writing ends at this much free space: other writers may be using up the rest. */
    _Atomic uint64_t device_bytes;
    atomic_int error; /* The errno of a failed call. */
};

static int fail_with_errno(struct disk *disk)
{
    atomic_store(&disk->error, errno);
    return REPLICA_E_IO;
}

static uint64_t free_bytes(const struct statfs *status)
{
    return (uint64_t)status->f_bavail * (uint64_t)status->f_frsize;
}

/* Makes every block unique, because a file system may deduplicate. */
static void stamp_blocks(uint8_t *chunk, uint64_t offset)
{
    for (size_t at = 0; at < MIB; at += BLOCK_SIZE)
        memcpy(chunk + at, &offset, sizeof offset);
}

static int write_batch(struct bench_thread *thread, struct disk *disk, uint64_t size)
{
    const int fd = disk->fds[thread->index];
    const uint64_t from = thread->bytes, end = replica_min(from + size, disk->size_max);
    do {
        ssize_t n;
        stamp_blocks(thread->buffer, thread->bytes);
        n = pwrite(fd, thread->buffer, MIB, (off_t)thread->bytes);
        if (n >= 0 && n != (ssize_t)MIB)
            errno = ENOSPC;
        if (n != (ssize_t)MIB)
            return fail_with_errno(disk);
        (void)sync_file_range(fd, (off_t)thread->bytes, (off_t)MIB, SYNC_FILE_RANGE_WRITE);
        thread->bytes += MIB;
    } while (thread->bytes < end && !bench_crew_is_over(thread->crew));
    if (fdatasync(fd) != 0)
        return fail_with_errno(disk);
    (void)posix_fadvise(fd, (off_t)from, 0, POSIX_FADV_DONTNEED);
    return 0;
}

static bool has_space(const struct disk *disk)
{
    struct statfs status;
    return fstatfs(disk->fds[0], &status) == 0 && free_bytes(&status) > disk->free_min;
}

static int write_file(struct bench_thread *thread)
{
    struct disk *disk = thread->crew->context;
    uint64_t batch = MIB;
    int code;
    do {
        const uint64_t began_ms = node_now_ms();
        code = write_batch(thread, disk, batch);
        if (batch < BATCH_MAX && node_now_ms() - began_ms < thread->crew->duration_ms / BATCHES_MIN)
            batch *= 2;
    } while (code == 0 && thread->bytes < disk->size_max && !bench_crew_is_over(thread->crew) &&
             has_space(disk));
    disk->sizes[thread->index] = thread->bytes;
    return code;
}

/* Where O_DIRECT is refused, the file is not in the page cache either. Some file systems have a cache of their own;
 * the kernel's count of the thread's block I/O reveals that. */
static int read_file(struct bench_thread *thread)
{
    struct disk *disk = thread->crew->context;
    const int fd = disk->fds[thread->index];
    struct rusage usage;
    ssize_t n;
    (void)fcntl(fd, F_SETFL, O_DIRECT);
    do {
        n = pread(fd, thread->buffer, READ_SIZE, (off_t)thread->bytes);
        if (n < 0)
            return fail_with_errno(disk);
        thread->bytes += (uint64_t)n;
    } while (n > 0 && thread->bytes < disk->sizes[thread->index] && !bench_crew_is_over(thread->crew));
    if (getrusage(RUSAGE_THREAD, &usage) == 0)
        atomic_fetch_add(&disk->device_bytes, (uint64_t)usage.ru_inblock * 512);
    return 0;
}

static int open_unnamed(const char *directory)
{
    char path[PATH_MAX + sizeof FALLBACK_NAME];
    int fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd >= 0 || errno != EOPNOTSUPP)
        return fd;
    snprintf(path, sizeof path, "%s/" FALLBACK_NAME, directory);
    fd = open(path, O_CREAT | O_TRUNC | O_NOFOLLOW | O_RDWR | O_CLOEXEC, 0600);
    if (fd >= 0)
        unlink(path);
    return fd;
}

/* Errors: NOSPACE, IO. */
static int plan_space(struct disk *disk, const char *directory, uint64_t capacity, uint64_t kept_free)
{
    struct statfs status;
    uint64_t spare, bytes;
    if (statfs(directory, &status) != 0)
        return fail_with_errno(disk);
    spare = free_bytes(&status) - replica_min(free_bytes(&status), kept_free);
    bytes = replica_min(replica_min(spare, capacity) / SPACE_PART,
                        status.f_type == TMPFS_MAGIC ? TMPFS_MAX : BYTES_MAX);
    disk->size_max = bytes / disk->threads / MIB * MIB;
    disk->free_min = kept_free + spare / 2;
    return bytes < BYTES_MIN ? REPLICA_E_NOSPACE : 0;
}

static int write_and_read(struct disk *disk, const struct node_bench_options *options,
                          struct node_bench_disk *ret_disk)
{
    struct bench_crew writers = {.threads = disk->threads,
                                 .duration_ms = options->duration_ms,
                                 .buffer_size = MIB,
                                 .work = write_file,
                                 .context = disk};
    struct bench_crew readers = {.threads = disk->threads,
                                 .duration_ms = options->duration_ms,
                                 .buffer_size = READ_SIZE,
                                 .work = read_file,
                                 .context = disk};
    int code = bench_crew_run(&writers, options);
    if (code == 0)
        code = bench_crew_run(&readers, options);
    if (code == 0)
        *ret_disk = (struct node_bench_disk){.write = writers.rate,
                                             .read = readers.rate,
                                             .bytes = writers.bytes,
                                             .write_cpus = writers.busy_cpus,
                                             .cached = atomic_load(&disk->device_bytes) < readers.bytes / 2};
    return code;
}

static void explain_failure(const struct disk *disk, const char *data, int code,
                            struct node_bench_disk *ret_disk)
{
    const int error = atomic_load(&disk->error);
    *ret_disk = (struct node_bench_disk){0};
    if (code == REPLICA_E_NOSPACE)
        snprintf(ret_disk->problem, sizeof ret_disk->problem,
                 "the test needs %u MiB of free space above --free-space in %.200s, and a --cache-size or "
                 "--capacity of at least that size",
                 (unsigned)(SPACE_PART * BYTES_MIN / MIB), data);
    else
        snprintf(ret_disk->problem, sizeof ret_disk->problem,
                 "cannot use a temporary file in %.200s: %s; run `remora doctor`", data,
                 error != 0 ? strerror(error) : replica_error_text(code));
}

void node_bench_disk_measure(const struct node_bench_options *options, const char *data, uint64_t capacity,
                             uint64_t kept_free, struct node_bench_disk *ret_disk)
{
    struct disk disk = {.threads = options->cpus < THREADS_MIN
                                       ? THREADS_MIN
                                       : (unsigned)replica_min(options->cpus, THREADS_MAX)};
    char directory[PATH_MAX];
    unsigned opened = 0;
    int code;
    snprintf(directory, sizeof directory, "%s/contents/tmp", data);
    code = plan_space(&disk, directory, capacity, kept_free);
    while (code == 0 && opened < disk.threads) {
        disk.fds[opened] = open_unnamed(directory);
        code = disk.fds[opened] < 0 ? fail_with_errno(&disk) : 0;
        opened += code == 0;
    }
    if (code == 0)
        code = write_and_read(&disk, options, ret_disk);
    if (code != 0)
        explain_failure(&disk, data, code, ret_disk);
    while (opened > 0)
        close(disk.fds[--opened]);
}
