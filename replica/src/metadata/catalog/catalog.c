/* Reading the catalog. */
#include "metadata/catalog/catalog.h"

#include "metadata/map/map.h"
#include "replica/coverage.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <stdio.h>

#define PATH(text) ((struct replica_path){(text), strlen(text)})

#define ID_RANDOM_BYTES 10

bool replica_catalog_has_path(struct replica_path path)
{
    return replica_path_is_below(path, PATH(REPLICA_CATALOG_HOME));
}

struct replica_id replica_catalog_object_id(const struct replica_id *random, uint64_t wall_ms)
{
    struct replica_id id;
    replica_u64_encode(wall_ms, id.bytes + REPLICA_ID_SIZE - 8);
    memcpy(id.bytes, random->bytes, ID_RANDOM_BYTES);
    return id;
}

uint64_t replica_catalog_object_ms(const struct replica_id *object)
{
    return replica_u64_decode(object->bytes + REPLICA_ID_SIZE - 8) & (((uint64_t)1 << 48) - 1);
}

struct replica_id replica_catalog_content_id(const struct replica_content_id *content)
{
    struct replica_id random;
    memcpy(random.bytes, content->root, sizeof random.bytes);
    replica_u64_encode(replica_u64_decode(content->root) ^ content->length, random.bytes);
    return replica_catalog_object_id(&random, 0 /* No object is issued at that time. */);
}

void replica_catalog_object_key(const struct replica_id *object, char ret_key[REPLICA_CATALOG_KEY_SIZE])
{
    memcpy(ret_key, REPLICA_CATALOG_DATA, sizeof REPLICA_CATALOG_DATA);
    replica_id_format(object, ret_key + sizeof REPLICA_CATALOG_DATA - 1);
}

struct replica_object_range replica_catalog_part(const struct replica_location *location, uint32_t i)
{
    const struct replica_extent *extent = &location->extent;
    if (i < extent->prefix.n)
        return extent->prefix.parts[i];
    return (struct replica_object_range){location->object, (uint32_t)extent->offset,
                                         (uint32_t)replica_extent_size(extent)};
}

/* Values */

void replica_catalog_code_location(struct replica_codec *c, struct replica_location *location)
{
    if (replica_codec_is_decoding(c))
        *location = (struct replica_location){0};
    replica_codec_begin(c);
    extent_code(c, &location->extent);
    replica_codec_id(c, &location->object);
    replica_codec_uint(c, &location->extent.offset, UINT32_MAX);
    replica_codec_id(c, &location->claimant);
    extent_code_prefix(c, &location->extent.prefix);
    replica_codec_require(c, replica_extent_is_sound(&location->extent));
    replica_codec_end_exact(c);
}

void catalog_code_object(struct replica_codec *c, struct replica_object *object)
{
    replica_codec_begin_up_to(c, SIZE_MAX);
    replica_codec_uint(c, &object->size, REPLICA_OBJECT_INDEX_MAX + REPLICA_OBJECT_DATA_MAX);
    replica_codec_uint(c, &object->index_size, REPLICA_OBJECT_INDEX_MAX);
    replica_codec_require(c, object->index_size <= object->size);
    replica_codec_end(c);
}

int replica_catalog_read_location(struct replica_pack_reader *reader, struct replica_location *ret_location)
{
    return REPLICA_READ(reader, replica_catalog_code_location, ret_location);
}

/* The reader is empty unless the entry is a small file. */
static struct replica_pack_reader value_of(const struct replica_version *version)
{
    const struct replica_entry *entry = &version->entry;
    const bool has_value = entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_INLINE;
    struct replica_pack_reader reader;
    replica_pack_reader_init(&reader, has_value ? entry->blob.data : NULL, has_value ? entry->blob.size : 0);
    return reader;
}

static bool read_object(const struct replica_version *version, struct replica_object *object)
{
    struct replica_pack_reader reader = value_of(version);
    return REPLICA_READ(&reader, catalog_code_object, object) == 0;
}

static bool read_name(struct replica_path name, struct replica_id *ret_id)
{
    char text[2 * REPLICA_ID_SIZE + 1] = "";
    if (name.size != sizeof text - 1)
        return false;
    memcpy(text, name.text, name.size);
    return replica_id_parse(text, ret_id) == 0;
}

/* Lookups */

