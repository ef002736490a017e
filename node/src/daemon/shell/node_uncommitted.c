/* On a cache, data that was written locally does not count toward --cache-size until it is committed. Only the disk limits
 * it. So a checkpoint of any size can be committed, and meanwhile readers keep their cache.
 *
 * Drafts are outside the store's totals anyway. This file counts the contents that puts and commits make, and the node's
 * limit is higher by that sum. After the commit the limit falls again, and eviction restores it.
 *
 * Invariant: the peer's limit includes such data from before it is stored until the peer may evict it. In any gap, the
 * peer would evict other data in its place.
 *
 * The count is kept in memory. After a restart, older uncommitted contents count like pinned data. */
#include "daemon/shell/node_internal.h"

#include "gossip/cache.h"
#include "replica/contents_store.h"
#include "replica/list.h"

#include <assert.h>
#include <stdlib.h>

/* The limit moves in steps of this part of --cache-size, so that small files do not cause a step of the peer each. */
#define STEP_SHARE 16

/* What one generation of a view has stored. */
struct node_uncommitted_part {
    struct replica_link link;
    struct replica_id view;
    uint64_t generation, bytes;
};

/* The peer is told at once: otherwise it would evict cached data for what is about to be stored. */
static void update_limit(struct node *node)
{
    struct node_uncommitted *uncommitted = &node->uncommitted;
    const uint64_t size = node_votes(node) ? 0 : node->config->cache_size,
                   bytes = uncommitted->stored + uncommitted->expected,
                   allowance = size == 0 ? 0 : bytes - bytes % (size / STEP_SHARE + 1);
    if (allowance == uncommitted->allowance || node->ending)
        return;
    uncommitted->allowance = allowance;
    replica_contents_set_capacity(node->store->contents, size + allowance);
    node_space_tell_target(node);
}

void node_uncommitted_expect(struct node *node, uint64_t *expected, uint64_t bytes)
{
    assert(node_loop_is_here(node->loop));
    assert(node->uncommitted.expected >= *expected);
    node->uncommitted.expected += bytes - *expected;
    *expected = bytes;
    update_limit(node);
}

static const struct replica_view_info *find_view(struct node *node, const struct replica_id *id)
{
    struct replica_views *views = gossip_peer_views(node->peer);
    const struct replica_view *view = views == NULL ? NULL : replica_view_find(views, id);
    return view == NULL ? NULL : replica_view_info(view);
}

void node_uncommitted_add(struct node *node, const struct replica_id *view, bool is_frozen, uint64_t bytes)
{
    const struct replica_view_info *info = find_view(node, view);
    struct node_uncommitted_part *part = NULL;
    uint64_t generation;
    if (info == NULL || bytes == 0)
        return;
    generation = info->generation - is_frozen;
    REPLICA_LIST_EACH (struct node_uncommitted_part, known, &node->uncommitted.parts, link)
        if (known->generation == generation && replica_id_equal(&known->view, view))
            part = known;
    if (part == NULL) {
        part = malloc(sizeof *part);
        if (part == NULL)
            return; /* The bytes count toward the limit. */
        *part = (struct node_uncommitted_part){.view = *view, .generation = generation};
        replica_list_append(&node->uncommitted.parts, &part->link);
    }
    part->bytes += bytes;
    node->uncommitted.stored += bytes;
}

/* committed: a view whose commit has just succeeded, or NULL. */
static bool is_over(struct node *node, const struct node_uncommitted_part *part,
                    const struct replica_id *committed)
{
    const struct replica_view_info *info = find_view(node, &part->view);
    if (committed != NULL && replica_id_equal(committed, &part->view) &&
        (info == NULL || part->generation < info->generation))
        return true;
    return (info == NULL || (info->dirty == 0 && info->commit == REPLICA_COMMIT_NONE)) &&
           !gossip_cache_is_committing(node->peer, &part->view);
}

void node_uncommitted_check(struct node *node, const struct replica_id *committed)
{
    REPLICA_LIST_EACH (struct node_uncommitted_part, part, &node->uncommitted.parts, link)
        if (is_over(node, part, committed)) {
            node->uncommitted.stored -= part->bytes;
            replica_list_remove(&node->uncommitted.parts, &part->link);
            free(part);
        }
    update_limit(node);
}

void node_uncommitted_close(struct node *node)
{
    REPLICA_LIST_EACH (struct node_uncommitted_part, part, &node->uncommitted.parts, link)
        free(part);
}
