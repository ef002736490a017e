/* What the voters have, beside what the model allows. Every record is counted under its kind (docs/internals/storage-format.md),
 * so a new kind of record is checked as soon as it exists. */
#include "age/inside.h"

#include "cluster/control/control.h"
#include "oracle/promises.h"
#include "peer/peer.h"
#include "replica/scan.h"
#include "sim/bucket.h"
#include "sim/heap.h"
#include "transfer/swarm.h"
#include "volume/quorum/voter/quorum_voter.h"

#include <stdio.h>
#include <string.h>

#define TOLERANCE_PERCENT 5
/* Of a kind of record that the model does not know. It may exist once for each volume and voter. */
#define FIXED_MAX         (AGE_VOLUMES * AGE_VOTERS)
#define OTHER_OBJECTS_MAX 64 /* the last recovery points with their parts, and the claim of the prefix */

static struct age_row *row_of(struct age_result *result, const char *name)
{
    for (size_t i = 0; i < result->rows_n; i++)
        if (strcmp(result->rows[i].name, name) == 0)
            return &result->rows[i];
    assert(result->rows_n < AGE_ROWS_MAX);
    struct age_row *row = &result->rows[result->rows_n++];
    *row = (struct age_row){.max = FIXED_MAX};
    snprintf(row->name, sizeof row->name, "%s", name);
    return row;
}

static struct age_row *allow(struct age_result *result, const char *name, uint64_t min, uint64_t max)
{
    struct age_row *row = row_of(result, name);
    row->min = min - min * TOLERANCE_PERCENT / 100;
    row->max = max + max * TOLERANCE_PERCENT / 100;
    return row;
}

/* Records */

static void allow_records(struct age *age, const struct age_model *model)
{
    /* Deltas, their order and summaries; proposals and needs; the backlog; concurrent versions. */
    static const char *const expired[] = {"log vd", "log va", "log vs", "log vp", "log q",
                                          "log vb", "map f",  "map x",  "map j"};
    const uint64_t plain_n = model->contents[AGE_PLAIN].n, all_n = plain_n + model->contents[AGE_BUCKETED].n;
    struct age_result *result = age->result;
    for (size_t i = 0; i < sizeof expired / sizeof expired[0]; i++)
        allow(result, expired[i], 0, 0);
    allow(result, "log vk", 0, model->recent_commits);
    allow(result, "map e", model->entries, model->entries + model->recent_retirements);
    allow(result, "map d", model->directories, model->directories);
    allow(result, "map r", model->references, model->references);
    allow(result, "log Cc", plain_n, all_n);
    allow(result, "log Cn", 0, all_n);
    allow(result, "log Cp", 0, model->large_contents);
    allow(result, "log Cm", 0, all_n);
    /* Of the recorded readers, only the voters remain: a marker, each voter, and each voter for each volume. */
    const uint64_t readers_n = 1 + AGE_VOTERS + AGE_VOTERS * AGE_VOLUMES;
    allow(result, "log W", readers_n, readers_n);
    /* The control log and its outcomes are rings. */
    allow(result, "log Re", 0, world_peer(age->world, 0)->control->options.snapshot_entries);
    allow(result, "log Vo", 0, CONTROL_OUTCOMES_MAX);
}

static void count_records(struct age_result *result, size_t voter, const char *database,
                          struct replica_kv *kv)
{
    struct replica_scan scan = REPLICA_SCAN(kv, "", 0);
    while (replica_scan_next(&scan)) {
        const size_t second = scan.key[0] == 'v' ? 1 + REPLICA_ID_SIZE : strchr("CRV", scan.key[0]) != NULL;
        char name[AGE_NAME_SIZE];
        snprintf(name, sizeof name, "%s %c%.*s", database, scan.key[0], second > 0 && second < scan.key_n,
                 (const char *)scan.key + second);
        row_of(result, name)->found[voter]++;
    }
    (void)replica_scan_end(&scan);
}

/* Bytes. A voter may cache the data of a volume with a bucket, but need not. */

static void count_bytes(struct age *age, size_t voter, const struct age_model *model)
{
    const uint64_t plain = model->contents[AGE_PLAIN].bytes,
                   all = plain + model->contents[AGE_BUCKETED].bytes;
    const uint64_t contents_n = model->contents[AGE_PLAIN].n + model->contents[AGE_BUCKETED].n;
    const struct disk *disk = &node_at(age->world, voter)->disk;
    struct replica_contents_totals totals;
    replica_contents_totals(disk->contents, &totals);
    allow(age->result, "bytes of contents", plain, all)->found[voter] = totals.bytes;
    /* A content may begin and end inside a block. */
    allow(age->result, "bytes on disk", plain, all + contents_n * 2 * REPLICA_DISK_MEMORY_BLOCK)
        ->found[voter] = replica_disk_memory_stats(disk->files)->allocated_bytes;
}

