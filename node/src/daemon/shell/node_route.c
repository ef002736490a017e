#include "daemon/shell/node_route.h"

#include "daemon/shell/node_base.h"
#include "replica/merkle.h"

#include <stdlib.h>
#include <string.h>

#define BASES_MAX 8 /* The length of the file is known, and leaves few candidates. */
#define SAMPLES   4 /* chunks, spread evenly. One may be dense, as optimizer state or a header is. */

struct node_route {
    struct replica_contents *contents;
    struct replica_content_id previous, bases[BASES_MAX];
    size_t bases_n;
};

struct replica_content_id node_route_previous(struct node *node, const struct replica_id *volume,
                                              struct replica_path path)
{
    const struct replica_volume *replica = gossip_peer_volume(node_get_peer(node), volume);
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = path};
    struct replica_content_id previous = {.length = 0};
    struct replica_version version;
    replica_version_init(&version);
    if (replica != NULL && path.size > 0 &&
        replica_map_get(replica_volume_map(replica), &name, replica_volume_state(replica)->applied_seq,
                        &version) == 0 &&
        !version.tombstone && version.entry.kind == REPLICA_KIND_FILE &&
        version.entry.blob.kind == REPLICA_BLOB_CONTENT)
        previous = version.entry.blob.content;
    replica_version_close(&version);
    return previous;
}

static bool has_choice(struct node *node, const struct replica_view *view, uint64_t length)
{
    const struct gossip_volume *entry = view == NULL || length < SAMPLES * REPLICA_CHUNK_SIZE
                                            ? NULL
                                            : gossip_control_volume(gossip_peer_control(node_get_peer(node)),
                                                                    &replica_view_info(view)->options.volume);
    return entry != NULL && entry->bucket.address[0] != '\0';
}

static struct node_route *find_bases(struct node *node, const struct replica_view *view,
                                     struct replica_path path, uint64_t length)
{
    const struct replica_id *volume = &replica_view_info(view)->options.volume;
    struct node_route *route = path.size == 0 ? NULL : malloc(sizeof *route);
    if (route == NULL)
        return NULL;
    route->contents = node_get_contents(node);
    route->previous = node_route_previous(node, volume, path);
    route->bases_n = gossip_bases_find(node_get_peer(node), volume, path, length, route->bases, BASES_MAX);
    return route;
}

struct node_route *node_route_of_path(struct node *node, struct replica_view *view, struct replica_path path,
                                      uint64_t length)
{
    char text[REPLICA_PATH_MAX + 1];
    return has_choice(node, view, length) &&
                   replica_path_join(replica_view_info(view)->options.sub, path, text, &path) == 0
               ? find_bases(node, view, path, length)
               : NULL;
}

struct node_route *node_route_of_draft(struct node *node, struct replica_view *view, uint64_t draft,
                                       uint64_t length)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    return has_choice(node, view, length) && replica_view_draft_path(view, draft, text, &path) == 0
               ? find_bases(node, view, path, length)
               : NULL;
}

/* Whether the writer's upload would skip the chunk: it is a hole, or inherits its location. */
static bool is_skipped(const struct node_route *route, const struct replica_buffer *bytes, uint32_t chunk)
{
    const size_t at = chunk % REPLICA_PAGE_CHUNKS * sizeof(struct replica_hash);
    struct replica_buffer ids = {0};
    struct replica_hash id;
    bool skips = replica_is_zero(bytes->data, bytes->size);
    if (!skips && chunk < replica_merkle_chunks(route->previous.length) &&
        replica_contents_read_ids(route->contents, &route->previous, chunk / REPLICA_PAGE_CHUNKS, &ids) ==
            0) {
        replica_merkle_chunk(bytes->data, bytes->size, &id);
        skips = memcmp(ids.data + at, &id, sizeof id) == 0;
    }
    replica_buffer_close(&ids);
    return skips;
}

bool node_route_has_base(const struct node_route *route, const struct replica_content_id *content)
{
    struct replica_buffer bytes = {0};
    unsigned good = 0, dense = 0;
    for (uint32_t i = 0; route != NULL && route->bases_n > 0 && i < SAMPLES && dense <= 1; i++) {
        const struct replica_piece piece = {REPLICA_PIECE_CHUNK, replica_merkle_chunks(content->length) *
                                                                     (2 * i + 1) / (2 * SAMPLES)};
        if (replica_contents_read_piece(route->contents, content, piece, &bytes) != 0 ||
            is_skipped(route, &bytes, piece.index))
            continue;
        if (node_base_is_among(route->contents, route->bases, route->bases_n,
                               piece.index * REPLICA_CHUNK_SIZE, bytes.data, bytes.size))
            good++;
        else
            dense++;
    }
    replica_buffer_close(&bytes);
    return dense <= 1 && 2 * good > SAMPLES;
}
