/* Hollow files as programs see them. */
#include "sim/hollow.h"

#include "replica/extent.h"
#include "world/hollow.h"

#include <string.h>

#define FILE_MODE 0644

/* A hollow content is known by its id, as spans and the contents of origins are. The swarm draws its ranks
 * from the first bytes of an id, so the marker is at the end. */
#define MARKER    "hollow"
#define MARKER_AT (REPLICA_HASH_SIZE - sizeof MARKER)

struct replica_content_id hollow_make_id(struct gossip_random *random, uint64_t size)
{
    struct replica_content_id id = {.length = size};

    for (size_t i = 0; i < MARKER_AT; i++)
        id.root[i] = (uint8_t)gossip_random_next(random);
    memcpy(id.root + MARKER_AT, MARKER, sizeof MARKER);
    return id;
}

bool hollow_is(const struct replica_content_id *id)
{
    return memcmp(id->root + MARKER_AT, MARKER, sizeof MARKER) == 0;
}

struct put {
    struct replica_path path;
    struct replica_entry entry;
};

static int put_entry(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct put *put = context;
    return replica_view_put(view, put->path, &put->entry, log);
}

static void fill(struct replica_contents *contents, const struct replica_content_id *id)
{
    int rv = replica_contents_begin(contents, id);

    for (uint32_t slot = 0; rv == 0 && slot < replica_extent_slots(id->length); slot++)
        rv = hollow_store_write(contents, id, replica_extent_piece(id->length, slot));
    assert(rv == 0);
}

int world_hollow_put(struct world *world, size_t node, const struct replica_id *view, const char *name,
                     uint64_t size)
{
    assert(world->options.has_hollow_files);
    assert(size > REPLICA_CHUNK_SIZE);
    assert(world_view_find(world, node, view) != NULL);

    struct gossip_random random = draw_begin(world, DRAW_PUT, node, world->calls_n);
    const struct replica_content_id content = hollow_make_id(&random, size);
    fill(node_at(world, node)->contents, &content);

    struct put put = {.path = {.text = name, .size = strlen(name)},
                      .entry = {.kind = REPLICA_KIND_FILE,
                                .mode = FILE_MODE,
                                .size = size,
                                .blob = {.kind = REPLICA_BLOB_CONTENT, .content = content}}};
    const int rv = world_edit(world, node, view, put_entry, &put);
    if (rv != 0)
        return rv;

    const struct gossip_peer_request offer = {
        .kind = GOSSIP_PEER_OFFER,
        .volume = replica_view_info(world_view_find(world, node, view))->options.volume,
        .offered = &content,
        .offered_n = 1};
    (void)world_call_request(world, node, &offer);
    return 0;
}

struct world_call *world_hollow_fetch_start(struct world *world, size_t node, const struct replica_id *view,
                                            const char *name)
{
    struct replica_view *found = world_view_find(world, node, view);
    assert(found != NULL);

    struct replica_version version;
    replica_version_init(&version);
    const int rv =
        replica_view_lookup(found, (struct replica_path){.text = name, .size = strlen(name)}, &version);
    const struct replica_blob blob = version.entry.blob;
    replica_version_close(&version);
    if (rv != 0 || blob.kind != REPLICA_BLOB_CONTENT || !hollow_is(&blob.content))
        return NULL;

    const struct gossip_peer_request fetch = {.kind = GOSSIP_PEER_FETCH,
                                              .volume = replica_view_info(found)->options.volume,
                                              .content = blob.content};
    return world_call_request(world, node, &fetch);
}
