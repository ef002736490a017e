/* A volume, and views of it, for a test. Publishing is done as the protocol does it, in one go: freeze, op
 * list, mint, hold, commit, order, apply. */
#ifndef TESTS_UNIT_VIEW_FIXTURE_H
#define TESTS_UNIT_VIEW_FIXTURE_H

#include "memory_contents.h"
#include "replica/kv_memory.h"
#include "replica/op_list.h"
#include "replica/view.h"
#include "replica/volume.h"
#include "replica_support.h"

#include <stdio.h>
#include <stdlib.h>

struct fixture {
    struct replica_kv *log_kv, *map_kv;
    struct replica_contents *contents;
    struct replica_volume *volume;
    struct replica_views *views;
    struct replica_kv_batch log, map;
    struct replica_transaction log_transaction;
    uint64_t commits, objects;
    bool restarts; /* between a commit's stamp and its outcome: views are other ones then */
};

/* Both kvs are taken. */
static inline struct fixture *fixture_new(struct replica_kv *log, struct replica_kv *map)
{
    struct fixture *fixture = calloc(1, sizeof *fixture);
    struct replica_volume_options options;
    assert_non_null(fixture);
    fixture->log_kv = log;
    fixture->map_kv = map;
    assert_int_equal(memory_contents_new(&fixture->contents), 0);
    options = (struct replica_volume_options){
        .log = support_transaction(&fixture->log_transaction, fixture->log_kv, &fixture->log),
        .map = fixture->map_kv,
        .contents = fixture->contents,
        .volume = support_id(9, 9),
        .store = support_id(1, 1)};
    assert_int_equal(replica_volume_new(&options, &fixture->volume), 0);
    assert_int_equal(replica_view_table_new(fixture->log_kv, fixture->map_kv, &fixture->views), 0);
    replica_kv_batch_init(&fixture->log);
    replica_kv_batch_init(&fixture->map);
    return fixture;
}

static inline int setup(void **state)
{
    struct replica_kv *log, *map;
    assert_int_equal(replica_kv_memory_new(&log), 0);
    assert_int_equal(replica_kv_memory_new(&map), 0);
    *state = fixture_new(log, map);
    return 0;
}

static inline int teardown(void **state)
{
    struct fixture *fixture = *state;
    replica_view_table_destroy(&fixture->views);
    replica_volume_destroy(&fixture->volume);
    replica_contents_destroy(&fixture->contents);
    replica_kv_destroy(&fixture->log_kv);
    replica_kv_destroy(&fixture->map_kv);
    replica_kv_batch_close(&fixture->log);
    replica_kv_batch_close(&fixture->map);
    free(fixture);
    return 0;
}

/* Applies the log batch and hands the result on: success or a failure that wrote nothing. */
static inline int done(struct fixture *fixture, int rv)
{
    support_apply(fixture->log_kv, &fixture->log);
    replica_view_check_invariants(fixture->views);
    return rv;
}

static inline struct replica_view *open_view(struct fixture *fixture, uint64_t number, const char *sub,
                                             uint32_t flags)
{
    const struct replica_volume_state *state = replica_volume_state(fixture->volume);
    struct replica_view_options options = {.id = support_id(5, number),
                                           .volume = support_id(9, 9),
                                           .sub = support_path(sub),
                                           .flags = flags,
                                           .snapshot = state->applied_seq,
                                           .vector = state->applied};
    struct replica_view *view;
    snprintf(options.label, sizeof options.label, "view %d", (int)number);
    assert_int_equal(done(fixture, replica_view_open(fixture->views, &options, &fixture->log, &view)), 0);
    return view;
}

static inline struct replica_view *restart(struct fixture *fixture, struct replica_view *view)
{
    struct replica_id id = replica_view_info(view)->options.id;
    replica_view_table_destroy(&fixture->views);
    assert_int_equal(replica_view_table_new(fixture->log_kv, fixture->map_kv, &fixture->views), 0);
    view = replica_view_find(fixture->views, &id);
    assert_non_null(view);
    return view;
}

static inline int put(struct fixture *fixture, struct replica_view *view, const char *path, const char *text)
{
    struct replica_entry entry = support_file(text);
    return done(fixture, replica_view_put(view, support_path(path), &entry, &fixture->log));
}

