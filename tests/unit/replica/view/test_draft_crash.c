/* A file is written through drafts while the power fails, the process is killed, or one operation fails, at each file
 * operation in turn. The next start must keep the file or report it, and a commit must then publish what was kept. */
/* Labels: full-sanitized */
#include "replica/contents_behind.h"
#include "replica/contents_deferred.h"
#include "replica/contents_draft.h"
#include "replica/contents_draft_note.h"
#include "replica/contents_draft_settle.h"
#include "replica/contents_files.h"
#include "replica/disk_memory.h"
#include "replica/kv_memory.h"
#include "replica/recovery.h"
#include "replica_support.h"

#include <stdio.h>
#include <stdlib.h>

#define MIB       ((size_t)1 << 20)
#define SIZE_MOST (MIB + 80000) /* A larger draft than one chunk has a base, and does not copy it. */
#define STEPS_MAX 24
#define SECTOR    REPLICA_DISK_MEMORY_SECTOR

enum action {
    END,
    CREATE,
    REOPEN, /* The next writes go into a new draft over the file. */
    WRITE,
    PUNCH,
    TRUNCATE,
    FSYNC,
    SETTLE,
    DEFER,       /* Until the next start, contents are deferred, and nothing flushes them unasked. */
    SETTLE_OPEN, /* The program keeps its draft, as if it had not heard of the commit yet. */
    SYNC_STORE,  /* It also removes the drafts that have no name. */
    RESTART,     /* a kill and a start */
};

struct step {
    enum action action;
    size_t offset, n;
};

enum fault { POWER_LOSS, KILL, IO_ERROR };

/* The file after a step. */
struct state {
    bool exists;
    size_t size;
    uint8_t *bytes; /* zeros beyond the size */
};

struct trial {
    const struct state *states;
    struct replica_disk *disk;
    struct replica_kv *log, *map;
    struct replica_contents *contents;
    struct replica_views *views;
    struct replica_view *view;
    struct replica_draft *draft;
    struct replica_kv_batch batch;
    struct replica_buffer lost_names;
    uint8_t boot;
    size_t done, durable; /* steps that have returned, and that an fsync or a start has covered */
    bool is_durable;      /* The newest draft was synced. */
    bool may_be_torn;     /* A sync has begun, so later writes may survive in part. */
    unsigned reports;
};

static const struct replica_path PATH = {"file", 4};

/* The model */

static void model(const struct step *steps, struct state states[STEPS_MAX])
{
    states[0] = (struct state){.bytes = calloc(1, SIZE_MOST)};
    for (size_t i = 0; steps[i].action != END; i++) {
        const struct step *step = &steps[i];
        struct state *next = &states[i + 1];
        assert_true(i + 1 < STEPS_MAX);
        *next = (struct state){true, states[i].size, memcpy(malloc(SIZE_MOST), states[i].bytes, SIZE_MOST)};
        if (step->action == WRITE || step->action == PUNCH)
            memset(next->bytes + step->offset, step->action == WRITE ? (int)i + 1 : 0, step->n);
        if (step->action == WRITE && step->offset + step->n > next->size)
            next->size = step->offset + step->n;
        if (step->action == TRUNCATE) {
            next->size = step->offset;
            memset(next->bytes + next->size, 0, SIZE_MOST - next->size);
        }
    }
}

static bool is_one_of(const struct state *found, const struct state *first, const struct state *last)
{
    for (const struct state *state = first; state <= last; state++)
        if (state->exists == found->exists && state->size == found->size &&
            memcmp(state->bytes, found->bytes, found->size) == 0)
            return true;
    return false;
}

static bool has_range_of_one(const struct state *found, const struct state *first, const struct state *last,
                             size_t at, size_t n)
{
    for (const struct state *state = first; state <= last; state++)
        if (memcmp(state->bytes + at, found->bytes + at, n) == 0)
            return true;
    return false;
}

/* Whether the size lies between theirs, and each byte comes from one of them. */
static bool is_mixture(const struct state *found, const struct state *first, const struct state *last)
{
    bool is_long_enough = false, is_short_enough = false;
    for (const struct state *state = first; state <= last; state++) {
        is_long_enough = is_long_enough || found->size >= state->size;
        is_short_enough = is_short_enough || found->size <= state->size;
    }
    for (size_t at = 0; at < found->size; at += SECTOR) {
        const size_t end = at + SECTOR < found->size ? at + SECTOR : found->size;
        if (!has_range_of_one(found, first, last, at, end - at))
            for (size_t i = at; i < end; i++)
                if (!has_range_of_one(found, first, last, i, 1))
                    return false;
    }
    return is_long_enough && is_short_enough && (found->exists || !first->exists);
}

