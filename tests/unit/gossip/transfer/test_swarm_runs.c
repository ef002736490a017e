/* Runs of chunks: their length follows the link, and peers cannot misuse them. */
/* Labels: gate full-sanitized */
#include "swarm_support.h"
#include "transfer/planner.h"
#include "transfer/swarm.h"

#include "replica/pack.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MIB    ((size_t)1 << 20)
#define NOBODY SIZE_MAX
#define MINUTE 60000
#define CHUNKS 96
#define FAST   MIB         /* bytes per ms: 8 Gbit/s */
#define SLOW   (MIB / 100) /* 80 Mbit/s */

enum { SEED, RECEIVER, OTHER };

static struct replica_content_id put_content(struct swarm_net *net, size_t node)
{
    uint32_t chunks[CHUNKS];
    for (uint32_t i = 0; i < CHUNKS; i++)
        chunks[i] = i;
    return swarm_net_put_sparse(net, node, CHUNKS * MIB - 5, chunks, CHUNKS);
}

/* Every node's link has that rate, and the seed has the content. */
static struct swarm_net *begin(size_t nodes, uint64_t rate, struct replica_content_id *ret_id)
{
    struct swarm_net *net = swarm_net_new(nodes, 1 /* voter */, NULL);
    for (size_t i = 0; i < nodes; i++)
        net->nodes[i].rate = rate;
    *ret_id = put_content(net, SEED);
    return net;
}

static void fetch(struct swarm_net *net, size_t node, const struct replica_content_id *id)
{
    swarm_net_want(net, node, id, NOBODY, 0);
    assert_true(swarm_net_run_until_filled(net, node, id, MINUTE));
}

static void a_fast_link_carries_runs_and_a_slow_link_single_chunks(void **state)
{
    (void)state;
    for (int is_fast = 0; is_fast <= 1; is_fast++) {
        struct replica_content_id id;
        struct swarm_net *net = begin(2, is_fast ? FAST : SLOW, &id);
        fetch(net, RECEIVER, &id);
        assert_in_range(net->nodes[SEED].run_max, is_fast ? 8 : 1, is_fast ? GOSSIP_RUN_MAX : 1);
        assert_true(!is_fast || net->nodes[SEED].messages + net->nodes[RECEIVER].messages < CHUNKS / 2);
        assert_int_equal(swarm_net_status(net, RECEIVER).duplicate_bytes, 0);
        swarm_net_destroy(&net);
    }
}

static void the_data_channel_gets_single_chunks(void **state)
{
    struct replica_content_id id;
    struct swarm_net *net = begin(2, FAST, &id);
    (void)state;
    net->nodes[RECEIVER].buffers = true;
    fetch(net, RECEIVER, &id);
    assert_int_equal(net->nodes[SEED].run_max, 1);
    swarm_net_destroy(&net);
}

/* The receiver has measured a fast link to the seed before. */
static void a_slow_peer_is_asked_for_short_runs_and_a_reader_for_its_chunk_alone(void **state)
{
    struct replica_content_id id, slow, read;
    struct swarm_net *net = begin(3, FAST, &id);
    (void)state;
    fetch(net, RECEIVER, &id);
    read = swarm_net_put(net, SEED, 2, 16 * MIB);
    swarm_net_want_range(net, RECEIVER, &read, SEED, 5, 1, 7 /* token */);
    assert_true(swarm_net_run_until_answer(net, RECEIVER, 7, MINUTE));
    assert_int_equal(swarm_net_chunks(net, RECEIVER, &read), 1);
    net->nodes[OTHER].rate = SLOW / 4;
    slow = swarm_net_put(net, OTHER, 3, 24 * MIB);
    swarm_net_want(net, RECEIVER, &slow, OTHER, 0);
    assert_true(swarm_net_run_until_filled(net, RECEIVER, &slow, MINUTE));
    assert_in_range(net->nodes[OTHER].run_max, 1, 2);
    assert_int_equal(net->nodes[OTHER].uploaded / MIB, 24);
    swarm_net_destroy(&net);
}

static void wrong_chunks_inside_a_run_come_from_another_holder(void **state)
{
    struct replica_content_id id;
    struct swarm_net *net = begin(3, FAST, &id);
    (void)state;
    put_content(net, OTHER);
    net->nodes[OTHER].lies_in_runs = true;
    swarm_net_want(net, RECEIVER, &id, OTHER, 0);
    assert_true(swarm_net_run_until_filled(net, RECEIVER, &id, MINUTE));
    assert_true(swarm_net_status(net, RECEIVER).bad_pieces > 0);
    swarm_net_destroy(&net);
}

