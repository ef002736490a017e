/* Keeps the finished but uncommitted version of a file beneath the records of its next save (replica/view_unfinished.h).
 *
 * A generation has one record for each target, so the finished version has to lie in an earlier generation than the save. */
#include "view/view_unfinished.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "view/view_trace.h"

#include <assert.h>

/* Between two commits. After each, a file that is opened again needs another draft on top of its last one. */
#define FINISHED_GENERATIONS_MAX 64

/* In a shared view, each close commits its file. Without a timer, the kept versions would only fill the disk. */
bool replica_view_unfinished_keeps_finished(const struct replica_view *view)
{
    return (view->info.options.flags & (REPLICA_VIEW_AUTO | REPLICA_VIEW_SHARED)) == REPLICA_VIEW_AUTO;
}

void view_unfinished_begin_generation(struct replica_view *view, struct replica_kv_batch *log)
{
    if (view->finished_generations >= FINISHED_GENERATIONS_MAX)
        return;

    view->finished_generations++;
    view_generation_begin(view, 1);
    view_save(view, log);
}

/* Whether the older record is only an earlier version of the newer one: both are files, or links of one object. */
static bool is_superseded_by(const struct view_record *older, const struct view_record *newer)
{
    if (older->tombstone || newer->base_generation == older->generation)
        return false;
    if (newer->entry.kind == REPLICA_KIND_LINK)
        return view_record_is_link_of(older, &newer->entry.object);
    return older->entry.kind == REPLICA_KIND_FILE;
}

/* Puts the record in the place of the version that was kept for the previous rewrite. Errors: NOTFOUND (there
 * is none, or something else depends on the order of the generations). */
static int replace_kept(struct replica_view *view, const struct replica_target_name *name,
                        struct view_record *newest, struct replica_kv_batch *log)
{
    struct view_record kept = {0};
    struct map_key key;
    assert(newest->generation == view->generations.newest);

    if (view->grafts_n > 0 || view->generations.stage != 0 || replica_view_leftover_exists(view))
        return REPLICA_E_NOTFOUND;

    view_record_key(view, name, &key);
    int rv = view_record_newest(view, &key, view->generations.dirty_low - 1, newest->generation - 1, &kept);
    if (rv == 0 && !is_superseded_by(&kept, newest))
        rv = REPLICA_E_NOTFOUND;

    if (rv == 0) {
        view_index(view, &key, kept.generation, &kept.entry, false, log);
        view_record_delete(view, name, newest, log);
        view->info.dirty -= view->info.dirty > 1; /* The number may be an estimate. */
        newest->generation = kept.generation;
        newest->trace.since = view_trace_earlier(newest->trace.since, kept.trace.since);
        rv = view_record_write(view, name, newest, log);
    }

    view_record_close(&kept);
    return rv;
}

/* Afterwards, a new record for the target overwrites no file and no link. */
static int move_below(struct replica_view *view, const struct replica_target_name *name,
                      struct replica_kv_batch *log)
{
    struct view_record record = {0};

    int rv = view_record_find(view, name, &record);
    const bool is_in_the_way =
        rv == 0 && record.generation == view->generations.newest && !record.derived && !record.tombstone &&
        (record.entry.kind == REPLICA_KIND_FILE || record.entry.kind == REPLICA_KIND_LINK);
    if (is_in_the_way) {
        rv = replace_kept(view, name, &record, log);
        if (rv == REPLICA_E_NOTFOUND)
            view_unfinished_begin_generation(view, log);
    }

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The record of a name says when the file was last saved through it. The new save would give it a later time than the
 * finished data has. */
static int move_names_below(struct replica_view *view, const struct replica_id *object,
                            struct replica_kv_batch *log)
{
    struct replica_path_set names = {0};

    int rv = view_links_list_newest(view, object, &names);
    for (size_t i = 0; i < names.n && rv == 0; i++) {
        const struct replica_target_name name = view_name_of(replica_path_set_at(&names, i));
        rv = move_below(view, &name, log);
    }

    replica_path_set_close(&names);
    if (rv != REPLICA_E_LIMIT)
        return rv;

    /* The names are too many to list, so they all stay behind. */
    view_unfinished_begin_generation(view, log);
    return 0;
}

int replica_view_unfinished_keep_finished(struct replica_view *view, struct replica_path path,
                                          struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    bool has_begun = false;

    if (!replica_view_unfinished_keeps_finished(view) || REPLICA_MUTANT(UNFINISHED_DESTROYS_FINISHED))
        return 0;

    int rv = view_unfinished_find_target(view, path, text, &name);
    if (rv == 0)
        rv = view_unfinished_is_at(view, &name, &has_begun);
    if (rv != 0 || has_begun)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;

    rv = move_below(view, &name, log);
    if (rv == 0 && name.target == REPLICA_TARGET_OBJECT)
        rv = move_names_below(view, &name.object, log);
    return rv;
}
