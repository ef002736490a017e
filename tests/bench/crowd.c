/* What three simulated voters send while many new nodes start and open one volume.
 *
 * Every node runs the shipped protocol: it fetches and verifies all metadata, merges it, and checks the state hash. Two
 * measures keep a thousand nodes in memory: their disks share equal blocks, and most nodes discard the writes to their maps. */
#include "gossip/partial.h"
#include "io/disk/disk_memory.h"
#include "program/arguments.h"
#include "replica/image.h"
#include "replica/table.h"
#include "sim/partial.h"
#include "world/inside.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VOTERS           3
#define MAPS_KEPT        4 /* of new nodes, each of which reads a file at the end */
#define LINK_BYTES_PER_S 125000000
#define FILE_READ        "train/000/sample-0000000.json"
#define LIMIT_MS         120000
#define TICK_MS          20
#define FILES_PER_STEP   200
#define SHARED_BLOCKS    (1 << 20)

static struct {
    uint64_t nodes, files, commits, spread_ms, seed;
    bool is_direct, is_tag, is_busy;
    struct world *world;
    struct replica_id volume, view;
    struct calls {
        struct world_call *open, *lookup;
    } * calls;
    uint64_t written, commit_end;
    struct disk_block *blocks[SHARED_BLOCKS];
} crowd = {.nodes = 1000, .files = 100000, .commits = 250, .spread_ms = 1000, .seed = 1};

int __real_replica_kv_write(struct replica_kv *kv, const struct replica_kv_batch *batch);
int __wrap_replica_kv_write(struct replica_kv *kv, const struct replica_kv_batch *batch);
int __wrap_replica_kv_write(struct replica_kv *kv, const struct replica_kv_batch *batch)
{
    for (size_t i = VOTERS + MAPS_KEPT;
         !crowd.is_busy && batch->count > FILES_PER_STEP / 10 && i < VOTERS + crowd.nodes; i++)
        if (kv == crowd.world->nodes[i].disk.map)
            return 0;
    return __real_replica_kv_write(kv, batch);
}

int __real_disk_memory_data_write(struct disk_memory *m, struct disk_inode *file, const uint8_t *data,
                                  size_t n, uint64_t offset);
int __wrap_disk_memory_data_write(struct disk_memory *m, struct disk_inode *file, const uint8_t *data,
                                  size_t n, uint64_t offset);
int __wrap_disk_memory_data_write(struct disk_memory *m, struct disk_inode *file, const uint8_t *data,
                                  size_t n, uint64_t offset)
{
    const int rv = __real_disk_memory_data_write(m, file, data, n, offset);
    struct disk_slot *slot = file->slots + disk_memory_data_find(file, offset / BLOCK);
    for (size_t i = 0; rv == 0 && i < n / BLOCK; i++, slot++) {
        struct disk_block **shared =
            &crowd.blocks[replica_table_hash(0, slot->cached->bytes, SECTOR) % SHARED_BLOCKS];
        if (*shared != NULL && memcmp((*shared)->bytes, slot->cached->bytes, BLOCK) == 0)
            disk_memory_data_assign(&slot->cached, *shared);
        else
            disk_memory_data_assign(shared, slot->cached);
    }
    return rv;
}

static void require(bool holds, const char *what)
{
    const char *failure = world_failure(crowd.world);
    if (holds && failure == NULL)
        return;
    fprintf(stderr, "%s failed: %s\n", what, failure != NULL ? failure : "no invariant was violated");
    exit(1);
}

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    if (crowd.is_direct)
        options->replication.bundle_bytes = UINT32_MAX;
}

static int put_files(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    int rv = 0;
    (void)context;
    for (size_t i = 0; rv == 0 && i < FILES_PER_STEP && crowd.written < crowd.commit_end; i++) {
        char text[64];
        const struct replica_path path = {
            text, (size_t)snprintf(text, sizeof text, "train/%03" PRIu64 "/sample-%07" PRIu64 ".json",
                                   crowd.written / 1000, crowd.written)};
        const struct replica_entry entry = {.kind = REPLICA_KIND_FILE,
                                            .mode = 0644,
                                            .size = path.size,
                                            .blob = {.data = (const uint8_t *)text, .size = path.size}};
        rv = replica_view_write_parents(view, path, 0, 0, 0, log);
        if (rv == 0)
            rv = replica_view_put(view, path, &entry, log);
        crowd.written += rv == 0;
    }
    return rv == 0 && crowd.written < crowd.commit_end ? REPLICA_E_AGAIN : rv;
}

