/* Counting a view's *pending* changes, which the replica has not applied, means reading all of them. A view therefore keeps
 * upper bounds, and counts only if a bound reaches the limit. It then keeps that *tally* up to date with each edit. An edit is
 * refused only by a tally of the applied state as it is now. */
#include "view/view.h"

#include "replica/bookkeeping.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/table.h"

#include <string.h>

#define WHOLE_VOLUME 0 /* as a scope; any other scope is the hash of a directory */

struct counting {
    struct view_limit *limit;
    const struct replica_volume *volume;
    uint64_t seq;  /* that is applied */
    bool is_exact; /* Otherwise the result is an upper bound. */
};

void replica_view_limit_attach(struct replica_views *views, replica_view_limit_fn find, void *context)
{
    views->find_limits = find;
    views->limits_context = context;
}

static uint64_t scope_of(struct replica_path dir)
{
    return replica_table_hash(0, dir.text, dir.size) | (uint64_t)1 << 63;
}

static uint32_t *bound_of(struct view_limit *limit, uint64_t scope)
{
    return &limit->added[scope == WHOLE_VOLUME ? VIEW_LIMIT_BOUNDS : scope % VIEW_LIMIT_BOUNDS];
}

/* Bookkeeping */

void view_limit_forget(struct replica_view *view)
{
    memset(view->limit.tallies, 0, sizeof view->limit.tallies);
    view->limit.changes++;
}

static void note_in(struct view_limit *limit, uint64_t scope, int change, bool is_shown)
{
    uint32_t *bound = bound_of(limit, scope);
    *bound += change > 0 && *bound < UINT32_MAX;
    for (size_t i = 0; i < VIEW_LIMIT_TALLIES && is_shown; i++)
        if (limit->tallies[i].is_valid && limit->tallies[i].scope == scope)
            limit->tallies[i].n += change;
}

void view_limit_note(struct replica_view *view, struct replica_path full, int change, bool is_shown)
{
    struct replica_path dir, name;
    view->limit.changes++;
    if (change == 0)
        return;
    replica_path_split(full, &dir, &name);
    note_in(&view->limit, WHOLE_VOLUME, change, is_shown);
    if (full.size > 0)
        note_in(&view->limit, scope_of(dir), change, is_shown);
}

/* Finds the first pending generation. If all own commits are applied, no bound needs to exceed the uncommitted records. */
static void follow_commits(struct replica_view *view, const struct replica_vector *applied)
{
    struct view_limit *limit = &view->limit;
    const bool is_committing = view->info.commit != REPLICA_COMMIT_NONE;
    const uint64_t uncommitted = is_committing ? view->frozen.low : view->generations.dirty_low;
    const uint32_t records =
        (uint32_t)replica_min(view->info.dirty + (is_committing ? view->info.committing : 0), UINT32_MAX);
    uint64_t pending = uncommitted;
    for (size_t i = view->own_n; i > 0 && !replica_vector_covers_dot(applied, &view->own[i - 1].dot); i--)
        pending = view->own[i - 1].low;
    if (pending == limit->pending)
        return;
    for (size_t i = 0; i <= VIEW_LIMIT_BOUNDS; i++)
        if (limit->pending == 0 /* after a restart */ ||
            (pending == uncommitted && limit->added[i] > records))
            limit->added[i] = records;
    limit->pending = pending;
    view_limit_forget(view);
}

uint64_t view_limit_first_pending(struct replica_view *view, const struct replica_volume *volume)
{
    follow_commits(view, &replica_volume_state(volume)->applied);
    return view->limit.pending;
}

/* Counting */

/* Whether a name exists beneath the pending records. graft: pending, and over the name's directory; or NULL. */
static int exists_beneath(const struct counting *counting, struct replica_view *view,
                          struct view_graft *graft, const struct replica_target_name *name, bool *ret_exists)
{
    struct replica_version version = {0};
    struct view_record record = {0};
    const int rv = graft != NULL
                       ? view_graft_get(view, graft, name->path, &record)
                       : replica_map_get(replica_volume_map(counting->volume), name, counting->seq, &version);
    *ret_exists = rv == 0 && !record.tombstone && !version.tombstone;
    view_record_close(&record);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* To *n, the number of names beneath, adds those that the pending records with that prefix create, less those that they
 * remove. */
static int count_records(const struct counting *counting, struct replica_view *view, struct view_graft *graft,
                         const struct map_key *prefix, int64_t *n)
{
    const uint64_t low = graft != NULL ? graft->generation : counting->limit->pending;
    const size_t start = 1 + REPLICA_ID_SIZE; /* of the target-key */
    const bool is_empty = *n == 0;
    char text[REPLICA_PATH_MAX + 1];
    struct view_record record = {0};
    struct map_key last = {.size = 0};
    struct replica_scan scan = MAP_SCAN(view->views->log, *prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan)) {
        const uint64_t generation = ~map_key_number(&scan);
        const size_t size = scan.key_n - start - MAP_VERSION_SIZE;
        struct replica_target_name name;
        bool exists = false;
        if (generation < low || generation > view->generations.newest ||
            generation == view->generations.stage ||
            (size == last.size && memcmp(last.bytes, scan.key + start, size) == 0))
            continue;
        scan.rv = map_key_parse_target(scan.key + start, size, text, &name);
        if (scan.rv == 0)
            scan.rv = view_record_decode(scan.value, scan.value_n, &record);
        if (scan.rv == 0 && !is_empty)
            scan.rv = exists_beneath(counting, view, graft, &name, &exists);
        if (scan.rv != 0)
            break;
        last.size = 0;
        map_key_append(&last, scan.key + start, size);
        if (name.path.size > 0 || prefix->size == start + 1) /* The root is in no directory. */
            *n += !record.tombstone - exists;
    }
    view_record_close(&record);
    return replica_scan_end(&scan);
}

