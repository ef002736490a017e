/* The views of a peer, as the planner reads them. */
#include "peer/peer.h"

#include "replica/view_files.h"
#include "replica/view_partial.h"

bool peer_places_find(const struct gossip_peer *peer, const struct gossip_peer_request *request,
                      char text[REPLICA_PATH_MAX + 1], struct gossip_planner_place *ret_place)
{
    if (request->read.path.size == 0)
        return false;

    const struct replica_view *view = replica_view_find(peer->views, &request->view);
    if (view == NULL)
        return false;

    const struct replica_view_options *options = &replica_view_info(view)->options;
    *ret_place = (struct gossip_planner_place){
        .view = options->id, .root_size = options->sub.size, .is_distant = request->is_distant};

    /* The path of a tag names its tree, which never changes. */
    if (options->version.kind != REPLICA_VIEW_TAG) {
        const uint64_t cut = replica_table_hash(options->snapshot, &options->version.stamp.commit,
                                                sizeof options->version.stamp.commit);
        ret_place->snapshot = replica_table_hash(cut, &options->partial, sizeof options->partial);
    }
    return replica_path_join(options->sub, request->read.path, text, &ret_place->path) == 0;
}

int peer_places_walk(void *context, const struct gossip_planner_walk *walk, size_t *reads)
{
    const struct gossip_peer *peer = context;
    const struct replica_view *view = replica_view_find(peer->views, &walk->view);

    if (view == NULL)
        return REPLICA_E_NOTFOUND;

    if (walk->position->size == 0 && walk->first.size > 0) {
        const struct replica_map map = {.volume = replica_view_info(view)->options.volume};
        const int rv = replica_map_files_seek(&map, walk->first, walk->position);
        if (rv != 0)
            return rv;
    }
    return replica_view_files(view, walk->directory, walk->position, walk->max, reads, walk->visit,
                              walk->context);
}

/* Only the newest state of a volume has totals. A view that has not reloaded yet is usually close to it. */
uint64_t peer_places_view_bytes(void *context, const struct replica_id *id)
{
    const struct gossip_peer *peer = context;
    const struct replica_view *view = replica_view_find(peer->views, id);

    if (view == NULL)
        return UINT64_MAX;

    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_volume *replica = gossip_peer_volume(peer, &options->volume);
    if (replica == NULL || options->version.kind != REPLICA_VIEW_LATEST || replica_view_is_partial(options))
        return UINT64_MAX;
    return replica_volume_state(replica)->totals.bytes;
}
