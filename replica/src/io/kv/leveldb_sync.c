#include "io/kv/leveldb_sync.h"

#include "io/kv/leveldb_log.h"
#include "replica/error.h"
#include "replica/ids.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* SYNCED: version u8, n u8, the MANIFEST's number u64, n times number u64 and size u64, zeros, checksum u32.
 * A disk writes a sector whole or not at all. */
#define SYNCED_VERSION 1
#define SYNCED_SIZE    512
#define LOGS_AT        10
#define LOG_SIZE       16
#define CHECKSUM_AT    (SYNCED_SIZE - 4)
_Static_assert(LOGS_AT + LOG_SIZE * LEVELDB_LOGS_MAX <= CHECKSUM_AT,
               "SYNCED is large enough for all log files");

static void checksum(const uint8_t data[SYNCED_SIZE], uint8_t ret[4])
{
    const uint32_t crc = leveldb_log_crc(data, CHECKSUM_AT);
    for (int i = 0; i < 4; i++)
        ret[i] = (uint8_t)(crc >> (24 - 8 * i));
}

int leveldb_sync_read(const struct leveldb_sync *sync, struct leveldb_synced *ret_synced)
{
    uint8_t data[SYNCED_SIZE], expected[4];
    const ssize_t n = pread(sync->synced, data, sizeof data, 0);
    assert(sync->synced >= 0); /* claimed */
    if (n < 0)
        return replica_error_of_errno(errno);
    if (n != sizeof data || data[0] != SYNCED_VERSION || data[1] > LEVELDB_LOGS_MAX)
        return REPLICA_E_NOTFOUND;
    checksum(data, expected);
    if (memcmp(expected, data + CHECKSUM_AT, sizeof expected) != 0)
        return REPLICA_E_NOTFOUND;
    ret_synced->manifest = replica_u64_decode(data + 2);
    ret_synced->n = data[1];
    for (size_t i = 0; i < ret_synced->n; i++) {
        ret_synced->logs[i].number = replica_u64_decode(data + LOGS_AT + LOG_SIZE * i);
        ret_synced->logs[i].size = replica_u64_decode(data + LOGS_AT + LOG_SIZE * i + 8);
    }
    return 0;
}

static int write_synced(struct leveldb_sync *sync)
{
    uint8_t data[SYNCED_SIZE] = {SYNCED_VERSION, (uint8_t)sync->n};
    assert(sync->n <= LEVELDB_LOGS_MAX);
    replica_u64_encode(sync->manifest, data + 2);
    for (size_t i = 0; i < sync->n; i++) {
        replica_u64_encode(sync->logs[i].number, data + LOGS_AT + LOG_SIZE * i);
        replica_u64_encode(sync->logs[i].whole, data + LOGS_AT + LOG_SIZE * i + 8);
    }
    checksum(data, data + CHECKSUM_AT);
    if (pwrite(sync->synced, data, sizeof data, 0) != sizeof data)
        /* An old one would call what is durable now unsynced; without any, nothing is ever dropped. */
        return ftruncate(sync->synced, 0) == 0 ? 0 : replica_error_of_errno(errno);
    (void)sync_file_range(sync->synced, 0, sizeof data, SYNC_FILE_RANGE_WRITE); /* only a beginning */
    return 0;
}

void leveldb_sync_init(struct leveldb_sync *sync)
{
    memset(sync, 0, sizeof *sync);
    sync->directory = sync->synced = -1;
    pthread_mutex_init(&sync->lock, NULL);
}

