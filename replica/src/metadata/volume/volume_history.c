/* Promises, floors and times: one record of the log, written when one of them changes. */
#include "metadata/volume/volume.h"
#include "replica/array.h"
#include "replica/error.h"
#include "replica/history.h"

#include <assert.h>
#include <string.h>

#define BELIEVED_AFTER 4 /* spans between two times, an hour: a clock that is behind for longer is right */

static void code_history(struct replica_codec *c, struct replica_volume *volume)
{
    struct replica_volume_state *state = &volume->state;
    replica_codec_begin(c);
    replica_codec_uint(c, &state->promised, UINT64_MAX);
    replica_codec_uint(c, &state->floor, UINT64_MAX);
    replica_codec_vector(c, &state->floor_vector);
    replica_codec_uint(c, &state->swept_floor, UINT64_MAX);
    replica_codec_uint(c, &state->swept_seq, UINT64_MAX);
    replica_codec_uint(c, &volume->swept_contents_seq, UINT64_MAX);
    replica_codec_bool(c, replica_codec_is_decoding(c) ? &volume->sweep_unfinished : &volume->sweeping);
    REPLICA_CODEC_EACH_OF (c, i, &volume->times_n, REPLICA_TIMES_MAX, 2) {
        replica_codec_uint(c, &volume->times[i].seq, UINT64_MAX);
        replica_codec_uint(c, &volume->times[i].wall_ms, UINT64_MAX);
    }
    if (replica_codec_has_more(c, volume->forgotten_hlc != state->swept_floor))
        replica_codec_uint(c, &volume->forgotten_hlc, UINT64_MAX);
    else if (replica_codec_is_decoding(c))
        volume->forgotten_hlc = state->swept_floor;
    replica_codec_end_exact(c);
}

void volume_history_write(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_history(&volume->state.id);
    assert(volume->times_n <= REPLICA_TIMES_MAX);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_history, volume);
}

int volume_history_read(struct replica_volume *volume, const struct replica_buffer *value)
{
    return REPLICA_RECORD_DECODE(value->data, value->size, code_history, volume);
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

bool replica_volume_history_may_be_forgotten(const struct replica_volume *volume, uint64_t hlc)
{
    return hlc <= volume->forgotten_hlc;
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
    replica_array_remove(volume->times, &volume->times_n, sizeof *volume->times, least);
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
