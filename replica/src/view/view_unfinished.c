/* The marks of unfinished files, and what a commit does with these files. */
#include "view/view_unfinished.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>

/* Marks */

static bool is_dirty_file(const struct replica_view *view, const struct view_record *record)
{
    return !record->derived && !record->tombstone && record->generation >= view->generations.dirty_low &&
           record->entry.kind == REPLICA_KIND_FILE;
}

/* A commit that has settled a held file has ended its hold, even if it has failed. An abandoned file keeps its
 * mark until a commit succeeds, or the next timer would publish it without a condition. */
bool view_unfinished_is_marked(const struct replica_view *view, const struct view_record *record)
{
    if (!is_dirty_file(view, record))
        return false;
    if (record->wait == VIEW_WAIT_UNFINISHED)
        return record->entry.blob.kind == REPLICA_BLOB_DRAFT;
    return record->wait == VIEW_WAIT_ABANDONED;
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

int view_unfinished_find_path(struct replica_view *view, const struct replica_target_name *name,
                              char text[REPLICA_PATH_MAX + 1], struct replica_path *ret_path)
{
    const struct replica_path sub = view->info.options.sub;
    const size_t skipped = sub.size + (sub.size > 0);

    if (name->target == REPLICA_TARGET_OBJECT)
        return replica_view_links_find(view, &name->object, text, ret_path);

    assert(replica_path_is_below(name->path, sub));
    *ret_path = (struct replica_path){name->path.text + skipped, name->path.size - skipped};
    return 0;
}

/* A file's newest record, which the caller closes also after an error. */
struct draft_record {
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record;
};

/* Errors: NOTFOUND. */
static int find_record(struct replica_view *view, struct replica_path path, struct draft_record *draft)
{
    view_record_init(&draft->record);

    const int rv = view_unfinished_find_target(view, path, draft->text, &draft->name);
    return rv != 0 ? rv : view_record_find(view, &draft->name, &draft->record);
}

/* Errors: NOTFOUND (the file is clean). */
static int find_draft_record(struct replica_view *view, struct replica_path path, struct draft_record *draft)
{
    const int rv = find_record(view, path, draft);
    if (rv != 0)
        return rv;

    const bool is_draft =
        is_dirty_file(view, &draft->record) && draft->record.entry.blob.kind == REPLICA_BLOB_DRAFT;
    return is_draft || view_unfinished_is_marked(view, &draft->record) ? 0 : REPLICA_E_NOTFOUND;
}

/* An empty version needs no protection. mkstemp(3) leaves one, which may be committed before the save begins. In doubt, the
 * previous version has data. */
static bool replaces_empty_file(struct replica_view *view, const struct draft_record *draft)
{
    const struct view_change change = {.view = view, .name = draft->name, .newest = draft->record};
    bool is_empty = false;

    return !view->is_snapshot_lost && view_previous_is_empty(&change, &is_empty) == 0 && is_empty;
}

static enum replica_view_file_state state_of(struct replica_view *view, const struct draft_record *draft)
{
    const struct view_record *record = &draft->record;
    const bool has_base = record->base_generation != 0 || !replica_stamp_is_zero(&record->base);

    if (record->wait == VIEW_WAIT_ABANDONED)
        return REPLICA_VIEW_FILE_ABANDONED;
    if (record->wait != VIEW_WAIT_UNFINISHED)
        return has_base ? REPLICA_VIEW_FILE_CHANGED : REPLICA_VIEW_FILE_NEW;

    const bool has_previous = has_base || record->origin.path.size > 0;
    if (has_previous && !replaces_empty_file(view, draft))
        return REPLICA_VIEW_FILE_UNFINISHED;
    return REPLICA_VIEW_FILE_UNFINISHED_NEW;
}

int replica_view_unfinished_state(struct replica_view *view, struct replica_path path,
                                  enum replica_view_file_state *ret_state)
{
    struct draft_record draft;

    const int rv = find_draft_record(view, path, &draft);
    if (rv == 0)
        *ret_state = state_of(view, &draft);
    else if (rv == REPLICA_E_NOTFOUND)
        *ret_state = REPLICA_VIEW_FILE_CLEAN;

    view_record_close(&draft.record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int is_superseded(struct replica_view *view, const struct replica_target_name *name, bool *ret_is)
{
    struct view_change change = {.view = view, .name = *name};

    int rv = view_change_read(&change);
    if (rv == 0)
        rv = view_abandoned_is_superseded(&change, ret_is);

    view_change_close(&change);
    return rv;
}

/* The mark knows of a complete version that the rewrite has destroyed before any commit. It does not know of a later
 * rename onto another file, and a file whose writer has ended with its node has no such mark. */
static int is_torn(const struct view_change *change, bool *ret_is)
{
    *ret_is = change->newest.is_torn;
    return *ret_is ? 0 : view_previous_has_data(change, ret_is);
}

/* The data may be that of the file's previous version, or of another writer. */
static int would_replace_data(struct replica_view *view, const struct replica_target_name *name,
                              bool *ret_would)
{
    struct view_change change = {.view = view, .name = *name};

    int rv = view_change_read(&change);
    if (rv == 0)
        rv = is_torn(&change, ret_would);
    if (rv == 0 && !*ret_would)
        rv = view_abandoned_is_superseded(&change, ret_would);

    view_change_close(&change);
    return rv;
}

/* The caller knows only the calls on the file. Changes *mark if the view knows better. */
static int correct_mark(struct replica_view *view, const struct draft_record *draft,
                        enum replica_view_mark *mark)
{
    const bool is_abandoned = draft->record.wait == VIEW_WAIT_ABANDONED;
    bool replaces = false;
    int rv = 0;

    if (is_abandoned && *mark == REPLICA_VIEW_MARK_NONE) {
        /* A program has completed the file, but its beginning is older than the other version. */
        rv = is_superseded(view, &draft->name, &replaces);
        if (replaces && !REPLICA_MUTANT(ABANDONED_COMPLETED_WINS))
            *mark = REPLICA_VIEW_MARK_ABANDONED;
    } else if (is_abandoned && *mark == REPLICA_VIEW_MARK_PASSED) {
        /* A program continues the file, which starts over unless it has something to protect. */
        rv = would_replace_data(view, &draft->name, &replaces);
        if (replaces)
            *mark = REPLICA_VIEW_MARK_ABANDONED;
    } else if (draft->record.is_passed && *mark == REPLICA_VIEW_MARK_ABANDONED) {
        /* Other nodes get the changes that have passed the file, so a retry must find its data too. */
        rv = would_replace_data(view, &draft->name, &replaces);
        if (!replaces && !REPLICA_MUTANT(ABANDONED_BEHIND_NOTES))
            *mark = REPLICA_VIEW_MARK_NONE;
    }
    return rv;
}

static int write_mark(struct replica_view *view, struct draft_record *draft, enum replica_view_mark mark,
                      struct replica_kv_batch *log)
{
    static const enum view_wait WAITS[] = {[REPLICA_VIEW_MARK_NONE] = VIEW_WAIT_NONE,
                                           [REPLICA_VIEW_MARK_UNFINISHED] = VIEW_WAIT_UNFINISHED,
                                           [REPLICA_VIEW_MARK_PASSED] = VIEW_WAIT_UNFINISHED,
                                           [REPLICA_VIEW_MARK_ABANDONED] = VIEW_WAIT_ABANDONED,
                                           [REPLICA_VIEW_MARK_TORN] = VIEW_WAIT_ABANDONED};

    const int rv = correct_mark(view, draft, &mark);
    if (rv != 0)
        return rv;

    /* A torn file stays so while another program continues it, and a passed one after a restart of the node. */
    if (draft->record.wait == WAITS[mark] && mark != REPLICA_VIEW_MARK_TORN &&
        mark != REPLICA_VIEW_MARK_PASSED)
        return 0;

    if (view->move != NULL)
        view->move->stale = true; /* It may have staged a copy of the record. */
    draft->record.wait = WAITS[mark];
    draft->record.is_torn = mark == REPLICA_VIEW_MARK_TORN;
    draft->record.is_passed = mark == REPLICA_VIEW_MARK_PASSED;
    return view_record_write(view, &draft->name, &draft->record, log);
}

int replica_view_unfinished_mark(struct replica_view *view, struct replica_path path,
                                 enum replica_view_mark mark, struct replica_kv_batch *log)
{
    struct draft_record draft;

    int rv = find_draft_record(view, path, &draft);
    if (rv == 0)
        rv = write_mark(view, &draft, mark, log);
    view_record_close(&draft.record);

    if (rv == 0 && (mark == REPLICA_VIEW_MARK_ABANDONED || mark == REPLICA_VIEW_MARK_TORN))
        view_abandoned_note(view, log);
    return rv;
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

    if (generation < view->generations.dirty_low)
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

int view_unfinished_is_at(struct replica_view *view, const struct replica_target_name *name, bool *ret_is)
{
    struct view_record record = {0};

    const int rv = view_record_find(view, name, &record);
    *ret_is = rv == 0 && view_unfinished_is_marked(view, &record);
    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

struct search {
    struct replica_path directory;
    bool is_found;
};

static int note_if_linked_below(struct replica_view *view, const struct replica_id *object,
                                struct search *search)
{
    struct replica_path_set names = {0};

    int rv = view_links_list(view, object, &names);
    for (size_t i = 0; i < names.n && rv == 0; i++) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path full;

        rv = replica_path_join(view->info.options.sub, replica_path_set_at(&names, i), text, &full);
        if (rv == 0 && replica_path_is_below(full, search->directory))
            search->is_found = true;
    }

    replica_path_set_close(&names);
    if (rv != REPLICA_E_LIMIT)
        return rv;

    /* A file that has too many names to list may have one there. */
    search->is_found = true;
    return 0;
}

static int note_if_below(struct replica_view *view, const struct replica_target_name *name, void *context)
{
    struct search *search = context;

    if (name->target == REPLICA_TARGET_OBJECT)
        return note_if_linked_below(view, &name->object, search);
    if (replica_path_is_below(name->path, search->directory))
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

static int add_path(const struct view_change *change, struct replica_path path, void *paths)
{
    (void)change;
    return replica_path_set_add(paths, path);
}

int replica_view_unfinished_list_abandoned(struct replica_view *view, struct replica_path_set *paths)
{
    return view_abandoned_each(view, add_path, paths);
}

static int add_if_torn(const struct view_change *change, struct replica_path path, void *paths)
{
    bool is_found = false;

    const int rv = is_torn(change, &is_found);
    return rv == 0 && is_found ? replica_path_set_add(paths, path) : rv;
}

int replica_view_unfinished_list_torn(struct replica_view *view, struct replica_path_set *paths)
{
    const int rv = view_abandoned_each(view, add_if_torn, paths);
    return rv != 0 ? rv : view_abandoned_list_torn(view, paths);
}

/* A new file with hard links is gone only with its last name. */
static int add_names(const struct view_change *change, struct replica_path path,
                     struct replica_path_set *paths)
{
    const int rv = replica_path_set_add(paths, path);
    if (rv != 0 || change->name.target != REPLICA_TARGET_OBJECT)
        return rv;
    return view_links_list(change->view, &change->name.object, paths);
}

struct abandoning {
    const struct replica_path_set *held;
    struct replica_kv_batch *log;
    bool is_found;
};

static int abandon_unless_held(struct replica_view *view, const struct replica_target_name *name,
                               void *context)
{
    struct abandoning *abandoning = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct draft_record draft;

    int rv = view_unfinished_find_path(view, name, text, &path);
    if (rv != 0 || replica_path_set_covers(abandoning->held, abandoning->held->n, path))
        return rv;

    rv = find_draft_record(view, path, &draft);
    if (rv == 0 && draft.record.wait == VIEW_WAIT_UNFINISHED) {
        abandoning->is_found = true;
        rv = write_mark(view, &draft, REPLICA_VIEW_MARK_ABANDONED, abandoning->log);
    }

    view_record_close(&draft.record);
    return rv;
}

/* A stop, a crash and the end of a mount leave marks that no living writer claims. */
static int abandon_unclaimed(struct replica_view *view, const struct replica_view_writers *writers,
                             struct replica_kv_batch *log)
{
    struct abandoning abandoning = {.held = &writers->files, .log = log};

    const int rv = each_unfinished(view, abandon_unless_held, &abandoning);
    if (abandoning.is_found)
        view_abandoned_note(view, log);
    return rv;
}

/* The mark of its writer's death may still be on its way. Errors: also NOTFOUND (the file is not abandoned). */
static int confirm_abandoned(struct replica_view *view, struct replica_path path,
                             struct replica_kv_batch *log)
{
    struct draft_record draft;

    int rv = find_draft_record(view, path, &draft);
    if (rv == 0 && draft.record.is_passed)
        rv = write_mark(view, &draft, REPLICA_VIEW_MARK_ABANDONED, log);
    if (rv == 0 && draft.record.wait == VIEW_WAIT_NONE)
        rv = REPLICA_E_NOTFOUND;

    view_record_close(&draft.record);
    return rv;
}

int replica_view_unfinished_set_file_aside(struct replica_view *view, struct replica_path path,
                                           uint64_t time_ms, struct replica_kv_batch *log)
{
    struct replica_path_set paths = {0};

    int rv = confirm_abandoned(view, path, log);
    if (rv == 0)
        rv = replica_path_set_add(&paths, path);
    if (rv == 0)
        rv = view_abandoned_remember_torn(view, path);
    if (rv == 0)
        rv = view_abandoned_set_aside(view, &paths, time_ms, log);

    replica_path_set_close(&paths);
    return rv;
}

const struct replica_view_unfinished_report *replica_view_unfinished_report(const struct replica_view *view)
{
    return &view->unfinished;
}

const struct replica_path_set *replica_view_unfinished_moved(const struct replica_view *view)
{
    return &view->killed.moved;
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

void replica_view_unfinished_close_writers(struct replica_view_writers *writers)
{
    replica_path_set_close(&writers->files);
    replica_path_set_close(&writers->journals);
}

void replica_view_unfinished_set_hook(struct replica_views *views, struct replica_view_writers_hook *hook)
{
    views->writers_hook = hook;
}

int view_unfinished_find_writers(struct replica_view *view, enum replica_commit_cause cause,
                                 struct replica_kv_batch *log, struct replica_view_writers *writers)
{
    struct replica_view_writers_hook *hook = view->views->writers_hook;
    return hook == NULL ? 0 : hook->find(hook, view, cause, log, writers);
}

/* The abandoned files, by what a commit does with them. */
struct review {
    enum replica_commit_cause cause;
    const struct replica_view_writers *writers;
    bool has_ended;                    /* the mount that has shown them */
    struct replica_path_set continued; /* A living program is completing them. */
    struct replica_path_set staying, leaving;
    size_t meant_n; /* The commit takes these, so they are in none of the sets. */
};

static int review_file(const struct view_change *change, struct replica_path path, void *context)
{
    struct review *review = context;
    const struct replica_path_set *held = &review->writers->files;
    bool is_superseded = false;

    /* Its close decides, because a copy would take the program's draft away. */
    if (replica_path_set_covers(held, held->n, path))
        return replica_path_set_add(&review->continued, path);

    /* Nothing could publish the file any more, and it hides the newer version from its mount. */
    int rv = view_abandoned_is_superseded(change, &is_superseded);
    if (rv != 0)
        return rv;
    if (is_superseded && !REPLICA_MUTANT(ABANDONED_HIDES_NEWER))
        return add_names(change, path, &review->leaving);

    /* `timeout 9 record -o out.bin; true` ends a recording that has no end of its own, and destroys nothing. */
    if (review->cause == REPLICA_COMMIT_SUCCESS) {
        bool replaces = false;

        rv = is_torn(change, &replaces);
        if (rv != 0)
            return rv;
        if (!replaces) {
            review->meant_n++;
            return 0;
        }
    }

    /* No program can return to the file. A caller who wants every file as it is still gets it. */
    if (review->has_ended && review->cause != REPLICA_COMMIT_REQUESTED &&
        !REPLICA_MUTANT(UNFINISHED_OUTLIVES_WRITER))
        return add_names(change, path, &review->leaving);

    return replica_path_set_add(&review->staying, path);
}

static void close_review(struct review *review)
{
    replica_path_set_close(&review->continued);
    replica_path_set_close(&review->staying);
    replica_path_set_close(&review->leaving);
}

int replica_view_unfinished_set_aside(struct replica_view *view, uint64_t time_ms,
                                      struct replica_kv_batch *log)
{
    struct replica_view_writers writers = {0};
    struct review review = {.cause = REPLICA_COMMIT_END, .writers = &writers, .has_ended = true};
    assert(view->info.commit == REPLICA_COMMIT_NONE);

    int rv = view_unfinished_find_writers(view, review.cause, log, &writers);
    if (rv == 0)
        rv = view_abandoned_each(view, review_file, &review);

    /* Without progress, the next commit would only lose again. */
    if (rv == 0)
        rv = review.leaving.n == 0 ? REPLICA_E_NOTFOUND
                                   : view_abandoned_set_aside(view, &review.leaving, time_ms, log);

    replica_view_unfinished_close_writers(&writers);
    close_review(&review);
    return rv;
}

static bool is_store_failure(int code)
{
    return code == REPLICA_E_CORRUPT || code == REPLICA_E_IO || code == REPLICA_E_NOMEM;
}

static int add_paths(struct replica_path_set *to, const struct replica_path_set *from)
{
    int rv = 0;
    for (size_t i = 0; i < from->n && rv == 0; i++)
        rv = replica_path_set_add(to, replica_path_set_at(from, i));
    return rv;
}

/* Sets aside the abandoned files that cannot stay, and leaves the others in review->staying. */
static int review_abandoned(struct replica_view *view, struct review *review, uint64_t time_ms,
                            struct replica_kv_batch *log)
{
    int rv = view_abandoned_each(view, review_file, review);
    if (rv != 0)
        return rv;

    /* A view refuses to move files until a lost snapshot is replaced. They stay until then. */
    if (review->leaving.n > 0)
        rv = view_abandoned_set_aside(view, &review->leaving, time_ms, log);
    if (rv != 0 && !is_store_failure(rv))
        rv = add_paths(&review->staying, &review->leaving);

    if (rv == 0 && review->staying.n == 0 && review->continued.n == 0 && review->meant_n == 0)
        view_abandoned_clear(view, log);
    return rv;
}

/* No program is left to make the save that a quota has refused to begin. */
static int undo_for_refused_name(struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_path_set no_files = {0};
    uint64_t undone_n;

    const int rv = view_removals_undo(view, &no_files, log, &undone_n);
    view_refused_forget_names(view, log);
    return rv;
}

/* An explicit commit takes a continued file as its close would: without a condition, unless this node knows of a
 * newer version. A lost condition would set the file aside under its living writer. */
static int take_continued(struct replica_view *view, const struct replica_path_set *continued,
                          struct replica_path_set *withheld, struct replica_kv_batch *log)
{
    int rv = 0;

    for (size_t i = 0; i < continued->n && rv == 0; i++) {
        const struct replica_path path = replica_path_set_at(continued, i);
        enum replica_view_file_state state;

        rv = replica_view_unfinished_mark(view, path, REPLICA_VIEW_MARK_NONE, log);
        if (rv == 0)
            rv = replica_view_unfinished_state(view, path, &state);
        if (rv == 0 && state == REPLICA_VIEW_FILE_ABANDONED)
            rv = replica_path_set_add(withheld, path);
    }
    return rv;
}

static int list_withheld(struct replica_view *view, const struct review *review,
                         struct replica_path_set *withheld, struct replica_kv_batch *log)
{
    if (review->cause == REPLICA_COMMIT_REQUESTED)
        return take_continued(view, &review->continued, withheld, log);

    const int rv = add_paths(withheld, &review->staying);
    if (rv != 0)
        return rv;

    /* `sync DIR` is a job's own commit, so it takes the saves of living writers. */
    return add_paths(withheld,
                     review->cause == REPLICA_COMMIT_SYNC ? &review->continued : &review->writers->files);
}

/* Freezes what the commit takes of the files that are left. */
static int freeze_reviewed(struct replica_view *view, const struct review *review,
                           const struct replica_id *commit, uint64_t time_ms, struct replica_kv_batch *log)
{
    struct replica_path_set withheld = {0};

    /* An explicit commit means the removals too, and those among leftovers must stay in their conditional commit. */
    const bool is_explicit =
        !replica_commit_is_background(review->cause) && review->cause != REPLICA_COMMIT_SUCCESS;
    if (is_explicit || replica_view_leftover_exists(view)) {
        view_removals_end_round(view, log);
        view_refused_forget_names(view, log);
    }

    int rv = list_withheld(view, review, &withheld, log);
    if (rv == 0) {
        const bool has_removals = view_removals_review(view, &withheld, time_ms, log);
        view->has_frozen_abandoned =
            review->meant_n > 0 || (review->cause == REPLICA_COMMIT_REQUESTED && review->staying.n > 0);
        rv = view_database_withhold(view, &review->writers->journals, &withheld);
        if (rv == 0)
            rv = view_withhold_freeze(view, &withheld, has_removals, commit, time_ms, log);
    }

    replica_path_set_close(&withheld);
    return rv;
}

int replica_view_unfinished_freeze(struct replica_view *view, enum replica_commit_cause cause,
                                   const struct replica_id *commit, uint64_t time_ms,
                                   struct replica_kv_batch *log)
{
    struct replica_view_writers writers = {0};
    struct review review = {.cause = cause, .writers = &writers};

    view->has_frozen_abandoned = false;
    if (view->generations.selected != 0 || view->info.commit != REPLICA_COMMIT_NONE || view->info.dirty == 0)
        return replica_view_commit_freeze(view, commit, time_ms, log);

    int rv = view_unfinished_find_writers(view, cause, log, &writers);

    /* A view that never had a mount has neither marks nor leftovers, and its commits are spared the search. */
    const bool has_leftovers = replica_view_leftover_exists(view);
    const bool has_lost_writers = has_leftovers || (!writers.are_alive && cause != REPLICA_COMMIT_REQUESTED);
    if (rv == 0 && has_lost_writers)
        rv = abandon_unclaimed(view, &writers, log);

    review.has_ended = has_lost_writers || writers.are_leaving;
    if (rv == 0)
        rv = review_abandoned(view, &review, time_ms, log);
    if (rv == 0 && review.has_ended && cause != REPLICA_COMMIT_REQUESTED)
        rv = undo_for_refused_name(view, log);
    if (rv == 0)
        rv = freeze_reviewed(view, &review, commit, time_ms, log);

    replica_view_unfinished_close_writers(&writers);
    close_review(&review);
    if (rv != REPLICA_E_LIMIT)
        return rv;

    /* An explicit commit leaves nothing out, so it needs no list of the files. */
    if (cause == REPLICA_COMMIT_REQUESTED || cause == REPLICA_COMMIT_SYNC) {
        view->has_frozen_abandoned = view->may_have_abandoned;
        return replica_view_commit_freeze(view, commit, time_ms, log);
    }

    return REPLICA_E_NOTFOUND; /* So many open files cannot be told apart. */
}

int replica_view_unfinished_list_killed(struct replica_view *view, struct replica_kv_batch *log,
                                        struct replica_path_set *paths)
{
    struct replica_view_writers writers = {0};

    int rv = view_unfinished_find_writers(view, REPLICA_COMMIT_TIMER, log, &writers);
    if (rv == 0 && (!writers.are_alive || replica_view_leftover_exists(view)))
        rv = abandon_unclaimed(view, &writers, log);
    replica_view_unfinished_close_writers(&writers);

    return rv != 0 ? rv : replica_view_unfinished_list_abandoned(view, paths);
}

bool replica_view_unfinished_needs_condition(const struct replica_view *view)
{
    return view->has_frozen_abandoned;
}
