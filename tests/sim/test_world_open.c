/* Leases on open files: the voters keep the data of a file that a node has open, whatever becomes of its versions. */
#include "bucket_support.h"
#include "change_support.h"

#include "gossip/bucket_check.h"
#include "gossip/bucket_wipe.h"
#include "gossip/open_files.h"
#include "peer/peer.h"
#include "replica/contents_reader.h"
#include "replica/merkle.h"
#include "sim/open.h"
#include "sim/purge.h"

#include <stdio.h>

#define SIZE   100000 /* too large to travel in a delta */
#define VOTERS 3

#define LEASED_MS    3000   /* two scans, and the answers */
#define COLLECTED_MS 150000 /* expiry, and two passes of collection */
#define PATIENCE_MS  (1000 * WORLD_OPEN_PATIENCE_S)

enum { WRITER = VOTERS, SERVER, SPARE, NODES };

static uint8_t bytes[SIZE];

static struct world_options options_of(uint64_t seed,
                                       void (*configure)(void *, size_t, struct gossip_peer_options *))
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = NODES;
    options.founders = VOTERS;
    options.commit_timeout_ms = 30000;
    options.configure = configure;
    return options;
}

static void reload_views(struct test_three *three)
{
    for (size_t i = 0; i < NODES; i++)
        if (world_node_is_up(three->world, i))
            assert_int_equal(world_view_reload(three->world, i, &three->views[i]), 0);
}

static struct replica_content_id write_file(struct test_three *three, const char *path, unsigned fill)
{
    struct replica_content_id content;
    test_fill(bytes, sizeof bytes, fill);
    replica_merkle_content(bytes, sizeof bytes, &content);
    assert_int_equal(world_edit_put(three->world, WRITER, &three->views[WRITER], path, bytes, sizeof bytes),
                     0);
    return content;
}

static struct replica_content_id publish(struct test_three *three, const char *path, unsigned fill)
{
    const struct replica_content_id content = write_file(three, path, fill);
    assert_int_equal(world_view_commit(three->world, WRITER, &three->views[WRITER]), 0);
    reload_views(three);
    return content;
}

/* The server opens a file, which is then replaced. It has read none of it, and no view shows it any more. */
static struct replica_content_id open_replaced(struct test_three *three, const char *path, unsigned fill)
{
    const struct replica_content_id content = publish(three, path, fill);
    world_open_file(three->world, SERVER, &three->volume, &content);
    world_run_for(three->world, LEASED_MS);
    (void)publish(three, path, fill + 1000);
    return content;
}

static struct replica_content_id begin_expiring(struct test_three *three, uint64_t seed)
{
    const struct world_options options = options_of(seed, test_forget_soon);
    test_three_begin(three, &options);
    return open_replaced(three, "model", 1);
}

static bool has(const struct test_three *three, size_t node, const struct replica_content_id *content)
{
    return world_node_is_up(three->world, node) &&
           replica_contents_state(world_peer(three->world, node)->contents, content) >=
               REPLICA_CONTENTS_FILLED;
}

static size_t copies(const struct test_three *three, const struct replica_content_id *content)
{
    size_t n = 0;
    for (size_t i = 0; i < VOTERS; i++)
        n += has(three, i, content);
    return n;
}

static void expect_expired(const struct test_three *three, size_t node,
                           const struct replica_content_id *content)
{
    bool refers = true;
    assert_int_equal(replica_map_refers(world_peer(three->world, node)->map, NULL, content, &refers), 0);
    assert_false(refers);
}

static void expect_readable(struct test_three *three, const struct replica_content_id *content)
{
    assert_int_equal(world_open_read(three->world, SERVER, &three->volume, content), 0);
    test_sound(three->world);
}

/* Returns what the first voter has answered. */
static struct gossip_space_voter ask_voters(struct test_three *three, enum gossip_peer_request_kind kind,
                                            const char *holder)
{
    const struct gossip_peer_request request = {
        .kind = kind, .volume = three->volume, .path = {holder, strlen(holder)}};
    struct world_call *call = world_call_request(three->world, 0, &request);
    struct gossip_space_voter voter;
    assert_int_equal(world_call_wait(three->world, call), 0);
    memcpy(&voter, world_call_answer(call)->data, sizeof voter);
    return voter;
}

static void finish(struct test_three *three)
{
    test_converge(three->world, COLLECTED_MS);
    test_three_end(three);
}

static void an_open_file_outlives_its_version_until_it_is_closed(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = begin_expiring(&three, 1), closed = publish(&three, "other", 2);
    (void)publish(&three, "other", 3);
    world_run_for(three.world, PATIENCE_MS + LEASE_MARGIN_MS + COLLECTED_MS);
    expect_expired(&three, 0, &open);
    assert_int_equal(copies(&three, &closed), 0);
    assert_int_equal(copies(&three, &open), VOTERS);
    expect_readable(&three, &open);
    world_open_close(three.world, SERVER, &open);
    world_run_for(three.world, COLLECTED_MS);
    assert_int_equal(copies(&three, &open), 0);
    assert_int_equal(world_peer(three.world, 0)->retention.leased.n, 0);
    assert_int_equal(world_peer(three.world, SERVER)->retention.opened.leases.n, 0);
    finish(&three);
}

static int count_lists(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)from, (void)to;
    *(unsigned *)context += module == GOSSIP_MODULE_REPLICATION && type == MESSAGE_LEASE;
    return 0;
}

