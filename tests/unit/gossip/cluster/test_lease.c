/* The arbiter's table of leases on a virtual clock, and the encoding of requests. */
#include "replica_support.h"

#include "cluster/lease/lease_table.h"

#define TTL_MS 1000

static struct lease_table table;
static uint64_t now_ms;

static enum gossip_lease_state apply(enum gossip_lease_action action, unsigned store, unsigned volume,
                                     unsigned key)
{
    const struct gossip_lease_request request = {.action = action,
                                                 .volume = {{(uint8_t)volume}},
                                                 .key = {{(uint8_t)key, (uint8_t)(key >> 8)}},
                                                 .ttl_ms = TTL_MS};
    struct gossip_lease_answer answer;
    lease_table_apply(&table, now_ms, &(struct replica_id){{(uint8_t)store}}, &request, &answer);
    return answer.state;
}

static void test_a_lease_ends_one_ttl_after_its_last_renewal(void **state)
{
    (void)state;
    assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, 1 /* store */, 0 /* volume */, 0 /* key */),
                     GOSSIP_LEASE_GRANTED);
    now_ms += TTL_MS - 1;
    assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, 1, 0, 0), GOSSIP_LEASE_GRANTED);
    now_ms += TTL_MS - 1;
    assert_int_equal(apply(GOSSIP_LEASE_RELEASE, 2, 0, 0), GOSSIP_LEASE_HELD);
    assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, 2, 0, 0), GOSSIP_LEASE_HELD);
    now_ms++;
    assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, 2, 0, 0), GOSSIP_LEASE_GRANTED);
    assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, 1, 0, 0), GOSSIP_LEASE_HELD);
    lease_table_close(&table);
}

static void test_stores_volumes_and_the_table_have_limits(void **state)
{
    enum { OTHER = 200 };
    (void)state;
    for (unsigned key = 0; key < GOSSIP_LEASE_TABLE_MAX; key++) {
        if (key == GOSSIP_LEASE_PER_STORE_MAX)
            assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, 0, OTHER, key), GOSSIP_LEASE_FULL);
        if (key == GOSSIP_LEASE_PER_VOLUME_MAX)
            assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, OTHER, 0, key), GOSSIP_LEASE_FULL);
        assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, key / GOSSIP_LEASE_PER_STORE_MAX,
                               key / GOSSIP_LEASE_PER_VOLUME_MAX, key),
                         GOSSIP_LEASE_GRANTED);
    }
    assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, OTHER, OTHER, 0), GOSSIP_LEASE_FULL);
    assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, 0, 0, 0), GOSSIP_LEASE_GRANTED); /* a renewal */
    assert_int_equal(apply(GOSSIP_LEASE_RELEASE, 0, 0, 0), GOSSIP_LEASE_FREE);
    assert_int_equal(apply(GOSSIP_LEASE_ACQUIRE, OTHER, OTHER, 0), GOSSIP_LEASE_GRANTED);
    assert_int_equal(table.n, GOSSIP_LEASE_TABLE_MAX);
    lease_table_close(&table);
}

static void test_requests_of_every_note_size_are_read_back_but_not_when_cut(void **state)
{
    (void)state;
    for (size_t size = 0; size <= GOSSIP_LEASE_NOTE_MAX; size++) {
        struct gossip_lease_request request = {.number = size, .note.size = size}, again;
        struct replica_buffer out = {0};
        memset(request.note.bytes, (int)size, size);
        REPLICA_ENCODE(&out, gossip_lease_code_request, &request);
        assert_int_equal(REPLICA_DECODE(out.data, out.size, gossip_lease_code_request, &again), 0);
        assert_int_equal(again.number, size);
        assert_int_equal(replica_bytes_compare(again.note.bytes, again.note.size, request.note.bytes, size),
                         0);
        for (size_t cut = 0; cut < out.size; cut++)
            assert_int_not_equal(REPLICA_DECODE(out.data, cut, gossip_lease_code_request, &again), 0);
        replica_buffer_close(&out);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_lease_ends_one_ttl_after_its_last_renewal),
        cmocka_unit_test(test_stores_volumes_and_the_table_have_limits),
        cmocka_unit_test(test_requests_of_every_note_size_are_read_back_but_not_when_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
