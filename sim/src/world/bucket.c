/* What a driver of a world may do with its bucket. */
#include "world/inside.h"

#include "replica/catalog.h"

#include <stdlib.h>

/* The bucket and its objects */

void world_bucket_options_default(struct world_bucket_options *options)
{
    *options = (struct world_bucket_options){
        .latency = {.min_ms = 5, .max_ms = 25}, .give_up_ms = 1000, .page_keys = GOSSIP_BUCKET_BATCH_MAX};
}

struct world_bucket *world_bucket_new(const struct world_bucket_options *options)
{
    struct world_bucket *bucket = calloc(1, sizeof *bucket);
    if (bucket == NULL)
        abort();
    bucket->options = *options;
    bucket->oracle = oracle_bucket_new();
    return bucket;
}

void world_bucket_destroy(struct world_bucket **ref)
{
    struct world_bucket *bucket = *ref;
    if (bucket == NULL)
        return;
    assert(bucket->worlds_n == 0);
    for (size_t i = 0; i < bucket->objects_n; i++) {
        free(bucket->objects[i].public.path);
        objects_body_release(&bucket->objects[i].body);
    }
    for (size_t i = 0; i < bucket->late_n; i++)
        server_close_request(&bucket->late[i]);
    oracle_bucket_destroy(&bucket->oracle);
    free(bucket->objects);
    free(bucket->late);
    free(bucket);
    *ref = NULL;
}

struct world_bucket_faults *world_bucket_faults(struct world_bucket *bucket)
{
    return &bucket->faults;
}

const struct world_object *world_bucket_object(const struct world_bucket *bucket, const char *prefix,
                                               size_t index)
{
    const size_t at = objects_seek(bucket, prefix) + index;
    return objects_has_prefix(bucket, at, prefix) ? &bucket->objects[at].public : NULL;
}

size_t world_bucket_count(const struct world_bucket *bucket, const char *prefix)
{
    size_t n = 0;
    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++)
        n++;
    return n;
}

uint64_t world_bucket_bytes(const struct world_bucket *bucket, const char *prefix)
{
    uint64_t bytes = 0;
    for (size_t at = objects_seek(bucket, prefix); objects_has_prefix(bucket, at, prefix); at++)
        bytes += bucket->objects[at].public.size;
    return bytes;
}

static bool has_slot(const struct body *body, const struct replica_extent *slot)
{
    for (size_t i = 0; i < body->extents_n; i++)
        if (replica_content_id_equal(&body->extents[i].content, &slot->content) &&
            slot->first >= body->extents[i].first &&
            slot->first < body->extents[i].first + body->extents[i].count)
            return true;
    return false;
}

/* The bytes of an extent that the objects [first, end) have. */
static uint64_t count_shared(const struct object *first, const struct object *end,
                             const struct replica_extent *extent)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < extent->count; i++) {
        const struct replica_extent slot = replica_extent_part(extent, extent->first + i, 1);
        const struct object *other = first;
        while (other < end && !has_slot(other->body, &slot))
            other++;
        bytes += other < end ? replica_extent_size(&slot) : 0;
    }
    return bytes;
}

uint64_t world_bucket_duplicate_bytes(const struct world_bucket *bucket, const char *prefix)
{
    const size_t first = objects_seek(bucket, prefix);
    uint64_t bytes = 0;
    for (size_t at = first; objects_has_prefix(bucket, at, prefix); at++)
        for (size_t i = 0; i < bucket->objects[at].body->extents_n; i++)
            bytes += count_shared(&bucket->objects[first], &bucket->objects[at],
                                  &bucket->objects[at].body->extents[i]);
    return bytes;
}

bool world_bucket_read(struct world_bucket *bucket, const char *path, struct replica_buffer *ret_body)
{
    const struct object *object = objects_find(bucket, path);
    replica_buffer_clear(ret_body);
    if (object != NULL)
        objects_read(bucket, object->body, 0, object->body->size, ret_body);
    return object != NULL;
}

