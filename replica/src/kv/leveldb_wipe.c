#include "kv/leveldb_wipe.h"

#include "replica/error.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define LOWEST_KEY  "\x00"
#define HIGHEST_KEY "\xff"
#define LEVEL_LINE  "--- level "
/* Of a flush or a compaction. Only concurrent writes can spoil more than one. */
#define ATTEMPTS_MAX 8

void leveldb_wipe_init(struct leveldb_wipe *wipe)
{
    *wipe = (struct leveldb_wipe){.generation = 0};
    pthread_mutex_init(&wipe->lock, NULL);
}

void leveldb_wipe_close(struct leveldb_wipe *wipe)
{
    pthread_mutex_destroy(&wipe->lock);
}

/* Snapshots */

uint64_t leveldb_wipe_add_snapshot(struct leveldb_wipe *wipe)
{
    uint64_t generation;
    pthread_mutex_lock(&wipe->lock);
    wipe->snapshots++;
    generation = wipe->generation;
    pthread_mutex_unlock(&wipe->lock);
    return generation;
}

void leveldb_wipe_remove_snapshot(struct leveldb_wipe *wipe, uint64_t generation)
{
    pthread_mutex_lock(&wipe->lock);
    wipe->snapshots--;
    wipe->earlier_snapshots -= generation != wipe->generation;
    pthread_mutex_unlock(&wipe->lock);
}

void leveldb_wipe_begin(struct leveldb_wipe *wipe)
{
    pthread_mutex_lock(&wipe->lock);
    wipe->generation++;
    wipe->earlier_snapshots = wipe->snapshots;
    pthread_mutex_unlock(&wipe->lock);
    wipe->first_clean = 0;
}

static bool has_earlier_snapshots(struct leveldb_wipe *wipe)
{
    bool has;
    pthread_mutex_lock(&wipe->lock);
    has = wipe->earlier_snapshots > 0;
    pthread_mutex_unlock(&wipe->lock);
    return has;
}

/* Files. Log files and tables get their numbers from one counter. */

struct file_numbers {
    uint64_t lowest, lowest_log, highest;
};

static void count_file(struct file_numbers *numbers, const char *name)
{
    char *suffix;
    const uint64_t number = strtoull(name, &suffix, 10);
    const bool is_log = strcmp(suffix, ".log") == 0;
    if (suffix == name || (!is_log && strcmp(suffix, ".ldb") != 0))
        return;
    if (number < numbers->lowest)
        numbers->lowest = number;
    if (is_log && number < numbers->lowest_log)
        numbers->lowest_log = number;
    if (number > numbers->highest)
        numbers->highest = number;
}

