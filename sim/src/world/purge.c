#include "sim/purge.h"

#include "replica/merkle.h"
#include "replica/purge.h"
#include "replica/purge_plan.h"
#include "replica/scan.h"
#include "sim/bucket.h"
#include "sim/lean.h"
#include "world/inside.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ASKING_MS 60000

static void ignore_sharer(void *context, const struct replica_purge_sharer *sharer)
{
    (void)context;
    (void)sharer;
}

int purge_commit(struct world *world, size_t node, struct replica_view *view,
                 const struct replica_purge_plan *plan, struct world_call **ret_call)
{
    const struct replica_view_options options = replica_view_info(view)->options;
    struct replica_op_list ops = {.op_count = 0};
    struct replica_buffer conditions = {0};
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT,
                                                .view = options.id,
                                                .ops = &ops,
                                                .conditions = &conditions,
                                                .timeout_ms = world->options.commit_timeout_ms};
    struct replica_id id = {{0}};
    replica_u64_encode(world->calls_n, id.bytes);
    int rv = world_lean_want_trees(world, node, &options.volume)
                 ? REPLICA_E_BUSY
                 : replica_purge_plan_build(plan, view, &id, ignore_sharer, NULL, &ops);
    if (rv == 0)
        rv = replica_op_list_finish(&ops);
    if (rv == 0)
        rv = replica_purge_plan_add_conditions(view, &ops, &conditions);
    if (rv == 0 && ops.op_count > 0) {
        *ret_call = world_call_request(world, node, &request);
        oracle_purge_watch(world, node, &options.volume);
    }
    replica_op_list_close(&ops);
    replica_buffer_close(&conditions);
    return rv;
}

struct world_call *purge_begin(struct world *world, size_t node, const struct replica_id *view,
                               const char *path, struct replica_purge_plan **ret_plan)
{
    struct replica_view *found = world_view_find(world, node, view);
    struct world_call *call = NULL;
    world_trace(world, "node %zu purges %s", node, path);
    if (found != NULL &&
        replica_purge_plan_new(found, (struct replica_path){path, strlen(path)}, true, ret_plan) == 0)
        (void)purge_commit(world, node, found, *ret_plan, &call);
    return call;
}

struct world_call *world_purge_start(struct world *world, size_t node, const struct replica_id *view,
                                     const char *path)
{
    struct replica_purge_plan *plan = NULL;
    struct world_call *call = purge_begin(world, node, view, path, &plan);
    replica_purge_plan_destroy(&plan);
    return call;
}

static bool has_survey_ended(void *survey)
{
    const struct gossip_survey_result *result;
    return gossip_survey_poll(survey, &result) == 0;
}

const struct gossip_survey_result *world_purge_survey(struct world *world, size_t node,
                                                      const struct replica_id *volume,
                                                      struct gossip_survey **ret_survey)
{
    static const struct gossip_survey_result NONE;
    const struct gossip_survey_result *result = &NONE;
    const struct replica_id id = gossip_rpc_id(world->now_ms);
    if (gossip_survey_new(gossip_peer_rpc(world_peer(world, node)), volume,
                          &replica_purge_state(world_volume(world, node, volume))->digest, &id,
                          ret_survey) != 0)
        abort();
    if (!world_run_until(world, has_survey_ended, *ret_survey, ASKING_MS) ||
        gossip_survey_poll(*ret_survey, &result) != 0)
        world_fail(world, "a survey of node %zu does not end", node);
    oracle_purge_surveyed(world, node, volume, result);
    return result;
}

static bool has_call_ended(void *call)
{
    return !gossip_rpc_is_running(call);
}

