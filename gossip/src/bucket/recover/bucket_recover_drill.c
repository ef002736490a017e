/* A file is unreadable if the objects that the bucket has do not cover its data. */
#include "bucket/recover/bucket_recover.h"

#include "replica/volume.h"

#define WALK_FILES     64           /* in one step */
#define PATH_BYTES_MAX (256u << 10) /* No further path is added beyond this size. */

struct walk {
    struct bucket_drill *drill;
    const struct replica_volume *replica;
    size_t *reads;
    bool is_lost; /* of the current file */
};

/* A retired object is still readable, unless it was retired because of the loss. */
static bool is_readable(void *context, const struct replica_location *location)
{
    const struct walk *walk = context;
    return bucket_id_set_find_object(&walk->drill->missing, location) == NULL &&
           !(walk->is_lost && location->is_retired);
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
    drill->bytes += content->length;
    if (drill->files++ < GOSSIP_BUCKET_DRILL_PATHS_MAX && drill->paths.size < PATH_BYTES_MAX)
        replica_pack_str(&drill->paths, path.text, path.size);
    return 0;
}

int bucket_recover_drill_walk(struct bucket_drill *drill, const struct replica_volume *replica, size_t *reads)
{
    return replica_map_files(replica_volume_map(replica), (struct replica_path){"", 0}, &drill->position,
                             WALK_FILES, reads, examine_file, &(struct walk){drill, replica, reads, false});
}

void bucket_recover_drill_close(struct bucket_drill *drill)
{
    bucket_id_set_clear(&drill->missing);
    replica_buffer_close(&drill->paths);
    replica_buffer_close(&drill->position);
}
