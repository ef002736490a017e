/* A replica's durable state of purges, and what makes a pass due. */
#include "metadata/volume/volume.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/scan.h"

#define UNAPPLIED_MAX 1000 /* deltas that are read for one question; further ones count as late */

bool replica_purge_has_path(struct replica_path path)
{
    return replica_path_is_below(path, PURGE_RECORDS);
}

bool replica_purge_has_history(const struct replica_volume *volume)
{
    return !replica_volume_horizon_lacks_versions(volume) && !volume->state.is_lean &&
           (!volume->has_missed_trees || volume->fill_seq <= volume->swept_contents_seq);
}

const struct replica_purge_state *replica_purge_state(const struct replica_volume *volume)
{
    return &volume->purge.state;
}

static void code_purge_state(struct replica_codec *c, struct replica_purge_state *state)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &state->records_n, UINT64_MAX);
    replica_codec_id(c, &state->digest);
    replica_codec_uint(c, &state->hlc, UINT64_MAX);
    replica_codec_uint(c, &state->loaded_seq, UINT64_MAX);
    replica_codec_uint(c, &state->settled_seq, UINT64_MAX);
    replica_codec_uint(c, &state->erased_seq, UINT64_MAX);
    replica_codec_bool(c, &state->is_due);
    replica_codec_bool(c, &state->needs_wipe);
    replica_codec_uint(c, &state->copies_n, UINT64_MAX);
    replica_codec_content_id(c, &state->copy);
    replica_codec_end_exact(c);
}

void purge_save(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_purge(&volume->state.id);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_purge_state, &volume->purge.state);
}

static void code_unrecorded(struct replica_codec *c, struct purge_unrecorded *data)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &data->seq, UINT64_MAX);
    replica_codec_end(c);
}

int purge_add_unrecorded(struct replica_volume *volume, const struct replica_id *digest,
                         struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_unrecorded(&volume->state.id, digest);
    struct purge_unrecorded *data =
        REPLICA_SET_ADD(&volume->purge.unrecorded, struct purge_unrecorded, digest);
    if (data == NULL)
        return REPLICA_E_NOMEM;

    data->seq = volume->purge.state.loaded_seq;
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_unrecorded, data);
    return 0;
}

void purge_clear_unrecorded(struct replica_volume *volume, struct replica_kv_batch *log)
{
    REPLICA_SET_EACH (const struct purge_unrecorded, data, &volume->purge.unrecorded) {
        const struct replica_log_key key = replica_log_key_unrecorded(&volume->state.id, &data->digest);
        replica_kv_batch_delete(log, key.bytes, key.size);
    }
    replica_set_close(&volume->purge.unrecorded);
}

static int load_unrecorded(struct replica_volume *volume)
{
    struct replica_id digest = {{0}};
    const struct replica_log_key first = replica_log_key_unrecorded(&volume->state.id, &digest);
    struct replica_scan scan =
        REPLICA_SCAN(volume->log, first.bytes, first.size - REPLICA_ID_SIZE, .rest_min = REPLICA_ID_SIZE);

    while (replica_scan_next(&scan)) {
        memcpy(digest.bytes, scan.rest, REPLICA_ID_SIZE);
        struct purge_unrecorded *data =
            REPLICA_SET_ADD(&volume->purge.unrecorded, struct purge_unrecorded, &digest);
        scan.rv = data == NULL ? REPLICA_E_NOMEM
                               : REPLICA_RECORD_DECODE(scan.value, scan.value_n, code_unrecorded, data);
    }
    return replica_scan_end(&scan);
}

int purge_load(struct replica_volume *volume, const struct replica_buffer *value)
{
    const int rv = REPLICA_RECORD_DECODE(value->data, value->size, code_purge_state, &volume->purge.state);
    return rv != 0 ? rv : load_unrecorded(volume);
}

