/* Routing, and what is watched. */
#include "gossip/partial.h"
#include "oracle/promises.h"

#include <assert.h>
#include <stdlib.h>

static void *zeroed(size_t n, size_t size)
{
    void *items = calloc(n + 1, size);
    if (items == NULL)
        abort();
    return items;
}

struct oracle *oracle_new(size_t nodes)
{
    struct oracle *oracle = zeroed(1, sizeof *oracle);
    oracle->nodes_n = nodes;
    oracle->controls = zeroed(nodes, sizeof *oracle->controls);
    oracle->dots = (struct hash_table){.key_size = sizeof(struct dot_key), .value_size = sizeof(void *)};
    oracle->commits = (struct hash_table){.key_size = REPLICA_ID_SIZE, .value_size = sizeof(void *)};
    oracle->refused = (struct hash_table){.key_size = REPLICA_ID_SIZE, .value_size = sizeof(uint64_t)};
    oracle->states = (struct hash_table){.key_size = REPLICA_HASH_SIZE, .value_size = REPLICA_HASH_SIZE};
    oracle->views =
        (struct hash_table){.key_size = REPLICA_ID_SIZE, .value_size = sizeof(struct replica_vector)};
    oracle->causes =
        (struct hash_table){.key_size = REPLICA_ID_SIZE, .value_size = sizeof(struct replica_vector)};
    oracle->floors = oracle->causes;
    oracle->parts = (struct hash_table){.key_size = REPLICA_ID_SIZE, .value_size = REPLICA_ID_SIZE};
    oracle->absentees = oracle->refused;
    oracle_control_init(oracle);
    oracle_group_init(oracle);
    oracle_leftover_init(oracle);
    return oracle;
}

void oracle_destroy(struct oracle **ref)
{
    struct oracle *oracle = *ref;
    if (oracle == NULL)
        return;
    ledger_close(oracle);
    gossip_survey_destroy(&oracle->purge.survey);
    for (size_t i = 0; i < oracle->volumes_n; i++) {
        oracle_bucket_unwatch(&oracle->volumes[i], oracle->nodes_n);
        for (size_t node = 0; node < oracle->nodes_n; node++)
            free(oracle->volumes[i].nodes[node].unlocated);
        free(oracle->volumes[i].nodes);
    }
    hash_table_close(&oracle->refused);
    hash_table_close(&oracle->states);
    hash_table_close(&oracle->views);
    hash_table_close(&oracle->causes);
    hash_table_close(&oracle->floors);
    hash_table_close(&oracle->parts);
    hash_table_close(&oracle->abandoned);
    hash_table_close(&oracle->absentees);
    oracle_control_close(oracle);
    oracle_group_close(oracle);
    free(oracle->acknowledged);
    free(oracle->committing);
    free(oracle->due);
    free(oracle->reads);
    free(oracle->controls);
    free(oracle);
    *ref = NULL;
}

size_t oracle_index(const struct world *world, const struct replica_id *volume)
{
    const struct oracle *oracle = world->oracle;
    for (size_t i = 0; i < oracle->volumes_n; i++)
        if (replica_id_equal(&oracle->volumes[i].id, volume))
            return i;
    return SIZE_MAX;
}

size_t oracle_watch(struct world *world, const struct replica_id *volume)
{
    struct oracle *oracle = world->oracle;
    size_t at = oracle_index(world, volume);
    if (at != SIZE_MAX || oracle->volumes_n == VOLUMES_WATCHED)
        return at;
    oracle->volumes[oracle->volumes_n].id = *volume;
    oracle->volumes[oracle->volumes_n].nodes = zeroed(oracle->nodes_n, sizeof(struct replica_seen));
    oracle_bucket_watch(&oracle->volumes[oracle->volumes_n].data);
    return oracle->volumes_n++;
}

const struct replica_volume *oracle_replica(const struct world *world, size_t node, size_t volume)
{
    const struct gossip_peer *peer = world->nodes[node].peer;
    assert(volume < world->oracle->volumes_n); /* SIZE_MAX is for a volume that nobody watches */
    const struct replica_id *id = &world->oracle->volumes[volume].id;
    return peer == NULL || gossip_partial_is_dormant(peer, id) ? NULL : gossip_peer_volume(peer, id);
}

