/* The usage of a volume across restarts.
 *
 * Older releases refuse a checkpoint with further fields, so the usage has a record of its own. They write checkpoints
 * without that record, and so does a replica that has just taken an image. The usage is then only an estimate, and the map
 * is counted, but only if the volume has a quota. */
#include "replica/quota.h"

#include "metadata/map/map.h"
#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define COUNT_RECORDS_MAX 200 /* per call; a link or a new parent takes a further read */

/* The record */

/* The state hash says which checkpoint the usage belongs to. */
static void code_usage(struct replica_codec *c, struct replica_totals *totals)
{
    replica_codec_begin(c);
    replica_codec_bytes(c, totals->state_hash, REPLICA_HASH_SIZE);
    replica_codec_uint(c, &totals->usage, UINT64_MAX);
    replica_codec_end(c);
}

void quota_save_usage(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_usage(&volume->state.id);
    if (!volume->mark.totals.is_uncounted)
        REPLICA_RECORD_PUT(log, key.bytes, key.size, code_usage, &volume->mark.totals);
}

int quota_load_usage(struct replica_volume *volume)
{
    const struct replica_log_key key = replica_log_key_usage(&volume->state.id);
    struct replica_totals *totals = &volume->state.totals;
    struct replica_totals stored = {0};
    struct replica_buffer value = {0};

    int rv = replica_kv_get(volume->log, key.bytes, key.size, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_usage, &stored);
    replica_buffer_close(&value);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;

    totals->is_uncounted = rv != 0 || memcmp(stored.state_hash, totals->state_hash, REPLICA_HASH_SIZE) != 0;
    totals->usage = totals->is_uncounted ? totals->bytes : stored.usage;
    return 0;
}

void quota_discard_usage(struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_usage(&volume->state.id);

    replica_quota_forget(volume);
    volume->mark.totals.is_uncounted = true;
    replica_kv_batch_delete(log, key.bytes, key.size);
}

/* Counting */

/* The map keeps its earlier states, so a count reads one of them while later commits are applied. */
struct quota_count {
    uint64_t seq;
    uint64_t running; /* totals.usage at that place */
    struct map_usage_sum sum;
    struct map_key next;
    struct map_newest newest;
};

uint64_t quota_hash_seed(const struct replica_volume *volume)
{
    return replica_table_hash(0, volume->secret.bytes, sizeof volume->secret.bytes);
}

static void end_count(struct replica_volume *volume)
{
    if (volume->count != NULL)
        map_usage_targets_close(&volume->count->sum.parents);
    free(volume->count);
    volume->count = NULL;
}

void replica_quota_forget(struct replica_volume *volume)
{
    end_count(volume);
    volume->state.totals.is_uncounted = true;
    volume->job.totals.is_uncounted = true;
}

static int begin_count(struct replica_volume *volume)
{
    end_count(volume);
    volume->count = calloc(1, sizeof *volume->count);
    if (volume->count == NULL)
        return REPLICA_E_NOMEM;

    volume->count->seq = volume->state.applied_seq;
    volume->count->running = volume->state.totals.usage;
    volume->count->sum.parents.seed = quota_hash_seed(volume);
    map_key_start(&volume->count->next, 'e', &volume->state.id);
    return 0;
}

static int count_version(struct replica_volume *volume, const struct replica_scan *scan, size_t *reads)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct replica_version version = {0};

    int rv = map_key_parse_target(scan->rest, scan->rest_n - MAP_VERSION_SIZE, text, &name);
    if (rv == 0)
        rv = map_version_decode(scan->value, scan->value_n, &version);
    if (rv == 0)
        rv = map_usage_sum_add(&volume->count->sum, &volume->map, &name, &version, volume->count->seq, reads);

    replica_version_close(&version);
    return rv;
}

static int count_some(struct replica_volume *volume, size_t *reads)
{
    struct quota_count *count = volume->count;
    const struct map_key from = count->next;
    size_t left = COUNT_RECORDS_MAX;

    struct replica_scan scan = MAP_SCAN_FROM(volume->map.kv, from, 1 + REPLICA_ID_SIZE, MAP_VERSION_SIZE,
                                             .left = &left, .reads = reads);
    while (map_newest_next(&count->newest, &scan, count->seq))
        scan.rv = count_version(volume, &scan, reads);

    if (scan.rv == REPLICA_E_AGAIN && scan.key_n > sizeof count->next.bytes)
        scan.rv = REPLICA_E_CORRUPT;
    if (scan.rv == REPLICA_E_AGAIN)
        map_key_set(&count->next, scan.key, scan.key_n);
    return replica_scan_end(&scan);
}

int replica_quota_count(struct replica_volume *volume, size_t *reads)
{
    struct replica_totals *totals = &volume->state.totals;
    int rv = 0;

    if (!totals->is_uncounted)
        return 0;

    /* A job or an image has a copy of the totals, which would replace the result. */
    if (replica_volume_is_applying(volume))
        return REPLICA_E_BUSY;

    /* A sweep may have removed versions of the state that was being counted. */
    if (volume->count == NULL || volume->count->seq < volume_sweep_reach(volume))
        rv = begin_count(volume);
    if (rv == 0)
        rv = count_some(volume, reads);
    if (rv != 0)
        return rv;

    assert(volume->count->seq <= volume->state.applied_seq);
    totals->usage += volume->count->sum.usage - volume->count->running;
    totals->is_uncounted = false;
    end_count(volume);
    return 0;
}
