/* An ordered map for a test, in memory or in LevelDB.
 *
 * fdatasync, fsync and unlink are ours here, for LevelDB's library too: they remember how much of each file
 * was made durable, so that a loss of power can be played through by keeping exactly that. So one source file
 * of a program includes this. */
#ifndef TESTS_UNIT_KV_FIXTURE_H
#define TESTS_UNIT_KV_FIXTURE_H

#include "replica/kv.h"
#include "replica/kv_leveldb.h"
#include "replica/kv_memory.h"
#include "replica_support.h"
#include "scratch_support.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Durable sizes by inode */

#define FILES_MAX 4096
static pthread_mutex_t durable_lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    ino_t inode;
    off_t size;
} durable[FILES_MAX];
static size_t durable_n;
static atomic_int sync_failure; /* an errno for the next fdatasync of a log */

static inline off_t durable_size(ino_t inode)
{
    for (size_t i = 0; i < durable_n; i++)
        if (durable[i].inode == inode)
            return durable[i].size;
    return 0;
}

/* Lock held: a file must not lose its name between a sync and its being remembered. */
static inline void remember(const struct stat *status)
{
    size_t i = 0;
    while (i < durable_n && durable[i].inode != status->st_ino)
        i++;
    if (i == durable_n)
        durable_n++;
    if (i < FILES_MAX) {
        durable[i].inode = status->st_ino;
        /* a file without a name: its inode is about to be another's */
        durable[i].size = status->st_nlink == 0 ? 0 : status->st_size;
    }
}

static inline int sync_and_remember(int fd, long call)
{
    struct stat status;
    int rv;
    pthread_mutex_lock(&durable_lock);
    rv = fstat(fd, &status) != 0 ? -1 : (int)syscall(call, fd);
    if (rv == 0)
        remember(&status);
    pthread_mutex_unlock(&durable_lock);
    return rv;
}

/* While tables are held, LevelDB cannot let go of the log file that it writes out as one. */
static atomic_bool tables_held;
static char synced_logs[8][256]; /* the names of the log files synced last, in order */
static atomic_size_t synced_logs_n;

static inline void watch_sync(int fd)
{
    char link[64], path[256];
    const char *name;
    ssize_t n;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    n = readlink(link, path, sizeof path - 1);
    path[n > 0 ? n : 0] = '\0';
    name = strrchr(path, '/') == NULL ? path : strrchr(path, '/') + 1;
    if (strstr(name, ".log") != NULL && synced_logs_n < 8)
        snprintf(synced_logs[synced_logs_n++], sizeof synced_logs[0], "%s", name);
    while (strstr(name, ".ldb") != NULL && tables_held)
        usleep(1000);
}

int fdatasync(int fd)
{
    watch_sync(fd);
    if (sync_failure != 0) {
        errno = sync_failure;
        return -1;
    }
    return sync_and_remember(fd, SYS_fdatasync);
}

int fsync(int fd)
{
    return sync_and_remember(fd, SYS_fsync);
}

/* An inode may be given to another file at once. */
int unlinkat(int directory, const char *path, int flags)
{
    struct stat status;
    int rv;
    pthread_mutex_lock(&durable_lock);
    if (fstatat(directory, path, &status, 0) == 0) {
        status.st_size = 0;
        remember(&status);
    }
    rv = (int)syscall(SYS_unlinkat, directory, path, flags);
    pthread_mutex_unlock(&durable_lock);
    return rv;
}

int unlink(const char *path)
{
    return unlinkat(AT_FDCWD, path, 0);
}

