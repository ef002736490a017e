/* Divides the dirty records of a shared view between the next commit and later ones. */
#include "view/view_select.h"

#include "replica/error.h"
#include "replica/identity.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/view_shared.h"
#include "view/view_split.h"
#include "view/view_unfinished.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct selecting {
    const struct replica_view_selection *selection;
    struct replica_view_writers writers; /* the files that are being saved */
};

bool replica_view_select_matches(const struct replica_view *view, const struct replica_view_pick *pick,
                                 const struct replica_target_name *name)
{
    const struct replica_path sub = view->info.options.sub;
    const size_t skipped = sub.size + (sub.size > 0);
    if (pick->path.size == 0)
        return true;
    if (name->target == REPLICA_TARGET_OBJECT)
        return replica_id_equal(&pick->object, &name->object);
    return name->path.size == skipped + pick->path.size && replica_path_is_below(name->path, sub) &&
           memcmp(name->path.text + skipped, pick->path.text, pick->path.size) == 0;
}

/* The name through which a file with hard links was written goes with its object. A pick that names the file knows better
 * whether it appends than a pick of everything. *needs_newest is set if some pick is not content with the uploaded version. */
static bool is_picked(struct view_change *change, bool is_held, bool *needs_newest)
{
    const struct replica_view_selection *selection = change->selection;
    const struct replica_entry *entry = &change->newest.entry;
    bool picked = false, is_named = false;
    for (size_t i = 0; i < selection->picks_n; i++) {
        const struct replica_view_pick *pick = &selection->picks[i];
        if (is_held && pick->spares_saves)
            continue;
        if (replica_view_select_matches(change->view, pick, &change->name) ||
            (entry->kind == REPLICA_KIND_LINK && replica_id_equal(&entry->object, &pick->object))) {
            picked = true;
            *needs_newest = *needs_newest || !pick->takes_uploaded;
            if (pick->path.size > 0 && !is_named)
                change->appends = false;
            is_named = is_named || pick->path.size > 0;
            if (pick->path.size > 0 || !is_named)
                change->appends = change->appends || pick->appends;
        }
    }
    return picked;
}

bool view_select_may_stay(const struct view_change *change)
{
    return change->is_write && view_change_is_movable(change);
}

static bool has_uploaded(const struct view_change *change)
{
    const struct replica_view_selection *selection = change->selection;
    const struct replica_entry *entry = &change->settled.entry;
    return selection != NULL && selection->is_uploaded != NULL && entry->kind == REPLICA_KIND_FILE &&
           entry->blob.kind == REPLICA_BLOB_CONTENT &&
           selection->is_uploaded(selection->context, &entry->blob.content);
}

static bool has_draft_above_upload(const struct view_change *change)
{
    return view_record_is_draft(&change->newest) && has_uploaded(change);
}

/* An uploaded version goes below the newest generation, where no write replaces it. */
static int leave_out(struct view_change *change)
{
    const uint64_t newest = change->view->generations.newest;
    return view_change_move(change, has_uploaded(change) ? newest - 1 : newest);
}

/* Replaces the target's records by two, as if the draft had begun while a commit of the uploaded version was in flight. Both get the
 * attributes of the newest record, which is the one that a merge changes. */
static int split_uploaded(struct view_change *change, uint64_t generation)
{
    struct replica_view *view = change->view;
    struct view_record uploaded = change->newest, *draft = &change->newest;
    uploaded.generation = generation;
    uploaded.base = change->base;
    uploaded.base_generation = 0;
    uploaded.write_since = change->write_since;
    uploaded.kept = change->settled.kept;
    uploaded.entry.blob = change->settled.entry.blob;
    uploaded.entry.size = change->settled.entry.size;
    uploaded.entry.mtime_ns = change->settled.entry.mtime_ns;
    draft->generation = view->generations.newest;
    draft->base = (struct replica_stamp){0};
    draft->base_generation = generation;
    draft->write_since = view->info.options.snapshot + 1;
    int rv = view_record_forget_dirty(view, &change->name, change->log);
    view->info.dirty += 2;
    if (uploaded.kept || !replica_stamp_is_zero(&uploaded.base)) /* as in view_change_put */
        view_generation_set_last(view, VIEW_UNKNOWN_BASIS, view->generations.newest);
    if (rv == 0)
        rv = view_record_write(view, &change->name, &uploaded, change->log);
    return rv != 0 ? rv : view_record_write(view, &change->name, draft, change->log);
}

