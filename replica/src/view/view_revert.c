/* If possible, the file's dirty records are forgotten, so that the commit has no op for it. That is wrong for a file that was
 * moved, because its record is all that has the data then. Such a file gets a further record with its committed entry. */
#include "view/view_revert.h"

#include "replica/error.h"
#include "replica/view_shared.h"
#include "view/view_undo.h"
#include "view/view_unfinished.h"

#include <assert.h>

struct revert {
    struct replica_view *view;
    struct replica_path path;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name; /* the whole path */
    struct replica_version shown;
    struct replica_version committed; /* Its kind is 0 if there is none. */
    bool is_moved;                    /* The committed version has another path. */
    bool is_grafted; /* An uncommitted graft has moved or removed a directory above the path. */
};

static struct replica_target_name object_name(const struct replica_version *version)
{
    return (struct replica_target_name){.target = REPLICA_TARGET_OBJECT, .object = version->object};
}

static bool is_linked(const struct replica_version *version)
{
    return !replica_id_is_zero(&version->object);
}

static bool is_grafted(const struct replica_view *view, struct replica_path full)
{
    for (size_t i = 0; i < view->grafts_n; i++) {
        const struct view_graft *graft = view->grafts[i];
        if (graft->generation < view->generations.dirty_low &&
            !view_record_is_frozen(view, graft->generation))
            continue;
        if (replica_path_is_below(full, graft->from) || replica_path_is_below(full, view_graft_root(graft)))
            return true;
    }
    return false;
}

/* The origin of the target's newest record. Its path is empty if the file has not moved since its last commit. */
static int find_move(struct revert *revert, const struct replica_target_name *name,
                     struct view_origin_copy *ret_copy)
{
    struct view_record record = {0};
    bool is_spent = false;

