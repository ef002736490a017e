/* Archives. The model of an imported volume is the exporting store itself, or one that has applied only the commits within
 * the cut. */
#include "replica/archive_import.h"
#include "replica/catalog.h"
#include "replica/cut.h"
#include "replica/history.h"
#include "replica/hlc.h"
#include "replica/horizon.h"
#include "store_fixture.h"
#include "trials.h"

#include <stdio.h>
#include <stdlib.h>

#define COMMITS_N 16
#define OBJECTS_N 2
#define PARTS_MAX 16

/* In the order of an op list. Some are parents of others, so that files and directories collide. */
static const char *const PATHS[] = {"a", "b", "c", "a/a", "a/b", "a/a/a", "a/a/b", "b/a", "b/b"};
#define PATHS_N (sizeof PATHS / sizeof PATHS[0])

/* Commits */

/* Commit i is stamped in millisecond i. */
static struct replica_stamp stamp_of(uint64_t i)
{
    return (struct replica_stamp){.hlc = replica_hlc_from_ms(i), .commit = support_id(4, i)};
}

static void apply(struct store *store, uint64_t i, const struct replica_op_list *list)
{
    static struct replica_delta delta;
    struct replica_buffer record = {.size = 0};
    delta = (struct replica_delta){.volume = support_id(9, 9),
                                   .commit = stamp_of(i).commit,
                                   .stamp_hlc = stamp_of(i).hlc,
                                   .dot = {support_actor(2, 1), ++store->seq},
                                   .node = support_id(2, i),
                                   .time_ms = i,
                                   .op_count = list->op_count,
                                   .user = {true, 1000, "ada"},
                                   .message = "why",
                                   .message_size = 3,
                                   .tag = list->tag,
                                   .ops = list->bytes.data,
                                   .ops_size = list->bytes.size};
    if (delta.ops_size > REPLICA_DELTA_INLINE_MAX) {
        assert_int_equal(
            replica_contents_ingest(store->contents, delta.ops, delta.ops_size, &delta.ops_content), 0);
        delta.ops = NULL;
    }
    replica_delta_pack(&record, &delta);
    assert_int_equal(replica_volume_store(store->volume, record.data, record.size, &store->log), 0);
    store_commit_all(store);
    store_apply_all(store);
    replica_buffer_close(&record);
}

static void apply_and_close(struct store *store, uint64_t i, struct replica_op_list *list)
{
    assert_int_equal(replica_op_list_finish(list), 0);
    apply(store, i, list);
    replica_op_list_close(list);
}

static void write_files(struct store *store, uint64_t i, size_t n)
{
    struct replica_op_list list = {.op_count = 0};
    for (size_t k = 0; k < n; k++) {
        char path[200];
        snprintf(path, sizeof path, "%0150zu", k);
        assert_int_equal(
            replica_op_list_add(&list, &(struct replica_op){.path = support_path(path),
                                                            .entry = support_content_file(7, 1000 + i)}),
            0);
    }
    apply_and_close(store, i, &list);
}

static void draw_ops(struct support_random *random, struct replica_op_list *list)
{
    for (size_t i = 0; i < OBJECTS_N + PATHS_N; i++) {
        const uint64_t choice = support_random_below(random, i < OBJECTS_N ? 2 : 5);
        struct replica_op op = {.target = i < OBJECTS_N ? REPLICA_TARGET_OBJECT : REPLICA_TARGET_PATH,
                                .base = stamp_of(support_random_below(random, COMMITS_N)),
                                .tombstone = choice == 1 || choice == 2};
        if (support_random_below(random, 3) != 0 && (i + 1 < OBJECTS_N + PATHS_N || list->op_count > 0))
            continue;
        if (i < OBJECTS_N)
            op.object = support_id(5, i + 1);
        else
            op.path = support_path(PATHS[i - OBJECTS_N]);
        if (choice == 0)
            op.entry = support_content_file(7, 1000 + support_random_below(random, 1000));
        else if (choice == 2 || choice == 3)
            op.entry = support_directory(0700 + (uint32_t)support_random_below(random, 64));
        else if (choice == 4)
            op.entry =
                (struct replica_entry){.kind = REPLICA_KIND_LINK,
                                       .object = support_id(5, 1 + support_random_below(random, OBJECTS_N))};
        assert_int_equal(replica_op_list_add(list, &op), 0);
    }
}

