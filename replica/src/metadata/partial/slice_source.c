/* Reads a snapshot in a replica that has moved on.
 *
 * Replicas apply concurrent commits in different orders, so only the snapshot's origin is certain to have had it at some place.
 * Any other replica reads its newest state, and replaces each version whose commit the vector lacks by the best one that the
 * vector has. A replica that has skipped the snapshot with an image can still give the versions that have not changed since. */
#include "metadata/partial/partial.h"

#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/release.h"

#include <string.h>

#define RECORDS_MAX 1000 /* that are examined for one target or directory */

/* The place */

static int find_tagged_place(struct slice_source *source)
{
    const struct replica_slice_snapshot *snapshot = source->snapshot;
    struct replica_release release = {.tree = snapshot->tree};
    memcpy(release.tag, snapshot->release.tag[0] != '\0' ? snapshot->release.tag : snapshot->tag,
           sizeof release.tag);
    return replica_release_find_place(source->volume, &release, false, &source->seeks, &source->seq);
}

/* Whether all commits that have been swept, or that came in an image, belong to the snapshot. */
static bool has_history(const struct replica_volume *volume, const struct replica_slice_snapshot *snapshot)
{
    const struct replica_volume_state *state = &volume->state;
    if (state->swept_seq <= state->base_seq && replica_vector_covers(&snapshot->vector, &state->base))
        return true;
    return volume_places_are_known(volume) && state->swept_seq <= volume->places.start_seq &&
           volume->places.start_stamp.hlc <= snapshot->floor;
}

static bool is_origin(const struct replica_volume *volume, const struct replica_slice_snapshot *snapshot)
{
    return replica_id_equal(&snapshot->origin, &volume->store) && volume_places_are_known(volume) &&
           snapshot->origin_seq >= replica_max(volume->state.swept_seq, volume->places.start_seq) &&
           snapshot->origin_seq <= volume->state.applied_seq;
}

int slice_source_open(struct slice_source *source, uint8_t section)
{
    const struct replica_slice_snapshot *snapshot = source->snapshot;
    const struct replica_volume *volume = source->volume;
    const int rv = slice_check_reached(volume, snapshot);
    source->map = volume->map;
    source->seq = volume->state.applied_seq;
    source->is_exact = source->has_history = true;
    if (rv != 0 || section == REPLICA_SLICE_CATALOG || REPLICA_MUTANT(SLICE_OF_NEWEST_STATE))
        return rv;
    if (snapshot->tag[0] != '\0')
        return find_tagged_place(source);
    if (is_origin(volume, snapshot)) {
        source->seq = snapshot->origin_seq;
    } else if (!replica_vector_covers(&snapshot->vector, &volume->state.applied)) {
        source->is_exact = false;
        source->has_history = has_history(volume, snapshot) || REPLICA_MUTANT(SLICE_WITHOUT_HISTORY);
    }
    /* Without the history, only its tombstone shows that a name has been removed since, and nothing shows an emptied directory. */
    return source->has_history ||
                   (section == REPLICA_SLICE_NAMES && volume->state.swept_floor <= snapshot->floor)
               ? 0
               : REPLICA_E_EXPIRED;
}

/* Versions */

/* Errors: NOTFOUND (the snapshot lacks that commit), EXPIRED (this replica has forgotten its dots). */
static int check_commit(struct slice_source *source, const struct replica_stamp *stamp)
{
    const struct replica_vector *vector = &source->snapshot->vector;
    struct volume_known known;
    if (stamp->hlc <= source->snapshot->floor || replica_id_equal(&stamp->commit, &source->member))
        return 0;
    int rv = volume_ids_read(source->volume, &stamp->commit, &known);
    source->seeks++;
    if (rv == REPLICA_E_NOTFOUND)
        rv = replica_vector_covers(vector, &source->volume->state.base) ? 0 : REPLICA_E_EXPIRED;
    else if (rv == 0 && !volume_ids_is_covered(&known, vector))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        source->member = stamp->commit;
    return rv;
}

