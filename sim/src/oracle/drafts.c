/* A write that succeeded is published, kept, or reported.
 *
 * - Published: a draft is settled with the bytes that were written. commit.c then requires the next commit to publish them.
 * - Kept: after a start, each draft that a view references has the bytes that were written.
 * - Reported: only then may a start revert a file, and never a synced one, unless the disk has failed.
 *
 * A power loss may also take the record of an unsynced put, as it may in any file system. It cannot take a put whose fsync
 * has returned: oracle_node_stopped leaves that one due. */
#include "oracle/promises.h"

#include "replica/error.h"
#include "replica/recovery.h"

#include <string.h>

void oracle_drafts_settled(struct world *world, size_t node, uint64_t draft, const struct replica_blob *blob)
{
    const struct world_call *put = drafts_put_of(node_at(world, node), draft);
    if (put == NULL)
        world_fail(world, "node %zu settles draft %llu, which never was", node, (unsigned long long)draft);
    else if (blob->kind == REPLICA_BLOB_INLINE
                 ? blob->size != put->size || memcmp(blob->data, put->bytes, put->size) != 0
                 : !replica_content_id_equal(&blob->content, &put->content))
        world_fail(world, "node %zu settles %s with other bytes than were written", node, put->path);
}

void oracle_drafts_reported(struct world *world, size_t node, const struct replica_lost_write *lost)
{
    const struct disk *disk = &node_at(world, node)->disk;
    const struct world_call *put = drafts_put_of(node_at(world, node), lost->draft);
    oracle_mark(world, WORLD_MARK_WRITE_REPORTED);
    if (lost->loss == REPLICA_LOSS_CONTENT ||
        (put != NULL && put->durability == WORLD_UNSYNCED && lost->loss == REPLICA_LOSS_UNSYNCED))
        return;
    if (!oracle_excuse(world, WORLD_EXCUSE_DRAFT_ON_FAILED_DISK, disk->has_failed_sync || disk->lies))
        world_fail(world, "node %zu has lost the draft of %.*s, although its disk kept what was synced", node,
                   (int)lost->path.size, lost->path.text);
}

static int check_kept(void *context, uint64_t draft, struct replica_path path)
{
    const struct node *node = context;
    const struct world_call *put = drafts_put_of(node, draft);
    struct replica_buffer bytes = {0};
    const int rv = drafts_read(node, draft, &bytes);
    oracle_mark(node->world, WORLD_MARK_DRAFT_KEPT);
    if (rv != 0 || put == NULL || bytes.size != put->size || memcmp(bytes.data, put->bytes, put->size) != 0)
        world_fail(node->world, "node %zu has neither kept the draft of %.*s nor reported its loss",
                   (size_t)(node - node->world->nodes), (int)path.size, path.text);
    replica_buffer_close(&bytes);
    return 0;
}

void oracle_drafts_recovered(struct world *world, size_t node)
{
    struct replica_views *views = gossip_peer_views(node_at(world, node)->peer);
    for (size_t i = 0; i < replica_view_table_count(views); i++)
        (void)replica_view_each_draft(replica_view_table_at(views, i), check_kept, node_at(world, node));
}
