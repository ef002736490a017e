/* Volumes: storing, minting, holding, committing, ordering and applying deltas. */
#include "volume_fixture.h"

#include "replica/volume_ids.h"

#include <stdlib.h>

static int setup(void **state)
{
    *state = malloc(sizeof(struct store));
    assert_non_null(*state);
    store_open(*state);
    return 0;
}

static int teardown(void **state)
{
    store_close(*state);
    free(*state);
    return 0;
}

static void deltas_are_stored_in_order(void **state)
{
    struct store *store = *state;
    struct replica_buffer record;
    struct replica_dot dot = dot_of(1, 1);
    make_records(store->contents);
    replica_buffer_init(&record);
    assert_int_equal(replica_volume_store(store->volume, records[2].data, records[2].size, &store->log),
                     REPLICA_E_STALE);
    assert_int_equal(replica_volume_store(store->volume, records[0].data, records[0].size - 1, &store->log),
                     REPLICA_E_MALFORMED);
    assert_int_equal(store->log.count, 0);
    store_record(store, 0);
    assert_int_equal(replica_volume_read(store->volume, &dot, &record), 0); /* through the batch */
    assert_memory_equal(record.data, records[0].data, record.size);
    assert_int_equal(replica_volume_store(store->volume, records[0].data, records[0].size, &store->log),
                     REPLICA_E_EXISTS);
    store_flush(store);
    dot.seq = 2;
    assert_int_equal(replica_volume_read(store->volume, &dot, &record), REPLICA_E_NOTFOUND);
    assert_true(replica_volume_state(store->volume)->hlc_high == 10);
    replica_buffer_close(&record);
}

static int store_changed(struct store *store, void (*change)(struct replica_delta *delta))
{
    struct replica_delta *delta = malloc(sizeof *delta);
    struct replica_buffer record;
    int rv;
    assert_non_null(delta);
    replica_buffer_init(&record);
    assert_int_equal(replica_delta_decode(records[0].data, records[0].size, delta), 0);
    change(delta);
    replica_delta_pack(&record, delta);
    rv = replica_volume_store(store->volume, record.data, record.size, &store->log);
    replica_buffer_close(&record);
    free(delta);
    return rv;
}

static void other_volume(struct replica_delta *delta)
{
    delta->volume = support_id(8, 8);
}

static void no_dot(struct replica_delta *delta)
{
    delta->dot.seq = 0;
}

static void no_stamp(struct replica_delta *delta)
{
    delta->stamp_hlc = 0;
}

static void what_is_no_delta_of_this_volume(void **state)
{
    struct store *store = *state;
    make_records(store->contents);
    assert_int_equal(store_changed(store, other_volume), REPLICA_E_MALFORMED);
    assert_int_equal(store_changed(store, no_dot), REPLICA_E_MALFORMED);
    assert_int_equal(store_changed(store, no_stamp), REPLICA_E_MALFORMED);
    assert_int_equal(replica_volume_state(store->volume)->stored.n, 0);
}

static void make_proposal(struct replica_buffer *out, uint8_t commit, uint8_t writer)
{
    struct replica_delta delta = {.volume = support_id(9, 9),
                                  .commit = support_id(2, commit),
                                  .node = support_id(6, writer),
                                  .op_count = 3};
    struct replica_buffer ops;
    replica_buffer_init(&ops);
    pack_ops(&ops, commit, 3);
    delta.ops = ops.data;
    delta.ops_size = ops.size;
    replica_buffer_clear(out);
    replica_delta_pack(out, &delta);
    replica_buffer_close(&ops);
}