/* A loader opens other files all the time, and each for a moment. Then 1,000 files stay open. */
static void brief_opens_cost_no_message_and_long_ones_few(void **state)
{
    struct replica_content_id contents[1000];
    struct test_three three;
    unsigned lists = 0;
    (void)state;
    test_three_default(&three, 2, NODES);
    world_network_set_filter(three.world, count_lists, &lists);
    for (unsigned i = 0; i < 1000; i++) {
        test_fill(contents[i].root, sizeof contents[i].root, i + 1);
        contents[i].length = SIZE;
        world_open_file(three.world, SERVER, &three.volume, &contents[i]);
        world_run_for(three.world, 10);
        world_open_close(three.world, SERVER, NULL);
    }
    assert_int_equal(lists, 0);
    for (unsigned i = 0; i < 1000; i++)
        world_open_file(three.world, SERVER, &three.volume, &contents[i]);
    world_run_for(three.world, LEASED_MS);
    assert_in_range(lists, 8 /* leases */ * VOTERS, 2 * 8 * VOTERS);
    /* The volume has never had these contents. */
    assert_int_equal(gossip_open_files_state(world_peer(three.world, SERVER), &three.volume, &contents[0]),
                     GOSSIP_OPEN_REFUSED);
    assert_int_equal(world_peer(three.world, 0)->retention.leased.files.n, 0);
    finish(&three);
}

static int drop_first_lists(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    unsigned *left = context;
    (void)from, (void)to;
    if (module != GOSSIP_MODULE_REPLICATION || type != MESSAGE_LEASE || *left == 0)
        return 0;
    --*left;
    return 1;
}

/* The server opens the file just before it reloads, and the first lists are lost. */
static void freeing_history_spares_a_file_that_has_just_been_opened(void **state)
{
    struct test_three three;
    unsigned lost = 3 * VOTERS;
    (void)state;
    test_three_default(&three, 3, NODES);
    const struct replica_content_id open = publish(&three, "model", 1), closed = publish(&three, "other", 2);
    (void)write_file(&three, "model", 3);
    (void)publish(&three, "other", 4);
    world_open_file(three.world, SERVER, &three.volume, &open);
    world_network_set_filter(three.world, drop_first_lists, &lost);
    const struct gossip_space_voter voter = ask_voters(&three, GOSSIP_PEER_FREE_HISTORY, "");
    assert_int_equal(copies(&three, &closed), 0);
    assert_int_equal(copies(&three, &open), VOTERS);
    assert_int_equal(voter.holders.leased.bytes, SIZE);
    assert_string_equal(voter.holders.leased.path, "/model");
    expect_readable(&three, &open);
    finish(&three);
}

/* The server falls silent just before a renewal, and never returns. */
static void a_lease_outlasts_the_patience_of_a_dead_node_and_then_ends(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = begin_expiring(&three, 4);
    world_run_for(three.world, LEASE_RENEW_MS - 2 * LEASED_MS);
    world_node_crash(three.world, SERVER, false);
    world_run_for(three.world, PATIENCE_MS);
    assert_false(gossip_member_is_alive(world_peer(three.world, 0)->member,
                                        &(struct replica_id[]){world_store(three.world, SERVER)}[0]));
    (void)ask_voters(&three, GOSSIP_PEER_FREE_HISTORY, "");
    assert_int_equal(copies(&three, &open), VOTERS);
    world_run_for(three.world, LEASE_MARGIN_MS + COLLECTED_MS);
    assert_int_equal(copies(&three, &open), 0);
    for (size_t i = 0; i < VOTERS; i++) {
        bool has_records = true;
        assert_int_equal(replica_kv_has_prefix(world_peer(three.world, i)->log, "O", 1, &has_records), 0);
        assert_false(has_records);
    }
    test_sound(three.world);
    test_three_end(&three);
}

/* The server is down meanwhile, and its next life cannot prove that the file was ever in the volume. */
static void a_lease_survives_the_restart_of_all_nodes(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = begin_expiring(&three, 5);
    world_run_for(three.world, COLLECTED_MS);
    for (size_t i = 0; i < NODES; i++)
        world_node_crash(three.world, i, false);
    for (size_t i = 0; i < NODES; i++)
        if (i != SERVER)
            world_node_boot(three.world, i);
    world_run_for(three.world, COLLECTED_MS);
    for (size_t i = 0; i < VOTERS; i++)
        assert_int_equal(world_peer(three.world, i)->retention.leased.n, 1);
    world_node_boot(three.world, SERVER);
    world_run_for(three.world, PATIENCE_MS + LEASE_MARGIN_MS + COLLECTED_MS);
    assert_int_equal(world_peer(three.world, 0)->retention.leased.n, 1);
    assert_string_equal(ask_voters(&three, GOSSIP_PEER_FREE_HISTORY, "").holders.leased.path, "/model");
    expect_readable(&three, &open);
    finish(&three);
}

static void a_lease_does_not_run_out_while_the_voters_are_paused(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = begin_expiring(&three, 6);
    world_run_for(three.world, COLLECTED_MS);
    world_node_crash(three.world, SERVER, true);
    for (size_t i = 0; i < VOTERS; i++)
        world_node_pause(three.world, i, 2 * PATIENCE_MS);
    world_run_for(three.world, 2 * PATIENCE_MS + COLLECTED_MS);
    world_node_boot(three.world, SERVER);
    world_run_for(three.world, 10000);
    expect_readable(&three, &open);
    finish(&three);
}

