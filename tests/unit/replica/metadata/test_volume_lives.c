/* After a loss of power at any point, with the log and the map cut anywhere after their last sync, a restart
 * reaches the same state at the same places; and what a log lets go of while it lives. */
#include "replica/need.h"
#include "volume_fixture.h"

struct life {
    struct store store;
    size_t budget; /* batches until the power goes */
    bool dead;
    bool truncating;
    struct replica_dot places[64]; /* by apply_seq, as far as synced */
    uint64_t places_n;
};

static void begin(struct life *life)
{
    *life = (struct life){.budget = SIZE_MAX};
    store_open(&life->store);
    make_records(life->store.contents);
    assert_int_equal(replica_contents_sync(life->store.contents), 0);
}

static const struct replica_volume_state *state_of(const struct life *life)
{
    return replica_volume_state(life->store.volume);
}

static void write_batch(struct life *life, struct replica_kv *kv, struct replica_kv_batch *batch)
{
    if (batch->count == 0)
        return;
    if (!life->dead)
        assert_int_equal(replica_kv_write(kv, batch), 0);
    if (!life->dead && --life->budget == 0)
        life->dead = true; /* before anything else, a sync included */
    replica_kv_batch_clear(batch);
}

static void flush(struct life *life)
{
    write_batch(life, life->store.log_kv, &life->store.log);
    write_batch(life, life->store.map_kv, &life->store.map);
}

/* The scenario, until the power goes */

static void note_places(struct life *life)
{
    uint64_t n = state_of(life)->ordered_seq;
    for (uint64_t seq = life->places_n + 1; seq <= n; seq++)
        assert_int_equal(replica_volume_at(life->store.volume, seq, &life->places[seq]), 0);
    life->places_n = n;
}

static void sync_log(struct life *life)
{
    if (life->dead)
        return;
    assert_int_equal(replica_kv_sync(life->store.log_kv), 0);
    note_places(life);
    replica_volume_order_synced(life->store.volume, life->places_n);
    replica_volume_set_durable(life->store.volume, &state_of(life)->held);
}

static void advance(struct life *life, size_t applies)
{
    struct store *store = &life->store;
    struct replica_content_id wanted;
    size_t n, reads = 0;
    if (life->dead)
        return;
    assert_int_equal(replica_volume_order(store->volume, 2, &store->log, &n), 0);
    flush(life);
    for (size_t i = 0; i < applies && !life->dead; i++) {
        int rv = replica_volume_apply(store->volume, &reads, &store->log, &store->map, &wanted);
        assert_true(rv == 0 || rv == REPLICA_E_AGAIN);
        flush(life);
    }
}

static void checkpoint(struct life *life)
{
    struct store *store = &life->store;
    if (life->dead)
        return;
    replica_volume_checkpoint_take(store->volume);
    assert_int_equal(replica_kv_sync(store->map_kv), 0);
    assert_int_equal(replica_volume_checkpoint_write(store->volume, &store->log), 0);
    assert_true(state_of(life)->checkpoint_seq == state_of(life)->applied_seq);
    flush(life);
}

/* Cuts the log down to so many bytes, as far as it may, one piece after the other. */
static void truncate_log(struct life *life, uint64_t bytes_max)
{
    struct store *store = &life->store;
    size_t reads = 0;
    int rv = REPLICA_E_AGAIN;
    while (rv == REPLICA_E_AGAIN && !life->dead) {
        rv = replica_volume_truncate(store->volume, bytes_max, 0, NULL, &reads, &store->log);
        flush(life);
    }
    assert_true(rv == 0 || life->dead);
}

static void scenario(struct life *life)
{
    for (size_t i = 0; i < DELTAS && !life->dead; i++) {
        struct replica_delta delta;
        assert_int_equal(replica_delta_decode(records[i].data, records[i].size, &delta), 0);
        store_record(&life->store, i);
        assert_int_equal(replica_volume_hold(life->store.volume, &delta.dot), 0);
        flush(life);
        if (i % 2 == 1 || life->dead)
            continue;
        store_commit_all(&life->store);
        flush(life);
        advance(life, 1);
        sync_log(life);
        advance(life, 2);
        if (i == 2 || i == 4)
            checkpoint(life);
        if (i == 4 && life->truncating)
            truncate_log(life, 0);
    }
    sync_log(life);
    advance(life, 4);
}

