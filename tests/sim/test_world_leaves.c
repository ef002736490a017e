/* Scattered reads move leaves. They give the right bytes or none, and turn to chunks where those cost less. */
#include "world_support.h"

#include "gossip/budget.h"
#include "sim/purge.h"
#include "transfer/leaves.h"
#include "transfer/swarm_budget.h"
#include "world/origin.h"
#include "world/scattered.h"

#define MIB         REPLICA_CHUNK_SIZE
#define LEAF        REPLICA_LEAF_SIZE
#define PAGE        ((uint64_t)4096)
#define FILE_SIZE   (9 * MIB + LEAF + 1000)
#define OBJECT_SIZE (400 * MIB)
#define SOMEWHERE   (3 * MIB + 5 * LEAF)
#define ELSEWHERE   (6 * MIB + 9 * LEAF)

enum { VOTERS = 3, READER = VOTERS, NEIGHBOUR, NODES = 12 };

struct fixture {
    struct world_bucket *bucket;
    struct world *world;
    struct replica_id volume, views[NODES];
    struct replica_content_id content;
    struct world_origin *origin; /* has the content, or else `bytes` has */
    size_t etag;
    uint8_t *bytes;
    struct gossip_random random;

    struct gossip_leaves_read read;
    enum gossip_leaves_verdict verdict;
    bool is_pending, is_served;
};

static struct fixture *begin_world(void **state)
{
    struct fixture *f = *state = calloc(1, sizeof *f);
    struct world_bucket_options bucket;
    struct world_options options;

    assert_non_null(f);
    gossip_random_init(&f->random, 1, 1);

    world_bucket_options_default(&bucket);
    world_options_default(&options);
    options.nodes = NODES;
    options.founders = VOTERS;
    options.bucket = f->bucket = world_bucket_new(&bucket);
    f->world = test_world(&options);
    assert_true(world_cluster_begin(f->world, 60000));
    return f;
}

static void open_views(struct fixture *f)
{
    for (size_t node = 0; node < NODES; node++) {
        world_bucket_set_credentials(f->world, node, true);
        assert_int_equal(world_view_open(f->world, node, &f->volume, &f->views[node]), 0);
    }
}

static int add_file(struct fixture *f)
{
    f->bytes = malloc(FILE_SIZE);
    assert_non_null(f->bytes);
    test_fill(f->bytes, FILE_SIZE, 1);
    replica_merkle_content(f->bytes, FILE_SIZE, &f->content);

    assert_int_equal(world_cluster_create(f->world, 0, "v", &f->volume), 0);
    assert_int_equal(world_cluster_enable_features(f->world, 0, "v"), 0);
    open_views(f);
    assert_int_equal(world_edit_put(f->world, 0, &f->views[0], WORLD_SECRET, f->bytes, FILE_SIZE), 0);
    assert_int_equal(world_view_commit(f->world, 0, &f->views[0]), 0);
    world_run_for(f->world, 5000);
    return world_view_reload(f->world, READER, &f->views[READER]);
}

static int add_object(struct fixture *f, struct world_origin *origin)
{
    struct origin_version version;

    f->origin = origin;
    world_origin_put(origin, 0, OBJECT_SIZE);
    assert_int_equal(world_origin_wait(world_origin_refresh(origin, 0, false)), 0);
    open_views(f);

    const int rv =
        origin_look_up(origin, world_view_find(f->world, 0, &f->views[0]), 0, &version, &f->content);
    f->etag = version.etag;
    return rv;
}

static int with_file(void **state)
{
    return add_file(begin_world(state));
}

static int with_object(void **state)
{
    struct fixture *f = begin_world(state);
    return add_object(f, world_origin_new(f->world, "o", &f->volume));
}

static int with_hub(void **state)
{
    struct fixture *f = begin_world(state);
    return add_object(f, world_origin_new_linked(f->world, "o", &f->volume));
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    test_sound(f->world);
    world_destroy(&f->world);
    world_bucket_destroy(&f->bucket);
    free(f->bytes);
    free(f);
    return 0;
}

/* Reading */

