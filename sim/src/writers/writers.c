/* The scenario of sim/writers.h. The world's first nodes are the voters, then come the writers, the readers,
 * and the bystander. */
#include "sim/writers.h"

#include "fanout/fanout.h"
#include "gossip/bucket_window.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/view_intent.h"
#include "sim/hollow.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VOLUME   "checkpoints"
#define BEGIN_MS 60000
#define REST_MS  5000 /* for the work that follows the start of a cluster, or the end of a node */
/* Without a bucket, all shards pass one link. A phase that takes this many times as long has hung. */
#define PATIENCE 10

#define OTHER_VOLUME      "logs"
#define BYSTANDER_REST_MS 100 /* between its commits */
#define IDLE_COMMITS      10

/* From tests/bench/voter_costs.py: see "Many fast writers" in docs/internals/profiles.md. The client of a voter with
 * eight cores has eight threads. */
static const struct world_costs VOTER_COSTS = {
    .event = 20, .record = 4, .order = 105, .transport = 45, .client = 400 / 8};

struct machine {
    size_t node;
    struct replica_id view;
    struct world_call *call; /* the one that the current phase waits for */
};

struct scene {
    const struct writers_options *options;
    struct world_bucket *bucket;
    struct world *world;
    struct replica_id volume;
    struct machine *machines; /* the writers, and later the readers */
    size_t answered;          /* The calls of so many leading machines have ended. */
    struct machine bystander;
    uint64_t bystander_began_ms; /* of its latest commit */
    uint64_t bystander_slowest_ms;
};

void writers_options_default(struct writers_options *options)
{
    *options = (struct writers_options){.seed = 1,
                                        .writers = 64,
                                        .shard_bytes = (uint64_t)9537 << 20, /* 10 GB */
                                        .link_bytes_per_s = 25000000000 / 8,
                                        .loop_us = FANOUT_COSTS_MEASURED.loop,
                                        .has_bucket = true,
                                        .request_bytes_per_s = 90000000,
                                        .request_ms = 30};
}

static bool is_sound(const struct scene *scene)
{
    return world_failure(scene->world) == NULL;
}

static bool have_all_ended(void *context)
{
    struct scene *scene = context;

    while (scene->answered < scene->options->writers &&
           world_call_code(scene->machines[scene->answered].call) != WORLD_PENDING)
        scene->answered++;
    return scene->answered == scene->options->writers;
}

static void begin_small_commit(struct scene *scene)
{
    struct machine *bystander = &scene->bystander;
    const uint64_t now_ms = world_now(scene->world);

    if (world_edit_put(scene->world, bystander->node, &bystander->view, "log", &now_ms, sizeof now_ms) != 0)
        world_fail(scene->world, "the bystander cannot put a file");
    bystander->call = world_view_commit_start(scene->world, bystander->node, &bystander->view);
    scene->bystander_began_ms = now_ms;
}

static bool has_any_side_ended(void *context)
{
    struct scene *scene = context;
    return have_all_ended(scene) || world_call_code(scene->bystander.call) != WORLD_PENDING;
}

/* Keeps the bystander busy until the writers have ended, or the time is up. */
static void run_bystander(struct scene *scene, uint64_t until_ms)
{
    struct world *world = scene->world;

    while (is_sound(scene) && !have_all_ended(scene) && world_now(world) < until_ms) {
        begin_small_commit(scene);
        (void)world_run_until(world, has_any_side_ended, scene, BEGIN_MS);
        scene->bystander_slowest_ms =
            replica_max(scene->bystander_slowest_ms, world_now(world) - scene->bystander_began_ms);

        const int code = world_call_code(scene->bystander.call);
        if (code != 0 && !have_all_ended(scene))
            world_fail(world, "a commit of the bystander fails: %s", replica_error_symbol(code));
        (void)world_run_until(world, have_all_ended, scene, BYSTANDER_REST_MS);
    }
}

