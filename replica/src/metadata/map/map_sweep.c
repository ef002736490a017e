/* What the map forgets. Records that end with an inverted place lie together by what they are about, the
 * newest first: each holds from its place on, up to that of the one before it. Behind the place `seq` only
 * the newest of them is needed; and one that says "nothing" is needed only before older ones. */
#include "metadata/map/map.h"

#include "replica/error.h"
#include "replica/map_extended.h"
#include "replica/mutant.h"
#include "replica/tag.h"

#include <assert.h>
#include <string.h>

struct sweeping {
    const struct replica_map *map;
    struct map_sweep *sweep;
    struct replica_kv_cursor *inner; /* for lookups */
    struct replica_kv_batch *pending;
    size_t *reads;
    bool has_extended; /* Otherwise no version needs that lookup. */
};

/* Whether a name leads to the object in any state from seq on. */
static int has_link_since(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                          bool *ret_has)
{
    struct map_key prefix;

    const int rv = map_show_has_link(map, object, MAP_NOW, ret_has);
    if (rv != 0 || *ret_has)
        return rv;

    /* Each later record says that a name has come or gone. */
    map_key_start(&prefix, 'n', &map->volume);
    map_key_append(&prefix, object->bytes, sizeof object->bytes);
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, MAP_VERSION_SIZE);
    while (!*ret_has && replica_scan_next(&scan))
        *ret_has = ~map_key_number(&scan) > seq;
    return replica_scan_end(&scan);
}

/* A directory's tombstone is what its entry is shown by while anything lives below it; an object's, while a
 * name leads to it, also in the history. */
static int is_needed(struct sweeping *sweeping, const uint8_t *key, size_t n, bool *ret_needed)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    int rv = map_key_parse_target(key + head, n - head - MAP_VERSION_SIZE, text, &name);
    *ret_needed = false;
    *sweeping->reads += 2;
    if (rv != 0)
        return rv;
    return name.target == REPLICA_TARGET_OBJECT
               ? has_link_since(sweeping->map, &name.object, sweeping->sweep->contents_seq, ret_needed)
               : map_below_has(sweeping->map, sweeping->inner, name.path, MAP_NOW, ret_needed);
}

/* Whether the newest version of a target can go: only a removal can. One that keeps an entry stays as long as
 * history reaches; by then no view is left that has not seen it and could still give the object a name */
static int sweep_newest(struct sweeping *sweeping, const uint8_t *key, size_t n,
                        const struct replica_version *version)
{
    struct map_sweep *sweep = sweeping->sweep;
    bool needed = ~replica_u64_decode(key + n - 8) > sweep->contents_seq;
    int rv = 0;
    sweep->nothing = version->tombstone && version->stamp.hlc <= sweep->floor;
    if (!sweep->nothing || version->entry.kind == 0)
        return 0;
    if (!needed)
        rv = is_needed(sweeping, key, n, &needed);
    sweep->nothing = rv == 0 && !needed;
    if (sweep->nothing)
        map_reference_forget(sweeping->map, key, n, version, sweeping->pending);
    return rv;
}

/* Whether what came after a version has its bytes: then it takes no space of its own. The record looked at
 * last is that one, and stays as long as this one. */
static int shares_bytes(const struct sweeping *sweeping, const struct replica_version *version,
                        bool *ret_shares)
{
    const struct map_key *next = &sweeping->sweep->at;
    struct replica_version after;
    struct replica_buffer value;
    int rv;
    assert(next->size > 0);
    replica_buffer_init(&value);
    replica_version_init(&after);
    rv = replica_kv_get(sweeping->map->kv, next->bytes, next->size, &value);
    *sweeping->reads += 1;
    if (rv == 0)
        rv = map_version_decode(value.data, value.size, &after);
    *ret_shares = rv == 0 && !after.tombstone && map_apply_keeps_bytes(&version->entry, &after.entry);
    replica_version_close(&after);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A rewind may have made a superseded version the current one again. Both records then share one
 * reference. */
static int forget_superseded(struct sweeping *sweeping, const uint8_t *key, size_t n,
                             const struct replica_version *version)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct replica_version current;
    bool shared = false;
    int rv = 0;
    if (sweeping->sweep->rewound && !version->tombstone) {
        replica_version_init(&current);
        rv = map_key_parse_target(key + head, n - head - MAP_VERSION_SIZE, text, &name);
        if (rv == 0)
            rv = replica_map_get(sweeping->map, &name, MAP_NOW, &current);
        shared = rv == 0 && replica_stamp_compare(&current.stamp, &version->stamp) == 0;
        *sweeping->reads += 1;
        replica_version_close(&current);
    }
    if (!shared)
        map_reference_forget(sweeping->map, key, n, version, sweeping->pending);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static bool is_of_tag(const uint8_t *key, size_t n)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    return map_key_parse_target(key + head, n - head - MAP_VERSION_SIZE, text, &name) == 0 &&
           replica_tag_is_target(&name);
}