bool oracle_is_voter(const struct world *world, size_t node, size_t volume)
{
    const struct gossip_control *control = gossip_peer_control(world->nodes[node].peer);
    const struct gossip_volume *entry = gossip_control_volume(control, &world->oracle->volumes[volume].id);
    assert(volume < world->oracle->volumes_n);
    for (size_t i = 0; entry != NULL && i < entry->configuration.voters_n; i++)
        if (replica_id_equal(&entry->configuration.voters[i], &world->nodes[node].disk.store))
            return true;
    return false;
}

bool oracle_is_deleted(const struct world *world, size_t node, const struct replica_id *volume)
{
    const struct gossip_volume *entry =
        gossip_control_volume(gossip_peer_control(world->nodes[node].peer), volume);
    return entry == NULL || entry->deleted;
}

void world_expect_lost_history(struct world *world)
{
    world->oracle->history_lost = true;
}

/* While nothing was lost, no fault and no lie may make a node give up its state. */
static void look_for_rescues(struct world *world, size_t node)
{
    struct replica_views *views = gossip_peer_views(world->nodes[node].peer);
    for (size_t i = 0; i < replica_view_table_count(views); i++)
        if (replica_view_info(replica_view_table_at(views, i))->options.flags & REPLICA_VIEW_RESCUE)
            world_fail(world, "node %zu gives up a history that was not lost", node);
}

/* The ledger has to see a recovered volume's deltas before its first change of voters. */
static void watch_recovered(struct world *world, size_t node)
{
    const struct gossip_control *control = gossip_peer_control(world->nodes[node].peer);
    for (size_t i = 0; i < gossip_control_volumes(control); i++)
        if (gossip_control_volume_at(control, i)->bucket.epoch > 1)
            (void)oracle_watch(world, &gossip_control_volume_at(control, i)->id);
}

/* The replica of a volume that has left the registry only waits to be forgotten. After a restart it lacks the cut of the last
 * change of voters, without which its vectors cannot be compared. */
static bool has_expired(struct world *world, size_t node, size_t volume)
{
    struct volume_watched *watched = &world->oracle->volumes[volume];
    const struct gossip_volume *entry =
        gossip_control_volume(gossip_peer_control(world->nodes[node].peer), &watched->id);

    if (entry != NULL && entry->deleted)
        watched->was_deleted = true;
    return entry == NULL && watched->was_deleted;
}

void oracle_after_step(struct world *world, size_t node)
{
    if (world->oracle->history_lost)
        return;
    look_for_rescues(world, node);
    if (world->options.bucket != NULL)
        watch_recovered(world, node);
    oracle_control_look(world, node);
    for (size_t i = 0; i < world->oracle->volumes_n; i++) {
        if (has_expired(world, node, i))
            continue;
        oracle_bucket_look(world, node, i);
        oracle_replica_look(world, node, i);
    }
    commit_follow(world, node);
    oracle_group_look(world, node);
    oracle_purge_look(world, node);
    bounds_look(world, node);
}

void oracle_sent(struct world *world, size_t node, const struct gossip_send *send, const uint8_t *bytes)
{
    if (send->module == GOSSIP_MODULE_QUORUM && !world->oracle->history_lost)
        oracle_replica_sent(world, node, send, bytes);
    if (send->module == GOSSIP_MODULE_SWARM)
        contents_announced(world, node, send, bytes);
}

const uint8_t *oracle_written_as(const struct world *world, const struct replica_content_id *content)
{
    for (size_t i = 0; i < world->calls_n; i++)
        if (world->calls[i]->bytes != NULL && replica_content_id_equal(&world->calls[i]->content, content))
            return world->calls[i]->bytes;
    return NULL;
}

