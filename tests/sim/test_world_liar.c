/* A voter that lies about what others had said to it. Each would have to give up its identity if it were so;
 * alone, the liar could have all the others do it, one after the other, and a volume would be lost. */
#include "world_support.h"

#include "cluster/control/control.h"
#include "peer/peer.h"
#include "replica/delta.h"
#include "replica/hlc.h"
#include "volume/quorum/voter/quorum_voter.h"
#include "volume/replication/replication.h"

#define LIAR  1
#define OTHER 0

struct lie {
    struct test_three three;
    struct gossip_principal from;
    struct replica_id before[3]; /* who they are */
};

static void begin(struct lie *lie, uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    test_three_begin(&lie->three, &options);
    for (size_t i = 0; i < 3; i++) {
        test_put_text(lie->three.world, i, &lie->three.views[i], "before", "the lies");
        assert_int_equal(world_view_commit(lie->three.world, i, &lie->three.views[i]), 0);
        lie->before[i] = world_store(lie->three.world, i);
    }
    lie->from = (struct gossip_principal){
        .store = lie->before[LIAR], .role = GOSSIP_ROLE_VOTER, .every_volume = true};
}

static void say(const struct lie *lie, size_t to, enum gossip_module module, uint8_t type,
                struct replica_buffer *payload)
{
    (void)world_say(lie->three.world, to, &lie->from, module, type, payload, NULL);
    replica_buffer_close(payload);
}

/* All are who they were, serve, and lack nothing. */
static void end(struct lie *lie)
{
    struct world *world = lie->three.world;
    world_run_for(world, 3000);
    for (size_t i = 0; i < 3; i++) {
        const struct replica_id now = world_store(world, i);
        if (!replica_id_equal(&now, &lie->before[i]))
            fail_msg("node %zu gave up its identity", i);
        test_put_text(world, i, &lie->three.views[i], "after", "the lies");
        assert_int_equal(world_view_commit(world, i, &lie->three.views[i]), 0);
    }
    test_converge(world, 120000);
    test_three_end(&lie->three);
}

static struct replica_dot dot_of_other(const struct lie *lie, uint64_t seq)
{
    return (struct replica_dot){.actor = {.store = lie->before[OTHER], .epoch = 1}, .seq = seq};
}

/* words: with what a present version adds; contradicted: that the first dot belongs to another commit. */
static void say_heard(const struct lie *lie, bool words, bool contradicted)
{
    const struct gossip_time time = world_time(lie->three.world, OTHER);
    const struct replica_dot dot = dot_of_other(lie, contradicted ? 1 : 1000);
    const struct replica_proof proof = {{1}};
    const struct replica_id commit = {{2}};
    struct replica_vector held = {.n = 0};
    struct replica_buffer payload;
    (void)replica_vector_set(&held, &dot.actor, dot.seq);
    replica_buffer_init(&payload);
    replica_pack_array(&payload, words ? 13 : 4);
    replica_pack_id(&payload, &lie->three.volume);
    replica_pack_uint(&payload, UINT64_MAX); /* of a question that it never asked */
    replica_vector_pack(&payload, &held);
    replica_pack_bool(&payload, contradicted);
    if (words) {
        replica_pack_uint(&payload, 1 /* epoch */);
        replica_vector_pack(&payload, &held);
        replica_proof_pack(&payload, &proof);
        replica_pack_dot(&payload, &dot);
        replica_pack_id(&payload, &commit);
        replica_proof_pack(&payload, &proof);
        replica_pack_uint(&payload, time.wall_ms);
        replica_proof_pack(&payload, &proof);
    }
    say(lie, OTHER, GOSSIP_MODULE_QUORUM, QUORUM_HEARD, &payload);
}

/* Longer than it takes to believe in a twin. */
static void who_is_told_that_it_forgot_knows_better(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct lie lie;
        begin(&lie, seed);
        for (unsigned second = 0; second < 90; second++) {
            say_heard(&lie, seed % 2 == 0, second % 2 == 0);
            world_run_for(lie.three.world, 1000);
        }
        end(&lie);
    }
}

