/* What a change of voters cuts off, and what it must not. */
#include "change_support.h"

#include "cluster/control/control.h"
#include "replica/error.h"
#include "retention/leased.h"
#include "volume/quorum/quorum.h"

#define SIZE 3000000 /* takes a while to be copied */

/* The filters hide deltas. They pass the handover of leases, without which no change of voters proceeds. */
static bool replicates(enum gossip_module module, uint8_t type)
{
    return module == GOSSIP_MODULE_REPLICATION && type != MESSAGE_HANDOVER_ASK && type != MESSAGE_HANDOVER;
}

/* Deltas that this node has minted stay with it, and nobody else is asked to mint. */
static int keep_what_it_mints(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const size_t *minter = context;
    return (from == *minter &&
            (replicates(module, type) || (module == GOSSIP_MODULE_QUORUM && type == QUORUM_REPLICATE))) ||
           (to != *minter && module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT);
}

struct minted {
    const struct test_three *three;
    size_t node;
};

static bool has_minted(void *context)
{
    const struct minted *minted = context;
    return replica_volume_state(world_volume(minted->three->world, minted->node, &minted->three->volume))
               ->stored.n > 0;
}

static void commit_until_minted(struct test_three *three, size_t writer, size_t minter)
{
    struct minted minted = {.three = three, .node = minter};
    (void)world_view_commit_start(three->world, writer, &three->views[writer]);
    assert_true(world_run_until(three->world, has_minted, &minted, 120000));
}

/* A world in which the first voter alone has a delta, which somebody else wrote. */
static void begin_with_one_delta(struct test_three *three, uint64_t seed, size_t nodes,
                                 struct test_roles *ret_roles)
{
    size_t writer;
    test_change_begin(three, seed, nodes);
    *ret_roles = test_roles_of(three, nodes);
    writer = ret_roles->others[1];
    world_network_set_filter(three->world, keep_what_it_mints, &ret_roles->voters[0]);
    test_put_text(three->world, writer, &three->views[writer], "file", "text");
    commit_until_minted(three, writer, ret_roles->voters[0]);
}

/* The voters change while the only one that has a delta is cut off. It comes back, votes again, and has to
 * let go of that: the commit takes place under another dot. */
static void what_missed_the_cut_never_was(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct test_three three;
        struct test_roles roles;
        begin_with_one_delta(&three, seed, 5, &roles);
        world_link_isolate(three.world, roles.voters[0]);
        test_change_ask(&three, roles.voters[1],
                        (const size_t[]){roles.voters[0], roles.voters[1], roles.others[0]}, 3);
        test_change_await(&three, roles.voters[1], 2, GOSSIP_PHASE_FINAL);
        world_network_set_filter(three.world, NULL, NULL);
        world_run_for(three.world, 5000);
        world_link_rejoin(three.world, roles.voters[0]);
        test_converge(three.world, 120000);
        test_see(&three, roles.voters[0], "file", "text");
        test_three_end(&three);
    }
}

/* A writer that does not hear of changes, and one type of its requests is lost. */
struct unaware {
    size_t writer;
    uint8_t lost;
};

static int keep_unaware(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const struct unaware *unaware = context;
    return (to == unaware->writer && module == GOSSIP_MODULE_CONTROL) ||
           (from == unaware->writer && module == GOSSIP_MODULE_QUORUM && type == unaware->lost);
}

/* All voters have a commit's bytes, and then others vote, who need not have them: until they say so, a voter
 * that stays does not mint it. */
static void what_was_ready_before_is_prepared_anew(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct test_three three;
        struct test_roles roles;
        struct unaware unaware = {.lost = QUORUM_MINT};
        test_change_begin(&three, seed, 5);
        roles = test_roles_of(&three, 5);
        unaware.writer = roles.others[1];
        world_network_set_filter(three.world, keep_unaware, &unaware);
        test_put_text(three.world, unaware.writer, &three.views[unaware.writer], "file", "text");
        (void)world_view_commit_start(three.world, unaware.writer, &three.views[unaware.writer]);
        world_run_for(three.world, 1000);
        test_change_ask(&three, roles.voters[1],
                        (const size_t[]){roles.voters[0], roles.voters[1], roles.others[0]}, 3);
        test_change_await(&three, roles.voters[1], 2, GOSSIP_PHASE_FINAL);
        unaware.lost = QUORUM_PREPARE;
        world_run_for(three.world, 5000);
        for (size_t i = 0; i < 2; i++)
            assert_false(has_minted(&(struct minted){&three, roles.voters[i]}));
        world_network_set_filter(three.world, NULL, NULL);
        test_converge(three.world, 120000);
        test_see(&three, roles.voters[0], "file", "text");
        test_three_end(&three);
    }
}

