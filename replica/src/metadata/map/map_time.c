/* One delta can report a directory's time twice: with the op on its entry, and with the ops on its names. A batch cannot read
 * its own writes, so each of the two sources has its own records, and a read takes the later one. */
#include "replica/map_time.h"

#include "metadata/map/map.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/tag.h"

#include <assert.h>

#define NS_PER_MS 1000000

void map_time_key(const struct replica_id *volume, struct replica_path dir, enum map_time_source source,
                  struct map_key *ret_key)
{
    const uint8_t end[MAP_TIME_SOURCE_SIZE] = {0, (uint8_t)source};

    map_key_start(ret_key, 't', volume);
    map_key_append(ret_key, dir.text, dir.size);
    map_key_append(ret_key, end, sizeof end);
}

/* Raises *time to the newest record of that source at seq. */
static int read_source(const struct replica_map *map, struct replica_kv_cursor *cursor,
                       struct replica_path dir, enum map_time_source source, uint64_t seq,
                       struct replica_directory_time *time)
{
    struct replica_directory_time stored;
    const uint8_t *at, *value;
    struct map_key key;
    size_t n, value_n;

    map_time_key(&map->volume, dir, source, &key);
    map_key_append_inverted(&key, seq);
    replica_kv_cursor_seek(cursor, key.bytes, key.size);
    if (!replica_kv_cursor_within(cursor, key.bytes, key.size - 8, 8, &at, &n) || n != key.size)
        return 0;

    replica_kv_cursor_value(cursor, &value, &value_n);
    const int rv = REPLICA_RECORD_DECODE(value, value_n, replica_op_code_time, &stored);
    if (rv == 0)
        *time = replica_op_later_time(*time, stored);
    return rv;
}

int replica_map_time_get(const struct replica_map *map, struct replica_path dir, uint64_t apply_seq,
                         struct replica_directory_time *ret_time)
{
    struct replica_directory_time time = {0};
    struct replica_kv_cursor *cursor;

    int rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv != 0)
        return rv;

    rv = read_source(map, cursor, dir, MAP_TIME_OF_ENTRY, apply_seq, &time);
    if (rv == 0)
        rv = read_source(map, cursor, dir, MAP_TIME_OF_NAMES, apply_seq, &time);
    rv = replica_kv_cursor_end(&cursor, rv);
    if (rv == 0)
        *ret_time = time;
    return rv;
}

void map_time_put(const struct replica_map *map, struct replica_path dir, enum map_time_source source,
                  uint64_t seq, struct replica_directory_time time, struct replica_kv_batch *pending)
{
    struct map_key key;

    map_time_key(&map->volume, dir, source, &key);
    map_key_append_inverted(&key, seq);
    REPLICA_RECORD_PUT(pending, key.bytes, key.size, replica_op_code_time, &time);
}

int map_time_raise(const struct replica_map *map, struct replica_path dir, enum map_time_source source,
                   uint64_t seq, struct replica_directory_time time, struct replica_kv_batch *pending)
{
    struct replica_directory_time before;
    assert(seq > 0);

    const int rv = replica_map_time_get(map, dir, seq - 1, &before);
    if (rv != 0)
        return rv;

    if (replica_op_is_later_time(time, before) || REPLICA_MUTANT(LAST_DIRECTORY_TIME_WINS))
        map_time_put(map, dir, source, seq, time, pending);
    return 0;
}

struct replica_op_times replica_map_time_estimate(const struct replica_op *op, uint64_t time_ms)
{
    const uint64_t commit_ns = replica_min(time_ms, INT64_MAX / NS_PER_MS) * NS_PER_MS;
    struct replica_op_times times = {.are_given = true};

    if (op->tombstone || replica_stamp_is_zero(&op->base))
        times.parent = (struct replica_directory_time){commit_ns, (int64_t)commit_ns};

    /* The entry wins against the names of its own commit, because a copy of a tree has to keep its times. */
    if (!op->tombstone && op->entry.kind == REPLICA_KIND_DIRECTORY)
        times.own = (struct replica_directory_time){commit_ns + 1, op->entry.mtime_ns};
    return times;
}

int map_time_apply(const struct replica_map *map, const struct replica_apply *apply,
                   const struct replica_op *op, struct replica_map_run *run, struct replica_kv_batch *pending,
                   size_t *reads)
{
    struct replica_op_times times = op->times;
    struct replica_path parent, name;
    assert(map_time_is_kept(op));

    if (!times.are_given)
        times = replica_map_time_estimate(op, apply->time_ms);

    if (times.own.order != 0 && !op->tombstone && op->entry.kind == REPLICA_KIND_DIRECTORY) {
        *reads += 1;
        const int rv = map_time_raise(map, op->path, MAP_TIME_OF_ENTRY, apply->apply_seq, times.own, pending);
        if (rv != 0)
            return rv;
    }

    /* The ops of one directory share a record, which only a later time may overwrite. */
    if (op->path.size == 0 || times.parent.order == 0 || !replica_op_is_later_time(times.parent, run->time))
        return 0;

    assert(run->any);
    run->time = times.parent;
    *reads += 1;
    replica_path_split(op->path, &parent, &name);
    return map_time_raise(map, parent, MAP_TIME_OF_NAMES, apply->apply_seq, times.parent, pending);
}

bool map_time_is_kept(const struct replica_op *op)
{
    return op->target == REPLICA_TARGET_PATH && !replica_tag_is_reserved(op->path);
}

int map_time_parse_key(const uint8_t *key, size_t n, struct replica_path *ret_dir)
{
    const size_t head = 1 + REPLICA_ID_SIZE, tail = MAP_TIME_SOURCE_SIZE + MAP_VERSION_SIZE;

    if (n < head + tail || n - head - tail > REPLICA_PATH_MAX)
        return REPLICA_E_CORRUPT;
    *ret_dir = (struct replica_path){(const char *)key + head, n - head - tail};
    return 0;
}

int map_time_is_needed(const struct replica_map *map, struct replica_path dir, bool *ret_is_needed)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = dir};
    struct replica_version version = {0};

    const int rv = replica_map_get(map, &name, MAP_NOW, &version);
    replica_version_close(&version);
    *ret_is_needed = true;
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    /* The root is shown without a version, and so is a directory that has anything below it. */
    if (dir.size == 0)
        return 0;
    return map_below_knows(map, dir, ret_is_needed);
}