static void check_bytes(struct gossip_leaves_read *read, const uint8_t *bytes)
{
    struct fixture *f = read->context;
    struct replica_buffer expected = {0};

    f->is_pending = false;
    f->is_served = bytes != NULL;
    if (bytes == NULL)
        return;

    if (f->origin != NULL)
        origin_append_bytes(f->origin, f->etag, read->offset, read->n, &expected);
    else
        replica_buffer_append(&expected, f->bytes + read->offset, read->n);
    assert_memory_equal(bytes, expected.data, read->n);
    replica_buffer_close(&expected);
}

static bool has_ended(void *context)
{
    const struct fixture *f = context;
    return !f->is_pending;
}

/* Returns whether leaves have served the read. A read of 1 MiB stands for the kernel's read-around. */
static bool read_at(struct fixture *f, size_t node, uint64_t offset, uint64_t n)
{
    f->read = (struct gossip_leaves_read){.volume = f->volume,
                                          .content = f->content,
                                          .offset = offset,
                                          .n = n,
                                          .may_prefetch = true,
                                          .may_decline = n == MIB,
                                          .done = check_bytes,
                                          .context = f};
    f->is_pending = true;
    f->verdict = scattered_start(f->world, node, &f->read);
    if (f->verdict != GOSSIP_LEAVES_ACCEPTED)
        return false;

    assert_true(world_run_until(f->world, has_ended, f, 3100));
    return f->is_served;
}

static bool read_anywhere(struct fixture *f, size_t node)
{
    return read_at(f, node, MIB + gossip_random_below(&f->random, (f->content.length - MIB) / PAGE) * PAGE,
                   PAGE);
}

static struct gossip_leaves_status status_of(const struct fixture *f, size_t node)
{
    return gossip_leaves_status(gossip_leaves_of(gossip_peer_swarm(world_peer(f->world, node))));
}

static void fetch_chunk(struct fixture *f, size_t node, uint64_t offset)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                                .volume = f->volume,
                                                .content = f->content,
                                                .first = (uint32_t)(offset / MIB),
                                                .count = 1,
                                                .is_exact = true};

    assert_int_equal(world_call_wait(f->world, world_call_request(f->world, node, &request)), 0);
}

/* The others now see a credential for no volume. */
static void confine(struct fixture *f, size_t node)
{
    world_set_principal(f->world, node, &(struct gossip_principal){.role = GOSSIP_ROLE_CACHE});
}

/* Peers */

static void a_peer_sends_only_the_leaves_that_are_read(void **state)
{
    struct fixture *f = *state;

    assert_true(read_at(f, READER, SOMEWHERE + 1, 100));
    assert_true(read_at(f, READER, SOMEWHERE + PAGE, PAGE));
    assert_int_equal(status_of(f, READER).peer_bytes, LEAF);

    assert_true(read_at(f, READER, 6 * MIB - 1, LEAVES_READ_MAX));
    assert_true(read_at(f, READER, FILE_SIZE - 8, 8));
    assert_int_equal(status_of(f, READER).peer_bytes, 6 * LEAF + FILE_SIZE % LEAF);

    assert_false(read_at(f, READER, 0, PAGE));
    assert_false(read_at(f, READER, 2 * MIB, LEAVES_READ_MAX + 1));
}

static void wrong_leaves_are_refused(void **state)
{
    struct fixture *f = *state;

    for (size_t node = 0; node < VOTERS; node++)
        world_origin_add_forger(f->world, node);

    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    assert_int_equal(gossip_peer_swarm(world_peer(f->world, READER))->bad_pieces, 1);
}

static void leaves_need_the_permission_for_a_volume_that_has_them(void **state)
{
    struct fixture *f = *state;

    confine(f, READER);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    assert_true(read_at(f, NEIGHBOUR, SOMEWHERE, PAGE));

    world_node_crash(f->world, READER, true);
    assert_int_equal(world_cluster_create(f->world, 0, "other", &f->volume), 0);
    assert_int_equal(world_view_open(f->world, NEIGHBOUR, &f->volume, &f->views[NEIGHBOUR]), 0);
    assert_false(read_at(f, NEIGHBOUR, SOMEWHERE, PAGE));
}