/* A delta that one voter has may have been committed, for all that the others know: so the next ones do not
 * vote before they have it, whoever holds it back. Another voter is down, so that nothing is decided without
 * this one. */
static void the_next_hold_all_up_to_the_cut(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct test_three three;
        struct test_roles roles;
        begin_with_one_delta(&three, seed, 6, &roles);
        world_node_crash(three.world, roles.voters[2], true);
        test_change_ask(&three, roles.voters[1], roles.others, 3);
        test_change_await(&three, roles.voters[1], 2, GOSSIP_PHASE_SEALED);
        world_run_for(three.world, 5000);
        assert_int_equal(test_configuration(&three, roles.voters[1])->phase, GOSSIP_PHASE_SEALED);
        world_network_set_filter(three.world, NULL, NULL);
        test_change_await(&three, roles.voters[1], 2, GOSSIP_PHASE_FINAL);
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
}

/* One voter and all next members never hear of a commit; of the two voters that have it, one never reports. */
struct hearsay {
    struct test_roles roles; /* the last voter lacks it */
    bool sealed;             /* from then on the other one does not report either */
};

static bool is_one_of(size_t node, const size_t *nodes, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (nodes[i] == node)
            return true;
    return false;
}

static int keep_it_from_them(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const struct hearsay *hearsay = context;
    const struct test_roles *roles = &hearsay->roles;
    bool lacks = to == roles->voters[2] || is_one_of(to, roles->others, 3);
    if (module == GOSSIP_MODULE_CONTROL && type == CONTROL_REPORT)
        return from == roles->voters[0] || (hearsay->sealed && from == roles->voters[1]);
    if (module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT)
        return lacks;
    return lacks && is_one_of(from, roles->voters, 2) &&
           (replicates(module, type) ||
            (module == GOSSIP_MODULE_QUORUM && (type == QUORUM_REPLICATE || type == QUORUM_HELD)));
}

/* The leader of the control log hears itself, whatever is dropped: if it votes, it has to be the one that
 * lacks the commit. */
static void put_leader_last(const struct test_three *three, struct test_roles *roles)
{
    struct gossip_control_status status;
    gossip_control_status(gossip_peer_control(world_peer(three->world, 0)), &status);
    for (size_t i = 0; i < 2; i++) {
        struct replica_id store = world_store(three->world, roles->voters[i]);
        size_t last = roles->voters[2];
        if (!replica_id_equal(&store, &status.leader))
            continue;
        roles->voters[2] = roles->voters[i];
        roles->voters[i] = last;
    }
}

/* A commit has returned that only two voters have. What the others say must not be enough to cut the former
 * actors: it would be cut off. */
static void the_cut_has_all_that_had_returned(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct hearsay hearsay = {.sealed = false};
        struct test_three three;
        size_t writer;
        test_change_begin(&three, seed, 7);
        hearsay.roles = test_roles_of(&three, 7);
        put_leader_last(&three, &hearsay.roles);
        writer = hearsay.roles.others[3];
        world_network_set_filter(three.world, keep_it_from_them, &hearsay);
        test_publish(&three, writer, "file", "text");
        test_change_ask(&three, writer, hearsay.roles.others, 3);
        test_change_await(&three, 0, 2, GOSSIP_PHASE_SEALED);
        hearsay.sealed = true;
        world_run_for(three.world, 5000);
        test_converge(three.world, 120000);
        assert_int_equal(test_configuration(&three, 0)->phase, GOSSIP_PHASE_FINAL);
        test_three_end(&three);
    }
}