/* The node */

static void apply(struct trial *t)
{
    replica_view_draft_lost_names(&t->batch, &t->lost_names);
    support_apply(t->log, &t->batch);
}

static void count_report(void *context, const struct replica_lost_write *lost)
{
    assert_int_equal(lost->path.size, PATH.size);
    ((struct trial *)context)->reports++;
}

static int start(struct trial *t)
{
    const struct replica_view_options options = {
        .id = support_id(5, 1), .volume = support_id(9, 9), .sub = {"", 0}};
    struct replica_recovery recovery = {
        .log = t->log, .boot_id = {t->boot}, .report = count_report, .context = t};
    uint64_t first;
    size_t n;
    int rv =
        replica_draft_store_open(t->disk, &(struct replica_contents_options){.log = t->log}, &t->contents);
    if (rv != 0)
        return rv;
    assert_int_equal(replica_view_table_new(t->log, t->map, &t->views), 0);
    t->view = replica_view_find(t->views, &options.id);
    if (t->view == NULL)
        assert_int_equal(replica_view_open(t->views, &options, &t->batch, &t->view), 0);
    apply(t);
    recovery.contents = t->contents;
    recovery.views = t->views;
    rv = replica_recovery_start(&recovery, &first);
    if (rv == 0)
        assert_int_equal(replica_view_lost_forget(t->view, t->contents, &t->batch, &n), 0);
    apply(t);
    return rv;
}

static void stop(struct trial *t)
{
    replica_draft_close(&t->draft);
    if (t->views != NULL)
        replica_view_table_destroy(&t->views);
    if (t->contents != NULL)
        replica_contents_destroy(&t->contents);
    replica_buffer_clear(&t->lost_names);
    assert_int_equal(replica_disk_memory_stats(t->disk)->handles, 0);
}

static bool look_up(struct trial *t, struct replica_blob *ret_blob)
{
    struct replica_version version;
    replica_version_init(&version);
    const int rv = replica_view_lookup(t->view, PATH, &version);
    *ret_blob = version.entry.blob;
    replica_version_close(&version);
    assert_true(rv == 0 || rv == REPLICA_E_NOTFOUND);
    assert_true(rv != 0 || ret_blob->kind != REPLICA_BLOB_INLINE);
    return rv == 0;
}

static int begin_over_file(struct trial *t)
{
    struct replica_draft_base base = {.kind = REPLICA_DRAFT_CONTENT, .keep = t->states[t->done].size};
    struct replica_blob blob;
    int rv = 0;
    assert_true(look_up(t, &blob));
    replica_draft_close(&t->draft);
    base.content = blob.content;
    if (blob.kind == REPLICA_BLOB_DRAFT) {
        base.kind = REPLICA_DRAFT_DRAFT;
        rv = replica_draft_open(t->contents, blob.draft, &base.draft);
    }
    if (rv == 0 && base.draft != NULL)
        rv = replica_draft_seal(base.draft);
    if (rv == 0)
        rv = replica_draft_new(t->contents, &base, &t->draft);
    replica_draft_close(&base.draft);
    return rv;
}

static int begin_draft(struct trial *t, bool is_new)
{
    struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .mode = 0644, .blob.kind = REPLICA_BLOB_DRAFT};
    const int rv = is_new ? replica_draft_new_small(t->contents, 0, &t->draft) : begin_over_file(t);
    if (rv != 0)
        return rv;
    entry.blob.draft = replica_draft_number(t->draft);
    assert_int_equal(replica_view_put(t->view, PATH, &entry, &t->batch), 0);
    apply(t);
    t->is_durable = false;
    return 0;
}

static int sync_log(struct trial *t)
{
    const int rv = replica_contents_sync(t->contents);
    return rv != 0 ? rv : replica_kv_sync(t->log);
}

static int sync_content(struct trial *t)
{
    struct replica_blob blob;
    assert_true(look_up(t, &blob));
    const int rv = replica_contents_deferred_sync(t->contents, &blob.content);
    return rv != 0 ? rv : sync_log(t);
}

static int sync_draft(struct trial *t)
{
    int rv = replica_draft_sync(t->draft);
    t->may_be_torn = true;
    if (rv != 0)
        return rv;
    replica_draft_note_put(REPLICA_DRAFT_SYNCED, replica_draft_number(t->draft), &t->batch);
    apply(t);
    return sync_log(t);
}

