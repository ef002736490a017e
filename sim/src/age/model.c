/* What is reachable. The model replays the ledger, in which the oracles have every delta: the op with the highest stamp
 * decides each path. It reads none of a voter's records, only which deltas are committed. */
#include "age/inside.h"

#include "oracle/promises.h"
#include "replica/hlc.h"

#include <string.h>

#define RETIRED REPLICA_CATALOG_HOME "/retired"
#define RETIRED_MS                                                                                           \
    (3 * AGE_HISTORY_MS) /* A retirement waits for the deletion, the floor and the next collection. */

struct replay {
    uint64_t newest_hlc;
    struct age_model *model;
    const struct delta_seen *delta;
    struct hash_table stamps;      /* hash of a path → the highest struct replica_stamp */
    struct hash_table directories; /* hash of a path → nothing */
    struct hash_table contents;    /* content id → nothing */
};

static bool is_new(struct hash_table *set, const void *key)
{
    const bool is_absent = hash_table_get(set, key) == NULL;
    (void)hash_table_put(set, key);
    return is_absent;
}

static bool is_recent(const struct replay *replay, const struct delta_seen *delta, uint32_t ms)
{
    return delta->stamp.hlc + replica_hlc_from_ms(ms) > replay->newest_hlc;
}

static int raise_stamp(void *context, const struct replica_op *op)
{
    struct replay *replay = context;
    const struct replica_hash key = ledger_target_of(op);
    struct replica_stamp *stamp = hash_table_put(&replay->stamps, &key);
    if (replica_stamp_compare(&replay->delta->stamp, stamp) > 0)
        *stamp = replay->delta->stamp;
    if (stamp->hlc > replay->newest_hlc)
        replay->newest_hlc = stamp->hlc;
    return 0;
}

static int count_winner(void *context, const struct replica_op *op)
{
    struct replay *replay = context;
    struct age_model *model = replay->model;
    struct replica_hash key = ledger_target_of(op);
    struct replica_stamp *stamp = hash_table_get(&replay->stamps, &key);
    struct replica_path parent, name;
    if (op->tombstone || replica_stamp_compare(&replay->delta->stamp, stamp) != 0)
        return 0;
    *stamp = (struct replica_stamp){.hlc = 0}; /* The commit may have a second dot. */
    replica_path_split(op->path, &parent, &name);
    if (replica_bytes_compare(parent.text, parent.size, RETIRED, strlen(RETIRED)) != 0)
        model->entries++;
    else
        model->recent_retirements += is_recent(replay, replay->delta, RETIRED_MS);
    replica_merkle_hash_bytes(parent.text, parent.size, &key);
    model->directories += is_new(&replay->directories, &key);
    if (op->entry.kind != REPLICA_KIND_FILE || op->entry.blob.kind != REPLICA_BLOB_CONTENT)
        return 0;
    model->references++;
    if (is_new(&replay->contents, &op->entry.blob.content)) {
        model->large_contents += op->entry.blob.content.length > REPLICA_CHUNK_SIZE;
        model->contents[replay->delta->volume].n++;
        model->contents[replay->delta->volume].bytes += op->entry.blob.content.length;
    }
    return 0;
}

static void each_committed_op(const struct world *world, size_t volume, struct replay *replay,
                              int (*visit)(void *context, const struct replica_op *op))
{
    const struct volume_watched *watched = &world->oracle->volumes[volume];
    const struct replica_vector *committed =
        &replica_volume_state(oracle_replica(world, 0, volume))->committed;
    for (size_t i = 0; i < watched->deltas_n; i++) {
        replay->delta = watched->deltas[i];
        if (!replay->delta->lost && replica_vector_covers_dot(committed, &replay->delta->dot))
            ledger_each_op(replay->delta, visit, replay);
    }
}

void model_compute(const struct world *world, struct age_model *ret_model)
{
    *ret_model = (struct age_model){.entries = 0};
    for (size_t volume = 0; volume < AGE_VOLUMES; volume++) {
        struct replay replay = {
            .model = ret_model,
            .stamps = {.key_size = REPLICA_HASH_SIZE, .value_size = sizeof(struct replica_stamp)},
            .directories = {.key_size = REPLICA_HASH_SIZE},
            .contents = {.key_size = sizeof(struct replica_content_id)}};
        each_committed_op(world, volume, &replay, raise_stamp);
        each_committed_op(world, volume, &replay, count_winner);
        for (size_t i = 0; i < world->oracle->volumes[volume].deltas_n; i++)
            ret_model->recent_commits +=
                is_recent(&replay, world->oracle->volumes[volume].deltas[i], AGE_HISTORY_MS);
        hash_table_close(&replay.stamps);
        hash_table_close(&replay.directories);
        hash_table_close(&replay.contents);
    }
}
