#include "io/kv/leveldb_wipe.h"

#include "replica/error.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define LEVEL_LINE   "--- level "
#define SLICE_BYTES  ((uint64_t)32 << 20) /* Its compaction takes a fraction of a second. */
#define ATTEMPTS_MAX 8                    /* of a flush, or of a pass over all slices */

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
    uint64_t depth; /* the deepest level, and at least 1 */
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

struct slice {
    const uint8_t *start;
    uint8_t end[LEVELDB_BOUND_SIZE]; /* a key padded with zeros, or all ones for the last slice */
    bool is_last;
    struct replica_kv_batch
        cleanup; /* deletes its bounds, and those that an interrupted wipe has left in it */
};

/* It needs LevelDB's own iterator to see bounds. The compaction of the slice reports any damage. */
static void find_slice_end(leveldb_t *db, struct slice *slice)
{
    leveldb_readoptions_t *options = leveldb_readoptions_create();
    leveldb_readoptions_set_verify_checksums(options, 1);
    leveldb_iterator_t *iterator = leveldb_create_iterator(db, options);
    uint64_t bytes = 0;
    memset(slice->end, 0xff, LEVELDB_BOUND_SIZE);
    slice->is_last = true;
    for (leveldb_iter_seek(iterator, (const char *)slice->start, LEVELDB_BOUND_SIZE);
         slice->is_last && leveldb_iter_valid(iterator); leveldb_iter_next(iterator)) {
        size_t key_n, n;
        const char *key = leveldb_iter_key(iterator, &key_n);
        if (key_n >= LEVELDB_BOUND_SIZE) {
            replica_kv_batch_delete(&slice->cleanup, key, key_n);
        } else if (bytes >= SLICE_BYTES) {
            memcpy(memset(slice->end, 0, LEVELDB_BOUND_SIZE), key, key_n);
            slice->is_last = false;
        }
        leveldb_iter_value(iterator, &n);
        bytes += key_n + n;
    }
    leveldb_iter_destroy(iterator);
    leveldb_readoptions_destroy(options);
}

/* A compaction that runs out of space would fail the database. It may reach beyond its slice, and others write too. */
static int check_space(leveldb_t *db, int directory)
{
    const uint64_t bytes = list_tables(db).bytes,
                   needed = 2 * (bytes < 2 * SLICE_BYTES ? bytes : 2 * SLICE_BYTES);
    struct statvfs status;
    if (fstatvfs(directory, &status) != 0)
        return replica_error_of_errno(errno);
    return (uint64_t)status.f_bavail * status.f_frsize < needed ? REPLICA_E_NOSPACE : 0;
}

/* The bounds are values, because deletions would be dropped before they reach the deepest level. An automatic compaction can
 * move an old value below the level at which CompactRange stops, but only once for each level. */
static int compact_slice(struct replica_kv *kv, leveldb_t *db, struct slice *slice)
{
    struct replica_kv_batch bounds = {0};
    replica_kv_batch_put(&bounds, slice->start, LEVELDB_BOUND_SIZE, "", 0);
    replica_kv_batch_put(&bounds, slice->end, LEVELDB_BOUND_SIZE, "", 0);
    const int rv = replica_kv_write(kv, &bounds);
    replica_kv_batch_close(&bounds);
    if (rv != 0)
        return rv;
    for (uint64_t i = 0; i < list_tables(db).depth; i++)
        leveldb_compact_range(db, (const char *)slice->start, LEVELDB_BOUND_SIZE, (const char *)slice->end,
                              LEVELDB_BOUND_SIZE);
    replica_kv_batch_delete(&slice->cleanup, slice->start, LEVELDB_BOUND_SIZE);
    replica_kv_batch_delete(&slice->cleanup, slice->end, LEVELDB_BOUND_SIZE);
    return replica_kv_write(kv, &slice->cleanup); /* Any write returns the error of an earlier compaction. */
}

/* After a pass, each old value lies in one level with the record that replaced it. If the tables are all new, the two have
 * been merged. */
static int rewrite_slice(struct leveldb_wipe *wipe, struct leveldb_snapshots *snapshots, leveldb_t *db,
                         int directory)
{
    struct slice slice = {.start = wipe->position};
    int rv = wipe->passes == ATTEMPTS_MAX ? REPLICA_E_BUSY : check_space(db, directory);
    if (rv != 0)
        return rv;
    find_slice_end(db, &slice);
    rv = compact_slice(snapshots->live, db, &slice);
    replica_kv_batch_close(&slice.cleanup);
    if (rv != 0)
        return rv;
    memcpy(wipe->position, slice.is_last ? memset(slice.end, 0, LEVELDB_BOUND_SIZE) : slice.end,
           LEVELDB_BOUND_SIZE);
    wipe->passes += slice.is_last;
    if (slice.is_last && list_tables(db).lowest >= wipe->first_clean)
        wipe->rewritten_epoch = leveldb_snapshot_begin_epoch(snapshots);
    return 0;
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
    uint64_t end;
    int rv = empty_logs(db, directory, &end);
    if (rv == 0)
        rv = list_files(directory, &numbers);
    if (rv == 0)
        rv = numbers.lowest < first_clean ? REPLICA_E_AGAIN : clear_diagnostics(directory);
    if (rv == 0 && fsync(directory) != 0)
        rv = replica_error_of_errno(errno);
    return rv != 0 ? rv : replica_kv_sync(kv);
}

int leveldb_wipe_continue(struct leveldb_wipe *wipe, struct leveldb_snapshots *snapshots, leveldb_t *db,
                          int directory)
{
    int rv;
    /* A snapshot from the time of the rewriting can pin a new table through which an old value has passed. */
    if (wipe->rewritten_epoch != 0)
        return leveldb_snapshot_exists_before(snapshots, wipe->rewritten_epoch)
                   ? REPLICA_E_AGAIN
                   : delete_old_files(snapshots->live, db, directory, wipe->first_clean);
    if (wipe->first_clean != 0)
        rv = rewrite_slice(wipe, snapshots, db, directory);
    else if ((rv = replica_kv_sync(snapshots->live)) == 0)
        rv = empty_logs(db, directory, &wipe->first_clean);
    return rv != 0 ? rv : 1;
}