/* Three voters keep an expired file for the server, which is down. */
static struct replica_content_id prepare_change(struct test_three *three)
{
    struct world_options options = options_of(7, test_forget_soon);
    options.candidates = NODES;
    test_three_begin(three, &options);
    const struct test_roles roles = test_roles_of(three, NODES);
    if (roles.voters[0] >= VOTERS || roles.voters[1] >= VOTERS || roles.voters[2] >= VOTERS) {
        test_change_ask(three, WRITER, (const size_t[]){0, 1, 2}, VOTERS);
        test_change_await(three, WRITER, 2, GOSSIP_PHASE_FINAL);
    }
    const struct replica_content_id open = open_replaced(three, "model", 1);
    world_run_for(three->world, COLLECTED_MS);
    world_node_crash(three->world, SERVER, true);
    return open;
}

/* The new voter has the data as soon as the change is complete. */
static void a_lease_survives_the_replacement_of_all_voters(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = prepare_change(&three);
    const uint64_t epoch = test_configuration(&three, WRITER)->epoch;
    test_change_ask(&three, WRITER, (const size_t[]){SPARE}, 1);
    test_change_await(&three, WRITER, epoch + 1, GOSSIP_PHASE_FINAL);
    assert_true(has(&three, SPARE, &open));
    world_run_for(three.world, COLLECTED_MS);
    world_node_boot(three.world, SERVER);
    world_run_for(three.world, PATIENCE_MS + LEASE_MARGIN_MS + COLLECTED_MS);
    assert_int_equal(copies(&three, &open), 0);
    expect_expired(&three, SPARE, &open);
    assert_string_equal(ask_voters(&three, GOSSIP_PEER_FREE_HISTORY, "").holders.leased.path, "/model");
    expect_readable(&three, &open);
    finish(&three);
}

/* Only voter 0 is heard. */
static int drop_handovers(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)to;
    return from != 0 && module == GOSSIP_MODULE_REPLICATION && type == MESSAGE_HANDOVER;
}

static int drop_transfers(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)to, (void)type;
    return from == SPARE && module == GOSSIP_MODULE_SWARM;
}

/* The new voter has the volume's current data before the filter is set. */
static void expect_change_to_wait(world_filter_fn filter, uint64_t cut_off_ms)
{
    struct test_three three;
    struct replica_buffer current = {0};
    const struct replica_content_id open = prepare_change(&three);
    const uint64_t epoch = test_configuration(&three, WRITER)->epoch;
    assert_int_equal(world_view_read(three.world, SPARE, &three.views[SPARE], "model", &current), 0);
    replica_buffer_close(&current);
    world_network_set_filter(three.world, filter, NULL);
    test_change_ask(&three, WRITER, (const size_t[]){SPARE}, 1);
    world_run_for(three.world, 40000);
    assert_int_equal(test_configuration(&three, WRITER)->phase, GOSSIP_PHASE_LEARNING);
    world_link_isolate(three.world, SPARE);
    world_run_for(three.world, cut_off_ms);
    world_link_rejoin(three.world, SPARE);
    world_network_set_filter(three.world, NULL, NULL);
    test_change_await(&three, WRITER, epoch + 1, GOSSIP_PHASE_FINAL);
    assert_true(has(&three, SPARE, &open));
    world_node_boot(three.world, SERVER);
    finish(&three);
}

static void a_new_voter_waits_for_the_leases_of_a_majority(void **state)
{
    (void)state;
    expect_change_to_wait(drop_handovers, 0);
}

static void a_new_voter_waits_for_leased_data_that_a_live_voter_has(void **state)
{
    (void)state;
    expect_change_to_wait(drop_transfers, 0);
}

/* The new voter takes all the others for dead meanwhile. */
static void a_new_voter_that_was_cut_off_still_fetches_leased_data(void **state)
{
    (void)state;
    expect_change_to_wait(drop_transfers, 120000);
}

/* Each voter in turn loses its copy. */
static void a_voter_repairs_an_expired_open_file(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = begin_expiring(&three, 12);
    world_run_for(three.world, COLLECTED_MS);
    for (size_t i = 0; i < VOTERS; i++) {
        expect_expired(&three, i, &open);
        world_disk_damage_content(three.world, i, &open);
        world_run_for(three.world, 3000);
        assert_true(has(&three, i, &open));
    }
    expect_readable(&three, &open);
    finish(&three);
}

/* The spare node becomes a voter while only a voter that never returns has the data. */
static struct replica_content_id lose_leased_data(struct test_three *three)
{
    const struct replica_content_id open = prepare_change(three);
    const uint64_t epoch = test_configuration(three, WRITER)->epoch;
    world_node_crash(three->world, 2, true);
    for (size_t i = 0; i < 2; i++) {
        (void)world_disk_damage(three->world, i, WORLD_DAMAGE_FLIP,
                                0); /* The oracles then expect a loss there. */
        world_disk_damage_content(three->world, i, &open);
    }
    test_change_ask(three, WRITER, (const size_t[]){0, 1, SPARE}, VOTERS);
    test_change_await(three, WRITER, epoch + 1, GOSSIP_PHASE_FINAL);
    return open;
}

static void a_new_voter_gives_up_leased_data_that_no_live_voter_has(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = lose_leased_data(&three);
    assert_false(has(&three, SPARE, &open));
    test_three_end(&three);
}

