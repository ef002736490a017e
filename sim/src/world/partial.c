#include "sim/partial.h"

#include "world/inside.h"

#include <stdio.h>
#include <string.h>

#define PAGE_NAMES 50

struct world_call *world_partial_open_start(struct world *world, size_t node, const struct replica_id *volume,
                                            const char *tag)
{
    struct world_call *call = call_add(world, CALL_OPEN, node);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN,
                                          .timeout_ms = world->options.commit_timeout_ms,
                                          .view_options = {.volume = *volume, .is_lazy = true}};
    struct replica_view_version *version = &request.view_options.version;
    if (tag != NULL) {
        request.view_options.flags = REPLICA_VIEW_READ_ONLY;
        version->kind = REPLICA_VIEW_TAG;
        snprintf(version->text, sizeof version->text, "%s", tag);
    }
    call->volume = oracle_watch(world, volume);
    call_ask(world, call, &request);
    return call;
}

struct world_call *world_partial_await_start(struct world *world, size_t node, const struct replica_id *view,
                                             const char *path)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_NAMES,
        .view = *view,
        .needs_whole = path == NULL,
        .read = {.path = {path, path == NULL ? 0 : strlen(path)}, .names_max = PAGE_NAMES}};
    return world_call_request(world, node, &request);
}
