/* Random programs save, sync, rename and remove files, and are killed, while time passes and their node restarts.
 * After each commit, another node must see what the four rules of docs/reference/mount.md say. The oracle below
 * knows only these rules, and nothing of marks, generations or records. */
#include "save_mount.h"
#include "trials.h"

#define SEEDS    500
#define STEPS    150
#define LOG_MS   5000
#define LIMIT_MS (5 * 60 * 1000)

static struct oracle_file {
    unsigned local, published; /* versions; 0: there is no file */
    unsigned finished;         /* the complete version that the present save has overwritten; 0: unknown */
    enum { FREE, HELD, ABANDONED } hold;
    enum data data;
    bool is_open, is_empty, replaces, has_line;
    bool is_resumed;               /* A program continues it after the kill. */
    bool is_superseded;            /* Another node has saved its path since its hold began. */
    uint64_t began_ms, written_ms; /* of the hold, and of its first write */
    /* A removal is trailing until a finished change follows it. */
    enum { NOT_REMOVED, REMOVED, TRAILING } removal;
    bool is_later;   /* Its save began after the last removal. */
    bool is_changed; /* since the last commit that took it */
    bool is_log, follows_removal;
} files[FILES_N];

static uint64_t waits_began_ms;    /* the first commit that has left the trailing removals out; 0: none has */
static bool are_removals_trailing; /* The last change was a removal. */
static bool is_whole[2 * STEPS + 1]; /* whether each version has existed without a hold */
static unsigned versions_n;
static struct support_random draws;
static uint64_t seed;
static unsigned step;

static size_t draw(size_t n)
{
    return (size_t)support_random_below(&draws, n);
}

static void expect(bool holds, size_t i, const char *what)
{
    if (!holds)
        fail_msg("seed %llu, step %u: %s %s", (unsigned long long)seed, step, NAMES[i], what);
}

/* The rules */

static void finish_change(void)
{
    for (struct oracle_file *file = files; file < files + FILES_N; file++) {
        if (file->removal == TRAILING)
            file->removal = REMOVED;
        file->is_later = false;
    }
    are_removals_trailing = false;
    waits_began_ms = 0;
}

/* A new file that is still empty delays nothing. */
static bool is_awaited(const struct oracle_file *file)
{
    return file->is_later && file->hold != FREE && (file->replaces || !file->is_empty);
}

/* An empty file that is older than the removals is no news. */
static void finish_save(const struct oracle_file *file)
{
    if (!file->is_empty || file->follows_removal)
        finish_change();
}

static void end_hold(struct oracle_file *file)
{
    if (file->hold == HELD)
        finish_save(file);

    /* Rule 4: a completed file is published only conditionally. */
    if (file->hold == HELD)
        file->hold = file->is_resumed && file->is_superseded ? ABANDONED : FREE;
    file->is_resumed = false;
}

/* Rules 2 and 3. */
static void apply_ages(void)
{
    for (struct oracle_file *file = files; file < files + FILES_N; file++) {
        if (file->hold != HELD || file->is_resumed)
            continue;
        if (file->has_line && mount.now_ms >= file->written_ms + LOG_MS) {
            file->hold = FREE;
            file->is_log = true;
        } else if (!file->replaces && mount.now_ms >= file->began_ms + LIMIT_MS) {
            end_hold(file);
        }
    }
}

/* Rule 4. */
static void abandon(struct oracle_file *file)
{
    if (file->hold != HELD)
        return;

    const bool is_new_text = !file->replaces && file->data == TEXT && !file->is_empty;
    file->hold = is_new_text ? FREE : ABANDONED;
    file->is_resumed = false;
}

static bool is_abandoned(const struct oracle_file *file)
{
    return file->hold == ABANDONED || file->is_resumed;
}

/* Programs */

