/* Names of link objects, counted over the overlay and the snapshot. */
#include "view/view.h"

#include "replica/error.h"
#include "replica/tag_store.h"
#include "view/view_reconcile.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct count {
    struct replica_view *view;
    const struct replica_id *object;
    bool derived; /* names that came with a directory which was moved whole */
    uint32_t n;
    char *
        text; /* REPLICA_PATH_MAX + 1 bytes for the first name inside the view's sub-path; NULL: not wanted */
    size_t text_n;
    struct replica_path_set *names; /* gets all such names; NULL: not wanted */
    int names_code;
};

/* A search for one name ends with the first. */
static bool is_complete(const struct count *count)
{
    return count->n >= MAP_LINKS_MAX || count->text_n > 0;
}

static void add_name(struct count *count, struct replica_path full)
{
    const struct replica_path sub = count->view->info.options.sub;
    const size_t skipped = sub.size + (sub.size > 0);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path below;
    struct replica_id tree;
    if (count->text != NULL && replica_tag_of_tree(sub, &tree, &below))
        replica_tag_store_name_in(&tree, full, text, &full);
    count->n++;
    if (count->names != NULL && count->names_code == 0 && replica_path_is_below(full, sub))
        count->names_code = replica_path_set_add(
            count->names, (struct replica_path){full.text + skipped, full.size - skipped});
    if (count->text == NULL || count->text_n > 0 || !replica_path_is_below(full, sub))
        return;
    count->text_n = full.size - skipped;
    memcpy(count->text, full.text + skipped, count->text_n);
    count->text[count->text_n] = '\0';
}

/* A name of the snapshot counts unless the overlay says something about it. */
static int count_below(void *context, const struct replica_target_name *name)
{
    struct count *count = context;
    struct view_record record;
    int rv;
    view_record_init(&record);
    rv = view_record_find(count->view, name, &record);
    view_record_close(&record);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    add_name(count, name->path);
    return is_complete(count);
}