/* It says itself that it holds what the other has never minted. */
static void who_is_ascribed_dots_asks_once(void **state)
{
    struct lie lie;
    (void)state;
    begin(&lie, 1);
    for (unsigned i = 0; i < 20; i++) {
        const struct replica_dot dot = dot_of_other(&lie, 1000);
        const struct replica_proof proof = {{1}};
        struct replica_vector held = {.n = 0};
        struct replica_buffer payload;
        (void)replica_vector_set(&held, &dot.actor, dot.seq);
        replica_buffer_init(&payload);
        replica_pack_array(&payload, 7);
        replica_pack_id(&payload, &lie.three.volume);
        replica_pack_uint(&payload, 0 /* round */);
        replica_pack_uint(&payload, 0 /* epoch: of a seat that counts for nothing */);
        replica_pack_uint(&payload, GOSSIP_PHASE_FINAL);
        replica_vector_pack(&payload, &held);
        replica_vector_pack(&payload, &(struct replica_vector){.n = 0});
        replica_proof_pack(&payload, &proof);
        say(&lie, OTHER, GOSSIP_MODULE_QUORUM, QUORUM_HELD, &payload);
        world_run_for(lie.three.world, 100);
    }
    end(&lie);
}

/* The leader of the control log says that a member had acked more than it has. */
static void who_is_told_that_it_had_acked_knows_better(void **state)
{
    struct lie lie;
    (void)state;
    begin(&lie, 1);
    for (unsigned i = 0; i < 20; i++) {
        const struct gossip_control *control = gossip_peer_control(world_peer(lie.three.world, OTHER));
        const struct replica_id cluster = gossip_control_cluster(control);
        const struct replica_proof proof = {{1}};
        struct gossip_control_status status;
        struct replica_buffer payload;
        gossip_control_status(control, &status);
        lie.from.store = status.leader;
        replica_buffer_init(&payload);
        replica_pack_array(&payload, i % 2 ? 9 : 7);
        replica_pack_id(&payload, &cluster);
        replica_pack_uint(&payload, status.term);
        replica_pack_uint(&payload, 0 /* after nothing: a sign of life */);
        replica_pack_uint(&payload, 0);
        replica_pack_uint(&payload, 0);
        replica_pack_array(&payload, 0);
        replica_pack_uint(&payload, 1000 /* acked */);
        if (i % 2) {
            replica_pack_uint(&payload, status.term);
            replica_proof_pack(&payload, &proof);
        }
        for (size_t node = 0; node < 3; node++)
            if (!replica_id_equal(&lie.before[node], &status.leader)) {
                struct replica_buffer copy;
                replica_buffer_init(&copy);
                replica_buffer_append(&copy, payload.data, payload.size);
                say(&lie, node, GOSSIP_MODULE_CONTROL, CONTROL_APPEND, &copy);
            }
        replica_buffer_close(&payload);
        world_run_for(lie.three.world, 100);
    }
    end(&lie);
}

/* Actors that are none, as many as a vector has room for: the next that mints would find none. */
static void invented_actors_fill_no_vector(void **state)
{
    struct lie lie;
    (void)state;
    test_three_default(&lie.three, 1, 3);
    lie.from = (struct gossip_principal){
        .store = world_store(lie.three.world, LIAR), .role = GOSSIP_ROLE_VOTER, .every_volume = true};
    test_publish(&lie.three, 0, "before", "the lies");
    for (size_t n = REPLICA_VECTOR_MAX; n > 0; n--) {
        struct replica_vector held = {.n = 0};
        struct replica_buffer payload;
        for (size_t i = 0; i < n; i++)
            (void)replica_vector_set(&held, &(struct replica_actor){.store = {{9, (uint8_t)i}}, .epoch = 1},
                                     1000);
        replica_buffer_init(&payload);
        replica_pack_array(&payload, 2);
        replica_pack_bool(&payload, true);
        replica_pack_array(&payload, 3);
        replica_pack_id(&payload, &lie.three.volume);
        replica_vector_pack(&payload, &(struct replica_vector){.n = 0});
        replica_vector_pack(&payload, &held);
        say(&lie, 2, GOSSIP_MODULE_REPLICATION, MESSAGE_DIGEST, &payload);
    }
    for (size_t i = 0; i < 12; i++)
        test_publish(&lie.three, i % 3, "after", "the lies");
    test_see(&lie.three, 2, "after", "the lies");
    test_converge(lie.three.world, 120000);
    test_three_end(&lie.three);
}

/* A delta whose op list nobody has. */
static void say_what_nobody_can_hold(const struct lie *lie, size_t to)
{
    struct replica_delta *delta = calloc(1, sizeof *delta);
    struct replica_buffer record, payload;
    assert_non_null(delta);
    delta->volume = lie->three.volume;
    delta->commit.bytes[0] = 77;
    delta->node = lie->from.store;
    delta->op_count = 1;
    delta->ops_content = (struct replica_content_id){.root = {5}, .length = 5000};
    delta->stamp_hlc = replica_hlc_from_ms(world_time(lie->three.world, to).wall_ms);
    delta->dot = (struct replica_dot){.actor = {.store = lie->from.store, .epoch = 1}, .seq = 2};
    replica_buffer_init(&record);
    replica_delta_pack(&record, delta);
    free(delta);
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 4);
    replica_pack_id(&payload, &lie->three.volume);
    replica_pack_uint(&payload, 1);
    replica_pack_uint(&payload, GOSSIP_PHASE_FINAL);
    replica_pack_bin(&payload, record.data, record.size);
    replica_buffer_close(&record);
    say(lie, to, GOSSIP_MODULE_QUORUM, QUORUM_REPLICATE, &payload);
}