/* Runs until the call of each machine has ended, and fails the world unless all have succeeded. */
static bool wait_for_calls(struct scene *scene, const char *what, bool has_bystander)
{
    const struct writers_options *options = scene->options;
    const uint64_t rate = options->request_bytes_per_s == 0
                              ? options->link_bytes_per_s
                              : replica_min(options->link_bytes_per_s, options->request_bytes_per_s);
    const uint64_t shard_ms = options->shard_bytes * 1000 / rate;
    const uint64_t until_ms = world_now(scene->world) + BEGIN_MS + PATIENCE * options->writers * shard_ms;

    scene->answered = 0;
    if (has_bystander)
        run_bystander(scene, until_ms);
    if (!world_run_until(scene->world, have_all_ended, scene,
                         replica_excess(until_ms, world_now(scene->world))))
        world_fail(scene->world, "%s never ends", what);

    for (size_t i = 0; i < options->writers && is_sound(scene); i++) {
        const int code = world_call_code(scene->machines[i].call);
        if (code != 0)
            world_fail(scene->world, "%s fails on node %zu: %s", what, scene->machines[i].node,
                       replica_error_symbol(code));
    }
    return is_sound(scene);
}

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    const struct scene *scene = context;
    (void)node;

    options->bucket.requests = GOSSIP_WINDOW_MAX; /* as a node chooses with 12 GiB of memory */
    if (scene->options->object_bytes > 0)
        options->bucket.object_bytes = scene->options->object_bytes;
}

static struct world_costs choose_costs(const struct writers_options *options, size_t node)
{
    const uint32_t given = options->loop_us, measured = FANOUT_COSTS_MEASURED.loop;

    if (node >= WRITERS_VOTERS)
        return (struct world_costs){.event = given, .order = given};
    return (struct world_costs){.event = VOTER_COSTS.event * given / measured,
                                .record = VOTER_COSTS.record * given / measured,
                                .order = VOTER_COSTS.order * given / measured,
                                .transport = VOTER_COSTS.transport * given / measured,
                                .client = VOTER_COSTS.client * given / measured};
}

static void make_world(struct scene *scene)
{
    const struct writers_options *given = scene->options;

    if (given->has_bucket) {
        struct world_bucket_options bucket;
        world_bucket_options_default(&bucket);
        bucket.latency =
            (struct world_delay){.min_ms = given->request_ms / 4, .max_ms = 3 * given->request_ms / 4};
        bucket.bytes_per_s = given->request_bytes_per_s;
        bucket.uploads_per_s = given->uploads_per_s;
        scene->bucket = world_bucket_new(&bucket);
    }

    struct world_options options;
    world_options_default(&options);
    options.seed = given->seed;
    options.nodes = WRITERS_VOTERS + (given->skips_resume ? 1 : 2) * given->writers + 1;
    options.founders = WRITERS_VOTERS;
    options.link = (struct world_link){.delay = {.max_ms = 1}, .in_order = true};
    options.disk.sync = (struct world_delay){.min_ms = 1, .max_ms = 5};
    options.invariants_every = 1000;
    options.has_hollow_files = true;
    options.bucket = scene->bucket;
    options.context = scene;
    options.configure = configure;
    options.trace = given->trace;
    scene->world = world_new(&options);

    scene->bystander.node = options.nodes - 1;
    for (size_t node = 0; node < options.nodes; node++) {
        const struct world_costs costs = choose_costs(given, node);
        world_costs_set(scene->world, node, &costs);
        world_link_set_bandwidth(scene->world, node, given->link_bytes_per_s, given->link_bytes_per_s);
    }
}

static bool begin_cluster(struct scene *scene)
{
    struct world *world = scene->world;

    if (!world_cluster_begin(world, BEGIN_MS) ||
        world_cluster_create(world, 0, VOLUME, &scene->volume) != 0 ||
        world_cluster_enable_features(world, 0, VOLUME) != 0 ||
        (scene->bucket != NULL && world_cluster_set_bucket(world, 0, VOLUME, "s3://bucket/" VOLUME) != 0))
        world_fail(world, "the cluster does not get its volume");
    return is_sound(scene);
}

/* The voters' CPU time since they were as busy as `before` says. Zeros stand for their start. */
static struct world_busy sum_voters(const struct world *world, struct world_busy before)
{
    struct world_busy sum = {0};

