/* Opening a store: its directory and small records, then the databases and the contents. */
#include "backends/store/store_internal.h"

#include "gossip/readers.h"
#include "platform/process/loop.h"
#include "replica/contents_files.h"
#include "replica/error.h"
#include "replica/kv_leveldb.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define GENERATION_KEY "G" /* in the log */
/* That each database may keep open; a process is given at least 1024 descriptors. */
#define DB_FILES_MAX 200

/* Memory of the databases: a memtable and one being written out each, and their caches. What is proposed,
 * minted and applied meanwhile hardly leaves the log's memtable: with half of it, merging tables took a third
 * of the time of many small commits. On a small disk it is less: opening a database writes its log files out
 * as tables, as large as these, and after a failure for want of space there must be space for that. */
#define BUFFER_LEAST ((size_t)1 << 20)
#define BUFFERS      4 /* two of each database; the reserve is as large as all of them */
static const struct replica_kv_leveldb_options LOG = {
    .cache_size = (size_t)8 << 20, .open_files_max = DB_FILES_MAX, .short_lived = true};
static const struct replica_kv_leveldb_options MAP = {.cache_size = (size_t)32 << 20,
                                                      .open_files_max = DB_FILES_MAX};

static int open_database(struct node_store *store, const char *name,
                         struct replica_kv_leveldb_options options, struct replica_kv **ret_kv,
                         char **ret_message)
{
    const size_t buffer = (size_t)node_store_reserve_size(store) / BUFFERS;
    char path[PATH_MAX];
    int rv;
    options.path = path;
    options.reserve = &store->reserve;
    options.write_buffer_size = buffer > BUFFER_LEAST ? buffer : BUFFER_LEAST;
    if ((size_t)snprintf(path, sizeof path, "%s/%s", store->path, name) >= sizeof path)
        return node_complain_once(ret_message, REPLICA_E_INVALID,
                                  "data: the path %s is too long; give a shorter one with --data",
                                  store->path);
    rv = replica_kv_leveldb_open(&options, ret_kv, ret_message);
    return rv == 0 ? 0 : node_complain_once(ret_message, rv, "data: %s: %s", path, replica_error_text(rv));
}

/* Opens the log. It is made only in a new store: a store that had one and lost it must not go on under its
 * identity with an empty log. */
static int open_log(struct node_store *store, char **ret_message)
{
    bool fresh = store->generation == 0 && !store_directory_has(store, "map") &&
                 !store_directory_has(store, "contents");
    if (!fresh && !store_directory_has(store, "log/CURRENT"))
        return node_complain_once(
            ret_message, REPLICA_E_CORRUPT,
            "data: %s has %s but no log: restore it, or start with an empty --data; " NODE_STORE_MESSAGE_HINT,
            store->path, store_directory_has(store, "contents") ? "file data" : "an identity");
    return open_database(store, "log", LOG, &store->log, ret_message);
}

