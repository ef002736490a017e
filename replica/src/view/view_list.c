/* Listing merges two sorted streams: names of the snapshot, and names of the overlay, which win. */
#include "view/view.h"

#include "replica/error.h"
#include "replica/number.h"
#include "view/view_times.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define LIST_READS_MAX 4000 /* of one call that has something to show: it ends early then */
#define MERGED_FIRST   4    /* names of each stream */

struct name {
    char key[REPLICA_NAME_MAX + 1], shown[REPLICA_NAME_MAX + 1];
    size_t key_n, shown_n; /* both differ for an alias: it comes right behind what it stands for */
    bool gone;             /* of an overlay name: a tombstone */
};

struct names {
    struct name *items;
    size_t n, capacity;
};

static int add_name(struct names *names, struct replica_path key, struct replica_path shown, bool gone)
{
    struct name *name;
    assert(key.size <= REPLICA_NAME_MAX);
    assert(shown.size <= REPLICA_NAME_MAX);
    if (replica_grow(&names->items, names->n, &names->capacity, sizeof *names->items) != 0)
        return REPLICA_E_NOMEM;
    name = &names->items[names->n++];
    memcpy(name->key, key.text, key.size);
    memcpy(name->shown, shown.text, shown.size);
    name->key_n = key.size;
    name->shown_n = shown.size;
    name->gone = gone;
    return 0;
}

static bool is_alias(const struct name *name)
{
    return name->key_n != name->shown_n || memcmp(name->key, name->shown, name->key_n) != 0;
}

static int compare_keys(const struct name *a, const char *b, size_t b_n)
{
    return replica_bytes_compare(a->key, a->key_n, b, b_n);
}

static int compare_place(const struct map_place *place, const char *b, size_t b_n)
{
    return place->n != b_n || memcmp(place->name, b, b_n) != 0;
}

static int take_name(void *context, struct replica_path key, struct replica_path name,
                     const struct replica_version *version)
{
    (void)version;
    return add_name(context, key, name, false);
}

static bool shows_generation(const struct replica_view *view, uint64_t generation)
{
    return generation > view->generations.floor && generation <= view->generations.newest &&
           generation != view->generations.stage;
}

/* The next overlay names of dir behind `after`, those that are gone too; so are those of which only generations up to `below`
 * know, before the directory was moved whole. It looks at no more than max names, whether the view shows their records or not. */
static int overlay_names(struct replica_view *view, struct replica_path dir, struct replica_path after,
                         uint64_t below, size_t max, struct names *names, bool *ret_more)
{
    char text[REPLICA_NAME_MAX];
    struct replica_path last = {text, 0};
    struct view_record record = {0};
    struct map_key key;
    size_t older_n = 0;
    bool is_added = false; /* the last name */
    assert(max > 0);

    map_key_start(&key, 'x', &view->info.options.id);
    map_key_append_path(&key, dir, (struct replica_path){"", 0});
    const size_t prefix = key.size;
    map_key_append(&key, after.text, after.size);
    if (after.size > 0)
        map_key_append(&key, "\x01", 1);

    *ret_more = false;
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, key, prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan)) {
        const struct replica_path name = {(const char *)scan.rest, scan.rest_n - MAP_VERSION_SIZE};
        const uint64_t generation = ~map_key_number(&scan);
        if (name.size == 0 || name.size > REPLICA_NAME_MAX)
            continue;

        if (replica_bytes_compare(name.text, name.size, last.text, last.size) != 0) {
            *ret_more = max-- == 0;
            if (*ret_more)
                break;
            memcpy(text, name.text, name.size);
            last.size = name.size;
            is_added = false;
            older_n = 0;
        }

        if (is_added || generation <= view->generations.floor) {
            map_key_pass_older(&scan, &older_n);
        } else if (shows_generation(view, generation)) {
            scan.rv = view_record_decode(scan.value, scan.value_n, &record);
            if (scan.rv == 0)
                scan.rv = add_name(names, name, name, record.tombstone || generation <= below);
            is_added = true;
        }
    }

    /* The last name tells the merge how far the overlay is known. As one that is gone, it shows only what lies beneath. */
    if (*ret_more && !is_added)
        scan.rv = add_name(names, last, last, true);

    view_record_close(&record);
    return replica_scan_end(&scan);
}