/* The removal of an object keeps the entry of another commit, and only that entry is shown. */
static const struct replica_stamp *stamp_of(const struct replica_target_name *name,
                                            const struct replica_version *version)
{
    return name->target == REPLICA_TARGET_OBJECT && version->tombstone ? &version->base : &version->stamp;
}

static int check_version(struct slice_source *source, const struct replica_target_name *name,
                         const struct replica_version *version)
{
    const int rv = check_commit(source, &version->stamp);
    return rv != 0 ? rv : check_commit(source, stamp_of(name, version));
}

/* A loser counts only if it came after the first winner that the snapshot lacks. Any other lost within the snapshot, perhaps to a
 * removal that the map has forgotten since. */
static int consider_losers(struct slice_source *source, const struct replica_target_name *name,
                           uint64_t after_seq, struct replica_version *best)
{
    struct replica_version loser = {0};
    struct map_key prefix;
    map_key_start(&prefix, 'f', &source->map.volume);
    map_key_append_target(&prefix, name);
    map_key_append(&prefix, "", 1);
    struct replica_scan scan = MAP_SCAN(source->map.kv, prefix, 8, .left = &(size_t){RECORDS_MAX});
    while (replica_scan_next(&scan) && ~map_key_number(&scan) > after_seq) {
        int rv = map_version_decode(scan.value, scan.value_n, &loser);
        if (rv == 0)
            rv = check_version(source, name, &loser);
        if (rv == 0 && (name->target == REPLICA_TARGET_PATH || loser.entry.kind != 0) &&
            replica_stamp_compare(stamp_of(name, &loser), stamp_of(name, best)) > 0)
            rv = map_version_decode(scan.value, scan.value_n, best);
        scan.rv = rv == REPLICA_E_NOTFOUND ? 0 : rv;
    }
    replica_version_close(&loser);
    return replica_scan_end(&scan) == REPLICA_E_AGAIN ? REPLICA_E_EXPIRED : scan.rv;
}

int slice_source_correct_version(struct slice_source *source, const struct replica_target_name *name,
                                 struct replica_version *version)
{
    uint64_t lacking_seq = 0;
    int rv = source->is_exact ? 0 : check_version(source, name, version);
    for (size_t i = 0; rv == REPLICA_E_NOTFOUND; i++) {
        if (!source->has_history || i == RECORDS_MAX)
            return REPLICA_E_EXPIRED;
        lacking_seq = version->apply_seq;
        replica_version_close(version);
        rv = replica_map_get(&source->map, name, lacking_seq - 1, version);
        rv = rv == 0 ? check_version(source, name, version) : rv == REPLICA_E_NOTFOUND ? 0 : rv;
    }
    if (rv == 0 && lacking_seq > 0)
        rv = consider_losers(source, name, lacking_seq, version);
    return rv == 0 && replica_stamp_is_zero(&version->stamp) ? REPLICA_E_NOTFOUND : rv;
}

static int read_version(struct slice_source *source, const struct replica_target_name *name,
                        struct replica_version *ret_version)
{
    const int rv = replica_map_get(&source->map, name, source->seq, ret_version);
    return rv != 0 ? rv : slice_source_correct_version(source, name, ret_version);
}

/* Counts */

