/* The control log: Raft's safety properties (Ongaro 2014, figure 3.2), one configuration per epoch and phase,
 * one cluster. Only what a member's disk has counts as an entry of its log: what it lost before, nobody had
 * heard of. */
#include "oracle/promises.h"

#include "cluster/control/control.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct entry_key {
    uint64_t index, term;
};

struct entry_seen {
    struct replica_id id;
    uint64_t term_before;
};

struct configuration_key {
    uint64_t volume, epoch, phase;
};

void oracle_control_init(struct oracle *oracle)
{
    oracle->leaders = (struct hash_table){.key_size = sizeof(uint64_t), .value_size = REPLICA_ID_SIZE};
    oracle->entries =
        (struct hash_table){.key_size = sizeof(struct entry_key), .value_size = sizeof(struct entry_seen)};
    oracle->decided = (struct hash_table){.key_size = sizeof(uint64_t), .value_size = sizeof(uint64_t)};
    oracle->configurations =
        (struct hash_table){.key_size = sizeof(struct configuration_key), .value_size = REPLICA_HASH_SIZE};
}

void oracle_control_close(struct oracle *oracle)
{
    hash_table_close(&oracle->leaders);
    hash_table_close(&oracle->entries);
    hash_table_close(&oracle->decided);
    hash_table_close(&oracle->configurations);
}

/* Election safety: at most one leader in a term. Leader completeness: it has every entry that was ever
 * committed. */
static void check_leader(struct world *world, size_t node, const struct gossip_control *control)
{
    struct oracle *oracle = world->oracle;
    struct replica_id *leader = hash_table_put(&oracle->leaders, &control->term);
    const uint64_t *decided = hash_table_get(&oracle->decided, &oracle->decided_index);
    uint64_t term;
    assert(control->role == CONTROL_LEADING);
    if (!replica_id_is_zero(leader) && !replica_id_equal(leader, &world->nodes[node].disk.store))
        world_fail(world, "node %zu leads in term %llu, in which another node led", node,
                   (unsigned long long)control->term);
    if (replica_id_is_zero(leader) && oracle->leaders.set.n > 1)
        oracle_mark(world, WORLD_MARK_LEADER_CHANGED);
    *leader = world->nodes[node].disk.store;
    if (decided != NULL && control->log.base_index < oracle->decided_index &&
        (!control_log_term(&control->log, oracle->decided_index, &term) || term != *decided) &&
        *decided < control->term)
        world_fail(world, "node %zu leads without entry %llu, which was committed", node,
                   (unsigned long long)oracle->decided_index);
}

/* Log matching: an entry of one index and term is the same everywhere, and so are all before it. */
static void check_entries(struct world *world, size_t node, const struct control_log *log, uint64_t after)
{
    for (uint64_t index = (after > log->base_index ? after : log->base_index) + 1; index <= log->durable;
         index++) {
        const struct control_entry *entry = control_log_at(log, index);
        struct entry_key key = {.index = index};
        struct entry_seen *seen, here = {.id = entry->id};
        key.term = entry->term;
        (void)control_log_term(log, index - 1, &here.term_before);
        seen = hash_table_put(&world->oracle->entries, &key);
        if (seen->term_before == 0 && replica_id_is_zero(&seen->id))
            *seen = here;
        else if (memcmp(seen, &here, sizeof here) != 0)
            world_fail(world, "node %zu: entry %llu of term %llu is another one elsewhere", node,
                       (unsigned long long)index, (unsigned long long)entry->term);
    }
}

/* State machine safety: at each index one entry is committed. */
static void check_committed(struct world *world, size_t node, const struct gossip_control *control,
                            uint64_t after)
{
    struct oracle *oracle = world->oracle;
    for (uint64_t index = (after > control->log.base_index ? after : control->log.base_index) + 1;
         index <= control->commit; index++) {
        uint64_t *decided, term;
        if (!control_log_term(&control->log, index, &term))
            return;
        decided = hash_table_put(&oracle->decided, &index);
        if (*decided != 0 && *decided != term)
            world_fail(world, "node %zu: entry %llu is committed in two terms", node,
                       (unsigned long long)index);
        *decided = term;
        if (index > oracle->decided_index)
            oracle->decided_index = index;
    }
}

static void check_raft(struct world *world, size_t node, const struct gossip_control *control,
                       struct control_seen *seen)
{
    if (control->role == CONTROL_LEADING && (seen->role != CONTROL_LEADING || seen->term != control->term))
        check_leader(world, node, control);
    if (control->log.durable < seen->durable) {
        if (control->self_index >= 0) /* else it has dropped its log: it is no member */
            oracle_mark(world, WORLD_MARK_LEADER_CUT_ENTRIES);
        seen->durable = 0;
    }
    check_entries(world, node, &control->log, seen->durable);
    check_committed(world, node, control, seen->commit);
    seen->role = (int)control->role;
    seen->term = control->term;
    seen->durable = control->log.durable;
    seen->commit = control->commit;
}

/* What the registry says, on members and on copies */

