/* The recorded loaders of tests/bench/loaders, replayed on a new cache whose voter is 30 ms away at 1 Gbit/s.
 *
 * Each read reaches the peer as it does from node/src/fs/files. The kernel is not simulated: a program's range
 * becomes requests of up to 1 MiB, without read-ahead or read-around. */
/* Labels: slow full-sanitized */
#include "world_support.h"

#include "gossip/cache.h"
#include "replica/merkle.h"
#include "replica/number.h"
#include "transfer/swarm.h"
#include "world/scattered.h"

#include <stdio.h>

#define MIB         REPLICA_CHUNK_SIZE
#define FILES_MAX   1024
#define STEPS_MAX   4096
#define THREADS_MAX 256
#define PATH_SIZE   128

enum { VOTER, READER, NODES };

/* The limits are 10 % above the bytes that the planner fetches, and 15 % above its virtual time. */
static const struct loader {
    const char *name;
    uint64_t mib, ms;
} LOADERS[] = {
    {"epoch-file", 75, 1260},
    {"epoch-mapped", 75, 1230},
    {"epoch-small-files", 86, 850},
    {"gguf", 144, 1780},
    {"hdf5", 12, 1390},
    {"lance", 3, 220},
    {"parquet-all", 108, 1870},
    {"parquet-column", 3, 190},
    {"parquet-wide", 17, 790},
    {"runai", 159, 2300},
    {"runai-threads", 159, 1930},
    {"safetensors", 159, 4710},
    {"safetensors-shards", 159, 1910},
};

struct file {
    char path[PATH_SIZE];
    struct replica_content_id content;
};

/* What is left of a range that a thread reads. */
struct step {
    size_t thread, file;
    uint64_t offset, end;
};

/* It makes one request at a time. */
struct thread {
    struct step *step; /* NULL: it has none under way */
    struct world_call *call;
    struct gossip_leaves_read leaves;
    bool awaits_leaves, lacks_leaves;
};

static struct replay {
    struct world *world;
    struct replica_id volume, views[NODES];
    struct file files[FILES_MAX];
    size_t files_n;
    struct step steps[STEPS_MAX]; /* since the last `wait` */
    size_t steps_n;
    struct thread threads[THREADS_MAX];
} replay;

static struct gossip_peer *reader(void)
{
    return world_peer(replay.world, READER);
}

/* One request */

static uint64_t request_size(const struct step *step)
{
    return replica_min(step->end - step->offset, MIB);
}

static struct gossip_peer_request request_chunks(const struct step *step, enum gossip_peer_request_kind kind)
{
    const uint32_t first = (uint32_t)(step->offset / MIB);

    return (struct gossip_peer_request){.kind = kind,
                                        .volume = replay.volume,
                                        .content = replay.files[step->file].content,
                                        .first = first,
                                        .count =
                                            replica_merkle_chunks(step->offset + request_size(step)) - first};
}

static void finish_request(struct thread *thread)
{
    struct step *step = thread->step;
    const struct gossip_cache_read read = {
        .content = replay.files[step->file].content, .offset = step->offset, .n = request_size(step)};

    gossip_cache_note_read(reader(), &read, world_time(replay.world, READER).now_ms);
    step->offset += read.n;
    *thread = (struct thread){.step = step->offset < step->end ? step : NULL};
}

static void take_leaves(struct gossip_leaves_read *read, const uint8_t *bytes)
{
    struct thread *thread = read->context;

    thread->awaits_leaves = false;
    thread->lacks_leaves = bytes == NULL;
    if (bytes != NULL)
        finish_request(thread);
}

static bool is_stored(const struct gossip_peer_request *request)
{
    for (uint32_t chunk = request->first; chunk < request->first + request->count; chunk++)
        if (!replica_contents_has(gossip_peer_swarm(reader())->contents, &request->content,
                                  (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}))
            return false;
    return true;
}

