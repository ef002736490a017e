#include "io/kv/leveldb_snapshot.h"

#include "replica/error.h"
#include "replica/ids.h"
#include "replica/table.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#define PINS 4 /* A comparison of two trees moves four cursors in turn. */
#define OWNER_STRIPES                                                                                        \
    (LEVELDB_STRIPES / 256) /* for each tag, so that one kind of record cannot fill them all */

struct pin {
    pthread_mutex_t lock; /* protects the next two */
    struct replica_kv_cursor *cursor;
    uint64_t moves;
    atomic_uint users;
};

struct snapshot {
    struct replica_kv base;
    struct leveldb_snapshots *all;
    struct replica_link link;
    size_t references; /* Callers in the same epoch share a snapshot. */
    uint64_t epoch;
    struct pin pins[PINS];
};

/* It copies its record, because another cursor may move the pin. */
struct shared_cursor {
    struct replica_kv_cursor base;
    struct pin *pin;
    uint64_t moves;               /* of the pin, after this cursor moved it */
    struct replica_buffer record; /* the key, and then the value */
    size_t key_n;
    bool is_valid;
    int error;
};

/* Writes */

static _Atomic uint64_t *key_stripe(struct leveldb_snapshots *all, const uint8_t *key, size_t n)
{
    return &all->by_key[replica_table_hash(0, key, n) % LEVELDB_STRIPES];
}

static _Atomic uint64_t *owner_stripe(struct leveldb_snapshots *all, const uint8_t *key, size_t n)
{
    const size_t tag = n > 0 ? key[0] : 0, head = n > REPLICA_ID_SIZE ? 1 + REPLICA_ID_SIZE : n;
    return &all->by_owner[tag * OWNER_STRIPES + replica_table_hash(0, key, head) % OWNER_STRIPES];
}

/* LevelDB's own lock makes these stores visible to every reader that sees the write. */
static int stamp_key(void *context, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    struct leveldb_snapshots *all = context;
    const uint64_t epoch = atomic_load(&all->epoch);
    (void)value;
    (void)n;
    atomic_store_explicit(key_stripe(all, key, key_n), epoch, memory_order_relaxed);
    atomic_store_explicit(owner_stripe(all, key, key_n), epoch, memory_order_relaxed);
    return 0;
}

void leveldb_snapshot_begin_write(struct leveldb_snapshots *all, const struct replica_kv_batch *batch)
{
    pthread_mutex_lock(&all->write_lock);
    if (leveldb_snapshot_exists_before(all, atomic_fetch_add(&all->epoch, 1) + 1))
        replica_kv_batch_each(batch, stamp_key, all);
}

void leveldb_snapshot_end_write(struct leveldb_snapshots *all)
{
    pthread_mutex_unlock(&all->write_lock);
}

uint64_t leveldb_snapshot_begin_epoch(struct leveldb_snapshots *all)
{
    pthread_mutex_lock(&all->write_lock);
    const uint64_t epoch = atomic_fetch_add(&all->epoch, 1) + 1;
    pthread_mutex_unlock(&all->write_lock);
    return epoch;
}

bool leveldb_snapshot_exists_before(struct leveldb_snapshots *all, uint64_t epoch)
{
    pthread_mutex_lock(&all->list_lock);
    const struct snapshot *oldest = REPLICA_ITEM(all->open.first, struct snapshot, link);
    const bool exists = oldest != NULL && oldest->epoch < epoch;
    pthread_mutex_unlock(&all->list_lock);
    return exists;
}

/* Cursors on pins. They are used only after the snapshot's epoch, so no new caller inherits a pin that has failed. */

static int open_shared(struct snapshot *snapshot, struct replica_kv_cursor **ret_cursor)
{
    struct shared_cursor *cursor = calloc(1, sizeof *cursor);
    if (cursor == NULL)
        return REPLICA_E_NOMEM;
    cursor->base.kv = &snapshot->base;
    cursor->pin = &snapshot->pins[0];
    for (size_t i = 1; i < PINS; i++)
        if (atomic_load(&snapshot->pins[i].users) < atomic_load(&cursor->pin->users))
            cursor->pin = &snapshot->pins[i];
    atomic_fetch_add(&cursor->pin->users, 1);
    *ret_cursor = &cursor->base;
    return 0;
}

