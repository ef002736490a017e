/* A record is a MessagePack array [magic, version, fields…], followed by the SHA-256 of that array. A reader ignores
 * further fields at the end of the array. */
#include "bucket/format/bucket_record.h"

#include "replica/catalog.h"
#include "replica/error.h"

#include <stdlib.h>

#define FORMAT_VERSION     1
#define HEADER_ITEMS       2
#define POINT_MAGIC        "remora point"
#define POINT_FIELDS       13
#define PART_ITEMS         3
#define ANNOUNCEMENT_MAGIC "remora deletion"

static void begin_record(struct replica_buffer *out, const char *magic, size_t fields_n)
{
    replica_pack_array(out, HEADER_ITEMS + fields_n);
    replica_pack_cstr(out, magic);
    replica_pack_uint(out, FORMAT_VERSION);
}

static void end_record(struct replica_buffer *out)
{
    struct replica_hash hash;
    replica_merkle_hash_bytes(out->data, out->size, &hash);
    replica_buffer_append(out, hash.bytes, sizeof hash.bytes);
}

/* Leaves the reader at the first field. */
static int open_record(const uint8_t *data, size_t n, const char *magic, size_t fields_n,
                       struct replica_pack_reader *reader)
{
    struct replica_hash hash;
    const char *text;
    size_t items, text_n;
    uint64_t version;
    if (n <= sizeof hash.bytes)
        return REPLICA_E_MISMATCH;
    n -= sizeof hash.bytes;
    replica_merkle_hash_bytes(data, n, &hash);
    if (memcmp(hash.bytes, data + n, sizeof hash.bytes) != 0)
        return REPLICA_E_MISMATCH;
    replica_pack_reader_init(reader, data, n);
    replica_pack_read_array(reader, SIZE_MAX, &items);
    replica_pack_read_str(reader, n, &text, &text_n);
    replica_pack_read_uint(reader, UINT64_MAX, &version);
    if (reader->failed || replica_bytes_compare(text, text_n, magic, strlen(magic)) != 0)
        return REPLICA_E_MALFORMED;
    if (version != FORMAT_VERSION)
        return REPLICA_E_VERSION;
    return items < HEADER_ITEMS + fields_n ? REPLICA_E_MALFORMED : 0;
}

/* Points */

void bucket_record_close_point(struct bucket_point *point)
{
    free(point->parts);
    *point = (struct bucket_point){.epoch = 0};
}

int bucket_record_copy_point(const struct bucket_point *point, struct bucket_point *ret_copy)
{
    const size_t size = (size_t)point->archive.parts_n * sizeof *point->parts;
    struct bucket_point_part *parts = size == 0 ? NULL : malloc(size);
    if (size > 0 && parts == NULL)
        return REPLICA_E_NOMEM;
    if (size > 0)
        memcpy(parts, point->parts, size);
    *ret_copy = *point;
    ret_copy->parts = parts;
    return 0;
}

struct bucket_key bucket_record_point_key(const struct bucket_point *point)
{
    return (struct bucket_key){.kind = BUCKET_KEY_POINT,
                               .epoch = point->epoch,
                               .time = point->base_hlc,
                               .value = point->archive.stamp.hlc,
                               .id = point->archive.stamp.commit};
}

struct bucket_key_text bucket_record_part_key(const struct bucket_point *point,
                                              const struct bucket_point_part *part)
{
    return bucket_key_format(&(struct bucket_key){
        .kind = BUCKET_KEY_PART, .epoch = point->epoch, .time = point->base_hlc, .id = part->id});
}

bool bucket_record_part_is_intact(const struct bucket_point_part *part, const uint8_t *data, size_t n)
{
    struct replica_hash hash;
    if (n != part->size)
        return false;
    replica_merkle_hash_bytes(data, n, &hash);
    return memcmp(hash.bytes, part->hash.bytes, sizeof hash.bytes) == 0;
}

/* Whether the record has a further field for them. */
static bool has_safeguards(const struct bucket_point *point)
{
    return (point->features & GOSSIP_FEATURE_SAFEGUARDS) != 0;
}

void bucket_record_pack_point(struct replica_buffer *out, const struct bucket_point *point)
{
    begin_record(out, POINT_MAGIC, POINT_FIELDS + has_safeguards(point));
    replica_pack_uint(out, point->epoch);
    replica_pack_uint(out, point->base_hlc);
    replica_pack_cstr(out, point->name);
    replica_pack_uint(out, point->version);
    replica_pack_uint(out, point->voters_wanted);
    replica_pack_uint(out, point->features);
    replica_pack_uint(out, point->created_ms);
    replica_pack_uint(out, point->history_ms);
    replica_pack_bool(out, point->frees_history);
    replica_archive_pack(out, &point->archive);
    replica_vector_pack(out, &point->vector);
    replica_pack_uint(out, point->base_parts_n);
    replica_pack_array(out, (size_t)point->archive.parts_n);
    for (size_t i = 0; i < point->archive.parts_n; i++) {
        replica_pack_array(out, PART_ITEMS);
        replica_pack_id(out, &point->parts[i].id);
        replica_pack_uint(out, point->parts[i].size);
        replica_pack_bin(out, point->parts[i].hash.bytes, REPLICA_HASH_SIZE);
    }
    if (has_safeguards(point))
        replica_pack_uint(out, point->safeguards);
    end_record(out);
}