static void hash_configuration(const struct gossip_configuration *configuration,
                               struct replica_hash *ret_hash)
{
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    replica_pack_uint(&bytes, configuration->minting);
    for (size_t i = 0; i < configuration->voters_n; i++)
        replica_pack_id(&bytes, &configuration->voters[i]);
    replica_pack_uint(&bytes, configuration->floor);
    for (size_t i = 0; i < configuration->next_n; i++)
        replica_pack_id(&bytes, &configuration->next[i]);
    replica_vector_pack(&bytes, &configuration->cut);
    replica_merkle_hash_bytes(bytes.data, bytes.size, ret_hash);
    replica_buffer_close(&bytes);
}

/* The first node that has it. */
static void note_configuration(struct world *world, size_t volume,
                               const struct gossip_configuration *configuration)
{
    static const char *const phases[] = {"", "learning", "joint", "sealed", "final"};
    struct volume_watched *watched = &world->oracle->volumes[volume];
    world_trace(world, "volume %zu: epoch %llu is %s", volume, (unsigned long long)configuration->epoch,
                phases[configuration->phase]);
    watched->phase = configuration->phase;
    watched->newest = *configuration;
    if (configuration->phase == GOSSIP_PHASE_FINAL && configuration->minting < configuration->epoch)
        oracle_mark(world, WORLD_MARK_CHANGE_GIVEN_UP);
}

static bool is_zero(const struct replica_hash *hash)
{
    static const struct replica_hash nothing;
    return memcmp(hash, &nothing, sizeof nothing) == 0;
}

static void check_configuration(struct world *world, size_t node, size_t volume,
                                const struct gossip_configuration *configuration)
{
    const struct configuration_key key = {
        .volume = volume, .epoch = configuration->epoch, .phase = configuration->phase};
    struct replica_hash hash, *seen;
    hash_configuration(configuration, &hash);
    seen = hash_table_put(&world->oracle->configurations, &key);
    if (is_zero(seen)) {
        *seen = hash;
        note_configuration(world, volume, configuration);
    } else if (memcmp(seen, &hash, sizeof hash) != 0)
        world_fail(world, "node %zu: epoch %llu has two configurations", node, (unsigned long long)key.epoch);
}

static void check_registry(struct world *world, size_t node, const struct gossip_control *control)
{
    for (size_t i = 0; i < world->oracle->volumes_n; i++) {
        const struct gossip_volume *volume = gossip_control_volume(control, &world->oracle->volumes[i].id);
        if (volume == NULL)
            continue;
        check_configuration(world, node, i, &volume->configuration);
        ledger_end(world, i, &volume->configuration);
    }
}

/* Of the log itself, as they were committed: one set for each epoch and phase, too. */
static void check_members(struct world *world, size_t node, const struct gossip_control *control,
                          struct control_seen *seen)
{
    const struct gossip_configuration *members = &control->registry.members;
    const struct configuration_key key = {
        .volume = UINT64_MAX, .epoch = members->epoch, .phase = members->phase};
    struct replica_hash hash, *first;
    if (members->epoch == 0 ||
        (seen->members_epoch == members->epoch && seen->members_phase == (int)members->phase))
        return;
    hash_configuration(members, &hash);
    first = hash_table_put(&world->oracle->configurations, &key);
    if (is_zero(first))
        *first = hash;
    else if (memcmp(first, &hash, sizeof hash) != 0)
        world_fail(world, "node %zu: epoch %llu of the control log has two sets of members", node,
                   (unsigned long long)key.epoch);
    if (members->epoch > 1 && members->phase == GOSSIP_PHASE_FINAL)
        oracle_mark(world, WORLD_MARK_MEMBERS_CHANGED);
    seen->members_epoch = members->epoch;
    seen->members_phase = (int)members->phase;
}

/* All begin together, or join: nobody founds a second one. */
static void check_cluster(struct world *world, size_t node, const struct gossip_control *control)
{
    struct replica_id cluster = gossip_control_cluster(control);
    if (replica_id_is_zero(&world->oracle->cluster))
        world->oracle->cluster = cluster;
    else if (!replica_id_is_zero(&cluster) && !replica_id_equal(&cluster, &world->oracle->cluster))
        world_fail(world, "node %zu is in another cluster", node);
}

void oracle_control_look(struct world *world, size_t node)
{
    const struct gossip_control *control = gossip_peer_control(world->nodes[node].peer);
    struct control_seen *seen = &world->oracle->controls[node];
    if (seen->life != world->nodes[node].life)
        *seen = (struct control_seen){.life = world->nodes[node].life};
    check_cluster(world, node, control);
    check_members(world, node, control, seen);
    if (control->keeps_log && (seen->role != (int)control->role || seen->term != control->term ||
                               seen->commit != control->commit || seen->durable != control->log.durable))
        check_raft(world, node, control, seen);
    if (seen->index != control->registry.index || seen->volumes_n != world->oracle->volumes_n) {
        check_registry(world, node, control);
        seen->index = control->registry.index;
        seen->volumes_n = world->oracle->volumes_n;
    }
}