size_t world_purge_forget(struct world *world, size_t node, const char *name, uint64_t dead_for_ms)
{
    struct gossip_readers_forget forget = {
        .has_dead_for = name == NULL, .dead_for_ms = dead_for_ms, .names_n = name != NULL};
    const struct replica_id id = gossip_rpc_id(world->now_ms);
    size_t n = 0;
    snprintf(forget.names[0], sizeof forget.names[0], "%s", name == NULL ? "" : name);
    if (gossip_readers_forget_start(gossip_peer_rpc(world_peer(world, node)), &id, &forget) != 0)
        abort();
    if (!world_run_until(world, has_call_ended, &forget.call, ASKING_MS))
        world_fail(world, "node %zu does not finish forgetting", node);
    for (size_t i = 0; i < forget.matches_n; i++) {
        n += forget.matches[i].is_forgotten;
        for (size_t at = 0; forget.matches[i].is_forgotten && at < world->options.nodes; at++)
            world->nodes[at].is_forgotten |=
                replica_id_equal(&world->nodes[at].disk.store, &forget.matches[i].store);
    }
    gossip_readers_forget_close(&forget);
    return n;
}

/* A node that is down has no open store of contents, but the log has the head of each content. */
static bool has_content(const struct disk *disk, const struct replica_content_id *content)
{
    struct replica_scan scan = REPLICA_SCAN(disk->log, "Cc", 2);
    bool is_found = false;
    if (disk->contents != NULL)
        return replica_contents_state(disk->contents, content) != REPLICA_CONTENTS_ABSENT;
    while (!is_found && replica_scan_next(&scan))
        is_found = memmem(scan.rest, scan.rest_n, content->root, sizeof content->root) != NULL;
    (void)replica_scan_end(&scan);
    return is_found;
}

static bool is_in_records(struct replica_kv *kv, const void *bytes)
{
    struct replica_kv_cursor *cursor;
    bool is_found = false;
    if (replica_kv_cursor_open(kv, &cursor) != 0)
        return false;
    for (replica_kv_cursor_seek(cursor, "", 0); !is_found && replica_kv_cursor_valid(cursor);
         replica_kv_cursor_next(cursor)) {
        const uint8_t *value;
        size_t n;
        replica_kv_cursor_value(cursor, &value, &n);
        is_found = n > 0 && memmem(value, n, bytes, WORLD_SECRET_BYTES) != NULL;
    }
    (void)replica_kv_cursor_close(&cursor);
    return is_found;
}

/* Op lists and bundles have the data of small files. */
static bool is_in_contents(struct node *node, const void *bytes)
{
    struct replica_delta list = {.ops = NULL};
    struct replica_buffer buffer = {0};
    struct replica_content_id after = {0};
    enum replica_contents_state state;
    bool is_found = false;
    while (!is_found && node->disk.contents != NULL &&
           replica_contents_next(node->disk.contents, after.length > 0 ? &after : NULL, &list.ops_content,
                                 &state) == 0) {
        const uint8_t *data;
        size_t n;
        after = list.ops_content;
        is_found = storage_peek_ops(node, &list, &buffer, &data, &n) == 0 &&
                   memmem(data, n, bytes, WORLD_SECRET_BYTES) != NULL;
    }
    replica_buffer_close(&buffer);
    return is_found;
}

bool world_purge_finds(const struct world *world, size_t node, const void *bytes, size_t n)
{
    const struct disk *disk = &node_at(world, node)->disk;
    struct replica_content_id content;
    assert(n >= WORLD_SECRET_BYTES);
    replica_merkle_content(bytes, n, &content);
    return has_content(disk, &content) || is_in_records(disk->log, bytes) ||
           is_in_records(disk->map, bytes) ||
           (n <= REPLICA_INLINE_MAX && is_in_contents(node_at(world, node), bytes));
}

bool world_purge_finds_in_bucket(struct world_bucket *bucket, const char *address, const void *bytes)
{
    struct replica_buffer body = {.size = 0};
    const struct world_object *object;
    bool is_found = false;
    for (size_t i = 0; !is_found && (object = world_bucket_object(bucket, address, i)) != NULL; i++)
        is_found = !objects_find(bucket, object->path)->is_late &&
                   world_bucket_read(bucket, object->path, &body) && body.size > 0 &&
                   memmem(body.data, body.size, bytes, WORLD_SECRET_BYTES) != NULL;
    replica_buffer_close(&body);
    return is_found;
}