static void a_purge_removes_leaves(void **state)
{
    struct fixture *f = *state;

    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
    assert_int_equal(world_call_wait(f->world, world_purge_start(f->world, 0, &f->views[0], WORLD_SECRET)),
                     0);
    world_run_for(f->world, 8000);

    assert_int_equal(status_of(f, READER).memory_bytes, 0);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
}

/* Origins */

static void a_sample_costs_one_leaf_for_each_read(void **state)
{
    struct fixture *f = *state;

    for (size_t i = 0; i < 100; i++)
        assert_true(read_anywhere(f, READER));

    assert_in_range(world_bucket_traffic(f->world, WORLD_NODE_NONE).received_bytes, 95 * LEAF, 101 * LEAF);
    assert_int_equal(world_origin_links(f->origin)->requests, 1);
}

static void only_a_trusted_neighbour_replaces_the_origin(void **state)
{
    struct fixture *f = *state;

    fetch_chunk(f, NEIGHBOUR, SOMEWHERE);
    fetch_chunk(f, NEIGHBOUR, ELSEWHERE);
    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
    assert_int_equal(status_of(f, READER).origin_bytes, 0);

    confine(f, NEIGHBOUR);
    world_origin_add_forger(f->world, NEIGHBOUR);
    assert_true(read_at(f, READER, ELSEWHERE, PAGE));
    assert_int_equal(status_of(f, READER).origin_bytes, LEAF);
    assert_int_equal(gossip_peer_swarm(world_peer(f->world, READER))->bad_pieces, 1);
}

static uint64_t downloaded_by(const struct fixture *f, size_t node)
{
    return world_bucket_traffic(f->world, node).received_bytes;
}

static int deny_reader(void *context, size_t node, const struct gossip_bucket_order *order)
{
    size_t *denials = context;

    (void)order;
    if (node != READER)
        return 0;
    ++*denials;
    return REPLICA_E_DENIED;
}

static void voters_relay_single_leaves_to_a_node_that_the_origin_denies(void **state)
{
    struct fixture *f = *state;
    size_t denials = 0;

    world_bucket_set_filter(f->world, deny_reader, &denials);
    for (size_t i = 0; i < 100; i++)
        assert_true(read_anywhere(f, READER));
    world_bucket_set_filter(f->world, NULL, NULL);

    assert_int_equal(denials, 1);
    assert_in_range(status_of(f, READER).peer_bytes, 95 * LEAF, 100 * LEAF);
    assert_in_range(downloaded_by(f, WORLD_NODE_NONE), 95 * LEAF, 101 * LEAF);
}

static void a_relay_needs_the_permission_for_the_volume(void **state)
{
    struct fixture *f = *state;
    const uint64_t before = downloaded_by(f, WORLD_NODE_NONE);

    world_bucket_set_credentials(f->world, READER, false);
    confine(f, READER);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    assert_int_equal(downloaded_by(f, WORLD_NODE_NONE), before);
}

static void a_changed_object_is_not_relayed(void **state)
{
    struct fixture *f = *state;

    world_bucket_set_credentials(f->world, READER, false);
    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
    world_origin_put(f->origin, 0, OBJECT_SIZE);
    assert_false(read_at(f, READER, ELSEWHERE, PAGE));
}

static void every_read_that_finds_no_source_counts_as_a_fallback(void **state)
{
    struct fixture *f = *state;

    for (size_t node = 0; node < NODES; node++)
        world_bucket_set_credentials(f->world, node, false);
    for (size_t i = 0; i < 5; i++)
        assert_false(read_anywhere(f, READER));
    assert_int_equal(status_of(f, READER).fallbacks, 5);

    /* A long read would have fetched chunks in any case. */
    assert_false(read_at(f, READER, SOMEWHERE, LEAVES_READ_MAX + 1));
    assert_int_equal(status_of(f, READER).fallbacks, 5);
}

static void a_changed_object_gives_no_leaves(void **state)
{
    struct fixture *f = *state;

    world_origin_put(f->origin, 0, OBJECT_SIZE);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));

    const struct gossip_swarm *swarm = gossip_peer_swarm(world_peer(f->world, READER));
    assert_false(leaves_is_paused(gossip_leaves_of(swarm), &f->volume));
}

