/* What a commit makes of the drafts of a view, and what is left of both when it fails or power does. */
#include "view_fixture.h"

static void a_failed_commit_changes_nothing(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    for (int restarted = 0; restarted < 2; restarted++) {
        assert_int_equal(freeze(fixture, view), REPLICA_E_NOTFOUND); /* nothing is dirty */
        assert_int_equal(put(fixture, view, "f", "one"), 0);
        assert_int_equal(freeze(fixture, view), 0);
        assert_int_equal(freeze(fixture, view), REPLICA_E_BUSY);
        if (restarted)
            view = restart(fixture, view);
        assert_int_equal(replica_view_info(view)->commit, REPLICA_COMMIT_FROZEN);
        assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
        assert_true(replica_view_info(view)->dirty > 0);
        assert_string_equal(shown(view, "f"), "one*1");
        commit(fixture, view); /* and it can be tried again */
        reload(fixture, view);
        assert_string_equal(shown(view, "f"), "one*1");
        assert_int_equal(remove_at(fixture, view, "f"), 0);
        commit(fixture, view);
        reload(fixture, view);
    }
}

/* A writer that builds on its own commits loses nothing, whatever was in flight when it wrote. */
static void bases_follow_the_views_own_commits(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    char text[32];
    int lost = 0;
    for (int round = 0; round < 12; round++) {
        snprintf(text, sizeof text, "%d", round);
        assert_int_equal(put(fixture, view, "f", text), 0);
        assert_int_equal(freeze(fixture, view), 0);
        snprintf(text, sizeof text, "%d while frozen", round);
        assert_int_equal(put(fixture, view, "f", text), 0);
        if (round % 3 == 0) {
            assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
            assert_int_equal(freeze(fixture, view), 0);
        }
        if (round % 4 == 1)
            view = restart(fixture, view);
        publish(fixture, view);
        if (round % 5 == 2)
            reload(fixture, view);
    }
    while (freeze(fixture, view) == 0)
        publish(fixture, view);
    reload(fixture, view);
    assert_string_equal(shown(view, "f"), "11 while frozen*1");
    assert_int_equal(replica_map_history_lost(replica_volume_map(fixture->volume), count_lost, &lost), 0);
    assert_int_equal(lost, 0);
}

static int count_based_op(void *context, const struct replica_op *op)
{
    *(size_t *)context += !replica_stamp_is_zero(&op->base);
    return 0;
}

/* Publishes the view's changes, and returns how many of them replace a version. */
static size_t commit_and_count_bases(struct fixture *fixture, struct replica_view *view)
{
    struct replica_buffer ops = {0};
    struct replica_delta delta;
    size_t n = 0;

    assert_int_equal(freeze(fixture, view), 0);
    build_delta(fixture, view, &ops, &delta);
    assert_int_equal(replica_ops_each(delta.ops, delta.ops_size, count_based_op, &n), 0);
    replica_buffer_close(&ops);

    publish(fixture, view);
    return n;
}

/* A file is created again while its removal is in flight. If it kept the removed version as its base, a
 * conditional commit would lose against the view's own removal. */
static void a_file_that_follows_its_removal_has_a_base_only_after_a_thaw(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "d/f", "first"), 0);
    commit(fixture, view);

    for (int way = 0; way < 8; way++) {
        const bool is_thawed = way & 1, is_reloaded = way & 2, moves_directory = way & 4;
        char away[] = {(char)('0' + way), '\0'};

        assert_int_equal(rename_at(fixture, view, moves_directory ? "d" : "d/f", away), 0);
        assert_int_equal(freeze(fixture, view), 0);
        if (moves_directory)
            assert_int_equal(mkdir_at(fixture, view, "d"), 0);
        assert_int_equal(put(fixture, view, "d/f", "next"), 0);
        assert_int_equal(write_at(fixture, view, "d/f", "again"), 0);

        if (is_thawed)
            assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
        else
            publish(fixture, view);
        if (is_reloaded)
            reload(fixture, view);
        view = restart(fixture, view);

        assert_int_equal(commit_and_count_bases(fixture, view) > 0, is_thawed);
        assert_int_equal(lost_versions(fixture), 0);
    }
}

