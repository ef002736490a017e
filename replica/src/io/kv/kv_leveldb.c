/* LevelDB as a kv: its errors become codes, and it syncs by leveldb_sync.h instead of its own way. After the
 * first write or sync that failed nothing is written any more, as a later batch must not become durable
 * without an earlier one. */
#include "replica/kv_leveldb.h"

#include "io/kv/leveldb_cursor.h"
#include "io/kv/leveldb_manifest.h"
#include "io/kv/leveldb_snapshot.h"
#include "io/kv/leveldb_split.h"
#include "io/kv/leveldb_sync.h"
#include "io/kv/leveldb_tail.h"
#include "io/kv/leveldb_wipe.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <leveldb/c.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* LevelDB's message for a table of no bytes, which it cannot map: that is damage, too. */
#define EMPTY_TABLE ".ldb: Invalid argument"
#define BLOOM_BITS  10 /* per key: about 1 % false positives */
/* After so many deletions the database is compacted as a whole. LevelDB compacts only where something is
 * written, so it would keep what was cut from the beginning of a log for ever. For a large database the
 * number is a share of its records: so compacting it never costs more than what was written meanwhile. */
#define DELETED_MAX    100000
#define DELETED_SIZE   100 /* estimated size of a record with its key */
#define DELETED_SHARE  4
#define TIDY_BYTES_MIN (256 << 10) /* Fewer written bytes are not worth a compaction. */

struct level {
    struct replica_kv base;
    leveldb_t *db;
    leveldb_options_t *options;
    leveldb_readoptions_t *read_options;
    leveldb_writeoptions_t *write_options;
    leveldb_cache_t *cache;
    leveldb_filterpolicy_t *filter;
    const struct replica_space_reserve *reserve;
    struct leveldb_sync sync;
    struct leveldb_wipe wipe;
    struct replica_kv_leveldb_dropped dropped;
    size_t write_buffer_size;
    atomic_ulong deleted;     /* records since the last compaction */
    _Atomic uint64_t written; /* bytes since then */
    /* The code of the first write or sync that failed; 0: none did. */
    atomic_int failed;
    atomic_bool damaged; /* something that was read was damaged */
    _Atomic uint64_t
        compacted_epoch; /* Not 0: earlier snapshots may pin the tables that a compaction replaced. */
    struct leveldb_snapshots snapshots;
    struct leveldb_gaps gaps;
};

static bool starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static bool ends_with(const char *text, const char *end)
{
    size_t text_n = strlen(text), end_n = strlen(end);
    return text_n >= end_n && strcmp(text + text_n - end_n, end) == 0;
}

/* The one place where LevelDB's strings become codes; frees the string. Only what LevelDB itself says counts:
 * paths stand in the middle. */
static int convert_error(char *message)
{
    int code = REPLICA_E_IO;
    if (message == NULL)
        return 0;
    if (starts_with(message, "Corruption: ") || starts_with(message, "NotFound: ") ||
        ends_with(message, strerror(ENOENT)) || ends_with(message, EMPTY_TABLE))
        code = REPLICA_E_CORRUPT; /* a file that others name is gone, or not what was written */
    else if (starts_with(message, "IO error: lock "))
        code = REPLICA_E_BUSY;
    else if (ends_with(message, strerror(ENOSPC)) || ends_with(message, strerror(EDQUOT)) ||
             ends_with(message, strerror(EMFILE)) || ends_with(message, strerror(ENFILE)))
        code = REPLICA_E_NOSPACE;
    leveldb_free(message);
    return code;
}

/* Only the first failure is kept: it is the cause of all that follow. */
static int remember_failure(struct level *level, int code)
{
    int none = 0;
    if (code != 0)
        atomic_compare_exchange_strong(&level->failed, &none, code);
    return code;
}

static int remember_damage(struct level *level, int code)
{
    if (code == REPLICA_E_CORRUPT)
        atomic_store(&level->damaged, true);
    return code;
}

static int level_get(struct replica_kv *kv, const void *key, size_t key_n, struct replica_buffer *ret_value)
{
    struct level *level = (struct level *)kv;
    char *message = NULL;
    size_t n;
    char *value = leveldb_get(level->db, level->read_options, key, key_n, &n, &message);
    int rv = remember_damage(level, convert_error(message));
    if (rv == 0 && value == NULL)
        return REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = replica_buffer_append(ret_value, value, n);
    leveldb_free(value);
    return rv;
}

