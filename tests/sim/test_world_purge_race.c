/* Commits that race with a purge: one run of the purge has to be enough. */
#include "change_support.h"
#include "tag_support.h"

#include "gossip/purge.h"
#include "peer/peer.h"
#include "replica/purge.h"
#include "replica/tree.h"
#include "sim/condition.h"
#include "sim/marks.h"
#include "sim/purge.h"
#include "sim/tag.h"
#include "volume/quorum/writer/quorum_writer.h"

#define ROOMY   120000
#define PASS_MS 15000 /* A pass waits 10 s for garbage. */

enum { VOTERS = 3, WRITER = VOTERS, OTHER_WRITER, NODES };
enum { INLINE_SIZE = 100, CONTENT_SIZE = 100000 };

struct race {
    struct test_three three;
    struct world *world;
    uint8_t secret[CONTENT_SIZE];
    size_t size;
    bool drops_mints, drops_prepares, hides_purge, delays_purge;
};

static int filter(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const struct race *race = context;
    const bool is_quorum = module == GOSSIP_MODULE_QUORUM;
    const bool leads_to_mint = type == QUORUM_MINT || type == QUORUM_SEQUENCE || type == QUORUM_DEPOSE;
    return (race->drops_mints && from == WRITER && is_quorum && leads_to_mint) ||
           (race->drops_prepares && from == OTHER_WRITER && is_quorum && type == QUORUM_PREPARE) ||
           (race->delays_purge && from == 0 && is_quorum && type == QUORUM_PREPARE) ||
           (race->hides_purge && from == 0 && to != 0 &&
            (module == GOSSIP_MODULE_REPLICATION || (is_quorum && type != QUORUM_PREPARE)));
}

/* All views show the secret. */
static void begin(struct race *race, uint64_t seed, size_t size)
{
    struct test_three *three = &race->three;
    *race = (struct race){.size = size};
    test_three_default(three, seed, NODES);
    race->world = three->world;
    assert_int_equal(world_cluster_enable_features(race->world, 0, "models"), 0);
    test_fill(race->secret, size, size);
    test_publish(three, 0, "other", "text");
    assert_int_equal(world_edit_put(race->world, 0, &three->views[0], WORLD_SECRET, race->secret, size), 0);
    assert_int_equal(world_view_commit(race->world, 0, &three->views[0]), 0);
    for (size_t node = 0; node < NODES; node++)
        assert_int_equal(world_view_reload(race->world, node, &three->views[node]), 0);
    world_network_set_filter(race->world, filter, race);
}

static void end(struct race *race)
{
    struct gossip_survey *survey;
    test_converge(race->world, ROOMY);
    for (size_t node = 0; node < NODES; node++)
        assert_false(world_purge_finds(race->world, node, race->secret, race->size));
    assert_true(world_purge_survey(race->world, 0, &race->three.volume, &survey)->is_confirmed);
    gossip_survey_destroy(&survey);
    test_three_end(&race->three);
}

static struct world_purge *start_purge(struct race *race)
{
    return world_purge_command_start(race->world, 0, &race->three.views[0], WORLD_SECRET);
}

static void purge(struct race *race)
{
    assert_true(world_purge_command_wait(race->world, start_purge(race)));
}

static struct world_call *start_tag(struct race *race, size_t node)
{
    return world_tag_start(race->world, node, &race->three.views[node], "t", REPLICA_TAG_MOVE, 1);
}

static const struct replica_view_info *writers_view(const struct race *race)
{
    return replica_view_info(world_view_find(race->world, WRITER, &race->three.views[WRITER]));
}

static void rename_secret(struct race *race)
{
    struct world_call *call =
        world_edit_rename_start(race->world, WRITER, &race->three.views[WRITER], WORLD_SECRET, "moved");
    assert_int_equal(world_call_wait(race->world, call), 0);
}

