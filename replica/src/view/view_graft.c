/* Directories that were moved, or removed, whole: one record says so, whatever is in them.
 *
 * A graft stands for the overlay records that would say the same name by name. One puts below `to` what the
 * view showed below `from` right before, another removes all that is below `from`; a move is both. Whoever
 * reads the overlay there finds *derived* records: they are looked up in the view as it was then. What was
 * written since lies above them. The directories themselves have records of their own.
 *
 * The view as it was reads overlay records and a snapshot that a reload has left behind: both are kept as
 * long as a graft needs them. A commit turns what a graft stands for into ops (view_ops.c), and once a
 * snapshot covers that commit the graft goes. */
#include "view/view.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static bool is_in(struct replica_path path, struct replica_path dir)
{
    return path.size >= dir.size && memcmp(path.text, dir.text, dir.size) == 0 &&
           (path.size == dir.size || path.text[dir.size] == '/');
}

/* Views of the past share the grafts of the present. */
static struct replica_view *present(struct replica_view *view)
{
    return view->now != NULL ? view->now : view;
}

char *view_graft_copy_path(struct replica_path path)
{
    char *copy = malloc(path.size + 1);
    if (copy == NULL)
        return NULL;
    memcpy(copy, path.text, path.size);
    copy[path.size] = '\0';
    return copy;
}

struct replica_path view_graft_root(const struct view_graft *graft)
{
    return graft->to.size > 0 ? graft->to : graft->from;
}

bool view_graft_moves(const struct view_graft *graft)
{
    return graft->to.size > 0;
}

static int compare_paths(struct replica_path a, struct replica_path b)
{
    return replica_bytes_compare(a.text, a.size, b.text, b.size);
}

static bool decides(const struct view_graft *graft, struct replica_path dir)
{
    const struct replica_path root = view_graft_root(graft);
    struct replica_path rest;
    if (!is_in(dir, root))
        return false;
    rest = (struct replica_path){dir.text + root.size, dir.size - root.size};
    return compare_paths(rest, graft->low) >= 0 &&
           (graft->high.size == 0 || compare_paths(rest, graft->high) < 0);
}

bool view_graft_reaches(const struct view_graft *graft, struct replica_path dir)
{
    const struct replica_path root = view_graft_root(graft);
    struct replica_path rest;
    if (!is_in(dir, root))
        return false;
    rest = (struct replica_path){dir.text + root.size, dir.size - root.size};
    if (graft->high.size > 0 && compare_paths(rest, graft->high) >= 0)
        return false;
    /* All that is below it begins with its path, too. */
    return compare_paths(rest, graft->low) >= 0 ||
           (graft->low.size > rest.size && memcmp(graft->low.text, rest.text, rest.size) == 0) ||
           rest.size == 0;
}

struct view_graft *view_graft_over(struct replica_view *view, struct replica_path dir)
{
    return view_graft_over_at(view, dir, view->generations.newest);
}

struct view_graft *view_graft_over_at(struct replica_view *view, struct replica_path dir, uint64_t high)
{
    const struct replica_view *now = present(view);
    for (size_t i = now->grafts_n; i > 0; i--) {
        struct view_graft *graft = now->grafts[i - 1];
        if (graft->generation > view->generations.floor && graft->generation <= high && decides(graft, dir))
            return graft;
    }
    return NULL;
}

struct view_graft *view_graft_first(struct replica_view *view, uint64_t low, uint64_t high,
                                    const struct replica_path *dir)
{
    for (size_t i = 0; i < view->grafts_n; i++) {
        struct view_graft *graft = view->grafts[i];
        if (graft->generation >= low && graft->generation <= high && (dir == NULL || decides(graft, *dir)))
            return graft;
    }
    return NULL;
}

/* The view as it was */

/* Whether there is any record that it would find. */
static int has_records(const struct replica_view *view, bool *ret_has)
{
    uint64_t first;
    int rv = view_index_next_generation(view, view->generations.floor + 1, &first);
    *ret_has = rv == 0 && first <= view->generations.newest;
    return rv;
}