struct operations {
    leveldb_writebatch_t *batch;
    unsigned long deleted;
};

static int add_operation(void *context, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    struct operations *operations = context;
    if (value != NULL)
        leveldb_writebatch_put(operations->batch, (const char *)key, key_n, (const char *)value, n);
    else
        leveldb_writebatch_delete(operations->batch, (const char *)key, key_n);
    operations->deleted += value == NULL;
    return 0;
}

static int level_write(struct replica_kv *kv, const struct replica_kv_batch *batch)
{
    struct level *level = (struct level *)kv;
    struct operations operations = {.deleted = 0};
    char *message = NULL;
    int rv;
    rv = atomic_load(&level->failed);
    if (rv != 0)
        return rv;
    replica_space_reserve_claim(level->reserve, batch->bytes.size);
    operations.batch = leveldb_writebatch_create();
    replica_kv_batch_each(batch, add_operation, &operations);
    leveldb_snapshot_begin_write(&level->snapshots, batch);
    leveldb_gaps_begin_write(&level->gaps, batch);
    leveldb_write(level->db, level->write_options, operations.batch, &message);
    leveldb_gaps_end_write(&level->gaps, message != NULL);
    leveldb_snapshot_end_write(&level->snapshots);
    leveldb_writebatch_destroy(operations.batch);
    atomic_fetch_add(&level->deleted, operations.deleted);
    atomic_fetch_add(&level->written, batch->bytes.size);
    return remember_failure(level, remember_damage(level, convert_error(message)));
}

static int level_sync(struct replica_kv *kv)
{
    struct level *level = (struct level *)kv;
    const int rv = atomic_load(&level->failed);
    if (rv != 0)
        return rv;
    replica_space_reserve_claim(level->reserve, 0); /* Some file systems allocate blocks only now. */
    return remember_failure(level, remember_damage(level, leveldb_sync_all(&level->sync)));
}

int replica_kv_leveldb_sync_readable(struct replica_kv *kv)
{
    return leveldb_sync_all(&((struct level *)kv)->sync);
}

static uint64_t size_of_all(const struct level *level)
{
    const char *start[] = {""}, *limit[] = {"\xff\xff"};
    const size_t start_n[] = {0}, limit_n[] = {2};
    uint64_t size;
    leveldb_approximate_sizes(level->db, 1, start, start_n, limit, limit_n, &size);
    return size;
}

/* LevelDB deletes obsolete tables only after a compaction, for which an empty range is enough. */
static void delete_unpinned_tables(struct level *level)
{
    const uint64_t epoch = atomic_load(&level->compacted_epoch);
    if (epoch == 0 || leveldb_snapshot_exists_before(&level->snapshots, epoch))
        return;
    atomic_store(&level->compacted_epoch, 0);
    leveldb_compact_range(level->db, "", 0, "", 0);
}

static void compact_all(struct level *level)
{
    atomic_store(&level->deleted, 0);
    atomic_store(&level->written, 0);
    leveldb_compact_range(level->db, NULL, 0, NULL, 0);
    atomic_store(&level->compacted_epoch, leveldb_snapshot_begin_epoch(&level->snapshots));
}

static void level_compact(struct replica_kv *kv)
{
    struct level *level = (struct level *)kv;
    unsigned long deleted = atomic_load(&level->deleted);
    if (atomic_load(&level->failed) != 0)
        return;
    delete_unpinned_tables(level);
    if (deleted >= DELETED_MAX && deleted * DELETED_SIZE >= size_of_all(level) / DELETED_SHARE)
        compact_all(level);
}

static int level_cursor_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    struct level *level = (struct level *)kv;
    struct leveldb_cursor *cursor = malloc(sizeof *cursor);
    if (cursor == NULL)
        return REPLICA_E_NOMEM;
    leveldb_cursor_init(cursor, level->db, level->read_options, &level->gaps);
    cursor->base.kv = kv;
    *ret_cursor = &cursor->base;
    return 0;
}

