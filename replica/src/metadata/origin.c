/* The root of an origin id is 20 bytes of a hash, and a marker. A file with that marker would take 2^96 attempts to find. */
#include "replica/origin.h"

#include "metadata/map/map.h"
#include "replica/condition.h"
#include "replica/merkle.h"
#include "replica/mutant.h"

#include <string.h>

#define ID_MARKER    REPLICA_CONTENTS_ORIGIN_MARKER
#define ID_MARKER_AT REPLICA_CONTENTS_ORIGIN_MARKER_AT

#define BLOB_ID_DIGITS 40

static struct replica_path path_of(const char *text)
{
    return (struct replica_path){text, strlen(text)};
}

static bool is_revision(const char *text)
{
    return text[strspn(text, "0123456789abcdef")] == '\0';
}

bool replica_origin_is_version(const char *text)
{
    for (const char *at = text; *at != '\0'; at++)
        if (*at <= ' ' || *at > '~' || *at == '"')
            return false;
    return text[0] != '\0' && strlen(text) <= REPLICA_ORIGIN_VERSION_MAX;
}

bool replica_origin_is_checksum(const char *text)
{
    const size_t n = strlen(text);

    return is_revision(text) && (n == 0 || n == BLOB_ID_DIGITS || n == REPLICA_CONTENTS_ORIGIN_CHECKSUM_MAX);
}

/* The version goes into a header of a request, and the key and the revision go into its URL. */
static bool is_valid(const struct replica_origin_object *object)
{
    const struct replica_path key = path_of(object->key);
    return replica_origin_is_version(object->version) && is_revision(object->revision) && key.size > 0 &&
           replica_path_is_canonical(key.text, key.size) && !replica_tag_has_reserved_name(key) &&
           object->size <= REPLICA_CONTENT_SIZE_MAX && replica_origin_is_checksum(object->checksum);
}

void replica_origin_code_object(struct replica_codec *c, struct replica_origin_object *object)
{
    replica_codec_begin(c);
    replica_codec_text(c, object->key, sizeof object->key);
    replica_codec_text(c, object->version, sizeof object->version);
    replica_codec_text(c, object->revision, sizeof object->revision);
    replica_codec_uint(c, &object->size, UINT64_MAX);
    if (replica_codec_is_decoding(c))
        object->checksum[0] = '\0';
    if (replica_codec_has_more(c, object->checksum[0] != '\0'))
        replica_codec_text(c, object->checksum, sizeof object->checksum);
    replica_codec_end(c);
    if (replica_codec_is_decoding(c))
        replica_codec_require(c, is_valid(object));
}

/* Ids */

struct replica_content_id replica_origin_id(const struct replica_id *volume,
                                            const struct replica_origin_object *object)
{
    const size_t head_n = REPLICA_ID_SIZE + 8, key_n = strlen(object->key) + 1;
    const size_t version_n = REPLICA_MUTANT(ORIGIN_ID_WITHOUT_VERSION) ? 0 : strlen(object->version);
    uint8_t input[REPLICA_ID_SIZE + 8 + sizeof object->key + sizeof object->version];
    struct replica_content_id id = {.length = object->size};
    struct replica_hash hash;
    memcpy(input, volume->bytes, REPLICA_ID_SIZE);
    if (REPLICA_MUTANT(ORIGIN_ID_WITHOUT_VOLUME))
        memset(input, 0, REPLICA_ID_SIZE);
    replica_u64_encode(object->size, input + REPLICA_ID_SIZE);
    memcpy(input + head_n, object->key, key_n);
    memcpy(input + head_n + key_n, object->version, version_n);
    replica_merkle_hash_bytes(input, head_n + key_n + version_n, &hash);
    memcpy(id.root, hash.bytes, ID_MARKER_AT);
    memcpy(id.root + ID_MARKER_AT, ID_MARKER, sizeof ID_MARKER);
    return id;
}

