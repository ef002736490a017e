/* At shutdown, a voter waits until the bucket of each of its volumes has all commits (GOSSIP_BUCKET_STOP). */
#include "daemon/shell/node_internal.h"

#include "gossip/bucket.h"
#include "gossip/bucket_status.h"

#include <stdlib.h>

struct flushed_volume {
    struct node *node;
    struct replica_id id;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    bool is_pending;
};

struct node_bucket_wait {
    size_t pending_n, failed_n, volumes_n;
    struct flushed_volume volumes[];
};

static bool needs_flush(const struct node *node, const struct gossip_volume *volume)
{
    return volume->bucket.address[0] != '\0' &&
           gossip_control_has_seat(gossip_peer_control(node->peer), &volume->id, &node->store->id);
}

/* Returns NULL without memory. */
static struct node_bucket_wait *open_flush(struct node *node)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    struct node_bucket_wait *flush = node->bucket_wait;
    if (flush != NULL)
        return flush;
    flush = node->bucket_wait =
        calloc(1, sizeof *flush + gossip_control_volumes(control) * sizeof *flush->volumes);
    for (size_t i = 0; flush != NULL && i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        struct flushed_volume *flushed = &flush->volumes[flush->volumes_n];
        if (!needs_flush(node, volume))
            continue;
        *flushed = (struct flushed_volume){.node = node, .id = volume->id, .is_pending = true};
        memcpy(flushed->name, volume->name, sizeof flushed->name);
        flush->pending_n = ++flush->volumes_n;
    }
    return flush;
}

/* reason is NULL after a success. A deleted volume has nothing to lose. */
static void end_volume(struct flushed_volume *flushed, const char *reason)
{
    struct node_bucket_wait *flush = flushed->node->bucket_wait;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(flushed->node->peer), &flushed->id);
    flushed->is_pending = false;
    flush->pending_n--;
    if (reason == NULL || volume == NULL || volume->deleted)
        return;
    flush->failed_n++;
    node_log(NODE_LOG_WARNING, "shutdown_bucket",
             "volume=%s text=\"the bucket may lack the latest commits, so keep this node's disk: %s\"",
             flushed->name, reason);
}

static void on_flushed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct flushed_volume *flushed = context;
    char reason[GOSSIP_BUCKET_ERROR_MAX + 1];
    if (!final || !flushed->is_pending || flushed->node->ending)
        return;
    if (code != 0)
        node_request_reason(code, result, n, reason, sizeof reason);
    end_volume(flushed, code == 0 ? NULL : reason);
}

bool node_bucket_wait_continue(struct node *node)
{
    static const struct gossip_bucket_request STOP = {.kind = GOSSIP_BUCKET_STOP};
    const bool has_begun = node->bucket_wait != NULL;
    struct node_bucket_wait *flush = open_flush(node);
    for (size_t i = 0; !has_begun && flush != NULL && i < flush->volumes_n; i++)
        node_request(node,
                     &(struct gossip_peer_request){
                         .kind = GOSSIP_PEER_BUCKET, .volume = flush->volumes[i].id, .bucket = &STOP},
                     on_flushed, &flush->volumes[i]);
    return flush != NULL && flush->pending_n == 0;
}

size_t node_bucket_wait_end(struct node *node)
{
    struct node_bucket_wait *flush = open_flush(node);
    for (size_t i = 0; flush != NULL && i < flush->volumes_n; i++) {
        struct gossip_bucket_status status;
        const bool has_error =
            gossip_peer_bucket_status(node->peer, &flush->volumes[i].id, &status) && status.error[0] != '\0';
        if (flush->volumes[i].is_pending)
            end_volume(&flush->volumes[i], has_error ? status.error : "the shutdown timeout has expired");
    }
    return flush == NULL ? 1 : flush->failed_n;
}