/* A name of the overlay counts if its newest record still makes it a link of the object. */
static int count_above(void *context, const struct replica_target_name *name)
{
    struct count *count = context;
    struct view_record record;
    int rv;
    view_record_init(&record);
    rv = view_record_find(count->view, name, &record);
    if (rv == 0 && record.derived == count->derived && view_record_is_link_of(&record, count->object))
        add_name(count, name->path);
    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

typedef int (*name_fn)(void *context, const struct replica_target_name *name);

/* Visits the names that overlay records, of whatever generation, made links of the object. */
static int scan_overlay(const struct count *count, name_fn visit, void *context)
{
    struct map_key prefix;
    uint8_t last[MAP_TARGET_MAX];
    size_t last_n = 0;
    map_key_start(&prefix, 'N', &count->view->info.options.id);
    map_key_append(&prefix, count->object->bytes, REPLICA_ID_SIZE);
    struct replica_scan scan = MAP_SCAN(count->view->views->log, prefix, MAP_VERSION_SIZE);
    while (!is_complete(count) && replica_scan_next(&scan)) {
        const size_t n = scan.rest_n - MAP_VERSION_SIZE;
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        if (n > sizeof last || (n == last_n && memcmp(scan.rest, last, n) == 0))
            continue; /* another generation of the same name */
        memcpy(last, scan.rest, n);
        last_n = n;
        scan.rv = map_key_parse_target(last, n, text, &name);
        if (scan.rv == 0)
            scan.rv = visit(context, &name);
    }
    return replica_scan_end(&scan);
}

/* A commit in flight may yet turn out to diverge. A dirty name is in the next commit anyway. */
static int add_if_detachable(void *context, const struct replica_target_name *name)
{
    const struct count *count = context;
    struct replica_view *view = count->view;
    struct view_record record = {0};

    int rv = view_record_find(view, name, &record);
    const bool is_name = rv == 0 && view_record_is_link_of(&record, count->object);
    if (is_name && record.generation < view->generations.dirty_low &&
        (view_record_is_frozen(view, record.generation) || view_diverged_may_have(view, name)))
        rv = replica_path_set_add(count->names, name->path);

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_links_list_detachable(struct replica_view *view, const struct replica_id *object,
                               struct replica_path_set *names)
{
    struct count count = {.view = view, .object = object, .names = names};

    if (!view->has_diverged && view->info.commit == REPLICA_COMMIT_NONE)
        return 0;
    return scan_overlay(&count, add_if_detachable, &count);
}

static int add_if_newest(void *context, const struct replica_target_name *name)
{
    const struct count *count = context;
    struct view_record record = {0};

    int rv = view_record_find(count->view, name, &record);
    if (rv == 0 && record.generation == count->view->generations.newest &&
        view_record_is_link_of(&record, count->object))
        rv = replica_path_set_add(count->names, name->path);

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_links_list_newest(struct replica_view *view, const struct replica_id *object,
                           struct replica_path_set *names)
{
    struct count count = {.view = view, .object = object, .names = names};
    return scan_overlay(&count, add_if_newest, &count);
}

/* Names that came with directories which were moved whole. Wherever a name of the object ever was, the view's
 * grafts may have put it elsewhere: all such places are looked at. */

struct places {
    char **items;
    size_t n, capacity;
};

static int add_place(void *context, const struct replica_target_name *name)
{
    struct places *places = context;
    if (name->target != REPLICA_TARGET_PATH)
        return 0;
    if (replica_grow(&places->items, places->n, &places->capacity, sizeof(char *)) != 0 ||
        (places->items[places->n] = view_graft_copy_path(name->path)) == NULL)
        return REPLICA_E_NOMEM;
    places->n++;
    return 0;
}

static int compare_places(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static void drop_doubles(struct places *places)
{
    size_t kept = 0;
    if (places->n > 1)
        qsort(places->items, places->n, sizeof(char *), compare_places);
    for (size_t i = 0; i < places->n; i++) {
        if (kept > 0 && strcmp(places->items[kept - 1], places->items[i]) == 0)
            free(places->items[i]);
        else
            places->items[kept++] = places->items[i];
    }
    places->n = kept;
}

static int follow(const struct view_graft *graft, struct places *places)
{
    const size_t n = places->n;
    int rv = 0;
    for (size_t i = 0; i < n && rv == 0; i++) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name = {.path = {places->items[i], strlen(places->items[i])}};
        if (view_graft_follow(graft, text, &name.path) == 0)
            rv = add_place(places, &name);
    }
    drop_doubles(places);
    return rv;
}

static int find_places(const struct count *count, const struct replica_view *now, struct places *places)
{
    struct replica_map map = view_map(now);
    int rv = scan_overlay(count, add_place, places);
    for (size_t i = 0; i < now->grafts_n && rv == 0; i++)
        if (i == 0 || now->grafts[i]->snapshot != now->grafts[i - 1]->snapshot)
            rv = map_show_each_link(&map, count->object, now->grafts[i]->snapshot, add_place, places);
    for (size_t i = 0; i < now->grafts_n && rv == 0; i++)
        rv = follow(now->grafts[i], places);
    return rv;
}

static int count_moved(struct count *count)
{
    const struct replica_view *now = count->view->now != NULL ? count->view->now : count->view;
    struct places places = {.n = 0};
    int rv = now->grafts_n == 0 || is_complete(count) ? 0 : find_places(count, now, &places);
    count->derived = true;
    for (size_t i = 0; i < places.n && rv == 0 && !is_complete(count); i++) {
        const struct replica_target_name name = {.path = {places.items[i], strlen(places.items[i])}};
        rv = count_above(count, &name);
    }
    while (places.n > 0)
        free(places.items[--places.n]);
    free(places.items);
    return rv;
}

static int count_all(struct count *count)
{
    struct replica_map map = view_map(count->view);
    int rv = map_show_each_link(&map, count->object, count->view->info.options.snapshot, count_below, count);
    if (rv >= 0)
        rv = scan_overlay(count, count_above, count);
    return rv >= 0 ? count_moved(count) : rv;
}

int view_links_count(struct replica_view *view, const struct replica_id *object, uint32_t *ret_n)
{
    const struct replica_map map = view_map(view);
    struct count count = {.view = view, .object = object};
    int rv;
    assert(view->now == NULL);

    if (view_link_counts_find(&view->link_counts, object, ret_n))
        return 0;

    if (view_has_overlay(view))
        rv = count_all(&count);
    else
        rv = map_show_count_links(&map, object, view->info.options.snapshot, &count.n);
    if (rv != 0)
        return rv;

    view_link_counts_add(&view->link_counts, object, count.n);
    *ret_n = count.n;
    return 0;
}

int view_links_show(struct replica_view *view, struct replica_version *version)
{
    /* A view of the past is only asked for entries, and would have to count for each of them. */
    if (replica_id_is_zero(&version->object) || view->now != NULL)
        return 0;
    return view_links_count(view, &version->object, &version->links);
}

void view_links_forget(const struct replica_view *view)
{
    if (view->now == NULL)
        view_link_counts_forget(&view->link_counts);
}

int view_links_list(struct replica_view *view, const struct replica_id *object,
                    struct replica_path_set *names)
{
    struct count count = {.view = view, .object = object, .names = names};
    const int rv = count_all(&count);
    return rv != 0 ? rv : count.names_code;
}

int replica_view_links_find(struct replica_view *view, const struct replica_id *object, char *ret_text,
                            struct replica_path *ret_path)
{
    struct count count = {.view = view, .object = object, .text = ret_text};
    const int rv = count_all(&count);
    if (rv != 0 || count.text_n == 0)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    *ret_path = (struct replica_path){ret_text, count.text_n};
    return 0;
}
