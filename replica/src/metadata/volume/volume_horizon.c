/* The horizon of a volume's history. What this store has deleted is one record of the log. */
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/hlc.h"
#include "replica/horizon.h"

/* Stamps rise with the order of application, except among concurrent commits. A search by stamp therefore checks this
 * many places after the last one that it has found. */
#define CONCURRENT_MAX 256

static uint64_t higher(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static void code_horizon(struct replica_codec *c, struct volume_horizon *horizon)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &horizon->expired_hlc, UINT64_MAX);
    replica_codec_uint(c, &horizon->freed_hlc, UINT64_MAX);
    replica_codec_uint(c, &horizon->freed_seq, UINT64_MAX);
    replica_codec_uint(c, &horizon->skipped_hlc, UINT64_MAX);
    replica_codec_end_exact(c);
}

void volume_horizon_write(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_horizon(&volume->state.id);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_horizon, &volume->horizon);
}

int volume_horizon_read(struct replica_volume *volume, const struct replica_buffer *value)
{
    return REPLICA_RECORD_DECODE(value->data, value->size, code_horizon, &volume->horizon);
}

/* What this store has deleted, or `other` if that reaches further. */
static struct replica_horizon join_own(const struct replica_volume *volume, struct replica_horizon other)
{
    const uint64_t expired_hlc = higher(volume->horizon.expired_hlc, other.expired_hlc);
    const uint64_t bytes = volume->state.totals.history_bytes;
    return (struct replica_horizon){
        .expired_hlc = expired_hlc,
        .freed_hlc = higher(expired_hlc, higher(volume->horizon.freed_hlc, other.freed_hlc)),
        .history_bytes = other.freed_hlc > higher(volume->horizon.freed_hlc, volume->horizon.expired_hlc) &&
                                 other.history_bytes < bytes
                             ? other.history_bytes
                             : bytes};
}

struct replica_horizon replica_volume_horizon_own(const struct replica_volume *volume)
{
    return join_own(volume, (struct replica_horizon){.expired_hlc = volume->horizon.skipped_hlc});
}

struct replica_horizon replica_volume_horizon(const struct replica_volume *volume)
{
    return join_own(volume, volume->horizon.voters);
}

void replica_volume_horizon_skip_history(struct replica_volume *volume, struct replica_kv_batch *log)
{
    volume->horizon.skipped_hlc = volume->state.hlc_high;
    volume_horizon_write(volume, log);
}

uint64_t replica_volume_horizon_skipped(const struct replica_volume *volume)
{
    return volume->horizon.skipped_hlc;
}

static int read_hlc_at(const struct replica_volume *volume, uint64_t seq, size_t *reads, uint64_t *ret_hlc)
{
    struct replica_buffer record;
    struct replica_delta delta;
    struct replica_dot dot;
    int rv = replica_volume_at(volume, seq, &dot);
    replica_buffer_init(&record);
    if (rv == 0)
        rv = replica_volume_read(volume, &dot, &record);
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &delta);
    if (rv == 0)
        *ret_hlc = delta.stamp_hlc;
    replica_buffer_close(&record);
    *reads += 2;
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_MALFORMED ? REPLICA_E_CORRUPT : rv;
}

/* Deltas that have left the log have no stamps to compare, so the times that the volume has noted stand in. */
static uint64_t estimate_seq(const struct replica_volume *volume, uint64_t hlc)
{
    for (size_t i = 0; i < volume->times_n && volume->times[i].seq < volume->state.base_seq; i++)
        if (replica_hlc_from_ms(volume->times[i].wall_ms) > hlc)
            return volume->times[i].seq;
    return volume->state.base_seq;
}

/* The last applied place whose commit is stamped at or below hlc. */
static int find_seq(const struct replica_volume *volume, uint64_t hlc, size_t *reads, uint64_t *ret_seq)
{
    const struct replica_volume_state *state = &volume->state;
    uint64_t low = state->base_seq, high = state->applied_seq, found, at = 0;
    int rv = 0;
    while (rv == 0 && low < high) {
        const uint64_t middle = high - (high - low) / 2;
        rv = read_hlc_at(volume, middle, reads, &at);
        if (at <= hlc)
            low = middle;
        else
            high = middle - 1;
    }
    found = low;
    for (uint64_t seq = low + 1; rv == 0 && seq <= state->applied_seq && seq <= low + CONCURRENT_MAX; seq++) {
        rv = read_hlc_at(volume, seq, reads, &at);
        found = at <= hlc ? seq : found;
    }
    if (rv == 0)
        *ret_seq = found > state->base_seq ? found : estimate_seq(volume, hlc);
    return rv;
}

int replica_volume_horizon_adopt(struct replica_volume *volume, struct replica_horizon voters, size_t *reads)
{
    uint64_t seq = 0;
    const int rv = voters.freed_hlc == 0 ? 0 : find_seq(volume, voters.freed_hlc, reads, &seq);
    if (rv != 0)
        return rv;
    volume->horizon.voters = voters;
    volume->horizon.voters_seq = seq;
    return 0;
}

int replica_volume_horizon_keeps(const struct replica_volume *volume, const struct replica_version *version,
                                 bool *ret_keeps)
{
    const struct replica_horizon horizon = replica_volume_horizon(volume);
    *ret_keeps = version->tombstone || version->entry.blob.kind != REPLICA_BLOB_CONTENT ||
                 version->replaced_hlc == 0 ||
                 version->replaced_hlc > (version->lost ? horizon.expired_hlc : horizon.freed_hlc);
    return *ret_keeps ? 0 : map_reference_is_current(&volume->map, &version->entry.blob.content, ret_keeps);
}

bool replica_volume_horizon_lacks_versions(const struct replica_volume *volume)
{
    return !volume_places_are_known(volume) || volume->places.start_seq > volume->swept_contents_seq;
}