    ret_copy->origin = (struct view_origin){0};
    int rv = view_record_find(revert->view, name, &record);
    if (rv == 0)
        rv = view_origin_is_spent(revert->view, name, &record, &is_spent);
    if (rv == 0 && !is_spent)
        rv = view_origin_of_edit(revert->view, revert->name.path, &record, ret_copy);

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Where the file's data was committed, if that is another path. */
static int find_origin(struct revert *revert, struct view_origin_copy *ret_copy)
{
    /* The first hard link has moved the data from the name into the object. */
    if (is_linked(&revert->shown)) {
        const struct replica_target_name object = object_name(&revert->shown);

        const int rv = find_move(revert, &object, ret_copy);
        if (rv != 0 || ret_copy->origin.path.size > 0)
            return rv;
    }
    return find_move(revert, &revert->name, ret_copy);
}

/* Leaves the version empty unless the path is that of a committed file. */
static int lookup_committed(struct revert *revert, struct replica_path path)
{
    const int rv = replica_view_shared_lookup_committed(revert->view, path, &revert->committed);
    if (rv == 0 && revert->committed.entry.kind != REPLICA_KIND_DIRECTORY)
        return 0;

    replica_version_close(&revert->committed);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ? 0 : rv;
}

static int find_committed(struct revert *revert)
{
    const struct replica_path sub = revert->view->info.options.sub;
    const struct replica_path full = revert->name.path;
    struct view_origin_copy copy;

    int rv = find_origin(revert, &copy);
    if (rv != 0)
        return rv;

    const struct replica_path origin = copy.origin.path;
    if (replica_path_is_below(origin, sub) &&
        replica_bytes_compare(origin.text, origin.size, full.text, full.size) != 0) {
        const size_t skipped = sub.size + (sub.size > 0);
        rv = lookup_committed(revert, (struct replica_path){origin.text + skipped, origin.size - skipped});
        revert->is_moved = revert->committed.entry.kind != 0;
    }
    if (rv != 0 || revert->is_moved)
        return rv;
    return lookup_committed(revert, revert->path);
}

/* The commit in flight may be thawed, which would bring its record back. Errors: BUSY. */
static int check_not_frozen(struct replica_view *view, const struct replica_target_name *name)
{
    struct view_record record = {0};
    struct map_key overlay;

    view_record_key(view, name, &overlay);
    const int rv = view_record_newest(view, &overlay, view->frozen.low - 1, view->frozen.high, &record);
    view_record_close(&record);

    if (rv == 0)
        return REPLICA_E_BUSY;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int check_commit_in_flight(const struct revert *revert)
{
    const struct replica_target_name object = object_name(&revert->shown);

    if (revert->view->info.commit == REPLICA_COMMIT_NONE)
        return 0;
    if (revert->is_moved || revert->is_grafted)
        return REPLICA_E_BUSY;

    const int rv = check_not_frozen(revert->view, &revert->name);
    if (rv != 0 || !is_linked(&revert->shown))
        return rv;
    return check_not_frozen(revert->view, &object);
}

/* The caller closes `revert` also after an error. */
static int open_revert(struct replica_view *view, struct replica_path path, struct revert *revert)
{
    bool is_uncommitted = false;
    *revert = (struct revert){.view = view, .path = path, .name.target = REPLICA_TARGET_PATH};

    int rv = replica_view_shared_is_uncommitted(view, path, &is_uncommitted);
    if (rv != 0)
        return rv;
    if (!is_uncommitted)
        return REPLICA_E_NOTFOUND;

    rv = replica_view_lookup(view, path, &revert->shown);
    if (rv == REPLICA_E_NOTDIR || revert->shown.entry.kind == REPLICA_KIND_DIRECTORY)
        return REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = view_full_path(view, path, revert->text, &revert->name.path);
    if (rv == 0)
        rv = find_committed(revert);
    if (rv != 0)
        return rv;

    revert->is_grafted = is_grafted(view, revert->name.path);
    return check_commit_in_flight(revert);
}

static void close_revert(struct revert *revert)
{
    replica_version_close(&revert->shown);
    replica_version_close(&revert->committed);
}

int view_revert_check(struct replica_view *view, struct replica_path path)
{
    struct revert revert;
    const int rv = open_revert(view, path, &revert);
    close_revert(&revert);
    return rv;
}

/* Whether the object was there before the dirty generations. */
static int has_committed_object(struct replica_view *view, const struct replica_target_name *object,
                                bool *ret_has)
{
    struct replica_version version = {0};
    struct replica_view past;
    bool is_overlaid;

    view_lookup_past(view, view->generations.dirty_low - 1, &past);
    const int rv = view_record_merged(&past, object, &version, &is_overlaid);
    replica_version_close(&version);

    *ret_has = rv == 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The removal of a file's last name has also ended its object. */
static int revive_object(struct replica_view *view, const struct replica_target_name *object,
                         struct replica_kv_batch *log)
{
    struct replica_version version = {0};
    bool is_overlaid;

    const int rv = view_record_merged(view, object, &version, &is_overlaid);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? view_record_forget_dirty(view, object, log) : rv;
}

static int revert_name(const struct revert *revert, struct replica_kv_batch *log)
{
    const struct replica_target_name object = object_name(&revert->committed);

    if (revert->is_moved || revert->is_grafted) {
        if (revert->committed.entry.kind == 0)
            return replica_view_remove(revert->view, revert->path, log);
        return replica_view_put_back(revert->view, revert->path, &revert->committed, log);
    }

    int rv = view_write_end_object(revert->view, &revert->shown, log);
    if (rv == 0)
        rv = view_record_forget_dirty(revert->view, &revert->name, log);
    if (rv != 0 || !is_linked(&revert->committed))
        return rv;
    return revive_object(revert->view, &object, log);
}

/* The data is in the object, so all names get the committed version. */
static int revert_linked(const struct revert *revert, struct replica_kv_batch *log)
{
    const struct replica_target_name object = object_name(&revert->shown);
    bool is_committed;

    int rv = has_committed_object(revert->view, &object, &is_committed);
    if (rv != 0)
        return rv;
    if (!is_committed && revert->committed.entry.kind == 0)
        return revert_name(revert, log);
    if (!is_committed)
        return view_record_move(revert->view, &object, false, &revert->committed.entry, true, log);

    /* A write also repeats the name through which it was made. */
    const bool had_name = !revert->is_moved && !revert->is_grafted &&
                          replica_id_equal(&revert->committed.object, &object.object);
    rv = view_record_forget_dirty(revert->view, &object, log);
    if (rv != 0 || !had_name)
        return rv;
    return view_record_forget_dirty(revert->view, &revert->name, log);
}

static int revert_records(const struct revert *revert, struct replica_kv_batch *log)
{
    const struct replica_target_name target =
        is_linked(&revert->shown) ? object_name(&revert->shown) : revert->name;

    int rv = is_linked(&revert->shown) ? view_withhold_uncover_names(revert->view, &target, log) : 0;
    if (rv != 0)
        return rv;

    /* The save before an unfinished one may be complete, and still wait for its commit. */
    rv = view_withhold_uncover_finished(revert->view, &target, log);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    return is_linked(&revert->shown) ? revert_linked(revert, log) : revert_name(revert, log);
}

int view_revert_file(struct replica_view *view, struct replica_path path, struct replica_kv_batch *log)
{
    struct revert revert;
    assert(!replica_view_shared_is_tentative(view));

    int rv = open_revert(view, path, &revert);
    if (rv == 0) {
        rv = revert_records(&revert, log);
        view_undo_end(view);
    }

    close_revert(&revert);
    return rv;
}
