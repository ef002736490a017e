/* The keys and the encoding of slices, and the description of a snapshot. */
#include "metadata/partial/partial.h"

#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/purge.h"

#include <string.h>

#define PLACES_MAX 250 /* that are searched for a vector */

int replica_slice_key_compare(const struct replica_slice_key *a, const struct replica_slice_key *b)
{
    return replica_bytes_compare(a->bytes, a->size, b->bytes, b->size);
}

/* A longer key is the bound of a seek. No record is that long, so its end is irrelevant. */
void slice_key_set(struct replica_slice_key *key, uint8_t section, const void *rest, size_t n)
{
    const uint8_t *bytes = rest, *end = memchr(bytes, 0, n);
    if (end != NULL && section != REPLICA_SLICE_COUNTS) /* The first zero ends the parent. */
        end = memchr(end + 1, 0, n - (size_t)(end + 1 - bytes));
    key->size = 1 + replica_min(end != NULL ? (size_t)(end - bytes) : n, sizeof key->bytes - 2);
    key->bytes[0] = section;
    memmove(key->bytes + 1, bytes, key->size - 1);
}

void slice_key_to_map(const struct replica_slice_key *key, const struct replica_id *volume,
                      struct map_key *ret_key)
{
    map_key_start(ret_key, key->bytes[0] == REPLICA_SLICE_COUNTS ? 'd' : 'e', volume);
    map_key_append(ret_key, key->bytes + 1, key->size - 1);
}

void replica_slice_code_key(struct replica_codec *c, struct replica_slice_key *key)
{
    replica_codec_bin_copy(c, key->bytes, &key->size, sizeof key->bytes);
    replica_codec_require(c, key->size > 0 && key->bytes[0] >= REPLICA_SLICE_CATALOG &&
                                 key->bytes[0] <= REPLICA_SLICE_NAMES);
}

static void code_release(struct replica_codec *c, struct replica_slice_snapshot *snapshot)
{
    char *tag = snapshot->release.tag;
    if (replica_codec_is_decoding(c)) {
        snapshot->is_release = replica_codec_has_more(c, false);
        memset(&snapshot->release, 0, sizeof snapshot->release);
    }
    if (!snapshot->is_release)
        return;
    replica_codec_text(c, tag, sizeof snapshot->release.tag);
    replica_codec_require(c, tag[0] == '\0' ||
                                 replica_tag_name_is_valid((struct replica_path){tag, strlen(tag)}));
    replica_codec_text(c, snapshot->release.source, sizeof snapshot->release.source);
    replica_codec_stamp(c, &snapshot->release.stamp);
}

void replica_slice_code_snapshot(struct replica_codec *c, struct replica_slice_snapshot *snapshot)
{
    replica_codec_begin(c);
    replica_codec_vector(c, &snapshot->vector);
    replica_codec_id(c, &snapshot->origin);
    replica_codec_uint(c, &snapshot->origin_seq, MAP_NOW);
    replica_codec_stamp(c, &snapshot->witness);
    replica_codec_uint(c, &snapshot->floor, UINT64_MAX);
    replica_codec_uint(c, &snapshot->purges_n, UINT64_MAX);
    replica_codec_text(c, snapshot->tag, sizeof snapshot->tag);
    replica_codec_id(c, &snapshot->tree);
    replica_codec_uint(c, &snapshot->bytes, UINT64_MAX);
    replica_codec_uint(c, &snapshot->inodes, UINT64_MAX);
    replica_codec_require(c, snapshot->tag[0] == '\0' ? replica_id_is_zero(&snapshot->tree)
                                                      : replica_tag_name_is_valid((struct replica_path){
                                                            snapshot->tag, strlen(snapshot->tag)}));
    code_release(c, snapshot);
    replica_codec_end(c);
}

void replica_slice_code(struct replica_codec *c, struct replica_slice *slice)
{
    const struct replica_slice_key *from = &slice->from, *to = &slice->to;
    replica_codec_begin(c);
    replica_slice_code_key(c, &slice->from);
    replica_codec_bin_copy(c, slice->to.bytes, &slice->to.size, sizeof slice->to.bytes);
    replica_codec_require(c, replica_slice_key_compare(from, to) < 0 &&
                                 to->bytes[0] == from->bytes[0] + (to->size == 1));
    replica_codec_uint(c, &slice->purges_n, UINT64_MAX);
    replica_codec_bin(c, &slice->records, &slice->records_size, 2 * (size_t)REPLICA_SLICE_SIZE_MAX);
    replica_codec_end(c);
}

