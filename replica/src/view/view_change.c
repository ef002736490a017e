#include "view/view_change.h"

#include "replica/error.h"

#include <assert.h>

/* Reading */

/* Records come newest first. The first one that is not based on a dirty generation has the base. */
static int add_record(struct view_change *change, const struct view_record *record)
{
    const struct replica_view *view = change->view;
    change->is_write = change->is_write && record->write_since != 0;
    if (record->write_since != 0)
        change->write_since = record->write_since;
    if (change->has_base)
        return 0;
    if (record->base_generation >= view->generations.dirty_low && !view_record_follows_removal(record))
        return 0;
    change->has_base = true;
    return view_own_base(view, record, &change->base);
}

int view_change_read(struct view_change *change)
{
    const struct replica_view *view = change->view;
    struct view_record older = {0};
    struct map_key overlay;
    int rv = 0;
    assert(change->oldest == 0);

    view_record_key(view, &change->name, &overlay);
    change->is_write = true;
    for (uint64_t high = view->generations.newest; rv == 0; high = change->oldest - 1) {
        struct view_record *record = change->oldest == 0 ? &change->newest : &older;

        rv = view_record_newest(view, &overlay, view->generations.dirty_low - 1, high, record);
        if (rv != 0)
            break;

        change->oldest = record->generation;
        rv = add_record(change, record);
        if (rv == 0 && change->settled.generation == 0 && !view_record_is_draft(record))
            rv = view_record_get(view, &overlay, record->generation, &change->settled);
    }

    view_record_close(&older);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void view_change_close(struct view_change *change)
{
    view_record_close(&change->newest);
    view_record_close(&change->settled);
}

struct change_walk {
    struct replica_view *view;
    struct replica_kv_batch *log;
    view_change_visit_fn visit;
    void *context;
};

static int visit_if_oldest(const struct replica_target_name *name, uint64_t generation, void *context)
{
    const struct change_walk *walk = context;
    struct view_change change = {.view = walk->view, .log = walk->log, .name = *name};

    int rv = view_change_read(&change);
    if (rv == 0 && change.oldest == generation)
        rv = walk->visit(&change, walk->context);

    view_change_close(&change);
    return rv;
}

int view_change_each(struct replica_view *view, uint64_t high, struct replica_kv_batch *log,
                     view_change_visit_fn visit, void *context)
{
    struct change_walk walk = {.view = view, .log = log, .visit = visit, .context = context};
    return view_index_each(view, view->generations.dirty_low, high, visit_if_oldest, &walk);
}

/* Moving */

/* A record that a graft has moved or removed would come to light again in a later generation. */
static bool is_grafted(const struct view_change *change)
{
    const struct replica_view *view = change->view;
    for (size_t i = 0; i < view->grafts_n && change->name.target == REPLICA_TARGET_PATH; i++) {
        const struct view_graft *graft = view->grafts[i];
        if (graft->generation >= view->generations.dirty_low &&
            (replica_path_is_below(change->name.path, graft->from) ||
             replica_path_is_below(change->name.path, view_graft_root(graft))))
            return true;
    }
    return false;
}

bool view_change_is_movable(const struct view_change *change)
{
    return change->has_base && !is_grafted(change);
}

int view_change_put(struct view_change *change, uint64_t generation)
{
    struct replica_view *view = change->view;
    struct view_record *record = &change->newest;

    record->generation = generation;
    record->base = change->base;
    record->base_generation = 0;
    record->write_since = change->write_since;
    view->info.dirty++;

    /* The bases of the generations below end with the commit (replica/view_shown.h). An open draft has a lease instead. */
    if (record->entry.blob.kind == REPLICA_BLOB_CONTENT &&
        (record->kept || !replica_stamp_is_zero(&record->base)))
        view_generation_set_last(view, VIEW_UNKNOWN_BASIS, view->generations.newest);
    return view_record_write(view, &change->name, record, change->log);
}

int view_change_move(struct view_change *change, uint64_t generation)
{
    assert(change->has_base);

    const int rv = view_record_forget_dirty(change->view, &change->name, change->log);
    return rv != 0 ? rv : view_change_put(change, generation);
}