/* An early tag is purged in a further round, and a late one has to be built again. */
static void a_tag_begins_at_any_moment_of_the_purge(void **state)
{
    uint64_t repeated = 0, refused = 0;
    (void)state;
    for (uint64_t delay_ms = 0; delay_ms < 80; delay_ms += 10) {
        struct race race;
        begin(&race, 1 + delay_ms, delay_ms % 20 == 0 ? INLINE_SIZE : CONTENT_SIZE);
        struct world_purge *command = start_purge(&race);
        world_run_for(race.world, delay_ms);
        refused += world_call_wait(race.world, start_tag(&race, WRITER)) == REPLICA_E_STALE;
        assert_true(world_purge_command_wait(race.world, command));
        repeated += world_marked(race.world, WORLD_MARK_PURGE_REPEATED);
        end(&race);
    }
    assert_true(repeated > 0);
    assert_true(refused > 0);
}

static void a_list_from_before_the_purge_is_refused(void **state)
{
    struct test_tagging tagging;
    struct race race;
    (void)state;
    begin(&race, 1, INLINE_SIZE);
    test_tag_prepare(&race.three, WRITER, REPLICA_TAG_MOVE, &tagging);
    purge(&race);
    world_run_for(race.world, PASS_MS);
    assert_int_equal(test_tag_commit(&race.three, WRITER, &tagging), REPLICA_E_STALE);
    /* This view still has its old snapshot, but the pass has erased the file there. */
    assert_int_equal(world_call_wait(race.world, start_tag(&race, WRITER)), 0);
    end(&race);
}

static void a_list_in_flight_ends_when_its_writer_learns_of_the_purge(void **state)
{
    struct race race;
    (void)state;
    begin(&race, 2, INLINE_SIZE);
    race.drops_prepares = true;
    struct world_call *tag = start_tag(&race, OTHER_WRITER);
    struct world_purge *command = start_purge(&race);
    world_run_for(race.world, 3000);
    race.drops_prepares = false;
    assert_int_equal(world_call_wait(race.world, tag), REPLICA_E_STALE);
    assert_true(world_purge_command_wait(race.world, command));
    end(&race);
}

/* The writer restarts a second time after it has learned of the purge, and before the voters can refuse its commit. */
static void the_stamped_commit_of_a_returning_writer_expires(void **state)
{
    (void)state;
    for (int is_tag = 0; is_tag < 2; is_tag++) {
        struct race race;
        begin(&race, 3, INLINE_SIZE);
        race.drops_mints = true;
        if (!is_tag) {
            rename_secret(&race);
            test_put_text(race.world, WRITER, &race.three.views[WRITER], "unrelated", "kept");
        }
        struct world_call *call =
            is_tag ? start_tag(&race, WRITER)
                   : world_view_commit_start(race.world, WRITER, &race.three.views[WRITER]);
        assert_int_equal(world_call_wait(race.world, call), REPLICA_E_INDETERMINATE);
        world_node_crash(race.world, WRITER, true);
        purge(&race);
        for (int life = 0; life < 2; life++) {
            world_node_boot(race.world, WRITER);
            world_run_for(race.world, PASS_MS);
            assert_int_equal(writers_view(&race)->commit, REPLICA_COMMIT_STAMPED);
            assert_false(world_purge_finds(race.world, 1, race.secret, race.size));
            world_node_crash(race.world, WRITER, true);
        }
        race.drops_mints = false;
        world_node_boot(race.world, WRITER);
        world_run_for(race.world, 18000 /* less than the grace for a commit whose data is lost */);
        assert_int_equal(writers_view(&race)->commit, REPLICA_COMMIT_NONE);
        assert_int_equal(world_view_commit(race.world, WRITER, &race.three.views[WRITER]), 0);
        if (!is_tag)
            test_see(&race.three, 1, "unrelated", "kept");
        end(&race);
    }
}

/* No voter gets ready for the overtaken commit, and only a sequencer can end it. */
static void an_overtaken_conditional_commit_replaces_a_dead_sequencer(void **state)
{
    struct race race;

    (void)state;
    begin(&race, 3, INLINE_SIZE);
    race.drops_mints = true;
    rename_secret(&race);
    struct world_call *call = world_condition_commit_start(race.world, WRITER, &race.three.views[WRITER],
                                                           REPLICA_CONDITION_ORDERED);
    assert_int_equal(world_call_wait(race.world, call), REPLICA_E_INDETERMINATE);
    world_node_crash(race.world, WRITER, true);
    purge(&race);

    const size_t sequencer = test_sequencer(&race.three);
    world_run_for(race.world, PASS_MS);
    world_node_crash(race.world, sequencer, true);
    race.drops_mints = false;
    world_node_boot(race.world, WRITER);
    world_run_for(race.world, 60000);
    assert_int_equal(writers_view(&race)->commit, REPLICA_COMMIT_NONE);

    world_node_boot(race.world, sequencer);
    end(&race);
}

