/* The marks of unfinished files, and what becomes of such a file when its writer is gone. */
#include "view/view_unfinished.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Marks */

static bool is_dirty_draft(const struct replica_view *view, const struct view_record *record)
{
    return !record->derived && !record->tombstone && record->generation >= view->dirty_low &&
           record->entry.kind == REPLICA_KIND_FILE && record->entry.blob.kind == REPLICA_BLOB_DRAFT;
}

bool view_unfinished_is_marked(const struct replica_view *view, const struct view_record *record)
{
    return record->wait == VIEW_WAIT_UNFINISHED && is_dirty_draft(view, record);
}

int view_unfinished_find_target(struct replica_view *view, struct replica_path path,
                                char text[REPLICA_PATH_MAX + 1], struct replica_target_name *ret_name)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT};

    /* A view that has lost its snapshot refuses lookups, but still has its records. */
    int rv = view->is_snapshot_lost ? 0 : view_shared_find_object(view, path, &name.object);
    if (rv == 0 && replica_id_is_zero(&name.object)) {
        name.target = REPLICA_TARGET_PATH;
        rv = replica_path_join(view->info.options.sub, path, text, &name.path);
    }

    if (rv == 0)
        *ret_name = name;
    return rv;
}

/* A file's newest record, which the caller closes also after an error. */
struct draft_record {
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record;
};

/* Errors: NOTFOUND (the file is clean). */
static int find_draft_record(struct replica_view *view, struct replica_path path, struct draft_record *draft)
{
    view_record_init(&draft->record);

    int rv = view_unfinished_find_target(view, path, draft->text, &draft->name);
    if (rv == 0)
        rv = view_record_find(view, &draft->name, &draft->record);
    if (rv != 0)
        return rv;

    return is_dirty_draft(view, &draft->record) ? 0 : REPLICA_E_NOTFOUND;
}

int replica_view_unfinished_state(struct replica_view *view, struct replica_path path,
                                  enum replica_view_file_state *ret_state)
{
    struct draft_record draft;
    const struct view_record *record = &draft.record;

    const int rv = find_draft_record(view, path, &draft);
    view_record_close(&draft.record);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;

    if (rv == REPLICA_E_NOTFOUND)
        *ret_state = REPLICA_VIEW_FILE_CLEAN;
    else if (record->wait == VIEW_WAIT_UNFINISHED)
        *ret_state = REPLICA_VIEW_FILE_UNFINISHED;
    else if (record->base_generation != 0 || !replica_stamp_is_zero(&record->base))
        *ret_state = REPLICA_VIEW_FILE_CHANGED;
    else
        *ret_state = REPLICA_VIEW_FILE_NEW;
    return 0;
}

int replica_view_unfinished_mark(struct replica_view *view, struct replica_path path, bool is_unfinished,
                                 struct replica_kv_batch *log)
{
    const enum view_wait wait = is_unfinished ? VIEW_WAIT_UNFINISHED : VIEW_WAIT_NONE;
    struct draft_record draft;

    int rv = find_draft_record(view, path, &draft);
    if (rv == 0 && draft.record.wait != wait) {
        draft.record.wait = wait;
        rv = view_record_write(view, &draft.name, &draft.record, log);
        if (view->move != NULL)
            view->move->stale = true; /* It may have staged a copy of the record. */
    }