typedef int (*list_visit_fn)(void *context, struct replica_path name, const struct replica_version *version);

/* A page in course. It may show nothing, if all its names are gone. */
struct page {
    struct replica_view *view;
    struct replica_path dir;  /* whole */
    struct view_graft *graft; /* that decides what is in dir; NULL: none */
    struct map_place *place;
    size_t max, shown, looks;
    map_list_fn visit;
    void *context;
};

/* An alias is not shown any more once the view says something about its name. In a directory that was moved
 * whole it is a name like others; only what was written there since is listed by itself. */
static int alias_is_stale(struct page *page, struct replica_path key, struct replica_path shown,
                          bool *ret_stale)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name target = {.target = REPLICA_TARGET_PATH};
    struct view_record record;
    int rv = replica_path_join(page->dir, page->graft == NULL ? key : shown, text, &target.path);
    if (rv != 0)
        return rv;
    view_record_init(&record);
    rv = view_record_find(page->view, &target, &record);
    view_record_close(&record);
    *ret_stale = rv == 0 && !record.derived;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int visit_name(struct page *page, const struct name *name)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path shown = {name->shown, name->shown_n}, path;
    struct replica_version version;
    bool stale = false;
    int rv = is_alias(name)
                 ? alias_is_stale(page, (struct replica_path){name->key, name->key_n}, shown, &stale)
                 : 0;
    if (rv == 0)
        rv = replica_path_join(page->dir, shown, text, &path);
    if (rv != 0 || stale)
        return rv == REPLICA_E_TOOBIG ? 0 : rv; /* longer than a path can be */
    replica_version_init(&version);
    rv = view_lookup_child(page->view, path, &version);
    if (rv == 0) {
        page->shown++;
        rv = page->visit(page->context, (struct replica_path){name->key, name->key_n}, shown, &version);
    }
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* What both streams have come to; names behind that are left to the next page, where the other stream may
 * have earlier ones. */
struct streams {
    struct names below, above;
    struct map_place below_end;
    bool below_more, above_more;
};

/* The name at which the first stream with more to come ends; NULL: there is none. */
static const char *horizon(const struct streams *streams, size_t *ret_n)
{
    const struct name *above = streams->above_more ? &streams->above.items[streams->above.n - 1] : NULL;
    const struct map_place *below = streams->below_more ? &streams->below_end : NULL;
    assert(!streams->above_more || streams->above.n > 0);
    if (above != NULL && (below == NULL || compare_keys(above, below->name, below->n) < 0)) {
        *ret_n = above->key_n;
        return above->key;
    }
    *ret_n = below == NULL ? 0 : below->n;
    return below == NULL ? NULL : below->name;
}

static void set_place(struct map_place *place, const char *name, size_t n, bool passed)
{
    assert(n <= REPLICA_NAME_MAX);
    memcpy(place->name, name, n);
    place->n = n;
    place->passed = passed;
}

/* The next name of both, or NULL; *ret_gone: only the overlay has it, as gone. What is gone may have
 * uncovered a directory, but only where the snapshot has the name. */
static const struct name *next_name(const struct streams *streams, size_t *i, size_t *j, bool *ret_gone)
{
    const struct name *low = *i < streams->below.n ? &streams->below.items[*i] : NULL,
                      *high = *j < streams->above.n ? &streams->above.items[*j] : NULL;
    int order = low == NULL ? 1 : high == NULL ? -1 : compare_keys(low, high->key, high->key_n);
    if (low == NULL && high == NULL)
        return NULL;
    *ret_gone = order > 0 && high->gone;
    *i += order <= 0;
    *j += order >= 0;
    return order <= 0 ? low : high;
}