/* Each renewal makes the voter fetch the data again, and the answer must not change meanwhile. */
static void a_holder_learns_that_its_voters_cannot_get_the_data(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = lose_leased_data(&three);
    const uint64_t epoch = test_configuration(&three, WRITER)->epoch;

    test_change_ask(&three, WRITER, (const size_t[]){SPARE}, 1);
    test_change_await(&three, WRITER, epoch + 1, GOSSIP_PHASE_FINAL);
    world_node_boot(three.world, SERVER);
    world_run_for(three.world, LEASE_RENEW_MS + LEASED_MS);

    for (unsigned second = 0; second < 3 * LEASE_RENEW_MS / 1000; second++) {
        assert_int_equal(gossip_open_files_state(world_peer(three.world, SERVER), &three.volume, &open),
                         GOSSIP_OPEN_REFUSED);
        world_run_for(three.world, 1000);
    }
    test_three_end(&three);
}

/* Each change of the lease makes the new voter fetch again, and there are more files than it fetches at a time. */
static void lost_files_in_a_changing_lease_do_not_delay_a_new_voter(void **state)
{
    struct replica_content_id lost[40];
    struct test_three three;
    (void)state;
    const struct replica_content_id intact = prepare_change(&three);
    const uint64_t epoch = test_configuration(&three, WRITER)->epoch;

    world_node_boot(three.world, SERVER);
    for (unsigned i = 0; i < 40; i++)
        lost[i] = open_replaced(&three, "model", 100 + i);
    world_run_for(three.world, COLLECTED_MS);
    world_node_crash(three.world, 2, true);
    for (size_t voter = 0; voter < 2; voter++) {
        (void)world_disk_damage(three.world, voter, WORLD_DAMAGE_FLIP, 0);
        for (size_t i = 0; i < 40; i++)
            world_disk_damage_content(three.world, voter, &lost[i]);
    }

    test_change_ask(&three, WRITER, (const size_t[]){0, 1, SPARE}, VOTERS);
    for (unsigned round = 0; round < 20; round++) {
        world_open_close(three.world, SERVER, &intact);
        world_run_for(three.world, LEASED_MS);
        world_open_file(three.world, SERVER, &three.volume, &intact);
        world_run_for(three.world, LEASED_MS);
    }
    assert_int_equal(test_configuration(&three, WRITER)->epoch, epoch + 1);
    assert_int_equal(test_configuration(&three, WRITER)->phase, GOSSIP_PHASE_FINAL);
    test_three_end(&three);
}

static void limit_voters(void *context, size_t node, struct gossip_peer_options *options)
{
    test_forget_soon(context, node, options);
    options->contents_limit = node < VOTERS ? 5 * SIZE / 2 : 0;
}

static void a_refusal_names_the_lease_and_an_operator_breaks_it(void **state)
{
    const struct world_options options = options_of(8, limit_voters);
    struct test_three three;
    struct replica_id volume;
    char name[GOSSIP_NAME_MAX + 1], advice[2 * GOSSIP_NAME_MAX];
    (void)state;
    test_three_begin(&three, &options);
    for (size_t i = 0; i < VOTERS; i++)
        world_disk_set_cache_size(three.world, i, 5 * SIZE / 2);
    const struct replica_content_id open = open_replaced(&three, "model", 1),
                                    next = write_file(&three, "next", 2);
    world_run_for(three.world, COLLECTED_MS);
    struct world_call *commit = world_view_commit_start(three.world, WRITER, &three.views[WRITER]);
    assert_int_equal(world_call_wait(three.world, commit), REPLICA_E_NOSPACE);
    struct gossip_peer *server = world_peer(three.world, SERVER);
    const struct replica_buffer *reason = world_call_answer(commit);
    gossip_member_name(server->member, &server->self, name);
    snprintf(advice, sizeof advice, "/model in volume models on node %s", name);
    assert_non_null(memmem(reason->data, reason->size, advice, strlen(advice)));

    assert_int_equal(ask_voters(&three, GOSSIP_PEER_BREAK_LEASES, "nobody").bytes, 0);
    assert_int_equal(ask_voters(&three, GOSSIP_PEER_BREAK_LEASES, name).bytes, 1);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    world_run_for(three.world, LEASED_MS);
    assert_int_equal(gossip_open_files_state(server, &three.volume, &open), GOSSIP_OPEN_BROKEN);
    assert_true(gossip_open_files_take_broken(gossip_open_files_of(server), &volume));
    assert_false(gossip_open_files_take_broken(gossip_open_files_of(server), &volume));
    assert_int_equal(copies(&three, &open), 0);

    world_open_file(three.world, SERVER, &three.volume, &next);
    world_run_for(three.world, LEASED_MS);
    assert_true(world_open_is_leased(three.world, SERVER, &three.volume, &next));
    finish(&three);
}

static int drop_grants(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)from, (void)to;
    return module == GOSSIP_MODULE_REPLICATION && type == MESSAGE_LEASED;
}

/* The first notices are lost, and the next renewal is most of a minute away. */
static void the_holder_of_a_broken_lease_is_told_before_it_renews(void **state)
{
    const struct world_options options = options_of(8, NULL);
    struct test_three three;
    struct replica_id volume;
    char name[GOSSIP_NAME_MAX + 1];
    (void)state;
    test_three_begin(&three, &options);
    (void)open_replaced(&three, "model", 1);
    struct gossip_peer *server = world_peer(three.world, SERVER);
    gossip_member_name(server->member, &server->self, name);
    world_network_set_filter(three.world, drop_grants, NULL);
    assert_int_equal(ask_voters(&three, GOSSIP_PEER_BREAK_LEASES, name).bytes, 1);
    world_run_for(three.world, 2500);
    assert_false(gossip_open_files_take_broken(gossip_open_files_of(server), &volume));
    world_network_set_filter(three.world, NULL, NULL);
    world_run_for(three.world, 2500);
    assert_true(gossip_open_files_take_broken(gossip_open_files_of(server), &volume));
    world_run_for(three.world, 2 * LEASE_RENEW_MS);
    assert_false(gossip_open_files_take_broken(gossip_open_files_of(server), &volume));
    finish(&three);
}

