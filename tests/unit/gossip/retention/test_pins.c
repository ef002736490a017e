/* Pins that last, and those that a call holds while it works: neither takes the other's room. */
#include "replica/error.h"
#include "replica/kv_memory.h"
#include "replica_support.h"
#include "retention/retention.h"

#include <stdio.h>
#include <string.h>

static int pin(struct gossip_retention *retention, size_t number, bool held)
{
    char path[32];
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_PIN, .token = number + 1, .volume = support_id(1, 1), .held = held};
    struct gossip_update update;
    int code;
    snprintf(path, sizeof path, "%s/%zu", held ? "held" : "lasting", number);
    request.path = support_path(path);
    gossip_update_init(&update);
    assert_int_equal(retention_pins_add(retention, &request, &update), 0);
    assert_int_equal(update.answers_n, held ? update.answers_n : 1);
    code = update.answers_n > 0 ? update.answers[0].code : 0;
    gossip_update_close(&update);
    return code;
}

static void what_is_held_takes_no_room_from_what_lasts(void **state)
{
    static struct gossip_retention retention;
    (void)state;
    for (size_t i = 0; i < GOSSIP_PINS_HELD_MAX; i++)
        assert_int_equal(pin(&retention, i, true), 0);
    assert_int_equal(pin(&retention, GOSSIP_PINS_HELD_MAX, true), REPLICA_E_BUSY);
    for (size_t i = 0; i < GOSSIP_PINS_MAX; i++)
        assert_int_equal(pin(&retention, i, false), 0);
    assert_int_equal(pin(&retention, GOSSIP_PINS_MAX, false), REPLICA_E_NOSPACE);
    retention_pins_cancel(&retention, 1);
    assert_int_equal(pin(&retention, GOSSIP_PINS_MAX, false), REPLICA_E_NOSPACE);
    assert_int_equal(pin(&retention, 0, true), 0);
    assert_int_equal(retention.pins.lasting_n, GOSSIP_PINS_MAX);
    retention_pins_close(&retention);
}

/* Pins path with one target, or only updates the target, and writes the result to the log. Returns the records written. */
static size_t pin_with_target(struct gossip_retention *retention, const char *path, const char *target,
                              bool updates)
{
    struct replica_path_set targets = {0};
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_PIN,
                                                .token = 1,
                                                .volume = support_id(1, 1),
                                                .path = support_path(path),
                                                .targets = &targets,
                                                .updates = updates};
    struct gossip_update update;
    size_t written;
    assert_int_equal(replica_path_set_add(&targets, support_path(target)), 0);
    gossip_update_init(&update);
    assert_int_equal(retention_pins_add(retention, &request, &update), 0);
    assert_int_equal(replica_kv_write(retention->log, &update.log), 0);
    written = update.log.count;
    gossip_update_close(&update);
    replica_path_set_close(&targets);
    return written;
}

static void the_newest_targets_of_a_pin_survive_a_restart(void **state)
{
    static struct gossip_retention before, after;
    const struct replica_path_set *targets;
    (void)state;
    assert_int_equal(replica_kv_memory_new(&before.log), 0);
    assert_int_equal(pin_with_target(&before, "latest", "10", false), 1);
    assert_int_equal(pin_with_target(&before, "latest", "11", true), 1);
    assert_int_equal(pin_with_target(&before, "latest", "11", true), 0 /* nothing changed */);
    assert_int_equal(pin_with_target(&before, "unpinned", "12", true), 0);
    after.log = before.log;
    assert_int_equal(retention_pins_load(&after), 0);
    assert_int_equal(after.pins.lasting_n, 1);
    targets = &after.pins.items[0]->targets;
    assert_true(replica_path_set_covers(targets, targets->n, support_path("11/model")));
    assert_false(replica_path_set_covers(targets, targets->n, support_path("110")));
    assert_false(replica_path_set_covers(targets, targets->n, support_path("10/model")));
    retention_pins_close(&before);
    retention_pins_close(&after);
    replica_kv_destroy(&before.log);
}

/* Pins n targets, each of which is packed into 256 bytes, and returns how many are loaded after a restart. */
static size_t store_and_load(struct gossip_retention *retention, size_t n)
{
    static struct gossip_retention restarted;
    struct replica_path_set targets = {0};
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_PIN,
                                                .token = 1,
                                                .volume = support_id(1, 1),
                                                .path = support_path("set"),
                                                .targets = &targets};
    struct gossip_update update;
    char path[256];
    size_t loaded;
    for (size_t i = 0; i < n; i++) {
        snprintf(path, sizeof path, "%0254zu", i);
        assert_int_equal(replica_path_set_add(&targets, support_path(path)), 0);
    }
    gossip_update_init(&update);
    assert_int_equal(retention_pins_add(retention, &request, &update), 0);
    assert_int_equal(replica_kv_write(retention->log, &update.log), 0);
    gossip_update_close(&update);
    replica_path_set_close(&targets);
    memset(&restarted, 0, sizeof restarted);
    restarted.log = retention->log;
    assert_int_equal(retention_pins_load(&restarted), 0);
    loaded = restarted.pins.items[0]->targets.n;
    retention_pins_close(&restarted);
    return loaded;
}

static void targets_that_exceed_one_value_are_stored_in_parts(void **state)
{
    static struct gossip_retention retention;
    const size_t full = REPLICA_KV_VALUE_MAX / 256, counts[] = {full - 1, full, 3 * full + 1, full, 1};
    struct replica_kv_cursor *cursor;
    (void)state;
    assert_int_equal(replica_kv_memory_new(&retention.log), 0);
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++)
        assert_int_equal(store_and_load(&retention, counts[i]), counts[i]);
    assert_int_equal(replica_kv_cursor_open(retention.log, &cursor), 0);
    replica_kv_cursor_seek(cursor, "k", 1);
    assert_false(replica_kv_cursor_valid(cursor)); /* No part is left over. */
    assert_int_equal(replica_kv_cursor_close(&cursor), 0);
    retention_pins_close(&retention);
    replica_kv_destroy(&retention.log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(what_is_held_takes_no_room_from_what_lasts),
                                       cmocka_unit_test(the_newest_targets_of_a_pin_survive_a_restart),
                                       cmocka_unit_test(targets_that_exceed_one_value_are_stored_in_parts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
