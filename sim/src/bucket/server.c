/* What requests do to the simulated bucket. Each takes effect atomically when it arrives, and listings are consistent. */
#include "bucket/inside.h"

#include "replica/error.h"
#include "replica/number.h"
#include "replica/pack.h"
#include "world/inside.h"

#include <stdio.h>

/* Requests */

static int put(struct world_bucket *bucket, const struct request *request, struct body *body)
{
    if (bucket->faults.is_full)
        return REPLICA_E_NOSPACE;
    objects_put(bucket, request->path, body);
    oracle_bucket_request_written(bucket, request, body);
    return 0;
}

/* A reader without a key sees only the header of an encrypted object. */
static int get_with_other_key(const struct request *request, const struct body *body,
                              struct replica_buffer *out)
{
    static const uint8_t SALT[GOSSIP_BUCKET_SALT_SIZE];
    const struct gossip_bucket_header header = gossip_bucket_encryption_header(&body->encryption, SALT);
    return gossip_bucket_encryption_is_on(&request->encryption)
               ? REPLICA_E_MISMATCH
               : replica_buffer_append(out, &header, sizeof header);
}

static int get(struct world_bucket *bucket, const struct request *request, const struct body *body,
               struct replica_buffer *out)
{
    const uint64_t rest = request->offset < body->size ? body->size - request->offset : 0;
    const uint64_t size = request->size == 0 || request->size > rest ? rest : request->size;
    if (request->operation == GOSSIP_BUCKET_GET && size > GOSSIP_BUCKET_BODY_MAX)
        return REPLICA_E_TOOBIG;
    if (memcmp(&request->encryption, &body->encryption, sizeof body->encryption) != 0)
        return get_with_other_key(request, body, out);
    if (size > 0 && !(body->is_hollow && request->operation == GOSSIP_BUCKET_FETCH))
        objects_read(bucket, body, request->offset, size, out);
    return 0;
}

static int list(struct world_bucket *bucket, const struct request *request, struct replica_buffer *out)
{
    const bool continues = strcmp(request->other_path, request->path) >= 0;
    const size_t first = continues ? objects_seek(bucket, request->other_path) +
                                         (objects_find(bucket, request->other_path) != NULL)
                                   : objects_seek(bucket, request->path);
    size_t n = 0;
    while (n < bucket->options.page_keys && objects_has_prefix(bucket, first + n, request->path))
        n++;
    if (n == 0 && !continues)
        oracle_bucket_erase_found_empty(bucket, request);
    replica_buffer_append(out, &(bool){objects_has_prefix(bucket, first + n, request->path)}, sizeof(bool));
    for (size_t i = first; i < first + n; i++) {
        const struct world_object *object = &bucket->objects[i].public;
        struct gossip_bucket_listed listed = {.size = object->size, .modified_ms = object->modified_ms};
        snprintf(listed.key, sizeof listed.key, "%s", object->path + request->address_size);
        replica_buffer_append(out, &listed, sizeof listed);
    }
    return 0;
}

/* out may be NULL. */
static int delete_all(struct world_bucket *bucket, const struct request *request, struct replica_buffer *out)
{
    bool is_gone[GOSSIP_BUCKET_BATCH_MAX];
    int rv = 0;
    struct replica_pack_reader reader;
    size_t n = 0, size;
    const char *key;
    replica_pack_reader_init(&reader, request->keys.data, request->keys.size);
    replica_pack_read_array(&reader, GOSSIP_BUCKET_BATCH_MAX, &n);
    for (size_t i = 0; i < n && replica_pack_read_str(&reader, GOSSIP_BUCKET_KEY_MAX, &key, &size) == 0;
         i++) {
        char path[WORLD_BUCKET_PATH_SIZE];
        snprintf(path, sizeof path, "%.*s%.*s", (int)request->address_size, request->path, (int)size, key);
        is_gone[i] = bucket->faults.held == NULL || strcmp(path, bucket->faults.held) != 0;
        if (!is_gone[i])
            rv = REPLICA_E_DENIED;
        else if (objects_remove(bucket, path))
            oracle_bucket_request_deleted(bucket, path, request->address_size);
    }
    if (reader.failed)
        return REPLICA_E_IO;

    if (rv != 0 && out != NULL)
        replica_buffer_append(out, is_gone, n * sizeof *is_gone);
    return rv;
}