/* Delivers to the seed an ASK for one run, as the answer to a turn. */
static int ask(struct swarm_net *net, size_t from, const struct replica_content_id *id, struct swarm_run run)
{
    const uint8_t following = (uint8_t)run.following;
    struct replica_buffer out;
    int rv;
    replica_buffer_init(&out);
    replica_pack_array(&out, 1);
    replica_pack_array(&out, 8);
    replica_pack_id(&out, &net->volume);
    replica_pack_content_id(&out, id);
    replica_pack_array(&out, 1);
    replica_pack_uint(&out, (uint64_t)run.index * 4 + run.kind);
    replica_pack_bin(&out, &following, 1);
    replica_pack_bool(&out, true /* answers */);
    replica_pack_uint(&out, GOSSIP_RUN_MAX);
    replica_pack_array(&out, 0 /* news */);
    replica_pack_bool(&out, true /* urgent */);
    rv = swarm_net_message(net, &net->nodes[from].principal, SEED, SWARM_ASK, out.data, out.size);
    swarm_check_invariants(net->nodes[SEED].swarm);
    replica_buffer_close(&out);
    return rv;
}

static void only_runs_of_chunks_within_the_content_are_served(void **state)
{
    const struct swarm_run bad[] = {{REPLICA_PIECE_CHUNK, CHUNKS - 4, 4},
                                    {REPLICA_PIECE_CHUNK, 0, GOSSIP_RUN_MAX},
                                    {REPLICA_PIECE_PAGE, 0, 1}};
    struct replica_content_id id;
    struct swarm_net *net = begin(2, FAST, &id);
    const struct gossip_update *update = &net->nodes[SEED].update;
    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(ask(net, RECEIVER, &id, bad[i]), REPLICA_E_MALFORMED);
        assert_int_equal(update->uploads_n, 0);
    }
    assert_int_equal(ask(net, RECEIVER, &id, (struct swarm_run){REPLICA_PIECE_CHUNK, CHUNKS - 4, 3}), 0);
    assert_int_equal(update->uploads_n, 1);
    assert_int_equal(update->uploads[0].following, 3);
    swarm_net_destroy(&net);
}

static size_t lookups;
static const struct replica_contents_ops *real_ops;

static bool count_lookup(struct replica_contents *contents, const struct replica_content_id *id,
                         struct replica_piece piece)
{
    lookups++;
    return real_ops->has(contents, id, piece);
}

static void a_run_of_a_complete_content_is_not_looked_up_chunk_by_chunk(void **state)
{
    struct replica_content_id id;
    struct swarm_net *net = begin(2, FAST, &id);
    struct replica_contents_ops counting = *(real_ops = net->nodes[SEED].contents->ops);
    (void)state;
    counting.has = count_lookup;
    net->nodes[SEED].contents->ops = &counting;
    assert_int_equal(ask(net, RECEIVER, &id, (struct swarm_run){REPLICA_PIECE_CHUNK, 0, GOSSIP_RUN_MAX - 1}),
                     0);
    assert_int_equal(net->nodes[SEED].update.uploads_n, 1);
    assert_in_range(lookups, 0, 1);
    net->nodes[SEED].contents->ops = real_ops; /* The memory store finds its disk through this pointer. */
    swarm_net_destroy(&net);
}

/* The other node requests the longest runs without end, and none of its uploads ever completes. */
static void a_peer_that_reads_nothing_delays_nobody(void **state)
{
    uint64_t took_ms[2];
    (void)state;
    for (size_t hostile = 0; hostile <= 1; hostile++) {
        struct replica_content_id id;
        struct swarm_net *net = begin(3, FAST, &id);
        const uint64_t began_ms = net->now_ms;
        for (size_t i = 0; i < hostile * 2000; i++)
            ask(net, OTHER, &id, (struct swarm_run){REPLICA_PIECE_CHUNK, 0, GOSSIP_RUN_MAX - 1});
        assert_true(swarm_net_status(net, SEED).uploads <= 10);
        fetch(net, RECEIVER, &id);
        took_ms[hostile] = net->now_ms - began_ms;
        swarm_net_destroy(&net);
    }
    assert_true(took_ms[1] < 2 * took_ms[0]);
}

/* The receiver's earlier runs have not left yet. */
static void a_small_piece_does_not_wait_for_runs(void **state)
{
    struct replica_content_id id;
    struct swarm_net *net = begin(2, FAST, &id);
    const struct replica_content_id small = swarm_net_put(net, SEED, 2, 1000);
    (void)state;
    for (size_t i = 0; i < GOSSIP_UPLOADS_MAX; i++)
        ask(net, RECEIVER, &id, (struct swarm_run){REPLICA_PIECE_CHUNK, 0, GOSSIP_RUN_MAX - 1});
    swarm_net_want(net, RECEIVER, &small, SEED, 0);
    assert_true(swarm_net_run_until_filled(net, RECEIVER, &small, 3 * (uint64_t)SWARM_LATENCY_MS));
    swarm_net_destroy(&net);
}

/* Many files */

