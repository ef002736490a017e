/* The map is synced when the peer asks for it, which it does before it cuts the log: what only the log had
 * would be lost with a map that is not on the disk. One sync at a time. If another is asked for meanwhile,
 * one more follows, and the peer hears of that one only, since it covers both.
 *
 * After each, the databases are compacted, so that what was deleted from them gives its space back. A periodic compaction
 * also empties their write buffers, and returns the process's free memory to the kernel. */
#include "daemon/shell/node_internal.h"

#include "replica/kv_leveldb.h"

#include <assert.h>
#include <malloc.h>
#include <stdlib.h>

#define TIDY_MS 120000

struct compaction {
    struct node_job job;
    struct node *node;
    bool tidies;
};

static void run_compaction(struct node_job *job)
{
    const struct compaction *compaction = (struct compaction *)job;
    replica_kv_compact(compaction->node->store->log);
    replica_kv_compact(compaction->node->store->map);
    if (!compaction->tidies)
        return;
    replica_kv_leveldb_tidy(compaction->node->store->log);
    replica_kv_leveldb_tidy(compaction->node->store->map);
    malloc_trim(0); /* The blocks of a memtable lie all over the heap, so freeing them returns nothing. */
}

static void compacted(struct node_job *job)
{
    struct compaction *compaction = (struct compaction *)job;
    assert(compaction->node->compacting);
    compaction->node->compacting = false;
    free(compaction);
}

static void compact(struct node *node, bool tidies)
{
    struct compaction *compaction = node->compacting ? NULL : malloc(sizeof *compaction);
    if (compaction == NULL)
        return;
    *compaction = (struct compaction){
        .job = {.run = run_compaction, .done = compacted}, .node = node, .tidies = tidies};
    node->compacting = true;
    node_workers_submit(node->workers, &compaction->job);
}

void node_map_tidy(struct node *node, uint64_t now_ms)
{
    if (node->tidied_ms == 0)
        node->tidied_ms = now_ms;
    if (now_ms < node->tidied_ms + TIDY_MS || node->compacting || node->failed != 0 || node->ending)
        return;
    node->tidied_ms = now_ms;
    compact(node, true);
}

struct sync {
    struct node_job job;
    struct node *node;
    int code;
};

static void run_sync(struct node_job *job)
{
    struct sync *sync = (struct sync *)job;
    sync->code = replica_kv_sync(sync->node->store->map);
}

static void synced(struct node_job *job)
{
    struct sync *sync = (struct sync *)job;
    struct node *node = sync->node;
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_MAP_SYNCED};
    int code = sync->code;
    assert(node->map_syncing);
    free(sync);
    node->map_syncing = false;
    if (node->ending)
        return;
    if (code != 0) {
        node_step_fail(node, "map_sync", code);
        return;
    }
    compact(node, false);
    if (node->map_sync_again) {
        node_map_sync(node);
        return;
    }
    node_step(node, &event);
}

void node_map_sync(struct node *node)
{
    struct sync *sync;
    node->map_sync_again = node->map_syncing;
    if (node->map_syncing || node->failed != 0)
        return;
    sync = malloc(sizeof *sync);
    if (sync == NULL)
        return; /* no checkpoint this time: the log is only cut after one */
    *sync = (struct sync){.job = {.run = run_sync, .done = synced}, .node = node};
    node->map_syncing = true;
    node_workers_submit(node->workers, &sync->job);
}
