/* Finds the files whose writers are gone, and sets them aside (replica/view_unfinished.h). */
#include "view/view_unfinished.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Whether there may be any. The search reads every dirty record, so a view without this key omits it. */

struct abandoned_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix;
};

static struct abandoned_key abandoned_key_of(const struct replica_view *view)
{
    struct abandoned_key key = {.kind = 'j', .suffix = 'a'};

    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    return key;
}

void view_abandoned_note(struct replica_view *view, struct replica_kv_batch *log)
{
    const struct abandoned_key key = abandoned_key_of(view);

    view->may_have_abandoned = true;
    if (!REPLICA_MUTANT(ABANDONED_FORGET_AT_RESTART))
        replica_kv_batch_put(log, &key, sizeof key, "", 0);
}

int view_abandoned_load(struct replica_view *view)
{
    const struct abandoned_key key = abandoned_key_of(view);
    struct replica_buffer value = {0};

    const int rv = replica_kv_get(view->views->log, &key, sizeof key, &value);
    replica_buffer_close(&value);

    view->may_have_abandoned = rv == 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void view_abandoned_clear(struct replica_view *view, struct replica_kv_batch *log)
{
    const struct abandoned_key key = abandoned_key_of(view);

    if (view->may_have_abandoned)
        replica_kv_batch_delete(log, &key, sizeof key);
    view->may_have_abandoned = false;
}

void view_abandoned_close(struct replica_view *view)
{
    replica_path_set_close(&view->killed.moved);
    replica_path_set_close(&view->killed.torn);
}

/* The search */

static bool is_abandoned(const struct view_change *change)
{
    return change->newest.wait == VIEW_WAIT_ABANDONED &&
           view_unfinished_is_marked(change->view, &change->newest);
}

struct abandoned_walk {
    view_abandoned_visit_fn visit;
    void *context;
};

static int visit_if_abandoned(struct view_change *change, void *context)
{
    const struct abandoned_walk *walk = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (!is_abandoned(change))
        return 0;

    int rv = view_unfinished_find_path(change->view, &change->name, text, &path);
    if (rv == 0)
        rv = walk->visit(change, path, walk->context);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The index of drafts would not do: a commit that has failed may have settled the file. */
int view_abandoned_each(struct replica_view *view, view_abandoned_visit_fn visit, void *context)
{
    struct abandoned_walk walk = {.visit = visit, .context = context};

    if (!view->may_have_abandoned)
        return 0;
    return view_change_each(view, view->generations.newest, NULL, visit_if_abandoned, &walk);
}

int view_abandoned_is_superseded(const struct view_change *change, bool *ret_is)
{
    const struct replica_view *view = change->view;
    const struct replica_map map = view_volume_map(view);
    const uint64_t base_generation = change->newest.base_generation;
    struct replica_version version = {0};

    /* The base is in the commit in flight, and has no stamp to compare yet. */
    *ret_is = false;
    if (base_generation != 0 && view_record_is_frozen(view, base_generation))
        return 0;

    /* The snapshot does not count: the mount may never be reloaded. A removal is work too, unless the file
     * is new, which has never seen what was removed. */
    const int rv = replica_map_get(&map, &change->name, MAP_NOW, &version);
    if (rv == 0 && !(version.tombstone && replica_stamp_is_zero(&change->base)))
        *ret_is = replica_stamp_compare(&version.stamp, &change->base) > 0;

    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A shared view has its files set aside at once, so their marks cannot tell later that a save has failed. */

int view_abandoned_remember_torn(struct replica_view *view, struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct view_change change = {.view = view};

    int rv = view_unfinished_find_target(view, path, text, &change.name);
    if (rv == 0)
        rv = view_change_read(&change);

    if (rv == 0 && change.oldest != 0 && change.newest.is_torn) {
        replica_path_set_close(&view->killed.torn);
        view->killed.torn_base = change.base;
        rv = replica_path_set_add(&view->killed.torn, path);
    }

    view_change_close(&change);
    return rv;
}

int view_abandoned_list_torn(struct replica_view *view, struct replica_path_set *paths)
{
    char text[REPLICA_PATH_MAX + 1];
    struct view_change change = {.view = view, .base = view->killed.torn_base};
    bool is_saved_again = false;
    if (view->killed.torn.n == 0)
        return 0;

    const struct replica_path path = replica_path_set_at(&view->killed.torn, 0);
    int rv = view_unfinished_find_target(view, path, text, &change.name);
    if (rv == 0)
        rv = view_abandoned_is_superseded(&change, &is_saved_again);
    return rv != 0 || is_saved_again ? rv : replica_path_set_add(paths, path);
}

/* Setting them aside */

static int move_files(struct replica_view *view, const struct replica_path_set *set,
                      struct replica_view_unfinished_report *report, struct replica_kv_batch *log)
{
    const struct replica_path directory = {report->directory.text, strlen(report->directory.text)};

    struct replica_path *paths = calloc(set->n, sizeof *paths);
    if (paths == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < set->n; i++)
        paths[i] = replica_path_set_at(set, i);

    const int rv = replica_view_aside_move_files(view, paths, set->n, directory, log, &report->files_n);
    free(paths);
    return rv;
}

int view_abandoned_set_aside(struct replica_view *view, const struct replica_path_set *paths,
                             uint64_t time_ms, struct replica_kv_batch *log)
{
    struct replica_view_unfinished_report report = {
        .directory = replica_view_aside_name(&view->info.options.id, time_ms), .is_unreported = true};
    struct replica_path parent, name;
    assert(paths->n > 0);

    /* The removed files may be the last complete checkpoint. The move would release them. */
    int rv = view_removals_undo(view, paths, log, &report.removals_n);
    if (rv == 0)
        rv = view_refused_note_aside(view, paths, log);
    if (rv == 0)
        rv = move_files(view, paths, &report, log);
    if (rv != 0)
        return rv;
    if (report.files_n == 0)
        return REPLICA_E_NOTFOUND;

    replica_path_split(replica_path_set_at(paths, 0), &parent, &name);
    snprintf(report.first, sizeof report.first, "%.*s", (int)name.size, name.text);
    for (size_t i = 0; i < paths->n && view->killed.moved.n < REPLICA_VIEW_UNFINISHED_NAMED_MAX; i++)
        (void)replica_path_set_add(&view->killed.moved, replica_path_set_at(paths, i));

    view->unfinished = report;
    view->views->has_unfinished_report = true;
    return 0;
}
