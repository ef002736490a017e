/* Two names change places: each gets what the other showed, at one moment.
 *
 * A directory takes along what is in it: a small one name by name (view_stage.c), and so does a large one if
 * the view cannot note another graft. Else it moves by grafts (view_graft.c), in one batch. Of two
 * directories, one goes by way of a third name that nobody has: each graft then moves what the view showed
 * right before it, and a commit that cannot hold all of them leaves out nothing. */
#include "view/view_unfinished.h"

#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define GRAFTS_MAX   4  /* of one exchange */
#define WAY_SIZE_MAX 33 /* of the third name */

struct side {
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    struct replica_version shown;
};

static bool is_directory(const struct side *side)
{
    return side->shown.entry.kind == REPLICA_KIND_DIRECTORY;
}

static int look_up_side(struct replica_view *view, struct replica_path path, struct side *side,
                        struct replica_kv_batch *log)
{
    int rv = view_write_refuse_alias(view, side->full);
    if (rv == 0)
        rv = replica_view_lookup(view, path, &side->shown);
    return rv != 0 ? rv : view_write_check_parent(view, side->full, log);
}

/* What is shown at `from` becomes what is written at `to`: a name of an object stays one. */
static int give(struct replica_view *view, const struct side *from, const struct side *to,
                struct replica_kv_batch *log)
{
    const struct replica_target_name name = view_name_of(to->full);
    return view_record_arrive(view, &name, from->full, &from->shown, log);
}

/* A name in the volume's root that nobody has. */
static int find_way(struct replica_view *view, struct side *ret_way)
{
    int rv = 0;
    for (uint64_t number = view->generations.newest; rv == 0; number++) {
        const int n =
            snprintf(ret_way->text, WAY_SIZE_MAX + 1, ".remora-exchange-%llx", (unsigned long long)number);
        ret_way->full = (struct replica_path){ret_way->text, (size_t)n};
        rv = view_lookup_nofollow(view, ret_way->full, &ret_way->shown);
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* What is in the directories. */
static int exchange_trees(struct replica_view *view, const struct side *a, const struct side *b,
                          struct replica_kv_batch *log)
{
    struct side way;
    int rv;
    assert(view_graft_record_has_place(view, GRAFTS_MAX)); /* all of them or none */
    replica_version_init(&way.shown);
    rv = find_way(view, &way);
    if (rv == 0)
        rv = give(view, a, &way, log);
    if (rv == 0)
        rv = view_graft_record_add(view, a->full, way.full, log);
    if (rv == 0)
        rv = view_graft_record_add(view, b->full, a->full, log);
    if (rv == 0)
        rv = view_graft_record_add(view, way.full, b->full, log);
    if (rv == 0)
        rv = view_graft_record_remove(view, way.full, log);
    if (rv == 0)
        rv = view_write_remove_name(view, way.full, &a->shown.entry, false, log);
    replica_version_close(&way.shown);
    return rv;
}

/* What is in a directory goes to where there was none, before that is removed here. */
static int move_tree(struct replica_view *view, const struct side *from, const struct side *to,
                     struct replica_kv_batch *log)
{
    int rv = view_graft_record_add(view, from->full, to->full, log);
    return rv != 0 ? rv : view_graft_record_remove(view, from->full, log);
}

/* In one batch. */
static int exchange_whole(struct replica_view *view, const struct side *a, const struct side *b,
                          struct replica_kv_batch *log)
{
    int rv = is_directory(b) ? exchange_trees(view, a, b, log) : 0;
    if (rv == 0)
        rv = give(view, a, b, log);
    if (rv == 0 && is_directory(a) && !is_directory(b))
        rv = move_tree(view, a, b, log);
    return rv != 0 ? rv : give(view, b, a, log);
}

/* The first file would overwrite the mark of the second, unless that is in an earlier generation. */
static int exchange_files(struct replica_view *view, const struct side *a, const struct side *b,
                          struct replica_kv_batch *log)
{
    const struct replica_target_name name = view_name_of(b->full);
    bool is_unfinished;

    const int rv = view_unfinished_is_at(view, &name, &is_unfinished);
    if (rv != 0)
        return rv;

    if (is_unfinished) {
        view_generation_begin(view, 1);
        view_save(view, log);
    }
    return exchange_whole(view, a, b, log);
}

static int exchange(struct replica_view *view, const struct side *a, const struct side *b, size_t max,
                    struct replica_kv_batch *log)
{
    bool whole, has_unfinished = false;
    int rv;
    assert(view->generations.stage == 0);
    if (is_directory(b) && !is_directory(a))
        return exchange(view, b, a, max, log);
    if (!is_directory(a))
        return exchange_files(view, a, b, log);
    rv = view_stage_is_too_large(view, a->full, max, &whole);
    if (rv == 0 && !whole && is_directory(b))
        rv = view_stage_is_too_large(view, b->full, max, &whole);
    if (rv == 0 && whole)
        rv =
            view_graft_fits(view, a->full, b->full.size > WAY_SIZE_MAX ? b->full.size : WAY_SIZE_MAX, &whole);
    if (rv == 0 && whole && is_directory(b))
        rv = view_graft_fits(view, b->full, a->full.size, &whole);
    if (rv == 0 && whole)
        rv = view_unfinished_is_below(view, a->full, &has_unfinished);
    if (rv == 0 && whole && !has_unfinished)
        rv = view_unfinished_is_below(view, b->full, &has_unfinished);
    if (rv != 0)
        return rv;
    return whole && !has_unfinished && view_graft_record_has_place(view, GRAFTS_MAX)
               ? exchange_whole(view, a, b, log)
               : view_stage_begin(view, a->full, b->full, &a->shown, &b->shown, log);
}

int replica_view_exchange(struct replica_view *view, struct replica_path a, struct replica_path b, size_t max,
                          struct replica_kv_batch *log)
{
    struct side first, second;
    int rv = view_write_check(view);
    if (rv == 0 && (a.size == 0 || b.size == 0 || replica_path_is_below(a, b) || replica_path_is_below(b, a)))
        rv = REPLICA_E_INVALID;
    if (rv == 0)
        rv = view_full_path(view, a, first.text, &first.full);
    if (rv == 0)
        rv = view_full_path(view, b, second.text, &second.full);
    if (rv != 0)
        return rv;
    if (view->generations.stage != 0)
        return view_previous_end_move(
            view, view_stage_go_on(view, first.full, second.full, true, max > 0 ? max : VIEW_LOOKS_MAX, log),
            log);
    replica_version_init(&first.shown);
    replica_version_init(&second.shown);
    rv = look_up_side(view, a, &first, log);
    if (rv == 0)
        rv = look_up_side(view, b, &second, log);
    const bool differ = a.size != b.size || memcmp(a.text, b.text, a.size) != 0;
    if (rv == 0 && differ && first.shown.entry.kind == REPLICA_KIND_DIRECTORY)
        rv = view_shared_note_replaced(view, first.full);
    if (rv == 0 && differ && second.shown.entry.kind == REPLICA_KIND_DIRECTORY)
        rv = view_shared_note_replaced(view, second.full);
    if (rv == 0 && differ)
        rv = exchange(view, &first, &second, max, log);
    replica_version_close(&first.shown);
    replica_version_close(&second.shown);
    return view_previous_end_move(view, rv, log);
}