/* oracle_bucket_end checks the bytes of the data objects. */
static void count_objects(struct age *age, size_t voter, const struct age_model *model)
{
    const size_t data_n = world_bucket_count(age->bucket, AGE_BUCKET "/" REPLICA_CATALOG_DATA);
    allow(age->result, "data objects in the bucket", 1, model->contents[AGE_BUCKETED].n)->found[voter] =
        data_n;
    allow(age->result, "other objects in the bucket", 1, OTHER_OBJECTS_MAX)->found[voter] =
        world_bucket_count(age->bucket, AGE_BUCKET) - data_n;
}

/* Tables in memory */

static void count_volume_tables(struct age_result *result, size_t voter,
                                const struct attached_volume *attached)
{
    const struct attached_voting *voting = attached->voting;
    allow(result, "readers", 0, (uint64_t)AGE_VOLUMES * AGE_VOTERS)->found[voter] += attached->readers_n;
    allow(result, "proposals", 0, 0)->found[voter] += voting->kept_n + voting->releases.n;
    allow(result, "prepared commit ids", 0, 0)->found[voter] += voting->prepared_n;
    allow(result, "closures", 0, 0)->found[voter] += voting->prepares_n + voting->aheads_n;
    allow(result, "waiting nodes", 0, 0)->found[voter] += voting->waiters_n + voting->followers_n;
}

static void count_tables(struct age_result *result, size_t voter, const struct world *world,
                         const struct age_model *model)
{
    const struct gossip_peer *peer = world_peer(world, voter);
    const struct gossip_swarm *swarm = peer->swarm;
    const struct {
        const char *name;
        uint64_t found, max;
    } tables[] = {
        {"members", gossip_member_count(peer->member), AGE_VOTERS},
        {"descriptions of members", gossip_directory_count(world->directory), AGE_VOTERS},
        {"subscribers", peer->replication.subscribers.n, 0},
        {"swarm peers", swarm->peers.n, AGE_VOTERS - 1},
        {"swarm ledgers", swarm->ledgers.n, model->large_contents},
        {"fetches", swarm->fetches.n, 0},
        {"uploads", swarm->uploading_n + swarm->runs_n + swarm->queued_n + swarm->unheard.n, 0},
        {"wishes", swarm->wishes_n[0] + swarm->wishes_n[1] + swarm->silent_n, 0},
        {"offers", peer->quorum.offers_n + peer->quorum.offered_n, 0},
        {"admissions", peer->quorum.admissions.n, 0},
        {"groups", peer->quorum.groups_n, 0},
        {"comparisons of revocations", peer->revocation.queue_n, 0},
        {"views", replica_view_table_count(peer->views), 0},
    };
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++)
        allow(result, tables[i].name, 0, tables[i].max)->found[voter] = tables[i].found;
    for (size_t i = 0; i < peer->table.n; i++)
        count_volume_tables(result, voter, peer->table.items[i]);
}

void census_take(struct age *age, const struct age_model *model)
{
    age->result->rows_n = 0;
    allow_records(age, model);
    for (size_t voter = 0; voter < AGE_VOTERS; voter++) {
        const struct disk *disk = &node_at(age->world, voter)->disk;
        count_records(age->result, voter, "log", disk->log);
        count_records(age->result, voter, "map", disk->map);
        count_bytes(age, voter, model);
        count_objects(age, voter, model);
        count_tables(age->result, voter, age->world, model);
        const size_t revoked_n = keys_count_revocations(&age->issued);
        allow(age->result, "revocations", revoked_n, revoked_n)->found[voter] =
            keys_count_revocations(&age->keyrings[voter]);
    }
}

void census_weigh(struct age *age, uint64_t ret_bytes[AGE_VOTERS])
{
    for (size_t voter = 0; voter < AGE_VOTERS; voter++) {
        const uint64_t before = heap_in_use();
        world_node_crash(age->world, voter, true);
        const uint64_t after = heap_in_use();
        ret_bytes[voter] = before > after ? before - after : 0;
        keys_boot(age, voter);
    }
}

/* The largest counts, because the voters take turns at the duties that need memory. */
void census_compare_memory(struct age *age, const uint64_t young[AGE_VOTERS])
{
    uint64_t max = 0;
    for (size_t voter = 0; voter < AGE_VOTERS; voter++)
        max = young[voter] > max ? young[voter] : max;
    census_weigh(age, allow(age->result, "bytes of memory", 0, max)->found);
}

const struct age_row *census_find_excess(const struct age_result *result, size_t *ret_voter)
{
    for (const struct age_row *row = result->rows; row < result->rows + result->rows_n; row++)
        for (size_t voter = 0; voter < AGE_VOTERS; voter++)
            if (row->found[voter] < row->min || row->found[voter] > row->max) {
                *ret_voter = voter;
                return row;
            }
    return NULL;
}
