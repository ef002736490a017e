/* Reads one slice. In each section, a snapshot consists of at most two spans of the map's keys. A slice also covers the keys
 * between and around them, as empty. */
#include "metadata/partial/partial.h"

#include "replica/catalog.h"
#include "replica/map_time.h"
#include "replica/purge.h"

#include <string.h>

/* The work for one slice, in records. A seek costs about as much as SEEK_COST records that follow each other. */
#define RECORDS_MAX 1600
#define SEEK_COST   4

struct giving {
    struct slice_source source;
    struct replica_slice *slice; /* Its end moves with each record. */
    struct replica_buffer *records;
    size_t size, scanned;
    struct replica_version version, object;
    struct replica_id object_id; /* of `object`, which has … */
    uint32_t links;              /* … so many names */
};

static void set_bound(struct replica_slice_key *key, uint8_t section, const char *path, const char *end)
{
    struct map_key rest;
    map_key_set(&rest, "\x01", section != REPLICA_SLICE_COUNTS);
    map_key_append(&rest, path, strlen(path));
    map_key_append(&rest, end, strlen(end));
    slice_key_set(key, section, rest.bytes, rest.size);
}

static void set_end(struct replica_slice_key *key, uint8_t section)
{
    slice_key_set(key, (uint8_t)(section + 1), "", 0);
}

/* Returns their number. "0" is the byte after the slash. */
static size_t find_spans(const struct replica_slice_snapshot *snapshot, uint8_t section,
                         struct partial_range ret_spans[2])
{
    const struct replica_tag_path root = replica_tag_tree_path(&snapshot->tree);
    const char *top = section == REPLICA_SLICE_CATALOG ? REPLICA_CATALOG_HOME : root.text;
    struct partial_range *span = ret_spans;
    if (section != REPLICA_SLICE_CATALOG && snapshot->tag[0] == '\0') {
        set_bound(&span[0].from, section, "", "");
        set_bound(&span[0].to, section, REPLICA_TAG_HOME, "/");
        set_bound(&span[1].from, section, REPLICA_TAG_HOME, "0");
        set_end(&span[1].to, section);
        return 2;
    }
    if (section == REPLICA_SLICE_COUNTS)
        return 0;
    if (section == REPLICA_SLICE_NAMES) { /* The root's own entry is keyed by its parent. */
        set_bound(&span->from, section, top, "");
        set_bound(&span->to, section, top, "\x01");
        span->from.bytes[1 + sizeof REPLICA_TAG_TREES] = span->to.bytes[1 + sizeof REPLICA_TAG_TREES] = 0;
        span++;
    }
    set_bound(&span->from, section, top, "");
    set_bound(&span->to, section, top, "0");
    return (size_t)(span + 1 - ret_spans);
}

static int give_count(struct giving *giving, struct slice_record record)
{
    uint8_t value[8];
    if (record.value_n != sizeof value)
        return REPLICA_E_CORRUPT;
    uint64_t count = replica_u64_decode(record.value);
    const int rv = slice_source_correct_count(
        &giving->source, (struct replica_path){(const char *)record.key, record.key_n}, &count);
    replica_u64_encode(count, value);
    record.value = value;
    if (rv == 0 && count > 0)
        REPLICA_ENCODE(giving->records, slice_code_record, &record);
    return rv;
}

/* Every directory of a tag has an entry. Those above its root have none, and are shown because of this count. */
static void give_count_of_trees(struct giving *giving)
{
    static const uint8_t ONE[8] = {[7] = 1};
    struct replica_slice_key key;
    set_bound(&key, REPLICA_SLICE_COUNTS, REPLICA_TAG_TREES, "");
    const struct slice_record record = {
        .key = key.bytes + 1, .key_n = key.size - 1, .value = ONE, .value_n = sizeof ONE};
    if (replica_slice_key_compare(&giving->slice->from, &key) <= 0)
        REPLICA_ENCODE(giving->records, slice_code_record, &record);
}