/* What a node does after a start: what it lacks comes from peers again. */
static void recover(struct life *life)
{
    const struct replica_volume_state *state = state_of(life);
    struct store *store = &life->store;
    struct replica_actor actor = support_actor(1, 1);
    struct replica_vector committed;
    uint8_t hash[REPLICA_HASH_SIZE];
    bool rose;
    assert_true(state->applied_seq <= state->ordered_seq && state->ordered_seq >= life->places_n);
    assert_true(replica_vector_covers(&state->stored, &state->held) &&
                replica_vector_covers(&state->stored, &state->ordered) &&
                replica_vector_covers(&state->ordered, &state->applied));
    for (uint64_t seq = state->base_seq + 1; seq <= life->places_n; seq++) {
        struct replica_dot dot;
        assert_int_equal(replica_volume_at(store->volume, seq, &dot), 0);
        assert_int_equal(replica_actor_compare(&dot.actor, &life->places[seq].actor), 0);
        assert_true(dot.seq == life->places[seq].seq);
    }
    for (size_t i = 0; i < DELTAS; i++) {
        int rv = replica_volume_store(store->volume, records[i].data, records[i].size, &store->log);
        assert_true(rv == 0 || rv == REPLICA_E_EXISTS);
    }
    /* This time the second actor is heard of first: what has no durable place yet gets another. */
    committed = state->stored;
    assert_int_equal(replica_vector_set(&committed, &actor, 1), 0);
    assert_int_equal(replica_volume_commit(store->volume, &committed, &store->log, &rose), 0);
    store_apply_all(store);
    store_commit_all(store);
    store_apply_all(store);
    assert_true(state->applied_seq == DELTAS);
    assert_int_equal(replica_map_state_hash(replica_volume_map(store->volume), state->applied_seq, hash), 0);
    assert_memory_equal(hash, state->totals.state_hash, sizeof hash);
}

/* Runs until `budget` batches are written, keeps so many of those that were not synced, and starts again.
 * Returns how many were written. */
static size_t live_through(size_t budget, size_t cut, bool truncating, struct replica_totals *ret_totals,
                           size_t *ret_cuts)
{
    struct life life;
    size_t logs, maps;
    begin(&life);
    life.budget = budget;
    life.truncating = truncating;
    scenario(&life);
    budget -= life.budget;
    logs = replica_kv_memory_pending(life.store.log_kv);
    maps = replica_kv_memory_pending(life.store.map_kv);
    *ret_cuts = (logs + 1) * (maps + 1);
    replica_kv_memory_crash(life.store.log_kv, cut % (logs + 1));
    replica_kv_memory_crash(life.store.map_kv, cut / (logs + 1));
    assert_int_equal(memory_contents_lose_power(&life.store.contents, REPLICA_DISK_MEMORY_LOSE_ALL, 0), 0);
    store_load(&life.store);
    recover(&life);
    *ret_totals = state_of(&life)->totals;
    store_close(&life.store);
    return budget;
}

/* Every pair of lost suffixes, of the log and of the map. */
static void lose_power_everywhere(bool truncating)
{
    struct replica_totals expected, got;
    size_t cuts, crashes = 0, batches = live_through(SIZE_MAX / 2, 0, truncating, &expected, &cuts);
    assert_true(batches > 20);
    for (size_t budget = 1; budget <= batches; budget++) {
        cuts = 1;
        for (size_t cut = 0; cut < cuts; cut++, crashes++) {
            live_through(budget, cut, truncating, &got, &cuts);
            assert_memory_equal(&expected, &got, sizeof expected);
        }
    }
    assert_true(crashes > 4 * batches);
}

static void power_may_go_at_any_point(void **state)
{
    (void)state;
    lose_power_everywhere(false);
    lose_power_everywhere(true);
}

/* The map is gone while the log believes it durable: everything is applied again, at the same places. */
static void a_lost_map_is_rebuilt(void **state)
{
    struct replica_totals totals;
    struct life life;
    (void)state;
    begin(&life);
    scenario(&life);
    recover(&life);
    checkpoint(&life);
    totals = state_of(&life)->totals;
    store_load(&life.store);
    assert_true(state_of(&life)->applied_seq == DELTAS); /* nothing to do for a map that is well */
    replica_kv_destroy(&life.store.map_kv);
    assert_int_equal(replica_kv_memory_new(&life.store.map_kv), 0);
    store_load(&life.store);
    assert_true(state_of(&life)->applied_seq == 0);
    assert_true(state_of(&life)->ordered_seq == DELTAS);
    recover(&life);
    assert_memory_equal(&totals, &state_of(&life)->totals, sizeof totals);
    checkpoint(&life);
    store_load(&life.store);
    assert_true(state_of(&life)->applied_seq == DELTAS);
    store_close(&life.store);
}

/* A delta has its place in the log, durably, before the map shows it: a map that shows more proves that the
 * log is not what it was. */
static void a_log_that_lost_what_the_map_shows_is_refused(void **state)
{
    struct replica_volume_options options;
    struct replica_volume *volume = NULL;
    struct life life;
    (void)state;
    begin(&life);
    scenario(&life);
    replica_kv_destroy(&life.store.log_kv);
    assert_int_equal(replica_kv_memory_new(&life.store.log_kv), 0);
    options = store_options(&life.store);
    assert_int_equal(replica_volume_new(&options, &volume), REPLICA_E_STALE);
    assert_null(volume);
    store_close(&life.store);
}

