/* Views of nodes: opened, committed, reloaded and read. Their edits are in edit.c. */
#include "world/inside.h"

#include "gossip/answer.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define READ_ATTEMPTS                                                                                        \
    3 /* of a damaged content: while it is FILLED, once it is synced, and after it was fetched again */

struct world_call *world_view_open_start(struct world *world, size_t node, const struct replica_id *volume)
{
    struct world_call *call = call_add(world, CALL_OPEN, node);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN,
                                          .timeout_ms = world->options.commit_timeout_ms};
    call->volume = oracle_watch(world, volume);
    request.view_options.volume = *volume;
    call_ask(world, call, &request);
    return call;
}

struct replica_id world_view_opened(const struct world_call *call)
{
    if (call->kind != CALL_OPEN || call->code != 0)
        return (struct replica_id){{0}};
    return GOSSIP_ANSWER(struct gossip_opened, call->answer.data, call->answer.size).view;
}

int world_view_open(struct world *world, size_t node, const struct replica_id *volume,
                    struct replica_id *ret_view)
{
    struct world_call *call = world_view_open_start(world, node, volume);
    int rv = world_call_wait(world, call);
    if (rv == 0)
        *ret_view = world_view_opened(call);
    return rv;
}

struct replica_view *world_view_find(const struct world *world, size_t node, const struct replica_id *view)
{
    const struct gossip_peer *peer = node_at(world, node)->peer;
    return peer == NULL ? NULL : replica_view_find(gossip_peer_views(peer), view);
}

struct world_call *world_view_ask(struct world *world, size_t node, enum call_kind kind,
                                  struct gossip_peer_request *request)
{
    struct world_call *call = call_add(world, kind, node);
    struct replica_view *found = world_view_find(world, node, &request->view);
    if (request->timeout_ms == 0)
        request->timeout_ms = world->options.commit_timeout_ms;
    call->view = request->view;
    call->ranks = request->group.size;
    call->rank = request->group.rank;
    if (found != NULL)
        call->volume = oracle_index(world, &replica_view_info(found)->options.volume);
    world_trace(world, "node %zu is asked for %s%s (%llu)", node, call->ranks > 0 ? "group " : "",
                call_name(kind), (unsigned long long)call->token);
    call_ask(world, call, request);
    return call;
}

struct world_call *world_view_commit_start(struct world *world, size_t node, const struct replica_id *view)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = *view, .message.user = {true, 1000, "user"}};
    return world_view_ask(world, node, CALL_COMMIT, &request);
}

struct world_call *world_view_group_commit_start(struct world *world, size_t node,
                                                 const struct replica_id *view,
                                                 const struct gossip_group_call *group, uint32_t timeout_ms)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = *view, .group = *group, .timeout_ms = timeout_ms};
    return world_view_ask(world, node, CALL_COMMIT, &request);
}

struct world_call *world_view_reload_start(struct world *world, size_t node, const struct replica_id *view)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD, .view = *view};
    return world_view_ask(world, node, CALL_RELOAD, &request);
}

int world_view_commit(struct world *world, size_t node, const struct replica_id *view)
{
    return world_call_wait(world, world_view_commit_start(world, node, view));
}

int world_view_reload(struct world *world, size_t node, const struct replica_id *view)
{
    return world_call_wait(world, world_view_reload_start(world, node, view));
}

/* Reading */

static int fetch(struct world *world, size_t node, const struct replica_id *volume,
                 const struct replica_content_id *content)
{
    struct world_call *call = call_add(world, CALL_FETCH, node);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH, .volume = *volume, .content = *content};
    call_ask(world, call, &request);
    return world_call_wait(world, call);
}

/* What is found damaged is let go of, and comes from others. */
static int read_content(struct world *world, size_t at, const struct replica_id *volume,
                        const struct replica_content_id *content, struct replica_buffer *ret_bytes)
{
    uint8_t *room = replica_buffer_reserve(ret_bytes, (size_t)content->length + 1);
    int rv = REPLICA_E_CORRUPT;
    size_t n = 0;
    if (room == NULL)
        abort();
    for (int i = 0; i < READ_ATTEMPTS && rv == REPLICA_E_CORRUPT; i++) {
        /* The store sets a FILLED content aside only after its sync. */
        if (i > 0 &&
            replica_contents_state(node_at(world, at)->disk.contents, content) == REPLICA_CONTENTS_FILLED)
            world_run_for(world, 2 * FLUSH_MS_MAX);
        if (node_at(world, at)->peer == NULL)
            return WORLD_GONE;
        rv = replica_contents_state(node_at(world, at)->disk.contents, content) < REPLICA_CONTENTS_FILLED
                 ? fetch(world, at, volume, content)
                 : 0;
        if (rv == 0 && node_at(world, at)->peer == NULL)
            return WORLD_GONE;
        if (rv == 0)
            rv = replica_contents_read(node_at(world, at)->disk.contents, content, 0, room,
                                       (size_t)content->length, &n);
    }
    if (rv == 0)
        oracle_read(world, at, content, room, n);
    if (rv == 0)
        ret_bytes->size += n;
    return rv;
}

static int read_blob(struct world *world, size_t at, const struct replica_id *volume,
                     const struct replica_blob *blob, struct replica_buffer *ret_bytes)
{
    switch (blob->kind) {
    case REPLICA_BLOB_INLINE:
        return replica_buffer_append(ret_bytes, blob->data, blob->size);
    case REPLICA_BLOB_DRAFT:
        return drafts_read(node_at(world, at), blob->draft, ret_bytes);
    case REPLICA_BLOB_CONTENT:
        break;
    }
    return read_content(world, at, volume, &blob->content, ret_bytes);
}

static int look_up(struct world *world, size_t node, const struct replica_id *view, const char *path,
                   struct replica_version *ret_version, struct replica_id *ret_volume)
{
    struct replica_path where = {.text = path, .size = strlen(path)};
    struct replica_view *found = world_view_find(world, node, view);
    if (found == NULL)
        return node_at(world, node)->peer == NULL ? WORLD_GONE : REPLICA_E_NOTFOUND;
    *ret_volume = replica_view_info(found)->options.volume;
    return replica_view_lookup(found, where, ret_version);
}

int world_view_read(struct world *world, size_t node, const struct replica_id *view, const char *path,
                    struct replica_buffer *ret_bytes)
{
    struct replica_version version;
    struct replica_id volume;
    int rv;
    replica_buffer_clear(ret_bytes);
    replica_version_init(&version);
    rv = look_up(world, node, view, path, &version, &volume);
    if (rv == REPLICA_E_CORRUPT && life_ends_damaged(world, node, rv)) { /* its map is made anew */
        rv = world_view_reload(world, node, view);
        if (rv == 0)
            rv = look_up(world, node, view, path, &version, &volume);
    }
    if (rv == 0 && version.entry.kind != REPLICA_KIND_FILE)
        rv = REPLICA_E_ISDIR;
    if (rv == 0)
        rv = read_blob(world, node, &volume, &version.entry.blob, ret_bytes);
    replica_version_close(&version);
    return rv;
}
