#include "io/kv/leveldb_manifest.h"

#include "io/kv/leveldb_log.h"
#include "replica/error.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* A record that names a log file begins with that: a tag, and the number in groups of seven bits, the lowest
 * first. */
#define LOG_NUMBER 2

#define PREFIX "MANIFEST-"
#define TORN   ".torn" /* LevelDB does not touch files whose names it does not know */
#define SHORT  ".short"

static void read_number(const struct leveldb_log_record *record, uint64_t *number)
{
    uint64_t value = 0;
    if (record->start_n == 0 || record->start[0] != LOG_NUMBER)
        return;
    for (size_t i = 1; i < record->start_n && i <= 10; i++) {
        value |= (uint64_t)(record->start[i] & 0x7f) << (7 * (i - 1));
        if ((record->start[i] & 0x80) == 0) {
            *number = value;
            return;
        }
    }
}

int leveldb_manifest_read(int fd, struct leveldb_manifest *ret_manifest)
{
    struct leveldb_log *log = malloc(sizeof *log);
    struct leveldb_log_record record;
    struct stat status;
    int rv;
    if (log == NULL)
        return REPLICA_E_NOMEM;
    rv = fstat(fd, &status) != 0 ? replica_error_of_errno(errno) : 0;
    if (rv == 0) {
        ret_manifest->log = 0;
        ret_manifest->size = (uint64_t)status.st_size;
        leveldb_log_init(log, fd, 0, ret_manifest->size, true);
        while ((rv = leveldb_log_next(log, &record)) == 0)
            read_number(&record, &ret_manifest->log);
        ret_manifest->end = log->at;
    }
    free(log);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The name in CURRENT, "" if there is none; and its number. */
static int read_current(int directory, char ret_name[LEVELDB_NAME_MAX], uint64_t *ret_number)
{
    const int fd = openat(directory, "CURRENT", O_RDONLY | O_CLOEXEC);
    ssize_t n;
    ret_name[0] = '\0';
    if (fd < 0)
        return errno == ENOENT ? 0 : replica_error_of_errno(errno);
    n = read(fd, ret_name, LEVELDB_NAME_MAX - 1);
    close(fd);
    ret_name[n > 0 ? n : 0] = '\0';
    ret_name[strcspn(ret_name, "\n")] = '\0';
    if (strncmp(ret_name, PREFIX, strlen(PREFIX)) != 0 || strchr(ret_name, '/') != NULL)
        ret_name[0] = '\0'; /* damaged, as LevelDB will say */
    else
        *ret_number = strtoull(ret_name + strlen(PREFIX), NULL, 10);
    return n < 0 ? replica_error_of_errno(errno) : 0;
}

static int check_log(int directory, uint64_t log)
{
    char name[LEVELDB_LOG_NAME_MAX];
    leveldb_log_name(log, name);
    if (faccessat(directory, name, F_OK, 0) == 0)
        return 0;
    return errno == ENOENT ? REPLICA_E_CORRUPT : replica_error_of_errno(errno);
}

int leveldb_manifest_check(int directory, struct leveldb_manifest *ret_manifest)
{
    int rv, fd;
    memset(ret_manifest, 0, sizeof *ret_manifest);
    rv = read_current(directory, ret_manifest->name, &ret_manifest->number);
    if (rv != 0 || ret_manifest->name[0] == '\0')
        return rv;
    fd = openat(directory, ret_manifest->name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : replica_error_of_errno(errno);
    rv = leveldb_manifest_read(fd, ret_manifest);
    close(fd);
    return rv == 0 && ret_manifest->log != 0 ? check_log(directory, ret_manifest->log) : rv;
}

static void with_end(const char *name, const char *end, char ret_name[LEVELDB_NAME_MAX + 8])
{
    snprintf(ret_name, LEVELDB_NAME_MAX + 8, "%s%s", name, end);
}

static int copy_start(int directory, const char *from_name, const char *to_name, uint64_t size)
{
    uint8_t bytes[4096];
    const int from = openat(directory, from_name, O_RDONLY | O_CLOEXEC);
    const int to = openat(directory, to_name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    int rv = from < 0 || to < 0 ? replica_error_of_errno(errno) : 0;
    for (uint64_t at = 0; at < size && rv == 0;) {
        const size_t wanted = size - at < sizeof bytes ? (size_t)(size - at) : sizeof bytes;
        const ssize_t n = pread(from, bytes, wanted, (off_t)at);
        if (n <= 0 || pwrite(to, bytes, (size_t)n, (off_t)at) != n)
            rv = n == 0 ? REPLICA_E_IO : replica_error_of_errno(errno);
        else
            at += (uint64_t)n;
    }
    if (rv == 0 && fsync(to) != 0)
        rv = replica_error_of_errno(errno);
    if (from >= 0)
        close(from);
    if (to >= 0)
        close(to);
    return rv;
}

int leveldb_manifest_shorten(int directory, const struct leveldb_manifest *manifest)
{
    char torn[LEVELDB_NAME_MAX + 8], shorter[LEVELDB_NAME_MAX + 8];
    int rv;
    assert(manifest->end <= manifest->size);
    if (manifest->log == 0 || manifest->end == manifest->size)
        return 0; /* it is whole, or so short that LevelDB has to judge it */
    with_end(manifest->name, TORN, torn);
    with_end(manifest->name, SHORT, shorter);
    rv = copy_start(directory, manifest->name, torn, manifest->size);
    if (rv == 0)
        rv = copy_start(directory, manifest->name, shorter, manifest->end);
    if (rv == 0 && renameat(directory, shorter, directory, manifest->name) != 0)
        rv = replica_error_of_errno(errno);
    return rv;
}

static bool ends_with(const char *name, const char *end)
{
    size_t name_n = strlen(name), end_n = strlen(end);
    return name_n >= end_n && strcmp(name + name_n - end_n, end) == 0;
}

/* Also what a start left that was cut off: nobody reads it, should it stay. */
static void remove_copies(int directory)
{
    const int copy = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream = copy < 0 ? NULL : fdopendir(copy);
    const struct dirent *entry;
    if (stream == NULL) {
        if (copy >= 0)
            close(copy);
        return;
    }
    while ((entry = readdir(stream)) != NULL)
        if (strncmp(entry->d_name, PREFIX, strlen(PREFIX)) == 0 &&
            (ends_with(entry->d_name, TORN) || ends_with(entry->d_name, SHORT)))
            (void)unlinkat(directory, entry->d_name, 0);
    closedir(stream);
}

void leveldb_manifest_settle(int directory, const struct leveldb_manifest *manifest, bool whole)
{
    char torn[LEVELDB_NAME_MAX + 8];
    if (whole) {
        remove_copies(directory);
    } else if (manifest->name[0] != '\0') {
        with_end(manifest->name, TORN, torn);
        /* So that people can look at it: LevelDB has called the database damaged. */
        (void)renameat(directory, torn, directory, manifest->name);
    }
}