    for (size_t voter = 0; voter < WRITERS_VOTERS; voter++) {
        const struct world_busy busy = world_costs_busy(world, voter);
        sum.loop_us += busy.loop_us;
        sum.transport_us += busy.transport_us;
        sum.client_us += busy.client_us;
    }
    return (struct world_busy){sum.loop_us - before.loop_us, sum.transport_us - before.transport_us,
                               sum.client_us - before.client_us};
}

/* Gives the bystander its volume, and measures its commits while the voters have no other work. */
static bool begin_bystander(struct scene *scene, struct writers_result *result)
{
    struct world *world = scene->world;
    struct machine *bystander = &scene->bystander;
    struct replica_id volume;

    if (world_cluster_create(world, 0, OTHER_VOLUME, &volume) != 0 ||
        world_view_open(world, bystander->node, &volume, &bystander->view) != 0) {
        world_fail(world, "the bystander does not get its volume");
        return false;
    }

    const struct world_busy before = sum_voters(world, (struct world_busy){0});
    for (size_t i = 0; i < IDLE_COMMITS && is_sound(scene); i++) {
        begin_small_commit(scene);
        if (world_call_wait(world, bystander->call) != 0)
            world_fail(world, "a commit of the bystander fails at idle voters");
    }

    const struct world_busy all = sum_voters(world, before);
    result->small_commit = (struct world_busy){all.loop_us / IDLE_COMMITS, all.transport_us / IDLE_COMMITS,
                                               all.client_us / IDLE_COMMITS};
    return is_sound(scene);
}

/* The machines become the nodes from `first` on. */
static bool open_views(struct scene *scene, size_t first)
{
    for (size_t i = 0; i < scene->options->writers; i++) {
        scene->machines[i].node = first + i;
        scene->machines[i].call = world_view_open_start(scene->world, first + i, &scene->volume);
    }
    if (!wait_for_calls(scene, "the opening of a view", false /* bystander */))
        return false;

    for (size_t i = 0; i < scene->options->writers; i++)
        scene->machines[i].view = world_view_opened(scene->machines[i].call);
    return true;
}

struct shard_name {
    char text[32];
};

static struct shard_name name_shard(size_t number)
{
    struct shard_name name;
    snprintf(name.text, sizeof name.text, "shard%zu", number);
    return name;
}

struct log_change {
    size_t writer;
    size_t lines_n; /* that the log has afterwards */
};

static int append_line(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    static const char LINES[] = "step 1\nstep 2\n";
    const struct log_change *change = context;
    const size_t size = change->lines_n * strlen("step 1\n");
    const struct replica_entry entry = {.kind = REPLICA_KIND_FILE,
                                        .mode = 0644,
                                        .size = size,
                                        .blob = {.data = (const uint8_t *)LINES, .size = size}};
    char text[32];
    assert(size < sizeof LINES);

    snprintf(text, sizeof text, "log%zu", change->writer);
    const struct replica_path path = {text, strlen(text)};

    const int rv = replica_view_write(view, path, &entry, log);
    if (rv != 0)
        return rv;
    return replica_view_intent_note_append(view, path, change->lines_n == 1 /* is_created */, log);
}

static void append_to_logs(struct scene *scene, size_t lines_n)
{
    for (size_t i = 0; i < scene->options->writers && is_sound(scene); i++) {
        const struct machine *writer = &scene->machines[i];
        struct log_change change = {.writer = i, .lines_n = lines_n};

        if (world_edit(scene->world, writer->node, &writer->view, append_line, &change) != 0)
            world_fail(scene->world, "node %zu cannot append to its log", writer->node);
    }
}

static void begin_commit(struct scene *scene, struct machine *writer)
{
    struct gossip_peer_request background = {.kind = GOSSIP_PEER_COMMIT,
                                             .view = writer->view,
                                             .is_automatic = true,
                                             .cause = REPLICA_COMMIT_TIMER};

    if (scene->options->is_background)
        writer->call = world_call_request(scene->world, writer->node, &background);
    else
        writer->call = world_view_commit_start(scene->world, writer->node, &writer->view);
}

