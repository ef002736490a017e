/* Lists the large files beside a content, in the newest state of its volume. */
#include "gossip/siblings.h"

#include "gossip/partial.h"
#include "peer/peer.h"

#include <string.h>

#define TAG_NAMES_MAX 32  /* of one content, that are read in search of an ordinary name */
#define ENTRIES_MAX   400 /* of a directory, that one listing visits */

struct name {
    char *text;
    bool is_unique;
    size_t size;    /* 0: there is none, or there are several */
    size_t in_tags; /* names in the trees of tags so far */
    bool is_in_tag; /* `text` is one of them */
};

static int keep_only_name(void *context, struct replica_path path)
{
    struct name *name = context;
    const bool is_in_tag = replica_tag_is_reserved(path);
    if (is_in_tag && (name->in_tags++ > 0 || name->size > 0))
        return name->in_tags == TAG_NAMES_MAX;
    if (name->size > 0 && !name->is_in_tag) {
        name->size = name->is_unique ? 0 : name->size;
        return 1;
    }
    name->is_in_tag = is_in_tag;
    memcpy(name->text, path.text, path.size);
    name->size = path.size;
    return 0;
}

struct replica_path gossip_siblings_name(const struct replica_map *map,
                                         const struct replica_content_id *content, bool is_unique,
                                         char text[REPLICA_PATH_MAX + 1])
{
    struct name name = {.text = text, .is_unique = is_unique};
    text[0] = '\0';
    if (map->kv == NULL || replica_map_reference_current_names(map, content, keep_only_name, &name) < 0)
        name.size = 0;
    return (struct replica_path){text, name.size};
}

struct listing {
    const struct replica_content_id *content;
    bool has_content;
    struct gossip_swarm_sibling *siblings;
    size_t n, max;
};

uint64_t gossip_siblings_pattern(struct replica_path name)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < name.size; i++)
        if (name.text[i] < '0' || name.text[i] > '9')
            hash = gossip_mix(hash ^ (uint8_t)name.text[i]);
    return hash;
}

static int add_entry(void *context, struct replica_path name, const struct replica_version *version)
{
    struct listing *listing = context;
    const struct replica_blob *blob = &version->entry.blob;
    if (version->entry.kind != REPLICA_KIND_FILE || blob->kind != REPLICA_BLOB_CONTENT ||
        blob->content.length <= GOSSIP_SWARM_SMALL_MAX)
        return 0;
    listing->has_content |= replica_content_id_equal(&blob->content, listing->content);
    listing->siblings[listing->n++] =
        (struct gossip_swarm_sibling){blob->content, gossip_siblings_pattern(name)};
    return listing->n == listing->max;
}

static bool list(const struct replica_map *map, struct replica_path directory, struct replica_path after,
                 struct listing *listing)
{
    size_t reads = 0;
    bool has_more;
    return replica_map_list(map, directory, after, UINT64_MAX, ENTRIES_MAX, &reads, &has_more, add_entry,
                            listing) >= 0;
}

/* Any of several names will do, because nothing is prefetched until a second file of its directory is read. A long directory
 * is listed from the content on. */
size_t peer_siblings_of(void *context, const struct replica_id *volume,
                        const struct replica_content_id *content, struct gossip_swarm_sibling *ret,
                        size_t max)
{
    const struct replica_map map = gossip_partial_map_of(context, volume, content);
    struct listing listing = {.content = content, .siblings = ret, .max = max};
    struct replica_path path, directory, name;
    char text[REPLICA_PATH_MAX + 1];
    if ((path = gossip_siblings_name(&map, content, false, text)).size == 0)
        return 0;
    replica_path_split(path, &directory, &name);
    if (!list(&map, directory, (struct replica_path){"", 0}, &listing))
        return 0;
    if (listing.has_content)
        return listing.n;
    ret[0] = (struct gossip_swarm_sibling){*content, gossip_siblings_pattern(name)};
    listing.n = 1;
    return list(&map, directory, name, &listing) ? listing.n : 0;
}
