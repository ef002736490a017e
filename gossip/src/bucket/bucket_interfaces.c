/* The interfaces through which the swarm and the writer, which are lower layers, reach this module. */
#include "bucket/backlog/bucket_backlog.h"
#include "bucket/backlog/bucket_handover.h"
#include "bucket/owner/bucket_idle.h"
#include "bucket/read/bucket_donor.h"
#include "bucket/read/bucket_lease.h"
#include "bucket/read/bucket_origin.h"
#include "bucket/read/bucket_read.h"
#include "bucket/write/bucket_conflicts.h"
#include "bucket/write/bucket_early.h"
#include "bucket/write/bucket_stage.h"
#include "replica/layer.h"
#include "volume/quorum/partial/quorum_partial.h"
#include "volume/replication/attached_volume.h"

static const struct gossip_running *running_step(const struct gossip_bucket *bucket)
{
    return bucket->running;
}

/* A node whose store has failed gets no results of orders. */
static bool is_readable(struct gossip_bucket *bucket, const struct replica_id *volume)
{
    return bucket->running->failed == 0 &&
           (bucket_find(bucket, volume) != NULL || bucket_origin_entry(bucket, volume) != NULL);
}

static const struct gossip_volume *find_entry(const struct gossip_bucket *bucket,
                                              const struct replica_id *volume)
{
    return gossip_control_volume(bucket->control, volume);
}

static uint32_t requests_max(const struct gossip_bucket *bucket)
{
    return bucket->options.requests;
}

static int find_object(const struct gossip_bucket *bucket, const struct replica_id *volume,
                       const struct replica_id *id, struct replica_object *ret_object)
{
    const struct replica_volume *replica = attached_volume_replica(bucket->table, volume);
    if (replica == NULL)
        return REPLICA_E_NOTFOUND;
    if (quorum_partial_data_lacks_catalog(bucket->quorum, volume))
        return quorum_partial_data_find_object(bucket->quorum, volume, id, ret_object);
    return replica_catalog_object(replica_volume_map(replica), replica_volume_state(replica)->applied_seq, id,
                                  ret_object);
}

static int map_refers(const struct gossip_bucket *bucket, const struct replica_id *volume,
                      const struct replica_content_id *content, bool *ret_refers)
{
    const int rv = replica_map_refers(bucket->map, volume, content, ret_refers);
    return rv != 0 || *ret_refers ? rv : replica_layer_refers(bucket->log, volume, content, ret_refers);
}

static int reload_catalog(struct gossip_bucket *bucket, const struct replica_id *volume, uint32_t timeout_ms,
                          bucket_done_fn *done, void *context)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD,
                                                .volume = *volume,
                                                .mode = GOSSIP_RELOAD_QUORUM,
                                                .stays = true,
                                                .timeout_ms = timeout_ms};
    return bucket_call_peer(bucket, &request, done, context);
}

const struct swarm_bucket_ops bucket_interfaces_swarm = {
    .running = running_step,
    .is_readable = is_readable,
    .entry = find_entry,
    .requests_max = requests_max,
    .find_object = find_object,
    .refers = map_refers,
    .reload = reload_catalog,
    .locate = bucket_locate,
    .locate_forget = bucket_locate_forget,
    .locate_close = bucket_locate_close,
    .read_new = bucket_read_new,
    .read_destroy = bucket_read_destroy,
    .read_start = bucket_read_start,
    .read_flush = bucket_read_flush,
    .read_report = bucket_read_report,
    .lease_ask = bucket_lease_ask,
    .lease_read_answer = bucket_lease_read_answer,
    .origin_trusts = bucket_origin_trusts,
    .origin_find = bucket_origin_find,
    .donor_find = bucket_donor_find,
    .origin_read = bucket_origin_read,
};

const struct quorum_bucket_ops bucket_interfaces_quorum = {
    .running = running_step,
    .find = bucket_find,
    .call_forget = bucket_call_forget,
    .conflicts_ask = bucket_conflicts_ask,
    .stage_add = bucket_stage_add,
    .stage_start = bucket_stage_start,
    .stage_status = bucket_stage_status,
    .stage_supply = bucket_stage_supply,
    .stage_end = bucket_stage_end,
    .stage_insist = bucket_stage_insist,
    .stage_note_written = bucket_stage_written_note,
    .stage_take_back = bucket_stage_written_take_back,
    .early_add = bucket_early_add,
    .admit = bucket_idle_admit,
    .handover_start = bucket_handover_start,
    .handover_is_running = bucket_handover_is_running,
    .reseed = bucket_backlog_reseed,
};