    view_record_close(&draft.record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void replica_view_unfinished_seal(struct replica_view *view, struct replica_kv_batch *log)
{
    if (view->info.options.flags & REPLICA_VIEW_SHARED) /* Each close commits its file. */
        return;

    view_part_begin_generation(view);
    view_save(view, log);
}

/* Finding the unfinished files */

typedef int (*visit_unfinished_fn)(struct replica_view *view, const struct replica_target_name *name,
                                   void *context);

/* Visits the target of a key in `D`, if its newest record has the mark. */
static int visit_if_marked(struct replica_view *view, const struct replica_scan *scan,
                           visit_unfinished_fn visit, void *context)
{
    const uint64_t generation = map_key_number(scan);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record = {0};

    if (generation < view->dirty_low)
        return 0;

    int rv = map_key_parse_target(scan->rest + 8, scan->rest_n - 8 - MAP_VERSION_SIZE, text, &name);
    if (rv == 0)
        rv = view_record_find(view, &name, &record);
    if (rv == 0 && record.generation == generation && view_unfinished_is_marked(view, &record))
        rv = visit(view, &name, context);

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The cost is proportional to the view's drafts. */
static int each_unfinished(struct replica_view *view, visit_unfinished_fn visit, void *context)
{
    struct map_key first;
    view_index_draft_key(view, 0, &first);

    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8 + MAP_VERSION_SIZE);
    while (replica_scan_next(&scan))
        scan.rv = visit_if_marked(view, &scan, visit, context);
    return replica_scan_end(&scan);
}

struct search {
    struct replica_path directory;
    bool is_found;
};

static int note_if_below(struct replica_view *view, const struct replica_target_name *name, void *context)
{
    struct search *search = context;
    (void)view;

    if (name->target == REPLICA_TARGET_PATH && replica_path_is_below(name->path, search->directory))
        search->is_found = true;
    return 0;
}

int view_unfinished_is_below(struct replica_view *view, struct replica_path directory, bool *ret_is)
{
    struct search search = {.directory = directory};

    const int rv = each_unfinished(view, note_if_below, &search);
    if (rv == 0)
        *ret_is = search.is_found;
    return rv;
}

/* Files whose writers are gone */

struct abandoned {
    const struct replica_view_writers *writers;
    struct replica_path_set paths;
};

static int add_if_abandoned(struct replica_view *view, const struct replica_target_name *name, void *context)
{
    struct abandoned *abandoned = context;
    const struct replica_path_set *living = &abandoned->writers->files;
    const struct replica_path sub = view->info.options.sub;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (name->target == REPLICA_TARGET_OBJECT) {
        const int rv = replica_view_links_find(view, &name->object, text, &path);
        if (rv != 0)
            return rv;
    } else {
        const size_t skipped = sub.size + (sub.size > 0);
        assert(replica_path_is_below(name->path, sub));
        path = (struct replica_path){name->path.text + skipped, name->path.size - skipped};
    }

    if (replica_path_set_covers(living, living->n, path))
        return 0;
    return replica_path_set_add(&abandoned->paths, path);
}

/* Errors: those of replica_view_aside_move_files. */
static int move_aside(struct replica_view *view, const struct replica_path_set *set, uint64_t time_ms,
                      struct replica_kv_batch *log)
{
    struct replica_view_unfinished_report report = {
        .directory = replica_view_aside_name(&view->info.options.id, time_ms), .is_unreported = true};
    const struct replica_path directory = {report.directory.text, strlen(report.directory.text)};
    assert(set->n > 0);

    struct replica_path *paths = calloc(set->n, sizeof *paths);
    if (paths == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < set->n; i++)
        paths[i] = replica_path_set_at(set, i);

    const int rv = replica_view_aside_move_files(view, paths, set->n, directory, log, &report.files_n);
    free(paths);
    if (rv != 0)
        return rv;

    struct replica_path parent, name;
    replica_path_split(replica_path_set_at(set, 0), &parent, &name);
    snprintf(report.first, sizeof report.first, "%.*s", (int)name.size, name.text);
    view->unfinished = report;
    view->views->has_unfinished_report = true;
    return 0;
}

static bool is_store_failure(int code)
{
    return code == REPLICA_E_CORRUPT || code == REPLICA_E_IO || code == REPLICA_E_NOMEM;
}

/* Files that the view refuses to move, as it does until a lost snapshot is replaced, join those that the
 * commit withholds. */
static int set_aside_abandoned(struct replica_view *view, struct replica_view_writers *writers,
                               uint64_t time_ms, struct replica_kv_batch *log)
{
    struct abandoned abandoned = {.writers = writers};

    int rv = each_unfinished(view, add_if_abandoned, &abandoned);
    if (rv == 0 && abandoned.paths.n > 0 && !REPLICA_MUTANT(UNFINISHED_OUTLIVES_WRITER))
        rv = move_aside(view, &abandoned.paths, time_ms, log);

    if (rv != 0 && !is_store_failure(rv)) {
        rv = 0;
        for (size_t i = 0; i < abandoned.paths.n && rv == 0; i++)
            rv = replica_path_set_add(&writers->files, replica_path_set_at(&abandoned.paths, i));
    }

    replica_path_set_close(&abandoned.paths);
    return rv;
}

int replica_view_unfinished_interrupt(struct replica_view *view, const struct replica_path_set *files,
                                      struct replica_kv_batch *log, uint64_t *ret_removals_n)
{
    for (size_t i = 0; i < files->n; i++) {
        const int rv = replica_view_unfinished_mark(view, replica_path_set_at(files, i), true, log);
        if (rv != 0)
            return rv;
    }
    return view_withhold_undo_removals(view, log, ret_removals_n);
}

const struct replica_view_unfinished_report *replica_view_unfinished_report(const struct replica_view *view)
{
    return &view->unfinished;
}

const struct replica_view *replica_view_unfinished_next_report(struct replica_views *views)
{
    for (size_t i = 0; views->has_unfinished_report && i < views->n; i++) {
        struct replica_view *view = views->items[i];
        if (view->unfinished.is_unreported) {
            view->unfinished.is_unreported = false;
            return view;
        }
    }

    views->has_unfinished_report = false;
    return NULL;
}

/* Commits */

void replica_view_unfinished_set_hook(struct replica_views *views, struct replica_view_writers_hook *hook)
{
    views->writers_hook = hook;
}

int replica_view_unfinished_freeze(struct replica_view *view, enum replica_commit_cause cause,
                                   const struct replica_id *commit, uint64_t time_ms,
                                   struct replica_kv_batch *log)
{
    struct replica_view_writers_hook *hook = view->views->writers_hook;
    struct replica_view_writers writers = {0};

    view->is_blocked_by_rewrite = false;
    if (cause == REPLICA_COMMIT_REQUESTED || view->info.commit != REPLICA_COMMIT_NONE ||
        view->info.dirty == 0)
        return replica_view_commit_freeze(view, commit, time_ms, log);

    int rv = hook == NULL ? 0 : hook->find(hook, view, cause, &writers);

    /* A removal among leftovers must stay in their conditional commit. */
    const bool has_leftovers = replica_view_leftover_exists(view);
    if (has_leftovers)
        writers.are_saving = false;

    /* In a living mount, a mark that nobody claims belongs to a file that has just been closed. */
    if (rv == 0 && (has_leftovers || !writers.are_alive))
        rv = set_aside_abandoned(view, &writers, time_ms, log);
    if (rv == 0)
        rv = view_withhold_freeze(view, &writers, commit, time_ms, log);

    replica_path_set_close(&writers.files);
    if (rv != REPLICA_E_LIMIT)
        return rv;

    view->is_blocked_by_rewrite = true; /* So many open files cannot be told apart. */
    return REPLICA_E_NOTFOUND;
}

bool replica_view_unfinished_is_blocking(const struct replica_view *view)
{
    return view->is_blocked_by_rewrite;
}
