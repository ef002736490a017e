/* Actors end with their voters: what lies beyond the cut never was, and vectors stay small however often
 * voters change. */
#include "gossip/configuration.h"
#include "store_fixture.h"

#define VOTERS  3
#define CHANGES 300

static const struct replica_volume_state *state_of(const struct store *store)
{
    return replica_volume_state(store->volume);
}

/* Mints a commit of that number as the actor, and holds it. */
static struct replica_dot mint(struct store *store, const struct replica_actor *actor, uint64_t commit,
                               struct replica_buffer *ret_record)
{
    struct replica_delta delta = {.volume = support_id(9, 9), .commit = support_id(2, commit)};
    struct replica_op op = {.path = support_path("file"), .entry = support_file("text")};
    struct replica_buffer ops, proposal;
    struct replica_dot dot;
    replica_buffer_init(&ops);
    replica_buffer_init(&proposal);
    replica_op_pack(&ops, &op);
    delta.op_count = 1;
    delta.ops = ops.data;
    delta.ops_size = ops.size;
    replica_delta_pack(&proposal, &delta);
    assert_int_equal(replica_volume_mint(store->volume, actor, proposal.data, proposal.size, commit + 1,
                                         &store->log, &dot, ret_record),
                     0);
    assert_int_equal(replica_volume_hold(store->volume, &dot), 0);
    store_flush(store);
    replica_buffer_close(&ops);
    replica_buffer_close(&proposal);
    return dot;
}

/* Applies all that is committed, this included. */
static void apply(struct store *store, const struct replica_vector *committed)
{
    bool rose;
    assert_int_equal(replica_volume_commit(store->volume, committed, &store->log, &rose), 0);
    store_apply_all(store);
}

static int count(void *context, const uint8_t *proposal, size_t n)
{
    unsigned *discarded = context;
    (void)proposal;
    assert_true(n > 0);
    (*discarded)++;
    return 0;
}

/* Returns how many deltas never were. */
static unsigned end(struct store *store, const struct gossip_configuration *configuration)
{
    unsigned discarded = 0;
    const struct replica_volume_ended ended = {.since = configuration->minting,
                                               .cut = configuration->cut,
                                               .holds = true,
                                               .discarded = count,
                                               .context = &discarded};
    size_t reads = 0;
    assert_int_equal(replica_volume_end(store->volume, &ended, &reads, &store->log), 0);
    store_flush(store);
    return discarded;
}

static void beyond_the_cut_nothing_was(void **state)
{
    struct gossip_configuration configuration = {.minting = 2};
    const struct replica_actor actor = support_actor(1, 1);
    struct replica_id kept = support_id(2, 1), lost = support_id(2, 2);
    struct replica_buffer record;
    struct replica_dot dot;
    struct store store;
    (void)state;
    store_open(&store);
    replica_buffer_init(&record);
    mint(&store, &actor, 1, &record);
    mint(&store, &actor, 2, &record);
    assert_int_equal(replica_vector_set(&configuration.cut, &actor, 1), 0);
    assert_int_equal(end(&store, &configuration), 1);
    assert_int_equal(replica_volume_find(store.volume, &kept, &state_of(&store)->committed, &dot), 0);
    assert_int_equal(replica_volume_find(store.volume, &lost, &state_of(&store)->committed, &dot),
                     REPLICA_E_NOTFOUND);
    assert_int_equal(replica_volume_proposal_read(store.volume, &lost, &record), 0); /* for its writer */
    assert_int_equal(replica_volume_proposal_read(store.volume, &kept, &record), REPLICA_E_NOTFOUND);
    apply(&store, &configuration.cut);
    assert_int_equal(state_of(&store)->applied_seq, 1);
    assert_int_equal(state_of(&store)->applied.since, 2);
    assert_int_equal(end(&store, &configuration), 0); /* again: as after a restart */
    replica_buffer_close(&record);
    store_close(&store);
}

/* The store hears of two changes at once, and has all deltas of the first epoch only. */
static void an_earlier_cut_stays_stored(void **state)
{
    struct gossip_configuration configuration = {.minting = 3};
    const struct replica_actor first = support_actor(1, 1), second = support_actor(2, 2);
    struct replica_buffer record;
    struct store store;
    (void)state;
    store_open(&store);
    replica_buffer_init(&record);
    mint(&store, &first, 1, &record);
    assert_int_equal(replica_vector_set(&configuration.cut, &first, 1), 0);
    assert_int_equal(replica_vector_set(&configuration.cut, &second, 1), 0);
    assert_int_equal(end(&store, &configuration), 0);
    assert_true(replica_volume_has_stored(store.volume, &(struct replica_vector){.since = 2}));
    assert_false(replica_volume_has_stored(store.volume, &(struct replica_vector){.since = 3}));
    replica_buffer_close(&record);
    store_close(&store);
}

/* Each epoch has voters of its own, who commit something. `late` sleeps through `asleep` changes at a time,
 * and then gets what it missed. */
static void live(size_t asleep, bool catches_up)
{
    struct gossip_configuration configuration = {.minting = 1};
    struct replica_buffer records[CHANGES][VOTERS];
    struct store store, late;
    store_open(&store);
    store_open(&late);
    for (uint64_t epoch = 1; epoch <= CHANGES; epoch++) {
        struct replica_vector committed = {.n = 0};
        for (uint64_t i = 0; i < VOTERS; i++) {
            const struct replica_actor actor = support_actor(epoch * VOTERS + i, epoch);
            struct replica_buffer *record = &records[epoch - 1][i];
            replica_buffer_init(record);
            mint(&store, &actor, epoch * VOTERS + i, record);
            assert_int_equal(replica_vector_set(&committed, &actor, 1), 0);
        }
        apply(&store, &committed);
        gossip_configuration_add_cut(&configuration, &committed, &configuration.cut);
        configuration.minting = epoch + 1;
        (void)end(&store, &configuration);
        assert_int_equal(state_of(&store)->stored.n, 0); /* all of it has ended, and is here */
        assert_int_equal(state_of(&store)->applied.since, epoch + 1);
        assert_true(configuration.cut.n <= REPLICA_VECTOR_MAX - GOSSIP_VOTERS_MAX);
        if (epoch % asleep != 0)
            continue;
        (void)end(&late, &configuration);
        for (uint64_t missed = epoch - asleep; missed < epoch; missed++)
            for (size_t i = 0; i < VOTERS && catches_up; i++)
                assert_int_equal(replica_volume_store(late.volume, records[missed][i].data,
                                                      records[missed][i].size, &late.log),
                                 0);
        store_flush(&late);
        if (!catches_up) { /* what became of the oldest is not known any more: it needs an image */
            assert_true(state_of(&late)->stored.since < configuration.cut.since);
            break;
        }
        apply(&late, &(struct replica_vector){.n = 0});
        assert_int_equal(state_of(&late)->applied.since, epoch + 1);
        assert_int_equal(state_of(&late)->applied_seq, state_of(&store)->applied_seq);
    }
    for (size_t i = 0; i < (catches_up ? CHANGES : asleep) * VOTERS; i++)
        replica_buffer_close(&records[i / VOTERS][i % VOTERS]);
    store_close(&store);
    store_close(&late);
}

static void vectors_stay_small(void **state)
{
    (void)state;
    live(1, true);
}

static void several_changes_can_be_missed(void **state)
{
    (void)state;
    live(6, true);
    live(10, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(beyond_the_cut_nothing_was),
        cmocka_unit_test(an_earlier_cut_stays_stored),
        cmocka_unit_test(vectors_stay_small),
        cmocka_unit_test(several_changes_can_be_missed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
