/* A partial layer as a read-only kv. A cursor stays within the section of its last seek.
 *
 * Invariant: the layer has all keys from that of the seek up to the cursor's position. Otherwise the cursor has failed for good. */
#include "metadata/partial/partial.h"

#include "replica/mutant.h"

#include <stdlib.h>

struct partial_cursor {
    struct replica_kv_cursor cursor;
    struct replica_kv_cursor *records;
    int rv;
    bool is_valid;
    uint8_t
        section; /* 0: link objects and their names, which have no ranges, because they arrive with each name */
    size_t head; /* the bytes of a stored key before the map's key */
    struct map_key sought;
    struct map_key
        reference; /* Not empty: the cursor is among references, and this is its key as the map has them. */
    struct partial_range range; /* of the last seek */
};

static const struct replica_partial_kv *kv_of(const struct partial_cursor *cursor)
{
    return (const struct replica_partial_kv *)cursor->cursor.kv;
}

/* Shown reads use only cursors. */
static int partial_get(struct replica_kv *kv, const void *key, size_t n, struct replica_buffer *ret_value)
{
    (void)kv;
    (void)key;
    (void)n;
    (void)ret_value;
    return REPLICA_E_UNAVAILABLE;
}

static int partial_cursor_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    struct partial_cursor *cursor = calloc(1, sizeof *cursor);
    const int rv = cursor == NULL
                       ? REPLICA_E_NOMEM
                       : replica_kv_cursor_open(((struct replica_partial_kv *)kv)->log, &cursor->records);
    if (rv != 0) {
        free(cursor);
        return rv;
    }
    cursor->cursor.kv = kv;
    *ret_cursor = &cursor->cursor;
    return 0;
}

static void fail_at(struct partial_cursor *cursor, const struct replica_slice_key *key)
{
    struct replica_slice_key *missed = kv_of(cursor)->missed;
    cursor->rv = REPLICA_E_UNAVAILABLE;
    if (missed != NULL && missed->size == 0)
        *missed = *key;
}

static void check_position(struct partial_cursor *cursor)
{
    const struct replica_slice_key *to = &cursor->range.to;
    const size_t head = cursor->head + PARTIAL_HEAD;
    const uint8_t *key;
    size_t n;
    cursor->is_valid = replica_kv_cursor_within(cursor->records, cursor->sought.bytes,
                                                head + (cursor->section == 0), MAP_VERSION_SIZE, &key, &n);
    if (cursor->section == 0 || to->bytes[0] > cursor->section || REPLICA_MUTANT(READ_PAST_RANGE))
        return;
    if (!cursor->is_valid ||
        replica_bytes_compare(key + head, n - head - MAP_VERSION_SIZE, to->bytes + 1, to->size - 1) >= 0)
        fail_at(cursor, to);
}

/* The references of all layers lie together, and end with their layer. */
static void find_reference(struct partial_cursor *cursor)
{
    const uint8_t *key;
    size_t n;
    while ((cursor->is_valid =
                replica_kv_cursor_within(cursor->records, cursor->sought.bytes, 1 + REPLICA_CONTENT_ID_SIZE,
                                         REPLICA_ID_SIZE, &key, &n)) &&
           (n > sizeof cursor->reference.bytes ||
            memcmp(key + n - REPLICA_ID_SIZE, &kv_of(cursor)->layer, REPLICA_ID_SIZE) != 0))
        replica_kv_cursor_next(cursor->records);
    map_key_set(&cursor->reference, "r", 1);
    if (cursor->is_valid)
        map_key_append(&cursor->reference, key + 1, n - 1);
}

static void seek_reference(struct partial_cursor *cursor, const uint8_t *key, size_t n)
{
    map_key_set(&cursor->sought, key, n);
    cursor->sought.bytes[0] = 'Z';
    replica_kv_cursor_seek(cursor->records, cursor->sought.bytes, n);
    find_reference(cursor);
}

static void enter_range(struct partial_cursor *cursor, const uint8_t *rest, size_t n)
{
    struct replica_slice_key key;
    slice_key_set(&key, cursor->section, rest, n);
    if (replica_slice_key_compare(&key, &cursor->range.from) < 0 ||
        replica_slice_key_compare(&key, &cursor->range.to) >= 0)
        cursor->rv = partial_find_range(cursor->records, &kv_of(cursor)->layer, &key, &cursor->range);
    if (cursor->rv == REPLICA_E_UNAVAILABLE)
        fail_at(cursor, &key);
}