int view_graft_set_past(struct replica_view *view, const struct view_graft *graft, uint64_t generation,
                        struct replica_view *ret_past)
{
    bool any;
    int rv;
    memset(ret_past, 0, sizeof *ret_past);
    ret_past->views = view->views;
    ret_past->now = present(view);
    ret_past->info.options = view->info.options;
    ret_past->info.options.snapshot = graft->snapshot;
    view_generation_set_past(ret_past, graft->floor, generation);
    rv = has_records(ret_past, &any);
    ret_past->info.dirty = rv == 0 && any;
    return rv;
}

int view_graft_past(struct replica_view *view, struct view_graft *graft, struct replica_view **ret_past)
{
    if (graft->past == NULL) {
        struct replica_view *past = malloc(sizeof *past);
        int rv =
            past == NULL ? REPLICA_E_NOMEM : view_graft_set_past(present(view), graft, graft->before, past);
        if (rv != 0) {
            free(past);
            return rv;
        }
        graft->past = past;
    }
    *ret_past = graft->past;
    return 0;
}

int view_graft_origin(const struct view_graft *graft, struct replica_path path,
                      char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_path)
{
    const size_t rest = path.size - graft->to.size;
    assert(view_graft_moves(graft));     /* what a removal took was nowhere else */
    assert(path.size >= graft->to.size); /* it lies in `to` */
    if (graft->from.size + rest > REPLICA_PATH_MAX)
        return REPLICA_E_TOOBIG;
    memcpy(ret_text, graft->from.text, graft->from.size);
    if (rest > 0)
        memcpy(ret_text + graft->from.size, path.text + graft->to.size, rest);
    *ret_path = (struct replica_path){ret_text, graft->from.size + rest};
    return 0;
}

/* Derived records */

static int find_origin(struct replica_view *view, struct view_graft *graft, struct replica_path path,
                       struct replica_version *version)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_view *past;
    struct replica_path origin;
    int rv = view_graft_origin(graft, path, text, &origin);
    if (rv == 0)
        rv = view_graft_past(view, graft, &past);
    return rv != 0 ? rv : view_lookup_nofollow(past, origin, version);
}

int view_graft_get(struct replica_view *view, struct view_graft *graft, struct replica_path path,
                   struct view_record *ret_record)
{
    struct replica_version version;
    int rv = REPLICA_E_NOTFOUND;
    view_record_close(ret_record);
    view_record_init(ret_record);
    ret_record->derived = true;
    ret_record->generation = graft->generation;
    replica_version_init(&version);
    if (view_graft_moves(graft))
        rv = find_origin(view, graft, path, &version);
    if (rv == 0) {
        ret_record->entry = view_rename_entry(&version);
        ret_record->kept = view_rename_is_kept(&version);
        ret_record->bytes = version.bytes; /* the entry points into it */
        replica_buffer_init(&version.bytes);
    } else if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR || rv == REPLICA_E_TOOBIG) {
        ret_record->tombstone = true;
        ret_record->entry.kind = REPLICA_KIND_DIRECTORY; /* nothing below comes to light */
        rv = 0;
    }
    replica_version_close(&version);
    return rv;
}