/* Release 0.7 trusts the records of readers only if the key names the store's last generation (gossip/readers.h). */
static int renew_recording_key(struct node_store *store, struct replica_kv_batch *batch)
{
    static const char KEY[] = GOSSIP_READERS_RECORDING_KEY;
    struct replica_buffer value = {0};
    uint8_t next[sizeof store->generation];
    const int rv = replica_kv_get(store->log, KEY, strlen(KEY), &value);
    replica_u64_encode(store->generation + 1, next);
    if (rv == 0)
        replica_kv_batch_put(batch, KEY, strlen(KEY), next, sizeof next);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Each start writes its generation into the log and then raises it. So a log with an older one is not the log
 * that this store had last, or has lost its end. */
static int check_log(struct node_store *store, char **ret_message)
{
    struct replica_kv_batch batch;
    struct replica_buffer value;
    uint64_t known = 0;
    uint8_t next[8];
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(store->log, GENERATION_KEY, 1, &value);
    if (rv == 0 && value.size == sizeof next)
        known = replica_u64_decode(value.data);
    replica_buffer_close(&value);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return store_directory_damaged(store, "log", rv, ret_message);
    if (known < store->generation)
        return node_complain_once(
            ret_message, REPLICA_E_CORRUPT,
            "data: %s/log is older than this store (it ends before start %llu): restore it, or "
            "start with an empty --data; " NODE_STORE_MESSAGE_HINT,
            store->path, (unsigned long long)store->generation);
    replica_kv_batch_init(&batch);
    replica_u64_encode(store->generation + 1, next);
    replica_kv_batch_put(&batch, GENERATION_KEY, 1, next, sizeof next);
    rv = renew_recording_key(store, &batch);
    if (rv == 0)
        rv = replica_kv_write(store->log, &batch);
    replica_kv_batch_close(&batch);
    if (rv == 0)
        rv = replica_kv_sync(store->log);
    return rv == 0 ? 0 : store_directory_damaged(store, "log", rv, ret_message);
}

/* Out of the way, for people to look at; what it shows is in the log. The store's lock keeps others from
 * making that name meanwhile: RENAME_NOREPLACE, which not every file system knows, is not needed. */
static int set_map_aside(const struct node_store *store, char ret_name[NODE_STORE_ASIDE_TEXT])
{
    assert(store->map == NULL); /* else the database would go on writing to what was set aside */
    snprintf(ret_name, NODE_STORE_ASIDE_TEXT, "map.damaged-%llu", (unsigned long long)store->generation);
    if (store_directory_has(store, ret_name))
        return REPLICA_E_EXISTS;
    return renameat(store->directory, "map", store->directory, ret_name) == 0 ? 0 : store_record_errno();
}

static int open_map(struct node_store *store, char **ret_message)
{
    int rv = open_database(store, "map", MAP, &store->map, ret_message);
    if (rv != REPLICA_E_CORRUPT)
        return rv;
    rv = set_map_aside(store, store->aside);
    if (rv != 0)
        return rv;
    free(*ret_message);
    *ret_message = NULL;
    return open_database(store, "map", MAP, &store->map, ret_message);
}

static int open_contents(struct node_store *store, const struct node_store_options *options,
                         char **ret_message)
{
    char path[PATH_MAX];
    struct replica_contents_options files = {.log = store->log,
                                             .capacity = options->capacity,
                                             .kept_free = options->kept_free,
                                             .is_cache = options->is_cache,
                                             .reserve = &store->reserve,
                                             .on_damage = options->on_damage,
                                             .context = options->context,
                                             .now_ms = node_wall_ms /* It also advances during a suspend. */};
    int rv;
    assert(store->log != NULL); /* which has their index */
    if ((size_t)snprintf(path, sizeof path, "%s/contents", store->path) >= sizeof path)
        return node_complain_once(ret_message, REPLICA_E_INVALID,
                                  "data: the path %s is too long; give a shorter one with --data",
                                  store->path);
    rv = store_migration_run(path, store->log);
    if (rv == REPLICA_E_NOSPACE)
        return node_complain_once(
            ret_message, rv,
            "data: %s: the disk is too full to open the store or to migrate it; free some space "
            "and start the node again",
            path);
    if (rv == 0)
        rv = replica_contents_files_open(path, &files, &store->contents);
    if (rv == REPLICA_E_CORRUPT && replica_kv_leveldb_is_damaged(store->log))
        return store_directory_damaged(store, "log", rv, ret_message); /* which has the index */
    return rv == 0 ? 0 : node_complain_once(ret_message, rv, "data: %s: %s", path, replica_error_text(rv));
}

static int open_all(struct node_store *store, const struct node_store_options *options, char **ret_message)
{
    int rv = store_directory_open(store, ret_message);
    if (rv == 0)
        node_store_reserve_init(store, options->is_cache);
    if (rv == 0)
        rv = store_directory_load_identity(store, ret_message);
    if (rv == 0)
        rv = store_directory_load_generation(store, ret_message);
    if (rv == 0)
        rv = open_log(store, ret_message);
    if (rv == 0)
        rv = check_log(store, ret_message);
    if (rv == 0)
        rv = store_directory_raise_generation(store, ret_message);
    if (rv == 0)
        rv = open_map(store, ret_message);
    if (rv == 0)
        rv = open_contents(store, options, ret_message);
    if (rv == 0 && fsync(store->directory) != 0) /* the directories made just now */
        rv = node_complain_once(ret_message, store_record_errno(), "data: cannot sync %s: %s", store->path,
                                strerror(errno));
    return rv;
}

int node_store_open(const struct node_store_options *options, struct node_store **ret_store,
                    char **ret_message)
{
    struct node_store *store = calloc(1, sizeof *store);
    int rv;
    *ret_message = NULL;
    if (store == NULL)
        return REPLICA_E_NOMEM;
    store->directory = store->lock = -1;
    store->path = strdup(options->path);
    if (store->path == NULL || sodium_init() < 0)
        rv = REPLICA_E_NOMEM;
    else
        rv = open_all(store, options, ret_message);
    if (rv != 0) {
        node_store_close(&store);
        return rv;
    }
    *ret_store = store;
    return 0;
}

bool node_store_map_is_damaged(const struct node_store *store)
{
    return store->map != NULL && replica_kv_leveldb_is_damaged(store->map);
}

void node_store_close(struct node_store **store)
{
    struct node_store *gone = *store;
    char aside[NODE_STORE_ASIDE_TEXT];
    bool map_damaged;
    if (gone == NULL)
        return;
    if (gone->contents != NULL)
        replica_contents_destroy(&gone->contents);
    map_damaged = node_store_map_is_damaged(gone);
    if (gone->map != NULL)
        replica_kv_destroy(&gone->map);
    if (map_damaged)
        (void)set_map_aside(gone, aside); /* or the next start meets the damage again, and reports it */
    if (gone->log != NULL)
        replica_kv_destroy(&gone->log);
    sodium_memzero(gone->curve_secret, sizeof gone->curve_secret);
    if (gone->lock >= 0)
        close(gone->lock); /* the lock goes with it */
    if (gone->directory >= 0)
        close(gone->directory);
    free(gone->path);
    free(gone);
    *store = NULL;
}