static void checkpoint(struct store *store)
{
    replica_volume_checkpoint_take(store->volume);
    assert_int_equal(replica_volume_checkpoint_write(store->volume, &store->log), 0);
}

/* Cuts the log up to log_seq, and sweeps the history up to swept_seq. */
static void forget(struct store *store, uint64_t log_seq, uint64_t swept_seq)
{
    size_t reads = 0;
    int rv;
    checkpoint(store);
    for (int round = 0; round < 2; round++) {
        do {
            rv = replica_volume_truncate(store->volume, UINT64_MAX, log_seq, NULL, &reads, &store->log);
            store_flush(store);
        } while (rv == REPLICA_E_AGAIN);
        assert_int_equal(rv, 0);
        (void)replica_volume_sweep_begin(store->volume, swept_seq, swept_seq, UINT64_MAX, &store->log);
        do {
            rv = replica_volume_sweep(store->volume, &reads, &store->log, &store->map);
            store_flush(store);
        } while (rv == REPLICA_E_AGAIN);
        assert_int_equal(rv, 0);
    }
}

/* Export and import */

struct archive {
    struct replica_archive description;
    struct replica_buffer parts[PARTS_MAX];
    size_t contents_n; /* reports */
};

static void close_archive(struct archive *archive)
{
    for (size_t i = 0; i < PARTS_MAX; i++)
        replica_buffer_close(&archive->parts[i]);
    *archive = (struct archive){.contents_n = 0};
}

static int count_content(void *context, const struct replica_content_id *content)
{
    (void)content;
    ((struct archive *)context)->contents_n++;
    return 0;
}

/* A base if the archive is empty, and otherwise an increment. The description passes through its encoding. */
static int export(struct store *store, uint64_t cut, struct archive *archive)
{
    const struct replica_stamp stamp = stamp_of(cut);
    struct replica_archive_export *export;
    struct replica_buffer packed = {.size = 0};
    struct replica_pack_reader reader;
    size_t n = (size_t)archive->description.parts_n;
    int rv;
    assert_int_equal(replica_archive_export_new(
                         &stamp, archive->description.stamp.hlc == 0 ? NULL : &archive->description, &export),
                     0);
    do {
        size_t reads = 0;
        assert_true(n < PARTS_MAX);
        rv = replica_archive_export_step(export, store->volume, count_content, archive, &reads,
                                         &archive->parts[n]);
        assert_true(reads <= 500);
        n += archive->parts[n].size > 0;
    } while (rv == REPLICA_E_AGAIN);
    if (rv == 0) {
        const struct replica_archive result = replica_archive_export_result(export);
        replica_archive_pack(&packed, &result);
        replica_pack_reader_init(&reader, packed.data, packed.size);
        assert_int_equal(replica_archive_read(&reader, &archive->description), 0);
        assert_int_equal(archive->description.parts_n, n);
    }
    replica_buffer_close(&packed);
    replica_archive_export_destroy(&export);
    return rv;
}

#define REPEAT(store, rv, step)                                                                              \
    do {                                                                                                     \
        (rv) = (step);                                                                                       \
        store_apply_all(store);                                                                              \
    } while ((rv) == REPLICA_E_AGAIN)

static bool is_referenced[5]; /* by the last import: the content that write_files gives to commit i */

static void note_references(const struct replica_archive_import *import, const struct store *store)
{
    for (size_t i = 0, reads = 0; i < sizeof is_referenced / sizeof is_referenced[0]; i++) {
        const struct replica_entry file = support_content_file(7, 1000 + i);
        assert_int_equal(replica_archive_import_refers(import, store->volume, &file.blob.content, &reads,
                                                       &is_referenced[i]),
                         0);
    }
}