/* Returns the number of files of which the receiver has a part but not all. */
static size_t count_begun(const struct swarm_net *net, const struct replica_content_id *ids, size_t n)
{
    size_t begun = 0;
    for (size_t i = 0; i < n; i++)
        begun += swarm_net_chunks(net, RECEIVER, &ids[i]) > 3 && !swarm_net_is_filled(net, RECEIVER, &ids[i]);
    return begun;
}

static void files_are_given_one_after_the_other_and_none_starves(void **state)
{
    enum { FILES = 4 };
    struct swarm_net *net = swarm_net_new(2, 1 /* voter */, NULL);
    struct replica_content_id ids[FILES];
    uint32_t before;
    (void)state;
    net->nodes[SEED].rate = SLOW;
    for (size_t i = 0; i < FILES; i++)
        ids[i] = swarm_net_put(net, SEED, i, (i + 1 < FILES ? 30 : 40) * MIB);
    swarm_net_want_all(net, RECEIVER, ids, FILES, SEED);
    swarm_net_run(net, 2000);
    assert_in_range(count_begun(net, ids, FILES), 1, 2);
    before = swarm_net_chunks(net, RECEIVER, &ids[FILES - 1]);
    swarm_net_run(net, 3000);
    assert_in_range(swarm_net_chunks(net, RECEIVER, &ids[FILES - 1]), before + 1, before + 3);
    /* A reader of the last file does not wait for the others: its ten chunks take a second on the link. */
    swarm_net_want_range(net, RECEIVER, &ids[FILES - 1], SEED, 30, 10, 7 /* token */);
    assert_true(swarm_net_run_until_answer(net, RECEIVER, 7, 2000));
    swarm_net_destroy(&net);
}

/* Readers */

static void read_range(struct swarm_net *net, const struct replica_content_id *id, uint32_t first, uint32_t n)
{
    for (uint32_t chunk = first; chunk < first + n; chunk++) {
        net->nodes[RECEIVER].answered = 0;
        swarm_net_want_range(net, RECEIVER, id, SEED, chunk, 1, 7 /* token */);
        assert_true(swarm_net_run_until_answer(net, RECEIVER, 7, MINUTE));
        planner_series_note_read(net->nodes[RECEIVER].swarm->planner,
                                 &(struct gossip_cache_read){.content = *id, .offset = chunk * MIB, .n = MIB},
                                 net->now_ms);
    }
}

static void a_loader_of_tensors_gets_each_file_that_it_touches(void **state)
{
    struct replica_content_id id, next;
    struct swarm_net *net = begin(2, FAST, &id);
    (void)state;
    next = swarm_net_put(net, SEED, 2, 20 * MIB);
    read_range(net, &id, 80, 10);
    read_range(net, &id, 50, 10);
    swarm_net_run(net, 1000);
    assert_false(swarm_net_is_filled(net, RECEIVER, &id)); /* One jump back is not enough. */
    read_range(net, &id, 20, 1);
    assert_true(swarm_net_run_until_filled(net, RECEIVER, &id, 1000));
    read_range(net, &next, 10, 1);
    assert_true(swarm_net_run_until_filled(net, RECEIVER, &next, 1000));
    /* The loader has gone. */
    swarm_net_run(net, 2 * (uint64_t)SWARM_READER_MS);
    next = swarm_net_put(net, SEED, 3, 20 * MIB);
    read_range(net, &next, 10, 1);
    swarm_net_run(net, 1000);
    assert_int_equal(swarm_net_chunks(net, RECEIVER, &next), 1);
    swarm_net_destroy(&net);
}

static void short_scattered_reads_fetch_only_what_they_touch(void **state)
{
    struct replica_content_id id;
    struct swarm_net *net = begin(2, FAST, &id);
    (void)state;
    for (uint32_t chunk = 90; chunk > 0; chunk -= 10)
        read_range(net, &id, chunk, 1);
    swarm_net_run(net, 1000);
    assert_int_equal(swarm_net_chunks(net, RECEIVER, &id), 9);
    swarm_net_destroy(&net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_fast_link_carries_runs_and_a_slow_link_single_chunks),
        cmocka_unit_test(the_data_channel_gets_single_chunks),
        cmocka_unit_test(a_slow_peer_is_asked_for_short_runs_and_a_reader_for_its_chunk_alone),
        cmocka_unit_test(wrong_chunks_inside_a_run_come_from_another_holder),
        cmocka_unit_test(only_runs_of_chunks_within_the_content_are_served),
        cmocka_unit_test(a_run_of_a_complete_content_is_not_looked_up_chunk_by_chunk),
        cmocka_unit_test(a_peer_that_reads_nothing_delays_nobody),
        cmocka_unit_test(a_small_piece_does_not_wait_for_runs),
        cmocka_unit_test(files_are_given_one_after_the_other_and_none_starves),
        cmocka_unit_test(a_loader_of_tensors_gets_each_file_that_it_touches),
        cmocka_unit_test(short_scattered_reads_fetch_only_what_they_touch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
