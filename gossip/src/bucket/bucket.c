/* The volumes that have a bucket, and the routing of timers, notes and local requests to the module's parts. */
#include "bucket/bucket.h"

#include "bucket/backlog/bucket_backlog.h"
#include "bucket/bucket_data_key.h"
#include "bucket/check/bucket_check.h"
#include "bucket/gc/bucket_audit.h"
#include "bucket/gc/bucket_collect.h"
#include "bucket/gc/bucket_erase.h"
#include "bucket/gc/bucket_wipe.h"
#include "bucket/owner/bucket_deputy.h"
#include "bucket/owner/bucket_idle.h"
#include "bucket/owner/bucket_owner.h"
#include "bucket/owner/bucket_probe.h"
#include "bucket/owner/bucket_witness.h"
#include "bucket/point/bucket_point.h"
#include "bucket/read/bucket_link.h"
#include "bucket/read/bucket_read.h"
#include "bucket/recover/bucket_recover.h"
#include "bucket/write/bucket_append.h"
#include "bucket/write/bucket_batch.h"
#include "bucket/write/bucket_early.h"
#include "bucket/write/bucket_register.h"
#include "bucket/write/bucket_stage.h"
#include "bucket/write/bucket_upload.h"
#include "volume/quorum/quorum.h"
#include "volume/replication/activity.h"

#include <assert.h>
#include <stdlib.h>

#define MINUTE_MS (60 * 1000)

static const struct bucket_part
    *const PARTS[] =
        {
            /* In the order in which they tick and are closed. */
            &bucket_owner_part,    &bucket_deputy_part,
            &bucket_witness_part,  &bucket_points_part,
            &bucket_early_part,    &bucket_upload_part,
            &bucket_batch_part,    &bucket_batch_serve_part,
            &bucket_register_part, &bucket_read_urls_part,
            &bucket_data_key_part, &bucket_probe_part,
            &bucket_backlog_part,  &bucket_backlog_drain_part,
            &bucket_stage_part,    &bucket_audit_part,
            &bucket_check_part,    &bucket_losses_part,
            &bucket_wipe_part,     &bucket_collect_part,
            &bucket_append_part,   &bucket_idle_part,
            &bucket_erase_part,    &bucket_doubt_part,
            &bucket_link_part,     &bucket_job_part,
            &bucket_recover_part, /* last, because it writes to the map */
};
#define PARTS_N (sizeof PARTS / sizeof PARTS[0])

void gossip_bucket_options_default(struct gossip_bucket_options *options)
{
    *options = (struct gossip_bucket_options){.direct_bytes = 4 << 20,
                                              .object_bytes = 16 << 20,
                                              .requests = GOSSIP_WINDOW_MAX,
                                              .url_ms = 15 * MINUTE_MS,
                                              .archive_ms = 5000,
                                              .owner_ms = 20000,
                                              .idle_ms = 30 * MINUTE_MS,
                                              .collect_ms = 60 * MINUTE_MS,
                                              .grace_ms = 60 * MINUTE_MS,
                                              .final_ms = 24 * 60 * MINUTE_MS};
}

int bucket_new(const struct gossip_bucket *wiring, uint64_t seed, struct gossip_bucket **ret_bucket)
{
    struct gossip_bucket *bucket = calloc(1, sizeof *bucket);
    if (bucket == NULL)
        return REPLICA_E_NOMEM;
    *bucket = *wiring;
    request_window_init(&bucket->upload_window, GOSSIP_WINDOW_USUAL, bucket->options.requests);
    gossip_random_init(&bucket->random, seed, GOSSIP_STREAM_BUCKET);
    if (bucket_remote_open(bucket) != 0) {
        free(bucket);
        return REPLICA_E_NOMEM;
    }
    *ret_bucket = bucket;
    return 0;
}

static void close_volume(struct gossip_bucket *bucket, size_t index)
{
    struct bucket_volume *volume = bucket->volumes[index];
    for (size_t p = 0; p < PARTS_N; p++)
        if (PARTS[p]->close != NULL)
            PARTS[p]->close(bucket, volume);
    bucket->volumes[index] = bucket->volumes[--bucket->volumes_n];
    free(volume);
}