/* Opens the store, and restarts it in the end. */
static int import(const struct archive *archive, uint64_t until_ms, struct store *store)
{
    const struct replica_archive_import_options options = {
        .archive = archive->description, .until_ms = until_ms, .actor = support_actor(1, 1), .times_ms = 4};
    const struct replica_id commit = support_id(6, archive->description.stamp.hlc);
    struct replica_op_list list = {.op_count = 0};
    struct replica_archive_import *import;
    size_t reads = 0;
    int rv = 0;
    store_open(store);
    assert_int_equal(replica_archive_import_new(&options, &import), 0);
    assert_int_equal(replica_catalog_edit_mark(&list), 0);
    for (uint64_t i = 0; rv == 0 && i < options.archive.parts_n; i++) {
        const struct replica_buffer *part =
            &archive->parts[replica_archive_import_part_at(&options.archive, i)];
        REPEAT(store, rv,
               replica_archive_import_part(import, store->volume, part->data, part->size, &reads, &store->log,
                                           &store->map));
    }
    if (rv == 0)
        REPEAT(store, rv, replica_archive_import_end_parts(import, store->volume, &store->log, &store->map));
    if (rv == 0 && replica_archive_import_is_too_early(import))
        rv = REPLICA_E_EXPIRED;
    if (rv == 0) {
        REPEAT(store, rv, replica_archive_import_seal(import, store->volume, &commit, &list, &store->log));
        checkpoint(store);
        note_references(import, store);
        assert_int_equal(replica_archive_import_finish(import, store->volume, &store->log), 0);
        store_flush(store);
    }
    store_load(store);
    replica_volume_check_invariants(store->volume);
    replica_op_list_close(&list);
    replica_archive_import_destroy(&import);
    return rv;
}

/* Descriptions of what users see */

static void describe_version(struct replica_buffer *out, const struct replica_version *version)
{
    replica_pack_stamp(out, &version->stamp);
    replica_pack_id(out, &version->node);
    replica_pack_bool(out, version->tombstone);
    if (version->entry.kind != 0)
        replica_entry_pack(out, &version->entry);
}

static void describe_state(struct store *store, struct replica_buffer *out)
{
    const struct replica_volume_state *state = replica_volume_state(store->volume);
    const struct replica_map *map = replica_volume_map(store->volume);
    struct replica_version version;
    replica_version_init(&version);
    replica_buffer_append(out, state->totals.state_hash, REPLICA_HASH_SIZE);
    replica_pack_uint(out, state->totals.inodes);
    replica_pack_uint(out, state->totals.bytes);
    for (size_t i = 0; i < PATHS_N; i++) {
        const int rv = replica_map_lookup(map, support_path(PATHS[i]), state->applied_seq, &version);
        uint64_t children;
        assert_int_equal(replica_map_children(map, support_path(PATHS[i]), state->applied_seq, &children), 0);
        replica_pack_uint(out, children);
        replica_pack_int(out, rv);
        if (rv == 0) {
            describe_version(out, &version);
            replica_pack_uint(out, version.links);
        }
    }
    replica_version_close(&version);
}

static int describe_old_version(void *context, const struct replica_version *version)
{
    describe_version(context, version);
    replica_pack_bool(context, version->lost);
    return 0;
}

static int describe_commit(void *context, uint64_t seq, bool committed, const struct replica_delta *delta)
{
    (void)seq;
    assert_true(committed);
    if (delta->tag.action == REPLICA_TAG_CATALOG)
        return 0;
    replica_pack_id(context, &delta->commit);
    replica_pack_id(context, &delta->node);
    replica_pack_uint(context, delta->time_ms);
    replica_pack_uint(context, delta->op_count);
    replica_pack_str(context, delta->message, delta->message_size);
    replica_user_pack(context, &delta->user);
    return 0;
}

static int describe_listed(void *context, const struct replica_target_name *name,
                           const struct replica_version *version)
{
    if (name->target == REPLICA_TARGET_PATH || !version->tombstone)
        describe_version(context, version);
    return 0;
}