void oracle_read(struct world *world, size_t node, const struct replica_content_id *content,
                 const uint8_t *bytes, size_t n)
{
    const uint8_t *written = oracle_written_as(world, content);
    struct replica_content_id read;
    replica_merkle_content(bytes, n, &read);
    if (!replica_content_id_equal(&read, content) || (written != NULL && memcmp(bytes, written, n) != 0))
        world_fail(world, "node %zu shows a reader other bytes than were written", node);
}

void oracle_read_range(struct world *world, size_t node, const struct replica_content_id *content,
                       uint64_t offset, const uint8_t *bytes, size_t n)
{
    const uint8_t *written = oracle_written_as(world, content);
    if (written != NULL && memcmp(bytes, written + offset, n) != 0)
        world_fail(world, "node %zu shows a reader other bytes than were written", node);
}

void oracle_call_started(struct world *world, struct world_call *call)
{
    const struct oracle *oracle = world->oracle;
    call->oracle.acknowledged_before = oracle->acknowledged_n;
    if (call->kind == CALL_COMMIT)
        commit_started(world, call);
    if (call->kind == CALL_EDIT && oracle_leftover_is_mixed(world, call))
        call->oracle.may_be_aside = true;
    if (call->volume == SIZE_MAX)
        return;
    call->oracle.floor = oracle->volumes[call->volume].floor;
    call->oracle.hlc_before = oracle->volumes[call->volume].hlc_high;
}

void oracle_call_answered(struct world *world, struct world_call *call)
{
    call->oracle.calls_at_answer = world->calls_n;
    call->oracle.answered_ms = world->now_ms;
    if (call->volume == SIZE_MAX || world->oracle->history_lost)
        return;
    if (call->kind == CALL_COMMIT)
        commit_answered(world, call);
    if (call->kind == CALL_RELOAD || call->kind == CALL_OPEN)
        reload_answered(world, call);
    if (call->kind == CALL_PUBLISH || call->kind == CALL_CHANGE || call->kind == CALL_REFRESH)
        oracle_shared_answered(world, call);
    if (call->kind == CALL_FLUSH && call->code == 0)
        oracle_bucket_point_flushed(world, call);
}

void oracle_node_loaded(struct world *world, size_t node)
{
    struct replica_views *views = gossip_peer_views(world->nodes[node].peer);
    for (size_t i = 0;
         i < replica_view_table_count(views) && !world->nodes[node].copied && !world->oracle->history_lost;
         i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        if (world->nodes[node].went_back)
            reload_view_went_back(world, info);
        reload_look_at_view(world, node, info);
        if (info->commit == REPLICA_COMMIT_STAMPED)
            oracle_mark(world, WORLD_MARK_COMMIT_ACROSS_LIVES);
        if (info->commit == REPLICA_COMMIT_STAMPED && world->nodes[node].went_back)
            ledger_resume(world->oracle, &info->commit_id);
        if (info->commit != REPLICA_COMMIT_FROZEN)
            continue;
        /* What has no stamp yet is thawed now, so it must never have been minted. */
        oracle_mark(world, WORLD_MARK_COMMIT_THAWED_AT_START);
        if (!world->nodes[node].went_back) /* else it may have been, in the time that the disk has lost */
            ledger_refuse(world, node, &info->commit_id);
    }
    if (!world->oracle->history_lost)
        oracle_group_node_loaded(world, node);
    world->nodes[node].went_back = false;
    if (gossip_peer_behind(world->nodes[node].peer, NULL) > 0)
        oracle_mark(world, WORLD_MARK_MAP_BEHIND);
}

/* Without an fsync, a put's answer promises no more than a draft in the page cache. */
void oracle_node_stopped(struct world *world, size_t node, enum oracle_loss loss)
{
    ledger_minter_stopped(world, node);
    for (size_t i = 0; loss != ORACLE_LOST_NOTHING && i < world->calls_n; i++) {
        struct world_call *call = world->calls[i];
        if (call->kind == CALL_EDIT && call->node == node &&
            (loss == ORACLE_LOST_ANYTHING || call->durability != WORLD_FSYNCED))
            call->oracle.superseded = true;
    }
}