/* Otherwise the second removal would be published, and take away what another writer has put there since. */
static void a_name_that_is_used_again_during_its_removal_is_removed_once(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, view, "tmp", "first"), 0);
    commit(fixture, view);

    assert_int_equal(rename_at(fixture, view, "tmp", "saved"), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(put(fixture, view, "tmp", "second"), 0);
    assert_int_equal(rename_at(fixture, view, "tmp", "saved"), 0);
    publish(fixture, view);

    reload(fixture, other);
    assert_int_equal(put(fixture, other, "tmp", "theirs"), 0);
    commit(fixture, other);
    commit(fixture, view);

    reload(fixture, view);
    assert_string_equal(shown(view, "saved"), "second*1");
    assert_string_equal(shown(view, "tmp"), "theirs*1");
}

static void drafts_become_contents(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_entry draft = {
        .kind = REPLICA_KIND_FILE, .mode = 0644, .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 17}};
    struct replica_entry content = support_content_file(3, 5000);
    struct replica_blob inline_blob = {
        .kind = REPLICA_BLOB_INLINE, .data = (const uint8_t *)"abc", .size = 3};
    struct replica_id volume = support_id(9, 9), stranger = support_id(9, 8);
    uint64_t number;
    bool refers;
    assert_int_equal(done(fixture, replica_view_put(view, support_path("f"), &draft, &fixture->log)), 0);
    draft.blob.draft = 20;
    assert_int_equal(done(fixture, replica_view_put(view, support_path("g"), &draft, &fixture->log)), 0);
    assert_int_equal(freeze(fixture, view), 0);
    draft.blob.draft = 17;
    draft.mode = 0600; /* chmod of the same draft, while it is in flight */
    assert_int_equal(done(fixture, replica_view_put(view, support_path("f"), &draft, &fixture->log)), 0);
    draft.blob.draft = 30;
    assert_int_equal(done(fixture, replica_view_put(view, support_path("h"), &draft, &fixture->log)), 0);
    assert_string_equal(shown(view, "f"), "draft 17");
    assert_int_equal(replica_view_settle_next(view, 0, &number), 0);
    assert_int_equal(number, 17);
    assert_int_equal(replica_view_settle_next(view, 17, &number), 0);
    assert_int_equal(number, 20);
    assert_int_equal(replica_view_settle_next(view, 20, &number), REPLICA_E_NOTFOUND); /* 30 is not frozen */
    assert_int_equal(replica_view_table_refers(fixture->views, NULL, &content.blob.content, &refers), 0);
    assert_false(refers);
    assert_int_equal(
        done(fixture, replica_view_settle(view, 17, &content.blob, 5000, NULL, 0, &fixture->log)), 0);
    assert_int_equal(done(fixture, replica_view_settle(view, 20, &inline_blob, 3, NULL, 0, &fixture->log)),
                     0);
    assert_int_equal(replica_view_settle_next(view, 0, &number), REPLICA_E_NOTFOUND);
    assert_string_equal(shown(view, "g"), "abc*1");
    assert_string_equal(shown(view, "h"), "draft 30");
    assert_int_equal(replica_view_table_refers(fixture->views, NULL, &content.blob.content, &refers), 0);
    assert_true(refers);
    assert_int_equal(replica_view_table_refers(fixture->views, &volume, &content.blob.content, &refers), 0);
    assert_true(refers);
    assert_int_equal(replica_view_table_refers(fixture->views, &stranger, &content.blob.content, &refers), 0);
    assert_false(refers);
    assert_int_equal(replica_view_table_needs(fixture->views, &content.blob.content, &refers), 0);
    assert_true(refers); /* in flight: this may be the only copy */
    publish(fixture, view);
    assert_int_equal(replica_view_table_needs(fixture->views, &content.blob.content, &refers), 0);
    assert_true(refers); /* by what was written meanwhile */
    assert_int_equal(remove_at(fixture, view, "h"), 0);
    commit(fixture, view);
    assert_int_equal(replica_view_table_refers(fixture->views, NULL, &content.blob.content, &refers), 0);
    assert_true(refers);
    assert_int_equal(replica_view_table_needs(fixture->views, &content.blob.content, &refers), 0);
    assert_false(refers); /* the volume has it */
    reload(fixture, view);
    assert_int_equal(replica_view_table_refers(fixture->views, NULL, &content.blob.content, &refers), 0);
    assert_false(refers);
    assert_int_equal(overlay_records(fixture), 0);
}

