/* Tentative changes, and the uncommitted records of single files. */
#include "replica/view_shared.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "view/view.h"

#include <assert.h>
#include <stdlib.h>

/* Tentative changes */

bool replica_view_shared_is_tentative(const struct replica_view *view)
{
    return view->tentative.low != 0;
}

void replica_view_shared_begin(struct replica_view *view, struct replica_kv_batch *log)
{
    assert(view->info.options.flags & REPLICA_VIEW_SHARED);
    assert(view->info.commit == REPLICA_COMMIT_NONE);
    assert(view->tentative.low == 0);
    if (view->info.dirty > 0 || view->generations.stage != 0)
        view_generation_begin(view, 1);
    if (view->move != NULL)
        view->move->stale = true;
    view->tentative = (struct view_tentative){.low = view->generations.newest, .high = UINT64_MAX};
    view_save(view, log);
}

void view_shared_end_tentative(struct replica_view *view, bool is_kept)
{
    view->kept += is_kept && view->tentative.low != 0;
    replica_path_set_close(&view->replaced);
    view->tentative = (struct view_tentative){0};
}

void replica_view_shared_keep(struct replica_view *view, struct replica_kv_batch *log)
{
    if (view->tentative.low == 0)
        return;
    view_shared_end_tentative(view, true);
    view_save(view, log);
}

uint64_t replica_view_shared_kept(const struct replica_view *view)
{
    return view->kept;
}

int view_shared_note_replaced(struct replica_view *view, struct replica_path directory)
{
    return view->tentative.low == 0 ? 0 : replica_path_set_add(&view->replaced, directory);
}

const struct replica_path_set *replica_view_shared_replaced(const struct replica_view *view)
{
    return &view->replaced;
}

int replica_view_shared_undo(struct replica_view *view, struct replica_kv_batch *log)
{
    struct map_key at;
    bool left;
    int rv;
    if (view->tentative.low == 0)
        return 0;
    assert(view->info.commit == REPLICA_COMMIT_NONE);
    view_index_generation_key(view, view->tentative.low, &at);
    rv = view_index_forget_records(view, &at, view->tentative.high, SIZE_MAX, log, &left);
    if (view->generations.stage >= view->tentative.low) {
        free(view->move);
        view->move = NULL;
        view_generation_end_stage(view);
    }
    view_graft_record_forget_between(view, view->tentative.low, UINT64_MAX, log);
    view_shared_end_tentative(view, false);
    view_lookup_forget_all(view);
    free(view->scan);
    view->scan = NULL;
    view_generation_select(view, 0);
    view_save(view, log);
    return rv != 0 ? rv : view_index_count(view, view->generations.dirty_low, &view->info.dirty);
}

/* Single files */

/* The records that a path stands for: its own, and those of its link object. */
struct file_names {
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name names[2];
    size_t n;
};

int view_shared_find_object(struct replica_view *view, struct replica_path path,
                            struct replica_id *ret_object)
{
    struct replica_version version = {0};
    const int rv = replica_view_lookup(view, path, &version);
    *ret_object = rv == 0 ? version.object : (struct replica_id){{0}};
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR || rv == REPLICA_E_TOOBIG ? 0 : rv;
}

static int find_names(struct replica_view *view, struct replica_path path, struct file_names *file)
{
    file->n = 0;
    file->names[0] = (struct replica_target_name){.target = REPLICA_TARGET_PATH};
    file->names[1] = (struct replica_target_name){.target = REPLICA_TARGET_OBJECT};
    if (view_full_path(view, path, file->text, &file->names[0].path) != 0)
        return 0; /* No record can have that path. */
    const int rv = view_shared_find_object(view, path, &file->names[1].object);
    file->n = replica_id_is_zero(&file->names[1].object) ? 1 : 2;
    return rv;
}

/* Whether the newest record of the target, up to generation `high`, has generation `low` or a later one. */
static int has_record(struct replica_view *view, const struct replica_target_name *name, uint64_t low,
                      uint64_t high, bool *ret_has)
{
    struct view_record record = {0};
    const int rv = view_record_find_at(view, name, high, &record);
    *ret_has = rv == 0 && record.generation >= low;
    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_shared_has_committed(struct replica_view *view, const struct replica_target_name *name,
                              bool *ret_has)
{
    assert(view->info.commit == REPLICA_COMMIT_NONE);
    *ret_has = false;
    return view->own_n == 0 ? 0 : has_record(view, name, 0, view->generations.dirty_low - 1, ret_has);
}

static uint64_t first_uncommitted(const struct replica_view *view)
{
    return view->info.commit != REPLICA_COMMIT_NONE ? view->frozen.low : view->generations.dirty_low;
}

int replica_view_shared_is_uncommitted(struct replica_view *view, struct replica_path path, bool *ret_is)
{
    struct file_names file;
    *ret_is = false;
    if (view->info.dirty == 0 && view->info.commit == REPLICA_COMMIT_NONE)
        return 0;
    int rv = find_names(view, path, &file);
    for (size_t i = 0; i < file.n && rv == 0 && !*ret_is; i++)
        rv = has_record(view, &file.names[i],
                        REPLICA_MUTANT(SHARED_CLEAN_WHILE_FROZEN) ? view->generations.dirty_low
                                                                  : first_uncommitted(view),
                        view->generations.newest, ret_is);
    return rv;
}

int replica_view_shared_each_dirty(struct replica_view *view, enum replica_target target,
                                   int (*visit)(void *context, const struct replica_target_name *name),
                                   void *context)
{
    const struct replica_path sub = view->info.options.sub;
    const size_t skipped = sub.size + (sub.size > 0);
    struct map_key first;
    view_index_generation_key(view, view->generations.dirty_low, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8);
    while (replica_scan_next(&scan)) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        scan.rv = map_key_parse_target(scan.rest + 8, scan.rest_n - 8, text, &name);
        if (scan.rv != 0 || replica_u64_decode(scan.rest) == view->generations.stage ||
            name.target != target ||
            (target == REPLICA_TARGET_PATH && !replica_path_is_below(name.path, sub)))
            continue;
        if (target == REPLICA_TARGET_PATH)
            name.path = (struct replica_path){name.path.text + skipped, name.path.size - skipped};
        scan.rv = visit(context, &name);
    }
    return replica_scan_end(&scan);
}

int replica_view_shared_lookup_committed(struct replica_view *view, struct replica_path path,
                                         struct replica_version *ret_version)
{
    struct replica_view past;

    view_lookup_past(view, first_uncommitted(view) - 1, &past);
    return replica_view_lookup(&past, path, ret_version);
}

int replica_view_shared_revert(struct replica_view *view, struct replica_path path,
                               struct replica_kv_batch *log)
{
    struct file_names file;
    bool is_busy = view->tentative.low != 0;
    int rv = find_names(view, path, &file);
    for (size_t i = 0; i < file.n && rv == 0 && !is_busy && view->info.commit != REPLICA_COMMIT_NONE; i++)
        rv = has_record(view, &file.names[i], view->frozen.low, view->frozen.high, &is_busy);
    if (rv == 0 && is_busy)
        return REPLICA_E_BUSY;
    for (size_t i = 0; i < file.n && rv == 0; i++)
        rv = view_record_forget_dirty(view, &file.names[i], log);
    if (view->move != NULL)
        view->move->stale = true;
    view_lookup_forget_all(view);
    return rv;
}