static void proposals_wait_for_their_outcome(void **state)
{
    struct store *store = *state;
    struct replica_content_id content = {.root = {3}, .length = 70}, other = {.root = {4}, .length = 70};
    struct replica_id commit = support_id(2, 1), unknown = support_id(2, 99);
    struct replica_buffer proposal, different, read;
    bool pinned;
    replica_buffer_init(&proposal);
    replica_buffer_init(&different);
    replica_buffer_init(&read);
    make_records(store->contents);
    make_proposal(&proposal, 1, 1);
    assert_int_equal(
        replica_volume_proposal_add(store->volume, records[0].data, records[0].size, &store->log),
        REPLICA_E_MALFORMED); /* minted */
    assert_int_equal(replica_volume_proposal_add(store->volume, proposal.data, proposal.size, &store->log),
                     0);
    assert_int_equal(replica_volume_proposal_add(store->volume, proposal.data, proposal.size, &store->log),
                     0);
    assert_int_equal(store->log.count, 1);
    replica_buffer_append(&different, proposal.data, proposal.size);
    different.data[different.size - 1 - 20 /* inside the dot's actor */] ^= 1;
    assert_int_equal(replica_volume_proposal_add(store->volume, different.data, different.size, &store->log),
                     REPLICA_E_MISMATCH);
    make_proposal(&proposal, 1, 2); /* its writer has become another store */
    assert_int_equal(replica_volume_proposal_add(store->volume, proposal.data, proposal.size, &store->log),
                     0);
    replica_volume_need(store->volume, &commit, &content, &store->log);
    assert_int_equal(replica_volume_proposal_read(store->volume, &commit, &read), 0);
    assert_memory_equal(read.data, proposal.data, proposal.size);
    store_flush(store);
    store_load(store);
    assert_int_equal(replica_volume_proposal_read(store->volume, &commit, &read), 0);
    assert_int_equal(read.size, proposal.size);
    assert_int_equal(replica_volume_proposal_read(store->volume, &unknown, &read), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_volume_need_exists(store->log_kv, NULL, &content, &pinned), 0);
    assert_true(pinned);
    assert_int_equal(replica_volume_need_exists(store->log_kv, &replica_volume_state(store->volume)->id,
                                                &content, &pinned),
                     0);
    assert_true(pinned);
    assert_int_equal(replica_volume_need_exists(store->log_kv, &commit, &content, &pinned),
                     0); /* no such volume */
    assert_false(pinned);
    assert_int_equal(replica_volume_need_exists(store->log_kv, NULL, &other, &pinned), 0);
    assert_false(pinned);
    replica_buffer_close(&proposal);
    replica_buffer_close(&different);
    replica_buffer_close(&read);
}

static void minting_holding_and_the_end_of_a_proposal(void **state)
{
    struct store *store = *state;
    const struct replica_volume_state *volume = replica_volume_state(store->volume);
    struct replica_content_id content = {.length = 1000};
    struct replica_actor actor = support_actor(1, 1);
    struct replica_id commit = support_id(2, 1);
    struct replica_buffer proposal, record;
    struct replica_dot dot, found;
    bool pinned;
    replica_buffer_init(&proposal);
    replica_buffer_init(&record);
    for (uint8_t i = 1; i <= 2; i++) {
        make_proposal(&proposal, i, 1);
        assert_int_equal(
            replica_volume_proposal_add(store->volume, proposal.data, proposal.size, &store->log), 0);
        assert_int_equal(replica_volume_mint(store->volume, &actor, proposal.data, proposal.size, 50u + i,
                                             &store->log, &dot, &record),
                         0);
        assert_true(dot.seq == i);
        store_flush(store);
    }
    assert_int_equal(
        replica_volume_mint(store->volume, &actor, record.data, 5, 50, &store->log, &dot, &record),
        REPLICA_E_CORRUPT);
    dot = dot_of(1, 1);
    assert_int_equal(replica_volume_find(store->volume, &commit, &volume->held, &found),
                     REPLICA_E_NOTFOUND); /* not held yet */
    assert_int_equal(replica_volume_hold(store->volume, &dot), 0);
    assert_int_equal(replica_volume_find(store->volume, &commit, &volume->held, &found), 0);
    assert_true(found.seq == 1);
    replica_volume_set_durable(store->volume, &volume->held);
    memset(content.root, 1, sizeof content.root);
    replica_volume_need(store->volume, &commit, &content, &store->log);
    store_commit_all(store);
    store_apply_all(store);
    assert_int_equal(replica_volume_proposal_read(store->volume, &commit, &record), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_volume_need_exists(store->log_kv, NULL, &content, &pinned), 0);
    assert_true(pinned); /* its op list does not name it: the pin is not of a known content */
    store_load(store);
    assert_true(replica_vector_get(&replica_volume_state(store->volume)->held, &actor) == 1);
    assert_true(replica_vector_get(&replica_volume_state(store->volume)->stored, &actor) == 2);
    replica_buffer_close(&proposal);
    replica_buffer_close(&record);
}