/* The pin is locked, and has just been moved. */
static void copy_record(struct shared_cursor *cursor)
{
    const uint8_t *key, *value;
    size_t n;
    cursor->moves = ++cursor->pin->moves;
    cursor->is_valid = false;
    if (cursor->error != 0 || !replica_kv_cursor_valid(cursor->pin->cursor))
        return;
    replica_kv_cursor_key(cursor->pin->cursor, &key, &cursor->key_n);
    replica_kv_cursor_value(cursor->pin->cursor, &value, &n);
    replica_buffer_clear(&cursor->record);
    replica_buffer_append(&cursor->record, key, cursor->key_n);
    replica_buffer_append(&cursor->record, value, n);
    cursor->error = cursor->record.failed ? REPLICA_E_NOMEM : 0;
    cursor->is_valid = cursor->error == 0;
}

static void shared_seek(struct replica_kv_cursor *base, const void *key, size_t n)
{
    struct shared_cursor *cursor = (struct shared_cursor *)base;
    pthread_mutex_lock(&cursor->pin->lock);
    replica_kv_cursor_seek(cursor->pin->cursor, key, n);
    copy_record(cursor);
    pthread_mutex_unlock(&cursor->pin->lock);
}

static void shared_next(struct replica_kv_cursor *base)
{
    struct shared_cursor *cursor = (struct shared_cursor *)base;
    struct pin *pin = cursor->pin;
    pthread_mutex_lock(&pin->lock);
    if (pin->moves != cursor->moves)
        replica_kv_cursor_seek(pin->cursor, cursor->record.data, cursor->key_n);
    if (replica_kv_cursor_valid(pin->cursor)) /* A read error can hide the record. */
        replica_kv_cursor_next(pin->cursor);
    copy_record(cursor);
    pthread_mutex_unlock(&pin->lock);
}

static bool shared_valid(const struct replica_kv_cursor *base)
{
    return ((const struct shared_cursor *)base)->is_valid;
}

static void shared_key(const struct replica_kv_cursor *base, const uint8_t **ret_key, size_t *ret_n)
{
    const struct shared_cursor *cursor = (const struct shared_cursor *)base;
    *ret_key = cursor->record.data;
    *ret_n = cursor->key_n;
}

static void shared_value(const struct replica_kv_cursor *base, const uint8_t **ret_value, size_t *ret_n)
{
    const struct shared_cursor *cursor = (const struct shared_cursor *)base;
    *ret_value = cursor->record.data + cursor->key_n;
    *ret_n = cursor->record.size - cursor->key_n;
}

static int shared_close(struct replica_kv_cursor *base)
{
    struct shared_cursor *cursor = (struct shared_cursor *)base;
    const struct snapshot *snapshot = (struct snapshot *)base->kv;
    pthread_mutex_lock(&cursor->pin->lock);
    const int rv = cursor->error != 0 ? cursor->error : snapshot->all->cursor_error(cursor->pin->cursor);
    pthread_mutex_unlock(&cursor->pin->lock);
    atomic_fetch_sub(&cursor->pin->users, 1);
    replica_buffer_close(&cursor->record);
    free(cursor);
    return rv;
}

/* Reads. A write may begin at any moment, so a live read is validated afterwards. */

static int get_pinned(struct snapshot *snapshot, const void *key, size_t key_n,
                      struct replica_buffer *ret_value)
{
    struct replica_kv_cursor *cursor;
    const uint8_t *found;
    size_t n;
    const int rv = open_shared(snapshot, &cursor);
    replica_buffer_clear(ret_value);
    if (rv != 0)
        return rv;
    shared_seek(cursor, key, key_n);
    if (!replica_kv_cursor_within(cursor, key, key_n, 0, &found, &n) || n != key_n)
        return replica_kv_cursor_end(&cursor, REPLICA_E_NOTFOUND);
    shared_value(cursor, &found, &n);
    return replica_kv_cursor_end(&cursor, replica_buffer_append(ret_value, found, n));
}

static int snapshot_get(struct replica_kv *kv, const void *key, size_t n, struct replica_buffer *ret_value)
{
    struct snapshot *snapshot = (struct snapshot *)kv;
    const int rv = replica_kv_get(snapshot->all->live, key, n, ret_value);
    if (atomic_load(owner_stripe(snapshot->all, key, n)) <= snapshot->epoch ||
        atomic_load(key_stripe(snapshot->all, key, n)) <= snapshot->epoch)
        return rv;
    return get_pinned(snapshot, key, n, ret_value);
}

