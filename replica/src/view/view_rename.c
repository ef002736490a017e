/* Renaming. A non-directory moves at once; so does a large directory, by one record (view_graft.c). A small
 * one moves name by name (view_stage.c), and so does one in which a path may become too long, or that has an
 * unfinished file: a commit could not leave that file out of a graft. */
#include "view/view_unfinished.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

/* Between two commits. After each, a file that is opened again needs another draft on top of its last one. */
#define NEW_FILE_GENERATIONS_MAX 16

struct replica_entry view_rename_entry(const struct replica_version *shown)
{
    if (replica_id_is_zero(&shown->object))
        return shown->entry;
    return (struct replica_entry){.kind = REPLICA_KIND_LINK, .object = shown->object};
}

bool view_rename_is_kept(const struct replica_version *shown)
{
    return shown->is_kept || !replica_stamp_is_zero(&shown->stamp);
}

/* A rename's tombstone would overwrite the record of an uncommitted edit. That record has to stay beneath it, so that the file is
 * recognized if it comes back (view_return.c). */
static int keep_edit(struct replica_view *view, struct replica_path from, struct replica_kv_batch *log)
{
    const struct replica_target_name name = view_name_of(from);
    struct view_record record = {0};

    /* A shared view is not reconciled. */
    if (view->info.options.flags & REPLICA_VIEW_SHARED)
        return 0;

    const int rv = view_record_find(view, &name, &record);
    const bool is_edited = rv == 0 && record.generation == view->generations.newest &&
                           entry_intent_continues(&record.trace.intent);

    /* Downloads append to a new file and rename it, thousands of times. A new file that returns beyond the limit counts as saved. */
    const bool is_new = record.base_generation == 0 && replica_stamp_is_zero(&record.base);
    const bool has_room = view->generations.newest - view->generations.dirty_low < NEW_FILE_GENERATIONS_MAX;
    if (is_edited && (!is_new || has_room)) {
        view_generation_begin(view, 1);
        view_save(view, log);
    }

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int move_file(struct replica_view *view, struct replica_path from, struct replica_path to,
                     const struct replica_version *shown, const struct replica_version *replaced,
                     struct replica_kv_batch *log)
{
    struct replica_target_name target = view_name_of(to);
    struct replica_entry entry = view_rename_entry(shown);
    int rv;
    if (!replica_id_is_zero(&shown->object) && replica_id_equal(&shown->object, &replaced->object))
        return 0; /* rename(2): two names of one file stay as they are */
    rv = keep_edit(view, from, log);
    if (rv == 0)
        rv = view_write_end_object(view, replaced, log);
    if (rv == 0)
        rv = view_record_arrive(view, &target, from, shown, log);
    if (rv == 0)
        rv = view_write_remove_name(view, from, &entry, view_rename_is_kept(shown), log);
    return rv;
}

/* The verb */

static bool are_siblings(struct replica_path a, struct replica_path b)
{
    struct replica_path a_parent, b_parent, name;
    replica_path_split(a, &a_parent, &name);
    replica_path_split(b, &b_parent, &name);
    return replica_bytes_compare(a_parent.text, a_parent.size, b_parent.text, b_parent.size) == 0;
}

static int check_target(struct replica_view *view, struct replica_path to, struct replica_path from_full,
                        struct replica_path to_full, bool directory, struct replica_version *target)
{
    bool empty = true;
    int rv = replica_view_lookup(view, to, target);
    if (rv == REPLICA_E_NOTFOUND) {
        replica_version_close(target);
        return are_siblings(from_full, to_full) ? 0 : view_limit_check(view, to_full, false);
    }
    if (rv != 0)
        return rv;
    if (target->entry.kind != REPLICA_KIND_DIRECTORY)
        return directory ? REPLICA_E_NOTDIR : 0;
    if (!directory)
        return REPLICA_E_ISDIR;
    rv = view_list_is_empty(view, to_full, &empty);
    return rv != 0 ? rv : empty ? view_shared_note_replaced(view, to_full) : REPLICA_E_NOTEMPTY;
}

/* By one record, whatever is in it. */
static int move_whole(struct replica_view *view, struct replica_path from, struct replica_path to,
                      const struct replica_version *source, struct replica_kv_batch *log)
{
    struct replica_target_name target = view_name_of(to);
    int rv = view_record_arrive(view, &target, from, source, log);
    assert(view_graft_record_has_place(view, 2)); /* both or none */
    if (rv == 0)
        rv = view_graft_record_add(view, from, to, log);
    if (rv == 0)
        rv = view_graft_record_remove(view, from, log);
    return rv != 0 ? rv : view_write_remove_name(view, from, &source->entry, false, log);
}

static int move_directory(struct replica_view *view, struct replica_path from, struct replica_path to,
                          const struct replica_version *source, size_t max, struct replica_kv_batch *log)
{
    bool whole, has_unfinished = false;
    int rv = view_stage_is_too_large(view, from, max, &whole);
    if (rv == 0 && whole)
        rv = view_graft_fits(view, from, to.size, &whole);
    if (rv == 0 && whole)
        rv = view_unfinished_is_below(view, from, &has_unfinished);
    if (rv != 0)
        return rv;
    return whole && !has_unfinished && view_graft_record_has_place(view, 2)
               ? move_whole(view, from, to, source, log)
               : view_stage_begin(view, from, to, source, NULL, log);
}

static int move(struct replica_view *view, struct replica_path to, struct replica_path from_full,
                struct replica_path to_full, const struct replica_version *source, size_t max,
                struct replica_kv_batch *log)
{
    bool directory = source->entry.kind == REPLICA_KIND_DIRECTORY;
    struct replica_version target;
    int rv = view_write_check_parent(view, from_full, log);
    replica_version_init(&target);
    if (rv == 0)
        rv = view_write_check_parent(view, to_full, log);
    if (rv == 0)
        rv = check_target(view, to, from_full, to_full, directory, &target);
    if (rv == 0)
        rv = directory ? move_directory(view, from_full, to_full, source, max, log)
                       : move_file(view, from_full, to_full, source, &target, log);
    replica_version_close(&target);
    return rv;
}

static int start_rename(struct replica_view *view, struct replica_path from, struct replica_path to,
                        struct replica_path from_full, struct replica_path to_full, size_t max,
                        struct replica_kv_batch *log)
{
    bool onto_itself = from.size == to.size && memcmp(from.text, to.text, from.size) == 0;
    struct replica_version source;
    int rv = view_write_refuse_alias(view, to_full);
    assert(view->generations.stage == 0); /* or another move is under way */
    if (rv != 0)
        return rv;
    replica_version_init(&source);
    rv = replica_view_lookup(view, from, &source);
    if (rv == 0 && !onto_itself)
        rv = move(view, to, from_full, to_full, &source, max, log);
    replica_version_close(&source);
    return rv;
}

int replica_view_rename(struct replica_view *view, struct replica_path from, struct replica_path to,
                        size_t max, struct replica_kv_batch *log)
{
    char from_text[REPLICA_PATH_MAX + 1], to_text[REPLICA_PATH_MAX + 1];
    struct replica_path from_full, to_full;
    const size_t piece = max > 0 ? max : VIEW_LOOKS_MAX;
    int rv = view_write_check(view);
    if (rv == 0 && (from.size == 0 || to.size == 0 || replica_path_is_below(to, from)))
        rv = REPLICA_E_INVALID;
    if (rv == 0)
        rv = view_full_path(view, from, from_text, &from_full);
    if (rv == 0)
        rv = view_write_full_path(view, to, to_text, &to_full);
    if (rv != 0)
        return rv;
    if (view->generations.stage != 0)
        rv = view_stage_go_on(view, from_full, to_full, false, piece, log);
    else
        rv = start_rename(view, from, to, from_full, to_full, max, log);
    return view_previous_end_move(view, rv, log);
}
