/* What sparse readers get beyond their ranges, and how readers and bulk requests for small contents share a peer. */
#include "swarm_support.h"
#include "transfer/swarm.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MIB         ((size_t)1 << 20)
#define NOBODY      SIZE_MAX
#define MINUTE      60000
#define CHUNKS      120
#define COLUMN      10 /* chunks in each row group */
#define SMALL_N     1000
#define SMALL_BYTES 2000

enum { SEED, READER };

static struct replica_content_id put_table(struct swarm_net *net)
{
    uint32_t chunks[CHUNKS];
    for (uint32_t i = 0; i < CHUNKS; i++)
        chunks[i] = i;
    return swarm_net_put_sparse(net, SEED, CHUNKS * MIB, chunks, CHUNKS);
}

static void read_chunks(struct swarm_net *net, const struct replica_content_id *id, uint32_t first,
                        uint32_t n)
{
    for (uint32_t chunk = first; chunk < first + n; chunk++) {
        swarm_net_want_range(net, READER, id, SEED, chunk, 1, chunk + 1);
        assert_true(swarm_net_run_until_answer(net, READER, chunk + 1, MINUTE));
    }
}

static void a_range_in_the_middle_brings_half_as_much_again(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 1, NULL);
    const struct replica_content_id id = put_table(net);
    (void)state;
    read_chunks(net, &id, 60, COLUMN);
    swarm_net_run(net, MINUTE);
    assert_in_range(swarm_net_chunks(net, READER, &id), COLUMN + 1, COLUMN + COLUMN / 2);
    swarm_net_destroy(&net);
}

/* The row groups are read backwards, which without the footer would bring the whole file. */
static void a_column_after_the_footer_brings_half_as_much_again(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 1, NULL);
    const struct replica_content_id id = put_table(net);
    (void)state;
    read_chunks(net, &id, CHUNKS - 1, 1);
    for (uint32_t group = 3; group-- > 0;)
        read_chunks(net, &id, group * CHUNKS / 3, COLUMN);
    swarm_net_run(net, MINUTE);
    assert_in_range(swarm_net_chunks(net, READER, &id), 1 + 3 * COLUMN, 1 + 3 * (COLUMN + COLUMN / 2));
    swarm_net_destroy(&net);
}

static void the_gaps_between_concurrent_reads_are_not_fetched(void **state)
{
    struct swarm_net *net = swarm_net_new(2, 1, NULL);
    const struct replica_content_id id = put_table(net);
    (void)state;
    for (uint32_t i = 1; i <= 5; i++)
        swarm_net_want_range(net, READER, &id, SEED, 20 * i, 2, i);
    swarm_net_run(net, MINUTE);
    assert_int_equal(net->nodes[READER].answers, 5);
    assert_int_equal(swarm_net_chunks(net, READER, &id), 5 * 2);
    swarm_net_destroy(&net);
}

/* More contents are wanted than one window of requests holds. The reader's is the last of them. */
static void a_reader_overtakes_small_contents_that_share_slots(void **state)
{
    static struct replica_content_id ids[SMALL_N];
    struct swarm_net *net = swarm_net_new(2, 1, NULL);
    struct gossip_swarm_options options;
    (void)state;
    gossip_swarm_options_default(&options);
    net->nodes[SEED].rate = SMALL_BYTES;
    for (size_t i = 0; i < SMALL_N; i++)
        ids[i] = swarm_net_put(net, SEED, i + 1, SMALL_BYTES);
    swarm_net_want_all(net, READER, ids, SMALL_N, SEED);
    swarm_net_want_range(net, READER, &ids[SMALL_N - 1], NOBODY, 0, 1, 1);
    assert_true(swarm_net_run_until_answer(net, READER, 1, MINUTE));
    assert_false(swarm_net_is_filled(net, READER, &ids[SMALL_N * 3 / 4]));
    assert_int_equal(net->nodes[SEED].uploading_max, options.upload_slots * GOSSIP_SWARM_SLOT_PARTS / 2);
    swarm_net_destroy(&net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_range_in_the_middle_brings_half_as_much_again),
        cmocka_unit_test(a_column_after_the_footer_brings_half_as_much_again),
        cmocka_unit_test(the_gaps_between_concurrent_reads_are_not_fetched),
        cmocka_unit_test(a_reader_overtakes_small_contents_that_share_slots),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
