/* Which seats decide, in each phase of a change of voters. */
#include "gossip/configuration.h"
#include "replica_support.h"

/* Voters 1, 2, 3; next 3, 4, 5: seats 0–2 and 3, 4. */
static struct gossip_configuration changing(enum gossip_phase phase)
{
    struct gossip_configuration configuration = {.epoch = 2,
                                                 .phase = phase,
                                                 .minting = 1,
                                                 .voters_n = 3,
                                                 .next_n = phase == GOSSIP_PHASE_FINAL ? 0 : 3};
    for (uint64_t i = 0; i < 3; i++) {
        configuration.voters[i] = support_id('s', 1 + i);
        configuration.next[i] = support_id('s', 3 + i);
    }
    return configuration;
}

static void seats_name_everybody_once(void **state)
{
    struct gossip_configuration configuration = changing(GOSSIP_PHASE_JOINT);
    struct replica_id third = support_id('s', 3), fifth = support_id('s', 5), stranger = support_id('s', 6);
    struct gossip_seats seats;
    (void)state;
    gossip_configuration_seats(&configuration, &seats);
    assert_int_equal(seats.n, 5);
    assert_int_equal(gossip_seats_index(&seats, &third), 2);
    assert_int_equal(gossip_seats_index(&seats, &fifth), 4);
    assert_int_equal(gossip_seats_index(&seats, &stranger), -1);
    assert_true(gossip_configuration_is_voter(&configuration, &third));
    assert_false(gossip_configuration_is_voter(&configuration, &fifth));
    assert_true(gossip_configuration_has_seat(&configuration, &third));
    assert_true(gossip_configuration_has_seat(&configuration, &fifth));
    assert_false(gossip_configuration_has_seat(&configuration, &stranger));
}

static void the_voters_decide_while_others_learn(void **state)
{
    struct gossip_configuration configuration = changing(GOSSIP_PHASE_LEARNING);
    (void)state;
    assert_true(gossip_configuration_decides(&configuration, 0x3));   /* 1, 2 */
    assert_false(gossip_configuration_decides(&configuration, 0x1c)); /* 3, 4, 5 */
    assert_true(gossip_configuration_next_majority(&configuration, 0x1c));
    configuration = changing(GOSSIP_PHASE_FINAL);
    assert_true(gossip_configuration_decides(&configuration, 0x6));
    assert_false(gossip_configuration_decides(&configuration, 0x1));
}

static void both_decide_in_between(void **state)
{
    const enum gossip_phase phases[] = {GOSSIP_PHASE_JOINT, GOSSIP_PHASE_SEALED};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct gossip_configuration configuration = changing(phases[i]);
        assert_false(gossip_configuration_decides(&configuration, 0x3));  /* 1, 2 */
        assert_false(gossip_configuration_decides(&configuration, 0x7));  /* 1, 2, 3 */
        assert_false(gossip_configuration_decides(&configuration, 0x1c)); /* 3, 4, 5 */
        assert_true(gossip_configuration_decides(&configuration, 0xe));   /* 2, 3, 4 */
        assert_true(gossip_configuration_blocked(&configuration, 0x3));
        assert_true(gossip_configuration_blocked(&configuration, 0x18));
        assert_false(gossip_configuration_blocked(&configuration, 0x11));
    }
}

static void what_enough_seats_have_is_reached(void **state)
{
    struct gossip_configuration learning = changing(GOSSIP_PHASE_LEARNING);
    struct gossip_configuration joint = changing(GOSSIP_PHASE_JOINT);
    const uint64_t two_voters[GOSSIP_SEATS_MAX] = {7, 5, 3, 9, 9},
                   one_voter[GOSSIP_SEATS_MAX] = {7, 0, 0, 9, 9};
    const uint64_t next_behind[GOSSIP_SEATS_MAX] = {7, 5, 3, 9, 2},
                   next_level[GOSSIP_SEATS_MAX] = {7, 5, 5, 9, 2};
    const uint64_t alike[GOSSIP_SEATS_MAX] = {4, 4, 4, 4, 4}, voters_only[GOSSIP_SEATS_MAX] = {7, 7, 0, 9, 0};
    (void)state;
    assert_int_equal(gossip_configuration_reached(&learning, two_voters), 5);
    assert_int_equal(gossip_configuration_reached(&learning, one_voter), 0);
    assert_int_equal(gossip_configuration_reached(&joint, two_voters), 5);
    assert_int_equal(gossip_configuration_reached(&joint, next_behind), 3);
    assert_int_equal(gossip_configuration_reached(&joint, next_level), 5);
    assert_int_equal(gossip_configuration_reached(&joint, voters_only), 0);
    assert_int_equal(gossip_configuration_reached(&joint, alike), 4);
}

static void later_phases_and_epochs_are_newer(void **state)
{
    struct gossip_configuration joint = changing(GOSSIP_PHASE_JOINT), sealed = changing(GOSSIP_PHASE_SEALED);
    struct gossip_configuration given_up = changing(GOSSIP_PHASE_FINAL);
    (void)state;
    given_up.epoch = 3;
    assert_true(gossip_configuration_compare(&joint, &sealed) < 0);
    assert_true(gossip_configuration_compare(&given_up, &sealed) > 0);
    assert_int_equal(gossip_configuration_compare(&joint, &joint), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(seats_name_everybody_once),
        cmocka_unit_test(the_voters_decide_while_others_learn),
        cmocka_unit_test(both_decide_in_between),
        cmocka_unit_test(what_enough_seats_have_is_reached),
        cmocka_unit_test(later_phases_and_epochs_are_newer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