static int add_object(struct giving *giving, const struct replica_id *object, struct slice_record *record)
{
    int rv = 0;
    if (!replica_id_equal(object, &giving->object_id))
        rv = slice_source_read_object(&giving->source, object, &giving->object, &giving->links);
    if (rv != 0)
        replica_version_close(&giving->object);
    giving->object_id = *object;
    record->object = giving->object.bytes.data;
    record->object_n = giving->object.bytes.size;
    record->links = giving->links;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Unlike versions, times are not corrected. A source that is not exact may give those of commits that the snapshot lacks. */
static int add_times(struct giving *giving, struct replica_path path, struct slice_record *record)
{
    static const struct replica_slice_key ROOT = {3, {REPLICA_SLICE_NAMES, 1, 0}};
    struct slice_source *source = &giving->source;

    if (source->snapshot->tag[0] != '\0' || giving->slice->from.bytes[0] != REPLICA_SLICE_NAMES)
        return 0;

    if (giving->records->size == 0 && replica_slice_key_compare(&giving->slice->from, &ROOT) <= 0) {
        const int rv =
            replica_map_time_get(&source->map, (struct replica_path){"", 0}, source->seq, &record->root_time);
        if (rv != 0)
            return rv;
    }

    if (giving->version.entry.kind != REPLICA_KIND_DIRECTORY)
        return 0;
    source->seeks++;
    return replica_map_time_get(&source->map, path, source->seq, &record->time);
}

static int give_version(struct giving *giving, struct slice_record record, uint64_t seq)
{
    struct replica_version *version = &giving->version;
    struct replica_target_name name;
    char text[REPLICA_PATH_MAX + 1];
    int rv = map_key_parse_target(record.key, record.key_n, text, &name);
    version->apply_seq = seq;
    if (rv == 0)
        rv = map_version_decode(record.value, record.value_n, version);
    if (rv == 0 && version->tombstone && replica_tag_is_reserved(name.path))
        return 0; /* No writer builds on it. */
    if (rv == 0)
        rv = slice_source_correct_version(&giving->source, &name, version);
    if (rv == 0 && !version->tombstone && version->entry.kind == REPLICA_KIND_LINK)
        rv = add_object(giving, &version->entry.object, &record);
    if (rv == 0)
        rv = add_times(giving, name.path, &record);
    record.value = version->bytes.data;
    record.value_n = version->bytes.size;
    if (rv == 0)
        REPLICA_ENCODE(giving->records, slice_code_record, &record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Continues at a key, or at its version of a place unless that is 0. */
static void seek(struct giving *giving, struct replica_scan *scan, const struct replica_slice_key *key,
                 uint64_t seq)
{
    struct map_key at;
    slice_key_to_map(key, &giving->source.map.volume, &at);
    if (seq > 0)
        map_key_append_inverted(&at, seq);
    replica_scan_seek(scan, at.bytes, at.size);
    giving->source.seeks++;
}

static bool has_advanced(const struct replica_slice *slice)
{
    return replica_slice_key_compare(&slice->to, &slice->from) > 0;
}

/* The scan is at a record of that key, and all earlier keys are done. AGAIN: the slice is full. */
static int give_record(struct giving *giving, struct replica_scan *scan, const struct replica_slice_key *key)
{
    const struct slice_record record = {
        .key = key->bytes + 1, .key_n = key->size - 1, .value = scan->value, .value_n = scan->value_n};
    const uint64_t seq = ~map_key_number(scan);
    struct replica_slice_key *to = &giving->slice->to;
    slice_key_set(to, key->bytes[0], record.key, record.key_n);
    if (has_advanced(giving->slice) && (giving->records->size >= giving->size ||
                                        giving->scanned + SEEK_COST * giving->source.seeks >= RECORDS_MAX))
        return REPLICA_E_AGAIN;
    if (seq > giving->source.seq) {
        seek(giving, scan, key, giving->source.seq);
        return 0;
    }
    const int rv = key->bytes[0] == REPLICA_SLICE_COUNTS ? give_count(giving, record)
                                                         : give_version(giving, record, seq);
    if (rv == 0)
        to->bytes[to->size++] = 1; /* The map's keys continue with 00. */
    return rv;
}

static int give_span(struct giving *giving, const struct partial_range *span)
{
    const struct replica_slice_key *done = &giving->slice->to;
    struct replica_slice_key key;
    struct map_key prefix;
    slice_key_to_map(done, &giving->source.map.volume, &prefix);
    struct replica_scan scan = REPLICA_SCAN(giving->source.map.kv, prefix.bytes, PARTIAL_HEAD,
                                            .rest_min = MAP_VERSION_SIZE, .reads = &giving->scanned);
    seek(giving, &scan, replica_slice_key_compare(done, &span->from) > 0 ? done : &span->from, 0);
    while (replica_scan_next(&scan)) {
        slice_key_set(&key, done->bytes[0], scan.rest, scan.rest_n);
        if (replica_slice_key_compare(&key, &span->to) >= 0)
            break;
        if (key.size != 1 + scan.rest_n - MAP_VERSION_SIZE)
            scan.rv = REPLICA_E_CORRUPT;
        else if (replica_slice_key_compare(&key, done) < 0) /* an older version */
            seek(giving, &scan, done, 0);
        else
            scan.rv = give_record(giving, &scan, &key);
    }
    return replica_scan_end(&scan);
}

/* A purge removes the current names with its commit, and older versions only with its pass. */
static int count_obeyed_purges(const struct slice_source *source, uint64_t *ret_n)
{
    bool is_due = false;
    const int rv = source->is_exact && source->seq == source->volume->state.applied_seq
                       ? 0
                       : replica_purge_is_due(source->volume, &is_due);
    if (is_due && source->snapshot->is_release) /* Its place can precede purges that its snapshot counts. */
        return REPLICA_E_BUSY;
    *ret_n = source->snapshot->purges_n;
    return rv != 0 || is_due ? rv : replica_slice_count_purges(source->volume, ret_n);
}

int slice_give_from(const struct slice_source *source, size_t size, struct replica_slice *slice,
                    struct replica_buffer *records, size_t *reads)
{
    struct giving giving = {.source = *source, .slice = slice, .records = records, .size = size};
    const uint8_t section = slice->from.bytes[0];
    struct partial_range spans[2];
    const size_t spans_n = find_spans(source->snapshot, section, spans);
    int rv = 0;
    slice_key_set(&slice->from, section, slice->from.bytes + 1, slice->from.size - 1);
    slice->to = slice->from;
    if (spans_n == 0)
        give_count_of_trees(&giving);
    for (size_t i = 0; rv == 0 && giving.source.seq > 0 && i < spans_n; i++)
        rv = give_span(&giving, &spans[i]);
    if (rv == 0)
        set_end(&slice->to, section);
    else if ((rv == REPLICA_E_AGAIN || rv == REPLICA_E_EXPIRED) && has_advanced(slice))
        rv = 0;
    slice->records = records->data;
    slice->records_size = records->size;
    *reads += giving.scanned / SEEK_COST + giving.source.seeks;
    replica_version_close(&giving.version);
    replica_version_close(&giving.object);
    return records->failed ? REPLICA_E_NOMEM : rv;
}

int replica_slice_give(const struct replica_volume *volume, const struct replica_slice_snapshot *snapshot,
                       size_t size, struct replica_slice *slice, struct replica_buffer *records,
                       size_t *reads)
{
    struct slice_source source = {.volume = volume, .snapshot = snapshot};
    int rv = slice_source_open(&source, slice->from.bytes[0]);
    if (rv == 0)
        rv = count_obeyed_purges(&source, &slice->purges_n);
    if (rv == 0)
        return slice_give_from(&source, size, slice, records, reads);
    *reads += source.seeks;
    return rv;
}