static void describe_cut(struct store *store, uint64_t i, struct replica_buffer *out)
{
    static struct replica_cut cut;
    const struct replica_id commit = stamp_of(i).commit;
    struct replica_buffer parts = {.size = 0};
    size_t reads = 0;
    char id[33];
    int rv = 0;
    replica_id_format(&commit, id);
    assert_int_equal(replica_cut_init_commit(&cut, REPLICA_CUT_TREE, id), 0);
    while (rv == 0 && cut.phase != REPLICA_CUT_DONE)
        rv = replica_cut_step(store->volume, &cut, &parts, &reads);
    replica_pack_bool(out, rv == 0);
    assert_int_equal(replica_cut_part_each(parts.data, parts.size, describe_listed, out), 0);
    replica_buffer_close(&parts);
}

static void describe_cuts(struct store *store, struct replica_buffer *out)
{
    for (uint64_t i = 1; i <= COMMITS_N; i++)
        describe_cut(store, i, out);
}

static void describe_histories(struct store *store, struct replica_buffer *out)
{
    for (size_t i = 0; i < PATHS_N; i++)
        assert_int_equal(replica_map_history(replica_volume_map(store->volume), support_path(PATHS[i]),
                                             describe_old_version, out),
                         0);
}

static void describe_log(struct store *store, struct replica_buffer *out)
{
    assert_int_equal(replica_volume_commits(store->volume, 0, 100, describe_commit, out), 0);
}

static void assert_same(struct store *a, struct store *b,
                        void (*describe)(struct store *store, struct replica_buffer *out))
{
    struct replica_buffer one = {.size = 0}, other = {.size = 0};
    describe(a, &one);
    describe(b, &other);
    assert_int_equal(replica_bytes_compare(one.data, one.size, other.data, other.size), 0);
    replica_buffer_close(&one);
    replica_buffer_close(&other);
}

/* Properties */

struct trial {
    struct support_random random;
    struct replica_op_list lists[COMMITS_N + 1];
    uint64_t order[COMMITS_N];
    struct store source, copy;
    struct archive archive;
};

/* With `shuffles`, neighbours swap places, as concurrent commits do. */
static void begin_trial(struct trial *trial, uint64_t seed, bool shuffles)
{
    *trial = (struct trial){.random = {seed * 7919}};
    for (uint64_t i = 0; i < COMMITS_N; i++) {
        const uint64_t other = shuffles ? i - support_random_below(&trial->random, i < 3 ? i + 1 : 3) : i;
        draw_ops(&trial->random, &trial->lists[i + 1]);
        trial->order[i] = trial->order[other];
        trial->order[other] = i + 1;
    }
    store_open(&trial->source);
}

static void apply_up_to(struct trial *trial, uint64_t places)
{
    while (trial->source.seq < places)
        apply(&trial->source, trial->order[trial->source.seq],
              &trial->lists[trial->order[trial->source.seq]]);
}

static void end_trial(struct trial *trial)
{
    for (size_t i = 0; i <= COMMITS_N; i++)
        replica_op_list_close(&trial->lists[i]);
    close_archive(&trial->archive);
    store_close(&trial->source);
    store_close(&trial->copy);
}

/* The copy has the state of the commits up to `cut`, of those that the source has applied. */
static void assert_is_cut(struct trial *trial, uint64_t cut)
{
    struct store model;
    store_open(&model);
    for (size_t i = 0; i < trial->source.seq; i++)
        if (trial->order[i] <= cut)
            apply(&model, trial->order[i], &trial->lists[trial->order[i]]);
    assert_same(&model, &trial->copy, describe_state);
    store_close(&model);
}

/* Wherever the log and the history begin, a base yields the same state, log, cuts and file histories; and so does a base
 * of that copy. */