static bool is_current(const struct snapshot *snapshot)
{
    return atomic_load(&snapshot->all->epoch) == snapshot->epoch;
}

static int snapshot_cursor_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    struct snapshot *snapshot = (struct snapshot *)kv;
    if (is_current(snapshot)) {
        const int rv = replica_kv_cursor_open(snapshot->all->live, ret_cursor);
        if (rv != 0 || is_current(snapshot))
            return rv;
        (void)replica_kv_cursor_close(ret_cursor);
    }
    return open_shared(snapshot, ret_cursor);
}

static int snapshot_write(struct replica_kv *kv, const struct replica_kv_batch *batch)
{
    (void)kv;
    (void)batch;
    return REPLICA_E_READONLY;
}

static int snapshot_sync(struct replica_kv *kv)
{
    (void)kv;
    return REPLICA_E_READONLY;
}

/* Lifetime */

static void free_snapshot(struct snapshot *snapshot)
{
    for (struct pin *pin = snapshot->pins; pin < snapshot->pins + PINS && pin->cursor != NULL; pin++) {
        assert(atomic_load(&pin->users) == 0);
        (void)replica_kv_cursor_close(&pin->cursor);
        pthread_mutex_destroy(&pin->lock);
    }
    free(snapshot);
}

/* The pins are closed under the lock, because a wipe takes a snapshot that has left the list to pin nothing. */
static void snapshot_destroy(struct replica_kv *kv)
{
    struct snapshot *snapshot = (struct snapshot *)kv;
    struct leveldb_snapshots *all = snapshot->all;
    pthread_mutex_lock(&all->list_lock);
    assert(snapshot->references > 0);
    if (--snapshot->references == 0) {
        replica_list_remove(&all->open, &snapshot->link);
        free_snapshot(snapshot);
    }
    pthread_mutex_unlock(&all->list_lock);
}

static const struct replica_kv_ops snapshot_ops = {
    .get = snapshot_get,
    .write = snapshot_write,
    .sync = snapshot_sync,
    .cursor_open = snapshot_cursor_open,
    .cursor_seek = shared_seek,
    .cursor_next = shared_next,
    .cursor_valid = shared_valid,
    .cursor_key = shared_key,
    .cursor_value = shared_value,
    .cursor_close = shared_close,
    .destroy = snapshot_destroy,
};

/* Both locks are held. Returns NULL without memory. */
static struct snapshot *add_snapshot(struct leveldb_snapshots *all)
{
    struct snapshot *snapshot = malloc(sizeof *snapshot);
    if (snapshot == NULL)
        return NULL;
    *snapshot = (struct snapshot){.base.ops = &snapshot_ops, .all = all, .epoch = atomic_load(&all->epoch)};
    for (struct pin *pin = snapshot->pins; pin < snapshot->pins + PINS; pin++) {
        if (replica_kv_cursor_open(all->live, &pin->cursor) != 0) {
            free_snapshot(snapshot);
            return NULL;
        }
        pthread_mutex_init(&pin->lock, NULL);
    }
    replica_list_append(&all->open, &snapshot->link);
    return snapshot;
}

int leveldb_snapshot_new(struct leveldb_snapshots *all, struct replica_kv **ret_snapshot)
{
    pthread_mutex_lock(&all->write_lock);
    pthread_mutex_lock(&all->list_lock);
    struct snapshot *snapshot = REPLICA_ITEM(replica_list_last(&all->open), struct snapshot, link);
    if (snapshot == NULL || !is_current(snapshot))
        snapshot = add_snapshot(all);
    if (snapshot != NULL) {
        snapshot->references++;
        *ret_snapshot = &snapshot->base;
    }
    pthread_mutex_unlock(&all->list_lock);
    pthread_mutex_unlock(&all->write_lock);
    return snapshot == NULL ? REPLICA_E_NOMEM : 0;
}

void leveldb_snapshot_init(struct leveldb_snapshots *all, struct replica_kv *live,
                           leveldb_cursor_error_fn *cursor_error)
{
    all->live = live;
    all->cursor_error = cursor_error;
    pthread_mutex_init(&all->write_lock, NULL);
    pthread_mutex_init(&all->list_lock, NULL);
}

void leveldb_snapshot_close(struct leveldb_snapshots *all)
{
    assert(all->open.n == 0);
    pthread_mutex_destroy(&all->write_lock);
    pthread_mutex_destroy(&all->list_lock);
}
