/* The calls that pass through to a back end. */
#include "replica/kv.h"

#include "replica/error.h"
#include "replica/scan.h"

#include <assert.h>
#include <string.h>

int replica_kv_get(struct replica_kv *kv, const void *key, size_t key_n, struct replica_buffer *ret_value)
{
    replica_buffer_clear(ret_value);
    return kv->ops->get(kv, key, key_n, ret_value);
}

int replica_kv_write(struct replica_kv *kv, const struct replica_kv_batch *batch)
{
    if (batch->failed)
        return REPLICA_E_NOMEM;
    return batch->count == 0 ? 0 : kv->ops->write(kv, batch);
}

int replica_kv_sync(struct replica_kv *kv)
{
    return kv->ops->sync(kv);
}

void replica_kv_compact(struct replica_kv *kv)
{
    if (kv->ops->compact != NULL)
        kv->ops->compact(kv);
}

int replica_kv_cursor_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    return kv->ops->cursor_open(kv, ret_cursor);
}

void replica_kv_cursor_seek(struct replica_kv_cursor *cursor, const void *key, size_t key_n)
{
    cursor->kv->ops->cursor_seek(cursor, key, key_n);
}

void replica_kv_cursor_next(struct replica_kv_cursor *cursor)
{
    assert(replica_kv_cursor_valid(cursor));
    cursor->kv->ops->cursor_next(cursor);
}

bool replica_kv_cursor_valid(const struct replica_kv_cursor *cursor)
{
    return cursor->kv->ops->cursor_valid(cursor);
}

void replica_kv_cursor_key(const struct replica_kv_cursor *cursor, const uint8_t **ret_key, size_t *ret_n)
{
    assert(replica_kv_cursor_valid(cursor));
    cursor->kv->ops->cursor_key(cursor, ret_key, ret_n);
}

void replica_kv_cursor_value(const struct replica_kv_cursor *cursor, const uint8_t **ret_value, size_t *ret_n)
{
    assert(replica_kv_cursor_valid(cursor));
    cursor->kv->ops->cursor_value(cursor, ret_value, ret_n);
}

int replica_kv_cursor_close(struct replica_kv_cursor **cursor)
{
    int rv = (*cursor)->kv->ops->cursor_close(*cursor);
    *cursor = NULL;
    return rv;
}

int replica_kv_cursor_end(struct replica_kv_cursor **cursor, int rv)
{
    int closed = replica_kv_cursor_close(cursor);
    return closed != 0 ? closed : rv;
}

bool replica_kv_cursor_within(const struct replica_kv_cursor *cursor, const void *prefix, size_t prefix_n,
                              size_t more, const uint8_t **ret_key, size_t *ret_n)
{
    if (!replica_kv_cursor_valid(cursor))
        return false;
    replica_kv_cursor_key(cursor, ret_key, ret_n);
    return *ret_n >= prefix_n + more && memcmp(*ret_key, prefix, prefix_n) == 0;
}

int replica_kv_has_prefix(struct replica_kv *kv, const void *prefix, size_t prefix_n, bool *ret_has)
{
    struct replica_scan scan = REPLICA_SCAN(kv, prefix, prefix_n);
    const bool has = replica_scan_next(&scan);
    if (replica_scan_end(&scan) == 0)
        *ret_has = has;
    return scan.rv;
}

int replica_kv_snapshot(struct replica_kv *kv, struct replica_kv **ret_snapshot)
{
    return kv->ops->snapshot == NULL ? REPLICA_E_READONLY : kv->ops->snapshot(kv, ret_snapshot);
}

void replica_kv_destroy(struct replica_kv **kv)
{
    if (*kv != NULL)
        (*kv)->ops->destroy(*kv);
    *kv = NULL;
}
