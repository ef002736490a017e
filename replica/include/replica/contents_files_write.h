/* contents_files_write: several threads write chunks into one file. Not pure. Any thread.
 *
 * ext4, XFS and tmpfs hold the inode lock exclusively during a buffered write. A file therefore takes data at one core's copy
 * speed, and the other writers spin on that lock. A writer lets them sleep instead. If the process has enough CPUs to
 * saturate the lock, surplus threads write through a shared mapping, which costs twice the CPU time but needs no inode
 * lock. */
#ifndef REPLICA_CONTENTS_FILES_WRITE_H
#define REPLICA_CONTENTS_FILES_WRITE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Shared by the threads that write one file. Initialise it with REPLICA_FILE_WRITER_INIT; it holds no resources. */
struct replica_file_writer {
    pthread_mutex_t lock; /* Held during pwrite. */
    atomic_uint queued;   /* Threads that hold the lock or wait for it. */
};
#define REPLICA_FILE_WRITER_INIT                                                                             \
    {                                                                                                        \
        .lock = PTHREAD_MUTEX_INITIALIZER                                                                    \
    }

/* Writes n bytes at offset. The mapping is used only if fd is also open for reading, offset is a multiple of the page size,
 * and the file already extends over the range. A failure never raises a signal. Errors, with errno set: NOSPACE, IO; the
 * range may then be written in part. */
int replica_file_write(struct replica_file_writer *writer, int fd, const void *data, size_t n,
                       uint64_t offset);

/* pwrite and pread of exactly n bytes. Errors, with errno set: NOSPACE, IO; CORRUPT (the file ends before). */
int replica_file_write_all(int fd, const void *data, size_t n, uint64_t offset);
int replica_file_read_all(int fd, void *data, size_t n, uint64_t offset);
/* lseek with SEEK_HOLE or SEEK_DATA. Errors: NOTFOUND, IO. */
int replica_file_seek(int fd, uint64_t offset, bool finds_hole, uint64_t *ret_offset);
/* Starts the writeback of a range, so that the sync of a large file finds little left to do, and a slow disk slows its
 * writers down. Errors are the sync's to find. */
void replica_file_write_back(int fd, uint64_t offset, size_t n);

/* The number of CPUs that this library plans for when it hashes and writes files, for the whole process. The default is
 * the size of the affinity mask; a program that knows of a CPU quota sets a lower number. 0 restores the default. */
void replica_file_set_cpus(unsigned cpus);
unsigned replica_file_cpus(void);

#endif
