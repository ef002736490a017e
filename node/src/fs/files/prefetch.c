#include "fs/files/prefetch.h"

#include "daemon/shell/node.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

/* One part in so many of the cache is left to other data. */
#define SPARE_PART    10
#define TAG_NAMES_MAX 32 /* of one content, that a miss reads in search of an ordinary name */

struct prefetch {
    struct node *node;
    struct prefetch_trees *trees;
    struct prefetch_series *series;
};

struct name {
    char text[REPLICA_PATH_MAX + 1];
    size_t size;    /* 0: there is none, or there are several */
    size_t in_tags; /* names in the trees of tags so far */
    bool is_in_tag; /* `text` is one of them */
};

const struct replica_map *prefetch_map(struct node *node, const struct replica_id *volume)
{
    const struct replica_volume *replica = gossip_peer_volume(node_get_peer(node), volume);
    return replica == NULL ? NULL : replica_volume_map(replica);
}

uint64_t prefetch_capacity(struct node *node)
{
    const uint64_t limit = node_space_measure(node).limit;
    return limit - limit / SPARE_PART;
}

/* A content with several names does not tell which directory the program reads. Its copies in tags do not count as
 * further names: one of them is used only if the content has no other. */
static int keep_only_name(void *context, struct replica_path path)
{
    struct name *name = context;
    const bool is_in_tag = replica_tag_is_reserved(path);
    if (is_in_tag && (name->in_tags++ > 0 || name->size > 0))
        return name->in_tags == TAG_NAMES_MAX;
    if (name->size > 0 && !name->is_in_tag) {
        name->size = 0;
        return 1;
    }
    name->is_in_tag = is_in_tag;
    memcpy(name->text, path.text, path.size);
    name->size = path.size;
    return 0;
}

void prefetch_note_miss(struct prefetch *prefetch, const struct replica_id *volume,
                        const struct replica_content_id *content, uint64_t offset)
{
    const struct replica_map *map = prefetch_map(prefetch->node, volume);
    const bool is_small = content->length <= PREFETCH_SMALL_MAX;
    struct prefetch_miss miss = {.volume = *volume, .content = *content};
    struct name name;
    if (map == NULL || (is_small ? offset > 0 : prefetch_series_touch(prefetch->series, content)))
        return;
    name.size = name.in_tags = 0;
    if (replica_map_reference_current_names(map, content, keep_only_name, &name) < 0 || name.size == 0)
        return;
    miss.path = (struct replica_path){name.text, name.size};
    if (is_small)
        prefetch_tree_note_miss(prefetch->trees, &miss);
    else
        prefetch_series_note_miss(prefetch->series, &miss);
}

int prefetch_new(struct node *node, struct prefetch **ret_prefetch)
{
    struct prefetch *prefetch = calloc(1, sizeof *prefetch);
    int rv = prefetch == NULL ? REPLICA_E_NOMEM : prefetch_tree_new(node, &prefetch->trees);
    if (rv == 0)
        rv = prefetch_series_new(node, &prefetch->series);
    if (rv != 0) {
        prefetch_destroy(&prefetch);
        return rv;
    }
    prefetch->node = node;
    *ret_prefetch = prefetch;
    return 0;
}

void prefetch_destroy(struct prefetch **prefetch)
{
    if (*prefetch == NULL)
        return;
    prefetch_tree_destroy(&(*prefetch)->trees);
    prefetch_series_destroy(&(*prefetch)->series);
    free(*prefetch);
    *prefetch = NULL;
}