static void write_more(size_t i)
{
    struct oracle_file *file = &files[i];

    if (file->hold == ABANDONED) {
        file->hold = HELD;
        file->is_resumed = file->replaces = true;
    }
    if (file->data == APPENDED && !file->is_resumed) {
        file->is_log |= file->hold == HELD;
        file->hold = FREE;
    } else if (file->hold == FREE && !file->is_log) {
        finish_change();
    }

    if (file->is_empty)
        file->written_ms = mount.now_ms;
    file->has_line = file->data == TEXT;
    file->is_empty = false;
    file->is_changed = true;
    file->local = ++versions_n;
    mount_write(i, file->data, file->local);
}

/* Rule 1. */
static void begin_save(size_t i)
{
    struct oracle_file *file = &files[i];
    const bool had_data = file->local != 0 && !file->is_empty;
    const bool replaces = file->local == 0 ? file->published != 0 : had_data || file->hold == ABANDONED;

    unsigned finished = file->finished;
    if (file->hold == FREE)
        finished = had_data && file->local != file->published ? file->local : 0;

    *file = (struct oracle_file){.local = ++versions_n,
                                 .finished = finished,
                                 .published = file->published,
                                 .hold = i == EVENTS ? FREE : HELD,
                                 .data = (enum data)(draw(8) / 3),
                                 .is_open = true,
                                 .is_changed = true,
                                 .is_later = are_removals_trailing,
                                 .follows_removal = are_removals_trailing,
                                 .is_log = i == EVENTS,
                                 .is_empty = true,
                                 .replaces = replaces,
                                 .is_superseded = file->is_superseded,
                                 .began_ms = mount.now_ms};
    mount_begin(i, had_data, file->local);

    if (draw(8) != 0)
        write_more(i);
}

static void reopen(size_t i)
{
    files[i].is_open = true;
    files[i].data = draw(2) == 0 ? APPENDED : BINARY;
    files[i].is_log = files[i].data == APPENDED && files[i].hold == FREE;
    mount_open(i, files[i].data == APPENDED);
}

/* Other nodes cannot stay at a version that they never got. */
static void remove_file(size_t i)
{
    const bool trails = !files[i].is_changed;

    /* They have nothing at this name, so the removal is no change for them. */
    if (files[i].hold == ABANDONED && files[i].published == 0 && files[i].finished == 0) {
        files[i] = (struct oracle_file){0};
        mount_remove(i);
        return;
    }

    if (!trails)
        finish_change();
    for (size_t other = 0; other < FILES_N; other++)
        files[other].is_later = false;

    files[i] = (struct oracle_file){.published = files[i].published};
    if (files[i].published != 0)
        files[i].removal = trails ? TRAILING : REMOVED;
    are_removals_trailing = trails;
    mount_remove(i);
}

/* Programs rename a new file into its place, and a hold follows it. test_view_unfinished.c has the renames of
 * committed files, which a commit cannot separate from a later save. */
static void rename_file(size_t from, size_t to)
{
    const struct oracle_file source = files[from], target = files[to];
    const bool is_new = source.published == 0 && !source.replaces;
    const bool is_finished = !source.is_open && source.hold == FREE;
    const bool is_target_unused = target.local == 0 && target.published == 0;

    if (from == to || from == EVENTS || to == EVENTS || target.is_superseded)
        return;
    if (!is_new || !(is_finished || is_target_unused))
        return;

    files[to] = source;
    files[to].is_changed = true;
    files[to].published = target.published;
    files[from] = (struct oracle_file){.published = source.published};
    finish_change();
    mount_rename(from, to);
}

static void call_on_open_file(size_t i)
{
    struct oracle_file *file = &files[i];
    const size_t call = draw(10);

    /* Once a superseded file is complete, it is as good as set aside, and takes no more writes. */
    const bool may_continue = !(file->is_resumed && file->is_superseded);

    if (call < 4) {
        write_more(i);
    } else if (call < 5 && may_continue) {
        end_hold(file);
        mount_fsync(i);
    } else if (call < 7) {
        end_hold(file);
        file->is_open = false;
        mount_close(i);
    } else {
        abandon(file);
        file->is_open = false;
        mount_kill(i);
    }
}

