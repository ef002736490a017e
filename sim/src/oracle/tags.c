/* A shared tag shows the tree that its writer saw, on every node and after every later edit. The writer puts a digest of that
 * tree into the pointer, in place of the name of its source. */
#include "oracle/promises.h"

#include "replica/map_time.h"
#include "replica/tag_note.h"
#include "replica/tag_store.h"

#include <string.h>

struct digesting {
    const struct replica_map *map;
    uint64_t seq;
    struct replica_path dir;
    struct replica_buffer *out;
};

typedef int name_fn(void *context, struct replica_path name, const struct replica_version *version);

static int list_directory(const struct digesting *at, name_fn *visit, void *context)
{
    size_t reads = 0;
    bool more;
    return replica_map_list(at->map, at->dir, (struct replica_path){"", 0}, at->seq, SIZE_MAX, &reads, &more,
                            visit, context);
}

static int digest_name(void *context, struct replica_path name, const struct replica_version *version)
{
    struct digesting below = *(const struct digesting *)context;
    char text[REPLICA_PATH_MAX + 1];
    int rv = 0;
    if (oracle_purge_is_secret(name))
        return 0;

    /* A directory counts with the mtime that it shows. */
    const bool is_directory = version->entry.kind == REPLICA_KIND_DIRECTORY;
    struct replica_version shown = *version;
    if (is_directory)
        rv = replica_path_join(below.dir, name, text, &below.dir);
    if (is_directory && rv == 0)
        rv = replica_map_time_get(below.map, below.dir, below.seq, &shown.time);
    shown.entry.mtime_ns = replica_version_mtime_ns(&shown);

    replica_pack_str(below.out, name.text, name.size);
    replica_entry_pack(below.out, &shown.entry);
    if (is_directory && rv == 0)
        rv = list_directory(&below, digest_name, &below);
    replica_pack_uint(below.out, version->links);
    return rv;
}

int oracle_tags_digest(const struct replica_map *map, uint64_t seq, struct replica_path root,
                       char ret_text[2 * REPLICA_ID_SIZE + 1])
{
    struct replica_buffer out = {0};
    struct digesting digesting = {map, seq, root, &out};
    struct replica_hash hash;
    struct replica_id id;
    const int rv = list_directory(&digesting, digest_name, &digesting);
    replica_pack_nil(&out);
    replica_merkle_hash_bytes(out.data, out.size, &hash);
    replica_buffer_close(&out);
    memcpy(id.bytes, hash.bytes, sizeof id.bytes);
    replica_id_format(&id, ret_text);
    return rv;
}

static int check_pointer(void *context, struct replica_path name, const struct replica_version *pointer)
{
    const struct digesting *at = context;
    const struct replica_tag_note note = replica_tag_note_of(&pointer->entry);
    char digest[2 * REPLICA_ID_SIZE + 1];
    struct replica_id tree;
    (void)name;
    if (!replica_tag_pointer_read(&pointer->entry, &tree) || replica_tag_store_generation(&tree) == 0 ||
        strlen(note.source) != sizeof digest - 1)
        return 0;
    const struct replica_tag_path root = replica_tag_tree_path(&tree);
    const int rv = oracle_tags_digest(at->map, at->seq, replica_tag_path_of(&root), digest);
    return rv == REPLICA_E_NOTFOUND || (rv == 0 && strcmp(digest, note.source) != 0) ? REPLICA_E_MISMATCH
                                                                                     : rv;
}

void oracle_tags_look(struct world *world, size_t node, const struct replica_volume *replica)
{
    struct digesting at = {.map = replica_volume_map(replica),
                           .seq = replica_volume_state(replica)->applied_seq,
                           .dir = {REPLICA_TAG_POINTERS, strlen(REPLICA_TAG_POINTERS)}};
    if (list_directory(&at, check_pointer, &at) == REPLICA_E_MISMATCH)
        world_fail(world, "node %zu shows another tree in a tag than was tagged", node);
}
