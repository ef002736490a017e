/* A sweep: the map forgets, then the known commit ids.
 *
 * replica_volume_sweep_begin writes down what is to be forgotten, and replica_volume_sweep does it piece by
 * piece. A restart in between leaves the sweep unfinished: what it was to forget counts as forgotten, since
 * some of it is, and the next sweep begins anew. */
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/history.h"
#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define RECORDS_MAX 300 /* looked at in one step */

/* What was removed may be forgotten once nothing can be applied again, or come, that is older. */
static uint64_t removals(const struct replica_volume *volume)
{
    const struct replica_volume_state *state = &volume->state;
    if (REPLICA_MUTANT(FORGET_REMOVALS_AT_ONCE))
        return state->hlc_high;
    return replica_vector_covers(&volume->checkpoint, &state->floor_vector) ? state->floor
                                                                            : state->swept_floor;
}

bool replica_volume_sweep_begin(struct replica_volume *volume, uint64_t seq, uint64_t contents_seq,
                                uint64_t ids_span, struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    uint64_t floor = removals(volume);
    if (!REPLICA_MUTANT(FORGET_BEFORE_MAP_SYNCED)) /* a restart applies from the checkpoint on */
        contents_seq = replica_min(contents_seq, state->checkpoint_seq);
    seq = replica_min(seq, contents_seq);
    if (volume->sweeping || volume->image_seq != 0 ||
        (seq <= state->swept_seq && contents_seq <= volume->swept_contents_seq &&
         floor <= state->swept_floor && !volume->sweep_unfinished))
        return false;
    const size_t kept_size = volume->kept_n * sizeof *volume->kept_seqs;
    free(volume->sweep);
    if ((volume->sweep = malloc(sizeof *volume->sweep + kept_size)) == NULL)
        return false;
    state->swept_seq = seq > state->swept_seq ? seq : state->swept_seq;
    const uint64_t ids_hlc = floor > ids_span ? floor - ids_span : 0;
    /* It rises only with the floor, because an image stays valid for as long as its floor does. */
    if (floor > state->swept_floor)
        volume->forgotten_hlc = replica_max(volume->forgotten_hlc, ids_hlc);
    volume->sweep_ids_hlc = replica_min(volume->forgotten_hlc, ids_hlc);
    state->swept_floor = floor > state->swept_floor ? floor : state->swept_floor;
    if (contents_seq > volume->swept_contents_seq)
        volume->swept_contents_seq = contents_seq;
    volume->sweeping = true;
    volume->sweep_unfinished = false;
    memset(volume->sweep, 0, sizeof *volume->sweep);
    volume->sweep->kept_n = volume->kept_n;
    if (kept_size >
        0) /* A place that is dropped during the sweep stays whole, because a crash may restore it. */
        volume->sweep->kept_seqs = memcpy(volume->sweep + 1, volume->kept_seqs, kept_size);
    volume->sweep->seq = state->swept_seq;
    volume->sweep->contents_seq = volume->swept_contents_seq;
    volume->sweep->floor = state->swept_floor;
    volume->sweep_history_before = state->totals.history_bytes;
    volume->sweep_ids.size = 0;
    volume_history_write(volume, log);
    return true;
}

static bool may_go(const struct replica_volume *volume, const struct volume_known *known)
{
    for (size_t i = 0; i < known->n; i++)
        if (!replica_vector_covers_dot(&volume->state.base, &known->dots[i]))
            return false; /* its delta is in the log, or will be */
    return known->hlc <= volume->sweep_ids_hlc;
}

static int sweep_ids(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log)
{
    static const struct replica_id none;
    struct replica_log_key *next = &volume->sweep_ids;
    size_t left = RECORDS_MAX;
    assert(volume->sweeping);
    if (next->size == 0)
        *next = replica_log_key_commit(&volume->state.id, &none);
    struct replica_scan scan = MAP_SCAN_FROM(volume->log, *next, next->size - REPLICA_ID_SIZE,
                                             REPLICA_ID_SIZE, .left = &left, .reads = reads);
    while (replica_scan_next(&scan) && scan.key_n == next->size) {
        struct volume_known known;
        scan.rv = volume_ids_decode(scan.value, scan.value_n, &known);
        if (scan.rv == 0 && may_go(volume, &known))
            replica_kv_batch_delete(log, scan.key, scan.key_n);
    }
    if (scan.rv == REPLICA_E_AGAIN)
        memcpy(next->bytes, scan.key, next->size);
    return replica_scan_end(&scan);
}

/* What it counted, and what came since it began: some of that perhaps twice, until the next sweep. */
static void count_history(struct replica_volume *volume)
{
    uint64_t now = volume->state.totals.history_bytes, before = volume->sweep_history_before;
    volume->state.totals.history_bytes = volume->sweep->history_bytes + (now > before ? now - before : 0);
}

uint64_t volume_sweep_reach(const struct replica_volume *volume)
{
    return replica_max(volume->state.swept_seq, volume->swept_contents_seq);
}

uint64_t replica_volume_whole_from(const struct replica_volume *volume)
{
    return replica_max(volume_sweep_reach(volume),
                       replica_max(volume->horizon.freed_seq, volume->horizon.voters_seq));
}

bool replica_volume_is_sweeping(const struct replica_volume *volume)
{
    return volume->sweeping;
}

int replica_volume_sweep(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log,
                         struct replica_kv_batch *map)
{
    int rv;
    if (!volume->sweeping)
        return 0;
    volume->sweep->rewound = volume->state.rewound;
    volume->sweep->freed_seq = volume->horizon.freed_seq;
    rv = map_sweep(&volume->map, volume->sweep, RECORDS_MAX, reads, map);
    if (volume->sweep->expired_hlc > volume->horizon.expired_hlc) {
        volume->horizon.expired_hlc = volume->sweep->expired_hlc;
        volume_horizon_write(volume, log);
    }
    if (rv != 0)
        return rv;
    if (volume->job.active)
        return REPLICA_E_AGAIN; /* it has the totals in hand */
    rv = sweep_ids(volume, reads, log);
    if (rv != 0)
        return rv;
    count_history(volume);
    volume->sweeping = false;
    free(volume->sweep);
    volume->sweep = NULL;
    volume_history_write(volume, log);
    return 0;
}