static void call_on_file(size_t i)
{
    struct oracle_file *file = &files[i];
    const size_t call = draw(10);

    if (file->local == 0) {
        begin_save(i);
    } else if (call == 0 && file->hold != FREE) { /* The job is retried on another node. */
        file->published = ++versions_n;
        file->is_superseded = true;
        other_save(i, file->published);
    } else if (call == 1 && !file->is_superseded) {
        rename_file(i, draw(FILES_N));
    } else if (file->is_open) {
        call_on_open_file(i);
    } else if (call < 5 && !file->is_superseded) {
        remove_file(i);
    } else if (call < 8) {
        begin_save(i);
    } else {
        reopen(i);
    }
}

/* Commits */

struct outlook {
    enum replica_commit_cause cause;
    bool withholds_removals, undoes_removals;
};

static bool is_set_aside(const struct oracle_file *file, enum replica_commit_cause cause)
{
    return file->hold == ABANDONED && (file->is_superseded || cause == REPLICA_COMMIT_END);
}

static struct outlook look_ahead(enum replica_commit_cause cause)
{
    struct outlook outlook = {.cause = cause};

    const bool may_wait =
        cause == REPLICA_COMMIT_TIMER && (waits_began_ms == 0 || mount.now_ms - waits_began_ms < LIMIT_MS);
    bool has_aside = false;

    for (const struct oracle_file *file = files; file < files + FILES_N; file++) {
        has_aside |= is_set_aside(file, cause);
        outlook.withholds_removals |= is_awaited(file) && may_wait;
        outlook.undoes_removals |= is_awaited(file) && is_set_aside(file, cause);
    }

    /* The copy in lost+found is a finished change. */
    outlook.withholds_removals = outlook.withholds_removals && !has_aside;
    return outlook;
}

static void check_removal(size_t i, const struct outlook *outlook, unsigned seen)
{
    struct oracle_file *file = &files[i];

    if (file->removal == TRAILING && outlook->undoes_removals) {
        expect(seen == file->published, i, "was removed for a save that has been set aside");
        *file = (struct oracle_file){.local = seen};
    } else if (file->removal == TRAILING && outlook->withholds_removals) {
        expect(seen == file->published, i, "was removed during a later save");
    } else {
        expect(seen == 0, i, "is not removed");
        *file = (struct oracle_file){0};
    }
}

static void check_file(size_t i, const struct outlook *outlook, unsigned seen)
{
    struct oracle_file *file = &files[i];
    const enum replica_commit_cause cause = outlook->cause;
    const bool is_taken = file->hold == FREE || (cause == REPLICA_COMMIT_SYNC && !is_abandoned(file)) ||
                          (cause == REPLICA_COMMIT_REQUESTED && !is_set_aside(file, cause));

    if (is_taken) {
        expect(seen == file->local, i, "is not published");
        file->hold = FREE;
        file->is_resumed = file->is_superseded = file->is_changed = false;
        return;
    }

    /* The last complete version is published, unless the file's retry has replaced that too. */
    if (file->finished != 0 && !file->is_superseded)
        expect(seen == file->finished, i, "has lost its last complete version");
    expect(seen == file->published || is_whole[seen], i, "is published although it is unfinished");
    expect(seen != 0 || file->published == 0, i, "has lost its previous version");

    if (!is_set_aside(file, cause)) {
        file->is_superseded = file->is_superseded && seen == file->published;
    } else {
        char path[128];
        expect(seen == file->published || !file->is_superseded, i, "has replaced the retry's file");
        snprintf(path, sizeof path, "%s/%s", replica_view_unfinished_report(mount.view)->directory.text,
                 NAMES[i]);
        expect(path[0] != '/' && other_read(path) == file->local, i, "is not in lost+found");
        *file = (struct oracle_file){.local = seen};
        mount.files[i].is_open = false;
    }
}

