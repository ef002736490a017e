#include "io/kv/leveldb_tail.h"

#include "io/kv/leveldb_log.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

struct tail {
    int directory;
    uint64_t first_log; /* those before it were written out as tables */
    struct leveldb_synced synced;
    uint64_t logs[LEVELDB_LOGS_MAX]; /* numbers of those that LevelDB will read, rising */
    size_t n;
    uint64_t next; /* the sequence of the batch that must follow; 0: any */
};

/* How much of a log file a sync had covered. */
static uint64_t synced_size(const struct tail *tail, uint64_t log)
{
    for (size_t i = 0; i < tail->synced.n; i++)
        if (tail->synced.logs[i].number == log)
            return tail->synced.logs[i].size;
    return 0;
}

static int by_number(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

static int add_log(void *context, const char *name, uint64_t number)
{
    struct tail *tail = context;
    (void)name;
    if (number < tail->first_log)
        return 0;
    if (tail->n == LEVELDB_LOGS_MAX)
        return REPLICA_E_CORRUPT; /* no sync allows as many */
    tail->logs[tail->n++] = number;
    return 0;
}

static int list_logs(struct tail *tail)
{
    int rv = leveldb_sync_each_log(tail->directory, add_log, tail);
    qsort(tail->logs, tail->n, sizeof tail->logs[0], by_number);
    return rv;
}

/* Whether all log files that a sync had covered are there, but for those written out as tables. */
static bool has_synced_logs(const struct tail *tail)
{
    for (size_t i = 0; i < tail->synced.n; i++) {
        const uint64_t number = tail->synced.logs[i].number;
        if (number >= tail->first_log && tail->synced.logs[i].size > 0 &&
            bsearch(&number, tail->logs, tail->n, sizeof number, by_number) == NULL)
            return false;
    }
    return true;
}

/* Where the batches end of which none is missing, and how large the file is. */
static int read_through(struct tail *tail, uint64_t number, uint64_t *ret_end, uint64_t *ret_size)
{
    struct leveldb_log *log = malloc(sizeof *log);
    struct leveldb_log_record record;
    struct stat status;
    char name[LEVELDB_LOG_NAME_MAX];
    uint64_t sequence;
    uint32_t count;
    int fd, rv = 0;
    if (log == NULL)
        return REPLICA_E_NOMEM;
    leveldb_log_name(number, name);
    fd = openat(tail->directory, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &status) != 0)
        rv = replica_error_of_errno(errno);
    else
        leveldb_log_init(log, fd, 0, (uint64_t)status.st_size, true);
    *ret_end = 0;
    while (rv == 0 && (rv = leveldb_log_next(log, &record)) == 0) {
        if (!leveldb_log_batch(&record, &sequence, &count) || (tail->next != 0 && sequence != tail->next))
            break; /* those before it are missing */
        tail->next = sequence + count;
        *ret_end = log->at;
    }
    if (fd >= 0)
        close(fd);
    if (rv == 0 || rv == REPLICA_E_NOTFOUND) {
        *ret_size = (uint64_t)status.st_size;
        rv = 0;
    }
    free(log);
    return rv;
}

static int cut_log(const struct tail *tail, uint64_t number, uint64_t end)
{
    char name[LEVELDB_LOG_NAME_MAX];
    int fd, rv = 0;
    leveldb_log_name(number, name);
    fd = openat(tail->directory, name, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return replica_error_of_errno(errno);
    if (ftruncate(fd, (off_t)end) != 0 || fsync(fd) != 0)
        rv = replica_error_of_errno(errno);
    close(fd);
    return rv;
}

/* The later files go first: with the torn one cut already, they would seem to go on from it. */
static int drop(const struct tail *tail, size_t index, uint64_t end, uint64_t *bytes)
{
    int rv = 0;
    assert(index < tail->n);
    assert(end >= synced_size(tail, tail->logs[index])); /* nobody was promised what goes */
    for (size_t i = tail->n; rv == 0 && i > index + 1; i--) {
        struct stat status;
        char name[LEVELDB_LOG_NAME_MAX];
        leveldb_log_name(tail->logs[i - 1], name);
        if (fstatat(tail->directory, name, &status, 0) != 0 || unlinkat(tail->directory, name, 0) != 0)
            rv = replica_error_of_errno(errno);
        else
            *bytes += (uint64_t)status.st_size;
    }
    if (rv == 0 && fsync(tail->directory) != 0)
        rv = replica_error_of_errno(errno);
    return rv == 0 ? cut_log(tail, tail->logs[index], end) : rv;
}

static int mend(struct tail *tail, struct replica_kv_leveldb_dropped *ret_dropped)
{
    for (size_t i = 0; i < tail->n; i++) {
        uint64_t end, size, bytes;
        int rv = read_through(tail, tail->logs[i], &end, &size);
        if (rv != 0)
            return rv;
        if (end < synced_size(tail, tail->logs[i]))
            return REPLICA_E_CORRUPT;
        if (end == size)
            continue;
        for (size_t later = i + 1; later < tail->n; later++)
            if (synced_size(tail, tail->logs[later]) > 0)
                return REPLICA_E_CORRUPT;
        bytes = size - end;
        rv = drop(tail, i, end, &bytes);
        if (rv == 0)
            *ret_dropped =
                (struct replica_kv_leveldb_dropped){.log = tail->logs[i], .at = end, .bytes = bytes};
        return rv;
    }
    return 0;
}

int leveldb_tail_mend(const struct leveldb_sync *sync, const struct leveldb_manifest *manifest,
                      struct replica_kv_leveldb_dropped *ret_dropped)
{
    struct tail tail = {.directory = sync->directory, .first_log = manifest->log};
    int rv = leveldb_sync_read(sync, &tail.synced);
    assert(manifest->log != 0); /* it says which log files count */
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    if (tail.synced.manifest != manifest->number)
        return 0; /* somebody else has opened the database since: how far it was synced is not known */
    rv = list_logs(&tail);
    if (rv != 0)
        return rv;
    return has_synced_logs(&tail) ? mend(&tail, ret_dropped) : REPLICA_E_CORRUPT;
}
