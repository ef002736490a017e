/* The trailing removals share a *round*, whose number is in their tombstones. A finished change begins the next
 * round, and so releases any number of them with one write. The round, its saves and its new directory have a record,
 * because a node that is killed during the save must still know whether to undo the removals. */
#include "replica/view_removals.h"

#include "replica/error.h"
#include "replica/journal.h"
#include "replica/mutant.h"
#include "view/view_undo.h"
#include "view/view_unfinished.h"

#include <assert.h>

/* Release 0.6 had no rounds. It wrote 1 into a removal that might wait for a save, and 2 into one that was waiting
 * for an abandoned file. Both belong to this round. */
#define ROUND_OF_0_6 2
#define FIRST_ROUND  3

/* The record is written again for each save. The first of many ranks' files protect the removals as well. */
#define SAVES_MAX 32

/* The record */

struct removals_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix;
};

struct stored_round {
    uint64_t round;
    bool are_trailing;
    const uint8_t *later, *saves; /* as replica_path_set_pack writes them */
    size_t later_n, saves_n;
    struct replica_path directory; /* empty: there is none. Release 0.7 skips it. */
};

static struct removals_key removals_key_of(const struct replica_view *view)
{
    struct removals_key key = {.kind = 'j', .suffix = 'r'};

    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    return key;
}

static void code_round(struct replica_codec *c, struct stored_round *stored)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &stored->round, UINT64_MAX >> 1);
    replica_codec_bool(c, &stored->are_trailing);
    replica_codec_bin(c, &stored->later, &stored->later_n, (size_t)SAVES_MAX * 2 * REPLICA_PATH_MAX);
    replica_codec_bin(c, &stored->saves, &stored->saves_n, (size_t)SAVES_MAX * 2 * REPLICA_PATH_MAX);
    if (replica_codec_has_more(c, stored->directory.size > 0))
        replica_codec_str(c, &stored->directory.text, &stored->directory.size, REPLICA_PATH_MAX);
    replica_codec_end(c);
}

static void store_round(struct replica_view *view, struct replica_kv_batch *log)
{
    const struct removals_key key = removals_key_of(view);
    struct replica_buffer later = {0}, saves = {0};

    replica_path_set_pack(&later, &view->removals.later);
    replica_path_set_pack(&saves, &view->removals.saves);
    struct stored_round stored = {.round = view->removals.round,
                                  .are_trailing = view->removals.are_trailing,
                                  .later = later.data,
                                  .later_n = later.size,
                                  .saves = saves.data,
                                  .saves_n = saves.size};
    assert(view->removals.directory.n <= 1);
    if (view->removals.directory.n > 0)
        stored.directory = replica_path_set_at(&view->removals.directory, 0);

    if (later.failed || saves.failed)
        log->failed = true;
    else
        REPLICA_RECORD_PUT(log, &key, sizeof key, code_round, &stored);

    view->removals.is_stored = true;
    replica_buffer_close(&later);
    replica_buffer_close(&saves);
}

static int read_round(struct view_removals *removals, const struct replica_buffer *value)
{
    struct stored_round stored = {0};

    int rv = REPLICA_RECORD_DECODE(value->data, value->size, code_round, &stored);
    if (rv == 0)
        rv = replica_path_set_read(stored.later, stored.later_n, &removals->later);
    if (rv == 0)
        rv = replica_path_set_read(stored.saves, stored.saves_n, &removals->saves);
    if (rv == 0 && stored.directory.size > 0)
        rv = replica_path_set_add(&removals->directory, stored.directory);
    if (rv != 0)
        return rv == REPLICA_E_NOMEM ? rv : REPLICA_E_CORRUPT;
    if ((removals->later.n > 0 || removals->directory.n > 0) && !stored.are_trailing)
        return REPLICA_E_CORRUPT;
    if (stored.round < ROUND_OF_0_6 || removals->later.n > SAVES_MAX || removals->saves.n > SAVES_MAX)
        return REPLICA_E_CORRUPT;

    removals->round = stored.round;
    removals->are_trailing = stored.are_trailing;
    removals->is_stored = true;
    return 0;
}

void view_removals_init(struct replica_view *view)
{
    view->removals = (struct view_removals){.round = FIRST_ROUND};
}

static bool is_of_0_6(const struct view_record *record)
{
    if (REPLICA_MUTANT(REMOVALS_OF_0_6_RELEASED))
        return record->removal_round == ROUND_OF_0_6;
    return record->removal_round != 0 && record->removal_round <= ROUND_OF_0_6;
}

/* The map may still be behind the log at a start, so this reads only the record that the index names. A damaged
 * record does not fail the start: the commit that needs it will report it. */