static int merge(struct page *page, const struct streams *streams, bool *ret_more)
{
    size_t i = 0, j = 0, end_n;
    const char *end = horizon(streams, &end_n);
    const struct name *name;
    bool gone;
    *ret_more = true;
    while ((name = next_name(streams, &i, &j, &gone)) != NULL &&
           (end == NULL || compare_keys(name, end, end_n) <= 0)) {
        int rv;
        if (page->shown == page->max)
            return 0;
        rv = gone ? 0 : visit_name(page, name);
        set_place(page->place, name->key, name->key_n, is_alias(name));
        if (rv != 0)
            return rv;
    }
    *ret_more = end != NULL;
    if (end != NULL)
        set_place(page->place, end, end_n,
                  !streams->below_more || compare_place(&streams->below_end, end, end_n) != 0 ||
                      streams->below_end.passed);
    return 0;
}

/* Without drafts the snapshot is all. */
static int take_shown(void *context, struct replica_path key, struct replica_path name,
                      const struct replica_version *version)
{
    struct page *page = context;
    page->shown++;
    return page->visit(page->context, key, name, version);
}

/* The same of names about which the view has no records. In a directory that was moved whole they are the
 * view's all the same: without a stamp. */
static int take_beneath(void *context, struct replica_path key, struct replica_path name,
                        const struct replica_version *version)
{
    char text[REPLICA_PATH_MAX + 1];
    struct page *page = context;
    struct replica_version shown;
    struct replica_path path;
    bool stale = false;
    int rv = replica_path_join(page->dir, name, text, &path);
    if (rv != 0)
        return 0; /* longer than a path can be */
    if (replica_bytes_compare(key.text, key.size, name.text, name.size) != 0)
        rv = alias_is_stale(page, key, name, &stale); /* The page may start between a record and its alias. */
    if (rv != 0 || stale)
        return rv;
    replica_version_init(&shown);
    if (version->entry.kind == REPLICA_KIND_LINK || !replica_id_is_zero(&version->object)) {
        rv = view_lookup_child(page->view, path, &shown); /* its object may have been written */
        if (rv == 0)
            rv = take_shown(page, key, name, &shown);
        replica_version_close(&shown);
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    }
    shown.entry = version->entry; /* borrowed */
    shown.links = 1;
    return take_shown(page, key, name, page->graft != NULL ? &shown : version);
}

/* The name that an alias in dir stands for, also where it was moved to. Errors: NOTFOUND: it is not one. */
static int find_key(struct replica_view *view, struct replica_path dir, struct replica_path name,
                    char text[REPLICA_PATH_MAX + 1], struct replica_path *ret_key)
{
    char whole[REPLICA_PATH_MAX + 1];
    struct view_graft *graft = view_graft_over(view, dir);
    struct replica_path full, parent;
    struct replica_view *past;
    int rv = replica_path_join(dir, name, whole, &full);
    if (rv != 0 || (graft != NULL && !view_graft_moves(graft)))
        return REPLICA_E_NOTFOUND;
    if (graft == NULL) {
        rv = view_lookup_alias_base(view, full, text, &full);
        if (rv == 0)
            replica_path_split(full, &parent, ret_key);
        return rv;
    }
    rv = view_graft_past(view, graft, &past);
    if (rv == 0)
        rv = view_graft_origin(graft, dir, whole, &full);
    return rv != 0 ? rv : find_key(past, full, name, text, ret_key);
}

/* Where the overlay goes on: an alias has its place behind the name that it stands for. */
static int overlay_place(struct page *page, char text[REPLICA_PATH_MAX + 1], struct replica_path *ret_after)
{
    const struct replica_path name = {page->place->name, page->place->n};
    int rv;
    *ret_after = name;
    if (name.size == 0 || page->place->passed)
        return 0;
    rv = find_key(page->view, page->dir, name, text, ret_after);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_TOOBIG ? 0 : rv;
}

/* To find that the snapshot lacks a directory, the map searches all subdirectories that this has or had in any state. The walk
 * of a tree that is newer than the snapshot would repeat that at each level. */