static void commit_and_check(enum replica_commit_cause cause)
{
    mount_wait(1); /* Each directory in lost+found has its own time. */
    apply_ages();

    const struct outlook outlook = look_ahead(cause);
    mount_commit(cause);

    for (size_t i = 0; i < FILES_N; i++) {
        const unsigned seen = other_read(NAMES[i]);
        if (files[i].removal != NOT_REMOVED)
            check_removal(i, &outlook, seen);
        else
            check_file(i, &outlook, seen);

        files[i].published = seen;
        files[i].finished = 0;
        expect(mount_version(mount.view, NAMES[i]) == files[i].local, i, "has changed in its own mount");
    }

    if (!outlook.withholds_removals)
        finish_change();
    else if (waits_began_ms == 0)
        waits_began_ms = mount.now_ms;
}

/* test_save.c has the hold that outlasts the commit of an empty file. */
static void commit_explicitly(enum replica_commit_cause cause)
{
    for (size_t i = 0; i < FILES_N; i++)
        if (files[i].hold == HELD && files[i].is_empty)
            return;
    commit_and_check(cause);
}

/* The node */

/* The next node assumes that a save replaces data exactly if its file has a committed version. The programs for
 * which that is wrong finish first. */
static bool is_known_after_restart(const struct oracle_file *file)
{
    if (is_abandoned(file))
        return true;
    if (file->is_superseded)
        return false;
    return file->hold != HELD || file->replaces == (file->published != 0);
}

/* The ages begin again. */
static void resume_mount(void)
{
    for (size_t i = 0; i < FILES_N; i++) {
        struct oracle_file *file = &files[i];

        if (file->is_open && !is_known_after_restart(file)) {
            end_hold(file);
            file->is_open = false;
            mount_close(i);
        }

        /* Its next write resumes it again. */
        if (file->is_resumed)
            file->hold = ABANDONED;
        file->is_resumed = false;
        file->began_ms = file->written_ms = mount.now_ms;
        file->follows_removal = file->is_later;
    }

    waits_began_ms = 0;
    mount_restart(true /* resumes */);
}

static void end_mount(void)
{
    for (size_t i = 0; i < FILES_N; i++) {
        /* After a crash, a resumed file looks as it did after the kill, and has only those removals. */
        if (files[i].is_resumed)
            files[i].hold = ABANDONED;
        abandon(&files[i]);
        files[i].is_open = files[i].is_resumed = false;
    }

    mount_restart(false /* resumes */);
    commit_and_check(REPLICA_COMMIT_END);
}

static void take_step(void)
{
    static const uint64_t WAITS_MS[] = {1000, LOG_MS - 2, LOG_MS, LIMIT_MS / 2, LIMIT_MS - 2, LIMIT_MS};
    const size_t event = draw(100);
    const size_t i = draw(FILES_N);

    if (event < 70) {
        call_on_file(i);
    } else if (event < 78) {
        mount_wait(WAITS_MS[draw(sizeof WAITS_MS / sizeof WAITS_MS[0])]);
        apply_ages();
    } else if (event < 93) {
        commit_and_check(REPLICA_COMMIT_TIMER);
    } else if (event < 95) {
        commit_explicitly(REPLICA_COMMIT_SYNC);
    } else if (event < 96) {
        commit_explicitly(REPLICA_COMMIT_REQUESTED);
    } else if (event < 98) {
        resume_mount();
    } else {
        end_mount();
    }
}

static void commits_follow_the_rules(void **state)
{
    for (seed = 1; seed <= trials(SEEDS); seed++) {
        setup(state);
        mount_begin_test(*state);
        memset(files, 0, sizeof files);
        memset(is_whole, 0, sizeof is_whole);
        versions_n = 0;
        finish_change();
        draws = (struct support_random){seed};

        for (step = 0; step < STEPS; step++) {
            take_step();
            for (size_t i = 0; i < FILES_N; i++)
                is_whole[files[i].local] |= files[i].hold == FREE;
        }

        end_mount();
        assert_int_equal(replica_view_info(mount.view)->dirty, 0);
        teardown(state);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(commits_follow_the_rules)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
