/* Finds the candidates for the base of a content, from its path or its sketch. */
#include "gossip/bases.h"

#include "gossip/partial.h"
#include "peer/written.h"
#include "replica/map_bases.h"
#include "replica/view_written.h"
#include "transfer/swarm_recent.h"
#include "volume/quorum/partial/quorum_partial.h"
#include "volume/quorum/voter/quorum_voter.h"

#define LAYERS_MAX 3 /* the most recently opened partial layers, which are searched */
#define MOUNTS_MAX 2 /* following mounts whose versions are searched */

/* The mount may be any number of versions behind, and the files of a tag may exist nowhere else. */
static void add_shown(struct replica_map_bases *bases, const struct replica_view_options *view,
                      struct replica_path path)
{
    const struct replica_path root = {view->sub.text,
                                      view->version.kind == REPLICA_VIEW_TAG ? REPLICA_TAG_ROOT_SIZE : 0};
    char text[REPLICA_PATH_MAX + 1];
    if (root.size <= view->sub.size && replica_path_join(root, path, text, &path) == 0)
        replica_map_bases_add(bases, path, view->snapshot);
}

static void add_from_layers(const struct gossip_peer *peer, struct replica_map_bases *bases,
                            struct replica_path path)
{
    const struct replica_map *own = bases->map;
    size_t n = 0;
    REPLICA_LIST_EACH (const struct partial_layer, layer, &peer->quorum.partials.layers, link) {
        if (!replica_id_equal(&layer->stored.volume, &own->volume) || n++ >= LAYERS_MAX)
            continue;
        const struct replica_tag_path root = replica_tag_tree_path(&layer->stored.snapshot.tree);
        struct replica_partial_kv kv = {0};
        const struct replica_map map =
            replica_partial_kv_map(&kv, peer->table.log, &layer->stored.id, &own->volume);
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path full;
        bases->map = &map;
        if (replica_path_join((struct replica_path){root.text, partial_is_of_tag(layer) ? root.size : 0},
                              path, text, &full) == 0)
            replica_map_bases_add(bases, full, 0);
        bases->map = own;
    }
}

static void search(const struct gossip_peer *peer, struct replica_volume *volume, struct replica_path path,
                   struct replica_map_bases *bases)
{
    const uint64_t applied_seq = replica_volume_state(volume)->applied_seq;
    struct replica_path below;
    struct replica_id tree;
    bases->map = replica_volume_map(volume);
    bases->contents = peer->contents;
    if (replica_tag_of_tree(path, &tree, &below))
        path = below;
    add_from_layers(peer, bases, path);
    for (size_t i = 0, followers = 0; i < replica_view_table_count(peer->views) && followers < MOUNTS_MAX;
         i++) {
        const struct replica_view_options *view =
            &replica_view_info(replica_view_table_at(peer->views, i))->options;
        if ((view->flags & REPLICA_VIEW_FOLLOWS) != 0 && view->snapshot < applied_seq &&
            replica_id_equal(&view->volume, &bases->map->volume)) {
            add_shown(bases, view, path);
            followers++;
        }
    }
    replica_map_bases_add(bases, path, applied_seq);
}

size_t gossip_bases_find(const struct gossip_peer *peer, const struct replica_id *volume,
                         struct replica_path path, uint64_t length, struct replica_content_id *ret_ids,
                         size_t max)
{
    struct replica_volume *replica = attached_volume_replica(&peer->table, volume);
    struct replica_map_bases bases = {.content.length = length, .ids = ret_ids, .max = max};
    if (replica != NULL)
        search(peer, replica, path, &bases);
    return bases.n;
}

struct naming {
    const struct replica_content_id *content;
    struct replica_path path;
    char text[REPLICA_PATH_MAX + 1];
};

static int match_op(void *context, const struct replica_op *op)
{
    struct naming *naming = context;
    naming->path = op->path;
    return op->target == REPLICA_TARGET_PATH && op->entry.kind == REPLICA_KIND_FILE &&
           op->entry.blob.kind == REPLICA_BLOB_CONTENT &&
           replica_content_id_equal(&op->entry.blob.content, naming->content);
}

/* An op list that does not fit into its record would take too long. */
static bool name_proposed(const struct attached_voting *voting, struct naming *naming)
{
    for (size_t i = 0; voting != NULL && i < voting->prepares_n; i++) {
        const struct replica_closure *closure = &voting->prepares[i].closure;
        if (closure->delta.ops != NULL && replica_closure_lacks(closure, naming->content))
            return replica_ops_each(closure->delta.ops, closure->delta.ops_size, match_op, naming) == 1;
    }
    return false;
}

static bool name_committed(const struct gossip_peer *peer, const struct replica_id *volume,
                           struct naming *naming)
{
    if (!gossip_partial_find_name(peer, volume, naming->content, naming->text))
        return false;
    naming->path = (struct replica_path){naming->text, strlen(naming->text)};
    return true;
}

bool peer_bases_of(void *context, const struct replica_id *volume, const struct replica_content_id *content,
                   struct replica_bases *ret_bases)
{
    const struct gossip_peer *peer = context;
    const struct attached_volume *attached = attached_volume_find(&peer->table, volume);
    struct replica_map_bases bases = {.content = *content, .ids = ret_bases->ids, .max = REPLICA_BASES_MAX};
    struct naming naming = {.content = content};
    if (attached == NULL ||
        (!name_proposed(attached->voting, &naming) && !name_committed(peer, volume, &naming) &&
         replica_view_written_find(peer->views, volume, content, naming.text, &naming.path) == NULL))
        return false;
    search(peer, attached->volume, naming.path, &bases);
    ret_bases->n = bases.n;
    return true;
}

struct replica_content_id peer_bases_namesake(const struct gossip_peer *peer, const struct replica_id *volume,
                                              const struct replica_content_id *content,
                                              struct replica_path path)
{
    struct replica_volume *replica = attached_volume_replica(&peer->table, volume);
    struct replica_content_id found = {.length = 0};
    if (replica != NULL)
        search(peer, replica, path,
               &(struct replica_map_bases){
                   .content = *content, .ids = &found, .max = 1, .wants_namesakes = true});
    return found;
}

struct replica_content_id gossip_bases_match(const struct gossip_peer *peer, const struct replica_id *volume,
                                             const struct replica_sketch *sketch)
{
    const struct recent_match match =
        swarm_recent_match(peer->swarm, (struct recent_query){.volume = volume, .sketch = sketch});
    return match.covered > 0 ? match.likely : (struct replica_content_id){.length = 0};
}

void peer_bases_note_fetched(struct gossip_peer *peer, const struct replica_id *volume,
                             const struct replica_content_id *content)
{
    const struct recent_file *file = swarm_recent_find(peer->swarm, volume, content);
    if (file != NULL && file->base.length > 0 && !file->is_superseded)
        retention_usage_rank_base(&peer->retention, content, true);
}

void peer_bases_supersede(void *context, const struct replica_content_id *content)
{
    struct gossip_peer *peer = context;
    retention_usage_rank_base(&peer->retention, content, false);
}

const char *gossip_bases_reason_name(enum replica_whole_reason reason)
{
    static const char NAMES[REPLICA_WHOLE_REASONS][24] = {"sender_lacks_base", "receiver_lacks_base",
                                                          "too_different", "fast_link", "bucket"};
    return NAMES[reason];
}
