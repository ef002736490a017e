/* Writes an archive's snapshot into an empty map.
 *
 * The winners come in the order of the map's keys: by directory and name, and the newest of a target first. So each is
 * merged with the one that follows it, and nothing has to be read. The records that the map derives from versions are
 * computed here, and never taken from the archive. */
#include "versions/archive/archive.h"

#include "replica/error.h"
#include "replica/map_time.h"

#include <stdlib.h>

void archive_snapshot_close(struct archive_snapshot *snapshot)
{
    replica_version_close(&snapshot->winner.version);
    replica_buffer_close(&snapshot->directory);
    free(snapshot->changes);
    free(snapshot->changed_places);
}

/* Directories */

static int compare_places(const void *a, const void *b)
{
    const uint64_t one = *(const uint64_t *)a, other = *(const uint64_t *)b;
    return (one > other) - (one < other);
}

static void end_directory(struct archive_snapshot *snapshot, const struct replica_map *map,
                          struct replica_kv_batch *pending)
{
    const struct replica_path path = {(const char *)snapshot->directory.data, snapshot->directory.size};
    uint64_t names = 0;
    if (snapshot->changed_n > 1)
        qsort(snapshot->changed_places, snapshot->changed_n, sizeof *snapshot->changed_places,
              compare_places);
    for (size_t i = 0; i < snapshot->changed_n; i++) {
        const uint64_t place = snapshot->changed_places[i];
        if (snapshot->changes[place] == 0)
            continue;
        names += (uint64_t)snapshot->changes[place];
        snapshot->changes[place] = 0;
        map_apply_put_children(map, path, place, names, pending);
    }
    snapshot->changed_n = 0;

    if (snapshot->time.order != 0)
        map_time_put(map, path, MAP_TIME_OF_NAMES, snapshot->time_place, snapshot->time, pending);
    snapshot->time = (struct replica_directory_time){0};
}

static int count_name(struct archive_snapshot *snapshot, const struct replica_map *map, int change,
                      struct replica_kv_batch *pending)
{
    const uint64_t place = snapshot->winner_place;
    struct replica_path parent, name;
    replica_path_split(snapshot->winner.name.path, &parent, &name);
    if (replica_bytes_compare(parent.text, parent.size, snapshot->directory.data, snapshot->directory.size) !=
        0) {
        end_directory(snapshot, map, pending);
        replica_buffer_clear(&snapshot->directory);
        replica_buffer_append(&snapshot->directory, parent.text, parent.size);
    }
    if (snapshot->changes == NULL)
        snapshot->changes = calloc(snapshot->kept_places + 1, sizeof *snapshot->changes);
    if (snapshot->changes == NULL || snapshot->directory.failed ||
        replica_grow(&snapshot->changed_places, snapshot->changed_n, &snapshot->changed_capacity,
                     sizeof *snapshot->changed_places) != 0)
        return REPLICA_E_NOMEM;
    if (snapshot->changes[place] == 0)
        snapshot->changed_places[snapshot->changed_n++] = place;
    snapshot->changes[place] += change;
    return 0;
}

/* Versions */

static struct replica_op op_of(const struct cut_item *item)
{
    return (struct replica_op){.target = item->name.target,
                               .path = item->name.path,
                               .object = item->name.object,
                               .base = item->version.base,
                               .tombstone = item->version.tombstone,
                               .entry = item->version.entry};
}

/* Returns the change in the number of names, as map_apply_over does. */
static int merge(struct archive_snapshot *snapshot, const struct replica_map *map,
                 const struct cut_item *item, uint64_t place, const struct replica_version *before,
                 struct replica_kv_batch *pending)
{
    const struct replica_version *version = &item->version;
    const struct replica_apply apply = {
        .apply_seq = place, .stamp = version->stamp, .node = version->node, .time_ms = version->time_ms};
    const struct replica_op op = op_of(item);
    return map_apply_over(map, &apply, &op, before, pending, &snapshot->totals);
}

static int write_winner(struct archive_snapshot *snapshot, const struct replica_map *map,
                        const struct replica_version *before, struct replica_kv_batch *pending)
{
    const int change = merge(snapshot, map, &snapshot->winner, snapshot->winner_place, before, pending);
    const struct replica_op op = op_of(&snapshot->winner);

    const int rv = change == 0 ? 0 : count_name(snapshot, map, change, pending);
    if (rv != 0 || !map_time_is_kept(&op))
        return rv;

    const struct replica_op_times times = replica_map_time_estimate(&op, snapshot->winner.version.time_ms);
    if (times.own.order != 0)
        map_time_put(map, op.path, MAP_TIME_OF_ENTRY, snapshot->winner_place, times.own, pending);

    /* Only a name that was counted lies in the current directory. */
    if (change != 0 && replica_op_is_later_time(times.parent, snapshot->time)) {
        snapshot->time = times.parent;
        snapshot->time_place = snapshot->winner_place;
    }
    return 0;
}

static int keep_winner(struct archive_snapshot *snapshot, const struct archive_item *item)
{
    const struct cut_item *given = &item->version;
    struct cut_item *winner = &snapshot->winner;
    int rv;
    snapshot->winner_place = item->place;
    winner->target.size = 0;
    map_key_append(&winner->target, given->target.bytes, given->target.size);
    rv = map_key_parse_target(winner->target.bytes, winner->target.size, winner->text, &winner->name);
    return rv != 0
               ? rv
               : map_version_decode(given->version.bytes.data, given->version.bytes.size, &winner->version);
}

int archive_snapshot_add_winner(struct archive_snapshot *snapshot, const struct replica_map *map,
                                const struct archive_item *item, struct replica_kv_batch *pending)
{
    const struct cut_item *winner = &snapshot->winner, *given = &item->version;
    int order, rv;
    if (snapshot->winner_place == 0)
        return keep_winner(snapshot, item);
    order = replica_bytes_compare(given->target.bytes, given->target.size, winner->target.bytes,
                                  winner->target.size);
    if (order < 0 || (order == 0 && item->place >= snapshot->winner_place))
        return REPLICA_E_MALFORMED;
    /* The removal of an object is recorded again whenever it keeps a newer entry. The oldest record has its place. */
    if (order == 0 && replica_stamp_compare(&given->version.stamp, &winner->version.stamp) >= 0) {
        snapshot->winner_place = item->place;
        return 0;
    }
    rv = write_winner(snapshot, map, order == 0 ? &given->version : NULL, pending);
    return rv != 0 ? rv : keep_winner(snapshot, item);
}

int archive_snapshot_end_winners(struct archive_snapshot *snapshot, const struct replica_map *map,
                                 struct replica_kv_batch *pending)
{
    const int rv = snapshot->winner_place == 0 ? 0 : write_winner(snapshot, map, NULL, pending);
    snapshot->winner_place = 0;
    end_directory(snapshot, map, pending);
    return rv;
}

/* A version that lost against a removal which has been forgotten since is left out. */
int archive_snapshot_add_loser(struct archive_snapshot *snapshot, const struct replica_map *map,
                               const struct archive_item *item, struct replica_kv_batch *pending)
{
    struct replica_version winner;
    int rv;
    replica_version_init(&winner);
    rv = replica_map_get(map, &item->version.name, item->place, &winner);
    if (rv == 0 && replica_stamp_compare(&winner.stamp, &item->version.version.stamp) > 0)
        (void)merge(snapshot, map, &item->version, item->place, &winner, pending);
    replica_version_close(&winner);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}