static bool indexes_removal_of_0_6(const struct replica_view *view, const struct replica_scan *scan)
{
    char text[REPLICA_PATH_MAX + 1];
    const uint64_t generation = replica_u64_decode(scan->rest);
    struct replica_target_name name;
    struct view_record record = {0};
    struct map_key key;

    if (map_key_parse_target(scan->rest + 8, scan->rest_n - 8, text, &name) != 0)
        return false;
    view_record_key(view, &name, &key);
    const int rv = view_record_newest(view, &key, generation - 1, generation, &record);
    const bool is_removal = rv == 0 && is_of_0_6(&record);

    view_record_close(&record);
    return is_removal;
}

/* Release 0.6 did not record for which file its removals were waiting, so the root stands for any. */
static int adopt_removals_of_0_6(struct replica_view *view)
{
    struct map_key first;
    bool has_removal = false;
    assert(!view->removals.is_stored);

    view_index_generation_key(view, view->generations.dirty_low, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8);
    while (!has_removal && replica_scan_next(&scan))
        has_removal = indexes_removal_of_0_6(view, &scan);
    const int rv = replica_scan_end(&scan);
    if (rv != 0 || !has_removal)
        return rv;

    view->removals.round = ROUND_OF_0_6;
    view->removals.are_trailing = true;
    return replica_path_set_add(&view->removals.saves, (struct replica_path){"", 0});
}

int view_removals_load(struct replica_view *view)
{
    const struct removals_key key = removals_key_of(view);
    struct replica_buffer value = {0};

    int rv = replica_kv_get(view->views->log, &key, sizeof key, &value);
    if (rv == 0)
        rv = read_round(&view->removals, &value);
    replica_buffer_close(&value);

    return rv == REPLICA_E_NOTFOUND ? adopt_removals_of_0_6(view) : rv;
}

void view_removals_forget(const struct replica_view *view, struct replica_kv_batch *log)
{
    const struct removals_key key = removals_key_of(view);

    if (view->removals.is_stored)
        replica_kv_batch_delete(log, &key, sizeof key);
}

void view_removals_close(struct replica_view *view)
{
    replica_path_set_close(&view->removals.later);
    replica_path_set_close(&view->removals.saves);
    replica_path_set_close(&view->removals.directory);
}

/* Events */

void view_removals_end_round(struct replica_view *view, struct replica_kv_batch *log)
{
    struct view_removals *removals = &view->removals;
    if (!removals->are_trailing || REPLICA_MUTANT(REMOVALS_OUTLAST_CHANGE))
        return;

    view_removals_close(view);
    *removals = (struct view_removals){.round = removals->round + 1};
    store_round(view, log);
}

void replica_view_removals_release(struct replica_view *view, struct replica_kv_batch *log)
{
    /* After a refusal, a program may still write its metrics, or point a link at the checkpoint that it has not saved. */
    if (view->removals.are_trailing && !view_refused_is_recent(view))
        view_removals_end_round(view, log);
}

/* Removals are trailing from here on. They do not wait for the saves that have begun by now. */
static void forget_saves(struct replica_view *view, struct replica_kv_batch *log)
{
    struct view_removals *removals = &view->removals;
    const bool is_record_outdated = removals->later.n > 0 || removals->saves.n > 0 || !removals->are_trailing;

    removals->are_trailing = true;
    if (!REPLICA_MUTANT(REMOVALS_AWAIT_EARLIER_SAVE)) {
        replica_path_set_close(&removals->later);
        replica_path_set_close(&removals->saves);
    }
    if (is_record_outdated)
        store_round(view, log);
}

/* A directory is no change if it turns out to be that of a save. Until then, the removals cannot wait. */
static void note_directory(struct replica_view *view, struct replica_path full, struct replica_kv_batch *log)
{
    struct replica_path_set *directory = &view->removals.directory;
    if (!view->removals.are_trailing)
        return;

    /* No save has begun in the last directory, and none can lie in both. */
    if (directory->n > 0 && !replica_path_set_covers(directory, directory->n, full)) {
        replica_view_removals_release(view, log);
        return;
    }

    forget_saves(view, log);
    replica_path_set_close(directory);
    if (replica_path_set_add(directory, full) != 0) {
        replica_view_removals_release(view, log);
        return;
    }

    /* Otherwise the next node would let the removals wait for a save elsewhere, and might undo them. */
    store_round(view, log);
}

void view_removals_keep_beneath(struct replica_view *view, const struct replica_target_name *name,
                                struct replica_kv_batch *log)
{
    struct view_record record = {0};
    if (!view_refused_is_recent(view))
        return;

