/* Walks over all that is below a directory, a page in each step of whoever walks. */
#include "services/api/fs.h"

#include <assert.h>
#include <string.h>

void api_fs_walk_init(struct api_walk *walk, const struct api_path *root)
{
    api_fs_path_set(&walk->root, root->text, root->path.size);
    api_fs_path_set(&walk->at, root->text, root->path.size);
    walk->after_n = 0;
    walk->apply_seq = 0;
    walk->page = 0;
}

struct page {
    struct api_walk *walk;
    bool descends; /* into walk->after */
};

static int visit_child(void *context, struct replica_path name, const struct replica_version *version)
{
    struct page *page = context;
    struct api_walk *walk = page->walk;
    char text[REPLICA_PATH_MAX + REPLICA_NAME_MAX + 2];
    struct replica_path path = {text, walk->at.path.size};
    int rv;
    memcpy(text, walk->at.text, path.size);
    if (path.size > 0)
        text[path.size++] = '/';
    memcpy(text + path.size, name.text, name.size);
    path.size += name.size;
    if (path.size > REPLICA_PATH_MAX)
        return REPLICA_E_TOOBIG;
    rv = walk->enter(walk->context, path, version);
    if (rv < 0 || rv == WALK_HOLD)
        return rv;
    memcpy(walk->after, name.text, name.size);
    walk->after_n = name.size;
    if (version->entry.kind == REPLICA_KIND_DIRECTORY) {
        page->descends = true;
        return WALK_STOP;
    }
    return rv;
}

static void descend(struct api_walk *walk)
{
    size_t n = walk->at.path.size;
    if (n > 0)
        walk->at.text[n++] = '/';
    memcpy(walk->at.text + n, walk->after, walk->after_n);
    api_fs_path_set(&walk->at, walk->at.text, n + walk->after_n);
    walk->after_n = 0;
}

/* Up to the parent, behind the name that was left. */
static void ascend(struct api_walk *walk)
{
    struct replica_path parent, name;
    assert(walk->at.path.size > walk->root.path.size);
    replica_path_split(walk->at.path, &parent, &name);
    memcpy(walk->after, name.text, name.size);
    walk->after_n = name.size;
    api_fs_path_set(&walk->at, walk->at.text, parent.size);
}

static int list_page(struct page *page, struct replica_view *view, struct replica_path after, bool *ret_more)
{
    const struct api_walk *walk = page->walk;
    const size_t max = walk->page > 0 ? walk->page : EDIT_ENTRIES_MAX;
    size_t reads = 0;
    if (walk->apply_seq != 0)
        return replica_view_list_at(view, walk->apply_seq, walk->at.path, after, max, &reads, ret_more,
                                    visit_child, page);
    return replica_view_list(view, walk->at.path, after, max, &reads, ret_more, visit_child, page);
}

int api_fs_walk_step(struct api_walk *walk, struct replica_view *view)
{
    struct page page = {.walk = walk};
    char after[REPLICA_NAME_MAX + 1];
    size_t after_n = walk->after_n;
    bool more = false;
    int rv;
    assert(walk->enter != NULL);
    memcpy(after, walk->after, after_n);
    rv = list_page(&page, view, (struct replica_path){after, after_n}, &more);
    if (rv == REPLICA_E_NOTFOUND &&
        walk->at.path.size > walk->root.path.size) { /* somebody removed it meanwhile */
        ascend(walk);
        return REPLICA_E_AGAIN;
    }
    if (rv < 0)
        return rv;
    if (page.descends)
        descend(walk);
    if (page.descends || rv > 0 || more ||
        (walk->after_n != after_n || memcmp(after, walk->after, after_n) != 0))
        return REPLICA_E_AGAIN; /* what was written is applied before the directory is left */
    rv = walk->leave == NULL ? 0 : walk->leave(walk->context, walk->at.path);
    if (rv != 0 || walk->at.path.size == walk->root.path.size)
        return rv;
    ascend(walk);
    return REPLICA_E_AGAIN;
}