static void replace(struct world_bucket *bucket, const char *path, struct replica_buffer *bytes)
{
    struct body *body = objects_body_new(bytes, NULL, 0);
    bucket->is_tampered = bucket->is_tampered || objects_find(bucket, path) != NULL ||
                          strstr(path, "/" REPLICA_CATALOG_DATA) == NULL;
    objects_put(bucket, path, body);
    objects_body_release(&body);
}

void world_bucket_write(struct world_bucket *bucket, const char *path, const void *body, size_t n)
{
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    replica_buffer_append(&bytes, body, n);
    replace(bucket, path, &bytes);
}

bool world_bucket_flip(struct world_bucket *bucket, const char *path, uint64_t offset)
{
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    if (!world_bucket_read(bucket, path, &bytes))
        return false;
    assert(offset < bytes.size);
    bytes.data[offset] ^= 1;
    replace(bucket, path, &bytes);
    return true;
}

bool world_bucket_remove(struct world_bucket *bucket, const char *path)
{
    bucket->is_tampered = true;
    return objects_remove(bucket, path);
}

/* The nodes as its clients */

static bool is_meant(size_t at, size_t node)
{
    return node == WORLD_NODE_NONE || node == at;
}

struct world_bucket_traffic world_bucket_traffic(const struct world *world, size_t node)
{
    struct world_bucket_traffic sum = {0};
    for (size_t at = 0; at < world->options.nodes; at++) {
        const struct world_bucket_traffic *traffic = &world->nodes[at].bucket.traffic;
        if (!is_meant(at, node))
            continue;
        for (size_t i = 0; i < GOSSIP_BUCKET_OPERATIONS_N; i++)
            sum.requests[i] += traffic->requests[i];
        sum.trial_requests += traffic->trial_requests;
        sum.sent_bytes += traffic->sent_bytes;
        sum.received_bytes += traffic->received_bytes;
    }
    return sum;
}

size_t world_bucket_pending(const struct world *world, size_t node)
{
    return transfer_count(world, node, false);
}

size_t world_bucket_held(const struct world *world)
{
    return world->abandoned_n + transfer_count(world, WORLD_NODE_NONE, true);
}

void world_bucket_release(struct world *world)
{
    transfer_release_all(world);
}

void world_bucket_set_filter(struct world *world, world_bucket_filter_fn *filter, void *context)
{
    world->bucket_filter = filter;
    world->bucket_filter_context = context;
}

void world_bucket_set_reachable(struct world *world, size_t node, bool is_reachable)
{
    for (size_t at = 0; at < world->options.nodes; at++)
        if (is_meant(at, node))
            world->nodes[at].bucket.is_cut_off = !is_reachable;
}

void world_bucket_set_credentials(struct world *world, size_t node, bool has_credentials)
{
    node_at(world, node)->bucket.has_credentials = has_credentials;
}

void world_bucket_set_key(struct world *world, size_t node, struct replica_id key_id)
{
    node_at(world, node)->bucket.key_id = key_id;
}

void world_bucket_set_liar(struct world *world, size_t node, bool lies)
{
    node_at(world, node)->bucket.lies = lies;
}

/* Requests */

struct world_call *world_bucket_ask(struct world *world, size_t node, const struct replica_id *volume,
                                    enum gossip_bucket_request_kind kind)
{
    static const struct gossip_bucket_request REQUESTS[] = {
        [GOSSIP_BUCKET_COLLECT] = {.kind = GOSSIP_BUCKET_COLLECT},
        [GOSSIP_BUCKET_STATUS] = {.kind = GOSSIP_BUCKET_STATUS},
        [GOSSIP_BUCKET_FLUSH] = {.kind = GOSSIP_BUCKET_FLUSH},
        [GOSSIP_BUCKET_STOP] = {.kind = GOSSIP_BUCKET_STOP}};
    assert(kind < sizeof REQUESTS / sizeof *REQUESTS);
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_BUCKET,
                                                .volume = *volume,
                                                .bucket = &REQUESTS[kind],
                                                .timeout_ms = world->options.commit_timeout_ms};
    return world_call_request(world, node, &request);
}
