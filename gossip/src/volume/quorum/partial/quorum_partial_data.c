/* A fetch reads metadata too: the locations of its content in the bucket, and the directory whose other files are prefetched with
 * a large one. Without them, the voters would have to relay the data, one file after the other. */
#include "volume/quorum/partial/quorum_partial.h"

#include "gossip/swarm.h"
#include "replica/catalog.h"
#include "replica/merkle.h"

#define SIBLINGS_MAX 128
/* A reader of more files is faster with the whole catalog than with a round trip for each. */
#define LOCATINGS_MAX 2000
#define LOCATE_SIZE   2048 /* of the first slice for a content's locations, whose neighbors are of no use */

struct replica_map quorum_partial_data_tree(const struct gossip_quorum *quorum, struct partial_layer *layer)
{
    layer->tree.missed = &layer->missed;
    layer->tree.has_references = true;
    return replica_partial_kv_map(&layer->tree, quorum->table->log, &layer->stored.id, &layer->stored.volume);
}

struct replica_map quorum_partial_data_catalog(const struct gossip_quorum *quorum,
                                               struct partial_layer *layer)
{
    layer->catalog.missed = &layer->missed;
    layer->catalog.is_catalog = true;
    return replica_partial_kv_map(&layer->catalog, quorum->table->log, &layer->stored.id,
                                  &layer->stored.volume);
}

static int stop_at_location(void *context, const struct replica_location *location)
{
    (void)context;
    (void)location;
    return 1;
}

static bool is_located_in(const struct gossip_quorum *quorum, struct partial_layer *layer,
                          const struct replica_content_id *content)
{
    const struct replica_map catalog = quorum_partial_data_catalog(quorum, layer);
    size_t reads = 0;

    return replica_catalog_locations(&catalog, 0, content, &reads, stop_at_location, NULL) == 1;
}

struct partial_layer *quorum_partial_data_layer(const struct gossip_quorum *quorum,
                                                const struct replica_id *volume,
                                                const struct replica_content_id *content)
{
    bool refers = false;
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link)
        if (replica_id_equal(&layer->stored.volume, volume) &&
            replica_map_refers(quorum_partial_data_tree(quorum, layer).kv, volume, content, &refers) == 0 &&
            refers)
            return layer;

    if (!quorum_partial_data_lacks_catalog(quorum, volume))
        return NULL;

    /* The replay of a trace fetches contents before any of their names has arrived. */
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link)
        if (replica_id_equal(&layer->stored.volume, volume) && is_located_in(quorum, layer, content))
            return layer;
    return NULL;
}

bool quorum_partial_data_lacks_catalog(const struct gossip_quorum *quorum, const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, volume);
    return quorum->partials.layers.n > 0 && attached != NULL && quorum_partial_is_new(quorum, attached);
}

int quorum_partial_data_find_object(const struct gossip_quorum *quorum, const struct replica_id *volume,
                                    const struct replica_id *id, struct replica_object *ret_object)
{
    REPLICA_LIST_EACH (struct partial_layer, layer, &quorum->partials.layers, link) {
        const struct replica_map catalog = quorum_partial_data_catalog(quorum, layer);
        if (replica_id_equal(&catalog.volume, volume) &&
            replica_catalog_object(&catalog, 0, id, ret_object) == 0)
            return 0;
    }
    return REPLICA_E_NOTFOUND;
}

struct preparing {
    struct gossip_quorum *quorum;
    struct partial_layer *layer;
    struct gossip_update *update;
    struct replica_map tree, catalog;
    bool needs_catalog, has_missed;
    size_t reads, locations_n;
};

/* rv: of a read. */
static int ask_for_missed(struct preparing *preparing, int rv, uint32_t size)
{
    const struct replica_slice_key key = preparing->layer->missed;
    preparing->layer->missed.size = 0;
    if (key.size == 0)
        return rv == REPLICA_E_CORRUPT || rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM ? rv : 0;
    preparing->has_missed = true;
    return quorum_partial_ask_slice(preparing->quorum, preparing->layer, &key, size, preparing->update);
}