static int settle(struct trial *t)
{
    struct replica_draft_settling settling = {0};
    struct replica_blob blob;
    assert_true(look_up(t, &blob));
    const int rv = replica_draft_settle(t->contents, blob.draft, &settling);
    if (rv != 0)
        return rv;
    assert_int_equal(
        replica_view_settle(t->view, blob.draft, &settling.blob, settling.size, NULL, 0, &t->batch), 0);
    apply(t);
    return 0;
}

static int remove_draft(void *contents, uint64_t draft)
{
    return replica_draft_files_remove(contents, draft);
}

static uint64_t read_clock(void *context)
{
    (void)context;
    return 0;
}

static int take_step(struct trial *t, const struct step *step)
{
    int rv;
    switch (step->action) {
    case CREATE:
    case REOPEN:
        return begin_draft(t, step->action == CREATE);
    case WRITE:
        return replica_draft_write(t->draft, t->states[t->done + 1].bytes + step->offset, step->n,
                                   step->offset);
    case PUNCH:
        return replica_draft_punch(t->draft, step->offset, step->n);
    case TRUNCATE:
        return replica_draft_truncate(t->draft, step->offset);
    case FSYNC:
        return t->draft != NULL ? sync_draft(t) : sync_content(t);
    case SETTLE:
        replica_draft_close(&t->draft);
        return settle(t);
    case SETTLE_OPEN:
        return settle(t);
    case DEFER:
        replica_contents_behind_start(t->contents,
                                      &(struct replica_behind_options){.now_us = read_clock, .defers = true});
        return 0;
    case SYNC_STORE:
        rv = sync_log(t);
        return rv != 0 ? rv
                       : replica_view_draft_each_unnamed(t->views, &t->lost_names, remove_draft, t->contents);
    case RESTART:
        stop(t);
        return start(t);
    case END:
        break;
    }
    return REPLICA_E_INVALID;
}

/* What a commit would publish. Returns the error with which it would fail. */
static int read_back(struct trial *t, struct state *found)
{
    struct replica_draft_settling settling = {0};
    found->size = 0;
    found->exists = look_up(t, &settling.blob);
    const int rv = found->exists && settling.blob.kind == REPLICA_BLOB_DRAFT
                       ? replica_draft_settle(t->contents, settling.blob.draft, &settling)
                       : 0;
    if (rv != 0)
        return rv;
    if (found->exists && settling.blob.kind == REPLICA_BLOB_INLINE)
        memcpy(found->bytes, settling.bytes, found->size = settling.blob.size);
    else if (found->exists)
        assert_int_equal(replica_contents_read(t->contents, &settling.blob.content, 0, found->bytes,
                                               SIZE_MOST, &found->size),
                         0);
    return 0;
}

/* Faults */

static int drop_cache(void *context, const char *name)
{
    struct replica_disk *disk = context;
    char path[100];
    int file;
    snprintf(path, sizeof path, "draft/%s", name);
    assert_int_equal(disk->ops->open(disk, path, REPLICA_DISK_READ, &file), 0);
    disk->ops->drop_cache(disk, file);
    disk->ops->close(disk, file);
    return 0;
}

/* Variant 0 is the worst case: the log keeps everything, and the files keep nothing. */
static void end_process(struct trial *t, enum fault fault, uint64_t operation, unsigned variant)
{
    const size_t pending = replica_kv_memory_pending(t->log);
    stop(t);
    replica_disk_memory_fail(t->disk, 0, 0, 0);
    if (fault == IO_ERROR)
        assert_int_equal(t->disk->ops->list(t->disk, "draft", drop_cache, t->disk), 0);
    if (fault != POWER_LOSS)
        return;
    t->boot++;
    replica_kv_memory_crash(t->log, variant < 2 ? pending : (size_t)operation % (pending + 1));
    replica_disk_memory_crash(t->disk,
                              variant == 0 ? REPLICA_DISK_MEMORY_LOSE_ALL : REPLICA_DISK_MEMORY_LOSE_SOME,
                              operation * 16 + variant);
}

static const char *judge(const struct trial *t, enum fault fault, const struct state *found, size_t begun)
{
    const struct state *first = &t->states[fault == POWER_LOSS ? t->durable : t->done],
                       *last = &t->states[begun];
    if (t->reports > 0 && (fault == KILL || (fault == POWER_LOSS && t->is_durable)))
        return "a file that had to be kept was given up";
    if (t->reports > 0)
        return is_one_of(found, t->states, last) ? NULL
                                                 : "the file was reverted to a state that it never had";
    if (fault != POWER_LOSS || t->may_be_torn ? is_mixture(found, first, last)
                                              : is_one_of(found, first, last))
        return NULL;
    return "a write was lost without a report";
}

