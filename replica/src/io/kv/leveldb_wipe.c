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
#define BOUND_SIZE   REPLICA_KV_KEY_MAX   /* of the keys between slices, which no record has */
#define ATTEMPTS_MAX 8                    /* of a flush, or of a pass over all slices */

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
    wipe->passes = 0;
    wipe->is_rewritten = false;
    memset(wipe->position, 0, BOUND_SIZE);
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

/* The end is a key padded with zeros, or all ones for the last slice. */
static int find_slice_end(struct replica_kv *kv, const uint8_t *start, uint8_t *ret_end, bool *ret_is_last)
{
    struct replica_kv_cursor *cursor;
    const uint8_t *key, *value;
    size_t key_n, n;
    uint64_t bytes = 0;
    const int rv = replica_kv_cursor_open(kv, &cursor);
    if (rv != 0)
        return rv;
    replica_kv_cursor_seek(cursor, start, BOUND_SIZE);
    while (replica_kv_cursor_within(cursor, "", 0, 0, &key, &key_n) && bytes < SLICE_BYTES) {
        replica_kv_cursor_value(cursor, &value, &n);
        bytes += key_n + n;
        replica_kv_cursor_next(cursor);
    }
    *ret_is_last = !replica_kv_cursor_valid(cursor) || key_n >= BOUND_SIZE;
    memset(ret_end, *ret_is_last ? 0xff : 0, BOUND_SIZE);
    if (!*ret_is_last)
        memcpy(ret_end, key, key_n);
    return replica_kv_cursor_close(&cursor);
}

static int delete_bounds(struct replica_kv *kv, const uint8_t *start, const uint8_t *end)
{
    struct replica_kv_batch batch;
    int rv;
    replica_kv_batch_init(&batch);
    replica_kv_batch_delete(&batch, start, BOUND_SIZE);
    replica_kv_batch_delete(&batch, end, BOUND_SIZE);
    rv = replica_kv_write(kv, &batch);
    replica_kv_batch_close(&batch);
    return rv;
}

/* Any write returns the error of an earlier compaction. */
static int check_compactions(struct replica_kv *kv)
{
    static const uint8_t lowest[BOUND_SIZE];
    return delete_bounds(kv, lowest, lowest);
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

/* The snapshot keeps the deletions from being dropped before they reach the deepest level. An automatic compaction can move
 * an old value below the level at which CompactRange stops, but only once for each level. */
static int compact_slice(struct replica_kv *kv, leveldb_t *db, const uint8_t *start, const uint8_t *end)
{
    const leveldb_snapshot_t *snapshot = leveldb_create_snapshot(db);
    const int rv = delete_bounds(kv, start, end);
    for (uint64_t i = 0; rv == 0 && i < list_tables(db).depth; i++)
        leveldb_compact_range(db, (const char *)start, BOUND_SIZE, (const char *)end, BOUND_SIZE);
    leveldb_release_snapshot(db, snapshot);
    return rv != 0 ? rv : check_compactions(kv);
}

/* After a pass, each old value lies in one level with the record that replaced it. If the tables are all new, the two have
 * been merged. */
static int rewrite_slice(struct leveldb_wipe *wipe, struct replica_kv *kv, leveldb_t *db, int directory)
{
    uint8_t end[BOUND_SIZE];
    bool is_last = false;
    int rv = wipe->passes == ATTEMPTS_MAX ? REPLICA_E_BUSY : check_space(db, directory);
    if (rv == 0)
        rv = find_slice_end(kv, wipe->position, end, &is_last);
    if (rv == 0)
        rv = compact_slice(kv, db, wipe->position, end);
    if (rv != 0)
        return rv;
    memcpy(wipe->position, is_last ? memset(end, 0, BOUND_SIZE) : end, BOUND_SIZE);
    wipe->passes += is_last;
    wipe->is_rewritten = is_last && list_tables(db).lowest >= wipe->first_clean;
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
    int rv = flush_memtable(db, directory, &numbers);
    if (rv == 0)
        rv = numbers.lowest < first_clean ? REPLICA_E_AGAIN : clear_diagnostics(directory);
    if (rv == 0 && fsync(directory) != 0)
        rv = replica_error_of_errno(errno);
    return rv != 0 ? rv : replica_kv_sync(kv);
}

int leveldb_wipe_continue(struct leveldb_wipe *wipe, struct replica_kv *kv, leveldb_t *db, int directory)
{
    int rv;
    if (wipe->is_rewritten)
        return delete_old_files(kv, db, directory, wipe->first_clean);
    if (wipe->first_clean != 0)
        rv = rewrite_slice(wipe, kv, db, directory);
    else if (has_earlier_snapshots(wipe))
        rv = REPLICA_E_AGAIN;
    else if ((rv = replica_kv_sync(kv)) == 0)
        rv = empty_logs(db, directory, &wipe->first_clean);
    return rv != 0 ? rv : 1;
}