/* Whether the snapshot has a live name at a target-key, which is a link of the object unless that is NULL. */
static int is_live(struct slice_source *source, const uint8_t *target, size_t n,
                   const struct replica_id *object, bool *ret_is)
{
    struct replica_version version = {0};
    struct replica_target_name name;
    char text[REPLICA_PATH_MAX + 1];
    int rv = map_key_parse_target(target, n, text, &name);
    if (rv == 0)
        rv = read_version(source, &name, &version);
    *ret_is = rv == 0 && !version.tombstone &&
              (object == NULL ||
               (version.entry.kind == REPLICA_KIND_LINK && replica_id_equal(&version.entry.object, object)));
    replica_version_close(&version);
    source->seeks++;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Readers only ask whether a count is zero, and otherwise take it as an estimate (map_below.c). */
int slice_source_correct_count(struct slice_source *source, struct replica_path directory, uint64_t *count)
{
    struct map_newest newest;
    struct map_key prefix;
    bool has_name = false;
    if (source->is_exact)
        return 0;
    newest.found.size = 0;
    map_key_start(&prefix, 'e', &source->map.volume);
    map_key_append_path(&prefix, directory, (struct replica_path){"", 0});
    struct replica_scan scan =
        MAP_SCAN(source->map.kv, prefix, MAP_VERSION_SIZE, .left = &(size_t){RECORDS_MAX});
    while (!has_name && map_newest_next(&newest, &scan, source->seq))
        scan.rv = is_live(source, scan.key + PARTIAL_HEAD, scan.key_n - PARTIAL_HEAD - MAP_VERSION_SIZE, NULL,
                          &has_name);
    if (replica_scan_end(&scan) == 0)
        *count = has_name ? replica_max(*count, 1) : 0;
    return scan.rv == REPLICA_E_AGAIN ? 0 : scan.rv;
}

/* A name that lost on arrival is not among the object's names, but may win in the snapshot. Beyond RECORDS_MAX losers in the volume,
 * the number of links can be too low. `names` is the prefix of the object's names. */
static int count_lost_links(struct slice_source *source, const struct replica_id *object,
                            const struct map_key *names, uint32_t *links)
{
    struct replica_version loser = {0};
    struct map_key prefix, key;
    map_key_start(&prefix, 'f', &source->map.volume);
    struct replica_scan scan =
        REPLICA_SCAN(source->map.kv, prefix.bytes, prefix.size, .rest_min = MAP_VERSION_SIZE,
                     .left = &(size_t){RECORDS_MAX}, .reads = &source->seeks);
    while (*links < MAP_LINKS_MAX && replica_scan_next(&scan)) {
        const size_t n = scan.rest_n - MAP_VERSION_SIZE;
        bool is_named = false, is_link = false;
        scan.rv = map_version_decode(scan.value, scan.value_n, &loser);
        if (scan.rv != 0 || loser.entry.kind != REPLICA_KIND_LINK ||
            !replica_id_equal(&loser.entry.object, object))
            continue;
        map_key_set(&key, names->bytes, names->size);
        map_key_append(&key, scan.rest, n + 1);
        scan.rv = replica_kv_has_prefix(source->map.kv, key.bytes, key.size, &is_named);
        if (scan.rv == 0 && !is_named)
            scan.rv = is_live(source, scan.rest, n, object, &is_link);
        *links += is_link;
        map_key_set(&key, scan.key, prefix.size + n);
        map_key_append(&key, "\x01", 1); /* past the name's other losers */
        replica_scan_seek(&scan, key.bytes, key.size);
    }
    replica_version_close(&loser);
    return replica_scan_end(&scan) == REPLICA_E_AGAIN ? 0 : scan.rv;
}

int slice_source_read_object(struct slice_source *source, const struct replica_id *object,
                             struct replica_version *ret_version, uint32_t *ret_links)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = *object};
    struct map_newest newest = {.found.size = 0};
    struct map_key prefix;
    uint32_t links = 0;
    map_key_start(&prefix, 'n', &source->map.volume);
    map_key_append(&prefix, object->bytes, sizeof object->bytes);
    struct replica_scan scan = MAP_SCAN(source->map.kv, prefix, MAP_VERSION_SIZE);
    scan.rv = source->has_history ? read_version(source, &name, ret_version) : REPLICA_E_EXPIRED;
    while (links < MAP_LINKS_MAX && map_newest_next(&newest, &scan, source->seq)) {
        bool is_link = scan.value_n == 1 && scan.value[0] == 1;
        if (!source->is_exact)
            scan.rv = is_live(source, scan.rest, scan.rest_n - MAP_VERSION_SIZE, object, &is_link);
        links += is_link;
    }
    source->seeks += 2 + links / RECORDS_MAX;
    if (scan.rv == 0 && !source->is_exact)
        scan.rv = count_lost_links(source, object, &prefix, &links);
    *ret_links = links > 0 ? links : 1;
    return replica_scan_end(&scan);
}