    /* Each refusal has begun a generation. So a record in the newest one is a later file, unless it renames or changes another. */
    if (view_record_find(view, name, &record) == 0 && record.generation == view->generations.newest &&
        !view_unfinished_is_marked(view, &record)) {
        const bool has_base = record.base_generation != 0 || !replica_stamp_is_zero(&record.base);
        if (has_base || record.derived || record.trace.from.size > 0)
            view_unfinished_begin_generation(view, log);
    }
    view_record_close(&record);
}

static bool is_kept_by_refusal(const struct replica_view *view, const struct view_record *record)
{
    return record->generation < view->generations.newest && view_refused_is_recent(view);
}

/* Whether other nodes can stay at the instant before the removal. */
static bool can_wait(const struct replica_view *view, const struct replica_target_name *name,
                     const struct view_record *beneath)
{
    /* The file's last change is uncommitted, and the removal overwrites it, unless a refusal has come between them. */
    if (beneath != NULL && beneath->generation >= view->generations.dirty_low &&
        !is_kept_by_refusal(view, beneath))
        return false;

    /* SQLite would apply the journal to the newer database. */
    return replica_journal_database_size(name->path) == 0;
}

/* Other nodes have never seen this unfinished file, nor a previous version, so they cannot see its removal. */
static bool is_invisible(const struct replica_view *view, const struct view_record *record)
{
    return record != NULL && view_unfinished_is_marked(view, record) && record->base_generation == 0 &&
           replica_stamp_is_zero(&record->base) && record->origin.path.size == 0;
}

static bool has_draft(const struct view_record *record)
{
    return !record->tombstone && record->entry.kind == REPLICA_KIND_FILE &&
           record->entry.blob.kind == REPLICA_BLOB_DRAFT;
}

/* Whether the record only creates a file for a writer, or gives it a new draft. */
static bool is_left_to_mount(const struct view_record *record, const struct view_record *beneath)
{
    if (!has_draft(record))
        return false;
    if (beneath == NULL)
        return true;

    /* The files of a removed directory cannot stay below a file. */
    if (beneath->tombstone)
        return beneath->entry.kind != REPLICA_KIND_DIRECTORY;

    /* With the same draft, it changes attributes. Those of a file that is being saved are part of the save. */
    const bool has_same_draft = has_draft(beneath) && beneath->entry.blob.draft == record->entry.blob.draft;
    return !has_same_draft || record->wait != VIEW_WAIT_NONE;
}

static int stop_if_below(struct replica_view *view, const struct replica_target_name *name, void *directory)
{
    const struct replica_path *path = directory;
    (void)view;

    return replica_path_is_below(name->path, *path) ? REPLICA_E_EXISTS : 0;
}

/* A removal cannot wait if its directory is moved, replaced or removed without it. */
static bool takes_directory_of_removal(struct replica_view *view, const struct replica_target_name *name,
                                       const struct view_record *beneath, const struct view_record *record)
{
    const bool was_directory = beneath != NULL && beneath->entry.kind == REPLICA_KIND_DIRECTORY;
    struct replica_path path = name->path;

    if (!view->removals.are_trailing || (!was_directory && record->entry.kind != REPLICA_KIND_DIRECTORY))
        return false;
    return view_removals_each(view, view->generations.newest, stop_if_below, &path) != 0;
}

void view_removals_note(struct replica_view *view, enum view_removals_event event,
                        const struct replica_target_name *name, const struct view_record *beneath,
                        struct view_record *record, struct replica_kv_batch *log)
{
    const bool is_directory = !record->tombstone && record->entry.kind == REPLICA_KIND_DIRECTORY;
    assert(record->removal_round == 0);

    if (event == VIEW_REMOVALS_REMOVE && is_invisible(view, beneath))
        return;

    if (event == VIEW_REMOVALS_REMOVE && can_wait(view, name, beneath)) {
        record->removal_round = view->removals.round;
        forget_saves(view, log);
    } else if (event == VIEW_REMOVALS_WRITE && is_directory) {
        note_directory(view, name->path, log);
    } else if (event != VIEW_REMOVALS_WRITE || !is_left_to_mount(record, beneath)) {
        replica_view_removals_release(view, log);
        if (takes_directory_of_removal(view, name, beneath, record))
            view_removals_end_round(view, log);
    }
}

static bool is_in_new_directory(const struct replica_view *view, struct replica_path path)
{
    const struct view_removals *removals = &view->removals;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;

    return removals->directory.n > 0 && replica_path_join(view->info.options.sub, path, text, &full) == 0 &&
           replica_path_set_covers(&removals->directory, 1, full);
}

/* Without memory, or beyond the limit, the removals are published as on a local disk. */
bool replica_view_removals_begin_save(struct replica_view *view, struct replica_path path,
                                      struct replica_kv_batch *log)
{
    if (!view->removals.are_trailing)
        return false;

