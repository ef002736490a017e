/* Once all is at rest, every node finishes the purges, and has none of the data that they cover. The oracle works that out from
 * the ledger, and uses no digests. */
#include "oracle/promises.h"

#include "gossip/bucket_wipe.h"
#include "gossip/purge.h"
#include "replica/purge.h"
#include "sim/purge.h"

#include <string.h>

#define PURGED_MS 200000 /* A voter asks the writer of an abandoned proposal only after two minutes. */

bool oracle_purge_is_secret(struct replica_path path)
{
    struct replica_path parent, name;
    replica_path_split(path, &parent, &name);
    return replica_bytes_compare(name.text, name.size, WORLD_SECRET, strlen(WORLD_SECRET)) == 0;
}

struct purged {
    struct world *world;
    size_t node, volume;
    const struct delta_seen *delta;
    uint64_t hlc; /* of the newest purge */
    const struct world_call *put;
    const char *bucket_reason;
    bool is_covered, stays; /* Some version of the put is purged; some is not. */
};

static void each_applied_op(struct purged *purged, int (*visit)(void *context, const struct replica_op *op))
{
    const struct volume_watched *watched = &purged->world->oracle->volumes[purged->volume];
    const struct replica_volume *replica = oracle_replica(purged->world, purged->node, purged->volume);
    for (size_t i = 0; replica != NULL && i < watched->deltas_n; i++) {
        purged->delta = watched->deltas[i];
        if (!purged->delta->lost &&
            replica_vector_covers_dot(&replica_volume_state(replica)->applied, &purged->delta->dot))
            ledger_each_op(purged->delta, visit, purged);
    }
}

static int note_purge(void *context, const struct replica_op *op)
{
    struct purged *purged = context;
    if (replica_purge_has_path(op->path) && purged->delta->stamp.hlc > purged->hlc)
        purged->hlc = purged->delta->stamp.hlc;
    return 0;
}

/* A tag that the purge's writer has not seen keeps its copy. */
static int note_version(void *context, const struct replica_op *op)
{
    struct purged *purged = context;
    struct replica_content_id content = op->entry.blob.content;
    if (op->entry.kind != REPLICA_KIND_FILE || op->entry.size != purged->put->size)
        return 0;
    if (op->entry.blob.kind == REPLICA_BLOB_INLINE)
        replica_merkle_content(op->entry.blob.data, op->entry.blob.size, &content);
    if (!replica_content_id_equal(&content, &purged->put->content))
        return 0;
    if (op->path.size == strlen(WORLD_SECRET) && purged->delta->stamp.hlc < purged->hlc)
        purged->is_covered = true;
    else
        purged->stays = true;
    return 0;
}

static bool has_finished(void *context)
{
    const struct purged *purged = context;
    const struct gossip_peer *peer = world_peer(purged->world, purged->node);
    return peer != NULL && gossip_purge_progress(peer, &purged->world->oracle->volumes[purged->volume].id) ==
                               GOSSIP_PURGE_DONE;
}

/* NULL: the volume owns no bucket, or can never delete from it. */
static const struct gossip_volume *find_bucket_owner(const struct purged *purged)
{
    const struct gossip_peer *peer = world_peer(purged->world, purged->node);
    const struct gossip_volume *entry =
        peer == NULL ? NULL
                     : gossip_control_volume(gossip_peer_control(peer),
                                             &purged->world->oracle->volumes[purged->volume].id);
    return entry != NULL && entry->bucket.address[0] != '\0' && !entry->bucket.is_fenced &&
                   oracle_bucket_end_has_all_voters(purged->world, purged->volume)
               ? entry
               : NULL;
}

static bool has_wiped_bucket(void *context)
{
    struct purged *purged = context;
    const struct gossip_volume *entry = find_bucket_owner(purged);
    bool is_clean = true;
    purged->bucket_reason = "no voter works on it";
    for (size_t node = 0; entry != NULL && node < purged->world->options.nodes; node++) {
        const char *reason = NULL;
        if (world_node_is_up(purged->world, node) && oracle_is_voter(purged->world, node, purged->volume))
            is_clean &= gossip_peer_bucket_is_wiped(world_peer(purged->world, node), &entry->id, &reason);
        purged->bucket_reason = reason != NULL ? reason : purged->bucket_reason;
    }
    return is_clean;
}

static void check_bucket(const struct purged *purged)
{
    const struct gossip_volume *entry = find_bucket_owner(purged);
    if (entry != NULL &&
        world_purge_finds_in_bucket(purged->world->options.bucket, entry->bucket.address, purged->put->bytes))
        world_fail(purged->world, "the bucket is reported clean, but has the data of edit %llu",
                   (unsigned long long)purged->put->token);
}

static void check_purged(struct purged *purged)
{
    struct world *world = purged->world;
    if (!world_run_until(world, has_finished, purged, PURGED_MS))
        world_fail(world, "node %zu does not finish a purge", purged->node);
    if (!world_run_until(world, has_wiped_bucket, purged, PURGED_MS))
        world_fail(world, "the bucket is not wiped: %s", purged->bucket_reason);
    for (size_t i = 0; i < world->calls_n && !world->failed; i++) {
        const struct world_call *put = purged->put = world->calls[i];
        if (put->kind != CALL_EDIT || put->edit != EDIT_PUT || put->size < WORLD_SECRET_BYTES ||
            strcmp(put->path, WORLD_SECRET) != 0)
            continue;
        purged->is_covered = purged->stays = false;
        each_applied_op(purged, note_version);
        if (!purged->is_covered || purged->stays)
            continue;
        oracle_mark(world, WORLD_MARK_PURGED);
        check_bucket(purged);
        if (world_purge_finds(world, purged->node, put->bytes, put->size) &&
            replica_purge_state(oracle_replica(world, purged->node, purged->volume))->copies_n == 0)
            world_fail(world, "node %zu confirms a purge, but has the data of edit %llu", purged->node,
                       (unsigned long long)put->token);
    }
}

void oracle_purge_end(struct world *world, size_t node)
{
    for (size_t volume = 0; volume < world->oracle->volumes_n && !world->failed; volume++) {
        struct purged purged = {.world = world, .node = node, .volume = volume};
        each_applied_op(&purged, note_purge);
        if (purged.hlc > 0 && !oracle_is_deleted(world, node, &world->oracle->volumes[volume].id))
            check_purged(&purged);
    }
}