static int list_snapshot(struct page *page, struct map_place *place, size_t max, size_t looks, size_t *reads,
                         bool *ret_more, map_list_fn visit, void *context)
{
    struct replica_view *view = page->view;
    const struct replica_map map = view_has_overlay(view) ? view_below_map(view) : view_map(view);

    if (view->absent.any && view_lookup_known_prefix(&view->absent, page->dir) == view->absent.size)
        return REPLICA_E_NOTFOUND;

    const size_t shown = page->shown;
    const int rv = map_show_list_keyed(&map, page->dir, place, view->info.options.snapshot, max, looks, reads,
                                       ret_more, visit, context);

    /* A visitor may return the same code. */
    if (rv == REPLICA_E_NOTFOUND && page->shown == shown)
        view_lookup_remember(&view->absent, page->dir);
    return rv;
}

/* Names that lie beneath the overlay: the snapshot's; in a directory that was moved whole those that it
 * had. */
static int list_beneath(struct page *page, struct map_place *place, size_t max, size_t looks, size_t *reads,
                        bool *ret_more, map_list_fn visit, void *context)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path origin;
    struct replica_view *past;
    int rv;
    if (page->graft == NULL) {
        rv = list_snapshot(page, place, max, looks, reads, ret_more, visit, context);
    } else if (view_graft_moves(page->graft)) {
        rv = view_graft_past(page->view, page->graft, &past);
        if (rv == 0 && view_graft_origin(page->graft, page->dir, text, &origin) == 0)
            rv = view_list_page(past, origin, place, max, looks, reads, ret_more, visit, context);
    } else {
        rv = REPLICA_E_NOTFOUND;
    }
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ? 0 : rv;
}

/* Merges the next n names of both streams. Where the overlay has no more, it lists the rest of the page. */
static int merge_next(struct page *page, size_t n, size_t *reads, bool *ret_more)
{
    const uint64_t below = page->graft != NULL ? page->graft->generation - 1 : 0;
    struct streams streams = {.below_end = *page->place};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path after;
    int rv = overlay_place(page, text, &after);
    if (rv != 0)
        return rv;

    rv = overlay_names(page->view, page->dir, after, below, n, &streams.above, &streams.above_more);
    if (rv == 0 && streams.above.n == 0) {
        rv = list_beneath(page, page->place, page->max - page->shown, page->looks, reads, ret_more,
                          take_beneath, page);
        page->looks = 0;
        return rv;
    }

    if (rv == 0)
        rv = list_beneath(page, &streams.below_end, n, n, reads, &streams.below_more, take_name,
                          &streams.below);
    if (rv == 0)
        rv = merge(page, &streams, ret_more);
    page->looks -= n;

    *reads += 3 * (streams.below.n + streams.above.n);
    free(streams.below.items);
    free(streams.above.items);
    return rv;
}

/* Both streams are read ahead of the visitor, which may stop at any name: a walk does so at each subdirectory. So the merge
 * begins with few names, and reads ahead no more than it has passed. */
static int list_merged(struct page *page, size_t *reads, bool *ret_more)
{
    size_t n = MERGED_FIRST;
    int rv;

    do {
        rv = merge_next(page, replica_min(n, page->looks), reads, ret_more);
        n *= 2;
    } while (rv == 0 && *ret_more && page->shown < page->max && page->looks > 0);
    return rv;
}

int view_list_page(struct replica_view *view, struct replica_path dir, struct map_place *place, size_t max,
                   size_t looks, size_t *reads, bool *ret_more, map_list_fn visit, void *context)
{
    struct page page = {.view = view,
                        .dir = dir,
                        .graft = view_graft_over(view, dir),
                        .place = place,
                        .max = max,
                        .looks = looks,
                        .visit = visit,
                        .context = context};
    int rv;
    assert(looks > 0); /* else it says for ever that there is more */
    *ret_more = false;
    if (view_has_overlay(view))
        return list_merged(&page, reads, ret_more);
    rv = list_snapshot(&page, place, max, looks, reads, ret_more, take_shown, &page);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv; /* a sub-path that does not exist yet */
}

struct counted {
    struct replica_view *view;
    struct replica_path dir; /* whole */
    list_visit_fn visit;
    void *context;
    size_t n;
};

static int count_shown(void *context, struct replica_path key, struct replica_path name,
                       const struct replica_version *version)
{
    struct counted *counted = context;
    struct replica_version shown = *version;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    (void)key;

    int rv = view_links_show(counted->view, &shown);
    if (rv == 0 && version->entry.kind == REPLICA_KIND_DIRECTORY &&
        replica_path_join(counted->dir, name, text, &full) == 0)
        rv = view_times_show(counted->view, full, &shown);
    if (rv != 0)
        return rv;

    counted->n++;
    return counted->visit(counted->context, name, &shown);
}

