#include "replica/scan.h"

void replica_scan_seek(struct replica_scan *scan, const void *key, size_t n)
{
    if (scan->rv == 0 && scan->cursor == NULL)
        scan->rv = replica_kv_cursor_open(scan->kv, &scan->cursor);
    if (scan->rv != 0)
        return;
    replica_kv_cursor_seek(scan->cursor, key, n);
    scan->key = NULL; /* The record under the cursor has not been visited. */
}

static void start(struct replica_scan *scan)
{
    const struct replica_buffer *position = scan->position;
    const bool is_from = replica_bytes_compare(scan->from, scan->from_n, scan->prefix, scan->prefix_n) > 0;
    const void *key = is_from ? scan->from : scan->prefix;
    const size_t n = is_from ? scan->from_n : scan->prefix_n;
    if (position != NULL && replica_bytes_compare(position->data, position->size, key, n) > 0)
        replica_scan_seek(scan, position->data, position->size);
    else
        replica_scan_seek(scan, key, n);
}

bool replica_scan_next(struct replica_scan *scan)
{
    if (scan->cursor == NULL)
        start(scan);
    if (scan->rv != 0)
        return false;
    if (scan->key != NULL)
        replica_kv_cursor_next(scan->cursor);
    if (!replica_kv_cursor_within(scan->cursor, scan->prefix, scan->prefix_n, scan->rest_min, &scan->key,
                                  &scan->key_n)) {
        scan->key = NULL;
        return false;
    }
    scan->rest = scan->key + scan->prefix_n;
    scan->rest_n = scan->key_n - scan->prefix_n;
    replica_kv_cursor_value(scan->cursor, &scan->value, &scan->value_n);
    if (scan->left != NULL && *scan->left == 0) {
        scan->rv = REPLICA_E_AGAIN;
        return false;
    }
    if (scan->left != NULL)
        --*scan->left;
    if (scan->reads != NULL)
        ++*scan->reads;
    return true;
}

int replica_scan_end(struct replica_scan *scan)
{
    if (scan->rv != 0 && scan->key != NULL && scan->position != NULL) {
        replica_buffer_clear(scan->position);
        if (replica_buffer_append(scan->position, scan->key, scan->key_n) != 0)
            scan->rv = REPLICA_E_NOMEM;
    }
    scan->key = NULL;
    if (scan->cursor != NULL)
        scan->rv = replica_kv_cursor_end(&scan->cursor, scan->rv);
    return scan->rv;
}

int replica_scan_delete(struct replica_scan *scan, struct replica_kv_batch *batch)
{
    while (replica_scan_next(scan))
        replica_kv_batch_delete(batch, scan->key, scan->key_n);
    return replica_scan_end(scan);
}

int replica_scan_first(struct replica_scan *scan, void *ret_rest)
{
    if (replica_scan_next(scan))
        memcpy(ret_rest, scan->rest, scan->rest_min);
    else if (scan->rv == 0)
        scan->rv = REPLICA_E_NOTFOUND;
    return replica_scan_end(scan);
}