/* That holds even while a voter is away, so that nothing could expire. */
static void a_stamped_commit_without_purged_data_survives(void **state)
{
    struct race race;
    (void)state;
    begin(&race, 4, CONTENT_SIZE);
    race.drops_mints = true;
    test_put_text(race.world, WRITER, &race.three.views[WRITER], "unrelated", "published");
    assert_int_equal(world_view_commit(race.world, WRITER, &race.three.views[WRITER]),
                     REPLICA_E_INDETERMINATE);
    world_node_crash(race.world, WRITER, true);
    purge(&race);
    race.drops_mints = false;
    world_node_crash(race.world, 2, true);
    world_node_boot(race.world, WRITER);
    world_run_for(race.world, PASS_MS);
    test_see(&race.three, 1, "unrelated", "published");
    end(&race);
}

static void a_rename_in_a_group_commit_that_fails_is_discarded(void **state)
{
    struct world_call *calls[2];
    struct race race;
    (void)state;
    begin(&race, 5, CONTENT_SIZE);
    race.drops_prepares = true;
    rename_secret(&race);
    test_put_text(race.world, OTHER_WRITER, &race.three.views[OTHER_WRITER], "shard", "1");
    for (uint32_t rank = 0; rank < 2; rank++)
        calls[rank] = world_view_group_commit_start(
            race.world, WRITER + rank, &race.three.views[WRITER + rank],
            &(struct gossip_group_call){.name = "g", .size = 2, .rank = rank}, 0);
    world_run_for(race.world, 3000);
    assert_int_equal(writers_view(&race)->commit, REPLICA_COMMIT_JOINED);
    struct world_purge *command = start_purge(&race);
    world_run_for(race.world, 3000);
    world_node_crash(race.world, OTHER_WRITER, true);
    assert_true(world_purge_command_wait(race.world, command));
    assert_int_not_equal(world_call_wait(race.world, calls[0]), 0);
    end(&race);
}

static struct world_call *start_copy(struct race *race, const struct replica_id *target)
{
    const struct replica_tree_copy_options options = {
        .source.view = world_view_find(race->world, WRITER, &race->three.views[WRITER]),
        .target.view = world_view_find(race->world, WRITER, target)};
    struct replica_op_list ops = {.origin = race->three.volume};
    struct replica_tree_copy *copy;
    assert_int_equal(replica_tree_copy_new(&options, &ops, &copy), 0);
    assert_int_equal(replica_tree_copy_step(copy, SIZE_MAX), 0);
    replica_tree_copy_destroy(&copy);
    assert_int_equal(replica_op_list_finish(&ops), 0);
    struct world_call *call = world_call_request(
        race->world, WRITER,
        &(struct gossip_peer_request){.kind = GOSSIP_PEER_COMMIT, .view = *target, .ops = &ops});
    replica_op_list_close(&ops);
    return call;
}

/* The purged volume's voters see nothing of that commit. The node's API searches the other volumes after the barrier. */
static void the_barrier_waits_for_a_copy_to_another_volume(void **state)
{
    struct replica_id clone, view;
    struct race race;
    (void)state;
    begin(&race, 6, INLINE_SIZE);
    assert_int_equal(world_cluster_create(race.world, 0, "clone", &clone), 0);
    world_run_for(race.world, 3000);
    assert_int_equal(world_view_open(race.world, WRITER, &clone, &view), 0);
    race.drops_mints = true;
    struct world_call *copy = start_copy(&race, &view);
    world_run_for(race.world, 1000);
    struct world_purge *command = start_purge(&race);
    world_run_for(race.world, 5000);
    assert_int_equal(world_marked(race.world, WORLD_MARK_PURGE_COMPLETED), 0);
    race.drops_mints = false;
    assert_true(world_purge_command_wait(race.world, command));
    assert_int_equal(world_call_code(copy), 0);

    assert_int_equal(world_view_open(race.world, 0, &clone, &view), 0);
    assert_true(
        world_purge_command_wait(race.world, world_purge_command_start(race.world, 0, &view, WORLD_SECRET)));
    end(&race);
}

