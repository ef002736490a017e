/* A quota counts the files that users see, and nothing keeps a file that they do not see.
 *
 * The oracle lists the tree as a user would, and applies the rule of docs/guides/quotas.md to it. */
#include "oracle/promises.h"

#include "peer/peer.h"
#include "replica/nameless.h"
#include "replica/number.h"
#include "replica/quota.h"
#include "replica/tag.h"

#include <fnmatch.h>

#define NAME_USAGE 4096
#define ASIDE      "*lost+found-????????T??????Z-????????*"

struct recount {
    struct world *world;
    size_t node;
    const struct replica_volume *replica;
    struct hash_table objects; /* those that have a name; a bool says whether their size is counted */
    uint64_t usage;
};

struct visit {
    struct recount *recount;
    struct replica_path dir;
};

static const struct gossip_volume *find_record(const struct world *world, size_t node, size_t volume)
{
    return gossip_control_volume(gossip_peer_control(world->nodes[node].peer),
                                 &world->oracle->volumes[volume].id);
}

static bool is_served(const struct gossip_volume *record)
{
    return record != NULL && !record->deleted && record->configuration.voters_n > 0;
}

/* Freeing a nameless object takes a commit, and a fenced volume must not make any. */
static bool frees_nameless(const struct gossip_volume *record)
{
    return !record->bucket.is_fenced;
}

/* A voter whose disk was replaced is still in the configuration, but runs nowhere. NULL: no voter runs. */
static const struct gossip_peer *find_first_running_voter(const struct world *world,
                                                          const struct gossip_volume *record)
{
    for (size_t i = 0; i < record->configuration.voters_n; i++) {
        for (size_t node = 0; node < world->options.nodes; node++) {
            const struct gossip_peer *peer = world->nodes[node].peer;

            if (peer != NULL && replica_id_equal(&record->configuration.voters[i], &peer->self))
                return peer;
        }
    }
    return NULL;
}

const char *oracle_usage_at_rest(const struct world *world, size_t node, size_t volume)
{
    const struct gossip_peer *peer = world->nodes[node].peer;
    const struct gossip_volume *record = find_record(world, node, volume);
    const struct replica_volume *replica = oracle_replica(world, node, volume);

    if (!is_served(record))
        return NULL;
    if (record->quota != 0 && replica_volume_state(replica)->totals.is_uncounted)
        return "the usage of a quota is being counted";

    const bool is_first = find_first_running_voter(world, record) == peer;
    if (is_first && frees_nameless(record) && replica_nameless_is_due(replica, UINT64_MAX))
        return "a search for nameless objects is due";
    return NULL;
}

static int count_directory(struct recount *recount, struct replica_path dir);

static int count_name(void *context, struct replica_path name, const struct replica_version *version)
{
    const struct visit *visit = context;
    struct recount *recount = visit->recount;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    bool is_plain_counted = false, *is_counted = &is_plain_counted;

    const int rv = replica_path_join(visit->dir, name, text, &path);
    if (rv != 0)
        return rv;
    if (!replica_id_is_zero(&version->object))
        is_counted = hash_table_put(&recount->objects, &version->object);

    text[path.size] = '\0';
    if (fnmatch(ASIDE, text, 0) != 0) {
        const bool has_data = version->entry.kind == REPLICA_KIND_FILE && !*is_counted;
        recount->usage += replica_max(has_data ? version->entry.size : 0, NAME_USAGE);
        *is_counted = true;
    }

    if (version->entry.kind == REPLICA_KIND_DIRECTORY)
        return count_directory(recount, path);
    return 0;
}

static int count_directory(struct recount *recount, struct replica_path dir)
{
    struct visit visit = {.recount = recount, .dir = dir};

    return replica_map_list(replica_volume_map(recount->replica), dir, (struct replica_path){"", 0},
                            replica_volume_state(recount->replica)->applied_seq, SIZE_MAX, &(size_t){0},
                            &(bool){false}, count_name, &visit);
}

static int check_object(void *context, const struct replica_op *op)
{
    struct recount *recount = context;
    const struct replica_target_name name = {.target = op->target, .object = op->object};
    struct replica_version version = {0};

    if (op->target != REPLICA_TARGET_OBJECT || replica_tag_is_target(&name))
        return 0;

    const int rv = replica_map_get(replica_volume_map(recount->replica), &name,
                                   replica_volume_state(recount->replica)->applied_seq, &version);
    if (rv == 0 && !version.tombstone && hash_table_get(&recount->objects, &op->object) == NULL)
        world_fail(recount->world, "node %zu keeps a linked file that has no name", recount->node);

    replica_version_close(&version);
    return 0;
}

void oracle_usage_end(struct world *world, size_t node, size_t volume)
{
    const struct gossip_volume *record = find_record(world, node, volume);
    const struct volume_watched *watched = &world->oracle->volumes[volume];
    struct recount recount = {.world = world,
                              .node = node,
                              .replica = oracle_replica(world, node, volume),
                              .objects = {.key_size = REPLICA_ID_SIZE, .value_size = sizeof(bool)}};

    if (!is_served(record))
        return;

    /* The scan of the state hash judges damaged maps. */
    const bool is_listed = count_directory(&recount, (struct replica_path){"", 0}) == 0;

    if (is_listed && record->quota != 0 && replica_quota_usage(recount.replica) != recount.usage)
        world_fail(world, "node %zu counts %llu bytes against a quota, but shows %llu", node,
                   (unsigned long long)replica_quota_usage(recount.replica),
                   (unsigned long long)recount.usage);

    /* The first voter may be among the nodes whose faults go on. */
    const bool must_have_freed = is_listed && rest_counts_all(world) && frees_nameless(record);
    for (size_t i = 0; i < watched->deltas_n && must_have_freed; i++)
        ledger_each_op(watched->deltas[i], check_object, &recount);

    hash_table_close(&recount.objects);
}