static void create_volume(void)
{
    struct world_options options;
    struct replica_id view;
    world_options_default(&options);
    options.seed = crowd.seed;
    options.nodes = VOTERS + crowd.nodes;
    options.link.delay.max_ms = 2;
    options.commit_timeout_ms = 30000;
    options.invariants_every = 1000;
    options.configure = configure;
    crowd.world = world_new(&options);
    world_expect_lost_history(crowd.world); /* The oracles would miss the discarded records. */
    for (size_t i = 0; i < options.nodes; i++)
        world_link_set_bandwidth(crowd.world, i, LINK_BYTES_PER_S, LINK_BYTES_PER_S);
    for (size_t i = 0; i < VOTERS; i++)
        world_node_boot(crowd.world, i);
    world_run_for(crowd.world, 10000);
    require(world_cluster_create(crowd.world, 0, "data", &crowd.volume) == 0 &&
                world_view_open(crowd.world, 0, &crowd.volume, &view) == 0,
            "creating the volume");
    for (uint64_t i = 1; i <= crowd.commits; i++) {
        crowd.commit_end = crowd.files * i / crowd.commits;
        require(world_edit(crowd.world, 0, &view, put_files, NULL) == 0 &&
                    world_view_commit(crowd.world, 0, &view) == 0,
                "a commit");
    }
    crowd.view = view;
    if (crowd.is_tag)
        require(world_view_reload(crowd.world, 0, &view) == 0 &&
                    world_cluster_enable_features(crowd.world, 0, "data") == 0 &&
                    world_call_wait(crowd.world,
                                    world_tag_start(crowd.world, 0, &view, "t", REPLICA_TAG_CREATE, 1)) == 0,
                "tagging");
    world_run_for(crowd.world, 5000);
}

/* The size of an image. */
static uint64_t measure_metadata(void)
{
    const struct replica_volume *volume = world_volume(crowd.world, 0, &crowd.volume);
    struct replica_buffer parts = {0};
    uint8_t position[REPLICA_IMAGE_POSITION_MAX];
    size_t n = 0, reads = 0;
    do {
        const size_t start = parts.size;
        require(replica_image_give_lean_part(volume, replica_volume_state(volume)->applied_seq, position, n,
                                             &parts, &reads) == 0,
                "an image");
        struct replica_pack_reader reader = {.data = parts.data + start, .size = parts.size - start};
        struct replica_codec part = {.reader = &reader};
        replica_codec_begin(&part);
        replica_codec_bin_copy(&part, position, &n, sizeof position);
    } while (n > 0);
    n = parts.size;
    replica_buffer_close(&parts);
    return n;
}

/* Bytes by module, and then those of contents. */
struct sent {
    uint64_t bytes[GOSSIP_MODULE_N + 1];
};

static struct sent count_sent(void)
{
    struct sent sent = {{0}};
    for (size_t voter = 0; voter < VOTERS; voter++) {
        struct gossip_swarm_status swarm;
        gossip_swarm_status(gossip_peer_swarm(world_peer(crowd.world, voter)), &swarm);
        sent.bytes[GOSSIP_MODULE_N] += swarm.sent_bytes;
        for (size_t module = 0; module < GOSSIP_MODULE_N; module++)
            sent.bytes[module] += world_network_traffic(crowd.world, voter)->sent[module].bytes;
    }
    return sent;
}

/* Takes the node's next step: it starts, opens a view, and looks a file up. Returns whether it also has the rest by now. */
static bool advance(size_t node)
{
    struct calls *calls = &crowd.calls[node - VOTERS];
    if (!world_node_is_up(crowd.world, node))
        world_node_boot(crowd.world, node);
    const struct gossip_peer *peer = world_peer(crowd.world, node);
    if (calls->open == NULL && gossip_control_volume(gossip_peer_control(peer), &crowd.volume) != NULL)
        calls->open = world_partial_open_start(crowd.world, node, &crowd.volume, crowd.is_tag ? "t" : NULL);
    if (calls->open == NULL || world_call_code(calls->open) == WORLD_PENDING)
        return false;
    const struct replica_id view = world_view_opened(calls->open);
    if (calls->lookup == NULL)
        calls->lookup = world_partial_await_start(crowd.world, node, &view, FILE_READ);
    require(world_call_code(calls->open) == 0 && world_call_code(calls->lookup) >= 0, "opening the volume");
    return world_call_code(calls->lookup) == 0 &&
           gossip_partial_is_whole(peer, world_view_find(crowd.world, node, &view));
}