bool replica_origin_matches(const struct replica_id *volume, const struct replica_origin_object *object,
                            const struct replica_content_id *id)
{
    const struct replica_content_id expected = replica_origin_id(volume, object);
    return replica_content_id_equal(&expected, id);
}

/* Entries */

int replica_origin_entry(const struct replica_id *volume, const struct replica_origin_object *object,
                         int64_t mtime_ns, struct replica_buffer *bytes, struct replica_entry *ret_entry)
{
    struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .mode = 0644, .mtime_ns = mtime_ns};
    struct replica_buffer value = {0};
    if (!is_valid(object))
        return REPLICA_E_INVALID;
    if (object->size > 0) {
        REPLICA_ENCODE(&value, replica_origin_code_object, object);
        bytes->size = 0;
        replica_pack_array(bytes, 2);
        replica_pack_cstr(bytes, REPLICA_ORIGIN_XATTR);
        replica_pack_bin(bytes, value.data, value.size);
        entry.size = object->size;
        entry.blob.kind = REPLICA_BLOB_CONTENT;
        entry.blob.content = replica_origin_id(volume, object);
        entry.xattrs = bytes->data;
        entry.xattrs_size = bytes->size;
    }
    const int rv = value.failed || bytes->failed ? REPLICA_E_NOMEM : 0;
    replica_buffer_close(&value);
    if (rv == 0)
        *ret_entry = entry;
    return rv;
}

bool replica_origin_is_entry(const struct replica_entry *entry)
{
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT &&
           replica_contents_origin_is(&entry->blob.content);
}

bool replica_origin_is_hidden(const char *name, size_t n)
{
    return replica_bytes_compare(name, n, REPLICA_ORIGIN_XATTR, strlen(REPLICA_ORIGIN_XATTR)) == 0;
}

static int read_object(void *object, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    return replica_origin_is_hidden(name, name_n) &&
           REPLICA_DECODE(value, n, replica_origin_code_object, object) == 0;
}

bool replica_origin_object_of(const struct replica_id *volume, const struct replica_entry *entry,
                              struct replica_origin_object *ret_object)
{
    return replica_origin_is_entry(entry) && replica_entry_each_xattr(entry, read_object, ret_object) == 1 &&
           replica_origin_matches(volume, ret_object, &entry->blob.content);
}

struct search {
    const struct replica_map *map;
    const struct replica_content_id *content;
    struct replica_origin_object *object;
};

static int search_version(void *context, const struct replica_version *version)
{
    const struct search *search = context;
    return replica_content_id_equal(&version->entry.blob.content, search->content) &&
           replica_origin_object_of(&search->map->volume, &version->entry, search->object);
}

static int search_path(void *context, struct replica_path path)
{
    const struct search *search = context;
    return replica_map_history(search->map, path, search_version, context);
}

int replica_origin_find(const struct replica_map *map, const struct replica_content_id *content,
                        struct replica_origin_object *ret_object)
{
    struct replica_origin_object listed;
    const int rv = map_reference_each(map, content, search_path, &(struct search){map, content, ret_object});
    /* The id covers neither the revision nor the checksum, so the writer of a tag could have forged them. */
    if (rv > 0 && search_path(&(struct search){map, content, &listed}, path_of(ret_object->key)) > 0)
        *ret_object = listed;
    return rv > 0 ? 0 : rv == 0 ? REPLICA_E_NOTFOUND : rv;
}

/* The marker is a file whose inline data is the encoded listing. */