static int level_cursor_error(struct replica_kv_cursor *cursor)
{
    char *message = NULL;
    leveldb_iter_get_error(((struct leveldb_cursor *)cursor)->iterator, &message);
    return remember_damage((struct level *)cursor->kv, convert_error(message));
}

static int level_cursor_close(struct replica_kv_cursor *cursor)
{
    const int rv = level_cursor_error(cursor);
    leveldb_cursor_close((struct leveldb_cursor *)cursor);
    free(cursor);
    return rv;
}

static int level_snapshot(struct replica_kv *kv, struct replica_kv **ret_snapshot)
{
    return leveldb_snapshot_new(&((struct level *)kv)->snapshots, ret_snapshot);
}

static void level_destroy(struct replica_kv *kv)
{
    struct level *level = (struct level *)kv;
    if (level->db != NULL)
        leveldb_close(level->db);
    leveldb_sync_close(&level->sync);
    leveldb_snapshot_close(&level->snapshots);
    leveldb_gaps_close(&level->gaps);
    if (level->options != NULL)
        leveldb_options_destroy(level->options);
    if (level->read_options != NULL)
        leveldb_readoptions_destroy(level->read_options);
    if (level->write_options != NULL)
        leveldb_writeoptions_destroy(level->write_options);
    if (level->cache != NULL)
        leveldb_cache_destroy(level->cache);
    if (level->filter != NULL)
        leveldb_filterpolicy_destroy(level->filter);
    free(level);
}

static const struct replica_kv_ops level_ops = {
    .get = level_get,
    .write = level_write,
    .sync = level_sync,
    .cursor_open = level_cursor_open,
    .cursor_seek = leveldb_cursor_seek,
    .cursor_next = leveldb_cursor_next,
    .cursor_valid = leveldb_cursor_valid,
    .cursor_key = leveldb_cursor_key,
    .cursor_value = leveldb_cursor_value,
    .cursor_close = level_cursor_close,
    .compact = level_compact,
    .snapshot = level_snapshot,
    .destroy = level_destroy,
};

static void set_options(struct level *level, const struct replica_kv_leveldb_options *options)
{
    level->options = leveldb_options_create();
    level->read_options = leveldb_readoptions_create();
    level->write_options = leveldb_writeoptions_create();
    level->cache = leveldb_cache_create_lru(options->cache_size);
    level->filter = leveldb_filterpolicy_create_bloom(BLOOM_BITS);
    leveldb_options_set_create_if_missing(level->options, 1);
    leveldb_options_set_paranoid_checks(level->options, 1);
    leveldb_options_set_write_buffer_size(level->options, options->write_buffer_size);
    leveldb_options_set_max_open_files(level->options, options->open_files_max);
    leveldb_options_set_cache(level->options, level->cache);
    leveldb_options_set_filter_policy(level->options, level->filter);
    if (options->short_lived)
        leveldb_options_set_compression(level->options, leveldb_no_compression);
    leveldb_readoptions_set_verify_checksums(level->read_options, 1);
    leveldb_writeoptions_set_sync(level->write_options, 0);
}

/* Opens the database with what a loss of power has torn left out: LevelDB would call it damage. */
static int open_mended(struct level *level, const char *path)
{
    const int directory = level->sync.directory;
    struct leveldb_manifest manifest;
    char *message = NULL;
    int rv = leveldb_manifest_check(directory, &manifest);
    assert(level->db == NULL);
    if (rv == 0 && manifest.log != 0)
        rv = leveldb_tail_mend(&level->sync, &manifest, &level->dropped);
    if (rv == 0)
        rv = leveldb_manifest_shorten(directory, &manifest);
    if (rv != 0)
        return rv;
    level->db = leveldb_open(level->options, path, &message);
    rv = convert_error(message);
    leveldb_manifest_settle(directory, &manifest, rv == 0);
    return rv;
}

/* Opening can start a compaction, so the split keys are looked up before anything that waits for the disk. */
static int find_splits(struct level *level, struct replica_kv_batch *repairs)
{
    char *tables = leveldb_property_value(level->db, "leveldb.sstables");
    const int rv = leveldb_split_find(&level->base, tables, repairs);
    leveldb_free(tables);
    return rv;
}