static int get_by_id(const struct replica_map *map, uint64_t seq, const char *directory,
                     const struct replica_id *id, struct replica_version *version)
{
    char text[sizeof CATALOG_LOCATIONS + 2 * (size_t)REPLICA_ID_SIZE + 1];
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH};
    int rv;
    replica_id_format(id, text + snprintf(text, sizeof text, "%s/", directory));
    name.path = PATH(text);
    rv = replica_map_get(map, &name, seq, version);
    return rv == 0 && version->tombstone ? REPLICA_E_NOTFOUND : rv;
}

int replica_catalog_object(const struct replica_map *map, uint64_t seq, const struct replica_id *id,
                           struct replica_object *ret_object)
{
    struct replica_object object = {.id = *id};
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = get_by_id(map, seq, CATALOG_OBJECTS, id, &version);
    if (rv == 0 && !read_object(&version, &object))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        *ret_object = object;
    replica_version_close(&version);
    return rv;
}

int replica_catalog_retirement(const struct replica_map *map, uint64_t seq, const struct replica_id *id,
                               struct replica_stamp *ret_stamp)
{
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = get_by_id(map, seq, CATALOG_RETIRED, id, &version);
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        *ret_stamp = rv == 0 ? version.stamp : (struct replica_stamp){.hlc = 0};
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int replica_catalog_is_in_use(const struct replica_map *map, uint64_t seq, bool *ret_is)
{
    const struct replica_target_name mark = {.target = REPLICA_TARGET_PATH, .path = PATH(CATALOG_MARK)};
    struct replica_version version;
    uint64_t objects = 0;
    int rv = replica_map_children(map, PATH(CATALOG_OBJECTS), seq, &objects);
    replica_version_init(&version);
    if (rv == 0 && objects == 0)
        rv = replica_map_get(map, &mark, seq, &version);
    replica_version_close(&version);
    *ret_is = rv == 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int replica_catalog_has_location(const struct replica_map *map, uint64_t seq,
                                 const struct replica_location *location, bool *ret_has)
{
    char path[CATALOG_PATH_SIZE];
    struct replica_version version;
    struct replica_buffer value;
    int rv;
    replica_version_init(&version);
    replica_buffer_init(&value);
    rv = catalog_location_entry(location, &value, path);
    if (rv == 0)
        rv = replica_map_get(map,
                             &(struct replica_target_name){.target = REPLICA_TARGET_PATH, .path = PATH(path)},
                             seq, &version);
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        *ret_has = rv == 0 && !version.tombstone;
    replica_buffer_close(&value);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Scans */

/* The last retirement that was looked up. */
struct known_retirement {
    struct replica_id id;
    struct replica_stamp stamp;
};

/* A scan of the live entries of one directory, as far as their names start with a prefix. */
struct scan {
    const struct replica_map *map;
    uint64_t seq;
    const char *directory, *prefix;
    struct replica_buffer *position; /* the key from which the scan continues; may be NULL */
    size_t max, *reads;
    int (*take)(struct scan *scan, struct replica_path name, const struct replica_version *version);
    union {
        replica_catalog_location_fn *location;
        replica_catalog_object_fn *object;
        replica_catalog_retired_fn *retired;
        replica_catalog_lost_fn *lost;
        catalog_entry_fn *entry;
    } visit;
    void *context;
    const struct replica_content_id *content; /* If it is not NULL, other contents are skipped. */
    struct known_retirement of_object, of_content;
};

static int take_record(struct scan *scan, const struct replica_scan *record, struct replica_path name)
{
    struct replica_version version = {0};
    int rv = map_version_decode(record->value, record->value_n, &version);
    if (rv == 0 && !version.tombstone)
        rv = scan->take(scan, name, &version);
    replica_version_close(&version);
    return rv;
}

static int scan_directory(struct scan *scan)
{
    const size_t known_n = strlen(scan->prefix); /* bytes of each name that belong to the prefix */
    struct map_newest newest = {.found.size = 0};
    struct map_key prefix;
    map_key_start(&prefix, 'e', &scan->map->volume);
    map_key_append_path(&prefix, PATH(scan->directory), PATH(scan->prefix));
    struct replica_scan records =
        MAP_SCAN(scan->map->kv, prefix, MAP_VERSION_SIZE, .position = scan->position);
    ++*scan->reads;
    for (size_t i = 0; map_newest_next(&newest, &records, scan->seq); i++) {
        const struct replica_path name = {(const char *)records.rest - known_n,
                                          known_n + records.rest_n - MAP_VERSION_SIZE};
        records.rv = i == scan->max ? REPLICA_E_AGAIN : take_record(scan, &records, name);
        *scan->reads += i % 4 == 3;
        records.key_n -=
            MAP_VERSION_SIZE; /* The position must precede the versions that this name gets later. */
    }
    return replica_scan_end(&records);
}

static int take_by_id(struct scan *scan, struct replica_path name, const struct replica_version *version)
{
    struct replica_id id;
    return read_name(name, &id) ? scan->visit.entry(scan->context, &id, version) : 0;
}

int catalog_each_by_id(const struct replica_map *map, uint64_t seq, const char *directory, size_t *reads,
                       catalog_entry_fn *visit, void *context)
{
    return scan_directory(&(struct scan){.map = map,
                                         .seq = seq,
                                         .directory = directory,
                                         .prefix = "",
                                         .max = SIZE_MAX,
                                         .reads = reads,
                                         .take = take_by_id,
                                         .visit.entry = visit,
                                         .context = context});
}

static int look_up_retirement(const struct scan *scan, const struct replica_id *id,
                              struct known_retirement *known)
{
    if (replica_id_equal(&known->id, id))
        return 0;
    known->id = *id;
    ++*scan->reads;
    return replica_catalog_retirement(scan->map, scan->seq, id, &known->stamp);
}

static int take_location(struct scan *scan, struct replica_path name, const struct replica_version *version)
{
    struct replica_pack_reader reader = value_of(version);
    struct replica_location location;
    int rv = 0;
    (void)name;
    if (replica_catalog_read_location(&reader, &location) != 0 ||
        (scan->content != NULL && !replica_content_id_equal(scan->content, &location.extent.content)))
        return 0;
    location.stamp = version->stamp;
    for (uint32_t i = 0; rv == 0 && !location.is_retired && i < replica_catalog_parts(&location); i++) {
        const struct replica_id object = replica_catalog_part(&location, i).object;
        rv = look_up_retirement(scan, &object, &scan->of_object);
        location.is_retired = !replica_stamp_is_zero(&scan->of_object.stamp);
    }
    if (rv == 0 && replica_extent_slots(location.extent.content.length) > 1) {
        const struct replica_id id = replica_catalog_content_id(&location.extent.content);
        rv = look_up_retirement(scan, &id, &scan->of_content);
        location.is_retired = location.is_retired || location.stamp.hlc < scan->of_content.stamp.hlc;
    }
    return rv != 0 ? rv : scan->visit.location(scan->context, &location);
}

static int take_object(struct scan *scan, struct replica_path name, const struct replica_version *version)
{
    struct replica_object object;
    return read_name(name, &object.id) && read_object(version, &object)
               ? scan->visit.object(scan->context, &object)
               : 0;
}

static int take_retired(struct scan *scan, struct replica_path name, const struct replica_version *version)
{
    struct replica_id id;
    return read_name(name, &id) ? scan->visit.retired(scan->context, &id, &version->stamp) : 0;
}

int replica_catalog_locations(const struct replica_map *map, uint64_t seq,
                              const struct replica_content_id *content, size_t *reads,
                              replica_catalog_location_fn *visit, void *context)
{
    char root[2 * CATALOG_ROOT_BYTES + 1];
    replica_hex_format(content->root, CATALOG_ROOT_BYTES, root);
    return scan_directory(&(struct scan){.map = map,
                                         .seq = seq,
                                         .directory = CATALOG_LOCATIONS,
                                         .prefix = root,
                                         .max = SIZE_MAX,
                                         .reads = reads,
                                         .take = take_location,
                                         .visit.location = visit,
                                         .context = context,
                                         .content = content});
}

int replica_catalog_scan_locations(const struct replica_map *map, uint64_t seq,
                                   struct replica_buffer *position, size_t max, size_t *reads,
                                   replica_catalog_location_fn *visit, void *context)
{
    return scan_directory(&(struct scan){.map = map,
                                         .seq = seq,
                                         .directory = CATALOG_LOCATIONS,
                                         .prefix = "",
                                         .position = position,
                                         .max = max,
                                         .reads = reads,
                                         .take = take_location,
                                         .visit.location = visit,
                                         .context = context});
}

int replica_catalog_scan_objects(const struct replica_map *map, uint64_t seq, struct replica_buffer *position,
                                 size_t max, size_t *reads, replica_catalog_object_fn *visit, void *context)
{
    return scan_directory(&(struct scan){.map = map,
                                         .seq = seq,
                                         .directory = CATALOG_OBJECTS,
                                         .prefix = "",
                                         .position = position,
                                         .max = max,
                                         .reads = reads,
                                         .take = take_object,
                                         .visit.object = visit,
                                         .context = context});
}

int replica_catalog_scan_retired(const struct replica_map *map, uint64_t seq, struct replica_buffer *position,
                                 size_t max, size_t *reads, replica_catalog_retired_fn *visit, void *context)
{
    return scan_directory(&(struct scan){.map = map,
                                         .seq = seq,
                                         .directory = CATALOG_RETIRED,
                                         .prefix = "",
                                         .position = position,
                                         .max = max,
                                         .reads = reads,
                                         .take = take_retired,
                                         .visit.retired = visit,
                                         .context = context});
}

/* Lost contents */

static bool read_lost(const struct replica_version *version, struct replica_content_id *ret_content)
{
    struct replica_pack_reader reader = value_of(version);
    return replica_pack_read_content_id(&reader, ret_content) == 0 &&
           ret_content->length <= REPLICA_CONTENT_SIZE_MAX;
}

int replica_catalog_loss(const struct replica_map *map, uint64_t seq,
                         const struct replica_content_id *content, struct replica_stamp *ret_stamp)
{
    const struct replica_id id = replica_catalog_content_id(content);
    struct replica_content_id found;
    struct replica_version version;
    replica_version_init(&version);
    const int rv = get_by_id(map, seq, CATALOG_LOST, &id, &version);
    const bool is_lost = rv == 0 && read_lost(&version, &found) && replica_content_id_equal(&found, content);
    *ret_stamp = is_lost ? version.stamp : (struct replica_stamp){.hlc = 0};
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int replica_catalog_is_lost(const struct replica_map *map, uint64_t seq,
                            const struct replica_content_id *content, bool *ret_is)
{
    struct replica_stamp stamp;
    const int rv = replica_catalog_loss(map, seq, content, &stamp);
    *ret_is = !replica_stamp_is_zero(&stamp);
    return rv;
}

int replica_catalog_count_lost(const struct replica_map *map, uint64_t seq, uint64_t *ret_n)
{
    return replica_map_children(map, PATH(CATALOG_LOST), seq, ret_n);
}

static int take_lost(struct scan *scan, struct replica_path name, const struct replica_version *version)
{
    struct replica_content_id content;
    struct replica_id id;
    if (!read_name(name, &id) || !read_lost(version, &content))
        return 0;
    const struct replica_id expected = replica_catalog_content_id(&content);
    return replica_id_equal(&id, &expected) ? scan->visit.lost(scan->context, &content) : 0;
}

int replica_catalog_scan_lost(const struct replica_map *map, uint64_t seq, struct replica_buffer *position,
                              size_t max, size_t *reads, replica_catalog_lost_fn *visit, void *context)
{
    return scan_directory(&(struct scan){.map = map,
                                         .seq = seq,
                                         .directory = CATALOG_LOST,
                                         .prefix = "",
                                         .position = position,
                                         .max = max,
                                         .reads = reads,
                                         .take = take_lost,
                                         .visit.lost = visit,
                                         .context = context});
}

/* Coverage */

bool replica_catalog_is_usable(void *context, const struct replica_location *location)
{
    (void)context;
    return !location->is_retired;
}

bool replica_catalog_is_verified(void *context, const struct replica_location *location)
{
    (void)context;
    return !location->is_retired && replica_id_is_zero(&location->claimant);
}

int replica_catalog_covers(const struct replica_map *map, uint64_t seq,
                           const struct replica_content_id *content, size_t *reads,
                           replica_catalog_filter_fn *counts, void *context, bool *ret_covers)
{
    struct replica_coverage coverage = {
        .counts = counts, .context = context, .end = replica_extent_slots(content->length)};
    const int rv = replica_catalog_locations(map, seq, content, reads, replica_coverage_add, &coverage);
    if (rv < 0)
        return rv;
    *ret_covers = coverage.next == coverage.end;
    return 0;
}