static int hold_requests(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    (void)node;
    (void)order;
    return WORLD_BUCKET_HOLD;
}

static void a_silent_origin_delays_only_one_read(void **state)
{
    struct fixture *f = *state;

    world_bucket_set_filter(f->world, hold_requests, NULL);
    assert_false(read_at(f, READER, SOMEWHERE, PAGE));
    assert_false(read_at(f, READER, ELSEWHERE, PAGE));
    assert_int_equal(f->verdict, GOSSIP_LEAVES_CHUNKS);

    world_bucket_set_filter(f->world, NULL, NULL);
    world_bucket_release(f->world);
    world_run_for(f->world, 30000);
    assert_true(read_at(f, READER, ELSEWHERE, PAGE));
}

static void a_late_relay_is_not_blamed_on_the_voter(void **state)
{
    struct fixture *f = *state;

    world_bucket_set_credentials(f->world, READER, false);
    assert_true(read_at(f, READER, SOMEWHERE, PAGE));
    world_bucket_set_filter(f->world, hold_requests, NULL);
    assert_false(read_at(f, READER, ELSEWHERE, PAGE));

    world_bucket_set_filter(f->world, NULL, NULL);
    world_bucket_release(f->world);
    assert_true(read_at(f, READER, ELSEWHERE, PAGE));

    const struct gossip_leaves *leaves = gossip_leaves_of(gossip_peer_swarm(world_peer(f->world, READER)));
    for (size_t i = 0; i < LEAVES_PAUSES_MAX; i++)
        assert_int_equal(leaves->pauses[i].until_ms, 0);
}

static void one_late_answer_among_prompt_ones_is_forgiven(void **state)
{
    struct fixture *f = *state;

    assert_true(read_anywhere(f, READER));
    world_bucket_set_filter(f->world, hold_requests, NULL);
    assert_false(read_anywhere(f, READER));

    assert_false(read_anywhere(f, READER));
    assert_int_equal(f->verdict, GOSSIP_LEAVES_ACCEPTED);
    assert_false(read_anywhere(f, READER));
    assert_int_equal(f->verdict, GOSSIP_LEAVES_CHUNKS);

    world_bucket_set_filter(f->world, NULL, NULL);
    world_bucket_release(f->world);
}

static void reads_end_with_the_right_bytes_or_none_under_faults(void **state)
{
    struct fixture *f = *state;
    size_t served = 0;

    world_link_set_faults(f->world, 5 /* % lost */, 20 /* % doubled */, 20 /* % late */);
    *world_bucket_faults(f->bucket) = (struct world_bucket_faults){.error_percent = 5, .cut_percent = 5};

    for (size_t i = 0; i < 150; i++) {
        served += read_anywhere(f, READER + i % (NODES - VOTERS));
        if (i % 30 == 10)
            world_node_crash(f->world, 1, false);
        if (i % 30 == 20)
            world_node_boot(f->world, 1);
        world_run_for(f->world, 1000);
    }
    assert_in_range(served, 1, 149);
}

static void relays_end_with_the_right_bytes_or_none_under_faults(void **state)
{
    const struct fixture *f = *state;

    for (size_t node = VOTERS; node < NODES; node++)
        world_bucket_set_credentials(f->world, node, false);
    reads_end_with_the_right_bytes_or_none_under_faults(state);
}

/* Patterns */

static void a_sequential_reader_turns_to_chunks(void **state)
{
    struct fixture *f = *state;
    uint64_t offset = SOMEWHERE;

    while (read_at(f, READER, offset, PAGE))
        offset += PAGE;
    assert_int_equal(offset, SOMEWHERE + LEAVES_READ_MAX);

    fetch_chunk(f, READER, offset);
    assert_false(read_at(f, READER, 4 * MIB, PAGE));
}