void bucket_destroy(struct gossip_bucket **bucket)
{
    if (*bucket == NULL)
        return;
    (*bucket)->update = NULL;
    while ((*bucket)->volumes_n > 0)
        close_volume(*bucket, 0);
    for (size_t p = 0; p < PARTS_N; p++)
        if (PARTS[p]->close_node != NULL)
            PARTS[p]->close_node(*bucket);
    bucket_call_close(*bucket);
    bucket_remote_close(*bucket);
    free((*bucket)->volumes);
    free((*bucket)->origin_leases);
    free(*bucket);
    *bucket = NULL;
}

/* Volumes */

static bool has_bucket(const struct gossip_bucket *bucket, const struct replica_id *id)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, id);
    return entry != NULL && entry->bucket.address[0] != '\0' &&
           attached_volume_replica(bucket->table, id) != NULL;
}

static struct bucket_volume *find_known(const struct gossip_bucket *bucket, const struct replica_id *id)
{
    for (size_t i = 0; i < bucket->volumes_n; i++)
        if (replica_id_equal(&bucket->volumes[i]->id, id))
            return bucket->volumes[i];
    return NULL;
}

void bucket_check_invariants(const struct gossip_bucket *bucket)
{
    bucket_call_check_invariants(bucket);
    for (size_t i = 0; i < bucket->volumes_n; i++) {
        assert(find_known(bucket, &bucket->volumes[i]->id) == bucket->volumes[i]);
        for (size_t p = 0; p < PARTS_N; p++)
            if (PARTS[p]->check_invariants != NULL)
                PARTS[p]->check_invariants(bucket, bucket->volumes[i]);
    }
}

struct bucket_volume *bucket_find(struct gossip_bucket *bucket, const struct replica_id *id)
{
    struct bucket_volume *volume;
    if (!has_bucket(bucket, id))
        return NULL;
    volume = find_known(bucket, id);
    if (volume != NULL)
        return volume;
    volume = calloc(1, sizeof *volume);
    if (volume == NULL || replica_grow(&bucket->volumes, bucket->volumes_n, &bucket->volumes_capacity,
                                       sizeof(struct bucket_volume *)) != 0) {
        free(volume);
        bucket->update->failed = true;
        return NULL;
    }
    volume->id = *id;
    volume->idle.active_ms = bucket->time.now_ms;
    bucket->volumes[bucket->volumes_n++] = volume;
    bucket->update->again = true;
    return volume;
}

/* It runs before every callback and tick, so that these never meet a volume that has gone. */
static void refresh_volumes(struct gossip_bucket *bucket)
{
    const struct attached_volume_table *table = bucket->table;
    if (!bucket->are_volumes_stale && bucket->attached_n == table->n)
        return;
    bucket->are_volumes_stale = false;
    bucket->attached_n = table->n;
    for (size_t i = bucket->volumes_n; i > 0; i--)
        if (!has_bucket(bucket, &bucket->volumes[i - 1]->id))
            close_volume(bucket, i - 1);
    ACTIVITY_EACH (i, table) /* A volume that was attached in the previous step is still fresh. */
        (void)bucket_find(bucket, &table->items[i]->id);
}

const struct gossip_volume *bucket_entry(const struct gossip_bucket *bucket,
                                         const struct bucket_volume *volume)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, &volume->id);
    assert(entry != NULL);
    return entry;
}

struct replica_volume *bucket_replica(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    struct replica_volume *replica = attached_volume_replica(bucket->table, &volume->id);
    assert(replica != NULL);
    return replica;
}

struct replica_id bucket_first_voter(const struct gossip_bucket *bucket, const struct gossip_volume *entry,
                                     const struct bucket_volume *volume)
{
    const struct gossip_configuration *configuration = &entry->configuration;
    for (size_t i = 0; i < configuration->voters_n; i++)
        if (gossip_member_is_alive(bucket->member, &configuration->voters[i]) &&
            !bucket_deputy_passes_over(volume, &configuration->voters[i]))
            return configuration->voters[i];
    return configuration->voters[0];
}

struct replica_id bucket_choose_archiver(const struct gossip_bucket *bucket,
                                         const struct gossip_volume *entry)
{
    return bucket_first_voter(bucket, entry, find_known(bucket, &entry->id));
}

bool bucket_is_archiver(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    const struct replica_id archiver = bucket_choose_archiver(bucket, entry);
    return !entry->deleted && !entry->bucket.is_fenced && replica_id_equal(&archiver, &bucket->self);
}