/* Starts the next commit of one file as soon as the previous one has returned. */
static void keep_committing(void)
{
    static struct world_call *commit;
    if (commit != NULL && world_call_code(commit) == WORLD_PENDING)
        return;
    const uint64_t now_ms = world_now(crowd.world);
    require(world_edit_put(crowd.world, 0, &crowd.view, "status", &now_ms, sizeof now_ms) == 0, "a write");
    commit = world_view_commit_start(crowd.world, 0, &crowd.view);
}

/* Returns the time until the last node has all metadata. */
static uint64_t open_all(void)
{
    uint64_t ms = 0;
    crowd.calls = calloc(crowd.nodes, sizeof *crowd.calls);
    for (size_t done = 0; done < crowd.nodes; ms += TICK_MS) {
        require(crowd.calls != NULL && ms < crowd.spread_ms + LIMIT_MS, "waiting for the nodes");
        world_run_for(crowd.world, TICK_MS);
        if (crowd.is_busy)
            keep_committing();
        done = 0;
        for (size_t i = 0; i < crowd.nodes && i * crowd.spread_ms <= ms * crowd.nodes; i++)
            done += advance(VOTERS + i);
    }
    for (size_t i = 0; i < MAPS_KEPT && i < crowd.nodes; i++) {
        const struct replica_id view = world_view_opened(crowd.calls[i].open);
        struct replica_buffer bytes = {0};
        require(world_view_read(crowd.world, VOTERS + i, &view, FILE_READ, &bytes) == 0, "a read");
        replica_buffer_close(&bytes);
    }
    return ms;
}

int main(int argc, char **argv)
{
    static const char *const NAMES[GOSSIP_MODULE_N + 1] = {"membership", "registry", "replication", "quorum",
                                                           "swarm",      "bucket",   "contents"};
    const struct argument arguments[] = {
        {.name = "--nodes",
         .value = "N",
         .help = "new nodes",
         .number = &crowd.nodes,
         .min = 1,
         .max = 10000},
        {.name = "--files",
         .value = "N",
         .help = "files in the volume",
         .number = &crowd.files,
         .min = 1,
         .max = 10000000},
        {.name = "--commits",
         .value = "N",
         .help = "commits that write them",
         .number = &crowd.commits,
         .min = 1,
         .max = 100000},
        {.name = "--spread",
         .value = "MS",
         .help = "time within which the nodes start",
         .number = &crowd.spread_ms},
        {.name = "--seed", .value = "S", .help = "the random seed", .number = &crowd.seed},
        {.name = "--tag", .help = "open a tag; each node keeps it in memory", .flag = &crowd.is_tag},
        {.name = "--busy", .help = "commit continuously; each node keeps its map", .flag = &crowd.is_busy},
        {.name = "--direct", .help = "use no bundles", .flag = &crowd.is_direct},
        {0},
    };
    arguments_read(argc, argv, "Measures what the voters send while new nodes open a volume.", arguments);
    create_volume();
    const double metadata = (double)measure_metadata();
    const struct sent before = count_sent();
    const uint64_t ms = open_all();
    const struct sent after = count_sent();
    double total = 0;
    printf("%" PRIu64 " nodes have %.1f MB of metadata after %" PRIu64
           " ms. The voters sent, in multiples of it:\n",
           crowd.nodes, metadata / 1e6, ms);
    for (size_t i = 0; i <= GOSSIP_MODULE_N; i++) {
        const double times = (double)(after.bytes[i] - before.bytes[i]) / metadata;
        printf("%8.2f %s\n", times, NAMES[i]);
        total += times;
    }
    printf("%8.2f in all\n", total);
    return 0;
}
