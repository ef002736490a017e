#include "sim/shared.h"

#include "gossip/answer.h"
#include "replica/contents_draft_note.h"
#include "replica/merkle.h"
#include "replica/view_shared.h"
#include "world/inside.h"

#include <stdlib.h>
#include <string.h>

#define MOVED_AT_ONCE 2 /* entries in one step, so that the rename of a small directory takes several */

static const char *const change_names[] = {"mkdir",  "create",           "chmod",  "remove",  "link",
                                           "rename", "rename-noreplace", "rename", "exchange"};

static struct replica_path path_of(const char *text)
{
    return (struct replica_path){text, strlen(text)};
}

static struct world_call *add_call(struct world *world, enum call_kind kind, size_t node,
                                   const struct replica_id *view, const char *path)
{
    struct world_call *call = call_add(world, kind, node);
    const struct replica_view *found = world_view_find(world, node, view);
    call->view = *view;
    call->path = strdup(path);
    if (call->path == NULL)
        abort();
    if (found != NULL && kind != CALL_EDIT)
        call->volume = oracle_index(world, &replica_view_info(found)->options.volume);
    return call;
}

static struct world_call *ask(struct world *world, struct world_call *call, const char *verb,
                              struct gossip_peer_request request)
{
    request.view = call->view;
    request.timeout_ms = world->options.commit_timeout_ms;
    request.context = call;
    world_trace(world, "node %zu is asked to %s %s %s (%llu)", call->node, verb, call->path,
                call->to == NULL ? "" : call->to, (unsigned long long)call->token);
    call_ask(world, call, &request);
    return call;
}

struct world_call *world_shared_open_start(struct world *world, size_t node, const struct replica_id *volume)
{
    struct world_call *call = call_add(world, CALL_OPEN, node);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN,
                                          .timeout_ms = world->options.commit_timeout_ms,
                                          .view_options = {.volume = *volume, .flags = REPLICA_VIEW_SHARED}};
    call->volume = oracle_watch(world, volume);
    call_ask(world, call, &request);
    return call;
}

struct world_call *world_shared_refresh_start(struct world *world, size_t node, const struct replica_id *view)
{
    return ask(world, add_call(world, CALL_REFRESH, node, view, ""), "refresh",
               (struct gossip_peer_request){.kind = GOSSIP_PEER_REFRESH});
}

struct world_call *world_shared_publish_start(struct world *world, size_t node, const struct replica_id *view,
                                              const char *path, bool appends)
{
    return ask(
        world, add_call(world, CALL_PUBLISH, node, view, path), "publish",
        (struct gossip_peer_request){.kind = GOSSIP_PEER_PUBLISH, .path = path_of(path), .appends = appends});
}

size_t world_shared_lost(const struct world_call *call)
{
    return call->code != 0
               ? 0
               : GOSSIP_ANSWER(struct gossip_committed, call->answer.data, call->answer.size).lost_n;
}

/* Changes */

