/* The arbiter's table of leases on a virtual clock, and the encoding of requests. */
#include "replica_support.h"

#include "services/lease/table.h"

#define TTL_MS 1000

static struct node_lease_table table;
static uint64_t now_ms;

static enum node_lease_state apply(enum node_lease_action action, unsigned store, unsigned volume,
                                   unsigned key)
{
    const struct node_lease_request request = {.action = action,
                                               .volume = {{(uint8_t)volume}},
                                               .key = {{(uint8_t)key, (uint8_t)(key >> 8)}},
                                               .ttl_ms = TTL_MS};
    struct node_lease_answer answer;
    node_lease_table_apply(&table, now_ms, &(struct replica_id){{(uint8_t)store}}, &request, &answer);
    return answer.state;
}

static void test_a_lease_ends_one_ttl_after_its_last_renewal(void **state)
{
    (void)state;
    assert_int_equal(apply(NODE_LEASE_ACQUIRE, 1 /* store */, 0 /* volume */, 0 /* key */),
                     NODE_LEASE_GRANTED);
    now_ms += TTL_MS - 1;
    assert_int_equal(apply(NODE_LEASE_ACQUIRE, 1, 0, 0), NODE_LEASE_GRANTED);
    now_ms += TTL_MS - 1;
    assert_int_equal(apply(NODE_LEASE_RELEASE, 2, 0, 0), NODE_LEASE_HELD);
    assert_int_equal(apply(NODE_LEASE_ACQUIRE, 2, 0, 0), NODE_LEASE_HELD);
    now_ms++;
    assert_int_equal(apply(NODE_LEASE_ACQUIRE, 2, 0, 0), NODE_LEASE_GRANTED);
    assert_int_equal(apply(NODE_LEASE_ACQUIRE, 1, 0, 0), NODE_LEASE_HELD);
    node_lease_table_close(&table);
}

static void test_stores_volumes_and_the_table_have_limits(void **state)
{
    enum { OTHER = 200 };
    (void)state;
    for (unsigned key = 0; key < NODE_LEASE_TABLE_MAX; key++) {
        if (key == NODE_LEASE_PER_STORE_MAX)
            assert_int_equal(apply(NODE_LEASE_ACQUIRE, 0, OTHER, key), NODE_LEASE_FULL);
        if (key == NODE_LEASE_PER_VOLUME_MAX)
            assert_int_equal(apply(NODE_LEASE_ACQUIRE, OTHER, 0, key), NODE_LEASE_FULL);
        assert_int_equal(
            apply(NODE_LEASE_ACQUIRE, key / NODE_LEASE_PER_STORE_MAX, key / NODE_LEASE_PER_VOLUME_MAX, key),
            NODE_LEASE_GRANTED);
    }
    assert_int_equal(apply(NODE_LEASE_ACQUIRE, OTHER, OTHER, 0), NODE_LEASE_FULL);
    assert_int_equal(apply(NODE_LEASE_ACQUIRE, 0, 0, 0), NODE_LEASE_GRANTED); /* a renewal */
    assert_int_equal(apply(NODE_LEASE_RELEASE, 0, 0, 0), NODE_LEASE_FREE);
    assert_int_equal(apply(NODE_LEASE_ACQUIRE, OTHER, OTHER, 0), NODE_LEASE_GRANTED);
    assert_int_equal(table.n, NODE_LEASE_TABLE_MAX);
    node_lease_table_close(&table);
}

static void test_requests_of_every_note_size_are_read_back_but_not_when_cut(void **state)
{
    (void)state;
    for (size_t size = 0; size <= NODE_LEASE_NOTE_MAX; size++) {
        struct node_lease_request request = {.note.size = size}, again;
        struct replica_buffer out = {0};
        uint64_t number;
        memset(request.note.bytes, (int)size, size);
        node_lease_message_pack_request(&out, size, &request);
        assert_int_equal(node_lease_message_read_request(out.data, out.size, &number, &again), 0);
        assert_int_equal(number, size);
        assert_int_equal(replica_bytes_compare(again.note.bytes, again.note.size, request.note.bytes, size),
                         0);
        for (size_t cut = 0; cut < out.size; cut++)
            assert_int_not_equal(node_lease_message_read_request(out.data, cut, &number, &again), 0);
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