/* A draft at f becomes that content. */
static void settle_at_f(struct fixture *fixture, struct replica_view *view,
                        const struct replica_entry *content, uint64_t draft)
{
    struct replica_entry entry = *content;
    entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_DRAFT, .draft = draft};
    assert_int_equal(done(fixture, replica_view_put(view, support_path("f"), &entry, &fixture->log)), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(done(fixture, replica_view_settle(view, draft, &content->blob, content->size,
                                                       &content->mtime_ns, 0, &fixture->log)),
                     0);
}

/* A program writes the same bytes again and sets the time back, as `cp -p` does, while somebody else has committed others:
 * the last writer wins. */
static void a_draft_that_is_as_before_is_committed(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    struct replica_entry content = support_content_file(3, 5000);
    settle_at_f(fixture, view, &content, 1);
    publish(fixture, view);
    for (int i = 0; i < 2; i++) { /* over an own commit, and over the snapshot */
        struct replica_version version;
        reload(fixture, other);
        assert_int_equal(put(fixture, other, "f", "of somebody else"), 0);
        commit(fixture, other);
        settle_at_f(fixture, view, &content, 2 + (uint64_t)i);
        publish(fixture, view);
        assert_int_equal(lost_versions(fixture), 1 + i);
        reload(fixture, view);
        reload(fixture, other);
        replica_version_init(&version);
        assert_int_equal(replica_view_lookup(other, support_path("f"), &version), 0);
        assert_true(replica_entry_equal(&version.entry, &content));
        replica_version_close(&version);
    }
    assert_int_equal(overlay_records(fixture), 0);
}

static struct replica_kv_ops counting_ops;
static void (*real_next)(struct replica_kv_cursor *cursor);
static size_t steps;

static void count_next(struct replica_kv_cursor *cursor)
{
    steps++;
    real_next(cursor);
}

/* What it costs does not grow with what the view has committed since its snapshot. */
static void a_commit_looks_at_its_own_records(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_buffer position, ops;
    uint64_t op_count = 0, byte_count = 0;
    char name[16];
    for (int i = 0; i < 1000; i++) {
        snprintf(name, sizeof name, "%d", i);
        assert_int_equal(put(fixture, view, name, "old"), 0);
    }
    commit(fixture, view);
    assert_int_equal(put(fixture, view, "500", "new"), 0);
    assert_int_equal(freeze(fixture, view), 0);
    counting_ops = *fixture->log_kv->ops;
    real_next = counting_ops.cursor_next;
    counting_ops.cursor_next = count_next;
    fixture->log_kv->ops = &counting_ops;
    replica_buffer_init(&position);
    replica_buffer_init(&ops);
    assert_int_equal(replica_view_commit_ops(view, &position, 100, &ops, &op_count, &byte_count), 0);
    assert_int_equal(op_count, 1);
    assert_int_equal(steps, 1);
    replica_buffer_close(&position);
    replica_buffer_close(&ops);
}

static void (*real_seek)(struct replica_kv_cursor *cursor, const void *key, size_t n);