static void test_a_base_keeps_everything_twice(void **state)
{
    static struct trial trial;
    (void)state;
    for (uint64_t seed = 1; seed <= trials(150); seed++) {
        uint64_t log_seq, swept_seq;
        begin_trial(&trial, seed, true);
        apply_up_to(&trial, COMMITS_N);
        log_seq = support_random_below(&trial.random, COMMITS_N + 1);
        swept_seq = seed % 2 == 0 ? 0 : support_random_below(&trial.random, log_seq + 1);
        forget(&trial.source, log_seq, swept_seq);
        for (int round = 0; round < 2; round++) {
            close_archive(&trial.archive);
            assert_int_equal(export(round == 0 ? &trial.source : &trial.copy, COMMITS_N + 1, &trial.archive),
                             0);
            if (round > 0)
                store_close(&trial.copy);
            assert_int_equal(import(&trial.archive, REPLICA_ARCHIVE_NEWEST, &trial.copy), 0);
            assert_same(&trial.source, &trial.copy, describe_state);
            assert_same(&trial.source, &trial.copy, describe_log);
            assert_same(&trial.source, &trial.copy, describe_cuts);
            if (swept_seq == 0)
                assert_same(&trial.source, &trial.copy, describe_histories);
        }
        assert_true(replica_volume_state(trial.copy.volume)->hlc_high > stamp_of(COMMITS_N + 1).hlc);
        end_trial(&trial);
    }
}

/* After each increment the archive has exactly the commits within its cut, also those that arrived late. */
static void test_increments_are_cuts(void **state)
{
    static struct trial trial;
    (void)state;
    for (uint64_t seed = 1; seed <= trials(60); seed++) {
        begin_trial(&trial, seed, true);
        for (uint64_t cut = 1; trial.source.seq < COMMITS_N; cut += support_random_below(&trial.random, 5)) {
            const uint64_t places = trial.source.seq + 1 + support_random_below(&trial.random, 4);
            apply_up_to(&trial, places < COMMITS_N ? places : COMMITS_N);
            assert_int_equal(export(&trial.source, cut, &trial.archive), 0);
            forget(&trial.source, trial.archive.description.prefix_seq, 0);
            if (trial.copy.volume != NULL)
                store_close(&trial.copy);
            assert_int_equal(import(&trial.archive, REPLICA_ARCHIVE_NEWEST, &trial.copy), 0);
            assert_is_cut(&trial, cut);
        }
        end_trial(&trial);
    }
}

/* A time selects the commits up to it, in the log as in the snapshot. */
static void test_a_time_selects_a_cut(void **state)
{
    static struct trial trial;
    (void)state;
    for (uint64_t seed = 1; seed <= trials(100); seed++) {
        const uint64_t until_ms = 1 + seed % COMMITS_N;
        begin_trial(&trial, seed, seed % 3 == 0);
        apply_up_to(&trial, COMMITS_N);
        if (seed % 3 != 0)
            forget(&trial.source, support_random_below(&trial.random, COMMITS_N + 1), 0);
        assert_int_equal(export(&trial.source, COMMITS_N, &trial.archive), 0);
        assert_int_equal(import(&trial.archive, until_ms, &trial.copy), 0);
        assert_is_cut(&trial, until_ms);
        end_trial(&trial);
    }
}

/* Examples */

/* History that expires after the base is expired in the copy too, and no time before it is accepted. */
static void test_an_increment_moves_the_horizon(void **state)
{
    static struct trial trial;
    (void)state;
    begin_trial(&trial, 1, false);
    apply_up_to(&trial, 8);
    assert_int_equal(export(&trial.source, 8, &trial.archive), 0);
    assert_int_equal(import(&trial.archive, 0 /* ms */, &trial.copy), REPLICA_E_EXPIRED);
    store_close(&trial.copy);
    apply_up_to(&trial, COMMITS_N);
    forget(&trial.source, 6, 5);
    assert_int_equal(export(&trial.source, COMMITS_N, &trial.archive), 0);
    assert_false(replica_archive_import_retains(&trial.archive.description, 4));
    assert_true(replica_archive_import_retains(&trial.archive.description, 5));
    assert_int_equal(import(&trial.archive, REPLICA_ARCHIVE_NEWEST, &trial.copy), 0);
    assert_int_equal(replica_volume_whole_from(trial.copy.volume), 5);
    assert_same(&trial.source, &trial.copy, describe_cuts);
    assert_int_equal(replica_volume_history_reached(trial.copy.volume, 10 /* ms */),
                     9 /* noted every 4 ms */);
    end_trial(&trial);
}

