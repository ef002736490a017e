/* A layer over the map as one read-only kv. Where both have a key, the layer's record is read. */
#include "metadata/cut/layer.h"

#include "replica/error.h"

#include <stdlib.h>

#define HEAD (1 + REPLICA_ID_SIZE) /* The layer's prefix and its view. */

struct layer_cursor {
    struct replica_kv_cursor cursor;
    struct replica_kv_cursor *upper, *lower; /* Over the log, and over the map. */
    bool has_upper, has_lower;
    int order; /* Below 0: the layer's key comes first; above 0: the map's; 0: they are equal. */
};

static const struct replica_layer *layer_of(const struct replica_kv *kv)
{
    return (const struct replica_layer *)kv;
}

/* Map keys that are too long for a layer's key are bounds of seeks. No record is that long, so their end is irrelevant. */
static void upper_key(const struct replica_kv *kv, const void *key, size_t n, struct map_key *ret_key)
{
    const size_t n_max = sizeof ret_key->bytes - HEAD;
    layer_key(&layer_of(kv)->view, key, n < n_max ? n : n_max, ret_key);
}

static int layer_get(struct replica_kv *kv, const void *key, size_t n, struct replica_buffer *ret_value)
{
    struct map_key upper;
    int rv;
    upper_key(kv, key, n, &upper);
    rv = replica_kv_get(layer_of(kv)->log, upper.bytes, upper.size, ret_value);
    return rv == REPLICA_E_NOTFOUND ? replica_kv_get(layer_of(kv)->map, key, n, ret_value) : rv;
}

static int layer_cursor_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    struct layer_cursor *both = calloc(1, sizeof *both);
    int rv = both == NULL ? REPLICA_E_NOMEM : replica_kv_cursor_open(layer_of(kv)->log, &both->upper);
    if (rv == 0 && (rv = replica_kv_cursor_open(layer_of(kv)->map, &both->lower)) != 0)
        (void)replica_kv_cursor_close(&both->upper);
    if (rv != 0) {
        free(both);
        return rv;
    }
    both->cursor.kv = kv;
    *ret_cursor = &both->cursor;
    return 0;
}

static void compare_cursors(struct layer_cursor *both)
{
    const uint8_t *upper = NULL, *lower;
    size_t upper_n = 0, lower_n;
    struct map_key prefix;
    layer_key(&layer_of(both->cursor.kv)->view, "", 0, &prefix);
    both->has_upper = replica_kv_cursor_within(both->upper, prefix.bytes, HEAD, 1, &upper, &upper_n) &&
                      upper[HEAD] != (uint8_t)LAYER_FENCE[0];
    both->has_lower = replica_kv_cursor_valid(both->lower);
    both->order = both->has_upper ? -1 : 1;
    if (both->has_upper && both->has_lower) {
        replica_kv_cursor_key(both->lower, &lower, &lower_n);
        both->order = replica_bytes_compare(upper + HEAD, upper_n - HEAD, lower, lower_n);
    }
}

static void layer_cursor_seek(struct replica_kv_cursor *cursor, const void *key, size_t n)
{
    struct layer_cursor *both = (struct layer_cursor *)cursor;
    struct map_key upper;
    upper_key(cursor->kv, key, n, &upper);
    replica_kv_cursor_seek(both->upper, upper.bytes, upper.size);
    replica_kv_cursor_seek(both->lower, key, n);
    compare_cursors(both);
}

static void layer_cursor_next(struct replica_kv_cursor *cursor)
{
    struct layer_cursor *both = (struct layer_cursor *)cursor;
    if (both->order <= 0)
        replica_kv_cursor_next(both->upper);
    if (both->order >= 0)
        replica_kv_cursor_next(both->lower);
    compare_cursors(both);
}

static bool layer_cursor_valid(const struct replica_kv_cursor *cursor)
{
    const struct layer_cursor *both = (const struct layer_cursor *)cursor;
    return both->has_upper || both->has_lower;
}

static void layer_cursor_key(const struct replica_kv_cursor *cursor, const uint8_t **ret_key, size_t *ret_n)
{
    const struct layer_cursor *both = (const struct layer_cursor *)cursor;
    const size_t skipped = both->order <= 0 ? HEAD : 0;
    replica_kv_cursor_key(both->order <= 0 ? both->upper : both->lower, ret_key, ret_n);
    *ret_key += skipped;
    *ret_n -= skipped;
}

static void layer_cursor_value(const struct replica_kv_cursor *cursor, const uint8_t **ret_value,
                               size_t *ret_n)
{
    const struct layer_cursor *both = (const struct layer_cursor *)cursor;
    replica_kv_cursor_value(both->order <= 0 ? both->upper : both->lower, ret_value, ret_n);
}

static int layer_cursor_close(struct replica_kv_cursor *cursor)
{
    struct layer_cursor *both = (struct layer_cursor *)cursor;
    const int rv = replica_kv_cursor_end(&both->upper, replica_kv_cursor_close(&both->lower));
    free(both);
    return rv;
}

void replica_layer_init(struct replica_layer *layer, struct replica_kv *log, struct replica_kv *map,
                        const struct replica_id *view)
{
    static const struct replica_kv_ops OPS = {.get = layer_get,
                                              .cursor_open = layer_cursor_open,
                                              .cursor_seek = layer_cursor_seek,
                                              .cursor_next = layer_cursor_next,
                                              .cursor_valid = layer_cursor_valid,
                                              .cursor_key = layer_cursor_key,
                                              .cursor_value = layer_cursor_value,
                                              .cursor_close = layer_cursor_close};
    *layer = (struct replica_layer){.kv = {.ops = &OPS}, .log = log, .map = map, .view = *view};
}