/* Most edits follow one in the same directory, so the last answer is kept. dir: NULL for the whole volume. */
static int count_applied(const struct counting *counting, const struct replica_path *dir, int64_t *ret_n)
{
    struct view_tally *known = &counting->limit->applied;
    const uint64_t scope = dir == NULL ? WHOLE_VOLUME : scope_of(*dir);
    if (!known->is_valid || known->scope != scope || known->seq != counting->seq) {
        uint64_t n = dir == NULL ? replica_bookkeeping_inodes_without(counting->volume) : 0;
        const int rv =
            dir == NULL ? 0
                        : replica_map_children(replica_volume_map(counting->volume), *dir, counting->seq, &n);
        if (rv != 0)
            return rv;
        *known = (struct view_tally){.is_valid = true, .scope = scope, .seq = counting->seq, .n = (int64_t)n};
    }
    *ret_n = known->n;
    return 0;
}

static int count_names(const struct counting *counting, struct replica_view *view,
                       const struct replica_path *dir, int64_t *ret_n);

/* What a graft has put into a directory. */
static int count_grafted(const struct counting *counting, struct replica_view *view, struct view_graft *graft,
                         struct replica_path dir, int64_t *ret_n)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path origin;
    struct replica_view *past;
    *ret_n = 0;
    if (!view_graft_moves(graft) || view_graft_origin(graft, dir, text, &origin) != 0)
        return 0;
    const int rv = view_graft_past(view, graft, &past);
    return rv != 0 ? rv : count_names(counting, past, &origin, ret_n);
}

/* dir: NULL for the whole volume. */
static int count_names(const struct counting *counting, struct replica_view *view,
                       const struct replica_path *dir, int64_t *ret_n)
{
    struct view_graft *graft = dir == NULL ? NULL : view_graft_over(view, *dir);
    struct map_key prefix;
    if (graft != NULL && graft->generation < counting->limit->pending)
        graft = NULL;
    const int rv = graft != NULL ? count_grafted(counting, view, graft, *dir, ret_n)
                                 : count_applied(counting, dir, ret_n);
    if (rv != 0)
        return rv;
    if (!counting->is_exact) {
        *ret_n += *bound_of(counting->limit, dir == NULL ? WHOLE_VOLUME : scope_of(*dir));
        return 0;
    }
    map_key_start(&prefix, 'x', &view->info.options.id);
    if (dir == NULL)
        map_key_append(&prefix, "\x01", 1);
    else
        map_key_append_path(&prefix, *dir, (struct replica_path){"", 0});
    return count_records(counting, view, graft, &prefix, ret_n);
}

/* Checking */

/* The tally of a scope, or else the one that is cheapest to count again. */
static struct view_tally *find_tally(struct view_limit *limit, uint64_t scope)
{
    struct view_tally *smallest = limit->tallies;
    for (struct view_tally *tally = limit->tallies; tally < limit->tallies + VIEW_LIMIT_TALLIES; tally++) {
        if (tally->is_valid && tally->scope == scope)
            return tally;
        if (tally->n < smallest->n)
            smallest = tally;
    }
    return smallest;
}

static int check_scope(struct counting counting, struct replica_view *view, const struct replica_path *dir,
                       uint64_t max)
{
    const uint64_t scope = dir == NULL ? WHOLE_VOLUME : scope_of(*dir);
    struct view_tally *tally = find_tally(counting.limit, scope);
    int64_t n;
    int rv = count_names(&counting, view, dir, &n);
    if (rv != 0 || n < (int64_t)max)
        return rv;
    if (!tally->is_valid || tally->scope != scope ||
        (tally->n >= (int64_t)max && tally->seq != counting.seq)) {
        counting.is_exact = true;
        rv = count_names(&counting, view, dir, &n);
        if (rv != 0)
            return rv;
        *tally = (struct view_tally){.is_valid = true, .scope = scope, .seq = counting.seq, .n = n};
    }
    return tally->n < (int64_t)max ? 0 : REPLICA_E_LIMIT;
}

int view_limit_check(struct replica_view *view, struct replica_path full, bool is_new_inode)
{
    const struct replica_views *views = view->views;
    struct replica_limits limits;
    struct replica_path dir, name;
    const struct replica_volume *volume =
        views->find_limits == NULL || view->limit.is_waived
            ? NULL
            : views->find_limits(views->limits_context, &view->info.options.volume, &limits);
    if (volume == NULL || replica_volume_state(volume)->map_lost)
        return 0;
    const struct counting counting = {&view->limit, volume, replica_volume_state(volume)->applied_seq, false};
    follow_commits(view, &replica_volume_state(volume)->applied);
    if (!replica_limit_may_exceed(&limits, volume, (uint64_t)*bound_of(&view->limit, WHOLE_VOLUME) + 1))
        return 0;
    replica_path_split(full, &dir, &name);
    const int rv = limits.children_max > 0 ? check_scope(counting, view, &dir, limits.children_max) : 0;
    /* Only the commit finds out how many inodes a graft removes. */
    if (rv != 0 || !is_new_inode || limits.inodes_max == 0 ||
        view_graft_first(view, view->limit.pending, UINT64_MAX, NULL) != NULL)
        return rv;
    return check_scope(counting, view, NULL, limits.inodes_max);
}