static void begin_trial(struct trial *t)
{
    assert_int_equal(replica_disk_memory_new(&t->disk), 0);
    assert_int_equal(replica_kv_memory_new(&t->log), 0);
    assert_int_equal(replica_kv_memory_new(&t->map), 0);
    assert_int_equal(start(t), 0);
}

static void end_trial(struct trial *t)
{
    stop(t);
    replica_kv_batch_close(&t->batch);
    replica_buffer_close(&t->lost_names);
    replica_kv_destroy(&t->log);
    replica_kv_destroy(&t->map);
    t->disk->ops->destroy(t->disk);
}

/* Returns false if the steps ended before that operation. */
static bool try_fault(const struct step *steps, const struct state *states, struct state *found,
                      enum fault fault, uint64_t operation, unsigned variant)
{
    struct trial t = {.states = states};
    begin_trial(&t);
    replica_disk_memory_fail(t.disk, operation, fault == IO_ERROR ? 1 : UINT64_MAX,
                             fault == IO_ERROR ? REPLICA_E_IO : REPLICA_E_NOMEM);
    const struct replica_disk_memory_stats *stats = replica_disk_memory_stats(t.disk);
    while (steps[t.done].action != END && stats->injected == 0 && take_step(&t, &steps[t.done]) == 0) {
        const enum action action = steps[t.done++].action;
        if (action == FSYNC || action == RESTART) {
            t.durable = t.done;
            t.is_durable = true;
        }
    }
    const bool was_hit = stats->injected > 0;
    assert_true(was_hit || steps[t.done].action == END);
    end_process(&t, fault, operation, variant);
    assert_int_equal(start(&t), 0);
    /* A failed sync can destroy the uncommitted content below a draft. Then the commit fails, and names the file. */
    const int rv = read_back(&t, found);
    assert_true(rv == 0 || (rv == REPLICA_E_ABSENT && stats->failed_syncs > 0));
    const char *failure = rv != 0 ? NULL : judge(&t, fault, found, t.done + (steps[t.done].action != END));
    if (failure != NULL)
        fail_msg("fault %d at operation %llu, in step %zu, variant %u: %s", (int)fault,
                 (unsigned long long)operation, t.done, variant, failure);
    end_trial(&t);
    return was_hit;
}

static void try_each_operation(const struct step *steps, enum fault fault, unsigned variants)
{
    struct state states[STEPS_MAX] = {0}, found = {.bytes = malloc(SIZE_MOST)};
    uint64_t operation = 0;
    model(steps, states);
    for (bool goes_on = true; goes_on; operation++)
        for (unsigned variant = 0; variant < variants; variant++)
            goes_on = try_fault(steps, states, &found, fault, operation, variant);
    assert_true(operation > 10);
    for (size_t i = 0; i < STEPS_MAX; i++)
        free(states[i].bytes);
    free(found.bytes);
}

/* Lives */

#define DO(what)                                                                                             \
    {                                                                                                        \
        .action = (what)                                                                                     \
    }

static const struct step SMALL[] = {DO(CREATE),  {WRITE, 0, 5000}, {TRUNCATE, 4500, 0}, DO(SYNC_STORE),
                                    DO(RESTART), DO(SETTLE),       DO(SYNC_STORE),      DO(END)};
static const struct step UNSYNCED[] = {
    DO(CREATE), {WRITE, 0, 5000}, {WRITE, 5000, 90000}, DO(SYNC_STORE), DO(SETTLE), DO(SYNC_STORE), DO(END)};
static const struct step SYNCED[] = {DO(CREATE),           {WRITE, 0, 5000},     DO(FSYNC),
                                     {WRITE, 3000, 90000}, {PUNCH, 10000, 9000}, DO(FSYNC),
                                     DO(SETTLE),           DO(SYNC_STORE),       DO(END)};
/* The second draft rests on the first, which then goes. */
static const struct step OVER_DRAFT[] = {DO(CREATE),
                                         {WRITE, 0, MIB + 70000},
                                         DO(REOPEN),
                                         {WRITE, MIB + 100, 9000},
                                         DO(FSYNC),
                                         DO(SYNC_STORE),
                                         {TRUNCATE, MIB + 5000, 0},
                                         DO(RESTART),
                                         DO(END)};
static const struct step OVER_CONTENT[] = {DO(CREATE), {WRITE, 0, MIB + 70000},  DO(SETTLE), DO(REOPEN),
                                           DO(FSYNC),  {WRITE, MIB + 100, 9000}, DO(SETTLE), DO(SYNC_STORE),
                                           DO(END)};