void replica_origin_code_listing(struct replica_codec *c, struct replica_origin_listing *listing)
{
    replica_codec_begin(c);
    replica_codec_bool(c, &listing->is_complete);
    replica_codec_uint(c, &listing->time_ms, UINT64_MAX);
    replica_codec_uint(c, &listing->skipped, UINT64_MAX);
    replica_codec_text(c, listing->revision, sizeof listing->revision);

    const bool needs_medium = listing->medium != 0 || listing->is_public;
    if (replica_codec_has_more(c, needs_medium || (!listing->is_complete && listing->complete_hlc != 0)))
        replica_codec_uint(c, &listing->complete_hlc, UINT64_MAX);
    if (replica_codec_has_more(c, needs_medium))
        replica_codec_uint(c, &listing->medium, UINT64_MAX);
    if (replica_codec_has_more(c, listing->is_public))
        replica_codec_bool(c, &listing->is_public);
    replica_codec_end(c);
    replica_codec_require(c, is_revision(listing->revision));
}

bool replica_origin_is_marker(struct replica_path path)
{
    return replica_bytes_compare(path.text, path.size, REPLICA_ORIGIN_MARKER,
                                 strlen(REPLICA_ORIGIN_MARKER)) == 0;
}

int replica_origin_listing(const struct replica_map *map, uint64_t apply_seq,
                           struct replica_origin_listing *ret_listing)
{
    const struct replica_target_name name = {.path = path_of(REPLICA_ORIGIN_MARKER)};
    struct replica_origin_listing listing = {0};
    struct replica_version version = {0};
    const struct replica_blob *blob = &version.entry.blob;
    const int rv = replica_map_get(map, &name, apply_seq, &version);
    if (rv == 0 && !version.tombstone) {
        if (REPLICA_DECODE(blob->data, blob->size, replica_origin_code_listing, &listing) != 0)
            listing = (struct replica_origin_listing){0}; /* The next refresh replaces it. */
        listing.stamp = version.stamp;
        listing.base = version.base;
        listing.apply_seq = version.apply_seq;
        if (listing.is_complete)
            listing.complete_hlc = version.stamp.hlc;
    }
    replica_version_close(&version);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    *ret_listing = listing;
    return 0;
}

int replica_origin_renew(const struct replica_map *map, uint64_t apply_seq,
                         struct replica_origin_object *object)
{
    struct replica_origin_listing listing = {0};
    struct replica_version version = {0};
    int rv = object->revision[0] != '\0' ? replica_origin_listing(map, apply_seq, &listing) : 0;
    if (!listing.is_complete)
        return rv;
    rv = replica_map_lookup(map, path_of(object->key), apply_seq, &version);
    if (rv == 0 && replica_origin_matches(&map->volume, object, &version.entry.blob.content))
        memcpy(object->revision, listing.revision, sizeof object->revision);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ? 0 : rv;
}

int replica_origin_mark(const struct replica_origin_listing *listing, struct replica_op_list *ops,
                        struct replica_buffer *conditions)
{
    const struct replica_condition unchanged = {.kind = REPLICA_MUTANT(ORIGIN_LISTINGS_INTERLEAVE)
                                                            ? REPLICA_CONDITION_ORDERED
                                                        : listing->stamp.hlc == 0 ? REPLICA_CONDITION_ABSENT
                                                                                  : REPLICA_CONDITION_VERSION,
                                                .name.path = path_of(REPLICA_ORIGIN_MARKER),
                                                .stamp = listing->stamp};
    const uint64_t byte_count = ops->byte_count;
    struct replica_buffer data = {0};
    if (!is_revision(listing->revision))
        return REPLICA_E_INVALID;
    REPLICA_ENCODE(&data, replica_origin_code_listing, listing);
    const struct replica_op op = {.path = unchanged.name.path,
                                  .base = listing->stamp,
                                  .entry = {.kind = REPLICA_KIND_FILE,
                                            .size = data.size,
                                            .blob = {.data = data.data, .size = data.size}}};
    const int rv = data.failed ? REPLICA_E_NOMEM : replica_op_list_add(ops, &op);
    ops->byte_count = byte_count; /* Users see this number, but not the marker. */
    replica_buffer_close(&data);
    return rv != 0 ? rv : replica_condition_add(conditions, &unchanged);
}