static int leave_both_out(struct view_change *change)
{
    return split_uploaded(change, change->view->generations.newest - 1);
}

/* The merge may have rewritten or moved the records. The scan has passed the oldest generation, so it does not visit them again. */
static int take_uploaded(const struct view_change *merged)
{
    struct view_change change = {
        .view = merged->view, .selection = merged->selection, .log = merged->log, .name = merged->name};
    int rv = view_change_read(&change);
    if (rv == 0 && has_draft_above_upload(&change))
        rv = split_uploaded(&change, change.oldest);
    view_change_close(&change);
    return rv;
}

/* Files that were set aside are writes, but their new directories are not. If a quota has no space for these, they must
 * not make each removal fail, so they wait until a commit takes a file below them. */
static bool awaits_quota(const struct view_change *change)
{
    const struct replica_view *view = change->view;
    const struct view_record *record = &change->newest;
    struct replica_view_quota quota;

    if (record->tombstone || record->entry.kind != REPLICA_KIND_DIRECTORY ||
        !replica_stamp_is_zero(&change->base))
        return false;
    if (view->tentative.low != 0 && record->generation >= view->tentative.low)
        return false;
    if (!view_change_is_movable(change) || !replica_view_quota_find(view, &quota))
        return false;

    /* No pick can name a file outside the view's root, which is therefore no write. */
    if (!replica_path_is_below(change->name.path, view->info.options.sub))
        return false;

    for (size_t i = 0; i < change->selection->picks_n; i++) {
        const struct replica_path pick = change->selection->picks[i].path;
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path full;

        if (pick.size == 0 || replica_path_join(view->info.options.sub, pick, text, &full) != 0 ||
            replica_path_is_below(full, change->name.path))
            return false;
    }
    return true;
}

/* The mount may know a linked file under any of its names, but only new text lacks a mark. */
static bool is_held(const struct view_change *change, const struct replica_path_set *held)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (held->n == 0 || change->newest.tombstone || REPLICA_MUTANT(UNLOCK_TAKES_SAVES))
        return false;
    if (view_unfinished_is_marked(change->view, &change->newest))
        return true;

    const bool is_outside = change->name.target == REPLICA_TARGET_PATH &&
                            !replica_path_is_below(change->name.path, change->view->info.options.sub);
    return !is_outside && view_unfinished_find_path(change->view, &change->name, text, &path) == 0 &&
           replica_path_set_covers(held, held->n, path);
}

static int decide(struct view_change *change, void *context)
{
    struct view_split *split = context;
    const struct selecting *selecting = split->context;
    bool needs_newest = false;

    change->selection = selecting->selection;
    if (awaits_quota(change))
        return view_split_leave(split, change, leave_out);

    const bool may_stay = view_select_may_stay(change);
    bool stays = !is_picked(change, is_held(change, &selecting->writers.files), &needs_newest) && may_stay &&
                 !REPLICA_MUTANT(SHARED_COMMIT_ALL);
    change->appends = change->appends && may_stay;

    /* A picked write stays too if its merge finds that it has diverged. */
    if (!stays) {
        const int rv = view_merge(change, split->high, &stays);
        if (rv != 0)
            return rv;
    }

    if (!may_stay || !has_draft_above_upload(change))
        return stays ? view_split_leave(split, change, leave_out) : 0;
    if (stays)
        return view_split_leave(split, change, leave_both_out);
    return needs_newest || REPLICA_MUTANT(SHARED_UPLOAD_CHASES_WRITER) ? 0 : take_uploaded(change);
}

/* The ops of a single generation are listed by its index, whereas those of several need a scan of the whole overlay. */
static int skip_empty_generations(struct replica_view *view, uint64_t high)
{
    uint64_t first;
    const int rv = view_index_next_generation(view, view->generations.dirty_low, &first);
    if (rv == 0 && view->generations.stage == 0 &&
        view_graft_first(view, view->generations.dirty_low, high, NULL) == NULL)
        view_generation_set_dirty_low(view, replica_min(first, high));
    return rv;
}

static int leave_unpicked(struct view_split *split)
{
    struct replica_view *view = split->view;

    /* A target that has only tentative records is based on the snapshot, so these generations need no visit. */
    const uint64_t last = view->tentative.low != 0 ? view->tentative.low - 1 : split->high;

    const int rv = view_change_each(view, last, split->log, decide, split);
    return rv != 0 ? rv : skip_empty_generations(view, split->high);
}