/* What was there before the commit that the graft is part of. */
static int find_base_before(struct replica_view *view, struct view_graft *graft, uint64_t low,
                            const struct replica_target_name *name, struct view_record *record)
{
    struct replica_map map = view_map(view);
    struct replica_version version;
    struct view_record beneath;
    struct replica_view *past;
    int rv = view_graft_past(view, graft, &past);
    if (rv != 0)
        return rv;
    view_record_init(&beneath);
    rv = view_record_find_at(past, name, low - 1, &beneath);
    if (rv == 0)
        rv = view_record_set_base(view, name, view->generations.newest, &beneath, record);
    view_record_close(&beneath);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    replica_version_init(&version);
    rv = replica_map_get(&map, name, graft->snapshot, &version);
    if (rv == 0 && !version.tombstone)
        record->base = version.stamp;
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_graft_base(struct replica_view *view, struct view_graft *graft,
                    const struct replica_target_name *name, struct view_record *record)
{
    const uint64_t low =
        view_record_is_frozen(view, graft->generation) ? view->frozen.low : view->generations.dirty_low;
    struct view_record beneath;
    struct map_key overlay;
    int rv;
    memset(&record->base, 0, sizeof record->base);
    record->base_generation = 0;
    view_record_key(view, name, &overlay);
    view_record_init(&beneath);
    rv = view_record_newest(view, &overlay, low - 1, graft->before, &beneath);
    if (rv == 0) { /* of the same commit: it knows */
        record->base = beneath.base;
        record->base_generation = beneath.base_generation;
    }
    view_record_close(&beneath);
    return rv == REPLICA_E_NOTFOUND ? find_base_before(view, graft, low, name, record) : rv;
}

int view_graft_derived_base(struct replica_view *view, const struct replica_target_name *name,
                            uint64_t generation, struct view_record *record)
{
    struct replica_view *now = present(view);
    const uint64_t low =
        view_record_is_frozen(now, generation) ? now->frozen.low : now->generations.dirty_low;
    struct replica_path dir, last;

    /* The commit's first graft over the name has changed the committed version. A later one may have a newer snapshot, in which the
     * first one has hidden another writer's version. */
    replica_path_split(name->path, &dir, &last);
    struct view_graft *graft = view_graft_first(now, low, generation, &dir);
    if (graft == NULL)
        graft = view_graft_first(now, generation, generation, NULL);
    return graft == NULL ? REPLICA_E_CORRUPT : view_graft_base(now, graft, name, record);
}

int view_graft_follow(const struct view_graft *graft, char text[REPLICA_PATH_MAX + 1],
                      struct replica_path *path)
{
    const size_t rest = path->size - graft->from.size;
    if (graft->to.size == 0 || path->size == graft->from.size || !is_in(*path, graft->from))
        return REPLICA_E_NOTFOUND;
    if (graft->to.size + rest > REPLICA_PATH_MAX)
        return REPLICA_E_TOOBIG;
    memmove(text + graft->to.size, path->text + graft->from.size, rest);
    memcpy(text, graft->to.text, graft->to.size);
    *path = (struct replica_path){text, graft->to.size + rest};
    return 0;
}

bool view_graft_loses(const struct replica_view *view, const struct view_graft *graft,
                      struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1], once[REPLICA_PATH_MAX + 1];
    struct replica_path moved = path;
    for (size_t i = 0; i < view->grafts_n && view->grafts[i]->generation <= view->frozen.high; i++) {
        struct replica_path alone = path;
        if (view->grafts[i]->generation + VIEW_GRAFT_PARTS <= graft->before) /* of an earlier rename */
            continue;
        if (view_graft_follow(view->grafts[i], text, &moved) == REPLICA_E_TOOBIG ||
            view_graft_follow(view->grafts[i], once, &alone) == REPLICA_E_TOOBIG)
            return true;
    }
    return false;
}

/* How long the paths are. The search counts directories of all snapshots and generations, so it errs on the safe side. */

#define DEPTH_SEARCHES_MAX (4 * VIEW_GRAFTS_MAX) /* Nested grafts could lead to exponentially many. */
#define DEPTH_STEPS_MAX    8                     /* keys of one directory, after which a seek is faster */

/* The keys continue after `start` with a directory's path and a zero byte. Errors: TOOBIG (one is more than `room` bytes longer
 * than dir). */
static int check_keys(struct replica_kv *kv, struct map_key *start, struct replica_path dir, size_t room)
{
    struct map_key last = {.size = 0};
    size_t steps = 0;
    map_key_append(start, dir.text, dir.size);
    map_key_append(start, "/", 1);
    struct replica_scan scan = MAP_SCAN(kv, *start, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan)) {
        const uint8_t *end = memchr(scan.rest, 0, scan.rest_n);
        if (end == NULL || (size_t)(end - scan.rest) >= room) {
            scan.rv = REPLICA_E_TOOBIG;
        } else if (replica_bytes_compare(last.bytes, last.size, scan.key, (size_t)(end - scan.key)) != 0) {
            map_key_set(&last, scan.key, (size_t)(end - scan.key));
            steps = 0;
        } else if (++steps == DEPTH_STEPS_MAX) {
            map_key_append(&last, "\x01", 1);
            replica_scan_seek(&scan, last.bytes, last.size);
        }
    }
    return replica_scan_end(&scan);
}