static void partial_cursor_seek(struct replica_kv_cursor *base, const void *bytes, size_t n)
{
    struct partial_cursor *cursor = (struct partial_cursor *)base;
    const struct replica_partial_kv *kv = kv_of(cursor);
    const size_t n_max = sizeof cursor->sought.bytes - PARTIAL_HEAD - 1;
    const uint8_t *key = bytes;
    cursor->reference.size = 0;
    if (kv->has_references && n > REPLICA_CONTENT_ID_SIZE && key[0] == 'r') {
        seek_reference(cursor, key, n);
        return;
    }
    if (n <= PARTIAL_HEAD || (key[0] != 'd' && key[0] != 'e' && key[0] != 'n' && key[0] != 't'))
        cursor->rv = REPLICA_E_UNAVAILABLE; /* No layer has the other records of a map. */
    if (cursor->rv != 0)
        return;
    /* Link objects and times come with the names that lead to them, and have no ranges of their own. */
    cursor->section = key[0] == 'n' || key[0] == 't' || (key[0] == 'e' && key[PARTIAL_HEAD] == 0) ? 0
                      : kv->is_catalog ? REPLICA_SLICE_CATALOG
                                       : key[0];
    if (cursor->section != 0)
        enter_range(cursor, key + PARTIAL_HEAD, n - PARTIAL_HEAD);
    if (cursor->rv != 0)
        return;
    layer_key(&kv->layer, "c", kv->is_catalog, &cursor->sought);
    cursor->head = cursor->sought.size;
    map_key_append(&cursor->sought, key, n < n_max ? n : n_max);
    replica_kv_cursor_seek(cursor->records, cursor->sought.bytes, cursor->sought.size);
    check_position(cursor);
}

static void partial_cursor_next(struct replica_kv_cursor *base)
{
    struct partial_cursor *cursor = (struct partial_cursor *)base;
    replica_kv_cursor_next(cursor->records);
    if (cursor->reference.size > 0)
        find_reference(cursor);
    else
        check_position(cursor);
}

static bool partial_cursor_valid(const struct replica_kv_cursor *base)
{
    const struct partial_cursor *cursor = (const struct partial_cursor *)base;
    return cursor->rv == 0 && cursor->is_valid;
}

static void partial_cursor_key(const struct replica_kv_cursor *base, const uint8_t **ret_key, size_t *ret_n)
{
    const struct partial_cursor *cursor = (const struct partial_cursor *)base;
    replica_kv_cursor_key(cursor->records, ret_key, ret_n);
    *ret_key = cursor->reference.size > 0 ? cursor->reference.bytes : *ret_key + cursor->head;
    *ret_n -= cursor->reference.size > 0 ? 0 : cursor->head;
}

static void partial_cursor_value(const struct replica_kv_cursor *base, const uint8_t **ret_value,
                                 size_t *ret_n)
{
    replica_kv_cursor_value(((const struct partial_cursor *)base)->records, ret_value, ret_n);
}

static int partial_cursor_close(struct replica_kv_cursor *base)
{
    struct partial_cursor *cursor = (struct partial_cursor *)base;
    const int rv = replica_kv_cursor_end(&cursor->records, cursor->rv);
    free(cursor);
    return rv;
}

struct replica_map replica_partial_kv_map(struct replica_partial_kv *kv, struct replica_kv *log,
                                          const struct replica_id *layer, const struct replica_id *volume)
{
    static const struct replica_kv_ops OPS = {.get = partial_get,
                                              .cursor_open = partial_cursor_open,
                                              .cursor_seek = partial_cursor_seek,
                                              .cursor_next = partial_cursor_next,
                                              .cursor_valid = partial_cursor_valid,
                                              .cursor_key = partial_cursor_key,
                                              .cursor_value = partial_cursor_value,
                                              .cursor_close = partial_cursor_close};
    kv->kv.ops = &OPS;
    kv->log = log;
    kv->layer = *layer;
    return (struct replica_map){.kv = &kv->kv, .volume = *volume};
}
