#include "replica/transaction.h"

#include "io/kv/kv_batch.h"
#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>

struct merged_cursor {
    struct replica_kv_cursor cursor;
    struct replica_kv_cursor *base;
    size_t visible;    /* Operations from this offset on were added after the cursor was opened. */
    uint32_t position; /* the newest visible operation on the first key that the cursor has not passed */
    /* The current record is the batch's. It is a copy, because the batch's memory moves as it grows. */
    bool is_pending;
    /* The base is still on the record that it replaces. LevelDB passes a key by reading all its old versions, and a scan often
     * ends on a key that every step writes. */
    bool hides_base;
    struct replica_buffer record;
    size_t key_n;
};

static struct replica_transaction *transaction_of(struct replica_kv *kv)
{
    return (struct replica_transaction *)kv;
}

static bool has_pending(const struct replica_transaction *transaction)
{
    return transaction->batch != NULL && transaction->batch->count > 0;
}

static int transaction_get(struct replica_kv *kv, const void *key, size_t n, struct replica_buffer *ret_value)
{
    struct replica_transaction *transaction = transaction_of(kv);
    if (!has_pending(transaction))
        return replica_kv_get(transaction->base, key, n, ret_value);
    if (kv_batch_index(transaction->batch) != 0)
        return REPLICA_E_NOMEM;
    const uint32_t position = kv_batch_seek(transaction->batch, key, n);
    if (position != KV_BATCH_END) {
        const struct kv_batch_operation found = kv_batch_at(transaction->batch, position);
        if (replica_bytes_compare(found.key, found.key_n, key, n) == 0)
            return found.value == NULL ? REPLICA_E_NOTFOUND
                                       : replica_buffer_append(ret_value, found.value, found.value_n);
    }
    return replica_kv_get(transaction->base, key, n, ret_value);
}

/* Cursors */

static int merged_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    struct replica_transaction *transaction = transaction_of(kv);
    if (!has_pending(transaction) || REPLICA_MUTANT(CURSOR_IGNORES_BATCH))
        return replica_kv_cursor_open(transaction->base, ret_cursor);
    struct merged_cursor *merged = calloc(1, sizeof *merged);
    int rv = merged == NULL ? REPLICA_E_NOMEM : kv_batch_index(transaction->batch);
    if (rv == 0)
        rv = replica_kv_cursor_open(transaction->base, &merged->base);
    if (rv != 0) {
        free(merged);
        return rv;
    }
    merged->cursor.kv = kv;
    merged->visible = transaction->batch->bytes.size;
    transaction->cursors_n++;
    *ret_cursor = &merged->cursor;
    return 0;
}

static const struct replica_kv_batch *batch_of(const struct merged_cursor *merged)
{
    return transaction_of(merged->cursor.kv)->batch;
}

static void move_to_visible(struct merged_cursor *merged, uint32_t position)
{
    while (position != KV_BATCH_END && kv_batch_at(batch_of(merged), position).offset >= merged->visible)
        position = kv_batch_next(batch_of(merged), position);
    merged->position = position;
}

/* Passes the key at the cursor's position, with all older operations on it. */
static void pass_pending_key(struct merged_cursor *merged)
{
    const struct replica_kv_batch *batch = batch_of(merged);
    const struct kv_batch_operation passed = kv_batch_at(batch, merged->position);
    uint32_t position = kv_batch_next(batch, merged->position);
    for (; position != KV_BATCH_END; position = kv_batch_next(batch, position)) {
        const struct kv_batch_operation next = kv_batch_at(batch, position);
        if (replica_bytes_compare(next.key, next.key_n, passed.key, passed.key_n) != 0)
            break;
    }
    move_to_visible(merged, position);
}

/* Makes the lower of the two sides the current record, and skips what the batch replaces or deletes. */
static void merge(struct merged_cursor *merged)
{
    merged->is_pending = false;
    while (merged->position != KV_BATCH_END && !merged->is_pending) {
        const struct kv_batch_operation pending = kv_batch_at(batch_of(merged), merged->position);
        int order = -1;
        if (replica_kv_cursor_valid(merged->base)) {
            const uint8_t *key;
            size_t n;
            replica_kv_cursor_key(merged->base, &key, &n);
            order = replica_bytes_compare(pending.key, pending.key_n, key, n);
        }
        if (order > 0)
            return;
        if (pending.value != NULL && !merged->record.failed) {
            replica_buffer_clear(&merged->record);
            replica_buffer_append(&merged->record, pending.key, pending.key_n + pending.value_n);
            merged->key_n = pending.key_n;
            merged->is_pending = true;
            merged->hides_base = order == 0;
        } else if (order == 0) {
            replica_kv_cursor_next(merged->base);
        }
        pass_pending_key(merged);
    }
}