/* Raises the horizon to the version's successor. For a version that lost on arrival, that is the winner at its place. */
static int note_expired(struct sweeping *sweeping, const uint8_t *key, size_t n, uint64_t superseded,
                        const struct replica_version *version)
{
    const size_t head = 1 + REPLICA_ID_SIZE;
    struct map_sweep *sweep = sweeping->sweep;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct replica_version winner;
    uint64_t hlc = sweep->at_hlc;
    int rv = 0;
    if (key[0] == 'f') {
        replica_version_init(&winner);
        rv = map_key_parse_target(key + head, n - head - MAP_VERSION_SIZE, text, &name);
        if (rv == 0)
            rv = replica_map_get(sweeping->map, &name, superseded, &winner);
        hlc = rv == 0 ? winner.stamp.hlc : version->stamp.hlc;
        *sweeping->reads += 1;
        replica_version_close(&winner);
    }
    if (hlc > sweep->expired_hlc)
        sweep->expired_hlc = hlc;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Adds a version that stays to the size of the history, unless its data is its successor's or was freed early. */
static int count_version(struct sweeping *sweeping, const uint8_t *key, size_t n, uint64_t superseded,
                         const struct replica_version *version)
{
    bool shares = false, is_kept = true;
    int rv = key[0] == 'e' ? shares_bytes(sweeping, version, &shares) : 0;
    if (rv == 0 && superseded <= sweeping->sweep->freed_seq &&
        version->entry.blob.kind == REPLICA_BLOB_CONTENT) {
        rv = map_reference_is_kept(sweeping->map, key, n, version, &is_kept);
        *sweeping->reads += 1;
    }
    sweeping->sweep->history_bytes += shares || !is_kept ? 0 : version->entry.size;
    return rv;
}

/* Whether a version can go. superseded: the place from which on another one counted; UINT64_MAX: it still
 * counts */
static int sweep_version(struct sweeping *sweeping, const uint8_t *key, size_t n, uint64_t superseded,
                         const struct replica_version *version)
{
    const bool has_data = !version->tombstone && version->entry.size > 0;
    bool is_extended = false;
    int rv = 0;
    if (superseded == UINT64_MAX)
        return sweep_newest(sweeping, key, n, version);
    if (sweeping->has_extended && !is_of_tag(key, n)) {
        *sweeping->reads += 1;
        rv = map_extended_is(sweeping->map, key, n, &is_extended);
    }
    if (rv != 0)
        return rv;
    if (is_extended && (superseded <= sweeping->sweep->contents_seq || superseded <= sweeping->sweep->seq))
        map_extended_forget(key, n, superseded, sweeping->pending);
    if (superseded > sweeping->sweep->contents_seq)
        return has_data && !is_extended && !is_of_tag(key, n)
                   ? count_version(sweeping, key, n, superseded, version)
                   : 0;
    if (has_data && version->entry.blob.kind == REPLICA_BLOB_CONTENT)
        rv = note_expired(sweeping, key, n, superseded, version);
    return rv != 0 ? rv : forget_superseded(sweeping, key, n, version);
}

/* Whether tags read the record at a kept place. Counts and the names of objects keep no data, so all of them stay. */
static bool is_at_kept_place(const struct map_sweep *sweep, const struct replica_scan *scan,
                             uint64_t superseded)
{
    for (size_t i = 0; i < sweep->kept_n && superseded != UINT64_MAX; i++)
        if (~map_key_number(scan) <= sweep->kept_seqs[i] && sweep->kept_seqs[i] < superseded)
            return scan->key[0] != 'e' || is_of_tag(scan->key, scan->key_n);
    return false;
}

/* The newest time of a directory goes after its last version. */
static int sweep_time(struct sweeping *sweeping, const uint8_t *key, size_t n)
{
    struct replica_path dir;
    bool is_needed = true;

    int rv = map_time_parse_key(key, n, &dir);
    if (rv == 0)
        rv = map_time_is_needed(sweeping->map, dir, &is_needed);
    *sweeping->reads += 1;
    sweeping->sweep->nothing = rv == 0 && !is_needed;
    return rv;
}

static int sweep_record(struct sweeping *sweeping, const struct replica_scan *scan, uint64_t superseded)
{
    struct map_sweep *sweep = sweeping->sweep;
    struct replica_version version;
    const uint8_t *key = scan->key, *value = scan->value;
    const size_t n = scan->key_n, value_n = scan->value_n;
    const bool is_kept = is_at_kept_place(sweep, scan, superseded) && !REPLICA_MUTANT(SWEEP_KEPT_RELEASE);
    int rv = 0;
    if (key[0] == 'e' || key[0] == 'f') {
        replica_version_init(&version);
        rv = map_version_decode(value, value_n, &version);
        if (rv == 0 && !is_kept)
            rv = sweep_version(sweeping, key, n, superseded, &version);
        sweep->at_hlc = version.stamp.hlc;
        replica_version_close(&version);
    } else if (superseded == UINT64_MAX && key[0] == 't') {
        rv = sweep_time(sweeping, key, n);
    } else if (superseded == UINT64_MAX) { /* a count of 0, or a name that is no link any more */
        static const uint8_t none[8];
        sweep->nothing = value_n <= sizeof none && memcmp(value, none, value_n) == 0;
    }
    if (superseded <= sweep->seq && !is_kept)
        replica_kv_batch_delete(sweeping->pending, key, n);
    else if (superseded != UINT64_MAX)
        sweep->older = true;
    return rv;
}

/* Behind the last record about something. */
static void end_group(struct sweeping *sweeping)
{
    struct map_sweep *sweep = sweeping->sweep;
    assert(!sweep->nothing || sweep->newest.size > 0);
    if (sweep->nothing && !sweep->older)
        replica_kv_batch_delete(sweeping->pending, sweep->newest.bytes, sweep->newest.size);
    sweep->nothing = sweep->older = false;
    sweep->at.size = 0;
}

/* All records under one prefix, from where the sweep stands. */
static int sweep_places(struct sweeping *sweeping, char prefix, size_t *left)
{
    struct map_sweep *sweep = sweeping->sweep;
    struct map_key first, after = sweep->at;
    map_key_start(&first, prefix, &sweeping->map->volume);
    map_key_append(&after, "", 1); /* the lowest key above the last one of the step before */
    struct replica_scan scan = MAP_SCAN(sweeping->map->kv, first, MAP_VERSION_SIZE, .from = after.bytes,
                                        .from_n = after.size, .left = left);
    while (replica_scan_next(&scan)) {
        const size_t n = scan.key_n;
        const bool same = n == sweep->at.size && memcmp(scan.key, sweep->at.bytes, n - 8) == 0;
        uint64_t superseded = same ? ~replica_u64_decode(sweep->at.bytes + n - 8) : UINT64_MAX;
        if (!same)
            end_group(sweeping);
        if (prefix == 'f') /* it lost when it came */
            superseded = ~map_key_number(&scan);
        scan.rv = sweep_record(sweeping, &scan, superseded);
        map_key_set(&sweep->at, scan.key, n);
        if (!same)
            sweep->newest = sweep->at;
    }
    if (replica_scan_end(&scan) == 0)
        end_group(sweeping);
    return scan.rv;
}

/* Whether the versions of a target that are left can still have met without having seen each other. */
static int is_conflict(const struct replica_map *map, const uint8_t *target, size_t n, bool *ret_is)
{
    struct map_key prefix;
    size_t versions = 0;
    int rv;
    map_key_start(&prefix, 'f', &map->volume);
    map_key_append(&prefix, target, n);
    map_key_append(&prefix, "", 1);
    rv = replica_kv_has_prefix(map->kv, prefix.bytes, prefix.size, ret_is);
    if (rv != 0 || *ret_is)
        return rv;
    prefix.bytes[0] = 'e';
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, 8);
    while (versions < 2 && replica_scan_next(&scan) && scan.rest_n == 8)
        versions++;
    *ret_is = versions == 2;
    return replica_scan_end(&scan);
}