/* Small files are read in blocks, through the index of their object. */
static int read_object(void *context, const struct replica_location *location)
{
    struct preparing *preparing = context;
    struct replica_object object;
    preparing->locations_n++;
    if (location->extent.content.length <= REPLICA_CHUNK_SIZE)
        (void)replica_catalog_object(&preparing->catalog, 0, &location->object, &object);
    return 0;
}

static int locate_content(struct preparing *preparing, const struct replica_content_id *content)
{
    if (!preparing->needs_catalog || (preparing->has_missed && preparing->layer->asks_n == PARTIAL_ASKS_MAX))
        return 0;
    preparing->locations_n = 0;
    const int rv =
        replica_catalog_locations(&preparing->catalog, 0, content, &preparing->reads, read_object, preparing);
    return ask_for_missed(preparing, rv, preparing->locations_n > 1 ? 4 * PARTIAL_LOOKUP_SIZE : LOCATE_SIZE);
}

static int locate_sibling(void *context, struct replica_path name, const struct replica_version *version)
{
    const struct replica_entry *entry = &version->entry;
    (void)name;
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT &&
                   entry->size > GOSSIP_SWARM_SMALL_MAX
               ? locate_content(context, &entry->blob.content)
               : 0;
}

static int list_siblings(void *context, struct replica_path path)
{
    struct preparing *preparing = context;
    struct replica_path directory, name;
    bool has_more;
    replica_path_split(path, &directory, &name);
    const int rv = replica_map_list(&preparing->tree, directory, (struct replica_path){"", 0}, 0,
                                    SIBLINGS_MAX, &preparing->reads, &has_more, locate_sibling, preparing);
    return rv != 0 ? rv : 1;
}

/* A fetch that no program has missed, such as a preload, has no path. Any name of its content will do. */
static int prepare_directory(struct preparing *preparing, const struct gossip_peer_request *fetch)
{
    const struct replica_view *view = replica_view_find(preparing->quorum->views, &fetch->view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (fetch->read.path.size > 0 && quorum_partial_of_view(preparing->quorum, view) == preparing->layer &&
        replica_path_join(replica_view_info(view)->options.sub, fetch->read.path, text, &path) == 0)
        return list_siblings(preparing, path);
    return replica_map_reference_current_names(&preparing->tree, &fetch->content, list_siblings, preparing);
}

int quorum_partial_data_prepare(struct gossip_quorum *quorum, struct partial_layer *layer,
                                const struct gossip_peer_request *fetch, struct gossip_update *update)
{
    const struct replica_content_id *content = &fetch->content;
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &layer->stored.volume);
    struct preparing preparing = {.quorum = quorum,
                                  .layer = layer,
                                  .update = update,
                                  .tree = quorum_partial_data_tree(quorum, layer),
                                  .catalog = quorum_partial_data_catalog(quorum, layer),
                                  .needs_catalog = volume != NULL && volume->bucket.address[0] != '\0' &&
                                                   quorum_partial_data_lacks_catalog(quorum, &volume->id)};
    layer->missed.size = 0;
    int rv = locate_content(&preparing, content);
    if (preparing.has_missed && ++layer->locatings > LOCATINGS_MAX)
        quorum_partial_wake(attached_volume_find(quorum->table, &layer->stored.volume), update);
    if (rv == 0 && content->length > GOSSIP_SWARM_SMALL_MAX &&
        (preparing.needs_catalog || !layer->is_complete) &&
        replica_contents_state(quorum->table->contents, content) == REPLICA_CONTENTS_ABSENT)
        rv = ask_for_missed(&preparing, prepare_directory(&preparing, fetch), 4 * PARTIAL_LOOKUP_SIZE);
    update->reads +=
        preparing.reads < GOSSIP_STEP_READS_MAX / 2 ? preparing.reads : GOSSIP_STEP_READS_MAX / 2;
    return rv == 0 && preparing.has_missed ? REPLICA_E_UNAVAILABLE : rv;
}