/* Both versions have expired, so the purge knows only the path. */
static void a_purge_takes_its_own_open_file_and_no_other(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id spared = begin_expiring(&three, 9);
    assert_int_equal(world_cluster_enable_features(three.world, 0, "models"), 0);
    const struct replica_content_id secret = open_replaced(&three, WORLD_SECRET, 2);
    world_run_for(three.world, COLLECTED_MS);
    expect_expired(&three, 0, &secret);
    assert_int_equal(copies(&three, &secret), VOTERS);
    assert_int_equal(
        world_call_wait(three.world, world_purge_start(three.world, 0, &three.views[0], WORLD_SECRET)), 0);
    world_run_for(three.world, 30000);
    assert_int_equal(copies(&three, &secret), 0);
    world_run_for(three.world, LEASE_RENEW_MS);
    assert_int_equal(gossip_open_files_state(world_peer(three.world, SERVER), &three.volume, &secret),
                     GOSSIP_OPEN_REFUSED);
    assert_int_equal(world_open_read(three.world, SERVER, &three.volume, &secret), REPLICA_E_ABSENT);
    expect_readable(&three, &spared);
    finish(&three);
}

/* Returns whether voter 0 has made a new lease. */
static bool say_list(struct test_three *three, const struct gossip_principal *from,
                     const struct lease_list *list)
{
    struct replica_buffer payload = {0};
    REPLICA_ENCODE(&payload, leased_wire_list, list);
    const size_t before = world_peer(three->world, 0)->retention.leased.n;
    (void)world_say(three->world, 0, from, GOSSIP_MODULE_REPLICATION, MESSAGE_LEASE, &payload, NULL);
    replica_buffer_close(&payload);
    return world_peer(three->world, 0)->retention.leased.n > before;
}

