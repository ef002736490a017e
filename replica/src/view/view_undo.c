/* A record is forgotten unless a later change needs it:
 *
 * - a later record of the same target has its base from it;
 * - it creates a directory in which a later record lies;
 * - it creates a link object to which a later record gives a name.
 *
 * Records outside of the view's root stay too. They are files that have been set aside already (view_aside.c). */
#include "view/view_undo.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

struct undo {
    struct replica_view *view;
    uint64_t high;
    bool has_later; /* Otherwise no search for later records is needed. */
    struct replica_kv_batch *log;
};

static bool is_outside(const struct replica_view *view, const struct replica_target_name *name)
{
    const struct replica_path sub = view->info.options.sub;

    if (name->target != REPLICA_TARGET_PATH)
        return false;
    return !replica_path_is_below(name->path, sub) && !replica_path_is_below(sub, name->path) &&
           replica_bytes_compare(sub.text, sub.size, name->path.text, name->path.size) != 0;
}

enum key_kind { KEY_OF_RECORD, KEY_OF_INDEX };

/* Sets *has if a key with that prefix ends with a later generation. */
static int find_later(const struct undo *undo, const struct map_key *prefix, enum key_kind kind, bool *has)
{
    struct replica_scan scan = MAP_SCAN(undo->view->views->log, *prefix, 8);
    while (!*has && replica_scan_next(&scan)) {
        uint64_t generation = map_key_number(&scan);

        /* A record's key has its generation inverted, so that a seek finds the newest one first. */
        if (kind == KEY_OF_RECORD)
            generation = ~generation;
        *has = generation > undo->high && generation != undo->view->generations.stage;
    }
    return replica_scan_end(&scan);
}

/* A key has the parent's path, a NUL and the name. With a slash in place of the NUL, the prefix covers all deeper paths. */
static int find_later_below(const struct undo *undo, struct replica_path directory, bool *has)
{
    struct map_key prefix;

    map_key_start(&prefix, 'x', &undo->view->info.options.id);
    map_key_append_path(&prefix, directory, (struct replica_path){"", 0});
    const int rv = find_later(undo, &prefix, KEY_OF_RECORD, has);

    prefix.bytes[prefix.size - 1] = '/';
    return rv != 0 ? rv : find_later(undo, &prefix, KEY_OF_RECORD, has);
}

static int find_later_name(const struct undo *undo, const struct replica_id *object, bool *has)
{
    struct map_key prefix;

    map_key_start(&prefix, 'N', &undo->view->info.options.id);
    map_key_append(&prefix, object->bytes, REPLICA_ID_SIZE);
    return find_later(undo, &prefix, KEY_OF_INDEX, has);
}

static int is_needed(const struct undo *undo, const struct replica_target_name *name,
                     const struct view_record *record, bool *ret_is)
{
    struct map_key prefix;

    *ret_is = is_outside(undo->view, name);
    if (*ret_is || !undo->has_later)
        return 0;

    view_record_key(undo->view, name, &prefix);
    map_key_append(&prefix, "", 1);
    const int rv = find_later(undo, &prefix, KEY_OF_RECORD, ret_is);

    const bool is_creation =
        !record->tombstone && record->base_generation == 0 && replica_stamp_is_zero(&record->base);
    if (rv != 0 || *ret_is || !is_creation)
        return rv;
    if (name->target == REPLICA_TARGET_OBJECT)
        return find_later_name(undo, &name->object, ret_is);
    if (record->entry.kind == REPLICA_KIND_DIRECTORY)
        return find_later_below(undo, name->path, ret_is);
    return 0;
}

static int undo_record(const struct replica_target_name *name, uint64_t generation, void *context)
{
    const struct undo *undo = context;
    struct view_record record = {0};
    struct map_key key;
    bool stays = false;

    view_record_key(undo->view, name, &key);
    int rv = view_record_indexed(undo->view, &key, generation, &record);
    if (rv == 0)
        rv = is_needed(undo, name, &record, &stays);
    if (rv == 0 && !stays)
        view_record_delete(undo->view, name, &record, undo->log);

    view_record_close(&record);
    return rv;
}

int view_undo_stage(struct replica_view *view, struct replica_kv_batch *log)
{
    struct map_key at;
    bool is_left;

    if (view->generations.stage == 0)
        return 0;

    view_index_generation_key(view, view->generations.stage, &at);
    const int rv = view_index_forget_records(view, &at, view->generations.stage, SIZE_MAX, log, &is_left);
    if (rv != 0)
        return rv;

    free(view->move);
    view->move = NULL;
    view_generation_end_stage(view);
    return 0;
}

void view_undo_end(struct replica_view *view)
{
    if (view->move != NULL)
        view->move->stale = true;
    free(view->scan);
    view->scan = NULL;
    view_lookup_forget_all(view);
    view->undone++;
}

/* A later graft has cached the view as it was with the undone changes. */
static void undo_grafts(struct replica_view *view, uint64_t high, struct replica_kv_batch *log)
{
    view_graft_record_forget_between(view, view->generations.dirty_low, high, log);

    for (size_t i = 0; i < view->grafts_n; i++) {
        struct view_graft *graft = view->grafts[i];
        if (graft->generation > high)
            view_graft_record_rebase(view, graft, graft->snapshot, graft->floor, log);
    }
}

int view_undo_up_to(struct replica_view *view, uint64_t high, struct replica_kv_batch *log)
{
    struct undo undo = {.view = view, .high = high, .log = log};
    uint64_t later = UINT64_MAX;
    assert(view->info.commit == REPLICA_COMMIT_NONE);
    assert(view->tentative.low == 0);

    /* A directory that is on its way may have staged what is undone now. */
    int rv = view_undo_stage(view, log);
    if (rv == 0 && high < view->generations.newest)
        rv = view_index_next_generation(view, high + 1, &later);
    undo.has_later = later <= view->generations.newest;
    if (rv == 0)
        rv = view_index_each(view, view->generations.dirty_low, high, undo_record, &undo);
    undo_grafts(view, high, log);

    view_undo_end(view);
    view_generation_select(view, 0);
    view_save(view, log);
    return rv != 0 ? rv : view_index_count(view, view->generations.dirty_low, &view->info.dirty);
}