/* A mount knows weights by their names, and never reads them by leaves. */
static bool asks_for_leaves(struct thread *thread, const struct file *file)
{
    if (thread->lacks_leaves ||
        gossip_planner_is_model((struct replica_path){file->path, strlen(file->path)}))
        return false;

    thread->leaves = (struct gossip_leaves_read){.volume = replay.volume,
                                                 .content = file->content,
                                                 .offset = thread->step->offset,
                                                 .n = request_size(thread->step),
                                                 .may_prefetch = true,
                                                 .done = take_leaves,
                                                 .context = thread};
    thread->awaits_leaves = true;
    if (scattered_start(replay.world, READER, &thread->leaves) == GOSSIP_LEAVES_ACCEPTED)
        return true;
    thread->awaits_leaves = false;
    return false;
}

static void make_request(struct thread *thread)
{
    const struct step *step = thread->step;
    const struct file *file = &replay.files[step->file];
    struct gossip_peer_request request = request_chunks(step, GOSSIP_PEER_WAS_READ);

    /* The swarm hears of the chunks that were read to their ends. */
    if (is_stored(&request)) {
        request.count = (uint32_t)((step->offset + request_size(step)) / MIB) - request.first;
        finish_request(thread);
        if (request.count > 0)
            world_call_request(replay.world, READER, &request);
        return;
    }
    if (asks_for_leaves(thread, file))
        return;

    request.kind = GOSSIP_PEER_FETCH;
    request.view = replay.views[READER];
    request.read.path = (struct replica_path){file->path, strlen(file->path)};
    thread->call = world_call_request(replay.world, READER, &request);

    const struct replica_range ahead = thread->leaves.ahead;
    if (ahead.count > 0)
        world_call_request(replay.world, READER,
                           &(struct gossip_peer_request){.kind = GOSSIP_PEER_FETCH,
                                                         .volume = replay.volume,
                                                         .content = file->content,
                                                         .first = ahead.first,
                                                         .count = ahead.count,
                                                         .is_exact = true,
                                                         .is_prefetch = true});
}

/* Threads */

static bool is_waiting(struct thread *thread)
{
    if (thread->call != NULL && world_call_code(thread->call) != WORLD_PENDING) {
        assert_int_equal(world_call_code(thread->call), 0);
        thread->call = NULL;
    }
    return thread->call != NULL || thread->awaits_leaves;
}

/* Runs each thread until it has to wait, and returns whether any does. */
static bool run_threads(void)
{
    bool is_any_waiting = false;

    for (struct step *step = replay.steps; step < replay.steps + replay.steps_n; step++) {
        struct thread *thread = &replay.threads[step->thread];

        if (thread->step == NULL && step->offset < step->end)
            thread->step = step;
        while (thread->step == step && !is_waiting(thread))
            make_request(thread);
        is_any_waiting = is_any_waiting || thread->step == step;
    }
    return is_any_waiting;
}

static void run_steps(void)
{
    const uint64_t deadline_ms = world_now(replay.world) + 60000;

    while (run_threads()) {
        assert_true(world_now(replay.world) < deadline_ms);
        world_run_for(replay.world, 1);
    }
    replay.steps_n = 0;
}

/* The trace, whose format is in tests/bench/loader_trace.py */

static void put_file(const char *path, size_t size)
{
    struct file *file = &replay.files[replay.files_n++];
    uint8_t *bytes = malloc(size);

    assert_non_null(bytes);
    assert_true(replay.files_n <= FILES_MAX);
    snprintf(file->path, sizeof file->path, "%s", path);
    test_fill(bytes, size, replay.files_n);
    assert_int_equal(world_edit_put(replay.world, VOTER, &replay.views[VOTER], path, bytes, size), 0);
    free(bytes);
}

/* A file that is stored in its entry keeps an empty content, and so is never read. */
static void find_content(struct file *file)
{
    struct replica_view *view = world_view_find(replay.world, VOTER, &replay.views[VOTER]);
    struct replica_version version = {0};

    assert_int_equal(
        replica_view_lookup(view, (struct replica_path){file->path, strlen(file->path)}, &version), 0);
    if (version.entry.blob.kind == REPLICA_BLOB_CONTENT)
        file->content = version.entry.blob.content;
    replica_version_close(&version);
}