static void merged_seek(struct replica_kv_cursor *cursor, const void *key, size_t n)
{
    struct merged_cursor *merged = (struct merged_cursor *)cursor;
    move_to_visible(merged, kv_batch_seek(batch_of(merged), key, n));
    replica_kv_cursor_seek(merged->base, key, n);
    merge(merged);
}

static void merged_next(struct replica_kv_cursor *cursor)
{
    struct merged_cursor *merged = (struct merged_cursor *)cursor;
    if (!merged->is_pending || merged->hides_base)
        replica_kv_cursor_next(merged->base);
    merge(merged);
}

static bool merged_valid(const struct replica_kv_cursor *cursor)
{
    const struct merged_cursor *merged = (const struct merged_cursor *)cursor;
    return !merged->record.failed && (merged->is_pending || replica_kv_cursor_valid(merged->base));
}

static void merged_key(const struct replica_kv_cursor *cursor, const uint8_t **ret_key, size_t *ret_n)
{
    const struct merged_cursor *merged = (const struct merged_cursor *)cursor;
    if (!merged->is_pending) {
        replica_kv_cursor_key(merged->base, ret_key, ret_n);
        return;
    }
    *ret_key = merged->record.data;
    *ret_n = merged->key_n;
}

static void merged_value(const struct replica_kv_cursor *cursor, const uint8_t **ret_value, size_t *ret_n)
{
    const struct merged_cursor *merged = (const struct merged_cursor *)cursor;
    if (!merged->is_pending) {
        replica_kv_cursor_value(merged->base, ret_value, ret_n);
        return;
    }
    *ret_value = merged->record.data + merged->key_n;
    *ret_n = merged->record.size - merged->key_n;
}

static int merged_close(struct replica_kv_cursor *cursor)
{
    struct merged_cursor *merged = (struct merged_cursor *)cursor;
    const int rv = replica_kv_cursor_end(&merged->base, merged->record.failed ? REPLICA_E_NOMEM : 0);
    transaction_of(cursor->kv)->cursors_n--;
    replica_buffer_close(&merged->record);
    free(merged);
    return rv;
}

/* What the batch has no part in */

static int transaction_write(struct replica_kv *kv, const struct replica_kv_batch *batch)
{
    return replica_kv_write(transaction_of(kv)->base, batch);
}

static int transaction_sync(struct replica_kv *kv)
{
    return replica_kv_sync(transaction_of(kv)->base);
}

static int transaction_snapshot(struct replica_kv *kv, struct replica_kv **ret_snapshot)
{
    return replica_kv_snapshot(transaction_of(kv)->base, ret_snapshot);
}

void replica_transaction_init(struct replica_transaction *transaction, struct replica_kv *base)
{
    static const struct replica_kv_ops OPS = {.get = transaction_get,
                                              .write = transaction_write,
                                              .sync = transaction_sync,
                                              .cursor_open = merged_open,
                                              .cursor_seek = merged_seek,
                                              .cursor_next = merged_next,
                                              .cursor_valid = merged_valid,
                                              .cursor_key = merged_key,
                                              .cursor_value = merged_value,
                                              .cursor_close = merged_close,
                                              .snapshot = transaction_snapshot};
    *transaction = (struct replica_transaction){.kv = {.ops = &OPS}, .base = base};
}

void replica_transaction_begin(struct replica_transaction *transaction, struct replica_kv_batch *batch)
{
    assert(transaction->batch == NULL);
    transaction->batch = batch;
}

void replica_transaction_end(struct replica_transaction *transaction)
{
    assert(transaction->cursors_n == 0);
    transaction->batch = NULL;
}

struct replica_kv *replica_transaction_base(struct replica_kv *kv)
{
    assert(kv->ops->get == transaction_get);
    return transaction_of(kv)->base;
}