/* The tag is stamped after the purge, and minted after the voters have scanned their maps. */
static void an_interrupted_purge_reports_a_late_tag(void **state)
{
    struct gossip_survey *survey;
    struct race race;
    (void)state;
    begin(&race, 7, INLINE_SIZE);
    race.hides_purge = race.drops_mints = true;
    struct world_call *first = world_purge_start(race.world, 0, &race.three.views[0], WORLD_SECRET);
    world_run_for(race.world, 500);
    struct world_call *tag = start_tag(&race, WRITER);
    world_run_for(race.world, 500);
    race.hides_purge = false;
    assert_int_equal(world_call_wait(race.world, first), 0);
    world_run_for(race.world, 3000);
    race.drops_mints = false;
    assert_int_equal(world_call_wait(race.world, tag), 0);
    world_run_for(race.world, 2 * PASS_MS);
    assert_true(world_purge_survey(race.world, 0, &race.three.volume, &survey)->counts[GOSSIP_SURVEY_COPIES] >
                0);
    gossip_survey_destroy(&survey);
    assert_int_equal(world_view_reload(race.world, 0, &race.three.views[0]), 0);
    purge(&race);
    end(&race);
}

/* The writer commits another version and renames it. Node 0 has planned its purge before, but commits it afterwards. */
static void write_behind_the_plan(struct race *race)
{
    const struct replica_id *view = &race->three.views[WRITER];
    test_fill(race->secret, race->size, 99 /* other bytes */);
    assert_int_equal(world_edit_put(race->world, WRITER, view, WORLD_SECRET, race->secret, race->size), 0);
    assert_int_equal(world_view_commit(race->world, WRITER, view), 0);
    rename_secret(race);
    assert_int_equal(world_view_commit(race->world, WRITER, view), 0);
    race->delays_purge = false;
}

static void a_copy_of_an_unseen_version_is_erased(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 2; seed++) {
        struct race race;
        begin(&race, seed, seed == 0 ? INLINE_SIZE : CONTENT_SIZE);
        race.delays_purge = true;
        struct world_purge *command = start_purge(&race);
        write_behind_the_plan(&race);
        assert_true(world_purge_command_wait(race.world, command));
        end(&race);
    }
}

static void a_copy_of_an_unseen_version_is_reported_after_an_interruption(void **state)
{
    struct gossip_survey *survey;
    struct race race;
    (void)state;
    begin(&race, 3, INLINE_SIZE);
    race.delays_purge = true;
    struct world_call *first = world_purge_start(race.world, 0, &race.three.views[0], WORLD_SECRET);
    write_behind_the_plan(&race);
    assert_int_equal(world_call_wait(race.world, first), 0);
    world_run_for(race.world, 2 * PASS_MS);
    assert_int_equal(
        world_purge_survey(race.world, 0, &race.three.volume, &survey)->counts[GOSSIP_SURVEY_COPIES], NODES);
    gossip_survey_destroy(&survey);
    test_three_end(&race.three);
}

static bool has_erased_unseen_version(void *context)
{
    const struct race *race = context;
    return gossip_purge_progress(world_peer(race->world, 0), &race->three.volume) >=
               GOSSIP_PURGE_COLLECTING &&
           replica_purge_state(gossip_peer_volume(world_peer(race->world, 0), &race->three.volume))
                   ->records_n > 0;
}

/* The restarted pass no longer finds the version, but must still recognize its copy. */
static void a_copy_of_an_unseen_version_is_reported_after_a_power_failure(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 2; seed++) {
        struct gossip_survey *survey;
        struct race race;
        begin(&race, seed, seed == 0 ? INLINE_SIZE : CONTENT_SIZE);
        race.delays_purge = true;
        struct world_call *first = world_purge_start(race.world, 0, &race.three.views[0], WORLD_SECRET);
        write_behind_the_plan(&race);
        assert_int_equal(world_call_wait(race.world, first), 0);
        assert_true(world_run_until(race.world, has_erased_unseen_version, &race, PASS_MS));

        world_node_crash(race.world, 0, false);
        world_node_boot(race.world, 0);
        world_run_for(race.world, 2 * PASS_MS);
        assert_int_equal(
            world_purge_survey(race.world, 0, &race.three.volume, &survey)->counts[GOSSIP_SURVEY_COPIES],
            NODES);
        gossip_survey_destroy(&survey);
        test_three_end(&race.three);
    }
}