static void put_files(FILE *trace)
{
    char line[256], path[PATH_SIZE];

    while (fgets(line, sizeof line, trace) != NULL) {
        int size_at = 0;
        if (sscanf(line, "file %127s %n", path, &size_at) == 1)
            put_file(path, strtoull(line + size_at, NULL, 10));
    }
    assert_int_equal(world_view_commit(replay.world, VOTER, &replay.views[VOTER]), 0);
    for (size_t i = 0; i < replay.files_n; i++)
        find_content(&replay.files[i]);
}

static void add_step(char *line)
{
    static const char *const READS[] = {" read ", " direct ", " touch ", " populate "};
    char *rest;
    struct step step = {.thread = strtoull(line, &rest, 10)};

    for (size_t i = 0; i < sizeof READS / sizeof READS[0]; i++) {
        if (strncmp(rest, READS[i], strlen(READS[i])) != 0)
            continue;

        step.file = strtoull(rest + strlen(READS[i]), &rest, 10);
        step.offset = strtoull(rest, &rest, 10);
        step.end =
            replica_min(step.offset + strtoull(rest, &rest, 10), replay.files[step.file].content.length);
        assert_true(step.thread < THREADS_MAX);
        assert_true(replay.steps_n < STEPS_MAX);
        replay.steps[replay.steps_n++] = step;
    }
}

static void begin_world(void)
{
    struct world_options options;

    world_options_default(&options);
    options.nodes = NODES;
    options.founders = 1;
    options.link = (struct world_link){.delay = {15, 15, 0}, .in_order = true};
    options.invariants_every = 16;
    memset(&replay, 0, sizeof replay);
    replay.world = test_world(&options);

    assert_true(world_cluster_begin(replay.world, 60000));
    assert_int_equal(world_cluster_create(replay.world, VOTER, "v", &replay.volume), 0);
    assert_int_equal(world_view_open(replay.world, VOTER, &replay.volume, &replay.views[VOTER]), 0);
    world_link_set_bandwidth(replay.world, READER, 125000000, 125000000);
}

static void a_loader_keeps_to_its_limits(void **state)
{
    const struct loader *loader = *state;
    char line[1024];

    snprintf(line, sizeof line, TRACES "/%s.trace", loader->name);
    FILE *trace = fopen(line, "r");
    assert_non_null(trace);
    begin_world();
    put_files(trace);
    assert_int_equal(world_view_open(replay.world, READER, &replay.volume, &replay.views[READER]), 0);

    const uint64_t began_ms = world_now(replay.world);
    rewind(trace);
    while (fgets(line, sizeof line, trace) != NULL) {
        if (strcmp(line, "wait\n") == 0)
            run_steps();
        else
            add_step(line);
    }
    run_steps();
    fclose(trace);
    const uint64_t ms = world_now(replay.world) - began_ms;

    /* What is prefetched after the last read counts too. */
    world_run_for(replay.world, 10000);
    const uint64_t bytes = gossip_peer_swarm(reader())->received_bytes;
    test_sound(replay.world);
    world_destroy(&replay.world);

    print_message("%s: %.1f MiB in %llu ms\n", loader->name, (double)bytes / MIB, (unsigned long long)ms);
    assert_in_range(bytes, 1, loader->mib * MIB);
    assert_in_range(ms, 1, loader->ms);
}

int main(void)
{
    struct CMUnitTest tests[sizeof LOADERS / sizeof LOADERS[0]];

    for (size_t i = 0; i < sizeof tests / sizeof tests[0]; i++)
        tests[i] = (struct CMUnitTest){.name = LOADERS[i].name,
                                       .test_func = a_loader_keeps_to_its_limits,
                                       .initial_state = (void *)&LOADERS[i]};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