static void count_seek(struct replica_kv_cursor *cursor, const void *key, size_t n)
{
    steps++;
    real_seek(cursor, key, n);
}

/* A tree is copied into a view and committed as it grows: a new name costs the same, however many directories there are. */
static void a_new_name_costs_no_look_at_what_was_committed(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    char name[16];
    assert_int_equal(mkdir_at(fixture, view, "tree"), 0);
    for (int i = 0; i < 200; i++) {
        snprintf(name, sizeof name, "tree/%d", i);
        assert_int_equal(mkdir_at(fixture, view, name), 0);
        snprintf(name, sizeof name, "tree/%d/f", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
    }
    commit(fixture, view);
    counting_ops = *fixture->map_kv->ops;
    real_seek = counting_ops.cursor_seek;
    counting_ops.cursor_seek = count_seek;
    fixture->map_kv->ops = &counting_ops;
    steps = 0;
    assert_string_equal(shown(view, "tree/7/new"), "-");
    assert_string_equal(list(view, "tree/7"), "f ");
    assert_int_equal(put(fixture, view, "tree/7/new", "x"), 0);
    assert_in_range(steps, 1, 40);
}

/* However many commits a view makes without a reload, what it writes next builds on what it wrote before. */
static void commits_go_on_without_a_reload(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    for (int i = 0; i < 600; i++) {
        char name[16];
        snprintf(name, sizeof name, "%d", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
        commit(fixture, view);
        if (i == 400)
            view = restart(fixture, view);
    }
    for (int i = 0; i < 600; i += 7) {
        char name[16];
        snprintf(name, sizeof name, "%d", i);
        assert_int_equal(i % 2 == 0 ? put(fixture, view, name, "y") : remove_at(fixture, view, name), 0);
    }
    commit(fixture, view);
    assert_int_equal(lost_versions(fixture), 0);
    reload(fixture, view);
    assert_string_equal(shown(view, "14"), "y*1");
    assert_string_equal(shown(view, "7"), "-");
    assert_int_equal(overlay_records(fixture), 0);
}

static void forget_prefix(struct fixture *fixture, const char *prefix)
{
    struct replica_kv_cursor *cursor;
    const uint8_t *key;
    size_t n;
    assert_int_equal(replica_kv_cursor_open(fixture->log_kv, &cursor), 0);
    for (replica_kv_cursor_seek(cursor, prefix, 1); replica_kv_cursor_within(cursor, prefix, 1, 0, &key, &n);
         replica_kv_cursor_next(cursor))
        replica_kv_batch_delete(&fixture->log, key, n);
    assert_int_equal(replica_kv_cursor_close(&cursor), 0);
    support_apply(fixture->log_kv, &fixture->log);
}

/* Format 2 has a view's own commits in the view's record. */
static void own_commits_of_format_2_are_known(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_buffer record, own;
    struct replica_kv_cursor *cursor;
    const uint8_t *key;
    uint8_t view_key[1 + REPLICA_ID_SIZE] = {'w'};
    size_t n;
    replica_buffer_init(&record);
    replica_buffer_init(&own);
    assert_int_equal(put(fixture, view, "f", "1"), 0);
    commit(fixture, view);
    memcpy(view_key + 1, replica_view_info(view)->options.id.bytes, REPLICA_ID_SIZE);
    assert_int_equal(replica_kv_get(fixture->log_kv, view_key, sizeof view_key, &record), 0);
    assert_int_equal(replica_kv_cursor_open(fixture->log_kv, &cursor), 0);
    replica_kv_cursor_seek(cursor, "c", 1);
    assert_true(replica_kv_cursor_within(cursor, "c", 1, 8, &key, &n));
    assert_int_equal(replica_kv_get(fixture->log_kv, key, n, &own), 0);
    assert_int_equal(replica_kv_cursor_close(&cursor), 0);
    forget_prefix(fixture, "c");
    record.size -= 4;    /* an empty array, no stage, and nothing of parts */
    record.data[2] = 28; /* items */
    assert_int_equal(replica_buffer_append(&record, own.data, own.size), 0);
    assert_int_equal(replica_buffer_append(&record, "", 1), 0);
    replica_kv_batch_put(&fixture->log, view_key, sizeof view_key, record.data, record.size);
    support_apply(fixture->log_kv, &fixture->log);
    replica_buffer_close(&record);
    replica_buffer_close(&own);
    for (int i = 0; i < 2; i++) /* it opens whole, and again */
        view = restart(fixture, view);
    assert_int_equal(replica_view_info(view)->own.n, 1);
    assert_int_equal(put(fixture, view, "f", "2"), 0);
    commit(fixture, view);
    assert_int_equal(lost_versions(fixture), 0);
    reload(fixture, view);
    assert_int_equal(overlay_records(fixture), 0);
}

static int add_digits(void *context, uint64_t draft)
{
    uint64_t *drafts = context;
    *drafts = 100 * *drafts + draft;
    return 0;
}

/* The drafts that a change left without a name, two digits each. */
static uint64_t unnamed_by(struct fixture *fixture, int rv)
{
    struct replica_buffer names;
    uint64_t drafts = 0;
    assert_int_equal(rv, 0);
    replica_buffer_init(&names);
    replica_view_draft_lost_names(&fixture->log, &names);
    support_apply(fixture->log_kv, &fixture->log);
    assert_int_equal(replica_view_draft_each_unnamed(fixture->views, &names, add_digits, &drafts), 0);
    replica_buffer_close(&names);
    return drafts;
}

static void a_draft_ends_with_its_last_name(void **state)
{
    struct fixture *fixture = *state;
    struct replica_kv_batch *log = &fixture->log;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_path f = support_path("f"), g = support_path("g"), h = support_path("h");
    struct replica_entry draft = {
        .kind = REPLICA_KIND_FILE, .mode = 0644, .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 17}};
    struct replica_entry small = support_file("small");
    assert_int_equal(unnamed_by(fixture, replica_view_put(view, f, &draft, log)), 0);
    assert_int_equal(unnamed_by(fixture, replica_view_put(view, g, &draft, log)), 0);
    draft.mode = 0600;
    assert_int_equal(unnamed_by(fixture, replica_view_put(view, f, &draft, log)), 0);
    assert_int_equal(unnamed_by(fixture, replica_view_remove(view, f, log)), 0);
    assert_int_equal(unnamed_by(fixture, replica_view_rename(view, g, h, 100, log)), 0);
    draft.blob.draft = 18;
    assert_int_equal(unnamed_by(fixture, replica_view_put(view, h, &draft, log)), 17);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(unnamed_by(fixture, replica_view_remove(view, h, log)), 0); /* it is in flight */
    assert_int_equal(unnamed_by(fixture, replica_view_settle(view, 18, &small.blob, 5, NULL, 0, log)), 18);
    publish(fixture, view);
    draft.blob.draft = 19;
    assert_int_equal(unnamed_by(fixture, replica_view_put(view, f, &draft, log)), 0);
    draft.blob.draft = 20;
    assert_int_equal(unnamed_by(fixture, replica_view_put(view, g, &draft, log)), 0);
    assert_int_equal(unnamed_by(fixture, replica_view_close(view, 100, log)), 1920);
}

/* The file of a draft is gone: what names it goes too, the rest of the view stays and can be committed. */
/* Names are looked up in one go, over what each view has. */
static void a_draft_that_is_named_again_stays(void **state)
{
    struct fixture *fixture = *state;
    struct replica_kv_batch *log = &fixture->log;
    struct replica_view *first = open_view(fixture, 1, "", 0), *second = open_view(fixture, 2, "", 0);
    struct replica_path f = support_path("f");
    struct replica_entry draft = {
        .kind = REPLICA_KIND_FILE, .mode = 0644, .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 17}};
    assert_int_equal(unnamed_by(fixture, replica_view_put(first, f, &draft, log)), 0);
    draft.blob.draft = 18;
    assert_int_equal(unnamed_by(fixture, replica_view_put(second, f, &draft, log)), 0);
    draft.mode = 0600;
    assert_int_equal(replica_view_put(second, f, &draft, log), 0);
    assert_int_equal(unnamed_by(fixture, replica_view_remove(first, f, log)), 17);
    assert_string_equal(shown(second, "f"), "draft 18");
}

