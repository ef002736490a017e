/* A mount for test_save_model.c. It passes each call to replica/save.h and to a real view, as a node does, and
 * decides nothing itself. The data of a file is the number of its version. */
#ifndef TESTS_UNIT_SAVE_MOUNT_H
#define TESTS_UNIT_SAVE_MOUNT_H

#include "replica/save.h"
#include "replica/view_leftover.h"
#include "replica/view_removals.h"
#include "view_fixture.h"

#define FILES_N    5
#define DRAFTS_MAX 4096

enum { EVENTS = FILES_N - 1 };
static const char *const NAMES[FILES_N] = {"ck-1", "ck-2", "last.pt", "state", [EVENTS] = "events.tfevents"};

enum data { BINARY, TEXT, APPENDED };

static struct {
    struct fixture *fixture;
    struct replica_view *view;
    struct open_file {
        bool is_open;
        uint64_t size;
        char data[REPLICA_SAVE_SAMPLE_MAX]; /* that was written since the open */
        struct replica_save save;
    } files[FILES_N];
    unsigned versions[DRAFTS_MAX]; /* of each draft */
    uint64_t now_ms, drafts_n, views_n;
} mount;

static enum replica_view_file_state mount_state(size_t i)
{
    enum replica_view_file_state state;
    assert_int_equal(replica_view_unfinished_state(mount.view, support_path(NAMES[i]), &state), 0);
    return state;
}

static void mount_mark(size_t i)
{
    struct replica_save *save = &mount.files[i].save;
    struct replica_kv_batch *log = &mount.fixture->log;
    const enum replica_view_mark mark = replica_save_mark(save);

    replica_save_check_invariants(save);
    if (replica_save_delays_removals(save)) {
        save->is_awaited = replica_view_removals_await(mount.view, support_path(NAMES[i]), log);
        save->has_asked = true;
    }
    if (save->has_finished)
        replica_view_removals_release(mount.view, log);
    save->has_finished = false;
    done(mount.fixture, 0);

    if (mark == save->recorded)
        return;

    assert_int_equal(replica_view_unfinished_mark(mount.view, support_path(NAMES[i]), mark, log), 0);
    save->recorded = (uint8_t)mark;
    done(mount.fixture, 0);
}

/* 0: there is no such file. */
static unsigned mount_version(struct replica_view *view, const char *path)
{
    const char *text = shown(view, path);

    if (strncmp(text, "draft ", strlen("draft ")) == 0)
        return mount.versions[strtoul(text + strlen("draft "), NULL, 10)];
    return (unsigned)strtoul(text, NULL, 10);
}

static void mount_new_draft(size_t i, unsigned version)
{
    struct replica_entry entry = support_file("");
    assert_true(mount.drafts_n + 1 < DRAFTS_MAX);

    entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_DRAFT, .draft = ++mount.drafts_n};
    mount.versions[mount.drafts_n] = version;
    const int rv = replica_view_write(mount.view, support_path(NAMES[i]), &entry, &mount.fixture->log);
    assert_int_equal(done(mount.fixture, rv), 0);
}

/* Calls */

static void mount_open(size_t i, bool appends)
{
    mount.files[i].is_open = true;
    mount.files[i].save = (struct replica_save){0};
    replica_save_open(&mount.files[i].save, mount_state(i), appends);
}

/* Creates the file, or truncates it. */
static void mount_begin(size_t i, bool had_data, unsigned version)
{
    const bool is_created = mount_version(mount.view, NAMES[i]) == 0;

    mount_open(i, false /* appends */);
    if (had_data)
        assert_int_equal(
            replica_view_unfinished_keep_finished(mount.view, support_path(NAMES[i]), &mount.fixture->log),
            0);
    mount_new_draft(i, version);
    mount.files[i].size = 0;

    const bool replaces = is_created ? mount_state(i) == REPLICA_VIEW_FILE_CHANGED : had_data;
    replica_save_begin(&mount.files[i].save, support_path(NAMES[i]), replaces, mount.now_ms);
    mount.files[i].save.follows_removals =
        replica_view_removals_begin_save(mount.view, support_path(NAMES[i]), &mount.fixture->log);
    mount_mark(i);
}

static void mount_write(size_t i, enum data data, unsigned version)
{
    struct open_file *file = &mount.files[i];
    const struct replica_save_write write = {
        .data = data == TEXT ? "ok\n" : "\0\1\2", .n = 3, .offset = file->size, .appends = data == APPENDED};
    const char *text = shown(mount.view, NAMES[i]);

    if (strncmp(text, "draft ", strlen("draft ")) == 0)
        mount.versions[strtoul(text + strlen("draft "), NULL, 10)] = version;
    else
        mount_new_draft(i, version);

    memcpy(file->data + file->size, write.data, write.n);
    file->size += write.n;
    replica_save_write(&file->save, &write, mount.now_ms);
    mount_mark(i);
}

static void mount_fsync(size_t i)
{
    replica_save_end(&mount.files[i].save);
    mount_mark(i);
}

static void mount_close(size_t i)
{
    mount_fsync(i);
    mount.files[i].is_open = false;
}

static void mount_kill(size_t i)
{
    replica_save_kill(&mount.files[i].save, mount.now_ms);
    mount_mark(i);
    mount_close(i);
}