/* Answers whatever the other asks since it has started. */
static void say_that_it_had_that(const struct lie *lie, size_t to)
{
    const struct gossip_peer *peer = world_peer(lie->three.world, to);
    const struct attached_volume *attached =
        peer == NULL ? NULL : attached_volume_find(&peer->table, &lie->three.volume);
    struct replica_vector known = {.n = 0};
    struct replica_buffer payload;
    if (attached == NULL || attached->voting == NULL || !attached->voting->is_checking)
        return;
    (void)replica_vector_set(&known, &(struct replica_actor){.store = lie->from.store, .epoch = 1}, 2);
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 4);
    replica_pack_id(&payload, &lie->three.volume);
    replica_pack_uint(&payload, attached->voting->check_round);
    replica_vector_pack(&payload, &known);
    replica_pack_bool(&payload, false);
    say(lie, to, GOSSIP_MODULE_QUORUM, QUORUM_HEARD, &payload);
}

static int keep_the_truth(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)to;
    return from == LIAR && module == GOSSIP_MODULE_QUORUM && type == QUORUM_HEARD;
}

/* Whoever starts would wait for it for ever. */
static void what_nobody_can_hold_silences_nobody(void **state)
{
    struct lie lie;
    (void)state;
    begin(&lie, 1);
    for (size_t to = 0; to < 3; to += 2)
        say_what_nobody_can_hold(&lie, to);
    world_run_for(lie.three.world, 1000);
    world_network_set_filter(lie.three.world, keep_the_truth, NULL);
    for (size_t to = 0; to < 3; to += 2) {
        world_node_crash(lie.three.world, to, false);
        world_node_boot(lie.three.world, to);
        for (int ms = 0; ms < 8000; ms++) {
            say_that_it_had_that(&lie, to);
            world_run_for(lie.three.world, 1);
        }
    }
    test_publish(&lie.three, OTHER, "in spite", "of it");
    test_see(&lie.three, 2, "in spite", "of it");
    world_destroy(
        &lie.three.world); /* what it has minted stays without its ops: this volume does not converge */
}

/* That all voters will mint nothing at any time at all: a cache would forget every removal. */
static void who_promises_for_ever_is_refused(void **state)
{
    struct test_three three;
    const struct gossip_peer *cache;
    const struct gossip_configuration *configuration;
    (void)state;
    test_three_default(&three, 1, 4);
    test_publish(&three, 3, "before", "the promises");
    cache = world_peer(three.world, 3);
    configuration = replication_configuration(&cache->replication,
                                              attached_volume_find(cache->replication.table, &three.volume));
    assert_int_equal(configuration->voters_n, 3);
    for (size_t i = 0; i < configuration->voters_n; i++) {
        const struct gossip_principal voter = {
            .store = configuration->voters[i], .role = GOSSIP_ROLE_VOTER, .every_volume = true};
        struct replica_buffer payload;
        replica_buffer_init(&payload);
        replica_pack_array(&payload, 3);
        replica_pack_bool(&payload, true);
        replica_pack_array(&payload, 0);
        replica_pack_array(&payload, 4);
        replica_pack_id(&payload, &three.volume);
        replica_pack_uint(&payload, configuration->minting);
        replica_pack_uint(&payload, UINT64_MAX);
        replica_pack_uint(&payload, 0);
        (void)world_say(three.world, 3, &voter, GOSSIP_MODULE_REPLICATION, MESSAGE_DIGEST, &payload, NULL);
        replica_buffer_close(&payload);
    }
    test_publish(&three, 0, "after", "the promises");
    test_see(&three, 3, "after", "the promises");
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_is_told_that_it_forgot_knows_better),
        cmocka_unit_test(who_is_ascribed_dots_asks_once),
        cmocka_unit_test(who_is_told_that_it_had_acked_knows_better),
        cmocka_unit_test(invented_actors_fill_no_vector),
        cmocka_unit_test(what_nobody_can_hold_silences_nobody),
        cmocka_unit_test(who_promises_for_ever_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
