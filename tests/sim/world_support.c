#include "world_support.h"

#include "replica/error.h"
#include "volume/replication/replication_wire.h"

#include <stdio.h>

static void print(void *context, const char *line)
{
    (void)context;
    fprintf(stderr, "%s\n", line);
}

struct world *test_world(const struct world_options *options)
{
    struct world_options traced = *options;
    if (getenv("REMORA_TRACE") != NULL)
        traced.trace = print;
    return world_new(&traced);
}

void test_sound(const struct world *world)
{
    if (world_failure(world) != NULL)
        fail_msg("seed %llu, %s", (unsigned long long)world_seed(world), world_failure(world));
}

void test_converge(struct world *world, uint64_t ms)
{
    (void)world_converge(world, ms);
    test_sound(world);
}

void test_three_begin(struct test_three *three, const struct world_options *options)
{
    memset(three, 0, sizeof *three);
    three->world = test_world(options);
    assert_true(world_cluster_begin(three->world, 30000));
    assert_int_equal(world_cluster_create(three->world, 0, "models", &three->volume), 0);
    for (size_t i = 0; i < options->nodes; i++)
        assert_int_equal(world_view_open(three->world, i, &three->volume, &three->views[i]), 0);
    test_sound(three->world);
}

void test_three_default(struct test_three *three, uint64_t seed, size_t nodes)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = nodes;
    test_three_begin(three, &options);
}

void test_three_end(struct test_three *three)
{
    test_sound(three->world);
    world_destroy(&three->world);
}

void test_put_text(struct world *world, size_t node, const struct replica_id *view, const char *path,
                   const char *text)
{
    assert_int_equal(world_edit_put(world, node, view, path, text, strlen(text)), 0);
}

void test_expect_text(struct world *world, size_t node, const struct replica_id *view, const char *path,
                      const char *text)
{
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    assert_int_equal(world_view_read(world, node, view, path, &bytes), 0);
    assert_int_equal(bytes.size, strlen(text));
    assert_memory_equal(bytes.data, text, bytes.size);
    replica_buffer_close(&bytes);
}

void test_publish(struct test_three *three, size_t node, const char *path, const char *text)
{
    test_put_text(three->world, node, &three->views[node], path, text);
    assert_int_equal(world_view_commit(three->world, node, &three->views[node]), 0);
}

void test_see(struct test_three *three, size_t node, const char *path, const char *text)
{
    assert_int_equal(world_view_reload(three->world, node, &three->views[node]), 0);
    test_expect_text(three->world, node, &three->views[node], path, text);
}

void test_fill(uint8_t *bytes, size_t n, uint64_t seed)
{
    struct gossip_random random;
    gossip_random_init(&random, seed, 200 /* stream */);
    for (size_t i = 0; i < n; i++)
        bytes[i] = (uint8_t)gossip_random_next(&random);
}

#define FILES_PER_STEP 500

int test_put_many(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct test_many *many = context;
    char text[64], bytes[32];
    for (unsigned i = 0; i < FILES_PER_STEP && many->done < many->n; i++, many->done++) {
        struct replica_path path = {.text = text};
        struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .mode = 0600};
        int rv;
        path.size = (size_t)snprintf(text, sizeof text, "tree/d%u/some-file-with-a-name-%u", many->done % 10,
                                     many->done);
        rv = replica_view_write_parents(view, path, 0, 0, 0, log);
        if (rv != 0)
            return rv;
        entry.size = entry.blob.size =
            (size_t)snprintf(bytes, sizeof bytes, "%u of %u", many->done, many->round);
        entry.blob.data = (const uint8_t *)bytes;
        rv = replica_view_put(view, path, &entry, log);
        if (rv != 0)
            return rv;
    }
    return many->done < many->n ? REPLICA_E_AGAIN : 0;
}

void test_forget_soon(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->replication.history_ms = TEST_SHORT_MS;
    options->replication.history_min_ms = TEST_SHORT_MS / 4;
    options->replication.floor_ms = TEST_SHORT_MS;
}

void test_introduce(struct world *world, size_t voter, const struct gossip_principal *reader,
                    const struct replica_id *volume)
{
    struct replica_buffer pull = {0};
    VOLUME_ENCODE(&pull, volume, replication_wire_pull, &(struct pull){.volume = *volume});
    assert_int_equal(world_say(world, voter, reader, GOSSIP_MODULE_REPLICATION, MESSAGE_PULL, &pull, NULL),
                     0);
    replica_buffer_close(&pull);
    world_run_for(world, 500);
}