/* Marks of conflicts; prefix j: of the commit that met them, which has an id before the target. */
static int sweep_marks(struct sweeping *sweeping, char prefix, size_t *left)
{
    const size_t id_n = prefix == 'j' ? REPLICA_ID_SIZE : 0;
    struct map_key first, *at = &sweeping->sweep->at;
    map_key_start(&first, prefix, &sweeping->map->volume);
    struct replica_scan scan =
        MAP_SCAN(sweeping->map->kv, first, id_n + 1, .from = at->bytes, .from_n = at->size, .left = left);
    while (replica_scan_next(&scan)) {
        bool is;
        *sweeping->reads += 2;
        scan.rv = is_conflict(sweeping->map, scan.rest + id_n, scan.rest_n - id_n, &is);
        if (scan.rv == 0 && !is)
            replica_kv_batch_delete(sweeping->pending, scan.key, scan.key_n);
    }
    at->size = 0;
    if (scan.rv == REPLICA_E_AGAIN)
        map_key_set(at, scan.key, scan.key_n);
    return replica_scan_end(&scan);
}

int map_sweep(const struct replica_map *map, struct map_sweep *sweep, size_t max, size_t *reads,
              struct replica_kv_batch *pending)
{
    static const char PREFIXES[] = {'d', 'e', 'f', 'n', 't', 'x', 'j'};
    struct sweeping sweeping = {.map = map, .sweep = sweep, .pending = pending, .reads = reads};
    size_t left = max;
    int rv = replica_kv_cursor_open(map->kv, &sweeping.inner);
    assert(max > 0); /* else no call comes any further */
    if (rv != 0)
        return rv;
    rv = replica_map_extended_any(map, &sweeping.has_extended);
    while (rv == 0 && sweep->stage < sizeof PREFIXES) {
        char prefix = PREFIXES[sweep->stage];
        rv = prefix == 'x' || prefix == 'j' ? sweep_marks(&sweeping, prefix, &left)
                                            : sweep_places(&sweeping, prefix, &left);
        if (rv == 0)
            sweep->stage++;
    }
    *reads += max - left;
    return replica_kv_cursor_end(&sweeping.inner, rv);
}