static void a_lost_draft_does_not_block_its_view(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_entry draft = {
        .kind = REPLICA_KIND_FILE, .mode = 0644, .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 17}};
    uint64_t number;
    size_t n;
    assert_int_equal(put(fixture, view, "f", "before"), 0);
    commit(fixture, view);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("f"), &draft, &fixture->log)), 0);
    assert_int_equal(put(fixture, view, "other", "kept"), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(replica_view_settle_next(view, 0, &number), 0);
    assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
    assert_int_equal(done(fixture, replica_view_lost_forget_draft(view, 17, &fixture->log, &n)), 0);
    assert_int_equal(n, 1);
    assert_int_equal(replica_view_info(view)->dirty, 1);
    assert_string_equal(shown(view, "f"), "before*1");
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(replica_view_settle_next(view, 0, &number), REPLICA_E_NOTFOUND);
    publish(fixture, view);
    reload(fixture, view);
    assert_string_equal(shown(view, "other"), "kept*1");
}

/* After a commit that did not happen, the next one needs nothing of what was replaced or removed since. */
static void what_was_replaced_is_not_settled(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_entry draft = {
        .kind = REPLICA_KIND_FILE, .mode = 0644, .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 17}};
    uint64_t number;
    assert_int_equal(put(fixture, view, "g", "before"), 0);
    commit(fixture, view);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("f"), &draft, &fixture->log)), 0);
    draft.blob.draft = 18;
    assert_int_equal(done(fixture, replica_view_put(view, support_path("g"), &draft, &fixture->log)), 0);
    draft.blob.draft = 19;
    assert_int_equal(done(fixture, replica_view_put(view, support_path("h"), &draft, &fixture->log)), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
    draft.blob.draft = 20;
    assert_int_equal(done(fixture, replica_view_put(view, support_path("f"), &draft, &fixture->log)), 0);
    assert_int_equal(done(fixture, replica_view_remove(view, support_path("g"), &fixture->log)), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(replica_view_settle_next(view, 0, &number), 0);
    assert_int_equal(number, 19);
    assert_int_equal(replica_view_settle_next(view, 19, &number), 0);
    assert_int_equal(number, 20);
    assert_int_equal(replica_view_settle_next(view, 20, &number), REPLICA_E_NOTFOUND);
}

/* Power went: a dirty record may survive by luck while the bytes that it names do not. It goes; what lies
 * elsewhere stays, also if it was moved. */
static void records_of_lost_bytes_are_forgotten(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_entry gone = support_content_file(3, 5000), here = support_content_file(0, 400),
                         kept = support_content_file(4, 5000);
    char text[400] = "bytes that are here";
    size_t n;
    assert_int_equal(replica_contents_ingest(fixture->contents, text, sizeof text, &here.blob.content), 0);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("committed"), &kept, &fixture->log)),
                     0);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("moves"), &kept, &fixture->log)), 0);
    commit(fixture, view); /* the voters keep these */
    assert_int_equal(rename_at(fixture, view, "moves", "moved"), 0);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("here"), &here, &fixture->log)), 0);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("gone"), &gone, &fixture->log)), 0);
    assert_int_equal(put(fixture, view, "small", "x"), 0);
    view = restart(fixture, view);
    assert_int_equal(done(fixture, replica_view_lost_forget(view, fixture->contents, &fixture->log, &n)), 0);
    assert_int_equal(n, 1);
    assert_string_equal(list(view, ""), "committed here moved small ");
    assert_int_equal(done(fixture, replica_view_lost_forget(view, fixture->contents, &fixture->log, &n)), 0);
    assert_int_equal(n, 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(overlay_records(fixture), 0);
    assert_true(replica_view_info(view)->dirty == 0);
}

