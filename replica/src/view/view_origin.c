/* Origins: which committed file or directory an uncommitted record continues, if that had another name.
 *
 * After a rename and an edit, neither the name nor the data of a record tell that. A purge needs to know, and so does a commit
 * (view_attributes.c). */
#include "view/view.h"

#include "replica/error.h"

#include <string.h>

static void set_origin(struct replica_path path, uint64_t hlc, struct view_origin_copy *ret_copy)
{
    memmove(ret_copy->text, path.text, path.size);
    ret_copy->origin = (struct view_origin){{ret_copy->text, path.size}, hlc};
}

static bool is_uncommitted(const struct replica_view *view, const struct view_record *record)
{
    return view_record_is_uncommitted(view->now != NULL ? view->now : view, record->generation);
}

static int trace_snapshot(struct replica_view *view, struct replica_path path,
                          struct view_origin_copy *ret_copy)
{
    const struct replica_target_name name = view_name_of(path);
    const struct replica_map map = view_map(view);
    struct replica_version version = {0};
    const int rv = replica_map_get(&map, &name, view->info.options.snapshot, &version);
    if (rv == 0 && !version.tombstone)
        set_origin(path, version.stamp.hlc, ret_copy);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The record is committed, or changes the version at its own path. A record without a base is a new file. */
static int trace_record(const struct replica_view *view, struct replica_path path,
                        const struct view_record *record, struct view_origin_copy *ret_copy)
{
    /* After a removal, `base` names the former version, and the generation only names the removal. */
    const uint64_t base_generation = view_record_follows_removal(record) ? 0 : record->base_generation;
    const uint64_t generation = is_uncommitted(view, record) ? base_generation : record->generation;
    struct replica_stamp stamp = record->base;
    const int rv =
        generation > 0 ? view_own_stamp(view->now != NULL ? view->now : view, generation, &stamp) : 0;
    if (rv == 0 && (generation > 0 || stamp.hlc > 0))
        set_origin(path, stamp.hlc, ret_copy);
    return rv;
}

static int trace_graft(struct replica_view *view, struct replica_path path, struct view_origin_copy *ret_copy)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path dir, last, source;
    struct replica_view *past;
    replica_path_split(path, &dir, &last);
    struct view_graft *graft = view_graft_over(view, dir);
    int rv = view_graft_origin(graft, path, text, &source);
    if (rv == 0)
        rv = view_graft_past(view, graft, &past);
    return rv != 0 ? rv : view_origin_of_move(past, source, ret_copy);
}

int view_origin_of_edit(struct replica_view *view, struct replica_path path, const struct view_record *record,
                        struct view_origin_copy *ret_copy)
{
    ret_copy->origin = (struct view_origin){.hlc = record->tombstone ? VIEW_ORIGIN_NEW : 0};
    if (record->tombstone || !is_uncommitted(view, record))
        return 0;
    if (record->derived)
        return trace_graft(view, path, ret_copy);
    ret_copy->origin.hlc = record->origin.hlc;
    if (record->origin.path.size > 0)
        set_origin(record->origin.path, record->origin.hlc, ret_copy);
    return 0;
}

int view_origin_of_move(struct replica_view *view, struct replica_path from,
                        struct view_origin_copy *ret_copy)
{
    char text[REPLICA_PATH_MAX + 1];
    struct view_record record = {0};
    struct replica_target_name name = view_name_of(from);
    int rv = view_lookup_alias_target(view, from, text, &name.path);
    ret_copy->origin = (struct view_origin){0};
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    rv = view_record_find(view, &name, &record);
    if (rv == REPLICA_E_NOTFOUND) {
        rv = trace_snapshot(view, name.path, ret_copy);
    } else if (rv == 0) {
        rv = view_origin_of_edit(view, name.path, &record, ret_copy);
        if (rv == 0 && !view_origin_is_set(&ret_copy->origin))
            rv = trace_record(view, name.path, &record, ret_copy);
    }
    if (!view_origin_is_set(&ret_copy->origin))
        ret_copy->origin.hlc = VIEW_ORIGIN_NEW;
    view_record_close(&record);
    return rv;
}

static bool origins_equal(const struct view_origin *a, const struct view_origin *b)
{
    return a->hlc == b->hlc &&
           replica_bytes_compare(a->path.text, a->path.size, b->path.text, b->path.size) == 0;
}

/* Whether the rename that has written the record still has an uncommitted tombstone at its other end. */
static int has_dirty_departure(struct replica_view *view, const struct view_record *arrival, bool *ret_has)
{
    const struct replica_target_name from = view_name_of(arrival->trace.from);
    struct view_record left = {0};

    const int rv = arrival->trace.from.size > 0 ? view_record_find(view, &from, &left) : REPLICA_E_NOTFOUND;
    *ret_has = rv == 0 && left.tombstone && left.generation >= view->generations.dirty_low &&
               left.trace.order == arrival->trace.order;

    view_record_close(&left);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_origin_is_spent(struct replica_view *view, const struct replica_target_name *name,
                         const struct view_record *record, bool *ret_is)
{
    struct view_record base = {0};
    struct map_key overlay;

    const bool is_above_commit = record->base_generation != 0 &&
                                 record->base_generation < view->generations.dirty_low &&
                                 !view_record_follows_removal(record);
    *ret_is = false;
    if (record->origin.path.size == 0 || !is_above_commit)
        return 0;

    view_record_key(view, name, &overlay);
    int rv = view_record_get(view, &overlay, record->base_generation, &base);
    if (rv == 0) {
        /* With another origin, that commit has the file which the move has replaced. */
        *ret_is = origins_equal(&base.origin, &record->origin);
    } else if (rv == REPLICA_E_NOTFOUND) {
        /* A reload has dropped that record, or a graft stood for it. */
        bool is_pending = false;

        rv = has_dirty_departure(view, record, &is_pending);
        *ret_is = !is_pending;
    }

    view_record_close(&base);
    return rv;
}

int view_origin_of_commit(struct replica_view *view, const struct replica_target_name *name,
                          struct view_origin_copy *ret_copy)
{
    struct view_record record = {0};
    struct replica_view past;

    view_lookup_past(view, view->frozen.high, &past);
    int rv = view_record_find(&past, name, &record);
    if (rv == 0)
        rv = view_origin_of_edit(&past, name->path, &record, ret_copy);

    view_record_close(&record);
    return rv;
}