static void a_backward_reader_stays_with_chunks(void **state)
{
    struct fixture *f = *state;

    fetch_chunk(f, READER, 4 * MIB);
    assert_true(read_at(f, READER, 4 * MIB - 2 * PAGE, PAGE));

    fetch_chunk(f, READER, 7 * MIB);
    assert_false(read_at(f, READER, 7 * MIB - PAGE, PAGE));
    assert_int_equal(f->verdict, GOSSIP_LEAVES_CHUNKS);
}

static void a_shuffled_epoch_turns_to_chunks_only_if_it_fits(void **state)
{
    struct fixture *f = *state;

    while (read_anywhere(f, READER))
        continue;
    assert_int_equal(f->verdict, GOSSIP_LEAVES_SHUFFLED);
    assert_in_range(status_of(f, READER).origin_bytes, 125 * LEAF, 130 * LEAF);

    gossip_swarm_set_cache_size(gossip_leaves_of(gossip_peer_swarm(world_peer(f->world, READER)))->swarm,
                                OBJECT_SIZE / 4);
    for (size_t i = 0; i < LEAVES_HELD_MAX; i++)
        (void)read_anywhere(f, READER);
    assert_int_equal(status_of(f, READER).memory_bytes, LEAVES_HELD_MAX * LEAF);

    world_run_for(f->world, 32000);
    assert_int_equal(status_of(f, READER).memory_bytes, 0);
}

static void old_leaves_do_not_make_random_reads_seem_dense(void **state)
{
    struct fixture *f = *state;
    size_t served = 0;

    gossip_swarm_set_cache_size(gossip_leaves_of(gossip_peer_swarm(world_peer(f->world, READER)))->swarm,
                                OBJECT_SIZE / 4);
    for (size_t i = 0; i < 1000; i++)
        served += read_anywhere(f, READER);
    assert_in_range(served, 993, 1000);
}

static void a_shuffled_epoch_orders_no_more_than_its_credit(void **state)
{
    struct fixture *f = *state;
    struct gossip_budget *budget = gossip_budget_of(gossip_peer_swarm(world_peer(f->world, READER)));

    while (read_anywhere(f, READER))
        continue;
    const uint32_t first = f->read.ahead.first;
    assert_int_equal(f->read.ahead.count, 32);

    /* A miss elsewhere orders the same chunks again, and a stored one costs nothing. */
    fetch_chunk(f, READER, (first + 1) * MIB);
    const uint64_t credit = gossip_budget_credit(budget, &f->volume, &f->content);
    swarm_budget_note_leaves(budget, &f->volume, credit - 3 * MIB);
    assert_false(read_at(f, READER, 200 * MIB, PAGE));
    assert_int_equal(f->read.ahead.first, first);
    assert_int_equal(f->read.ahead.count, 3 + 1);

    swarm_budget_note_leaves(budget, &f->volume, 2 * MIB + 1);
    assert_false(read_at(f, READER, 300 * MIB, PAGE));
    assert_int_equal(f->read.ahead.count, 0);
}

static void a_fleet_shares_one_budget(void **state)
{
    struct fixture *f = *state;

    for (size_t i = 0; i < (size_t)NODES * 120; i++)
        (void)read_anywhere(f, i % NODES);

    assert_in_range(world_bucket_traffic(f->world, WORLD_NODE_NONE).received_bytes, OBJECT_SIZE / 8,
                    OBJECT_SIZE / 6);
}

static void a_stride_is_prefetched(void **state)
{
    struct fixture *f = *state;
    const uint64_t began_ms = world_now(f->world);

    for (uint64_t i = 1; i <= 300; i++)
        assert_true(read_at(f, READER, i * 1000000 / PAGE * PAGE, PAGE));

    assert_in_range(world_now(f->world) - began_ms, 0, 300 * 30 /* ms for a request */ / 5);
    assert_in_range(status_of(f, READER).origin_bytes, 300 * LEAF, 360 * LEAF);

    /* Nearly all reads were predicted. The window beyond the last one is still on its way, and unread. */
    const struct gossip_swarm *swarm = gossip_peer_swarm(world_peer(f->world, READER));
    const struct gossip_budget_status budget = gossip_budget_status(gossip_budget_of(swarm));
    assert_in_range(budget.fetched_bytes - budget.unread_bytes, 270 * LEAF, 330 * LEAF);
    assert_in_range(budget.unread_bytes, LEAF, budget.fetched_bytes / 3);
}