/* The same while a commit is in flight: what is frozen without a stamp certainly was not minted, and is dirty
 * again once it is thawed, less what was lost; what has a stamp is the voters' to keep. */
static void frozen_records_are_forgotten_too(void **state)
{
    struct fixture *fixture = *state;
    struct replica_entry gone = support_content_file(3, 5000),
                         draft = {.kind = REPLICA_KIND_FILE,
                                  .mode = 0644,
                                  .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 17}};
    for (int stamped = 0; stamped < 2; stamped++) {
        struct replica_view *view = open_view(fixture, (uint64_t)(1 + stamped), "", 0);
        struct replica_stamp stamp;
        size_t n;
        assert_int_equal(put(fixture, view, "small", "x"), 0);
        assert_int_equal(done(fixture, replica_view_put(view, support_path("gone"), &gone, &fixture->log)),
                         0);
        if (!stamped)
            assert_int_equal(
                done(fixture, replica_view_put(view, support_path("draft"), &draft, &fixture->log)), 0);
        assert_int_equal(freeze(fixture, view), 0);
        stamp = (struct replica_stamp){77, replica_view_info(view)->commit_id};
        if (stamped)
            assert_int_equal(done(fixture, replica_view_commit_stamp(view, &stamp, &fixture->log)), 0);
        assert_int_equal(put(fixture, view, "later", "y"), 0);
        view = restart(fixture, view);
        assert_int_equal(done(fixture, replica_view_lost_forget(view, fixture->contents, &fixture->log, &n)),
                         0);
        assert_int_equal(n, stamped ? 0 : 1);
        assert_int_equal(done(fixture, replica_view_lost_forget_draft(view, 17, &fixture->log, &n)), 0);
        assert_int_equal(n, stamped ? 0 : 1);
        assert_int_equal(replica_view_info(view)->dirty, 1);
        if (stamped) {
            assert_string_equal(list(view, ""), "gone later small ");
            continue;
        }
        assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
        assert_int_equal(replica_view_info(view)->dirty, 2);
        assert_string_equal(list(view, ""), "later small ");
        view = restart(fixture, view);
        assert_int_equal(replica_view_info(view)->dirty, 2); /* counted anew */
    }
}

