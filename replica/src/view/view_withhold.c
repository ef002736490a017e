/* The rule of a split that leaves the unfinished files, and the removals that wait for them, out of a commit
 * (replica/view_unfinished.h). */
#include "view/view_unfinished.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "view/view_split.h"

#include <assert.h>

struct withholding {
    const struct replica_path_set *files;
    bool has_removals;
};

/* Reads the dirty records of a target. Errors: NOTFOUND (it has none). The caller closes the change in any
 * case. */
static int open_change(const struct view_split *split, const struct replica_target_name *name,
                       struct view_change *change)
{
    *change = (struct view_change){.view = split->view, .log = split->log, .name = *name};

    const int rv = view_change_read(change);
    if (rv != 0)
        return rv;

    /* Two open names of one file lead to the same records, which may have been moved already. */
    return change->oldest == 0 || change->newest.generation > split->high ? REPLICA_E_NOTFOUND : 0;
}

static int withhold_name(struct replica_view *view, const struct replica_target_name *name, void *split)
{
    struct view_change change;
    (void)view;

    int rv = open_change(split, name, &change);
    if (rv == 0)
        rv = view_split_leave(split, &change, view_previous_leave_out);

    view_change_close(&change);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Files */

typedef int (*name_visit_fn)(struct replica_view *view, const struct replica_target_name *name,
                             void *context);

/* A name that has come with a directory which was moved whole has no record of its own. Its older records are those of other files. */
static int has_own_record(struct replica_view *view, const struct replica_target_name *name, bool *ret_has)
{
    struct view_record shown = {0};

    const int rv = view_record_find(view, name, &shown);
    *ret_has = rv == 0 && !shown.derived;
    view_record_close(&shown);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Visits the names of an unfinished object: all of them, or only those that its save has repeated. */
static int each_name(const struct view_change *change, bool is_all, name_visit_fn visit, void *context)
{
    struct replica_view *view = change->view;
    struct replica_path_set names = {0};
    assert(change->name.target == REPLICA_TARGET_OBJECT);

    int rv = view_links_list(view, &change->name.object, &names);

    /* A file that has too many names to list must still be withheld. */
    if (rv == REPLICA_E_LIMIT && !is_all)
        rv = 0;

    for (size_t i = 0; i < names.n && rv == 0; i++) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name = {.target = REPLICA_TARGET_PATH};
        bool is_chosen = false;

        rv = replica_path_join(view->info.options.sub, replica_path_set_at(&names, i), text, &name.path);
        if (rv == 0)
            rv = has_own_record(view, &name, &is_chosen);
        if (rv == 0 && is_chosen && !is_all)
            rv = view_previous_is_repeated(view, &name, &change->name.object, &is_chosen);
        if (rv == 0 && is_chosen)
            rv = visit(view, &name, context);
    }

    replica_path_set_close(&names);
    return rv;
}

/* A save repeats the names of its file. Without the new data, they would replace another writer's file by the old data.
 * All names of a new file wait, because they would lead to an object that other nodes do not have. */
static int withhold_links(struct view_split *split, const struct view_change *change)
{
    bool is_new = false;

    const int rv = view_previous_is_missing(change, &is_new);
    return rv != 0 ? rv : each_name(change, is_new, withhold_name, split);
}

/* The file replaces the last name of a link object. Other nodes keep that name, so they must keep its object. */
static int withhold_ended_object(struct view_split *split, const struct view_change *change)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT};
    struct view_change object = {0};

    int rv = view_previous_find_object(change, &name.object);
    if (rv == 0)
        rv = open_change(split, &name, &object);
    if (rv == 0 && object.newest.tombstone)
        rv = view_split_leave(split, &object, view_previous_leave_out);

    view_change_close(&object);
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

static int withhold_file(struct view_split *split, struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_change change = {0};
    bool is_file = false;

    int rv = view_unfinished_find_target(split->view, path, text, &name);
    if (rv == 0)
        rv = open_change(split, &name, &change);
    if (rv == 0)
        rv = is_shown_as_written(&change, &is_file);

    if (rv == 0 && is_file && name.target == REPLICA_TARGET_OBJECT)
        rv = withhold_links(split, &change);
    else if (rv == 0 && is_file)
        rv = withhold_ended_object(split, &change);
    if (rv == 0 && is_file)
        rv = view_split_leave(split, &change, view_previous_leave_out);

    view_change_close(&change);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_TOOBIG ? 0 : rv;
}

static int uncover_name(struct replica_view *view, const struct replica_target_name *name, void *log)
{
    return view_previous_uncover(view, name, log);
}

int view_withhold_uncover_names(struct replica_view *view, const struct replica_target_name *object,
                                struct replica_kv_batch *log)
{
    struct view_change change = {.view = view, .name = *object};

    int rv = view_change_read(&change);
    if (rv == 0 && change.oldest != 0 && view_unfinished_is_marked(view, &change.newest))
        rv = each_name(&change, false /* is_all */, uncover_name, log);

    view_change_close(&change);
    return rv;
}

int view_withhold_uncover_finished(struct replica_view *view, const struct replica_target_name *name,
                                   struct replica_kv_batch *log)
{
    struct view_change change = {.view = view, .name = *name};
    bool is_file = false, has_finished = false, is_superseded = false;

    int rv = view_change_read(&change);
    if (rv == 0 && change.oldest == 0)
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = is_shown_as_written(&change, &is_file);
    if (rv == 0 && is_file && view_unfinished_is_marked(view, &change.newest))
        rv = view_previous_is_uncommitted(&change, &has_finished);

    /* Its own program has overwritten that version, and it must not come back to replace a retry's. */
    if (rv == 0 && has_finished)
        rv = view_abandoned_is_superseded(&change, &is_superseded);
    if (rv == 0)
        rv = has_finished && !is_superseded ? view_previous_uncover(view, name, log) : REPLICA_E_NOTFOUND;

    view_change_close(&change);
    return rv;
}

/* Commits */

static int withhold(struct view_split *split)
{
    const struct withholding *withholding = split->context;
    if (REPLICA_MUTANT(UNFINISHED_IN_BACKGROUND))
        return 0;

    for (size_t i = 0; i < withholding->files->n; i++) {
        const int rv = withhold_file(split, replica_path_set_at(withholding->files, i));
        if (rv != 0)
            return rv;
    }

    return withholding->has_removals ? view_removals_each(split->view, split->high, withhold_name, split) : 0;
}

int view_withhold_freeze(struct replica_view *view, const struct replica_path_set *files, bool has_removals,
                         const struct replica_id *commit, uint64_t time_ms, struct replica_kv_batch *log)
{
    struct withholding withholding = {.files = files, .has_removals = has_removals};
    struct view_split split = {.view = view,
                               .high = view->generations.newest,
                               .generations_n = 1,
                               .rule = withhold,
                               .context = &withholding};

    return view_split_freeze(&split, commit, time_ms, log);
}