/* Each log gets a committed line, and another one that goes with the shard. */
static bool begin_logs(struct scene *scene)
{
    append_to_logs(scene, 1 /* line */);
    for (size_t i = 0; i < scene->options->writers; i++)
        begin_commit(scene, &scene->machines[i]);
    if (!wait_for_calls(scene, "the commit of a new log", false /* bystander */))
        return false;

    append_to_logs(scene, 2 /* lines */);
    return is_sound(scene);
}

static bool save(struct scene *scene, struct writers_result *result)
{
    struct world *world = scene->world;
    uint64_t loop_before_us[WRITERS_VOTERS];

    if (!open_views(scene, WRITERS_VOTERS))
        return false;
    if (scene->options->has_logs && !begin_logs(scene))
        return false;
    world_run_for(world, REST_MS);

    const uint64_t began_ms = world_now(world);
    const struct world_busy before = sum_voters(world, (struct world_busy){0});
    for (size_t voter = 0; voter < WRITERS_VOTERS; voter++)
        loop_before_us[voter] = world_costs_busy(world, voter).loop_us;
    for (size_t i = 0; i < scene->options->writers && is_sound(scene); i++) {
        struct machine *writer = &scene->machines[i];
        if (world_hollow_put(world, writer->node, &writer->view, name_shard(i).text,
                             scene->options->shard_bytes) != 0)
            world_fail(world, "node %zu cannot put its shard", writer->node);
        begin_commit(scene, writer);
    }
    if (!is_sound(scene) || !wait_for_calls(scene, "a commit", true /* bystander */))
        return false;

    result->committed_ms = world_now(world) - began_ms;
    result->bystander_ms = scene->bystander_slowest_ms;
    result->voters = sum_voters(world, before);
    for (size_t i = 0; i < scene->options->writers; i++)
        result->objects += world_bucket_traffic(world, scene->machines[i].node).requests[GOSSIP_BUCKET_PUT];
    for (size_t voter = 0; voter < WRITERS_VOTERS; voter++) {
        const uint64_t loop_ms = (world_costs_busy(world, voter).loop_us - loop_before_us[voter]) / 1000;
        struct gossip_swarm_status status;
        gossip_swarm_status(gossip_peer_swarm(world_peer(world, voter)), &status);
        result->voter_bytes += status.received_bytes;
        result->voter_loop_ms = replica_max(result->voter_loop_ms, loop_ms);
    }
    return true;
}

static void resume(struct scene *scene, struct writers_result *result)
{
    struct world *world = scene->world;

    for (size_t i = 0; i < scene->options->writers; i++)
        world_node_leave(world, scene->machines[i].node);
    world_run_for(world, REST_MS);

    const uint64_t began_ms = world_now(world);
    if (!open_views(scene, WRITERS_VOTERS + scene->options->writers))
        return;
    for (size_t i = 0; i < scene->options->writers; i++) {
        struct machine *reader = &scene->machines[i];
        reader->call = world_hollow_fetch_start(world, reader->node, &reader->view, name_shard(i).text);
        if (reader->call == NULL) {
            world_fail(world, "node %zu does not see a shard that was committed", reader->node);
            return;
        }
    }
    if (wait_for_calls(scene, "a fetch", false /* bystander */))
        result->resumed_ms = world_now(world) - began_ms;
}

void writers_run(const struct writers_options *options, struct writers_result *ret_result)
{
    assert(options->writers > 0);
    assert(options->link_bytes_per_s > 0);

    struct scene scene = {.options = options, .machines = calloc(options->writers, sizeof *scene.machines)};
    if (scene.machines == NULL)
        abort();
    *ret_result = (struct writers_result){0};

    make_world(&scene);
    if (begin_cluster(&scene) && begin_bystander(&scene, ret_result) && save(&scene, ret_result) &&
        !options->skips_resume)
        resume(&scene, ret_result);

    const struct world_bucket_traffic traffic = world_bucket_traffic(scene.world, WORLD_NODE_NONE);
    ret_result->bucket_sent_bytes = traffic.sent_bytes;
    ret_result->bucket_received_bytes = traffic.received_bytes;
    if (!is_sound(&scene))
        snprintf(ret_result->failure, sizeof ret_result->failure, "%s", world_failure(scene.world));

    world_destroy(&scene.world);
    world_bucket_destroy(&scene.bucket);
    free(scene.machines);
}