/* Removes the map's references to contents, as the expiry of history does. */
static void expire_references(struct fixture *fixture)
{
    struct replica_kv_cursor *cursor;
    struct replica_kv_batch batch;
    const uint8_t *key;
    size_t n;
    replica_kv_batch_init(&batch);
    assert_int_equal(replica_kv_cursor_open(fixture->map_kv, &cursor), 0);
    for (replica_kv_cursor_seek(cursor, "r", 1); replica_kv_cursor_within(cursor, "r", 1, 0, &key, &n);
         replica_kv_cursor_next(cursor))
        replica_kv_batch_delete(&batch, key, n);
    assert_int_equal(replica_kv_cursor_close(&cursor), 0);
    assert_true(batch.count > 0);
    assert_int_equal(replica_kv_write(fixture->map_kv, &batch), 0);
    replica_kv_batch_close(&batch);
}

/* Such changes are not unsynced writes. If no voter has their data either, their commit reports that. */
static void a_restart_keeps_changes_to_files_whose_history_has_expired(void **state)
{
    struct fixture *fixture = *state;
    for (uint64_t reloads = 0; reloads < 2; reloads++) {
        struct replica_view *view = open_view(fixture, 1 + reloads, "", 0);
        struct replica_entry file = support_content_file(4, 5000);
        const char *const names[] = {"a", "b", "c", "d"};
        struct replica_version source;
        for (size_t i = 0; i < 4; i++)
            assert_int_equal(
                done(fixture, replica_view_put(view, support_path(names[i]), &file, &fixture->log)), 0);
        commit(fixture, view);
        if (reloads)
            reload(fixture, view);
        expire_references(fixture);
        assert_int_equal(rename_at(fixture, view, "a", "once"), 0);
        assert_int_equal(rename_at(fixture, view, "b", "between"), 0);
        assert_int_equal(rename_at(fixture, view, "between", "twice"), 0);
        assert_int_equal(link_at(fixture, view, "c", "link"), 0);
        file.mode = 0600;
        assert_int_equal(done(fixture, replica_view_write(view, support_path("d"), &file, &fixture->log)), 0);
        replica_version_init(&source);
        assert_int_equal(replica_view_lookup(view, support_path("d"), &source), 0);
        assert_int_equal(done(fixture, replica_view_copy(view, support_path("copy"), &source, &fixture->log)),
                         0);
        assert_int_equal(
            done(fixture, replica_view_put_back(view, support_path("back"), &source, &fixture->log)), 0);
        replica_version_close(&source);
        view = recover(fixture, view); /* It asserts that no change is dropped. */
        assert_string_equal(list(view, ""), "back c copy d link once twice ");
    }
}