static void test_an_export_that_the_store_has_outrun_is_expired(void **state)
{
    static struct trial trial;
    (void)state;
    begin_trial(&trial, 1, false);
    store_open(&trial.copy);
    apply_up_to(&trial, COMMITS_N);
    assert_int_equal(export(&trial.source, 4, &trial.archive), 0);
    assert_int_equal(export(&trial.source, 3, &trial.archive), REPLICA_E_EXPIRED);
    assert_int_equal(export(&trial.copy, 5, &trial.archive), REPLICA_E_EXPIRED);
    forget(&trial.source, 5, 0);
    assert_int_equal(export(&trial.source, 8, &trial.archive), REPLICA_E_EXPIRED);
    close_archive(&trial.archive);
    assert_int_equal(export(&trial.source, 4, &trial.archive), REPLICA_E_EXPIRED);
    close_archive(&trial.archive);
    assert_int_equal(export(&trial.source, 5, &trial.archive), 0);
    end_trial(&trial);
}

static bool has_object(struct store *store, uint64_t n)
{
    const struct replica_id id = support_id(8, n);
    struct replica_object object;
    return replica_catalog_object(replica_volume_map(store->volume),
                                  replica_volume_state(store->volume)->applied_seq, &id, &object) == 0;
}

/* Commit i adds object i to the catalog, and removes the one before. */
static void replace_object(struct store *store, uint64_t i)
{
    const struct replica_id before = support_id(8, i - 1);
    struct replica_op_list list = {.op_count = 0};
    assert_int_equal(replica_catalog_edit_add_object(&list, &(struct replica_object){.id = support_id(8, i)}),
                     0);
    assert_int_equal(replica_catalog_edit_remove_object(&list, &before), 0);
    apply_and_close(store, i, &list);
}

/* Additions to the catalog count from beyond the cut and beyond a chosen time. Removals wait for the cut. */
static void test_the_catalog_grows_ahead_of_the_cut(void **state)
{
    struct archive archive = {.contents_n = 0};
    struct store source, copy;
    (void)state;
    store_open(&source);
    write_files(&source, 1, 1);
    write_files(&source, 2, 1);
    replace_object(&source, 3);
    forget(&source, 3, 0);
    replace_object(&source, 4);
    for (uint64_t cut = 3; cut <= 4; cut++) {
        assert_int_equal(export(&source, cut, &archive), 0);
        assert_int_equal(import(&archive, 1 /* ms */, &copy), 0);
        assert_true(has_object(&copy, 4));
        assert_int_equal(has_object(&copy, 3), cut == 3);
        assert_int_equal(replica_volume_state(copy.volume)->totals.bytes, 1001);
        store_close(&copy);
    }
    close_archive(&archive);
    store_close(&source);
}

/* A commit may lose against a removal that came before the log, and that the map has forgotten. */
static void test_a_forgotten_removal_still_wins(void **state)
{
    struct archive archive = {.contents_n = 0};
    struct store source, copy;
    struct replica_op_list list = {.op_count = 0};
    (void)state;
    store_open(&source);
    assert_int_equal(
        replica_op_list_add(&list, &(struct replica_op){.path = support_path("c"), .tombstone = true}), 0);
    apply_and_close(&source, 2, &list);
    assert_int_equal(replica_op_list_add(
                         &list, &(struct replica_op){.path = support_path("c"), .entry = support_file("x")}),
                     0);
    apply_and_close(&source, 1, &list);
    replica_volume_history_set_floor(source.volume, stamp_of(2).hlc,
                                     &replica_volume_state(source.volume)->applied, &source.log);
    forget(&source, 1, 1);
    assert_int_equal(export(&source, 3, &archive), 0);
    assert_int_equal(import(&archive, REPLICA_ARCHIVE_NEWEST, &copy), 0);
    assert_same(&source, &copy, describe_state);
    close_archive(&archive);
    store_close(&source);
    store_close(&copy);
}