/* The fsync comes before the commit has settled the draft, at the same time, afterwards, or in the next draft. */
#define DEFERRED_FILE                                                                                        \
    DO(CREATE), DO(DEFER),                                                                                   \
    {                                                                                                        \
        WRITE, 0, 90000                                                                                      \
    }
static const struct step DEFERRED[][STEPS_MAX] = {
    {DEFERRED_FILE, DO(FSYNC), DO(SETTLE), DO(SYNC_STORE), DO(END)},
    {DEFERRED_FILE, DO(SETTLE_OPEN), DO(FSYNC), DO(SYNC_STORE), DO(END)},
    {DEFERRED_FILE, DO(SETTLE), DO(SYNC_STORE), DO(FSYNC), DO(END)},
    {DEFERRED_FILE, {WRITE, MIB, 70000}, DO(SETTLE), DO(REOPEN), DO(FSYNC), DO(SYNC_STORE), DO(END)},
    {DEFERRED_FILE, DO(SETTLE), DO(SYNC_STORE), DO(END)},
};

static void try_deferred_files(enum fault fault, unsigned variants)
{
    for (size_t i = 0; i < sizeof DEFERRED / sizeof DEFERRED[0]; i++)
        try_each_operation(DEFERRED[i], fault, variants);
}

static void try_new_files(enum fault fault, unsigned variants)
{
    try_each_operation(SMALL, fault, variants);
    try_each_operation(UNSYNCED, fault, variants);
    try_each_operation(SYNCED, fault, variants);
}

static void try_changed_files(enum fault fault, unsigned variants)
{
    try_each_operation(OVER_DRAFT, fault, variants);
    try_each_operation(OVER_CONTENT, fault, variants);
}

static void power_fails_in_the_life_of_a_new_file(void **state)
{
    (void)state;
    try_new_files(POWER_LOSS, 8 /* variants */);
}

static void power_fails_in_the_life_of_a_changed_file(void **state)
{
    (void)state;
    try_changed_files(POWER_LOSS, 3 /* variants */);
}

static void power_fails_while_contents_are_deferred(void **state)
{
    (void)state;
    try_deferred_files(POWER_LOSS, 3 /* variants */);
}

static void a_kill_loses_nothing(void **state)
{
    (void)state;
    try_new_files(KILL, 1);
    try_changed_files(KILL, 1);
    try_deferred_files(KILL, 1);
}

/* The kernel drops the pages that it could not write, and reports that only once. */
static void an_operation_fails_before_a_restart(void **state)
{
    (void)state;
    try_new_files(IO_ERROR, 1);
    try_changed_files(IO_ERROR, 1);
    try_deferred_files(IO_ERROR, 1);
}

static int fail_writeback(struct replica_disk *disk, int file, uint64_t offset, uint64_t n)
{
    (void)disk;
    (void)file;
    (void)offset;
    (void)n;
    return REPLICA_E_IO;
}

/* The view still references the draft, which shares its file with the deferred content. */
static void a_failed_flush_is_remembered_for_the_draft(void **state)
{
    static const struct step STEPS[] = {DEFERRED_FILE, DO(END)};
    struct state states[STEPS_MAX] = {0};
    struct trial t = {.states = states};
    struct replica_draft_settling settling = {0};
    struct replica_written written;
    bool has_failed;
    (void)state;

    model(STEPS, states);
    begin_trial(&t);
    for (; STEPS[t.done].action != END; t.done++)
        assert_int_equal(take_step(&t, &STEPS[t.done]), 0);
    const uint64_t draft = replica_draft_number(t.draft);
    assert_int_equal(replica_draft_settle(t.contents, draft, &settling), 0);

    const struct replica_disk_ops *healthy = t.disk->ops;
    struct replica_disk_ops failing = *healthy;
    failing.await_write_back = fail_writeback;
    t.disk->ops = &failing;
    (void)replica_contents_behind_work(t.contents, &written);
    t.disk->ops = healthy;

    assert_int_equal(replica_contents_sync(t.contents), REPLICA_E_IO);
    assert_int_equal(replica_draft_note_get(t.contents, REPLICA_DRAFT_FAILED, draft, &has_failed), 0);
    assert_true(has_failed);

    end_trial(&t);
    for (size_t i = 0; i < STEPS_MAX; i++)
        free(states[i].bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(power_fails_in_the_life_of_a_new_file),
        cmocka_unit_test(power_fails_in_the_life_of_a_changed_file),
        cmocka_unit_test(power_fails_while_contents_are_deferred),
        cmocka_unit_test(a_kill_loses_nothing),
        cmocka_unit_test(an_operation_fails_before_a_restart),
        cmocka_unit_test(a_failed_flush_is_remembered_for_the_draft),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