static void a_stride_is_found_among_the_reads_of_an_index(void **state)
{
    struct fixture *f = *state;
    size_t waits = 0;

    for (uint64_t i = 1; i <= 50; i++) {
        assert_true(read_anywhere(f, READER));

        const uint64_t began_ms = world_now(f->world);
        assert_true(read_at(f, READER, i * 2500000 / PAGE * PAGE, PAGE));
        waits += world_now(f->world) > began_ms;
    }
    assert_in_range(waits, 3, 10);
}

static enum gossip_leaves_verdict read_window(struct fixture *f, uint64_t offset)
{
    assert_false(read_at(f, READER, offset, MIB));
    return f->verdict;
}

static void read_around_is_declined_until_a_whole_window_is_needed(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(read_window(f, 90 * MIB + PAGE), GOSSIP_LEAVES_CHUNKS);
    assert_int_equal(read_window(f, 20 * MIB + PAGE), GOSSIP_LEAVES_DECLINED);
    assert_true(read_at(f, READER, 20 * MIB + PAGE + MIB / 2, PAGE));

    assert_int_equal(read_window(f, 50 * MIB + PAGE), GOSSIP_LEAVES_DECLINED);
    assert_false(read_at(f, READER, 50 * MIB + PAGE, PAGE));
    assert_true(f->read.ends_declining);
    assert_int_equal(read_window(f, 70 * MIB + PAGE), GOSSIP_LEAVES_CHUNKS);
}

static void a_loader_of_tensors_is_never_declined(void **state)
{
    struct fixture *f = *state;

    for (uint64_t tensor = 99; tensor > 0; tensor--)
        for (uint64_t window = 0; window < 3; window++)
            assert_int_equal(read_window(f, (4 * tensor + window) * MIB + PAGE), GOSSIP_LEAVES_CHUNKS);
}

#define TEST(name, setup) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_peer_sends_only_the_leaves_that_are_read, with_file),
        TEST(wrong_leaves_are_refused, with_file),
        TEST(leaves_need_the_permission_for_a_volume_that_has_them, with_file),
        TEST(a_purge_removes_leaves, with_file),
        TEST(a_sample_costs_one_leaf_for_each_read, with_hub),
        TEST(only_a_trusted_neighbour_replaces_the_origin, with_object),
        TEST(voters_relay_single_leaves_to_a_node_that_the_origin_denies, with_object),
        TEST(a_relay_needs_the_permission_for_the_volume, with_object),
        TEST(a_changed_object_is_not_relayed, with_object),
        TEST(every_read_that_finds_no_source_counts_as_a_fallback, with_object),
        TEST(a_late_relay_is_not_blamed_on_the_voter, with_object),
        TEST(relays_end_with_the_right_bytes_or_none_under_faults, with_object),
        TEST(a_changed_object_gives_no_leaves, with_object),
        TEST(a_silent_origin_delays_only_one_read, with_object),
        TEST(one_late_answer_among_prompt_ones_is_forgiven, with_object),
        TEST(reads_end_with_the_right_bytes_or_none_under_faults, with_file),
        TEST(reads_end_with_the_right_bytes_or_none_under_faults, with_object),
        TEST(a_sequential_reader_turns_to_chunks, with_object),
        TEST(a_backward_reader_stays_with_chunks, with_object),
        TEST(a_shuffled_epoch_turns_to_chunks_only_if_it_fits, with_object),
        TEST(old_leaves_do_not_make_random_reads_seem_dense, with_object),
        TEST(a_shuffled_epoch_orders_no_more_than_its_credit, with_object),
        TEST(a_fleet_shares_one_budget, with_object),
        TEST(a_stride_is_prefetched, with_object),
        TEST(a_stride_is_found_among_the_reads_of_an_index, with_object),
        TEST(read_around_is_declined_until_a_whole_window_is_needed, with_object),
        TEST(a_loader_of_tensors_is_never_declined, with_object),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