static int check_stored(struct replica_view *view, struct replica_path dir, size_t room)
{
    const struct replica_map map = view_map(view);
    struct map_key start;
    map_key_start(&start, 'd', &map.volume);
    const int rv = check_keys(map.kv, &start, dir, room);
    map_key_start(&start, 'x', &view->info.options.id);
    map_key_append(&start, "\x01", 1);
    return rv != 0 ? rv : check_keys(view->views->log, &start, dir, room);
}

/* Errors: TOOBIG (a path below dir may be too long if dir's own has that size). */
static int check_depth(struct replica_view *view, struct replica_path dir, size_t size, size_t *searches)
{
    const size_t size_max = REPLICA_PATH_MAX - 1 - REPLICA_NAME_MAX;
    if (size <= dir.size)
        return 0;
    if (size > size_max || ++*searches > DEPTH_SEARCHES_MAX)
        return REPLICA_E_TOOBIG;
    int rv = check_stored(view, dir, size_max - size);
    for (size_t i = present(view)->grafts_n; i > 0 && rv == 0; i--) {
        struct view_graft *graft = present(view)->grafts[i - 1];
        char text[REPLICA_PATH_MAX + 1];
        struct replica_view *past;
        struct replica_path origin;
        if (!view_graft_moves(graft) || graft->generation <= view->generations.floor ||
            graft->generation > view->generations.newest ||
            (!is_in(dir, graft->to) && !is_in(graft->to, dir)) ||
            (rv = view_graft_past(view, graft, &past)) != 0)
            continue;
        if (graft->to.size > dir.size)
            rv = check_depth(past, graft->from, size + graft->to.size - dir.size, searches);
        else if ((rv = view_graft_origin(graft, dir, text, &origin)) == 0)
            return check_depth(past, origin, size, searches); /* It hides the older grafts. */
    }
    return rv;
}

int view_graft_fits(struct replica_view *view, struct replica_path dir, size_t size, bool *ret_fits)
{
    const int rv = REPLICA_MUTANT(GRAFT_ANY_LENGTH) ? 0 : check_depth(view, dir, size, &(size_t){0});
    *ret_fits = rv == 0;
    return rv == REPLICA_E_TOOBIG ? 0 : rv;
}

/* How much there is */

static int count_records(const struct replica_view *view, struct replica_path dir, char end, uint64_t max,
                         uint64_t *n)
{
    struct map_key prefix;
    map_key_start(&prefix, 'x', &view->info.options.id);
    map_key_append(&prefix, "\x01", 1);
    map_key_append(&prefix, dir.text, dir.size);
    map_key_append(&prefix, &end, 1);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, 0);
    while (*n <= max && replica_scan_next(&scan))
        ++*n;
    return replica_scan_end(&scan);
}

int view_graft_holds_more(struct replica_view *view, struct replica_path dir, uint64_t max, bool *ret_more)
{
    struct view_graft *graft = view_graft_over(view, dir);
    struct replica_map map = view_map(view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_view *past;
    struct replica_path origin;
    uint64_t n = 0;
    int rv = count_records(view, dir, '\0', max, &n);
    if (rv == 0)
        rv = count_records(view, dir, '/', max, &n);
    if (rv == 0 && n <= max && graft == NULL)
        rv = map_below_count(&map, dir, view->info.options.snapshot, max, &n);
    *ret_more = n > max;
    if (rv != 0 || n > max || graft == NULL || !view_graft_moves(graft))
        return rv;
    rv = view_graft_origin(graft, dir, text, &origin);
    if (rv == 0)
        rv = view_graft_past(view, graft, &past);
    return rv != 0 ? rv : view_graft_holds_more(past, origin, max - n, ret_more);
}