int view_list_open(struct replica_view *view, struct replica_path dir, char ret_text[REPLICA_PATH_MAX + 1],
                   struct replica_path *ret_full)
{
    struct replica_version version;
    if (replica_view_snapshot_check(view) != 0)
        return REPLICA_E_EXPIRED;

    replica_version_init(&version);
    int rv = replica_view_lookup(view, dir, &version);
    if (rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY)
        rv = REPLICA_E_NOTDIR;
    replica_version_close(&version);

    if (rv == 0)
        rv = view_full_path(view, dir, ret_text, ret_full);
    if (rv == 0)
        view_lookup_remember(&view->listed, *ret_full);
    return rv;
}

int replica_view_list(struct replica_view *view, struct replica_path dir, struct replica_path after,
                      size_t max, size_t *reads, bool *ret_more, list_visit_fn visit, void *context)
{
    struct counted counted = {.view = view, .visit = visit, .context = context};
    struct map_place place = {.n = after.size};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    size_t before = *reads;
    if (after.size > REPLICA_NAME_MAX)
        return REPLICA_E_INVALID;
    if (after.size > 0)
        memcpy(place.name, after.text, after.size);

    int rv = view_list_open(view, dir, text, &full);
    if (rv != 0)
        return rv;

    counted.dir = full;
    do
        rv = view_list_page(view, full, &place, max - counted.n, VIEW_LOOKS_MAX, reads, ret_more, count_shown,
                            &counted);
    while (rv == 0 && *ret_more && counted.n < max && (counted.n == 0 || *reads - before < LIST_READS_MAX));
    return rv;
}

int replica_view_list_at(struct replica_view *view, uint64_t apply_seq, struct replica_path dir,
                         struct replica_path after, size_t max, size_t *reads, bool *ret_more,
                         list_visit_fn visit, void *context)
{
    struct replica_map map = view_volume_map(view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    int rv = view_full_path(view, dir, text, &full);
    return rv != 0 ? rv
                   : replica_map_list(&map, full, after, apply_seq, max, reads, ret_more, visit, context);
}

/* Whether a directory is empty */

static int found_one(void *context, struct replica_path key, struct replica_path name,
                     const struct replica_version *version)
{
    (void)context;
    (void)key;
    (void)name;
    (void)version;
    return 1;
}

/* Where the last call for that directory and snapshot stopped, or the beginning. */
static int resume_scan(struct replica_view *view, struct replica_path dir)
{
    struct view_scan *scan = view->scan;
    if (scan != NULL && scan->snapshot == view->info.options.snapshot && scan->dir_n == dir.size &&
        memcmp(scan->dir, dir.text, dir.size) == 0)
        return 0;
    free(scan);
    view->scan = scan = calloc(1, sizeof *scan);
    if (scan == NULL)
        return REPLICA_E_NOMEM;
    memcpy(scan->dir, dir.text, dir.size);
    scan->dir_n = dir.size;
    scan->snapshot = view->info.options.snapshot;
    return 0;
}

int view_list_find_any(struct replica_view *view, struct replica_path dir, struct map_place *place,
                       bool *ret_any, bool *ret_more)
{
    size_t reads = 0;
    int rv = view_list_page(view, dir, place, 1, VIEW_LOOKS_MAX, &reads, ret_more, found_one, NULL);
    *ret_any = rv > 0;
    return rv > 0 ? 0 : rv;
}

int view_list_is_empty(struct replica_view *view, struct replica_path dir, bool *ret_empty)
{
    bool any, more;
    int rv = resume_scan(view, dir);
    if (rv != 0)
        return rv;
    rv = view_list_find_any(view, dir, &view->scan->place, &any, &more);
    if (rv == 0 && !any && more)
        return REPLICA_E_AGAIN;
    free(view->scan);
    view->scan = NULL;
    *ret_empty = !any;
    return rv;
}
