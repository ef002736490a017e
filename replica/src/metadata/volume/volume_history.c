/* Promises, floors and times: one record of the log, written when one of them changes. */
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/history.h"

#include <assert.h>
#include <string.h>

#define BELIEVED_AFTER 4 /* spans between two times, an hour: a clock that is behind for longer is right */

void volume_history_write(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_volume_state *state = &volume->state;
    struct replica_log_key key = replica_log_key_history(&state->id);
    struct replica_buffer value;
    assert(volume->times_n <= REPLICA_TIMES_MAX);
    replica_buffer_init(&value);
    replica_pack_array(&value, 8);
    replica_pack_uint(&value, state->promised);
    replica_pack_uint(&value, state->floor);
    replica_vector_pack(&value, &state->floor_vector);
    replica_pack_uint(&value, state->swept_floor);
    replica_pack_uint(&value, state->swept_seq);
    replica_pack_uint(&value, volume->swept_contents_seq);
    replica_pack_bool(&value, volume->sweeping);
    replica_pack_array(&value, volume->times_n * 2);
    for (size_t i = 0; i < volume->times_n; i++) {
        replica_pack_uint(&value, volume->times[i].seq);
        replica_pack_uint(&value, volume->times[i].wall_ms);
    }
    replica_kv_batch_put(log, key.bytes, key.size, value.data, value.size);
    if (value.failed)
        log->failed = true;
    replica_buffer_close(&value);
}

int volume_history_read(struct replica_volume *volume, const struct replica_buffer *value)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_pack_reader reader;
    size_t n, times;
    replica_pack_reader_init(&reader, value->data, value->size);
    replica_pack_read_array(&reader, 64, &n);
    replica_pack_read_uint(&reader, UINT64_MAX, &state->promised);
    replica_pack_read_uint(&reader, UINT64_MAX, &state->floor);
    replica_vector_read(&reader, &state->floor_vector);
    replica_pack_read_uint(&reader, UINT64_MAX, &state->swept_floor);
    replica_pack_read_uint(&reader, UINT64_MAX, &state->swept_seq);
    replica_pack_read_uint(&reader, UINT64_MAX, &volume->swept_contents_seq);
    replica_pack_read_bool(&reader, &volume->sweep_unfinished);
    replica_pack_read_array(&reader, REPLICA_TIMES_MAX * 2, &times);
    for (volume->times_n = 0; !reader.failed && volume->times_n < times / 2; volume->times_n++) {
        replica_pack_read_uint(&reader, UINT64_MAX, &volume->times[volume->times_n].seq);
        replica_pack_read_uint(&reader, UINT64_MAX, &volume->times[volume->times_n].wall_ms);
    }
    return replica_pack_reader_finish(&reader) != 0 || n != 8 ? REPLICA_E_CORRUPT : 0;
}

void replica_volume_history_promise(struct replica_volume *volume, uint64_t hlc, struct replica_kv_batch *log)
{
    if (hlc <= volume->state.promised)
        return;
    volume->state.promised = hlc;
    volume_history_write(volume, log);
}

void replica_volume_history_set_floor(struct replica_volume *volume, uint64_t hlc,
                                      const struct replica_vector *vector, struct replica_kv_batch *log)
{
    if (hlc <= volume->state.floor)
        return;
    volume->state.floor = hlc;
    volume->state.floor_vector = *vector;
    volume_history_write(volume, log);
}

bool replica_volume_history_is_expired(const struct replica_volume *volume, uint64_t hlc)
{
    return hlc <= volume->state.floor &&
           replica_vector_covers(&volume->state.held, &volume->state.floor_vector);
}

/* The time that is missed least when there are too many: the one whose neighbours lie closest together, for
 * its age. */
static void drop_time(struct replica_volume *volume, uint64_t wall_ms)
{
    size_t least = 1;
    uint64_t least_gap = UINT64_MAX;
    assert(volume->times_n == REPLICA_TIMES_MAX);
    for (size_t i = 1; i + 1 < volume->times_n; i++) {
        uint64_t age = wall_ms > volume->times[i].wall_ms ? wall_ms - volume->times[i].wall_ms : 0;
        uint64_t gap = (volume->times[i + 1].wall_ms - volume->times[i - 1].wall_ms) * 1000 / (age + 1);
        if (gap < least_gap) {
            least = i;
            least_gap = gap;
        }
    }
    memmove(&volume->times[least], &volume->times[least + 1],
            (volume->times_n - least - 1) * sizeof volume->times[0]);
    volume->times_n--;
}

/* Forgets times that were noted while the clock was ahead, as they would hold up all later ones. It waits
 * before it does so: the clock may only be behind for a while, and then history would be forgotten too
 * early */
static void drop_times_ahead(struct replica_volume *volume, uint64_t wall_ms, uint64_t every_ms)
{
    uint64_t newest_ms = volume->times_n > 0 ? volume->times[volume->times_n - 1].wall_ms : 0;
    bool behind = wall_ms + every_ms < newest_ms;
    if (!behind || volume->behind_since_ms == 0 || wall_ms < volume->behind_since_ms)
        volume->behind_since_ms = behind ? wall_ms : 0;
    if (!behind || wall_ms - volume->behind_since_ms < BELIEVED_AFTER * every_ms)
        return;
    while (volume->times_n > 0 && volume->times[volume->times_n - 1].wall_ms > wall_ms)
        volume->times_n--;
}

void volume_history_note_time_at(struct replica_volume *volume, uint64_t seq, uint64_t wall_ms,
                                 uint64_t every_ms, struct replica_kv_batch *log)
{
    const struct volume_time *last = volume->times_n > 0 ? &volume->times[volume->times_n - 1] : NULL;
    if (seq == 0 || (last != NULL && (seq <= last->seq || wall_ms < last->wall_ms + every_ms)))
        return;
    if (volume->times_n == REPLICA_TIMES_MAX)
        drop_time(volume, wall_ms);
    assert(volume->times_n < REPLICA_TIMES_MAX);
    volume->times[volume->times_n++] = (struct volume_time){.seq = seq, .wall_ms = wall_ms};
    volume_history_write(volume, log);
}

void replica_volume_history_note_time(struct replica_volume *volume, uint64_t wall_ms, uint64_t every_ms,
                                      struct replica_kv_batch *log)
{
    drop_times_ahead(volume, wall_ms, every_ms);
    volume_history_note_time_at(volume, volume->state.applied_seq, wall_ms, every_ms, log);
}

uint64_t replica_volume_history_reached(const struct replica_volume *volume, uint64_t wall_ms)
{
    uint64_t seq = 0;
    for (size_t i = 0; i < volume->times_n && volume->times[i].wall_ms <= wall_ms; i++)
        seq = volume->times[i].seq;
    return seq;
}

uint64_t replica_volume_history_next_time(const struct replica_volume *volume, uint64_t seq)
{
    for (size_t i = 0; i < volume->times_n; i++)
        if (volume->times[i].seq > seq)
            return volume->times[i].seq;
    return UINT64_MAX;
}