/* One voter knows nothing of the change, and alone has a delta; another one gets it only after the cut was
 * decided, and does not know of that yet. */
struct late {
    struct test_roles roles;
    size_t writer;
    bool decided;
};

static int bring_it_late(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const struct late *late = context;
    size_t minter = late->roles.voters[0], second = late->roles.voters[1];
    if (module == GOSSIP_MODULE_CONTROL)
        return to == minter || to == late->writer || (late->decided && to == second);
    if (from == minter &&
        (replicates(module, type) || (module == GOSSIP_MODULE_QUORUM && type == QUORUM_REPLICATE)))
        return !(late->decided && to == second);
    return to != minter && module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT;
}

/* Whether the control log can do without them. */
static bool are_idle(const struct test_three *three, const struct late *late)
{
    const size_t nodes[] = {late->roles.voters[0], late->roles.voters[1], late->writer};
    struct gossip_control_status status;
    size_t members = 0;
    gossip_control_status(gossip_peer_control(world_peer(three->world, 0)), &status);
    for (size_t i = 0; i < 3; i++) {
        struct replica_id store = world_store(three->world, nodes[i]);
        members += nodes[i] < 3;
        if (replica_id_equal(&store, &status.leader))
            return false;
    }
    return members <= 1;
}

/* What the second voter says now must not count for the first one, which is of an earlier epoch: else a
 * commit would return that was cut off. */
static void acks_count_under_one_phase(void **state)
{
    unsigned tried = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct late late = {.decided = false};
        struct test_three three;
        test_change_begin(&three, seed, 7);
        late.roles = test_roles_of(&three, 7);
        put_leader_last(&three, &late.roles);
        late.writer = late.roles.others[3];
        if (are_idle(&three, &late)) {
            tried++;
            test_put_text(three.world, late.writer, &three.views[late.writer], "file", "text");
            world_network_set_filter(three.world, bring_it_late, &late);
            commit_until_minted(&three, late.writer, late.roles.voters[0]);
            test_change_ask(&three, late.roles.voters[2], late.roles.others, 3);
            test_change_await(&three, late.roles.voters[2], 2, GOSSIP_PHASE_FINAL);
            late.decided = true;
            world_run_for(three.world, 5000);
            test_converge(three.world, 120000);
        }
        test_three_end(&three);
    }
    assert_true(tried >= 3);
}

#define FOUNDERS 3 /* they have the control log, … */
#define NODES    9 /* … and in some worlds none of them votes for the volume */

static bool begin_apart(struct test_three *three, uint64_t seed, struct test_roles *ret_roles)
{
    struct test_roles roles = {.voters = {0}};
    size_t voters = 0, others = 0;
    test_change_begin(three, seed, NODES);
    for (size_t i = FOUNDERS; i < NODES; i++) {
        struct replica_id store = world_store(three->world, i);
        if (!gossip_configuration_is_voter(test_configuration(three, 0), &store) && others < 3)
            roles.others[others++] = i;
        else if (voters < 3)
            roles.voters[voters++] = i;
    }
    *ret_roles = roles;
    for (size_t i = 0; i < FOUNDERS; i++) {
        struct replica_id store = world_store(three->world, i);
        if (gossip_configuration_is_voter(test_configuration(three, 0), &store))
            return false;
    }
    return true;
}

/* What the first voter writes stays with it, and it is not heard of, until the cut is decided; then everybody
 * gets it, and nobody hears of the cut. */
static int bring_it_to_the_sealed(void *context, size_t from, size_t to, enum gossip_module module,
                                  uint8_t type)
{
    const struct late *late = context;
    if (module == GOSSIP_MODULE_CONTROL)
        return (from == late->writer && type == CONTROL_REPORT) || (late->decided && to >= FOUNDERS);
    return !late->decided && from == late->writer &&
           (replicates(module, type) ||
            (module == GOSSIP_MODULE_QUORUM && (type == QUORUM_REPLICATE || type == QUORUM_MINT)));
}

/* Sealed voters go on giving each other what they have. That everybody has it then makes no commit: the cut
 * may be decided already. */
