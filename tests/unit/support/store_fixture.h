/* A store in memory with one volume, whose test is its shell. */
#ifndef TESTS_UNIT_STORE_FIXTURE_H
#define TESTS_UNIT_STORE_FIXTURE_H

#include "memory_contents.h"
#include "replica/kv_memory.h"
#include "replica/transaction.h"
#include "replica/volume.h"
#include "replica_support.h"

struct store {
    struct replica_kv *log_kv, *map_kv;
    struct replica_contents *contents;
    struct replica_volume *volume;
    struct replica_kv_batch log, map; /* of the step under way */
    struct replica_transaction log_transaction, map_transaction;
    /* image_fixture.h: */
    uint64_t seq;  /* commits so far */
    uint64_t back; /* how far their stamps lie in the past */
};

static inline struct replica_volume_options store_options(const struct store *store)
{
    return (struct replica_volume_options){.log = store->log_kv,
                                           .map = store->map_kv,
                                           .contents = store->contents,
                                           .volume = support_id(9, 9),
                                           .store = support_id(1, 1)};
}

/* As a new process does; what was not flushed is gone. */
static inline void store_load(struct store *store)
{
    struct replica_volume_options options = store_options(store);
    options.log = support_transaction(&store->log_transaction, store->log_kv, &store->log);
    options.map = support_transaction(&store->map_transaction, store->map_kv, &store->map);
    replica_volume_destroy(&store->volume);
    replica_kv_batch_clear(&store->log);
    replica_kv_batch_clear(&store->map);
    assert_int_equal(replica_volume_new(&options, &store->volume), 0);
}

static inline void store_open(struct store *store)
{
    memset(store, 0, sizeof *store);
    assert_int_equal(replica_kv_memory_new(&store->log_kv), 0);
    assert_int_equal(replica_kv_memory_new(&store->map_kv), 0);
    assert_int_equal(memory_contents_new(&store->contents), 0);
    replica_kv_batch_init(&store->log);
    replica_kv_batch_init(&store->map);
    store_load(store);
}

static inline void store_close(struct store *store)
{
    replica_volume_destroy(&store->volume);
    replica_contents_destroy(&store->contents);
    replica_kv_destroy(&store->log_kv);
    replica_kv_destroy(&store->map_kv);
    replica_kv_batch_close(&store->log);
    replica_kv_batch_close(&store->map);
}

static inline void store_flush(struct store *store)
{
    support_apply(store->log_kv, &store->log);
    support_apply(store->map_kv, &store->map);
}

/* All that is stored is known to be committed from now on. */
static inline void store_commit_all(struct store *store)
{
    struct replica_vector stored = replica_volume_state(store->volume)->stored;
    bool rose;
    assert_int_equal(replica_volume_commit(store->volume, &stored, &store->log, &rose), 0);
}

/* All that is committed. */
static inline void store_apply_all(struct store *store)
{
    struct replica_content_id wanted;
    size_t n, reads = 0;
    int rv;
    assert_int_equal(replica_volume_order(store->volume, 1000, &store->log, &n), 0);
    store_flush(store);
    assert_int_equal(replica_kv_sync(store->log_kv), 0);
    replica_volume_order_synced(store->volume, replica_volume_state(store->volume)->ordered_seq);
    do {
        rv = replica_volume_apply(store->volume, &reads, &store->log, &store->map, &wanted);
        store_flush(store);
    } while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
}

#endif