/* A lease makes the voter serve the data to the readers of the lease's volume. */
static void a_scoped_node_leases_only_what_it_may_read_and_not_without_bounds(void **state)
{
    struct gossip_principal tenant = {
        .store = {{7}}, .role = GOSSIP_ROLE_CACHE, .volumes_n = 1, .tenant = {{8}}};
    struct lease_list list = {.id = 1, .version = 1, .term_ms = LEASE_MARGIN_MS, .n = 1};
    struct test_three three;
    struct replica_id own;
    struct replica_hash hash;
    (void)state;
    replica_merkle_hash_bytes("own", 3, &hash);
    memcpy(tenant.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    test_three_default(&three, 10, NODES);
    assert_int_equal(world_cluster_create(three.world, 0, "own", &own), 0);
    list.contents[0] = publish(&three, "model", 1);
    world_run_for(three.world, 1000);
    list.volume = three.volume;
    assert_false(say_list(&three, &tenant, &list));
    list.volume = own;
    assert_true(say_list(&three, &tenant, &list));
    assert_int_equal(world_peer(three.world, 0)->retention.leased.files.n, 0);
    for (list.id = 2; list.id <= HOLDER_LEASES_MAX; list.id++)
        assert_true(say_list(&three, &tenant, &list));
    assert_false(say_list(&three, &tenant, &list));
    finish(&three);
}

static void limit_server(void *context, size_t node, struct gossip_peer_options *options)
{
    test_forget_soon(context, node, options);
    options->contents_limit = node == SERVER ? 4 * REPLICA_CHUNK_SIZE : 0;
}

static void an_expired_file_is_read_through_a_smaller_cache(void **state)
{
    const struct world_options options = options_of(11, limit_server);
    struct test_bucket test;
    (void)state;
    test_three_begin(&test.three, &options);
    world_disk_set_cache_size(test.three.world, SERVER, 4 * REPLICA_CHUNK_SIZE);
    const struct replica_content_id open =
        test_bucket_publish(&test, WRITER, "model", 8 * REPLICA_CHUNK_SIZE, 1);
    world_open_file(test.three.world, SERVER, &test.three.volume, &open);
    world_run_for(test.three.world, LEASED_MS);
    (void)publish(&test.three, "model", 2);
    world_run_for(test.three.world, COLLECTED_MS);
    expect_expired(&test.three, SERVER, &open);
    expect_readable(&test.three, &open);
    finish(&test.three);
}

static enum gossip_open_state state_of(const struct test_three *three,
                                       const struct replica_content_id *content)
{
    return gossip_open_files_state(world_peer(three->world, SERVER), &three->volume, content);
}

static void damage_on_voters(struct test_three *three, const struct replica_content_id *content)
{
    for (size_t i = 0; i < VOTERS; i++) {
        (void)world_disk_damage(three->world, i, WORLD_DAMAGE_FLIP, 0); /* The oracles then expect a loss. */
        world_disk_damage_content(three->world, i, content);
    }
}

/* The voters had the data when they first confirmed the lease. The server then reads more than its cache holds. */
static void a_holder_keeps_the_last_copy_of_a_file_that_its_voters_have_lost(void **state)
{
    const struct world_options options = options_of(11, limit_server);
    struct replica_contents_reader *program;
    struct test_bucket test;
    (void)state;
    test_three_begin(&test.three, &options);
    struct world *world = test.three.world;
    world_disk_set_cache_size(world, SERVER, 4 * REPLICA_CHUNK_SIZE);
    const struct replica_content_id open = open_replaced(&test.three, "model", 1);
    expect_readable(&test.three, &open);
    assert_int_equal(replica_contents_reader_open(world_peer(world, SERVER)->contents, &open, &program), 0);
    world_run_for(world, COLLECTED_MS);
    expect_expired(&test.three, SERVER, &open);

    damage_on_voters(&test.three, &open);
    world_run_for(world, LEASE_RENEW_MS + LEASED_MS);
    assert_int_equal(copies(&test.three, &open), 0);

    const struct replica_content_id large =
        test_bucket_publish(&test, WRITER, "large", 8 * REPLICA_CHUNK_SIZE, 1);
    reload_views(&test.three);
    assert_int_equal(world_open_read(world, SERVER, &test.three.volume, &large), 0);
    assert_true(has(&test.three, SERVER, &open));

    world_run_for(world, LEASE_RENEW_MS);
    assert_int_equal(state_of(&test.three, &open), GOSSIP_OPEN_REFUSED);
    replica_contents_reader_close(&program);
    test_three_end(&test.three);
}

static int drop_grants_of_voter_0(void *context, size_t from, size_t to, enum gossip_module module,
                                  uint8_t type)
{
    return from == 0 && drop_grants(context, from, to, module, type);
}

/* Voter 0 counts as alive, but no longer answers, as after a failure of its disk. */
static void a_silent_voter_does_not_prolong_a_confirmation(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = begin_expiring(&three, 16);
    world_run_for(three.world, COLLECTED_MS);
    damage_on_voters(&three, &open);
    world_network_set_filter(three.world, drop_grants_of_voter_0, NULL);
    world_run_for(three.world, LEASE_RENEW_MS + 2 * LEASED_MS);
    assert_int_not_equal(state_of(&three, &open), GOSSIP_OPEN_LEASED);
    test_three_end(&three);
}

/* A restarted voter has forgotten that its fetch failed. Until the next one fails, it neither confirms nor refuses. */
static void restarted_voters_do_not_confirm_lost_data(void **state)
{
    struct test_three three;
    (void)state;
    const struct replica_content_id open = begin_expiring(&three, 15);
    world_run_for(three.world, COLLECTED_MS);
    damage_on_voters(&three, &open);
    world_run_for(three.world, LEASED_MS);

    for (size_t i = 0; i < NODES; i++)
        world_node_crash(three.world, i, false);
    for (size_t i = 0; i < NODES; i++)
        world_node_boot(three.world, i);
    for (unsigned second = 0; second < 9 /* A fetch gets ten. */; second++) {
        world_run_for(three.world, 1000);
        assert_int_equal(state_of(&three, &open), GOSSIP_OPEN_UNLEASED);
    }
    world_run_for(three.world, LEASE_RENEW_MS);
    assert_int_equal(state_of(&three, &open), GOSSIP_OPEN_REFUSED);
    test_three_end(&three);
}

static void configure_bucket(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    test_forget_soon(context, node, options);
}

/* The writer has uploaded the file itself, so no voter has a copy. */
static void the_bucket_keeps_an_open_file_until_it_is_closed(void **state)
{
    const struct world_options options = options_of(12, configure_bucket);
    struct test_bucket test;
    (void)state;
    test_bucket_begin(&test, &options);
    const struct replica_content_id open = open_replaced(&test.three, "model", 1);
    world_run_for(test.three.world, COLLECTED_MS);
    expect_expired(&test.three, 0, &open);
    assert_int_equal(copies(&test.three, &open), 0);
    assert_in_range(world_bucket_bytes(test.bucket, TEST_BUCKET_DATA), 2 * SIZE, 3 * SIZE - 1);
    expect_readable(&test.three, &open);
    world_open_close(test.three.world, SERVER, NULL);
    world_run_for(test.three.world, COLLECTED_MS);
    assert_in_range(world_bucket_bytes(test.bucket, TEST_BUCKET_DATA), SIZE, 2 * SIZE - 1);
    test_sound(test.three.world);
    test_bucket_end(&test);
}

static void repair_bucket(struct test_three *three)
{
    struct gossip_bucket_check check = {.id = {{1}}, .repairs = true, .path = {"", 0}};
    const struct gossip_bucket_request bucket = {.kind = GOSSIP_BUCKET_CHECK, .check = &check};
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_BUCKET, .volume = three->volume, .bucket = &bucket};

    for (struct gossip_bucket_check_page page = {.is_last = false}; !page.is_last; check.page++) {
        struct world_call *call = world_call_request(three->world, 0, &request);
        struct replica_pack_reader reader;
        assert_int_equal(world_call_wait(three->world, call), 0);
        replica_pack_reader_init(&reader, world_call_answer(call)->data, world_call_answer(call)->size);
        assert_int_equal(gossip_bucket_check_read_page(&reader, &page), 0);
    }
}

