/* Adds a slice to a partial layer: one pass checks all records, and a second one writes them. */
#include "metadata/partial/partial.h"

#include <string.h>

struct adding {
    const struct replica_partial *layer;
    const struct replica_slice *slice;
    struct replica_kv *kv;
    struct replica_kv_batch *log; /* NULL in the first pass */
    struct replica_slice_key key;
    struct cut_item item, object;
    struct replica_buffer found;
};

/* Appends the place to the key. A record is never replaced, because a purge may have erased it, and because its reference
 * would stay behind. Errors: EXISTS. */
static int put_record(struct adding *adding, struct map_key *key, const void *value, size_t n)
{
    struct map_key stored;
    map_key_append_inverted(key, 0);
    layer_key(&adding->layer->id, "c", adding->key.bytes[0] == REPLICA_SLICE_CATALOG, &stored);
    map_key_append(&stored, key->bytes, key->size);
    const int rv = replica_kv_get(adding->kv, stored.bytes, stored.size, &adding->found);
    if (rv != REPLICA_E_NOTFOUND)
        return rv == 0 ? REPLICA_E_EXISTS : rv;
    replica_kv_batch_put(adding->log, stored.bytes, stored.size, value, n);
    return 0;
}

static int put_version(struct adding *adding, const struct cut_item *item)
{
    struct map_key key, reference;
    map_key_start(&key, 'e', &adding->layer->volume);
    map_key_append(&key, item->target.bytes, item->target.size);
    const int rv = put_record(adding, &key, item->version.bytes.data, item->version.bytes.size);
    if (rv == 0 && adding->key.bytes[0] == REPLICA_SLICE_NAMES &&
        layer_reference_key(&adding->layer->id, key.bytes, key.size, &item->version, &reference))
        replica_kv_batch_put(adding->log, reference.bytes, reference.size, "", 0);
    return rv;
}

/* The layer may lack the other names of the object, so their number gets a record of its own. */
static int put_link(struct adding *adding, const struct slice_record *record)
{
    struct map_key count, name;
    uint8_t links[8];
    map_key_start(&count, 'n', &adding->layer->volume);
    map_key_append(&count, adding->object.name.object.bytes, REPLICA_ID_SIZE);
    map_key_set(&name, count.bytes, count.size);
    map_key_append(&name, record->key, record->key_n);
    replica_u64_encode(record->links, links);
    int rv = put_record(adding, &name, "\x01", 1);
    if (rv == 0)
        rv = put_record(adding, &count, links, sizeof links);
    return rv != 0 ? rv : put_version(adding, &adding->object);
}

static int put_time(struct adding *adding, struct replica_path dir, struct replica_directory_time time)
{
    struct replica_buffer value = {0};
    struct map_key key;

    if (time.order == 0)
        return 0;

    map_time_key(&adding->layer->volume, dir, MAP_TIME_OF_ENTRY, &key);
    REPLICA_ENCODE(&value, replica_op_code_time, &time);
    const int rv = value.failed ? REPLICA_E_NOMEM : put_record(adding, &key, value.data, value.size);
    replica_buffer_close(&value);
    return rv == REPLICA_E_EXISTS ? 0 : rv;
}

static int add_count(struct adding *adding, const struct slice_record *record)
{
    struct map_key key;
    if (record->value_n != 8 || !replica_path_is_canonical((const char *)record->key, record->key_n))
        return REPLICA_E_MALFORMED;
    slice_key_to_map(&adding->key, &adding->layer->volume, &key);
    return adding->log == NULL ? 0 : put_record(adding, &key, record->value, record->value_n);
}

static int add_version(struct adding *adding, const struct slice_record *record)
{
    const struct cut_item *item = &adding->item;
    uint8_t object[1 + REPLICA_ID_SIZE] = {0};
    int rv = cut_part_parse(record->key, record->key_n, record->value, record->value_n, &adding->item);
    if (rv != 0)
        return rv;
    if (item->name.target != REPLICA_TARGET_PATH ||
        replica_bytes_compare(item->target.bytes, item->target.size, record->key, record->key_n) != 0 ||
        (record->object_n > 0 && (item->version.tombstone || item->version.entry.kind != REPLICA_KIND_LINK)))
        return REPLICA_E_MALFORMED;
    memcpy(object + 1, item->version.entry.object.bytes, REPLICA_ID_SIZE);
    if (record->object_n > 0)
        rv = cut_part_parse(object, sizeof object, record->object, record->object_n, &adding->object);
    if (rv != 0 || adding->log == NULL)
        return rv;
    rv = put_time(adding, (struct replica_path){"", 0}, record->root_time);
    if (rv == 0)
        rv = put_time(adding, item->name.path, record->time);
    if (rv == 0)
        rv = put_version(adding, item);
    return rv == 0 && record->object_n > 0 ? put_link(adding, record) : rv;
}

static int add_records(struct adding *adding)
{
    const struct replica_slice *slice = adding->slice;
    const uint8_t section = slice->from.bytes[0];
    struct replica_pack_reader reader = {.data = slice->records, .size = slice->records_size};
    while (reader.offset < reader.size) {
        struct slice_record record = {0};
        if (REPLICA_READ(&reader, slice_code_record, &record) != 0)
            return REPLICA_E_MALFORMED;
        slice_key_set(&adding->key, section, record.key, record.key_n);
        if (replica_slice_key_compare(&adding->key, &slice->from) < 0 ||
            replica_slice_key_compare(&adding->key, &slice->to) >= 0)
            return REPLICA_E_MALFORMED;
        const int rv =
            section == REPLICA_SLICE_COUNTS ? add_count(adding, &record) : add_version(adding, &record);
        if (rv != 0 && rv != REPLICA_E_EXISTS)
            return rv;
    }
    return 0;
}

int replica_partial_add(struct replica_kv *kv, const struct replica_partial *layer,
                        const struct replica_slice *slice, struct replica_kv_batch *log)
{
    struct adding adding = {.layer = layer, .slice = slice, .kv = kv};
    int rv = add_records(&adding);
    adding.log = log;
    if (rv == 0)
        rv = add_records(&adding);
    replica_version_close(&adding.item.version);
    replica_version_close(&adding.object.version);
    replica_buffer_close(&adding.found);
    return rv != 0 ? rv
                   : partial_put_range(kv, &layer->id, &(struct partial_range){slice->from, slice->to}, log);
}