static uint32_t read_u32(struct replica_pack_reader *reader)
{
    uint64_t value;
    replica_pack_read_uint(reader, UINT32_MAX, &value);
    return (uint32_t)value;
}

static int read_settings(struct replica_pack_reader *reader, struct bucket_point *point)
{
    const char *name;
    size_t n;
    replica_pack_read_str(reader, GOSSIP_VOLUME_NAME_MAX, &name, &n);
    point->version = read_u32(reader);
    point->voters_wanted = read_u32(reader);
    point->features = read_u32(reader);
    replica_pack_read_uint(reader, UINT64_MAX, &point->created_ms);
    replica_pack_read_uint(reader, UINT64_MAX, &point->history_ms);
    replica_pack_read_bool(reader, &point->frees_history);
    if (reader->failed || !gossip_volume_name_valid(name, n) || point->version < 1 || point->version > 2 ||
        point->voters_wanted > GOSSIP_VOTERS_MAX ||
        (point->history_ms > GOSSIP_HISTORY_MS_MAX && point->history_ms != GOSSIP_HISTORY_DEFAULT))
        return REPLICA_E_MALFORMED;
    memcpy(point->name, name, n);
    return 0;
}

static int read_part(struct replica_pack_reader *reader, struct bucket_point_part *part)
{
    const uint8_t *hash;
    size_t items, n;
    replica_pack_read_array(reader, PART_ITEMS, &items);
    replica_pack_read_id(reader, &part->id);
    replica_pack_read_uint(reader, REPLICA_ARCHIVE_PART_MAX, &part->size);
    replica_pack_read_bin(reader, REPLICA_HASH_SIZE, &hash, &n);
    if (reader->failed || items != PART_ITEMS || n != REPLICA_HASH_SIZE)
        return REPLICA_E_MALFORMED;
    memcpy(part->hash.bytes, hash, n);
    return 0;
}

static int read_parts(struct replica_pack_reader *reader, struct bucket_point *point)
{
    size_t n, capacity = 0;
    int rv = 0;
    replica_pack_read_uint(reader, point->archive.parts_n, &point->base_parts_n);
    replica_pack_read_array(reader, BUCKET_POINT_PARTS_MAX, &n);
    if (reader->failed || n != point->archive.parts_n)
        return REPLICA_E_MALFORMED;
    for (size_t i = 0; rv == 0 && i < n; i++) {
        rv = replica_grow(&point->parts, i, &capacity, sizeof *point->parts);
        if (rv == 0)
            rv = read_part(reader, &point->parts[i]);
    }
    return rv;
}

int bucket_record_read_point(const uint8_t *data, size_t n, struct bucket_point *ret_point)
{
    struct bucket_point point = {.epoch = 0};
    struct replica_pack_reader reader;
    int rv = open_record(data, n, POINT_MAGIC, POINT_FIELDS, &reader);
    if (rv != 0)
        return rv;
    replica_pack_read_uint(&reader, UINT64_MAX, &point.epoch);
    replica_pack_read_uint(&reader, UINT64_MAX, &point.base_hlc);
    rv = read_settings(&reader, &point);
    if (rv == 0)
        rv = replica_archive_read(&reader, &point.archive);
    if (rv == 0)
        rv = replica_vector_read(&reader, &point.vector);
    if (rv == 0)
        rv = read_parts(&reader, &point);
    if (rv == 0 && has_safeguards(&point))
        point.safeguards = read_u32(&reader);
    if (rv != 0 || reader.failed) {
        bucket_record_close_point(&point);
        return rv == REPLICA_E_NOMEM ? rv : REPLICA_E_MALFORMED;
    }
    *ret_point = point;
    return 0;
}

/* Announcements */

void bucket_record_pack_announcement(struct replica_buffer *out, const struct replica_buffer *keys)
{
    begin_record(out, ANNOUNCEMENT_MAGIC, 1);
    replica_buffer_append(out, keys->data, keys->size);
    out->failed |= keys->failed;
    end_record(out);
}

static bool parse_data_key(const char *key, size_t n, struct replica_id *ret_id)
{
    const size_t directory_n = strlen(REPLICA_CATALOG_DATA);
    char digits[2 * REPLICA_ID_SIZE + 1] = "";
    if (n != REPLICA_CATALOG_KEY_SIZE - 1 || memcmp(key, REPLICA_CATALOG_DATA, directory_n) != 0)
        return false;
    memcpy(digits, key + directory_n, n - directory_n);
    return replica_id_parse(digits, ret_id) == 0;
}

int bucket_record_read_announcement(const uint8_t *data, size_t n, struct replica_buffer *ids)
{
    struct replica_pack_reader reader;
    size_t keys_n;
    const int rv = open_record(data, n, ANNOUNCEMENT_MAGIC, 1, &reader);
    if (rv != 0)
        return rv;
    replica_pack_read_array(&reader, n, &keys_n);
    for (size_t i = 0; i < keys_n && !reader.failed; i++) {
        struct replica_id id;
        const char *key;
        size_t key_n;
        replica_pack_read_str(&reader, GOSSIP_BUCKET_KEY_MAX, &key, &key_n);
        if (parse_data_key(key, key_n, &id))
            replica_buffer_append(ids, id.bytes, sizeof id.bytes);
    }
    return reader.failed ? REPLICA_E_MALFORMED : ids->failed ? REPLICA_E_NOMEM : 0;
}