/* Through any of its names. */
static inline int write_at(struct fixture *fixture, struct replica_view *view, const char *path,
                           const char *text)
{
    struct replica_entry entry = support_file(text);
    return done(fixture, replica_view_write(view, support_path(path), &entry, &fixture->log));
}

static inline int mkdir_at(struct fixture *fixture, struct replica_view *view, const char *path)
{
    struct replica_entry entry = support_directory(0755);
    return done(fixture, replica_view_put(view, support_path(path), &entry, &fixture->log));
}

static inline int remove_at(struct fixture *fixture, struct replica_view *view, const char *path)
{
    int rv;
    do
        rv = done(fixture, replica_view_remove(view, support_path(path), &fixture->log));
    while (rv == REPLICA_E_AGAIN);
    return rv;
}

/* max: entries in one step; 0: a directory moves whole. */
static inline int rename_by(struct fixture *fixture, struct replica_view *view, const char *from,
                            const char *to, size_t max)
{
    int rv;
    do
        rv = done(fixture,
                  replica_view_rename(view, support_path(from), support_path(to), max, &fixture->log));
    while (rv == REPLICA_E_AGAIN);
    return rv;
}

static inline int rename_at(struct fixture *fixture, struct replica_view *view, const char *from,
                            const char *to)
{
    return rename_by(fixture, view, from, to, 100);
}

static inline int exchange_by(struct fixture *fixture, struct replica_view *view, const char *a,
                              const char *b, size_t max)
{
    int rv;
    do
        rv = done(fixture, replica_view_exchange(view, support_path(a), support_path(b), max, &fixture->log));
    while (rv == REPLICA_E_AGAIN);
    return rv;
}

static inline int remove_whole_at(struct fixture *fixture, struct replica_view *view, const char *path)
{
    return done(fixture, replica_view_remove_whole(view, support_path(path), &fixture->log));
}

static inline int link_at(struct fixture *fixture, struct replica_view *view, const char *from,
                          const char *to)
{
    struct replica_id object = support_id(7, ++fixture->objects);
    return done(fixture,
                replica_view_link(view, support_path(from), support_path(to), &object, &fixture->log));
}

static inline const char *shown(struct replica_view *view, const char *path)
{
    static char text[400];
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_view_lookup(view, support_path(path), &version);
    if (rv == REPLICA_E_NOTFOUND)
        snprintf(text, sizeof text, "-");
    else if (rv == REPLICA_E_NOTDIR)
        snprintf(text, sizeof text, "notdir");
    else if (version.entry.kind == REPLICA_KIND_DIRECTORY)
        snprintf(text, sizeof text, "dir");
    else if (version.entry.blob.kind == REPLICA_BLOB_DRAFT)
        snprintf(text, sizeof text, "draft %d", (int)version.entry.blob.draft);
    else
        snprintf(text, sizeof text, "%.*s*%d", (int)version.entry.blob.size,
                 (const char *)version.entry.blob.data, (int)version.links);
    replica_version_close(&version);
    assert_true(rv == 0 || rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR);
    return text;
}

struct names {
    char text[60000], last[REPLICA_NAME_MAX + 1];
    size_t n;
};

static inline int collect_name(void *context, struct replica_path name, const struct replica_version *version)
{
    struct names *names = context;
    size_t at = strlen(names->text);
    snprintf(names->text + at, sizeof names->text - at, "%.*s%s ", (int)name.size, name.text,
             version->entry.kind == REPLICA_KIND_DIRECTORY ? "/" : "");
    memcpy(names->last, name.text, name.size);
    names->last[name.size] = '\0';
    names->n++;
    return 0;
}

/* The names of dir, the same whatever the pages' size. */
static inline const char *list(struct replica_view *view, const char *dir)
{
    static struct names whole, paged;
    size_t reads = 0;
    bool more;
    memset(&whole, 0, sizeof whole);
    assert_int_equal(replica_view_list(view, support_path(dir), support_path(""), 100000, &reads, &more,
                                       collect_name, &whole),
                     0);
    assert_false(more);
    for (size_t max = 1; max <= 3 && whole.n < 100; max++) {
        memset(&paged, 0, sizeof paged);
        do {
            char after[REPLICA_NAME_MAX + 1];
            size_t before = paged.n;
            strcpy(after, paged.last);
            assert_int_equal(replica_view_list(view, support_path(dir), support_path(after), max, &reads,
                                               &more, collect_name, &paged),
                             0);
            assert_true(paged.n - before <= max && (!more || paged.n > before));
        } while (more);
        assert_string_equal(paged.text, whole.text);
    }
    return whole.text;
}

