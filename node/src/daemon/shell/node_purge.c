/* Wipes the store when the peer has carried out a purge (gossip/purge.h). */
#include "daemon/shell/node_internal.h"

#include "backends/store/wipe.h"
#include "daemon/shell/node_wipe.h"
#include "gossip/purge.h"
#include "replica/contents_wipe.h"

#define WIPE_RETRY_MS      10000 /* A wipe rewrites both databases, so a failed one is not repeated at once. */
#define WIPE_DOUBLINGS_MAX 5u    /* of that pause */

static bool is_path_purged(void *context, const struct replica_id *volume, struct replica_path path)
{
    const struct node *node = context;
    return gossip_purge_wipes_path(node->peer, volume, path);
}

static void on_wiped(void *context, int code)
{
    struct node *node = context;
    node->purge.wipe_ms = code == 0 ? 0 : node_now_ms() + ((uint64_t)WIPE_RETRY_MS << node->purge.failures);
    node->purge.failures = code == 0 ? 0 : node->purge.failures + (node->purge.failures < WIPE_DOUBLINGS_MAX);
    gossip_purge_end_wipe(node->peer, code == 0);
    node_step_timer(node);
}

/* The quarantine keeps a content for as long as it counts as damaged, and the peer does not know of absent contents. */
static void forget_unreferenced_damage(struct node *node)
{
    struct replica_contents *contents = node->store->contents;
    struct replica_content_id content, last;
    for (int rv = replica_contents_damaged_next(contents, NULL, &content); rv == 0;
         rv = replica_contents_damaged_next(contents, &last, &content)) {
        if (!gossip_peer_names(node->peer, &content))
            (void)replica_contents_erase(contents, &content);
        last = content;
    }
}

void node_purge_check(struct node *node)
{
    const struct node_wipe_request request = {.is_purged = is_path_purged, .done = on_wiped, .context = node};
    if (gossip_purge_take_discarded(node->peer))
        node_log(NODE_LOG_WARNING, "purge_discarded",
                 "text=\"uncommitted renames, copies or edits of a purged file were discarded\"");
    if (node->failed != 0)
        return;
    if (node_now_ms() >= node->purge.wipe_ms && gossip_purge_begin_wipe(node->peer)) {
        node->purge.wipe_ms = UINT64_MAX;
        node->purge.is_wipe_due = true;
        node->purge.draft_mark = node_drafts_mark(node);
    }
    /* The draft of a committed file outlives its commit by a few ticks, and still has the data. */
    if (!node->purge.is_wipe_due || !node_drafts_are_removed(node, node->purge.draft_mark))
        return;
    node->purge.is_wipe_due = false;
    forget_unreferenced_damage(node);
    node_wipe_start(node, &request);
}

struct gossip_survey_store node_purge_examine_store(void *context)
{
    const struct node *node = context;
    return (struct gossip_survey_store){.has_failed = node->purge.failures > 0,
                                        .has_quarantine = store_wipe_has_quarantine(node->store)};
}