/* What a loss of power leaves of a directory of files, as a new directory. */
static inline void lose_power(const char *from, char ret_to[64])
{
    static uint8_t bytes[8 << 20];
    struct stat kept[256];
    size_t kept_n = 0;
    DIR *stream = opendir(from);
    struct dirent *entry;
    int to_directory, from_directory = open(from, O_RDONLY | O_DIRECTORY);
    scratch_make(ret_to);
    to_directory = open(ret_to, O_RDONLY | O_DIRECTORY);
    assert_true(stream != NULL && from_directory >= 0 && to_directory >= 0);
    while ((entry = readdir(stream)) != NULL) {
        struct stat status;
        ssize_t n;
        int in, out;
        if (entry->d_name[0] == '.' || strcmp(entry->d_name, "LOCK") == 0)
            continue;
        in = openat(from_directory, entry->d_name, O_RDONLY);
        assert_true(in >= 0 && fstat(in, &status) == 0);
        out = openat(to_directory, entry->d_name, O_WRONLY | O_CREAT | O_EXCL, 0600);
        assert_true(out >= 0 && durable_size(status.st_ino) <= (off_t)sizeof bytes);
        n = read(in, bytes, (size_t)durable_size(status.st_ino));
        assert_true(n >= 0 && write(out, bytes, (size_t)n) == n && kept_n < 256);
        assert_int_equal(fstat(out, &kept[kept_n++]), 0);
        close(in);
        close(out);
    }
    closedir(stream);
    close(from_directory);
    close(to_directory);
    durable_n = 0; /* the disk of the next life holds just this */
    for (size_t i = 0; i < kept_n; i++)
        remember(&kept[i]);
}

/* The fixture */

struct fixture {
    bool leveldb;
    struct replica_kv *kv;
    struct replica_kv_batch batch;
    struct replica_buffer value;
    char path[64];
};

static inline int open_level(const char *path, struct replica_kv **ret_kv, char **ret_message)
{
    struct replica_kv_leveldb_options options = {
        .path = path, .write_buffer_size = 64 << 10, .cache_size = 1 << 20, .open_files_max = 64};
    return replica_kv_leveldb_open(&options, ret_kv, ret_message);
}

static inline int setup(void **state, bool leveldb)
{
    struct fixture *fixture = calloc(1, sizeof *fixture);
    assert_non_null(fixture);
    fixture->leveldb = leveldb;
    replica_kv_batch_init(&fixture->batch);
    replica_buffer_init(&fixture->value);
    scratch_make(fixture->path);
    assert_int_equal(
        leveldb ? open_level(fixture->path, &fixture->kv, NULL) : replica_kv_memory_new(&fixture->kv), 0);
    *state = fixture;
    return 0;
}

static inline int setup_memory(void **state)
{
    return setup(state, false);
}

static inline int setup_leveldb(void **state)
{
    return setup(state, true);
}

static inline int teardown(void **state)
{
    struct fixture *fixture = *state;
    sync_failure = 0;
    replica_kv_batch_close(&fixture->batch);
    replica_buffer_close(&fixture->value);
    replica_kv_destroy(&fixture->kv);
    assert_null(fixture->kv);
    scratch_remove(fixture->path);
    free(fixture);
    return 0;
}

static inline void put(struct fixture *fixture, const char *key, const char *value)
{
    replica_kv_batch_put(&fixture->batch, key, strlen(key), value, strlen(value));
}

static inline void apply(struct fixture *fixture)
{
    support_apply(fixture->kv, &fixture->batch);
}

static inline const char *get(struct fixture *fixture, const char *key)
{
    int rv = replica_kv_get(fixture->kv, key, strlen(key), &fixture->value);
    if (rv == REPLICA_E_NOTFOUND)
        return NULL;
    assert_int_equal(rv, 0);
    assert_int_equal(replica_buffer_append(&fixture->value, "", 1), 0);
    return (const char *)fixture->value.data;
}

/* "a=1 b=2 " of all keys from `from` on */
static inline const char *scan(struct replica_kv_cursor *cursor, const char *from)
{
    static char text[1000];
    size_t at = 0;
    replica_kv_cursor_seek(cursor, from, strlen(from));
    for (; replica_kv_cursor_valid(cursor); replica_kv_cursor_next(cursor)) {
        const uint8_t *key, *value;
        size_t key_n, n;
        replica_kv_cursor_key(cursor, &key, &key_n);
        replica_kv_cursor_value(cursor, &value, &n);
        at += (size_t)snprintf(text + at, sizeof text - at, "%.*s=%.*s ", (int)key_n, (const char *)key,
                               (int)n, (const char *)value);
    }
    text[at] = '\0';
    return text;
}

#endif
