/* Leaves the unfinished files, and the removals that wait for them, out of a commit (replica/view_unfinished.h).
 *
 * A first pass only counts these records, so that a file that stays open for days costs no write while
 * nothing else changes. A second pass moves them into a new generation. */
#include "view/view_unfinished.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>

struct pass {
    struct replica_view *view;
    const struct replica_path_set *files;
    bool has_removals;
    uint64_t high;                /* the last generation that the commit takes */
    struct replica_kv_batch *log; /* NULL while it counts */
    uint64_t records_n;
    size_t objects_n; /* among those */
};

/* Reads the dirty records of a target. Errors: NOTFOUND (it has none). The caller closes the change in any
 * case. */
static int open_change(const struct pass *pass, const struct replica_target_name *name,
                       struct view_change *change)
{
    uint64_t oldest;
    *change = (struct view_change){.view = pass->view, .log = pass->log, .name = *name};

    const int rv = view_select_read_change(change, &oldest);
    if (rv != 0)
        return rv;

    /* Two open names of one file lead to the same records, which may have been moved already. */
    return oldest == 0 || change->newest.generation > pass->high ? REPLICA_E_NOTFOUND : 0;
}

static void close_change(struct view_change *change)
{
    view_record_close(&change->newest);
    view_record_close(&change->settled);
}

static int withhold_change(struct pass *pass, struct view_change *change)
{
    pass->records_n++;
    if (change->name.target == REPLICA_TARGET_OBJECT)
        pass->objects_n++;
    return pass->log == NULL ? 0 : view_previous_leave_out(change);
}

static int withhold_name(struct replica_view *view, const struct replica_target_name *name, void *pass)
{
    struct view_change change;
    (void)view;

    int rv = open_change(pass, name, &change);
    if (rv == 0)
        rv = withhold_change(pass, &change);

    close_change(&change);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Files */

/* The names of a new file with hard links would lead to an object that other nodes do not have. */
static int withhold_links(struct pass *pass, const struct view_change *change)
{
    const struct replica_path sub = pass->view->info.options.sub;
    struct replica_path_set names = {0};
    bool is_new;

    int rv = view_previous_is_missing(change, &is_new);
    if (rv == 0 && is_new)
        rv = view_links_list(pass->view, &change->name.object, &names);

    for (size_t i = 0; i < names.n && rv == 0; i++) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name = {.target = REPLICA_TARGET_PATH};

        rv = replica_path_join(sub, replica_path_set_at(&names, i), text, &name.path);
        if (rv == 0)
            rv = withhold_name(pass->view, &name, pass);
    }

    replica_path_set_close(&names);
    return rv;
}

/* The file replaces the last name of a link object. Other nodes keep that name, so they must keep its object. */
static int withhold_ended_object(struct pass *pass, const struct view_change *change)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT};
    struct view_change object = {0};

    int rv = view_previous_find_object(change, &name.object);
    if (rv == 0)
        rv = open_change(pass, &name, &object);
    if (rv == 0 && object.newest.tombstone)
        rv = withhold_change(pass, &object);

    close_change(&object);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A directory that was moved whole has taken the record along, so it has no place of its own to move from. Only
 * new text gets there, because a marked file makes its directory move name by name. */
static int is_shown_as_written(const struct view_change *change, bool *ret_is)
{
    struct view_record shown = {0};

    const int rv = view_record_find(change->view, &change->name, &shown);
    *ret_is = rv == 0 && !shown.derived && !shown.tombstone && shown.entry.kind == REPLICA_KIND_FILE;
    view_record_close(&shown);
    return rv;
}

static int withhold_file(struct pass *pass, struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_change change = {0};
    bool is_file = false;

    int rv = view_unfinished_find_target(pass->view, path, text, &name);
    if (rv == 0)
        rv = open_change(pass, &name, &change);
    if (rv == 0)
        rv = is_shown_as_written(&change, &is_file);

    if (rv == 0 && is_file && name.target == REPLICA_TARGET_OBJECT)
        rv = withhold_links(pass, &change);
    else if (rv == 0 && is_file)
        rv = withhold_ended_object(pass, &change);
    if (rv == 0 && is_file)
        rv = withhold_change(pass, &change);

    close_change(&change);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_TOOBIG ? 0 : rv;
}