int server_execute(struct world_bucket *bucket, const struct request *request, struct replica_buffer *out)
{
    const enum gossip_bucket_operation operation = request->operation;
    if (bucket->now_ms > request->expires_ms)
        return REPLICA_E_DENIED;
    if (operation == GOSSIP_BUCKET_PUT)
        return put(bucket, request, request->body);
    if (operation == GOSSIP_BUCKET_LIST)
        return list(bucket, request, out);
    if (operation == GOSSIP_BUCKET_DELETE)
        return delete_all(bucket, request, out);
    const struct object *object =
        objects_find(bucket, operation == GOSSIP_BUCKET_COPY ? request->other_path : request->path);
    if (object == NULL)
        return REPLICA_E_NOTFOUND;
    if (operation == GOSSIP_BUCKET_COPY)
        return put(bucket, request, object->body);
    if (operation != GOSSIP_BUCKET_HEAD)
        return get(bucket, request, object->body, out);
    replica_buffer_append(out, &(uint64_t){object->body->size}, sizeof(uint64_t));
    return 0;
}

/* A token bucket that holds the uploads of 100 ms. */
bool server_admit_upload(struct world_bucket *bucket)
{
    const uint64_t now_us = bucket->now_ms * 1000, burst_us = 100000;

    if (bucket->options.uploads_per_s == 0)
        return true;
    if (bucket->admitted_until_us > now_us + burst_us)
        return false;

    bucket->admitted_until_us =
        replica_max(bucket->admitted_until_us, now_us) + 1000000 / bucket->options.uploads_per_s;
    return true;
}

void server_close_request(struct request *request)
{
    objects_body_release(&request->body);
    replica_buffer_close(&request->keys);
}

/* Late requests */

void server_delay(struct world_bucket *bucket, const struct request *request, uint64_t due_ms)
{
    size_t at = bucket->late_n;
    if (request->operation != GOSSIP_BUCKET_PUT && request->operation != GOSSIP_BUCKET_COPY &&
        request->operation != GOSSIP_BUCKET_DELETE)
        return;
    bucket->late = world_grow(bucket->late, bucket->late_n++, &bucket->late_capacity, sizeof *bucket->late);
    for (; at > 0 && bucket->late[at - 1].due_ms > due_ms; at--)
        bucket->late[at] = bucket->late[at - 1];
    struct request *late = &bucket->late[at];
    *late = *request;
    late->due_ms = due_ms;
    late->body = objects_body_share(request->body);
    replica_buffer_init(&late->keys);
    replica_buffer_append(&late->keys, request->keys.data, request->keys.size);
}

static void execute_late(struct world_bucket *bucket, uint64_t until_ms)
{
    while (bucket->late_n > 0 && bucket->late[0].due_ms <= until_ms) {
        struct request request = bucket->late[0];
        memmove(bucket->late, bucket->late + 1, --bucket->late_n * sizeof *bucket->late);
        if (request.due_ms > bucket->now_ms)
            bucket->now_ms = request.due_ms;
        const size_t objects_n = bucket->objects_n;
        (void)server_execute(bucket, &request, NULL);
        if (bucket->objects_n > objects_n) {
            struct object *created = objects_find(bucket, request.path);
            created->is_late = true;
            created->left_ms = request.left_ms;
        }
        server_close_request(&request);
    }
}

/* Worlds */

void server_attach(struct world_bucket *bucket, struct world *world)
{
    assert(bucket->worlds_n < BUCKET_WORLDS_MAX);
    bucket->worlds[bucket->worlds_n++] = world;
    world->now_ms = world->queue.now_ms = bucket->now_ms;
}

void server_detach(struct world_bucket *bucket, struct world *world)
{
    size_t kept = 0;
    for (size_t i = 0; i < bucket->worlds_n; i++)
        if (bucket->worlds[i] != world)
            bucket->worlds[kept++] = bucket->worlds[i];
    bucket->worlds_n = kept;
}

static void catch_up(struct world *other, struct world *world)
{
    if (other->now_ms < world->now_ms)
        world_run_for(other, world->now_ms - other->now_ms);
    if (other->failed)
        world_fail(world, "in the other cluster, at %s", other->failure);
}

void server_advance(struct world_bucket *bucket, struct world *world)
{
    if (!bucket->is_advancing) {
        bucket->is_advancing = true;
        for (size_t i = 0; i < bucket->worlds_n; i++)
            if (bucket->worlds[i] != world)
                catch_up(bucket->worlds[i], world);
        bucket->is_advancing = false;
    }
    execute_late(bucket, world->now_ms);
    if (bucket->now_ms < world->now_ms)
        bucket->now_ms = world->now_ms;
}
