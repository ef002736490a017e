/* Commits of many files at once. */
#ifndef TESTS_UNIT_IMAGE_FIXTURE_H
#define TESTS_UNIT_IMAGE_FIXTURE_H

#include "replica/image.h"
#include "store_fixture.h"

#include <stdio.h>
#include <stdlib.h>

/* Ops on dir/NNNNN for numbers from…to-1; tombstones if remove. */
static inline void pack_ops(struct replica_buffer *out, const char *dir, unsigned from, unsigned to,
                            bool remove, uint64_t *ret_n)
{
    char path[64];
    for (unsigned i = from; i < to; i++) {
        struct replica_op op = {.target = REPLICA_TARGET_PATH, .tombstone = remove};
        snprintf(path, sizeof path, "%s/%05u", dir, i);
        op.path = support_path(path);
        if (!remove)
            op.entry = support_file(path);
        replica_op_pack(out, &op);
        (*ret_n)++;
    }
}

/* One commit of the ops in `ops`. */
static inline void commit_ops(struct store *store, const struct replica_buffer *ops, uint64_t op_count)
{
    struct replica_delta *delta = calloc(1, sizeof *delta);
    struct replica_buffer record;
    assert_non_null(delta);
    replica_buffer_init(&record);
    delta->volume = support_id(9, 9);
    delta->dot = (struct replica_dot){support_actor(1, 1), ++store->seq};
    delta->commit = support_id(2, store->seq);
    delta->stamp_hlc = 100 + store->seq - store->back;
    delta->op_count = op_count;
    delta->ops = ops->data;
    delta->ops_size = ops->size;
    replica_delta_pack(&record, delta);
    assert_int_equal(replica_volume_store(store->volume, record.data, record.size, &store->log), 0);
    store_commit_all(store);
    store_apply_all(store);
    replica_buffer_close(&record);
    free(delta);
}

static inline void commit(struct store *store, const char *dir, unsigned from, unsigned to, bool remove)
{
    struct replica_buffer ops;
    uint64_t n = 0;
    replica_buffer_init(&ops);
    pack_ops(&ops, dir, from, to, remove, &n);
    commit_ops(store, &ops, n);
    replica_buffer_close(&ops);
}

static inline void fill(struct store *store)
{
    for (unsigned i = 0; i < 6; i++)
        commit(store, i % 2 == 0 ? "a" : "b", i * 100, i * 100 + 250, false);
    commit(store, "a", 50, 150, true);
}

#endif