static int open_database(struct level *level, const char *path)
{
    struct leveldb_manifest manifest;
    struct replica_kv_batch repairs = {0};
    int rv;
    if (mkdir(path, 0755) != 0 && errno != EEXIST)
        return replica_error_of_errno(errno);
    rv = leveldb_sync_claim(&level->sync, path);
    if (rv == 0)
        rv = open_mended(level, path);
    if (rv == 0)
        rv = find_splits(level, &repairs);
    if (rv == 0)
        rv = leveldb_manifest_check(level->sync.directory, &manifest); /* the new one */
    if (rv == 0)
        rv = leveldb_sync_begin(&level->sync, manifest.number);
    if (rv == 0)
        rv = replica_kv_write(&level->base, &repairs);
    if (rv == 0 && repairs.count > 0)
        rv = level_sync(&level->base);
    replica_kv_batch_close(&repairs);
    return rv;
}

static void explain(int code, const char *path, char **ret_message)
{
    const char *what =
        code == REPLICA_E_BUSY      ? "is in use by another process; stop that node or choose another --data"
        : code == REPLICA_E_CORRUPT ? "is damaged; see docs/guides/damage.md, \"A damaged store\""
        : code == REPLICA_E_NOSPACE ? "cannot be opened: no space left on the device"
                                    : "cannot be opened";
    if (ret_message != NULL && asprintf(ret_message, "the database %s %s", path, what) < 0)
        *ret_message = NULL;
}

int replica_kv_leveldb_open(const struct replica_kv_leveldb_options *options, struct replica_kv **ret_kv,
                            char **ret_message)
{
    struct level *level = calloc(1, sizeof *level);
    int rv;
    if (level == NULL)
        return REPLICA_E_NOMEM;
    level->base.ops = &level_ops;
    level->reserve = options->reserve;
    level->write_buffer_size = options->write_buffer_size;
    leveldb_sync_init(&level->sync);
    leveldb_gaps_init(&level->gaps);
    leveldb_snapshot_init(&level->snapshots, &level->base, level_cursor_error);
    set_options(level, options);
    rv = open_database(level, options->path);
    if (rv != 0) {
        explain(rv, options->path, ret_message);
        level_destroy(&level->base);
        return rv;
    }
    *ret_kv = &level->base;
    return 0;
}

/* The kv must be of this back end, and no snapshot. */
static struct level *level_of(const struct replica_kv *kv)
{
    assert(kv->ops == &level_ops);
    return (struct level *)kv;
}

uint64_t replica_kv_leveldb_memory(const struct replica_kv *kv)
{
    char *value = leveldb_property_value(level_of(kv)->db, "leveldb.approximate-memory-usage");
    uint64_t bytes = value == NULL ? 0 : strtoull(value, NULL, 10);
    leveldb_free(value);
    return bytes;
}

void replica_kv_leveldb_tidy(struct replica_kv *kv)
{
    struct level *level = level_of(kv);
    const struct replica_space_reserve *reserve = level->reserve;
    const uint64_t written = atomic_load(&level->written), size = size_of_all(level);
    if (atomic_load(&level->failed) != 0 || written < TIDY_BYTES_MIN || written < size / DELETED_SHARE ||
        size > level->write_buffer_size)
        return;
    /* A compaction that runs out of space fails the database. It writes the memtable, and then merges it. */
    if (reserve == NULL ||
        reserve->available(reserve->context) >= reserve->size + 4 * level->write_buffer_size)
        compact_all(level);
}

bool replica_kv_leveldb_is_damaged(const struct replica_kv *kv)
{
    return atomic_load(&level_of(kv)->damaged);
}

const struct replica_kv_leveldb_dropped *replica_kv_leveldb_dropped(const struct replica_kv *kv)
{
    return &level_of(kv)->dropped;
}

void replica_kv_leveldb_begin_wipe(struct replica_kv *kv)
{
    level_of(kv)->wipe = (struct leveldb_wipe){0};
}

int replica_kv_leveldb_continue_wipe(struct replica_kv *kv)
{
    struct level *level = level_of(kv);
    return leveldb_wipe_continue(&level->wipe, &level->snapshots, level->db, level->sync.directory);
}