/* The search for the held files costs as much as the mount has open, so only a pick that needs it pays. */
static int find_held(struct replica_view *view, const struct replica_view_selection *selection,
                     struct replica_kv_batch *log, struct replica_view_writers *writers)
{
    for (size_t i = 0; i < selection->picks_n; i++)
        if (selection->picks[i].spares_saves)
            return view_unfinished_find_writers(view, REPLICA_COMMIT_TIMER, log, writers);
    return 0;
}

int replica_view_select(struct replica_view *view, const struct replica_view_selection *selection,
                        struct replica_kv_batch *log)
{
    struct selecting selecting = {.selection = selection};
    struct view_split split = {.view = view,
                               .high = view->generations.newest,
                               .generations_n = 1,
                               .rule = leave_unpicked,
                               .context = &selecting};
    assert(view->info.options.flags & REPLICA_VIEW_SHARED);
    assert(view->info.commit == REPLICA_COMMIT_NONE);
    assert(view->tentative.low == 0 || view->tentative.high == UINT64_MAX);

    /* The unfinished files that a rename has moved have the newest generation to themselves. */
    if (view->tentative.has_unfinished)
        split.high--;

    /* Uploaded versions that stay out get the generation in between. */
    if (selection->is_uploaded != NULL)
        split.generations_n++;

    int rv = find_held(view, selection, log, &selecting.writers);
    for (size_t i = 0; i < selection->picks_n && rv == 0; i++)
        rv = view_shared_find_object(view, selection->picks[i].path, &selection->picks[i].object);

    if (rv == 0) {
        if (view->tentative.low != 0)
            view->tentative.high = replica_max(view->generations.stage, view->generations.newest);
        rv = view_split_apply(&split, log);
    }

    replica_view_unfinished_close_writers(&selecting.writers);
    return rv;
}

void replica_view_select_end(struct replica_view *view)
{
    view_generation_select(view, 0);
}

/* The base of one file */

/* Errors: BUSY, if it is. */
static int check_not_frozen(const struct view_change *change)
{
    const struct replica_view *view = change->view;
    struct view_record record = {0};
    struct map_key overlay;
    view_record_key(view, &change->name, &overlay);
    const int rv = view->info.commit == REPLICA_COMMIT_NONE
                       ? REPLICA_E_NOTFOUND
                       : view_record_newest(view, &overlay, view->frozen.low - 1, view->frozen.high, &record);
    view_record_close(&record);
    return rv == 0 ? REPLICA_E_BUSY : rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A base that the view itself has committed may be newer than the snapshot. */
static int find_outdated_base(struct view_change *change, struct replica_version *version)
{
    const struct replica_map map = view_map(change->view);
    int rv = check_not_frozen(change);
    if (rv == 0)
        rv = view_change_read(change);
    if (rv == 0 && (change->oldest == 0 || !change->is_write || !change->has_base))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = replica_map_get(&map, &change->name, change->view->info.options.snapshot, version);
    if (rv == 0 && (version->tombstone || replica_stamp_compare(&version->stamp, &change->base) <= 0))
        rv = REPLICA_E_NOTFOUND;
    return rv != 0 ? rv : view_merge_find_ancestor(change, version);
}

static struct replica_view_base outline(const struct replica_entry *entry)
{
    struct replica_view_base base = {.entry = {.kind = entry->kind,
                                               .size = entry->size,
                                               .mode = entry->mode,
                                               .uid = entry->uid,
                                               .gid = entry->gid,
                                               .blob = entry->blob}};
    if (entry->blob.kind == REPLICA_BLOB_INLINE && entry->blob.size > 0)
        memcpy(base.bytes, entry->blob.data, entry->blob.size);
    base.entry.blob.data = NULL;
    base.xattrs = replica_identity_hash_others(entry);
    return base;
}

int replica_view_select_base(struct replica_view *view, struct replica_path path,
                             struct replica_view_base *ret_base)
{
    char text[REPLICA_PATH_MAX + 1];
    struct view_change change = {.view = view, .name = {.target = REPLICA_TARGET_OBJECT}};
    struct replica_version version = {0};
    int rv = view_shared_find_object(view, path, &change.name.object);
    if (rv == 0 && replica_id_is_zero(&change.name.object)) {
        change.name.target = REPLICA_TARGET_PATH;
        rv = view_full_path(view, path, text, &change.name.path);
    }
    if (rv == 0)
        rv = find_outdated_base(&change, &version);
    if (rv == 0 && ret_base != NULL)
        *ret_base = outline(&version.entry);
    replica_version_close(&version);
    view_change_close(&change);
    return rv;
}