static void a_commit_that_cannot_fit(void **state)
{
    struct store *store = *state;
    struct replica_vector many = {.n = 0}, more = {.n = 0};
    bool rose;
    for (uint64_t i = 0; i < REPLICA_VECTOR_MAX; i++) {
        struct replica_actor actor = support_actor(i, 1), other = support_actor(100 + i, 1);
        replica_vector_set(&many, &actor, 1);
        replica_vector_set(&more, &other, 1);
    }
    assert_int_equal(replica_volume_commit(store->volume, &many, &store->log, &rose), 0);
    assert_true(rose);
    assert_int_equal(replica_volume_commit(store->volume, &many, &store->log, &rose), 0);
    assert_false(rose);
    assert_int_equal(replica_volume_commit(store->volume, &more, &store->log, &rose), REPLICA_E_TOOBIG);
    assert_false(rose);
    assert_true(replica_vector_equal(&replica_volume_state(store->volume)->committed, &many));
}

/* Nothing is ordered before what it depends on, nor applied before its place is durable. */
static void the_order_respects_causes(void **state)
{
    struct store *store = *state;
    const struct replica_volume_state *volume = replica_volume_state(store->volume);
    struct replica_content_id wanted;
    struct replica_dot dot, first = dot_of(1, 1);
    size_t n, reads = 0;
    make_records(store->contents);
    store_record(store, 1); /* needs a1 */
    store_commit_all(store);
    assert_int_equal(replica_volume_order(store->volume, 10, &store->log, &n), 0);
    assert_int_equal(n, 0);
    store_record(store, 0);
    assert_int_equal(replica_volume_order(store->volume, 10, &store->log, &n), 0);
    assert_int_equal(n, 0); /* a1 is not known to be committed */
    store_commit_all(store);
    assert_int_equal(replica_volume_order(store->volume, 1, &store->log, &n), 0);
    assert_int_equal(n, 1);
    assert_int_equal(replica_volume_order(store->volume, 10, &store->log, &n), 0);
    assert_int_equal(n, 1);
    store_flush(store);
    assert_int_equal(replica_volume_at(store->volume, 1, &dot), 0);
    assert_int_equal(replica_actor_compare(&dot.actor, &first.actor), 0);
    assert_int_equal(replica_volume_at(store->volume, 3, &dot), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_volume_apply(store->volume, &reads, &store->log, &store->map, &wanted), 0);
    assert_true(volume->applied_seq == 0);
    replica_volume_order_synced(store->volume, 1);
    int rv;
    do {
        rv = replica_volume_apply(store->volume, &reads, &store->log, &store->map, &wanted);
        store_flush(store);
    } while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    assert_true(volume->applied_seq == 1);
    assert_int_equal(replica_volume_apply(store->volume, &reads, &store->log, &store->map, &wanted), 0);
    assert_true(volume->applied_seq == 1);
}

