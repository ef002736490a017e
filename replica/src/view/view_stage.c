/* Directories that move name by name, with all that is below them, in pieces, into the stage: a generation
 * above the one that is read, so that nothing of it is seen until all is there and one record makes it the
 * newest. Until then the view is as it was: an error, a caller that goes, a write in between or a restart
 * leave it so, and what is staged is forgotten, in pieces as well. After a reload, or a second commit, in
 * between it is staged anew.
 *
 *   none ──begin──▸ walking ──all is staged──▸ none, and all of it is shown
 *                      └── an error, or another call than the one that goes on ──▸ clearing ──▸ none, as it was
 *
 * view->generations.stage is not 0 from the beginning to the end, and view->move is there while it is walking, or an
 * error is still to be told.
 *
 * Two that change places are walked through one after the other. Each name is staged once: if both have it,
 * the walk through the other one says what becomes of it. */
#include "view/view.h"

#include "replica/error.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define MOVE_READS_MAX 2000 /* of one call: a few milliseconds */
#define MOVE_CALLS_MAX 64   /* to move a directory name by name; a larger one moves whole */
#define MOVE_QUICK_MAX 2000 /* entries that move name by name in about 50 ms */

int view_stage_is_too_large(struct replica_view *view, struct replica_path dir, size_t max, bool *ret_whole)
{
    size_t entries_max = MOVE_CALLS_MAX * max;

    *ret_whole = max == 0;
    if (*ret_whole)
        return 0;

    /* Only a reload frees the places of grafts, so half of them are left to the directories that need them most. */
    if (view_graft_record_has_place(view, VIEW_GRAFTS_MAX / 2))
        entries_max = replica_min(entries_max, MOVE_QUICK_MAX);
    return view_graft_holds_more(view, dir, entries_max, ret_whole);
}

/* Forgets what lies in the stage, in pieces: AGAIN. */
static int clear_stage(struct replica_view *view, size_t max, struct replica_kv_batch *log)
{
    struct map_key at;
    bool left;
    int rv;
    view_index_generation_key(view, view->generations.stage, &at);
    rv = view_index_forget_records(view, &at, view->generations.stage, max, log, &left);
    if (rv != 0 || left)
        return rv != 0 ? rv : REPLICA_E_AGAIN;
    view_generation_end_stage(view);
    view_save(view, log);
    return 0;
}

static void end_move(struct replica_view *view)
{
    free(view->move);
    view->move = NULL;
}

static int stage_shown(struct replica_view *view, struct replica_path from, struct replica_path to,
                       const struct replica_version *shown, struct replica_kv_batch *log)
{
    const struct replica_target_name name = view_name_of(to);
    return view_record_stage_arrival(view, &name, from, shown, log);
}

int view_stage_begin(struct replica_view *view, struct replica_path from, struct replica_path to,
                     const struct replica_version *source, const struct replica_version *other,
                     struct replica_kv_batch *log)
{
    const struct replica_target_name from_name = view_name_of(from);
    struct view_move *move = calloc(1, sizeof *move);
    int rv;
    assert(view->generations.stage == 0);
    assert(view->move == NULL);
    assert(!replica_path_is_below(to, from)); /* or the walk would find what it has staged */
    if (move == NULL)
        return REPLICA_E_NOMEM;
    memcpy(move->from, from.text, from.size);
    memcpy(move->to, to.text, to.size);
    memcpy(move->at, from.text, from.size);
    move->from_n = move->at_n = from.size;
    move->to_n = to.size;
    move->newest_draft = view->views->newest_draft;
    move->exchanges = other != NULL;
    move->returns = other != NULL && other->entry.kind == REPLICA_KIND_DIRECTORY;
    move->passed = view->info.commit != REPLICA_COMMIT_NONE;
    view->move = move;
    view_generation_begin_stage(view);
    view_save(view, log); /* so that a restart knows what to forget */
    rv = stage_shown(view, from, to, source, log);
    if (rv == 0)
        rv = other != NULL ? stage_shown(view, to, from, other, log)
                           : view_record_stage(view, &from_name, true, &source->entry, false, log);
    move->error = rv;
    return REPLICA_E_AGAIN;
}

/* One record makes all of it the newest. */
static int show_stage(struct replica_view *view, struct replica_kv_batch *log)
{
    struct view_move *move = view->move;
    assert(move->error == 0);
    assert(!move->returns); /* both directories were walked through */
    view_generation_show_stage(view);
    view->info.dirty += move->records;
    view_generation_set_last(view, VIEW_EDITED, view->generations.newest);
    view_lookup_forget_all(view);
    free(view->scan);
    view->scan = NULL;
    end_move(view);
    view_save(view, log);
    return log->failed ? REPLICA_E_NOMEM : 0;
}

/* The walk */

struct walk {
    struct replica_view *view;
    struct replica_kv_batch *log;
    size_t max, moved; /* in this call */
    bool descends;
    char name[REPLICA_NAME_MAX + 1];
    size_t name_n;
};

/* The name in the directory that it moves to. */
static int target_of(const struct view_move *move, struct replica_path name, char *text,
                     struct replica_path *ret_target)
{
    char dir[2 * REPLICA_PATH_MAX];
    size_t rest = move->at_n - move->from_n;
    assert(move->at_n >= move->from_n); /* the walk never leaves the directory that moves */
    if (move->to_n + rest > REPLICA_PATH_MAX)
        return REPLICA_E_TOOBIG;
    memcpy(dir, move->to, move->to_n);
    memcpy(dir + move->to_n, move->at + move->from_n, rest);
    return replica_path_join((struct replica_path){dir, move->to_n + rest}, name, text, ret_target);
}