void slice_code_record(struct replica_codec *c, struct slice_record *record)
{
    replica_codec_begin(c);
    replica_codec_bin(c, &record->key, &record->key_n, REPLICA_PATH_MAX + 2);
    replica_codec_bin(c, &record->value, &record->value_n, REPLICA_KV_VALUE_MAX);
    const bool has_times = record->time.order != 0 || record->root_time.order != 0;
    if (replica_codec_has_more(c, record->object_n > 0 || has_times)) {
        replica_codec_bin(c, &record->object, &record->object_n, REPLICA_KV_VALUE_MAX);
        replica_codec_uint(c, &record->links, MAP_LINKS_MAX);
    }
    if (replica_codec_has_more(c, has_times)) {
        replica_op_code_time(c, &record->time);
        replica_op_code_time(c, &record->root_time);
    }
    replica_codec_end(c);
}

/* Snapshots */

int replica_slice_find_tree(const struct replica_map *map, uint64_t apply_seq, const char *tag,
                            struct replica_id *ret_tree)
{
    const struct replica_tag_path path = replica_tag_pointer_path(tag);
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH,
                                             .path = replica_tag_path_of(&path)};
    struct replica_version version = {0};
    int rv = replica_map_get(map, &name, apply_seq, &version);
    if (rv == 0 && (version.tombstone || !replica_tag_pointer_read(&version.entry, ret_tree)))
        rv = REPLICA_E_NOTFOUND;
    replica_version_close(&version);
    return rv;
}

int replica_slice_count_purges(const struct replica_volume *volume, uint64_t *ret_n)
{
    return replica_map_children(&volume->map, PURGE_RECORDS, volume->state.applied_seq, ret_n);
}

int replica_slice_describe(const struct replica_volume *volume, const char *tag,
                           struct replica_slice_snapshot *ret_snapshot)
{
    const struct replica_volume_state *state = &volume->state;
    struct replica_slice_snapshot snapshot = {.vector = state->applied,
                                              .origin = volume->store,
                                              .origin_seq = state->applied_seq,
                                              .floor = state->swept_floor,
                                              .bytes = state->totals.bytes,
                                              .inodes = state->totals.inodes};
    struct replica_buffer record = {0};
    struct replica_delta delta;
    int rv = volume_places_read(volume, state->applied_seq, &record, &delta);
    if (rv == 0)
        snapshot.witness = replica_delta_stamp(&delta);
    replica_buffer_close(&record);
    if (replica_vector_covers(&state->applied, &state->floor_vector))
        snapshot.floor = replica_max(snapshot.floor, state->floor);
    memcpy(snapshot.tag, tag, strnlen(tag, REPLICA_TAG_NAME_MAX));
    if (rv == 0 || rv == REPLICA_E_EXPIRED)
        rv = replica_slice_count_purges(volume, &snapshot.purges_n);
    if (rv == 0 && tag[0] != '\0')
        rv = replica_slice_find_tree(&volume->map, state->applied_seq, tag, &snapshot.tree);
    if (rv == 0)
        *ret_snapshot = snapshot;
    return rv;
}

int slice_check_reached(const struct replica_volume *volume, const struct replica_slice_snapshot *snapshot)
{
    struct replica_dot dot;
    if (volume->state.map_lost || !replica_vector_covers(&volume->state.applied, &snapshot->vector))
        return REPLICA_E_BUSY;
    if (snapshot->witness.hlc <= volume->forgotten_hlc)
        return 0;
    const int rv = replica_volume_find(volume, &snapshot->witness.commit, &snapshot->vector, &dot);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_EXPIRED : rv;
}

int replica_slice_find_place(const struct replica_volume *volume,
                             const struct replica_slice_snapshot *snapshot, size_t *reads, uint64_t *ret_seq)
{
    const struct replica_volume_state *state = &volume->state;
    struct replica_vector vector = state->applied;
    uint64_t seq = state->applied_seq;
    int rv = slice_check_reached(volume, snapshot);
    for (; rv == 0 && !replica_vector_covers(&snapshot->vector, &vector) &&
           !REPLICA_MUTANT(SETTLE_ON_LATER_STATE);
         seq--, ++*reads) {
        struct replica_dot dot;
        if (seq <= replica_max(state->base_seq, volume_sweep_reach(volume)) ||
            state->applied_seq - seq == PLACES_MAX)
            return REPLICA_E_NOTFOUND;
        rv = replica_volume_at(volume, seq, &dot);
        if (rv == 0)
            rv = replica_vector_covers_dot(&snapshot->vector, &dot)
                     ? REPLICA_E_NOTFOUND
                     : replica_vector_set(&vector, &dot.actor, dot.seq - 1);
    }
    if (rv == 0)
        *ret_seq = seq;
    return rv == REPLICA_E_BUSY || rv == REPLICA_E_EXPIRED ? REPLICA_E_NOTFOUND : rv;
}