/* Steps */

void bucket_begin_step(struct gossip_bucket *bucket, struct gossip_time time, struct gossip_update *update)
{
    bucket->time = time;
    bucket->update = update;
    for (size_t i = 0; i < bucket->volumes_n && !bucket->are_volumes_stale; i++)
        bucket->are_volumes_stale = !has_bucket(bucket, &bucket->volumes[i]->id);
    refresh_volumes(bucket);
}

#define SCAN_READS_MIN 100 /* A step with fewer reads is routine, and not part of a long scan. */

int bucket_tick(struct gossip_bucket *bucket)
{
    const size_t reads = bucket->update->reads;
    int rv = bucket_call_deliver(bucket);
    if (rv == 0)
        rv = bucket_remote_tick(bucket);
    for (size_t p = 0; p < PARTS_N; p++) {
        if (rv == 0 && PARTS[p]->tick_node != NULL)
            rv = PARTS[p]->tick_node(bucket);
        for (size_t i = 0; rv == 0 && PARTS[p]->tick != NULL && i < bucket->volumes_n; i++)
            rv = PARTS[p]->tick(bucket, bucket->volumes[i]);
    }
    bucket->advances += bucket->update->reads >= reads + SCAN_READS_MIN;
    return rv;
}

int bucket_note(struct gossip_bucket *bucket, const struct gossip_note *note)
{
    int rv = 0;
    if (note->kind == GOSSIP_NOTE_VOLUME)
        (void)bucket_find(bucket, &note->volume);
    for (size_t i = 0; i < bucket->volumes_n; i++) {
        struct bucket_volume *volume = bucket->volumes[i];
        if ((!replica_id_is_zero(&note->volume) && !replica_id_equal(&note->volume, &volume->id)) ||
            !has_bucket(bucket, &volume->id))
            continue;
        for (size_t p = 0; p < PARTS_N; p++)
            if (rv == 0 && PARTS[p]->note != NULL)
                rv = PARTS[p]->note(bucket, volume, note);
    }
    return rv;
}

/* Local requests */

static int forward_to_archiver(struct gossip_bucket *bucket, const struct gossip_peer_request *request,
                               enum bucket_method method, const struct replica_buffer *payload)
{
    const struct gossip_volume *entry = gossip_control_volume(bucket->control, &request->volume);
    if (entry == NULL || entry->bucket.address[0] == '\0') {
        quorum_answer_code(bucket->update, request->token, REPLICA_E_INVALID,
                           "the volume has no bucket; give it one with `remora volume bucket NAME URL`",
                           false);
        return 0;
    }
    return bucket_remote_forward(bucket,
                                 &(struct bucket_question){.volume = entry->id,
                                                           .to_archiver = true,
                                                           .method = method,
                                                           .payload = payload,
                                                           .silence_ms = request->timeout_ms},
                                 request->token);
}

static int forward_check(struct gossip_bucket *bucket, const struct gossip_peer_request *request)
{
    struct replica_buffer payload;
    int rv;
    replica_buffer_init(&payload);
    bucket_check_pack_request(bucket, request, &payload);
    rv = forward_to_archiver(bucket, request, BUCKET_METHOD_CHECK, &payload);
    replica_buffer_close(&payload);
    return rv;
}

int bucket_request(struct gossip_bucket *bucket, const struct gossip_peer_request *request)
{
    switch (request->bucket->kind) {
    case GOSSIP_BUCKET_CHECK:
        return forward_check(bucket, request);
    case GOSSIP_BUCKET_PROBE:
        return bucket_probe_request(bucket, request);
    case GOSSIP_BUCKET_COLLECT:
        return forward_to_archiver(bucket, request, BUCKET_METHOD_COLLECT, NULL);
    case GOSSIP_BUCKET_RECOVER:
        return bucket_recover_request(bucket, request->token, request->bucket->recovery);
    case GOSSIP_BUCKET_STATUS:
        return forward_to_archiver(bucket, request, BUCKET_METHOD_STATUS, NULL);
    case GOSSIP_BUCKET_FLUSH:
        return forward_to_archiver(bucket, request, BUCKET_METHOD_FLUSH, NULL);
    case GOSSIP_BUCKET_STOP:
        return bucket_point_stop(bucket, request);
    }
    return 0;
}