static int list_files(int directory, struct file_numbers *ret_numbers)
{
    struct dirent **entries;
    const int n = scandirat(directory, ".", &entries, NULL, NULL);
    *ret_numbers = (struct file_numbers){.lowest = UINT64_MAX, .lowest_log = UINT64_MAX};
    if (n < 0)
        return replica_error_of_errno(errno);
    for (int i = 0; i < n; i++) {
        count_file(ret_numbers, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    return 0;
}

/* The tables that the database uses now. */
struct tables {
    uint64_t lowest, bytes;
    uint64_t depth; /* the level into which CompactRange merges all others */
};

/* The property has a LEVEL_LINE for each level, and then " NUMBER:BYTES[…]" for each of its tables. */
static struct tables list_tables(leveldb_t *db)
{
    struct tables tables = {.lowest = UINT64_MAX, .depth = 1};
    char *text = leveldb_property_value(db, "leveldb.sstables"), *rest = text, *line;
    uint64_t level = 0;
    while ((line = strsep(&rest, "\n")) != NULL) {
        char *end;
        const uint64_t number = strtoull(line, &end, 10);
        if (strncmp(line, LEVEL_LINE, strlen(LEVEL_LINE)) == 0)
            level = strtoull(line + strlen(LEVEL_LINE), NULL, 10);
        if (*end != ':')
            continue;
        tables.lowest = number < tables.lowest ? number : tables.lowest;
        tables.bytes += strtoull(end + 1, NULL, 10);
        tables.depth = level > tables.depth ? level : tables.depth;
    }
    leveldb_free(text);
    return tables;
}

/* Rewriting */

/* Compacting an empty range writes out the memtable, waits for the running compaction, and deletes obsolete files. */
static int flush_memtable(leveldb_t *db, int directory, struct file_numbers *ret_numbers)
{
    leveldb_compact_range(db, "", 0, "", 0);
    return list_files(directory, ret_numbers);
}

/* Moves everything that was written so far into tables whose numbers are below *ret_end. */
static int empty_logs(leveldb_t *db, int directory, uint64_t *ret_end)
{
    struct file_numbers before, after;
    int rv = list_files(directory, &before);
    for (int i = 0; rv == 0 && i < ATTEMPTS_MAX; i++) {
        rv = flush_memtable(db, directory, &after);
        if (rv == 0 && after.lowest_log > before.highest) {
            *ret_end = after.highest + 1;
            return 0;
        }
    }
    return rv != 0 ? rv : REPLICA_E_BUSY;
}

/* A write also returns the error of a compaction. */
static int set_outer_keys(struct replica_kv *kv, bool exist)
{
    static const char *const keys[] = {LOWEST_KEY, HIGHEST_KEY};
    struct replica_kv_batch batch;
    int rv;
    replica_kv_batch_init(&batch);
    for (size_t i = 0; i < 2; i++)
        if (exist)
            replica_kv_batch_put(&batch, keys[i], 1, "", 0);
        else
            replica_kv_batch_delete(&batch, keys[i], 1);
    rv = replica_kv_write(kv, &batch);
    replica_kv_batch_close(&batch);
    return rv;
}

/* A compaction that runs out of space would fail the database. It needs one copy, and the second is for other writers. */
static int check_space(int directory, uint64_t bytes)
{
    struct statvfs status;
    if (fstatvfs(directory, &status) != 0)
        return replica_error_of_errno(errno);
    return (uint64_t)status.f_bavail * status.f_frsize < 2 * bytes ? REPLICA_E_NOSPACE : 0;
}

/* Unless a deeper level has appeared meanwhile, a compaction leaves all earlier records in one level. If its tables are all
 * new, each old value has been merged with the record that replaced it. */
static int rewrite_tables(struct replica_kv *kv, leveldb_t *db, int directory, uint64_t first_clean)
{
    for (int i = 0; i < ATTEMPTS_MAX; i++) {
        const struct tables before = list_tables(db);
        struct tables after;
        int rv = check_space(directory, before.bytes);
        if (rv == 0)
            rv = set_outer_keys(kv, true);
        if (rv != 0)
            return rv;
        leveldb_compact_range(db, NULL, 0, NULL, 0);
        after = list_tables(db);
        rv = set_outer_keys(kv, false);
        if (rv != 0 || (after.depth == before.depth && after.lowest >= first_clean))
            return rv;
    }
    return REPLICA_E_BUSY;
}

/* LevelDB's diagnostic logs quote keys. It appends to LOG, so that file can be truncated while it is open. */
static int clear_diagnostics(int directory)
{
    const int fd = openat(directory, "LOG", O_WRONLY | O_TRUNC | O_CLOEXEC | O_NOFOLLOW);
    if (fd >= 0)
        close(fd);
    else if (errno != ENOENT)
        return replica_error_of_errno(errno);
    return unlinkat(directory, "LOG.old", 0) == 0 || errno == ENOENT ? 0 : replica_error_of_errno(errno);
}

/* The sync of the kv closes its descriptors of deleted log files. */
static int delete_old_files(struct replica_kv *kv, leveldb_t *db, int directory, uint64_t first_clean)
{
    struct file_numbers numbers;
    int rv = flush_memtable(db, directory, &numbers);
    if (rv == 0)
        rv = numbers.lowest < first_clean ? REPLICA_E_AGAIN : clear_diagnostics(directory);
    if (rv == 0 && fsync(directory) != 0)
        rv = replica_error_of_errno(errno);
    return rv != 0 ? rv : replica_kv_sync(kv);
}

int leveldb_wipe_continue(struct leveldb_wipe *wipe, struct replica_kv *kv, leveldb_t *db, int directory)
{
    if (wipe->first_clean == 0) {
        uint64_t end = 0;
        int rv = has_earlier_snapshots(wipe) ? REPLICA_E_AGAIN : replica_kv_sync(kv);
        if (rv == 0)
            rv = empty_logs(db, directory, &end);
        if (rv == 0)
            rv = rewrite_tables(kv, db, directory, end);
        if (rv != 0)
            return rv;
        wipe->first_clean = end;
    }
    return delete_old_files(kv, db, directory, wipe->first_clean);
}