static void mount_remove(size_t i)
{
    assert_int_equal(remove_at(mount.fixture, mount.view, NAMES[i]), 0);
    mount.files[i] = (struct open_file){0};
}

static void mount_rename(size_t from, size_t to)
{
    assert_int_equal(rename_at(mount.fixture, mount.view, NAMES[from], NAMES[to]), 0);
    mount.files[to] = mount.files[from];
    mount.files[from] = (struct open_file){0};
}

/* The node */

static void mount_wait(uint64_t ms)
{
    mount.now_ms += ms;
    for (size_t i = 0; i < FILES_N; i++)
        if (mount.files[i].is_open) {
            replica_save_tick(&mount.files[i].save, mount.now_ms);
            mount_mark(i);
        }
}

static int mount_find_writers(struct replica_view_writers_hook *hook, struct replica_view *view,
                              enum replica_commit_cause cause, struct replica_kv_batch *log,
                              struct replica_view_writers *writers)
{
    int rv = 0;
    (void)hook;
    (void)view;
    (void)log;

    /* The node asks for that cause only once the mount has ended. */
    writers->are_alive = cause != REPLICA_COMMIT_END;
    for (size_t i = 0; i < FILES_N && rv == 0; i++)
        if (mount.files[i].is_open)
            rv = replica_save_add_writer(&mount.files[i].save, support_path(NAMES[i]), cause, writers);
    return rv;
}

static void mount_load_views(void)
{
    static struct replica_view_writers_hook hook = {.find = mount_find_writers};
    struct fixture *fixture = mount.fixture;

    replica_view_table_destroy(&fixture->views);
    assert_int_equal(replica_view_table_new(&fixture->log_transaction.kv, fixture->map_kv, &fixture->views),
                     0);
    replica_view_unfinished_set_hook(fixture->views, &hook);
}

/* The next node resumes the mount, or its programs are gone. */
static void mount_restart(bool resumes)
{
    const struct replica_id id = replica_view_info(mount.view)->options.id;

    mount_load_views();
    mount.view = replica_view_find(mount.fixture->views, &id);

    for (size_t i = 0; i < FILES_N; i++) {
        struct open_file *file = &mount.files[i];
        file->is_open = file->is_open && resumes;
        if (file->is_open) {
            const enum replica_save_outcome outcome = replica_save_outcome(&file->save);
            replica_save_restore(&file->save, support_path(NAMES[i]), mount_state(i), file->data, file->size,
                                 mount.now_ms);
            replica_save_restore_outcome(&file->save, outcome);
        }
        file->save.follows_removals =
            file->is_open && replica_view_removals_are_before(mount.view, support_path(NAMES[i]));
    }
    if (!resumes)
        replica_view_leftover_mark(mount.view, false /* has_last_commit */);
}

static void mount_settle(void)
{
    for (uint64_t draft = 0; replica_view_settle_next(mount.view, draft, &draft) == 0;) {
        char text[16];
        snprintf(text, sizeof text, "%u", mount.versions[draft]);

        const struct replica_entry entry = support_file(text);
        const int rv =
            replica_view_settle(mount.view, draft, &entry.blob, entry.size, NULL, 0, &mount.fixture->log);
        assert_int_equal(done(mount.fixture, rv), 0);
    }
}

static void mount_commit(enum replica_commit_cause cause)
{
    struct fixture *fixture = mount.fixture;
    const struct replica_id id = support_id(2, ++fixture->commits);

    const int rv =
        done(fixture, replica_view_unfinished_freeze(mount.view, cause, &id, mount.now_ms, &fixture->log));
    assert_true(rv == 0 || rv == REPLICA_E_NOTFOUND);
    if (rv == 0) {
        mount_settle();
        publish(fixture, mount.view);
    }
    reload(fixture, mount.view);

    for (size_t i = 0; i < FILES_N; i++)
        if (mount.files[i].save.recorded != REPLICA_VIEW_MARK_NONE &&
            mount_state(i) == REPLICA_VIEW_FILE_CLEAN)
            replica_save_publish(&mount.files[i].save);
}

/* Another node */

static struct replica_view *other_open(void)
{
    return open_view(mount.fixture, ++mount.views_n, "", 0);
}

static void other_close(struct replica_view *view)
{
    while (done(mount.fixture, replica_view_close(view, 100, &mount.fixture->log)) == REPLICA_E_AGAIN)
        ;
}

static unsigned other_read(const char *path)
{
    struct replica_view *view = other_open();
    const unsigned version = mount_version(view, path);
    other_close(view);
    return version;
}

static void other_save(size_t i, unsigned version)
{
    char text[16];
    struct replica_view *view = other_open();

    snprintf(text, sizeof text, "%u", version);
    assert_int_equal(put(mount.fixture, view, NAMES[i], text), 0);
    commit(mount.fixture, view);
    other_close(view);
}

static void mount_begin_test(struct fixture *fixture)
{
    memset(&mount, 0, sizeof mount);
    mount.fixture = fixture;
    mount.now_ms = 1000;
    mount_load_views();
    mount.view = open_view(fixture, ++mount.views_n, "", REPLICA_VIEW_AUTO);
}

#endif
