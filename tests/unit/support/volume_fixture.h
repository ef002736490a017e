/* Some deltas by two actors that build on each other. */
#ifndef TESTS_UNIT_VOLUME_FIXTURE_H
#define TESTS_UNIT_VOLUME_FIXTURE_H

#include "store_fixture.h"

#include <stdio.h>

/* Deltas. n: number of the commit; ops: files "n-0" … and one that all write. */

#define DELTAS 7
static struct replica_buffer records[DELTAS + 1]; /* one to read into */
static struct replica_content_id big_list;        /* the op list of the sixth */

static inline void pack_ops(struct replica_buffer *out, unsigned n, size_t count)
{
    char path[32], text[32];
    for (size_t i = 0; i < count; i++) {
        struct replica_op op = {.target = REPLICA_TARGET_PATH};
        snprintf(path, sizeof path, "d/%u-%04u", n % 3, (unsigned)i);
        snprintf(text, sizeof text, "by %u", n);
        op.path = support_path(path);
        op.tombstone = (n + i) % 5 == 4;
        if (!op.tombstone)
            op.entry = i % 7 == 3 ? support_content_file((uint8_t)n, 1000) : support_file(text);
        replica_op_pack(out, &op);
    }
}

static inline void make_record(unsigned n, struct replica_dot dot, uint64_t hlc, uint8_t commit,
                               const struct replica_dot *dep, size_t count, struct replica_contents *contents)
{
    struct replica_delta delta = {.volume = support_id(9, 9),
                                  .commit = support_id(2, commit),
                                  .node = support_id(1, 1),
                                  .time_ms = 1000 + n,
                                  .op_count = count,
                                  .stamp_hlc = hlc,
                                  .dot = dot};
    struct replica_buffer ops;
    replica_buffer_init(&ops);
    pack_ops(&ops, commit, count);
    if (dep != NULL)
        assert_int_equal(replica_vector_set(&delta.deps, &dep->actor, dep->seq), 0);
    if (contents != NULL) {
        assert_int_equal(replica_contents_ingest(contents, ops.data, ops.size, &big_list), 0);
        delta.ops_content = big_list;
    } else {
        delta.ops = ops.data;
        delta.ops_size = ops.size;
    }
    replica_buffer_close(&records[n]);
    replica_delta_pack(&records[n], &delta);
    replica_buffer_close(&ops);
}

static inline struct replica_dot dot_of(uint64_t actor, uint64_t seq)
{
    return (struct replica_dot){.actor = support_actor(actor, 1), .seq = seq};
}

/* Two actors; the last is a second dot of the second commit. */
static inline void make_records(struct replica_contents *contents)
{
    struct replica_dot a1 = dot_of(1, 1), a2 = dot_of(1, 2), b1 = dot_of(2, 1), b2 = dot_of(2, 2);
    make_record(0, a1, 10, 1, NULL, 4, NULL);
    make_record(1, b1, 12, 2, &a1, 4, NULL);
    make_record(2, a2, 11, 3, NULL, 4, NULL);
    make_record(3, dot_of(1, 3), 30, 4, &b1, 3, NULL);
    make_record(4, b2, 20, 5, &a2, 5, NULL);
    make_record(5, dot_of(1, 4), 40, 6, &b2, 260 /* more than one piece */, contents);
    make_record(6, dot_of(2, 3), 12, 2, &a1, 4, NULL);
}

static inline void store_record(struct store *store, size_t n)
{
    assert_int_equal(replica_volume_store(store->volume, records[n].data, records[n].size, &store->log), 0);
}

#endif