void replica_purge_repeat(struct replica_volume *volume, struct replica_kv_batch *log)
{
    volume->purge.lowest_hlc = 0;
    volume->purge.state.is_due = true;
    purge_save(volume, log);
}

void replica_purge_repeat_with_wipe(struct replica_volume *volume, struct replica_kv_batch *log)
{
    volume->purge.state.needs_wipe |= !REPLICA_MUTANT(REPEAT_WITHOUT_WIPE);
    replica_purge_repeat(volume, log);
}

void purge_note_commit(struct replica_volume *volume, uint64_t hlc, bool is_purge,
                       struct replica_kv_batch *log)
{
    if (is_purge || (hlc <= volume->purge.state.hlc && !REPLICA_MUTANT(PURGE_ONLY_ONCE)))
        replica_purge_repeat(volume, log);
    else if (hlc < volume->purge.lowest_hlc)
        volume->purge.lowest_hlc = hlc;
}

static bool is_late(const struct replica_volume *volume, const struct replica_dot *dot)
{
    struct replica_buffer record = {0};
    struct replica_delta delta;
    int rv = replica_volume_read(volume, dot, &record);
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &delta);
    replica_buffer_close(&record);
    return rv == 0 ? delta.stamp_hlc <= volume->purge.state.hlc : rv != REPLICA_E_NOTFOUND;
}

bool replica_purge_has_late_delta(const struct replica_volume *volume)
{
    const struct replica_vector *stored = &volume->state.stored;
    size_t n = 0;
    for (size_t i = 0; volume->purge.state.records_n > 0 && i < stored->n; i++)
        for (struct replica_dot dot = {stored->entries[i].actor, stored->entries[i].seq};
             dot.seq > replica_vector_get(&volume->state.applied, &dot.actor); dot.seq--)
            if (n++ == UNAPPLIED_MAX || is_late(volume, &dot))
                return true;
    return false;
}

/* The tombstone of a link object has its last entry, which the image's source may not have erased yet. A skipped delta
 * may have brought purged data that no version names. */
void purge_note_image(struct replica_volume *volume, bool skips_late, struct replica_kv_batch *log)
{
    volume->purge.is_checked = REPLICA_MUTANT(PURGE_BY_LOG_ONLY);
    if (skips_late && !REPLICA_MUTANT(IMAGE_HIDES_PURGED))
        replica_purge_repeat_with_wipe(volume, log);
    else if (volume->purge.state.records_n > 0 || volume->purge.state.is_due)
        replica_purge_repeat(volume, log);
}

int replica_purge_is_due(const struct replica_volume *volume, bool *ret_is)
{
    const struct volume_purge *purge = &volume->purge;
    uint64_t n = purge->state.records_n;
    const int rv = purge->is_checked
                       ? 0
                       : replica_map_children(&volume->map, PURGE_RECORDS, volume->state.applied_seq, &n);
    *ret_is = purge->state.is_due || n != purge->state.records_n;
    return rv;
}

int replica_purge_is_adopted(const struct replica_volume *volume, bool *ret_is)
{
    const struct volume_purge *purge = &volume->purge;
    uint64_t n = purge->state.records_n;
    const int rv = purge->is_checked && !purge->state.is_due
                       ? 0
                       : replica_map_children(&volume->map, PURGE_RECORDS, volume->state.applied_seq, &n);
    *ret_is = n <= purge->state.records_n;
    return rv;
}

int replica_purge_check(struct replica_volume *volume, struct replica_kv_batch *log)
{
    bool is_due;
    const int rv = replica_purge_is_due(volume, &is_due);
    if (rv != 0)
        return rv;
    if (is_due && !volume->purge.state.is_due)
        replica_purge_repeat(volume, log);
    volume->purge.is_checked = true;
    return 0;
}

void replica_purge_note_wiped(struct replica_volume *volume, struct replica_kv_batch *log)
{
    volume->purge.state.needs_wipe = false;
    purge_save(volume, log);
}