static void nothing_is_committed_while_sealed(void **state)
{
    unsigned tried = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct late late = {.decided = false};
        struct test_three three;
        if (begin_apart(&three, seed, &late.roles)) {
            tried++;
            late.writer = late.roles.voters[0];
            world_network_set_filter(three.world, bring_it_to_the_sealed, &late);
            test_put_text(three.world, late.writer, &three.views[late.writer], "file", "text");
            commit_until_minted(&three, late.writer, late.writer);
            test_change_ask(&three, 0, late.roles.others, 3);
            test_change_await(&three, 0, 2, GOSSIP_PHASE_FINAL);
            late.decided = true;
            world_run_for(three.world, 8000);
            test_converge(three.world, 120000);
        }
        test_three_end(&three);
    }
    assert_true(tried >= 3);
}

/* A reader and a former voter have heard of nothing, another one of the sealed phase; a voter that knows
 * better is not heard. */
static int leave_them_behind(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const struct late *late = context;
    const struct test_roles *roles = &late->roles;
    if (module == GOSSIP_MODULE_CONTROL)
        return to == late->writer || to == roles->voters[2] || (late->decided && to == roles->voters[1]);
    if (replicates(module, type))
        return to == late->writer || to == roles->voters[1] || to == roles->voters[2];
    return from == roles->voters[0] && to == late->writer;
}

/* Two former voters answer a reader that still believes in them, under different phases: no majority of
 * anything, for a commit may have returned that neither has heard of. */
static void answers_count_under_one_phase(void **state)
{
    unsigned tried = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct late late = {.decided = false};
        struct test_three three;
        if (begin_apart(&three, seed, &late.roles)) {
            const size_t next[] = {late.roles.voters[0], late.roles.others[0], late.roles.others[1]};
            tried++;
            late.writer = late.roles.others[2]; /* it reads */
            world_network_set_filter(three.world, leave_them_behind, &late);
            test_change_ask(&three, 0, next, 3);
            test_change_await(&three, late.roles.voters[1], 2, GOSSIP_PHASE_SEALED);
            late.decided = true;
            test_change_await(&three, next[1], 2, GOSSIP_PHASE_FINAL);
            test_publish(&three, next[1], "file", "text");
            (void)world_view_reload(three.world, late.writer, &three.views[late.writer]);
            test_converge(three.world, 120000);
        }
        test_three_end(&three);
    }
    assert_true(tried >= 3);
}

/* While the next voters copy, over a thin line, the present ones go on alone. */
static void commits_go_on_while_the_next_copy(void **state)
{
    static uint8_t bytes[SIZE];
    struct test_three three;
    struct test_roles roles;
    size_t writer;
    (void)state;
    test_change_begin(&three, 1, 6);
    roles = test_roles_of(&three, 6);
    writer = roles.voters[0];
    test_fill(bytes, sizeof bytes, 1);
    assert_int_equal(world_edit_put(three.world, writer, &three.views[writer], "large", bytes, sizeof bytes),
                     0);
    assert_int_equal(world_view_commit(three.world, writer, &three.views[writer]), 0);
    for (size_t i = 0; i < 3; i++)
        world_link_set_bandwidth(three.world, roles.others[i], 0, SIZE / 30);
    test_change_ask(&three, writer, roles.others, 3);
    for (unsigned i = 0; i < 10; i++) {
        uint64_t began_ms = world_now(three.world);
        test_publish(&three, writer, "small", "text");
        assert_true(world_now(three.world) - began_ms < 1000);
        world_run_for(three.world, 1000);
    }
    for (size_t i = 0; i < 3; i++)
        world_link_set_bandwidth(three.world, roles.others[i], 0, 0);
    test_change_await(&three, writer, 2, GOSSIP_PHASE_FINAL);
    test_converge(three.world, 120000);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_missed_the_cut_never_was),
        cmocka_unit_test(what_was_ready_before_is_prepared_anew),
        cmocka_unit_test(the_next_hold_all_up_to_the_cut),
        cmocka_unit_test(the_cut_has_all_that_had_returned),
        cmocka_unit_test(acks_count_under_one_phase),
        cmocka_unit_test(nothing_is_committed_while_sealed),
        cmocka_unit_test(answers_count_under_one_phase),
        cmocka_unit_test(commits_go_on_while_the_next_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