int view_withhold_uncover_finished(struct replica_view *view, const struct replica_target_name *name,
                                   struct replica_kv_batch *log)
{
    const struct pass pass = {.view = view, .high = view->generations.newest, .log = log};
    struct view_change change;
    bool is_file = false, has_finished = false, is_superseded = false;

    int rv = open_change(&pass, name, &change);
    if (rv == 0)
        rv = is_shown_as_written(&change, &is_file);
    if (rv == 0 && is_file && view_unfinished_is_marked(view, &change.newest))
        rv = view_previous_is_uncommitted(&change, &has_finished);

    /* Its own program has overwritten that version, and it must not come back to replace a retry's. */
    if (rv == 0 && has_finished)
        rv = view_abandoned_is_superseded(&change, &is_superseded);
    if (rv == 0)
        rv = has_finished && !is_superseded ? view_previous_uncover(view, name, log) : REPLICA_E_NOTFOUND;

    close_change(&change);
    return rv;
}

/* Commits */

static int run_pass(struct pass *pass)
{
    pass->records_n = pass->objects_n = 0;

    for (size_t i = 0; i < pass->files->n; i++) {
        const int rv = withhold_file(pass, replica_path_set_at(pass->files, i));
        if (rv != 0)
            return rv;
    }

    return pass->has_removals ? view_removals_each(pass->view, pass->high, withhold_name, pass) : 0;
}

/* Freezes the generations up to `high`, or the first of them if they are too many for one commit. */
static int freeze_up_to(struct replica_view *view, uint64_t high, const struct replica_id *commit,
                        uint64_t time_ms, struct replica_kv_batch *log)
{
    uint64_t part_high;

    int rv = view_part_find_high(view, &part_high);
    if (rv != 0)
        return rv;

    if (part_high >= high)
        view_generation_select(view, high);
    rv = replica_view_commit_freeze(view, commit, time_ms, log);
    view_generation_select(view, 0);
    return rv;
}

static int move_and_freeze(struct pass *pass, const struct replica_id *commit, uint64_t time_ms,
                           struct replica_kv_batch *log)
{
    struct replica_view *view = pass->view;
    assert(view->generations.selected == 0);
    assert(pass->high == view->generations.newest);

    if (view->move != NULL)
        view->move->stale = true; /* It has staged records as they are now. */
    view_generation_begin(view, 1);

    pass->log = log;
    const int rv = run_pass(pass);
    view_lookup_forget_all(view);
    view_save(view, log);

    return rv != 0 ? rv : freeze_up_to(view, pass->high, commit, time_ms, log);
}

int view_withhold_freeze(struct replica_view *view, const struct replica_path_set *files, bool has_removals,
                         const struct replica_id *commit, uint64_t time_ms, struct replica_kv_batch *log)
{
    struct pass pass = {
        .view = view, .files = files, .has_removals = has_removals, .high = view->generations.newest};
    assert(view->info.commit == REPLICA_COMMIT_NONE);

    int rv = run_pass(&pass);
    if (rv != 0)
        return rv;
    if (pass.records_n == 0 || REPLICA_MUTANT(UNFINISHED_IN_BACKGROUND))
        return replica_view_commit_freeze(view, commit, time_ms, log);

    /* After a commit in parts, the number is only an estimate. */
    rv = view_index_count(view, view->generations.dirty_low, &view->info.dirty);
    if (rv != 0)
        return rv;

    /* The count may have an object twice, under two of its names. The move then finds out what is left. */
    if (view->info.dirty <= pass.records_n && pass.objects_n < 2)
        return REPLICA_E_NOTFOUND;
    return move_and_freeze(&pass, commit, time_ms, log);
}