/* Release 0.3 states no count for a tag, but the purges in its snapshot if the voters have changed. */
static void propose_as_release_0_3(struct race *race, size_t voter, bool has_seen)
{
    struct gossip_peer *peer = world_peer(race->world, OTHER_WRITER);
    const struct commit *commit = quorum_writer_find(&peer->quorum, &race->three.views[OTHER_WRITER]);
    const struct gossip_principal from = {
        .store = world_store(race->world, OTHER_WRITER), .role = GOSSIP_ROLE_CACHE, .every_volume = true};
    const bool has_changed = commit->epoch > 1;
    struct replica_buffer payload = {0};
    replica_pack_array(&payload, has_changed ? 9 : 8);
    replica_pack_id(&payload, &race->three.volume);
    replica_pack_uint(&payload, commit->epoch);
    replica_pack_uint(&payload, commit->config_phase);
    replica_pack_bin(&payload, commit->proposal.data, commit->proposal.size);
    replica_pack_uint(&payload, COMMIT_PLAIN);
    replica_pack_bool(&payload, false); /* It has no stamp. */
    replica_pack_id(&payload, &commit->origin);
    replica_pack_nil(&payload);
    if (has_changed)
        replica_pack_uint(&payload, has_seen);
    (void)world_say(race->world, voter, &from, GOSSIP_MODULE_QUORUM, QUORUM_PREPARE, &payload, NULL);
    replica_buffer_close(&payload);
}

/* A repeated pass rewrites the store's files, which is too costly for every tag. */
static void only_an_older_tag_that_has_missed_the_purge_repeats_the_wipe(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        const bool has_seen = i & 1, changes_voters = i & 2;
        struct race race;
        begin(&race, 14, INLINE_SIZE);
        purge(&race);
        world_run_for(race.world, PASS_MS);
        if (changes_voters) {
            test_change_ask(&race.three, 0, (size_t[]){1}, 1);
            test_converge(race.world, ROOMY);
            world_network_set_filter(race.world, filter, &race);
        }
        if (has_seen)
            assert_int_equal(world_view_reload(race.world, OTHER_WRITER, &race.three.views[OTHER_WRITER]), 0);
        race.drops_prepares = true;
        (void)start_tag(&race, OTHER_WRITER);
        world_run_for(race.world, 100);
        propose_as_release_0_3(&race, 1, has_seen);
        assert_int_equal(replica_purge_state(world_volume(race.world, 1, &race.three.volume))->needs_wipe,
                         !has_seen);
        end(&race);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_tag_begins_at_any_moment_of_the_purge),
        cmocka_unit_test(a_list_from_before_the_purge_is_refused),
        cmocka_unit_test(a_list_in_flight_ends_when_its_writer_learns_of_the_purge),
        cmocka_unit_test(the_stamped_commit_of_a_returning_writer_expires),
        cmocka_unit_test(an_overtaken_conditional_commit_replaces_a_dead_sequencer),
        cmocka_unit_test(a_stamped_commit_without_purged_data_survives),
        cmocka_unit_test(a_rename_in_a_group_commit_that_fails_is_discarded),
        cmocka_unit_test(the_barrier_waits_for_a_copy_to_another_volume),
        cmocka_unit_test(a_copy_of_an_unseen_version_is_erased),
        cmocka_unit_test(a_copy_of_an_unseen_version_is_reported_after_an_interruption),
        cmocka_unit_test(a_copy_of_an_unseen_version_is_reported_after_a_power_failure),
        cmocka_unit_test(an_interrupted_purge_reports_a_late_tag),
        cmocka_unit_test(only_an_older_tag_that_has_missed_the_purge_repeats_the_wipe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