int leveldb_sync_claim(struct leveldb_sync *sync, const char *path)
{
    assert(sync->directory < 0); /* once */
    sync->directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (sync->directory < 0)
        return replica_error_of_errno(errno);
    sync->synced = openat(sync->directory, LEVELDB_SYNCED, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (sync->synced < 0)
        return replica_error_of_errno(errno);
    if (flock(sync->synced, LOCK_EX | LOCK_NB) != 0)
        return errno == EWOULDBLOCK ? REPLICA_E_BUSY : replica_error_of_errno(errno);
    return 0;
}

int leveldb_sync_begin(struct leveldb_sync *sync, uint64_t manifest)
{
    int rv;
    assert(sync->synced >= 0); /* claimed */
    assert(sync->n == 0);      /* no log file is older than this opening */
    sync->manifest = manifest;
    /* LevelDB has just written all older log files out as tables. Once the directory is synced, too, which
     * LevelDB leaves out, nobody reads those files again, and of the new one nothing is durable yet. */
    if (fsync(sync->directory) != 0)
        return replica_error_of_errno(errno);
    rv = write_synced(sync);
    return rv != 0 || fdatasync(sync->synced) == 0 ? rv : replica_error_of_errno(errno);
}

void leveldb_sync_close(struct leveldb_sync *sync)
{
    for (size_t i = 0; i < sync->n; i++)
        close(sync->logs[i].fd);
    if (sync->synced >= 0)
        close(sync->synced);
    if (sync->directory >= 0)
        close(sync->directory);
    pthread_mutex_destroy(&sync->lock);
}

/* The number of a log file by its name; false: it is none. */
static bool parse_log_name(const char *name, uint64_t *ret_number)
{
    char *end;
    const unsigned long long number = strtoull(name, &end, 10);
    if (end == name || strcmp(end, ".log") != 0)
        return false;
    *ret_number = number;
    return true;
}

int leveldb_sync_each_log(int directory, int (*visit)(void *context, const char *name, uint64_t number),
                          void *context)
{
    const int copy = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream = copy < 0 ? NULL : fdopendir(copy);
    const struct dirent *entry;
    int rv = 0;
    if (stream == NULL) {
        rv = replica_error_of_errno(errno);
        if (copy >= 0)
            close(copy);
        return rv;
    }
    for (errno = 0; rv == 0 && (entry = readdir(stream)) != NULL; errno = 0) {
        uint64_t number;
        if (parse_log_name(entry->d_name, &number))
            rv = visit(context, entry->d_name, number);
    }
    if (rv == 0 && errno != 0) /* a log that is not listed would be neither synced nor read through */
        rv = replica_error_of_errno(errno);
    closedir(stream);
    return rv;
}

struct opening {
    struct leveldb_sync *sync;
    bool found; /* a log file that is new to us: its directory entry needs a sync, too */
};

/* A file that has gone meanwhile has its data in a synced table. */
static int open_log(void *context, const char *name, uint64_t number)
{
    struct opening *opening = context;
    struct leveldb_sync *sync = opening->sync;
    size_t at = 0;
    int fd;
    while (at < sync->n && sync->logs[at].number < number)
        at++;
    if (at < sync->n && sync->logs[at].number == number)
        return 0;
    if (sync->n == LEVELDB_LOGS_MAX)
        return REPLICA_E_IO;
    fd = openat(sync->directory, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : replica_error_of_errno(errno);
    memmove(&sync->logs[at + 1], &sync->logs[at], (sync->n - at) * sizeof sync->logs[0]);
    sync->logs[at] = (struct leveldb_sync_log){.number = number, .fd = fd};
    sync->n++;
    opening->found = true;
    return 0;
}

/* How far the file's batches are whole by now. Another thread may be writing the next one. */
static int measure(struct leveldb_sync_log *file)
{
    struct leveldb_log log;
    struct leveldb_log_record record;
    struct stat status;
    int rv;
    if (fstat(file->fd, &status) != 0)
        return replica_error_of_errno(errno);
    leveldb_log_init(&log, file->fd, file->whole, (uint64_t)status.st_size, false);
    while ((rv = leveldb_log_next(&log, &record)) == 0)
        ;
    file->whole = log.at;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int sync_logs(struct leveldb_sync *sync)
{
    int rv = 0;
    for (size_t i = 0; i < sync->n && rv == 0; i++)
        rv = measure(&sync->logs[i]);
    for (size_t i = 0; i < sync->n && rv == 0; i++)
        if (fdatasync(sync->logs[i].fd) != 0)
            rv = replica_error_of_errno(errno);
    return rv;
}

/* Those that were written out as tables meanwhile. */
static void forget_gone(struct leveldb_sync *sync)
{
    size_t kept = 0;
    for (size_t i = 0; i < sync->n; i++) {
        struct stat status;
        if (fstat(sync->logs[i].fd, &status) == 0 && status.st_nlink == 0)
            close(sync->logs[i].fd);
        else
            sync->logs[kept++] = sync->logs[i];
    }
    sync->n = kept;
}

/* An open file outlives its name. If somebody removed the database, all that is written would be synced and
 * answered for, and be gone at the next start. */
static int check_names(const struct leveldb_sync *sync)
{
    return faccessat(sync->directory, "CURRENT", F_OK, 0) != 0 && errno == ENOENT ? REPLICA_E_CORRUPT : 0;
}

int leveldb_sync_all(struct leveldb_sync *sync)
{
    struct opening opening = {.sync = sync};
    int rv;
    assert(sync->synced >= 0); /* claimed */
    pthread_mutex_lock(&sync->lock);
    rv = sync->failed != 0 ? sync->failed : leveldb_sync_each_log(sync->directory, open_log, &opening);
    if (rv == 0)
        rv = sync_logs(sync);
    if (rv == 0 && opening.found && fsync(sync->directory) != 0)
        rv = replica_error_of_errno(errno);
    forget_gone(sync);
    if (rv == 0)
        rv = check_names(sync);
    if (rv == 0)
        rv = write_synced(sync);
    sync->failed = rv;
    pthread_mutex_unlock(&sync->lock);
    return rv;
}
