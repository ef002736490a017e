/* What reveals state leaves only once it is durable, in its order; the rest at once. After a failure of the store nothing
 * durable leaves any more. */
#include "gossip/outbox.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

/* What has left, a letter each: "a1" is an answer to token 1, "s1" a message of type 1, "l1" a lost answer. */
struct log {
    char text[64];
};

static void note(void *context, char what, unsigned number)
{
    struct log *log = context;
    size_t n = strlen(log->text);
    snprintf(log->text + n, sizeof log->text - n, "%c%u ", what, number);
}

static void on_send(void *context, const struct gossip_send *send, const uint8_t *payload)
{
    assert_memory_equal(payload, "bytes", send->size);
    note(context, 's', send->type);
}

static void on_answer(void *context, const struct gossip_answer *answer, const uint8_t *payload)
{
    (void)payload;
    note(context, 'a', (unsigned)answer->token);
}

static void on_lost(void *context, const struct gossip_answer *answer)
{
    note(context, 'l', (unsigned)answer->token);
}

static void open_outbox(struct gossip_outbox *outbox, struct log *log)
{
    memset(log, 0, sizeof *log);
    gossip_outbox_init(outbox, &(struct gossip_outbox_handler){
                                   .context = log, .send = on_send, .answer = on_answer, .lost = on_lost});
}

/* A step that says so: type and token are the number. */
static bool take(struct gossip_outbox *outbox, uint64_t batch, uint64_t synced, uint8_t number, bool durable)
{
    const struct replica_id to = {{1}};
    struct gossip_update update;
    struct replica_buffer payload;
    bool waits;
    gossip_update_init(&update);
    replica_buffer_init(&payload);
    replica_buffer_append(&payload, "bytes", 5);
    gossip_update_send(&update, &to, GOSSIP_MODULE_QUORUM, number, &payload, durable);
    gossip_update_answer(&update, number, 0, NULL, durable);
    waits = gossip_outbox_take(outbox, &update, batch, synced);
    replica_buffer_close(&payload);
    gossip_update_close(&update);
    return waits;
}

static void what_is_durable_waits_for_its_sync(void **state)
{
    struct gossip_outbox outbox;
    struct log log;
    (void)state;
    open_outbox(&outbox, &log);
    assert_true(take(&outbox, 1 /* batch */, 0 /* synced */, 1, true));
    assert_true(take(&outbox, 2, 0, 2, true));
    gossip_outbox_check_invariants(&outbox, 0);
    assert_false(take(&outbox, 3, 0, 3, false)); /* overtakes both */
    assert_string_equal(log.text, "s3 a3 ");
    gossip_outbox_synced(&outbox, 1);
    gossip_outbox_check_invariants(&outbox, 1);
    assert_string_equal(log.text, "s3 a3 s1 a1 ");
    gossip_outbox_synced(&outbox, 2);
    assert_string_equal(log.text, "s3 a3 s1 a1 s2 a2 ");
    assert_false(take(&outbox, 2, 2, 4, true)); /* of a step that wrote nothing */
    assert_string_equal(log.text, "s3 a3 s1 a1 s2 a2 s4 a4 ");
    assert_int_equal(outbox.bytes, 0);
    gossip_outbox_close(&outbox);
}

static void a_failed_store_says_nothing_durable(void **state)
{
    struct gossip_outbox outbox;
    struct log log;
    (void)state;
    open_outbox(&outbox, &log);
    take(&outbox, 1, 0, 1, true);
    gossip_outbox_fail(&outbox);
    assert_string_equal(log.text, "l1 ");
    assert_false(take(&outbox, 2, 0, 2, true));
    take(&outbox, 3, 0, 3, false); /* what needs no disk goes on */
    gossip_outbox_check_invariants(&outbox, 0);
    assert_string_equal(log.text, "l1 l2 s3 a3 ");
    gossip_outbox_close(&outbox);
}

static void sends_beyond_the_limit_are_dropped(void **state)
{
    struct gossip_outbox outbox;
    struct log log;
    (void)state;
    open_outbox(&outbox, &log);
    outbox.bytes = GOSSIP_OUTBOX_BYTES_MAX;
    assert_true(take(&outbox, 1, 0, 1, true));
    assert_int_equal(outbox.dropped, 1);
    gossip_outbox_synced(&outbox, 1);
    assert_string_equal(log.text, "a1 "); /* callers are few, and each is answered */
    gossip_outbox_close(&outbox);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_durable_waits_for_its_sync),
        cmocka_unit_test(a_failed_store_says_nothing_durable),
        cmocka_unit_test(sends_beyond_the_limit_are_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