static int require_absent(struct replica_view *view, const char *path)
{
    struct replica_version version = {0};
    const int rv = replica_view_lookup(view, path_of(path), &version);
    replica_version_close(&version);
    return rv == 0 ? REPLICA_E_EXISTS : rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int make(const struct world_call *call, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_entry entry = {.kind = call->change == WORLD_MKDIR ? REPLICA_KIND_DIRECTORY
                                                                            : REPLICA_KIND_FILE,
                                        .mode = WORLD_SHARED_MODE,
                                        .uid = (uint32_t)call->token};
    const int rv = require_absent(view, call->path);
    return rv != 0 ? rv : replica_view_put(view, path_of(call->path), &entry, log);
}

static int toggle_mode(const struct world_call *call, struct replica_view *view, struct replica_kv_batch *log)
{
    struct replica_version version = {0};
    int rv = replica_view_lookup(view, path_of(call->path), &version);
    version.entry.mode ^= 0100;
    if (rv == 0)
        rv = replica_view_write(view, path_of(call->path), &version.entry, log);
    replica_version_close(&version);
    return rv;
}

static int run_change(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct world_call *call = context;
    const struct replica_path path = path_of(call->path), to = path_of(call->to == NULL ? "" : call->to);
    struct replica_id object = {{0xff}};
    const int rv = call->change == WORLD_RENAME_NOREPLACE ? require_absent(view, call->to) : 0;
    replica_u64_encode(call->token, object.bytes + 8);
    switch (call->change) {
    case WORLD_MKDIR:
    case WORLD_CREATE:
        return make(call, view, log);
    case WORLD_CHMOD:
        return toggle_mode(call, view, log);
    case WORLD_REMOVE:
        return replica_view_remove(view, path, log);
    case WORLD_LINK:
        return replica_view_link(view, path, to, &object, log);
    case WORLD_EXCHANGE:
        return replica_view_exchange(view, path, to, MOVED_AT_ONCE, log);
    default:
        return rv != 0 ? rv
                       : replica_view_rename(view, path, to,
                                             call->change == WORLD_RENAME_WHOLE ? 0 : MOVED_AT_ONCE, log);
    }
}

struct world_call *world_shared_change_start(struct world *world, size_t node, const struct replica_id *view,
                                             enum world_change change, const char *path, const char *to)
{
    struct world_call *call = add_call(world, CALL_CHANGE, node, view, path);
    call->change = change;
    if (to != NULL && (call->to = strdup(to)) == NULL)
        abort();
    return ask(world, call, change_names[change],
               (struct gossip_peer_request){.kind = GOSSIP_PEER_CHANGE, .edit = run_change});
}

/* Writes */

static int find_written(const struct world_call *call, struct replica_view *view,
                        struct replica_version *ret_version)
{
    const struct replica_path path = path_of(call->path);
    int rv = call->rebases ? replica_view_shared_lookup_committed(view, path, ret_version)
                           : replica_view_lookup(view, path, ret_version);
    if (rv == REPLICA_E_NOTFOUND) {
        ret_version->entry = (struct replica_entry){.kind = REPLICA_KIND_FILE, .mode = WORLD_SHARED_MODE};
        rv = 0;
    }
    if (rv == 0 && ret_version->entry.kind != REPLICA_KIND_FILE)
        return REPLICA_E_ISDIR;
    return rv == 0 && call->rebases && ret_version->entry.size != call->base_size ? REPLICA_E_STALE : rv;
}

static int name_draft(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct world_call *call = context;
    struct replica_version version = {0};
    int rv = find_written(call, view, &version);
    version.entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_DRAFT, .draft = call->draft};
    version.entry.size = call->size;
    if (rv == 0 && call->rebases)
        rv = replica_view_shared_revert(view, path_of(call->path), log);
    if (rv == 0)
        rv = replica_view_write(view, path_of(call->path), &version.entry, log);
    if (rv == 0)
        replica_draft_note_put(REPLICA_DRAFT_SYNCED, call->draft, log);
    replica_version_close(&version);
    return rv;
}

struct world_call *world_shared_write_start(struct world *world, size_t node, const struct replica_id *view,
                                            const char *path, const void *bytes, size_t n,
                                            const size_t *rebases)
{
    struct world_call *call = add_call(world, CALL_EDIT, node, view, path);
    call->edit = EDIT_OTHER;
    call->oracle.superseded = true; /* Only a publication has to commit it. */
    call->rebases = rebases != NULL;
    call->base_size = rebases == NULL ? 0 : *rebases;
    call->size = n;
    call->bytes = malloc(n + 1);
    if (call->bytes == NULL)
        abort();
    memcpy(call->bytes, bytes, n);
    replica_merkle_content(bytes, n, &call->content);
    const int rv = world_node_is_up(world, node) ? drafts_write(node_at(world, node), call) : 0;
    if (rv == 0)
        return ask(world, call, "write",
                   (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_EDIT, .edit = name_draft});
    call->code = storage_ends_life(world, node, 0) ? WORLD_GONE : rv;
    return call;
}