/* No voter has a copy, so only the catalog tells them of the loss. */
static void voters_stop_confirming_a_file_that_the_bucket_has_lost(void **state)
{
    const struct world_options options = options_of(12, configure_bucket);
    char path[WORLD_BUCKET_PATH_SIZE];
    struct test_bucket test;
    (void)state;
    test_bucket_begin(&test, &options);
    const struct replica_content_id open = publish(&test.three, "model", 1);
    snprintf(path, sizeof path, "%s", world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path);
    world_open_file(test.three.world, SERVER, &test.three.volume, &open);
    world_run_for(test.three.world, LEASED_MS);
    (void)publish(&test.three, "model", 2);
    world_run_for(test.three.world, 2 * COLLECTED_MS);
    assert_int_equal(state_of(&test.three, &open), GOSSIP_OPEN_LEASED);

    assert_true(world_bucket_remove(test.bucket, path));
    repair_bucket(&test.three);
    world_run_for(test.three.world, 2 * (LEASE_RENEW_MS + LEASED_MS));
    assert_int_equal(state_of(&test.three, &open), GOSSIP_OPEN_REFUSED);
    test_three_end(&test.three);
}

/* Node 0 has left a live file to the bucket as a voter. The version expires while that node is joining the voters again, and
 * cannot consult its catalog. */
static void a_joining_voter_does_not_leave_an_expired_file_to_the_bucket_unchecked(void **state)
{
    const struct world_options options = options_of(12, configure_bucket);
    struct test_bucket test;
    bool may_confirm;
    (void)state;
    test_bucket_begin(&test, &options);
    struct world *world = test.three.world;
    const struct gossip_retention *retention = &world_peer(world, 0)->retention;
    const uint64_t epoch = test_configuration(&test.three, WRITER)->epoch;
    const struct replica_content_id open = publish(&test.three, "model", 1);
    world_open_file(world, SERVER, &test.three.volume, &open);
    world_run_for(world, LEASED_MS);

    test_change_ask(&test.three, WRITER, (const size_t[]){1}, 1);
    test_change_await(&test.three, WRITER, epoch + 1, GOSSIP_PHASE_FINAL);
    world_network_set_filter(world, drop_handovers, NULL);
    test_change_ask(&test.three, WRITER, (const size_t[]){0, 1, 2}, VOTERS);
    world_run_for(world, LEASED_MS);
    assert_int_equal(retention_leased_files_lacking(retention, &test.three.volume), 0);

    (void)publish(&test.three, "model", 2);
    world_run_for(world, COLLECTED_MS);
    expect_expired(&test.three, 0, &open);
    const struct leased_file *file = retention_leased_files_find(retention, &test.three.volume, &open);
    assert_non_null(file);
    assert_int_equal(
        retention_leased_files_may_confirm(retention, file, &(struct gossip_update){0}, &may_confirm), 0);
    assert_false(may_confirm);
    assert_true(retention_leased_files_lacking(retention, &test.three.volume) >= SIZE);

    /* The catalog has the file, so the change ends without a fetch. */
    world_network_set_filter(world, NULL, NULL);
    test_change_await(&test.three, WRITER, epoch + 2, GOSSIP_PHASE_FINAL);
    assert_false(has(&test.three, 0, &open));
    expect_readable(&test.three, &open);
    test_bucket_end(&test);
}

static void a_purge_wipes_an_open_file_from_the_bucket(void **state)
{
    const struct world_options options = options_of(13, configure_bucket);
    struct test_bucket test;
    (void)state;
    test_bucket_begin(&test, &options);
    (void)open_replaced(&test.three, WORLD_SECRET, 1);
    world_run_for(test.three.world, COLLECTED_MS);
    test_fill(bytes, sizeof bytes, 1);
    assert_true(world_purge_finds_in_bucket(test.bucket, TEST_BUCKET, bytes));
    assert_int_equal(world_call_wait(test.three.world, world_purge_start(test.three.world, 0,
                                                                         &test.three.views[0], WORLD_SECRET)),
                     0);
    world_run_for(test.three.world, 2 * LEASE_RENEW_MS);
    assert_true(gossip_peer_bucket_is_wiped(world_peer(test.three.world, 0), &test.three.volume,
                                            &(const char *){NULL}));
    assert_false(world_purge_finds_in_bucket(test.bucket, TEST_BUCKET, bytes));
    test_sound(test.three.world);
    test_bucket_end(&test);
}

/* The new voter needs no copy, but its collector must spare the object. */
static void a_new_voter_keeps_an_open_file_in_the_bucket(void **state)
{
    struct world_options options = options_of(14, configure_bucket);
    struct test_bucket test;
    (void)state;
    options.candidates = NODES;
    test_bucket_begin(&test, &options);
    const struct replica_content_id open = open_replaced(&test.three, "model", 1);
    world_run_for(test.three.world, COLLECTED_MS);
    const struct test_roles roles = test_roles_of(&test.three, NODES);
    size_t next = roles.others[0];
    for (size_t i = 1; next == SERVER || next == WRITER; i++) /* These have or get a copy. */
        next = roles.others[i];
    const uint64_t epoch = test_configuration(&test.three, WRITER)->epoch;
    test_change_ask(&test.three, WRITER, &next, 1);
    test_change_await(&test.three, WRITER, epoch + 1, GOSSIP_PHASE_FINAL);
    world_run_for(test.three.world, PATIENCE_MS + LEASE_MARGIN_MS + COLLECTED_MS);
    assert_false(has(&test.three, next, &open));
    expect_readable(&test.three, &open);
    test_bucket_end(&test);
}

struct crowd {
    uint32_t files, volumes;        /* of the greedy program, in volumes that do not exist */
    struct gossip_open_file modest; /* It is open once it has an owner. */
};

