#include "fs/mount/calls/shards.h"

#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/versions.h"
#include "gossip/planner.h"
#include "gossip/swarm.h"

#include <string.h>

#define PAGE_MAX  256
#define NAMES_MAX 8192 /* that one open visits */

struct search {
    struct replica_path name; /* of the opened file */
    size_t prefix_n;          /* bytes before its first digit, with which all shards begin */
    bool has_passed_name;
    char after[REPLICA_NAME_MAX + 1];
    size_t after_n, visited;
    struct node_file_shards shards;
};

static int add_shard(void *context, struct replica_path name, const struct replica_version *version)
{
    struct search *search = context;
    struct node_file_shards *shards = &search->shards;
    const struct replica_blob *blob = &version->entry.blob;
    if (name.size < search->prefix_n || memcmp(name.text, search->name.text, search->prefix_n) != 0)
        return 1;
    memcpy(search->after, name.text, name.size);
    search->after_n = name.size;
    search->visited++;
    if (name.size == search->name.size && memcmp(name.text, search->name.text, name.size) == 0) {
        search->has_passed_name = true;
    } else if (version->entry.kind == REPLICA_KIND_FILE && blob->kind == REPLICA_BLOB_CONTENT &&
               blob->content.length > GOSSIP_SWARM_SMALL_MAX &&
               gossip_planner_name_pattern(name) == gossip_planner_name_pattern(search->name)) {
        shards->bytes += blob->content.length;
        if (search->has_passed_name && shards->next_n < NODE_FILE_PRELOAD_AHEAD)
            shards->next[shards->next_n++] = blob->content;
    }
    return 0;
}

struct node_file_shards mount_shards_find(struct node_mount *mount, const struct mount_inode *inode)
{
    struct search search = {0};
    struct mount_reader reader;
    if (mount_picture_read_at(mount, inode, NULL, false, &reader) != 0)
        return search.shards;
    replica_path_split(reader.path, &reader.path, &search.name);
    memcpy(search.after, search.name.text, search.name.size);
    search.after_n = search.prefix_n = strcspn(search.after, "0123456789");
    bool has_more = search.prefix_n < search.name.size;
    while (has_more && search.visited < NAMES_MAX) {
        char text[sizeof search.after]; /* The visitor overwrites search.after. */
        const struct replica_path after = {memcpy(text, search.after, sizeof text), search.after_n};
        if (mount_versions_list(&reader, after, PAGE_MAX, &has_more, add_shard, &search) != 0)
            has_more = false;
    }
    mount_picture_read_end(&reader);
    search.shards.are_too_many = has_more;
    return search.shards;
}
