/* A file is unreadable if the objects that the bucket has do not cover its data. */
#include "bucket/recover/bucket_recover.h"

#include "replica/tag_store.h"
#include "replica/volume.h"

#define WALK_FILES     64           /* in one step */
#define PATH_BYTES_MAX (256u << 10) /* No further path is added beyond this size. */
#define TAGS_MAX       16           /* that are named for one entry. Finding a name reads all tags. */

enum { STOP = 1 };

struct walk {
    struct bucket_drill *drill;
    const struct replica_volume *replica;
    size_t *reads;
    bool is_lost;   /* of the current file */
    size_t trees_n; /* that were looked up in this step */
};

/* A retired object is still readable, unless it was retired because of the loss. */
static bool is_readable(void *context, const struct replica_location *location)
{
    const struct walk *walk = context;
    return bucket_id_set_find_object(&walk->drill->missing, location) == NULL &&
           !(walk->is_lost && location->is_retired);
}

static int stop_outside_tags(void *context, struct replica_path path)
{
    ++*((struct walk *)context)->reads;
    return replica_tag_is_reserved(path) ? 0 : STOP;
}

/* The tree of a tag that has moved, or is still being written, has no name. */
static int add_tagged(void *context, struct replica_path path)
{
    struct walk *walk = context;
    struct bucket_drill *drill = walk->drill;
    char tag[REPLICA_TAG_NAME_MAX + 1];
    struct replica_path below;
    struct replica_id tree;
    if (!replica_tag_of_tree(path, &tree, &below))
        return 0;
    if (drill->tagged_n == GOSSIP_BUCKET_DRILL_PATHS_MAX || drill->paths.size >= 2 * (size_t)PATH_BYTES_MAX ||
        walk->trees_n++ == TAGS_MAX) {
        drill->has_more_tagged = true;
        return STOP;
    }
    const int rv = replica_tag_find_name(replica_volume_map(walk->replica), &tree, tag);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    drill->tagged_n++;
    replica_pack_array(&drill->paths, 2);
    replica_pack_cstr(&drill->paths, tag);
    replica_pack_str(&drill->paths, below.text, below.size);
    return 0;
}

/* Data that a current file has too was reported under that file's path. */
static int report_tagged(struct walk *walk, struct replica_path path,
                         const struct replica_content_id *content)
{
    const struct replica_map *map = replica_volume_map(walk->replica);
    if (walk->trees_n > 0)
        return REPLICA_E_AGAIN;
    int rv = replica_map_reference_current_names(map, content, stop_outside_tags, walk);
    if (rv == 0)
        rv = replica_tag_store_each_name(map, replica_volume_state(walk->replica)->applied_seq, path,
                                         add_tagged, walk);
    return rv == STOP ? 0 : rv;
}

static int examine_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct walk *walk = context;
    struct bucket_drill *drill = walk->drill;
    const struct replica_map *map = replica_volume_map(walk->replica);
    const uint64_t seq = replica_volume_state(walk->replica)->applied_seq;
    const struct replica_content_id *content = &entry->blob.content;
    bool is_covered;
    if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind != REPLICA_BLOB_CONTENT || content->length == 0)
        return 0;
    ++*walk->reads;
    int rv = replica_catalog_is_lost(map, seq, content, &walk->is_lost);
    if (rv == 0)
        rv = replica_catalog_covers(map, seq, content, walk->reads, is_readable, walk, &is_covered);
    if (rv != 0 || is_covered)
        return rv;
    if (drill->is_in_tags)
        return report_tagged(walk, path, content);
    drill->bytes += content->length;
    if (drill->files++ < GOSSIP_BUCKET_DRILL_PATHS_MAX && drill->paths.size < PATH_BYTES_MAX)
        replica_pack_str(&drill->paths, path.text, path.size);
    return 0;
}

int bucket_recover_drill_walk(struct bucket_drill *drill, const struct replica_volume *replica, size_t *reads)
{
    const struct replica_path root = {REPLICA_TAG_TREES,
                                      drill->is_in_tags ? sizeof REPLICA_TAG_TREES - 1 : 0};
    struct walk walk = {.drill = drill, .replica = replica, .reads = reads};
    const int rv = replica_map_files(replica_volume_map(replica), root, &drill->position, WALK_FILES, reads,
                                     examine_file, &walk);
    if (rv != 0 || drill->is_in_tags)
        return rv;
    drill->is_in_tags = true;
    replica_buffer_clear(&drill->position);
    return REPLICA_E_AGAIN;
}

void bucket_recover_drill_close(struct bucket_drill *drill)
{
    bucket_id_set_clear(&drill->missing);
    replica_buffer_close(&drill->paths);
    replica_buffer_close(&drill->position);
}