/* What becomes of a name whose file has got the name `to`. */
static int stage_left(struct walk *walk, struct replica_path from, struct replica_path to,
                      const struct replica_version *version)
{
    const struct replica_target_name name = view_name_of(from);
    const struct replica_entry entry = view_rename_entry(version);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version other;
    struct replica_path base;
    int rv = REPLICA_E_NOTFOUND;
    if (walk->view->move->exchanges) {
        replica_version_init(&other);
        rv = view_lookup_nofollow(walk->view, to, &other);
        replica_version_close(&other);
        if (rv != REPLICA_E_NOTFOUND && rv != REPLICA_E_NOTDIR)
            return rv;
        rv = REPLICA_E_NOTFOUND;
    }
    if (version->entry.kind != REPLICA_KIND_DIRECTORY)
        rv = view_lookup_alias_target(walk->view, from, text, &base);
    if (rv != REPLICA_E_NOTFOUND)
        return rv; /* the name that an alias stands for has gone as a directory, right before */
    return view_record_stage(walk->view, &name, true, &entry, view_rename_is_kept(version), walk->log);
}

static int stage_entry(void *context, struct replica_path key, struct replica_path name,
                       const struct replica_version *version)
{
    struct walk *walk = context;
    const struct view_move *move = walk->view->move;
    char from_text[REPLICA_PATH_MAX + 1], to_text[REPLICA_PATH_MAX + 1];
    struct replica_path from, to;
    int rv = replica_path_join((struct replica_path){move->at, move->at_n}, name, from_text, &from);
    (void)key;
    if (rv == 0)
        rv = target_of(move, name, to_text, &to);
    if (rv == 0)
        rv = stage_shown(walk->view, from, to, version, walk->log);
    if (rv == 0)
        rv = stage_left(walk, from, to, version);
    walk->moved++;
    if (rv != 0 || version->entry.kind != REPLICA_KIND_DIRECTORY)
        return rv;
    walk->descends = true;
    memcpy(walk->name, name.text, name.size);
    walk->name_n = name.size;
    return 1;
}

static void descend(struct view_move *move, const struct walk *walk)
{
    assert(move->at_n + 1 + walk->name_n <= REPLICA_PATH_MAX);
    move->at[move->at_n++] = '/';
    memcpy(move->at + move->at_n, walk->name, walk->name_n);
    move->at_n += walk->name_n;
    memset(&move->place, 0, sizeof move->place);
}

/* Up to the parent, behind the name that was left; its alias may be next. */
static void ascend(struct view_move *move)
{
    struct replica_path parent, name;
    assert(move->at_n > move->from_n);
    replica_path_split((struct replica_path){move->at, move->at_n}, &parent, &name);
    memcpy(move->place.name, name.text, name.size);
    move->place.n = name.size;
    move->place.passed = false;
    move->at_n = parent.size;
}

/* About max entries; AGAIN until all are staged. */
static int walk_on(struct replica_view *view, size_t max, struct replica_kv_batch *log)
{
    struct view_move *move = view->move;
    struct walk walk = {.view = view, .log = log, .max = max};
    size_t reads = 0;
    while (walk.moved < max && reads < MOVE_READS_MAX) {
        bool more;
        int rv;
        walk.descends = false;
        rv = view_list_page(view, (struct replica_path){move->at, move->at_n}, &move->place, max - walk.moved,
                            max, &reads, &more, stage_entry, &walk);
        reads += 10; /* opening, and looking for the first */
        if (rv < 0)
            return rv;
        if (walk.descends)
            descend(move, &walk);
        else if (!more && move->at_n == move->from_n)
            return 0;
        else if (!more)
            ascend(move);
    }
    return REPLICA_E_AGAIN;
}

/* What is in the other directory comes back. */
static void turn(struct view_move *move)
{
    char from[REPLICA_PATH_MAX + 1];
    const size_t from_n = move->from_n;
    assert(move->returns); /* once */
    memcpy(from, move->from, from_n);
    memcpy(move->from, move->to, move->to_n);
    memcpy(move->at, move->to, move->to_n);
    move->from_n = move->at_n = move->to_n;
    memcpy(move->to, from, from_n);
    move->to_n = from_n;
    memset(&move->place, 0, sizeof move->place);
    move->returns = false;
}

static bool is_at(const char *text, size_t n, struct replica_path path)
{
    return n == path.size && memcmp(text, path.text, n) == 0;
}

/* Whether a call goes on with the move that is under way. */
static bool is_same(const struct view_move *move, struct replica_path from, struct replica_path to,
                    bool exchanges)
{
    if (move == NULL || move->stale || move->exchanges != exchanges)
        return false;
    return (is_at(move->from, move->from_n, from) && is_at(move->to, move->to_n, to)) ||
           (exchanges && is_at(move->from, move->from_n, to) && is_at(move->to, move->to_n, from));
}

int view_stage_go_on(struct replica_view *view, struct replica_path from, struct replica_path to,
                     bool exchanges, size_t max, struct replica_kv_batch *log)
{
    struct view_move *move = view->move;
    int rv;
    assert(view->generations.stage != 0);
    if (!is_same(move, from, to, exchanges)) { /* an earlier one that was given up */
        end_move(view);
        rv = clear_stage(view, max, log);
        return rv == 0 ? REPLICA_E_AGAIN : rv;
    }
    if (move->error == 0) {
        rv = walk_on(view, max, log);
        if (rv == 0 && !move->returns)
            return show_stage(view, log);
        if (rv == 0)
            turn(move);
        else if (rv != REPLICA_E_AGAIN)
            move->error = rv;
        return REPLICA_E_AGAIN;
    }
    rv = clear_stage(view, max, log);
    if (rv != 0)
        return rv;
    rv = move->error;
    end_move(view);
    return rv;
}