static void an_op_list_that_is_missing_is_asked_for(void **state)
{
    struct store *store = *state;
    struct replica_contents *elsewhere;
    struct replica_content_id wanted;
    size_t n, reads = 0;
    assert_int_equal(memory_contents_new(&elsewhere), 0);
    make_records(elsewhere);
    for (size_t i = 0; i < 6; i++)
        store_record(store, i);
    store_commit_all(store);
    assert_int_equal(replica_volume_order(store->volume, 10, &store->log, &n), 0);
    store_flush(store);
    replica_volume_order_synced(store->volume, 6);
    while (replica_volume_apply(store->volume, &reads, &store->log, &store->map, &wanted) == REPLICA_E_AGAIN)
        store_flush(store);
    assert_true(replica_volume_state(store->volume)->applied_seq == 5);
    assert_true(replica_content_id_equal(&wanted, &big_list));
    make_records(store->contents); /* it arrives */
    store_apply_all(store);
    assert_true(replica_volume_state(store->volume)->applied_seq == 6);
    replica_contents_destroy(&elsewhere);
}

struct seen {
    uint64_t seqs[20];
    bool committed[20];
    size_t n;
};

static int see(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    struct seen *seen = context;
    assert_true(delta->op_count > 0);
    seen->seqs[seen->n] = apply_seq;
    seen->committed[seen->n++] = committed;
    return 0;
}

static void commits_are_listed_newest_first(void **state)
{
    struct store *store = *state;
    struct seen seen = {.n = 0};
    make_records(store->contents);
    for (size_t i = 0; i < 3; i++)
        store_record(store, i);
    store_commit_all(store);
    store_apply_all(store);
    store_record(store, 3);
    store_flush(store);
    assert_int_equal(replica_volume_commits(store->volume, 0, 10, see, &seen), 0);
    assert_int_equal(seen.n, 4);
    assert_true(seen.seqs[0] == 0 && !seen.committed[0] && seen.seqs[1] == 3 && seen.seqs[3] == 1 &&
                seen.committed[3]);
    seen.n = 0;
    assert_int_equal(replica_volume_commits(store->volume, 3, 1, see, &seen), 0);
    assert_true(seen.n == 1 && seen.seqs[0] == 2);
    seen.n = 0;
    assert_int_equal(replica_volume_commits(store->volume, 99, 10, see, &seen), 0);
    assert_int_equal(seen.n, 3);
}

static int expect_retry_of_b3(void *context, uint64_t apply_seq, bool committed,
                              const struct replica_delta *delta)
{
    const struct replica_dot retry = dot_of(2, 3);
    (void)committed;
    assert_int_equal(replica_volume_ids_is_retry(context, delta, apply_seq),
                     delta->dot.seq == retry.seq &&
                         replica_actor_compare(&delta->dot.actor, &retry.actor) == 0);
    return 0;
}

static void only_the_second_delta_of_a_commit_is_a_retry(void **state)
{
    struct store *store = *state;
    make_records(store->contents);
    for (size_t i = 0; i < 7; i++) {
        store_record(store, i);
        store_flush(store);
        assert_int_equal(replica_volume_commits(store->volume, 0, 10, expect_retry_of_b3, store->volume), 0);
        store_commit_all(store);
        store_apply_all(store);
    }
    assert_int_equal(replica_volume_commits(store->volume, 0, 10, expect_retry_of_b3, store->volume), 0);
}

static void a_newer_or_damaged_head_is_told(void **state)
{
    struct store *store = *state;
    struct replica_volume_options options = {
        .log = store->log_kv, .map = store->map_kv, .contents = store->contents, .volume = support_id(9, 9)};
    struct replica_volume *volume = NULL;
    struct replica_buffer value;
    uint8_t key[18] = {'v'};
    memcpy(key + 1, options.volume.bytes, 16);
    key[17] = 'h';
    replica_buffer_init(&value);
    replica_pack_array(&value, 7);
    replica_pack_uint(&value, 2); /* a version to come, with whatever else it has */
    for (size_t i = 0; i < 6; i++)
        replica_pack_nil(&value);
    replica_kv_batch_put(&store->log, key, sizeof key, value.data, value.size);
    store_flush(store);
    assert_int_equal(replica_volume_new(&options, &volume), REPLICA_E_VERSION);
    replica_kv_batch_put(&store->log, key, sizeof key, "\xc1", 1);
    store_flush(store);
    assert_int_equal(replica_volume_new(&options, &volume), REPLICA_E_CORRUPT);
    assert_null(volume);
    replica_buffer_close(&value);
}