static void list_crowd(void *context, gossip_open_file_fn *visit, void *peer_context)
{
    const struct crowd *crowd = context;
    struct gossip_open_file file = {.content.length = SIZE, .owners = {1 /* program */, 9 /* view */}};
    for (uint32_t i = 0; i < crowd->files; i++) {
        const uint32_t volume = 1 + i % crowd->volumes;
        memcpy(file.volume.bytes, &volume, sizeof volume);
        memcpy(file.content.root, &i, sizeof i);
        visit(peer_context, &file);
    }
    if (crowd->modest.owners[GOSSIP_OPEN_PROGRAM] != 0)
        visit(peer_context, &crowd->modest);
}

/* A program opens as many files as the node can lease, or one file in as many volumes. */
static void one_program_leaves_leases_for_the_others(void **state)
{
    struct crowd crowds[] = {{.files = OPENED_LEASES_MAX * LEASE_FILES_MAX, .volumes = 1},
                             {.files = OPENED_LEASES_MAX, .volumes = OPENED_LEASES_MAX}};
    const uint32_t scans_ms = 40000; /* two scans of that many files */
    (void)state;
    for (struct crowd *crowd = crowds; crowd < crowds + 2; crowd++) {
        const struct world_options options = options_of(1, NULL);
        struct test_three three;
        test_three_begin(&three, &options);
        const struct replica_content_id content = publish(&three, "model", 1);
        const struct gossip_peer *peer = world_peer(three.world, SERVER);
        gossip_open_files_set_lister(gossip_open_files_of(peer), list_crowd, crowd);
        world_run_for(three.world, scans_ms);
        crowd->modest =
            (struct gossip_open_file){.volume = three.volume, .content = content, .owners = {2, 9}};
        world_run_for(three.world, scans_ms);
        assert_int_equal(gossip_open_files_state(peer, &three.volume, &content), GOSSIP_OPEN_LEASED);
        assert_int_equal(gossip_open_files_excess(peer), crowd->files / 4);
        test_three_end(&three);
    }
}

static void a_voter_that_skips_its_scan_for_damage_says_so(void **state)
{
    struct gossip_update update;
    struct test_three three;
    (void)state;
    test_three_default(&three, 1 /* seed */, 3 /* nodes */);
    struct history_job jobs[HISTORY_JOBS_MAX] = {
        {.state = JOB_RUNNING, .volume = three.volume, .asker = world_peer(three.world, 1)->table.self}};
    struct gossip_retention retention = world_peer(three.world, 0)->retention;
    retention.history.jobs = jobs;
    gossip_update_init(&update);
    update.reads = GOSSIP_STEP_READS_MAX;
    retention_history_freed(&retention, 0, &(struct gossip_space_holders){0}, &update);
    assert_int_equal(update.sends_n, 1);
    assert_memory_equal(update.bytes.data + update.bytes.size - 2, "\x90\xc3" /* no contents, has_more */, 2);
    gossip_update_close(&update);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_open_file_outlives_its_version_until_it_is_closed),
        cmocka_unit_test(one_program_leaves_leases_for_the_others),
        cmocka_unit_test(brief_opens_cost_no_message_and_long_ones_few),
        cmocka_unit_test(freeing_history_spares_a_file_that_has_just_been_opened),
        cmocka_unit_test(a_lease_outlasts_the_patience_of_a_dead_node_and_then_ends),
        cmocka_unit_test(a_lease_survives_the_restart_of_all_nodes),
        cmocka_unit_test(a_lease_does_not_run_out_while_the_voters_are_paused),
        cmocka_unit_test(a_lease_survives_the_replacement_of_all_voters),
        cmocka_unit_test(a_refusal_names_the_lease_and_an_operator_breaks_it),
        cmocka_unit_test(the_holder_of_a_broken_lease_is_told_before_it_renews),
        cmocka_unit_test(a_purge_takes_its_own_open_file_and_no_other),
        cmocka_unit_test(a_scoped_node_leases_only_what_it_may_read_and_not_without_bounds),
        cmocka_unit_test(an_expired_file_is_read_through_a_smaller_cache),
        cmocka_unit_test(the_bucket_keeps_an_open_file_until_it_is_closed),
        cmocka_unit_test(a_purge_wipes_an_open_file_from_the_bucket),
        cmocka_unit_test(a_new_voter_keeps_an_open_file_in_the_bucket),
        cmocka_unit_test(a_new_voter_waits_for_the_leases_of_a_majority),
        cmocka_unit_test(a_new_voter_waits_for_leased_data_that_a_live_voter_has),
        cmocka_unit_test(a_new_voter_that_was_cut_off_still_fetches_leased_data),
        cmocka_unit_test(a_voter_repairs_an_expired_open_file),
        cmocka_unit_test(a_new_voter_gives_up_leased_data_that_no_live_voter_has),
        cmocka_unit_test(a_holder_learns_that_its_voters_cannot_get_the_data),
        cmocka_unit_test(a_holder_keeps_the_last_copy_of_a_file_that_its_voters_have_lost),
        cmocka_unit_test(a_silent_voter_does_not_prolong_a_confirmation),
        cmocka_unit_test(restarted_voters_do_not_confirm_lost_data),
        cmocka_unit_test(voters_stop_confirming_a_file_that_the_bucket_has_lost),
        cmocka_unit_test(a_joining_voter_does_not_leave_an_expired_file_to_the_bucket_unchecked),
        cmocka_unit_test(lost_files_in_a_changing_lease_do_not_delay_a_new_voter),
        cmocka_unit_test(a_voter_that_skips_its_scan_for_damage_says_so),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