/* Publishing */

static inline void build_delta(struct fixture *fixture, struct replica_view *view, struct replica_buffer *ops,
                               struct replica_delta *delta)
{
    const struct replica_view_info *info = replica_view_info(view);
    struct replica_buffer position;
    int rv;
    memset(delta, 0, sizeof *delta);
    replica_buffer_init(&position);
    do
        rv = replica_view_commit_ops(view, &position, 2, ops, &delta->op_count, &delta->byte_count);
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    replica_buffer_close(&position);
    delta->volume = support_id(9, 9);
    delta->commit = info->commit_id;
    delta->deps = info->options.vector;
    assert_int_equal(replica_vector_join(&delta->deps, &info->own), 0);
    delta->node = support_id(1, 1);
    if (ops->size > REPLICA_DELTA_INLINE_MAX) {
        assert_int_equal(
            replica_contents_ingest(fixture->contents, ops->data, ops->size, &delta->ops_content), 0);
        return;
    }
    delta->ops = ops->data == NULL ? (const uint8_t *)"" : ops->data;
    delta->ops_size = ops->size;
}

static inline void apply_volume(struct fixture *fixture)
{
    struct replica_content_id wanted;
    size_t n, reads = 0;
    int rv;
    assert_int_equal(replica_volume_order(fixture->volume, 100, &fixture->log, &n), 0);
    support_apply(fixture->log_kv, &fixture->log);
    replica_volume_order_synced(fixture->volume, replica_volume_state(fixture->volume)->ordered_seq);
    do {
        rv = replica_volume_apply(fixture->volume, &reads, &fixture->log, &fixture->map, &wanted);
        support_apply(fixture->log_kv, &fixture->log);
        support_apply(fixture->map_kv, &fixture->map);
    } while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
}

static inline int freeze(struct fixture *fixture, struct replica_view *view)
{
    struct replica_id commit = support_id(2, ++fixture->commits);
    return done(fixture, replica_view_commit_freeze(view, &commit, fixture->commits, &fixture->log));
}

static inline int count_op(void *context, const struct replica_op *op)
{
    (void)op;
    (*(uint64_t *)context)++;
    return 0;
}

/* Carries a frozen commit through to success. */
static inline void publish(struct fixture *fixture, struct replica_view *view)
{
    const struct replica_volume_state *state = replica_volume_state(fixture->volume);
    struct replica_actor actor = support_actor(1, 1);
    struct replica_stamp stamp = {state->hlc_high + 1, replica_view_info(view)->commit_id};
    struct replica_buffer ops, proposal, record;
    struct replica_vector committed;
    struct replica_delta delta;
    struct replica_dot dot;
    uint64_t counted = 0;
    bool rose;
    replica_buffer_init(&ops);
    replica_buffer_init(&proposal);
    replica_buffer_init(&record);
    build_delta(fixture, view, &ops, &delta);
    if (delta.op_count == 0) {
        assert_int_equal(done(fixture, replica_view_commit_pass(view, &fixture->log)), 0);
        return;
    }
    replica_delta_pack(&proposal, &delta);
    assert_int_equal(replica_ops_each(ops.data, ops.size, count_op, &counted),
                     0); /* in order, no target twice */
    assert_int_equal(counted, delta.op_count);
    assert_int_equal(done(fixture, replica_view_commit_stamp(view, &stamp, &fixture->log)), 0);
    if (fixture->restarts)
        view = restart(fixture, view);
    assert_int_equal(replica_volume_mint(fixture->volume, &actor, proposal.data, proposal.size, stamp.hlc,
                                         &fixture->log, &dot, &record),
                     0);
    assert_int_equal(replica_volume_hold(fixture->volume, &dot), 0);
    committed = state->committed;
    assert_int_equal(replica_vector_set(&committed, &actor, dot.seq), 0);
    assert_int_equal(replica_volume_commit(fixture->volume, &committed, &fixture->log, &rose), 0);
    assert_int_equal(done(fixture, replica_view_commit_done(view, &stamp, &dot, &fixture->log)), 0);
    apply_volume(fixture);
    replica_buffer_close(&ops);
    replica_buffer_close(&proposal);
    replica_buffer_close(&record);
}

