#include "replica/view_replaced.h"

#include "metadata/map/map.h"
#include "replica/error.h"
#include "replica/origin.h"
#include "view/view.h"

#include <string.h>

#define PAGE_NAMES  32
#define FOUND_CHILD 1 /* ends a page at a subdirectory */

struct page {
    struct replica_view_replaced_walk *walk;
    const struct replica_map *map;
    size_t reads;
    void (*visit)(void *context, const struct replica_content_id *content);
    void *context;
};

static struct replica_path path_of(const struct replica_buffer *text)
{
    return (struct replica_path){text->size > 0 ? (const char *)text->data : "", text->size};
}

static void set_after(struct replica_view_replaced_walk *walk, struct replica_path name)
{
    replica_buffer_clear(&walk->after);
    (void)replica_buffer_append(&walk->after, name.text, name.size);
    walk->is_alias_passed = false;
}

static int visit_name(void *context, struct replica_path key, struct replica_path name,
                      const struct replica_version *version)
{
    struct page *page = context;
    const struct replica_blob *blob = &version->entry.blob;
    bool is_current;
    (void)key;

    if (version->entry.kind == REPLICA_KIND_DIRECTORY) {
        set_after(page->walk, name);
        return FOUND_CHILD;
    }

    /* Inline data is part of the entry, a draft is local, and nobody keeps the data of an origin. */
    if (version->entry.kind != REPLICA_KIND_FILE || blob->kind != REPLICA_BLOB_CONTENT ||
        replica_contents_origin_is(&blob->content))
        return 0;

    const int rv =
        replica_map_current_has(&page->walk->current, page->map, &blob->content, &page->reads, &is_current);
    if (rv == 0 && !is_current)
        page->visit(page->context, &blob->content);
    return rv;
}

/* replica_view_list would go on until it has something to show, which takes too long for a step in a directory of
 * removed files. A page can end at such a name too. */
static int list_page(struct page *page, struct replica_view *view, size_t *reads, bool *ret_more)
{
    struct replica_view_replaced_walk *walk = page->walk;
    struct map_place place = {.n = walk->after.size, .passed = walk->is_alias_passed};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;

    int rv = view_list_open(view, path_of(&walk->directory), text, &full);
    if (rv != 0)
        return rv;

    memcpy(place.name, path_of(&walk->after).text, place.n);
    rv = view_list_page(view, full, &place, PAGE_NAMES, VIEW_LOOKS_MAX, reads, ret_more, visit_name, page);
    if (rv != 0)
        return rv;

    set_after(walk, (struct replica_path){place.name, place.n});
    walk->is_alias_passed = place.passed;
    return 0;
}

static void descend(struct replica_view_replaced_walk *walk)
{
    if (walk->directory.size > 0)
        (void)replica_buffer_append(&walk->directory, "/", 1);
    (void)replica_buffer_append(&walk->directory, walk->after.data, walk->after.size);
    replica_buffer_clear(&walk->after);
}

static void ascend(struct replica_view_replaced_walk *walk)
{
    struct replica_path parent, name;

    replica_path_split(path_of(&walk->directory), &parent, &name);
    set_after(walk, name);
    walk->directory.size = parent.size;
}

int replica_view_replaced_walk(struct replica_view_replaced_walk *walk, struct replica_view *view,
                               const struct replica_map *map, size_t reads_max, size_t *reads,
                               void (*visit)(void *context, const struct replica_content_id *content),
                               void *context)
{
    while (*reads < reads_max) {
        struct page page = {.walk = walk, .map = map, .reads = 1, .visit = visit, .context = context};
        bool more = false;

        const int rv = list_page(&page, view, reads, &more);
        *reads += page.reads;
        if (rv == REPLICA_E_CORRUPT || rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM)
            return rv;

        /* The search for a content with many names was interrupted, and continues when the page is listed again. */
        if (rv == REPLICA_E_AGAIN)
            continue;

        const bool has_ended = rv < 0 || (rv == 0 && !more);
        if (has_ended && walk->directory.size == 0)
            return 0;

        if (has_ended)
            ascend(walk);
        else if (rv == FOUND_CHILD)
            descend(walk);
        if (walk->directory.failed || walk->after.failed)
            return REPLICA_E_NOMEM;
    }
    return REPLICA_E_AGAIN;
}

void replica_view_replaced_close(struct replica_view_replaced_walk *walk)
{
    replica_buffer_close(&walk->directory);
    replica_buffer_close(&walk->after);
    replica_map_current_close(&walk->current);
    walk->is_alias_passed = false;
}