static void the_journal_lives_as_long_as_the_commit(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_stamp stamp = {77, support_id(2, 1)};
    struct replica_buffer data;
    replica_buffer_init(&data);
    assert_int_equal(put(fixture, view, "f", "x"), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(done(fixture, replica_view_commit_journal(view, "proposal", 8, &fixture->log)), 0);
    assert_int_equal(done(fixture, replica_view_commit_stamp(view, &stamp, &fixture->log)), 0);
    view = restart(fixture, view);
    assert_int_equal(replica_view_info(view)->commit, REPLICA_COMMIT_STAMPED);
    assert_int_equal(replica_stamp_compare(&replica_view_info(view)->stamp, &stamp), 0);
    assert_int_equal(replica_view_commit_journal_read(view, &data), 0);
    assert_int_equal(data.size, 8);
    assert_int_equal(done(fixture, replica_view_close(view, 10, &fixture->log)), REPLICA_E_BUSY);
    assert_int_equal(
        done(fixture, replica_view_commit_done(view, &stamp, &(struct replica_dot){support_actor(1, 1), 1},
                                               &fixture->log)),
        0);
    assert_int_equal(replica_view_commit_journal_read(view, &data), REPLICA_E_NOTFOUND);
    assert_int_equal(
        done(fixture, replica_view_commit_done(view, &stamp, &(struct replica_dot){support_actor(1, 1), 1},
                                               &fixture->log)),
        0);
    replica_buffer_close(&data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_failed_commit_changes_nothing),
        TEST(bases_follow_the_views_own_commits),
        TEST(a_file_that_follows_its_removal_has_a_base_only_after_a_thaw),
        TEST(a_name_that_is_used_again_during_its_removal_is_removed_once),
        TEST(drafts_become_contents),
        TEST(a_draft_that_is_as_before_is_committed),
        TEST(a_commit_looks_at_its_own_records),
        TEST(a_new_name_costs_no_look_at_what_was_committed),
        TEST(commits_go_on_without_a_reload),
        TEST(own_commits_of_format_2_are_known),
        TEST(a_draft_ends_with_its_last_name),
        TEST(a_draft_that_is_named_again_stays),
        TEST(a_lost_draft_does_not_block_its_view),
        TEST(what_was_replaced_is_not_settled),
        TEST(records_of_lost_bytes_are_forgotten),
        TEST(frozen_records_are_forgotten_too),
        TEST(a_restart_keeps_changes_to_files_whose_history_has_expired),
        TEST(the_journal_lives_as_long_as_the_commit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