/* Commits an op list that no view has written. */
static inline void apply_list(struct fixture *fixture, const struct replica_op_list *ops)
{
    const struct replica_volume_state *state = replica_volume_state(fixture->volume);
    const struct replica_actor actor = support_actor(1, 1);
    const struct replica_delta delta = {.volume = support_id(9, 9),
                                        .commit = support_id(2, ++fixture->commits),
                                        .deps = state->applied,
                                        .node = support_id(1, 1),
                                        .op_count = ops->op_count,
                                        .ops = ops->bytes.data,
                                        .ops_size = ops->bytes.size};
    struct replica_vector committed = state->committed;
    struct replica_buffer proposal = {0}, record = {0};
    struct replica_dot dot;
    uint64_t counted = 0;
    bool rose;
    assert_int_equal(replica_ops_each(delta.ops, delta.ops_size, count_op, &counted), 0);
    assert_int_equal(counted, ops->op_count);
    replica_delta_pack(&proposal, &delta);
    assert_int_equal(replica_volume_mint(fixture->volume, &actor, proposal.data, proposal.size,
                                         state->hlc_high + 1, &fixture->log, &dot, &record),
                     0);
    assert_int_equal(replica_volume_hold(fixture->volume, &dot), 0);
    assert_int_equal(replica_vector_set(&committed, &actor, dot.seq), 0);
    assert_int_equal(done(fixture, replica_volume_commit(fixture->volume, &committed, &fixture->log, &rose)),
                     0);
    apply_volume(fixture);
    replica_buffer_close(&proposal);
    replica_buffer_close(&record);
}

static inline void commit(struct fixture *fixture, struct replica_view *view)
{
    assert_int_equal(freeze(fixture, view), 0);
    publish(fixture, view);
}

static inline bool covers(void *context, const struct replica_id *commit_id, const struct replica_dot *dot)
{
    struct fixture *fixture = context;
    (void)commit_id;
    return replica_vector_covers_dot(&replica_volume_state(fixture->volume)->applied, dot);
}

static inline void reload(struct fixture *fixture, struct replica_view *view)
{
    const struct replica_volume_state *state = replica_volume_state(fixture->volume);
    int rv;
    do
        rv = done(fixture, replica_view_reload(view, state->applied_seq, &state->applied, 3, covers, fixture,
                                               &fixture->log));
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
}

/* What is in the log kv besides the views themselves, and the two fences of each: nothing, once all is
 * covered. */
static inline size_t overlay_records(struct fixture *fixture)
{
    assert_int_equal(support_count(fixture->log_kv, "y", 1), support_count(fixture->log_kv, "x", 1));
    return support_count(fixture->log_kv, "x", 1) + support_count(fixture->log_kv, "X", 1) +
           support_count(fixture->log_kv, "D", 1) + support_count(fixture->log_kv, "N", 1) +
           support_count(fixture->log_kv, "J", 1) + support_count(fixture->log_kv, "c", 1) +
           support_count(fixture->log_kv, "m", 1) - 2 * replica_view_table_count(fixture->views);
}

static inline int count_lost(void *context, struct replica_path path, const struct replica_version *version)
{
    (void)path;
    (void)version;
    (*(int *)context)++;
    return 0;
}

static inline int lost_versions(struct fixture *fixture)
{
    int n = 0;
    assert_int_equal(replica_map_history_lost(replica_volume_map(fixture->volume), count_lost, &n), 0);
    return n;
}

/* After a restart as a node does it: what was frozen is thawed, what was lost is forgotten. */
static inline struct replica_view *recover(struct fixture *fixture, struct replica_view *view)
{
    size_t lost;
    view = restart(fixture, view);
    assert_int_equal(done(fixture, replica_view_lost_forget(view, fixture->contents, &fixture->log, &lost)),
                     0);
    assert_int_equal(lost, 0);
    return view;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