/* A snapshot and an op list span several parts. A commit whose op list is gone moves into the snapshot. */
static void test_large_commits_span_parts(void **state)
{
    struct archive archive = {.contents_n = 0};
    struct store source, copy;
    struct replica_content_id list;
    enum replica_contents_state stored;
    (void)state;
    store_open(&source);
    write_files(&source, 1, 9000);
    assert_int_equal(replica_contents_sync(source.contents), 0);
    assert_int_equal(replica_contents_next(source.contents, NULL, &list, &stored), 0);
    assert_int_equal(replica_contents_remove(source.contents, &list), 0);
    write_files(&source, 2, 10000);
    assert_int_equal(export(&source, 2, &archive), 0);
    assert_int_equal(archive.description.snapshot_first, 2);
    assert_int_equal(archive.description.snapshot_n, 2);
    assert_int_equal(archive.contents_n, 19000);
    assert_int_equal(import(&archive, REPLICA_ARCHIVE_NEWEST, &copy), 0);
    assert_same(&source, &copy, describe_state);
    close_archive(&archive);
    store_close(&source);
    store_close(&copy);
}

/* A damaged part is refused, or yields a volume that loads. A later version is named as such. */
static void test_damaged_parts_do_no_harm(void **state)
{
    static struct trial trial;
    size_t refused = 0;
    (void)state;
    begin_trial(&trial, 1, true);
    apply_up_to(&trial, COMMITS_N);
    forget(&trial.source, 10, 3);
    assert_int_equal(export(&trial.source, COMMITS_N, &trial.archive), 0);
    for (uint64_t i = 0; i < trials(400); i++) {
        struct replica_buffer *part = &trial.archive.parts[i % 2];
        const size_t at = (size_t)support_random_below(&trial.random, part->size), size = part->size;
        const uint8_t byte = part->data[at];
        int rv;
        part->data[at] = (uint8_t)support_random(&trial.random);
        part->size = i % 8 < 2 ? at : size;
        rv = import(&trial.archive, REPLICA_ARCHIVE_NEWEST, &trial.copy);
        assert_true(rv == 0 || rv == REPLICA_E_MALFORMED || rv == REPLICA_E_VERSION);
        refused += rv != 0;
        store_close(&trial.copy);
        part->data[at] = byte;
        part->size = size;
    }
    assert_true(refused > 0);
    trial.archive.parts[0].data[2 + strlen("remora metadata")] = 2;
    assert_int_equal(import(&trial.archive, REPLICA_ARCHIVE_NEWEST, &trial.copy), REPLICA_E_VERSION);
    end_trial(&trial);
}

/* Each commit replaces the file. The archive still has version 1, but its history begins with version 2. */
static void the_first_state_of_the_history_is_referenced(void **state)
{
    struct archive archive = {.contents_n = 0};
    struct store source, copy;
    (void)state;
    store_open(&source);
    for (uint64_t i = 1; i <= 3; i++)
        write_files(&source, i, 1);
    assert_int_equal(export(&source, 3, &archive), 0);
    write_files(&source, 4, 1);
    forget(&source, 2, 2);
    assert_int_equal(export(&source, 4, &archive), 0);
    assert_int_equal(archive.description.oldest.hlc, stamp_of(2).hlc);
    assert_int_equal(import(&archive, UINT64_MAX, &copy), 0);
    for (size_t i = 1; i <= 4; i++)
        assert_int_equal(is_referenced[i], i >= 2);
    close_archive(&archive);
    store_close(&source);
    store_close(&copy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_base_keeps_everything_twice),
        cmocka_unit_test(test_increments_are_cuts),
        cmocka_unit_test(test_a_time_selects_a_cut),
        cmocka_unit_test(test_an_increment_moves_the_horizon),
        cmocka_unit_test(test_an_export_that_the_store_has_outrun_is_expired),
        cmocka_unit_test(test_the_catalog_grows_ahead_of_the_cut),
        cmocka_unit_test(test_a_forgotten_removal_still_wins),
        cmocka_unit_test(test_large_commits_span_parts),
        cmocka_unit_test(test_damaged_parts_do_no_harm),
        cmocka_unit_test(the_first_state_of_the_history_is_referenced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