static int see_none(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    (void)context;
    (void)committed;
    (void)delta;
    fail_msg("commit %llu is listed", (unsigned long long)apply_seq);
    return 0;
}

static void the_log_is_cut_by_size(void **state)
{
    const struct replica_volume_state *at;
    const struct replica_id none = {{0}}, commit = support_id(2, 1);
    struct replica_vector kept = {.n = 0};
    struct replica_dot dot = dot_of(1, 1), found;
    struct life life;
    struct store *store = &life.store;
    uint64_t bytes;
    size_t reads = 0;
    (void)state;
    begin(&life);
    at = state_of(&life);
    for (size_t i = 0; i < DELTAS; i++)
        store_record(store, i);
    replica_volume_need(store->volume, &none, &big_list, &store->log);
    store_commit_all(store);
    store_apply_all(store);
    bytes = at->log_bytes;
    assert_true(bytes > big_list.length);
    truncate_log(&life, 0); /* nothing: the map is not durable yet */
    assert_true(at->base_seq == 0 && at->log_bytes == bytes);
    checkpoint(&life);
    truncate_log(&life, bytes); /* not longer than it may be */
    assert_true(at->base_seq == 0);
    assert_int_equal(replica_volume_truncate(store->volume, 0, 0, &kept, &reads, &store->log), 0);
    assert_true(at->base_seq == 0); /* nor what is to be kept */
    truncate_log(&life, bytes - 1);
    assert_true(at->base_seq > 0 && at->log_bytes <= bytes - bytes / 8);
    truncate_log(&life, 0);
    store_load(store);
    at = state_of(&life);
    assert_true(at->base_seq == DELTAS && at->log_bytes == 0 && at->applied_seq == DELTAS);
    assert_int_equal(replica_volume_read(store->volume, &dot, &records[DELTAS]), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_volume_at(store->volume, 1, &found), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_volume_find(store->volume, &commit, &at->applied, &found), 0);
    assert_int_equal(replica_volume_commits(store->volume, 0, 10, see_none, NULL), 0);
    store_close(store);
}

static struct replica_need_owner owner_of(struct life *life, const struct replica_id *commit)
{
    struct replica_need_owner owner;
    assert_int_equal(replica_need_find_owner(life->store.volume, commit, &owner), 0);
    return owner;
}

static void a_commit_owns_its_need_records_until_it_has_left_the_log(void **state)
{
    const struct replica_content_id file = {.length = 1};
    struct replica_buffer proposal = {0};
    struct replica_need_owner owner;
    struct replica_delta delta;
    struct life life;
    struct store *store = &life.store;
    (void)state;
    begin(&life);
    for (size_t i = 0; i == 0 || delta.ops != NULL; i++) /* the one whose op list is a content */
        assert_int_equal(replica_delta_decode(records[i].data, records[i].size, &delta), 0);
    assert_int_equal(owner_of(&life, &delta.commit).kind, REPLICA_NEED_NONE);

    delta.stamp_hlc = 0;
    delta.dot = (struct replica_dot){.seq = 0};
    replica_delta_pack(&proposal, &delta);
    assert_int_equal(replica_volume_proposal_add(store->volume, proposal.data, proposal.size, &store->log),
                     0);
    owner = owner_of(&life, &delta.commit);
    assert_int_equal(owner.kind, REPLICA_NEED_PROPOSAL);
    assert_true(replica_need_is_live(&owner, &file));

    for (size_t i = 0; i < DELTAS; i++)
        store_record(store, i);
    owner = owner_of(&life, &delta.commit);
    assert_int_equal(owner.kind, REPLICA_NEED_DELTA);
    assert_true(replica_need_is_live(&owner, &file));

    store_commit_all(store);
    store_apply_all(store);
    owner = owner_of(&life, &delta.commit);
    assert_false(replica_need_is_live(&owner, &file));
    assert_true(replica_need_is_live(&owner, &big_list));

    checkpoint(&life);
    truncate_log(&life, 0);
    assert_int_equal(replica_volume_proposal_add(store->volume, proposal.data, proposal.size, &store->log),
                     0);
    owner = owner_of(&life, &delta.commit);
    assert_false(replica_need_is_live(&owner, &big_list));
    replica_buffer_close(&proposal);
    store_close(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_log_is_cut_by_size),
        cmocka_unit_test(a_commit_owns_its_need_records_until_it_has_left_the_log),
        cmocka_unit_test(a_lost_map_is_rebuilt),
        cmocka_unit_test(a_log_that_lost_what_the_map_shows_is_refused),
        cmocka_unit_test(power_may_go_at_any_point),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