    if (is_in_new_directory(view, path)) {
        replica_path_set_close(&view->removals.directory);
        store_round(view, log);
    }
    if (view->removals.later.n < SAVES_MAX && replica_path_set_add(&view->removals.later, path) == 0)
        store_round(view, log);
    return true;
}

bool replica_view_removals_are_before(const struct replica_view *view, struct replica_path path)
{
    return replica_path_set_covers(&view->removals.later, view->removals.later.n, path);
}

bool replica_view_removals_await(struct replica_view *view, struct replica_path path,
                                 struct replica_kv_batch *log)
{
    if (!replica_view_removals_are_before(view, path) ||
        replica_path_set_add(&view->removals.saves, path) != 0)
        return false;

    assert(view->removals.are_trailing);
    store_round(view, log);
    return true;
}

/* Commits */

static bool has_awaited_save(const struct view_removals *removals, const struct replica_path_set *files)
{
    if (removals->directory.n > 0) /* No save has begun in it, so it is a finished change. */
        return false;

    for (size_t i = 0; i < files->n && removals->saves.n > 0; i++)
        if (replica_path_set_covers(&removals->saves, removals->saves.n, replica_path_set_at(files, i)))
            return true;
    return false;
}

/* The wait also ends if the clock has been set back. */
static bool is_within_limit(const struct view_removals *removals, uint64_t time_ms)
{
    if (REPLICA_MUTANT(UNFINISHED_REMOVALS_WITHOUT_LIMIT))
        return true;
    return time_ms >= removals->since_ms && time_ms - removals->since_ms < REPLICA_VIEW_HOLD_LIMIT_MS;
}

bool view_removals_review(struct replica_view *view, const struct replica_path_set *unfinished,
                          uint64_t time_ms, struct replica_kv_batch *log)
{
    struct view_removals *removals = &view->removals;

    if (removals->since_ms == 0)
        removals->since_ms = time_ms;
    const bool is_awaited = has_awaited_save(removals, unfinished) && is_within_limit(removals, time_ms) &&
                            !REPLICA_MUTANT(UNFINISHED_AFTER_ROTATION);
    if (removals->are_trailing && view_refused_holds_removals(view, unfinished, is_awaited)) {
        /* The wait for a refused file must not use up the limit of its retry. */
        if (!is_awaited)
            removals->since_ms = 0;
        return true;
    }

    /* Without removals, a refused name stays, because its program may yet remove the last checkpoint. */
    if (removals->are_trailing)
        view_refused_forget_names(view, log);

    removals->since_ms = 0;
    view_removals_end_round(view, log);
    view_refused_expire(view, log);
    return false;
}

bool view_removals_is_trailing(const struct replica_view *view, const struct view_record *record)
{
    if (view->removals.round == ROUND_OF_0_6)
        return is_of_0_6(record);
    return record->removal_round == view->removals.round;
}

struct trailing_walk {
    struct replica_view *view;
    view_removals_visit_fn visit;
    void *context;
};

/* A target is visited when the walk comes to its newest record. */
static int visit_if_trailing(const struct replica_target_name *name, uint64_t generation, void *context)
{
    const struct trailing_walk *walk = context;
    struct view_record record = {0};

    int rv = view_record_find(walk->view, name, &record);
    if (rv == 0 && record.generation == generation && view_removals_is_trailing(walk->view, &record))
        rv = walk->visit(walk->view, name, walk->context);

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_removals_each(struct replica_view *view, uint64_t high, view_removals_visit_fn visit, void *context)
{
    struct trailing_walk walk = {.view = view, .visit = visit, .context = context};
    return view_index_each(view, view->generations.dirty_low, high, visit_if_trailing, &walk);
}

struct undoing {
    struct replica_kv_batch *log;
    uint64_t n;
};

static int undo_removal(struct replica_view *view, const struct replica_target_name *name, void *context)
{
    struct undoing *undoing = context;

    undoing->n++;
    return view_previous_uncover(view, name, undoing->log);
}

int view_removals_undo(struct replica_view *view, const struct replica_path_set *failed,
                       struct replica_kv_batch *log, uint64_t *ret_n)
{
    struct undoing undoing = {.log = log};
    int rv = 0;

    const bool is_awaited = has_awaited_save(&view->removals, failed);
    if (view->removals.are_trailing && view_refused_holds_removals(view, failed, is_awaited) &&
        !REPLICA_MUTANT(ABANDONED_WITHOUT_REMOVALS))
        rv = view_removals_each(view, view->generations.newest, undo_removal, &undoing);

    if (undoing.n > 0)
        view_undo_end(view);
    if (rv == 0)
        *ret_n = undoing.n;
    return rv;
}
