#include "gossip/partial.h"

#include "peer/peer.h"
#include "volume/quorum/partial/quorum_partial.h"

bool gossip_partial_has_names(const struct gossip_peer *peer, const struct replica_view *view)
{
    const struct partial_layer *layer = quorum_partial_of_view(&peer->quorum, view);
    return layer == NULL || layer->is_complete;
}

bool gossip_partial_is_whole(const struct gossip_peer *peer, const struct replica_view *view)
{
    return quorum_partial_is_whole(&peer->quorum, view);
}

bool gossip_partial_exists(const struct gossip_peer *peer, const struct replica_id *volume, const char *tag)
{
    const struct partial_layer *layer = quorum_partial_newest(&peer->quorum, volume, tag);
    return layer != NULL && !layer->is_outdated;
}

bool gossip_partial_is_outdated(const struct gossip_peer *peer, const struct replica_view *view)
{
    const struct partial_layer *layer = quorum_partial_of_view(&peer->quorum, view);
    return layer != NULL && layer->is_outdated;
}

struct replica_totals gossip_partial_totals(const struct gossip_peer *peer, const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(&peer->table, volume);
    if (attached == NULL)
        return (struct replica_totals){0};
    REPLICA_LIST_EACH (const struct partial_layer, layer, &peer->quorum.partials.layers, link)
        if (replica_id_equal(&layer->stored.volume, volume) && quorum_partial_is_new(&peer->quorum, attached))
            return (struct replica_totals){.bytes = layer->stored.snapshot.bytes,
                                           .inodes = layer->stored.snapshot.inodes};
    return replica_volume_state(attached->volume)->totals;
}

bool gossip_partial_is_dormant(const struct gossip_peer *peer, const struct replica_id *volume)
{
    return quorum_partial_is_dormant(attached_volume_find(&peer->table, volume));
}

struct replica_map gossip_partial_map_of(const struct gossip_peer *peer, const struct replica_id *volume,
                                         const struct replica_content_id *content)
{
    struct partial_layer *layer = quorum_partial_data_layer(&peer->quorum, volume, content);
    const struct replica_volume *replica = gossip_peer_volume(peer, volume);
    if (layer != NULL)
        return quorum_partial_data_tree(&peer->quorum, layer);
    return replica == NULL ? (struct replica_map){0} : *replica_volume_map(replica);
}

bool gossip_partial_find_name(const struct gossip_peer *peer, const struct replica_id *volume,
                              const struct replica_content_id *content, char *ret_text)
{
    const struct replica_map map = gossip_partial_map_of(peer, volume, content);
    return map.kv != NULL && replica_map_reference_any_name(&map, content, ret_text) == 0;
}

struct replica_map gossip_partial_map_of_tag(const struct gossip_peer *peer, const struct replica_id *volume,
                                             const char *tag, struct replica_id *tree)
{
    REPLICA_LIST_EACH (struct partial_layer, layer, &peer->quorum.partials.layers, link)
        if (replica_id_equal(&layer->stored.volume, volume) && strcmp(layer->stored.snapshot.tag, tag) == 0 &&
            (replica_id_is_zero(tree) || replica_id_equal(tree, &layer->stored.snapshot.tree))) {
            *tree = layer->stored.snapshot.tree;
            return quorum_partial_data_tree(&peer->quorum, layer);
        }
    return (struct replica_map){0};
}
