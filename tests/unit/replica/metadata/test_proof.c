/* What a store says is marked, so that it knows its own words again, and nobody else's. */
#include "memory_contents.h"
#include "replica/kv_memory.h"
#include "replica/volume.h"
#include "replica_support.h"

static struct replica_secret secret_of(uint8_t byte)
{
    struct replica_secret secret;
    memset(secret.bytes, byte, sizeof secret.bytes);
    return secret;
}

static void say(struct replica_buffer *out, uint8_t secret, const char *kind, uint64_t number)
{
    const struct replica_secret own = secret_of(secret);
    replica_proof_begin(out, &own, kind);
    replica_pack_uint(out, number);
}

static void only_its_maker_knows_a_mark(void **state)
{
    static const uint8_t KNOWN[REPLICA_PROOF_SIZE] = {0xfb, 0x03, 0x09, 0xfc, 0xa5, 0xbc, 0x8b, 0x26,
                                                      0xa6, 0x75, 0xd0, 0xdf, 0x37, 0xfa, 0x98, 0xed};
    struct replica_proof proof, none = {{0}};
    struct replica_buffer statement;
    (void)state;
    say(&statement, 7, "held", 5);
    replica_proof_make(&statement, &proof);
    assert_memory_equal(proof.bytes, KNOWN, sizeof KNOWN); /* docs/internals/protocol-volumes.md, "Marks" */
    say(&statement, 7, "held", 5);
    assert_true(replica_proof_check(&statement, &proof));
    say(&statement, 8, "held", 5);
    assert_false(replica_proof_check(&statement, &proof));
    say(&statement, 7, "asked", 5);
    assert_false(replica_proof_check(&statement, &proof));
    say(&statement, 7, "held", 6);
    assert_false(replica_proof_check(&statement, &proof));
    say(&statement, 7, "held", 5);
    statement.failed = true; /* without memory nothing is proved, not even by no mark */
    assert_false(replica_proof_check(&statement, &none));
}

struct store {
    struct replica_kv *log, *map;
    struct replica_contents *contents;
    struct replica_volume *volume;
    struct replica_kv_batch batch;
    struct replica_transaction log_transaction;
};

static void begin(struct store *store, uint64_t number)
{
    struct replica_volume_options options = {.volume = support_id(9, 9),
                                             .store = support_actor(number, 1).store,
                                             .secret = secret_of((uint8_t)number)};
    assert_int_equal(replica_kv_memory_new(&store->log), 0);
    assert_int_equal(replica_kv_memory_new(&store->map), 0);
    assert_int_equal(memory_contents_new(&store->contents), 0);
    replica_kv_batch_init(&store->batch);
    options.log = support_transaction(&store->log_transaction, store->log, &store->batch);
    options.map = store->map;
    options.contents = store->contents;
    assert_int_equal(replica_volume_new(&options, &store->volume), 0);
}

static void end(struct store *store)
{
    replica_volume_destroy(&store->volume);
    replica_contents_destroy(&store->contents);
    replica_kv_destroy(&store->log);
    replica_kv_destroy(&store->map);
    replica_kv_batch_close(&store->batch);
}

static void mint(struct store *store, uint64_t number, uint8_t commit, struct replica_buffer *ret_record)
{
    const struct replica_actor actor = support_actor(number, 1);
    struct replica_delta delta = {
        .volume = support_id(9, 9), .commit = support_id(2, commit), .ops = (const uint8_t *)""};
    struct replica_buffer proposal;
    struct replica_dot dot;
    replica_buffer_init(&proposal);
    replica_delta_pack(&proposal, &delta);
    assert_int_equal(replica_volume_mint(store->volume, &actor, proposal.data, proposal.size, 50u + commit,
                                         &store->batch, &dot, ret_record),
                     0);
    support_apply(store->log, &store->batch);
    replica_buffer_close(&proposal);
}

/* Whoever has a delta can hold it against the store that minted it, and nothing else. */
static void others_keep_what_a_store_has_minted(void **state)
{
    struct replica_minted minted, other;
    struct replica_buffer record;
    struct store a, b;
    struct replica_id id = support_actor(1, 1).store;
    (void)state;
    begin(&a, 1);
    begin(&b, 2);
    replica_buffer_init(&record);
    assert_int_equal(replica_volume_minted(b.volume, &id, &minted), REPLICA_E_NOTFOUND);
    for (uint8_t commit = 1; commit <= 2; commit++) {
        mint(&a, 1, commit, &record);
        assert_int_equal(replica_volume_store(b.volume, record.data, record.size, &b.batch), 0);
        support_apply(b.log, &b.batch);
    }
    assert_int_equal(replica_volume_minted(b.volume, &id, &minted), 0);
    assert_int_equal(minted.dot.seq, 2);
    assert_true(replica_volume_proves(a.volume, &minted));
    assert_false(replica_volume_proves(b.volume, &minted));
    other = minted;
    other.commit = support_id(2, 1);
    assert_false(replica_volume_proves(a.volume, &other));
    other = minted;
    other.dot.seq = 3;
    assert_false(replica_volume_proves(a.volume, &other));
    replica_buffer_close(&record);
    end(&a);
    end(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_its_maker_knows_a_mark),
        cmocka_unit_test(others_keep_what_a_store_has_minted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