/* A second dot for an id changes nothing, in whatever order the two come. */
static void a_second_dot_changes_nothing(void **state)
{
    struct store *store = *state;
    struct replica_entry file = support_content_file(2, 1000); /* which its ops name */
    struct replica_id commit = support_id(2, 2);
    struct replica_totals before;
    bool pinned;
    make_records(store->contents);
    for (size_t i = 0; i < 6; i++)
        store_record(store, i);
    store_commit_all(store);
    store_apply_all(store);
    before = replica_volume_state(store->volume)->totals;
    store_record(store, 6);
    replica_volume_need(store->volume, &commit, &file.blob.content, &store->log); /* as who holds it does */
    store_commit_all(store);
    store_apply_all(store);
    assert_int_equal(replica_volume_need_exists(store->log_kv, NULL, &file.blob.content, &pinned), 0);
    assert_false(pinned); /* else its bytes could never go */
    assert_true(replica_volume_state(store->volume)->applied_seq == 7);
    assert_memory_equal(&before, &replica_volume_state(store->volume)->totals, sizeof before);
}

static void store_ops(struct store *store, const struct replica_dot *dot, const struct replica_buffer *ops)
{
    struct replica_delta delta = {.volume = support_id(9, 9),
                                  .commit = support_id(3, dot->seq),
                                  .stamp_hlc = 5,
                                  .dot = *dot,
                                  .ops = ops->data,
                                  .ops_size = ops->size};
    struct replica_buffer record;
    replica_buffer_init(&record);
    replica_delta_pack(&record, &delta);
    assert_int_equal(replica_volume_store(store->volume, record.data, record.size, &store->log), 0);
    replica_buffer_close(&record);
}

/* A voter says that deltas are committed which no other could have acked: their op lists count as far as they
 * are sound. */
static void what_no_voter_acks_harms_nobody(void **state)
{
    static const uint8_t garbage = 0xc1;
    struct store *store = *state;
    struct replica_dot first = dot_of(3, 1), second = dot_of(3, 2);
    struct replica_buffer ops;
    replica_buffer_init(&ops);
    pack_ops(&ops, 1, 3);
    pack_ops(&ops, 1, 3); /* each target once more */
    store_ops(store, &first, &ops);
    replica_buffer_clear(&ops);
    pack_ops(&ops, 2, 2);
    replica_buffer_append(&ops, &garbage, 1);
    store_ops(store, &second, &ops);
    store_commit_all(store);
    store_apply_all(store);
    assert_int_equal(replica_volume_state(store->volume)->applied_seq, 2);
    assert_int_equal(replica_volume_state(store->volume)->totals.files, 3 + 2);
    replica_buffer_close(&ops);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(deltas_are_stored_in_order),
        TEST(what_is_no_delta_of_this_volume),
        TEST(proposals_wait_for_their_outcome),
        TEST(minting_holding_and_the_end_of_a_proposal),
        TEST(a_commit_that_cannot_fit),
        TEST(the_order_respects_causes),
        TEST(an_op_list_that_is_missing_is_asked_for),
        TEST(commits_are_listed_newest_first),
        TEST(only_the_second_delta_of_a_commit_is_a_retry),
        TEST(a_newer_or_damaged_head_is_told),
        TEST(a_second_dot_changes_nothing),
        TEST(what_no_voter_acks_harms_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
