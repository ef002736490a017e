/* What a request may do to the bucket. No name gets a second body. A data object is deleted only after an announcement,
 * and no DELETE takes anything that the owner retains, or that the newest recovery point needs. The erasure of an
 * expired volume may delete its own points, and anything else once the prefix has neither a point nor another volume. */
#include "oracle/bucket.h"

#include <stdarg.h>
#include <stdio.h>

void oracle_bucket_request_fail(struct world_bucket *bucket, const char *format, ...)
{
    char text[FAILURE_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    for (size_t i = 0; i < bucket->worlds_n; i++)
        world_fail(bucket->worlds[i], "%s", text);
}

static void mark_all(struct world_bucket *bucket, enum world_mark mark)
{
    for (size_t i = 0; i < bucket->worlds_n; i++)
        oracle_mark(bucket->worlds[i], mark);
}

/* A path, split. */
struct name {
    char address[WORLD_BUCKET_PATH_SIZE];
    const char *key;
    bool is_data, is_record;
    struct replica_id object; /* of data */
    struct bucket_key record;
};

static struct name split_path(const char *path, size_t address_size)
{
    struct name name = {.key = path + address_size};
    snprintf(name.address, sizeof name.address, "%.*s", (int)address_size - 1, path);
    name.is_data = strncmp(name.key, REPLICA_CATALOG_DATA, strlen(REPLICA_CATALOG_DATA)) == 0 &&
                   replica_id_parse(name.key + strlen(REPLICA_CATALOG_DATA), &name.object) == 0;
    name.is_record = bucket_key_parse(name.key, strlen(name.key), &name.record);
    return name;
}

/* Calls visit for each watched volume at that address. */
static void each_volume(struct world_bucket *bucket, const char *address,
                        void (*visit)(struct place place, const void *context), const void *context)
{
    for (size_t i = 0; i < bucket->worlds_n; i++)
        for (struct place place = {bucket->worlds[i], 0}; place.volume < place.world->oracle->volumes_n;
             place.volume++)
            if (strcmp(place_watched(place)->data.bucket.address, address) == 0 &&
                !place.world->oracle->history_lost)
                visit(place, context);
}

/* Writes */

static void check_written_once(struct world_bucket *bucket, const char *path, const struct body *body)
{
    struct replica_hash key;
    replica_merkle_hash_bytes(path, strlen(path), &key);
    const struct replica_hash *first = hash_table_get(&bucket->oracle->bodies, &key);
    if (first == NULL)
        *(struct replica_hash *)hash_table_put(&bucket->oracle->bodies, &key) = body->hash;
    else if (memcmp(first, &body->hash, sizeof *first) != 0)
        oracle_bucket_request_fail(bucket, "an object is written with a second body: %s", path);
}

/* Even without faults, a commit can time out while the voters change. The node's next commit uploads the data again. */
static bool has_failed_commit(const struct world *world, size_t node, uint64_t since_ms)
{
    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *call = world->calls[i];
        if (call->kind == CALL_COMMIT && call->node == node && call->code == REPLICA_E_UNAVAILABLE &&
            call->oracle.answered_ms >= since_ms)
            return true;
    }
    return false;
}

static void count_duplicate(struct world_bucket *bucket, const struct request *request,
                            const struct name *name, const struct body *body)
{
    struct replica_buffer upload = {.size = 0};
    struct replica_hash key;
    replica_pack_uint(&upload, request->node);
    replica_pack_cstr(&upload, name->address);
    replica_buffer_append(&upload, &body->hash, sizeof body->hash);
    replica_merkle_hash_bytes(upload.data, upload.size, &key);
    replica_buffer_close(&upload);
    const uint64_t *last_ms = hash_table_get(&bucket->oracle->uploads, &key);
    if (last_ms != NULL)
        mark_all(bucket, WORLD_MARK_BUCKET_DUPLICATE);
    if (last_ms != NULL && bucket->now_ms < *last_ms + bucket->oracle->unique_ms &&
        !oracle_excuse(bucket->worlds[0], WORLD_EXCUSE_BUCKET_UPLOAD_REPEATED,
                       has_failed_commit(bucket->worlds[0], request->node, *last_ms)))
        oracle_bucket_request_fail(bucket,
                                   "a node uploads the same object twice, although nothing has failed");
    *(uint64_t *)hash_table_put(&bucket->oracle->uploads, &key) = bucket->now_ms;
}

static void note_announcement(struct world_bucket *bucket, const struct body *body)
{
    struct replica_buffer ids;
    replica_buffer_init(&ids);
    (void)bucket_record_read_announcement(body->bytes.data, body->bytes.size, &ids);
    for (size_t at = 0; at < ids.size; at += REPLICA_ID_SIZE)
        (void)hash_table_put(&bucket->oracle->announced, ids.data + at);
    replica_buffer_close(&ids);
}

/* From a later claim on, the volume is a fork, whose data the new owner may delete. */
static void note_claim(struct place place, const void *context)
{
    const struct bucket_key *claim = context;
    struct data_watched *data = &place_watched(place)->data;
    data->is_taken_over = data->is_taken_over || claim->epoch > data->bucket.epoch;
}

static void note_owner(struct place place, const void *context)
{
    const struct bucket_key *owner = context;

    if (replica_id_equal(&owner->id, &place_watched(place)->id))
        place_watched(place)->data.has_won = true;
}

void oracle_bucket_request_written(struct world_bucket *bucket, const struct request *request,
                                   const struct body *body)
{
    const struct name name = split_path(request->path, request->address_size);
    check_written_once(bucket, request->path, body);
    if (name.is_data)
        count_duplicate(bucket, request, &name, body);
    for (size_t i = 0; i < body->extents_n && body->is_false; i++)
        (void)hash_table_put(&bucket->oracle->lied, &body->extents[i].content);
    if (body->is_false)
        mark_all(bucket, WORLD_MARK_BUCKET_LIED);
    if (name.is_record && name.record.kind == BUCKET_KEY_DELETION)
        note_announcement(bucket, body);
    if (name.is_record && name.record.kind == BUCKET_KEY_CLAIM)
        each_volume(bucket, name.address, note_claim, &name.record);
    if (name.is_record && name.record.kind == BUCKET_KEY_OWNER)
        each_volume(bucket, name.address, note_owner, &name.record);
    if (name.is_record && name.record.kind == BUCKET_KEY_POINT &&
        !oracle_bucket_erase_voids(bucket, name.address, request, &name.record))
        oracle_bucket_point_written(bucket, name.address, request->path);
}

/* Deletions */

static void check_unneeded(struct place place, const void *context)
{
    const struct data_watched *data = &place_watched(place)->data;
    for (size_t i = 0; i < data->locations_n && !data->is_taken_over; i++) {
        const struct replica_content_id *content = &data->locations[i].extent.content;
        if (replica_id_equal(&data->locations[i].object, context) &&
            oracle_bucket_is_retained(place, content) && !oracle_bucket_is_safe(place, content) &&
            !oracle_bucket_is_exempt(place.world->options.bucket, content))
            oracle_bucket_request_fail(place.world->options.bucket,
                                       "a DELETE removes data that the volume retains, and has nowhere else");
    }
}

static bool may_erase(struct world_bucket *bucket, const struct name *name)
{
    uint64_t erased_epoch = 0, kept_epoch = 0;
    struct bucket_key newest;
    for (size_t i = 0; i < bucket->worlds_n; i++)
        for (struct place place = {bucket->worlds[i], 0}; place.volume < place.world->oracle->volumes_n;
             place.volume++) {
            const struct data_watched *data = &place_watched(place)->data;
            uint64_t *epoch = data->is_erasing ? &erased_epoch : &kept_epoch;
            if (strcmp(data->bucket.address, name->address) == 0 && data->bucket.epoch > *epoch)
                *epoch = data->bucket.epoch;
        }
    if (name->is_record && name->record.kind == BUCKET_KEY_POINT)
        return name->record.epoch <= erased_epoch;
    if (erased_epoch <= kept_epoch)
        return false;
    return oracle_bucket_point_newest(bucket, name->address, &newest) == NULL;
}

void oracle_bucket_request_deleted(struct world_bucket *bucket, const char *path, size_t address_size)
{
    const struct name name = split_path(path, address_size);
    struct bucket_key newest;
    if (bucket->is_tampered || may_erase(bucket, &name))
        return;

    if (name.is_data) {
        mark_all(bucket, WORLD_MARK_BUCKET_DELETED);
        if (hash_table_get(&bucket->oracle->announced, &name.object) == NULL)
            oracle_bucket_request_fail(bucket, "a DELETE removes a data object without an announcement");
        each_volume(bucket, name.address, check_unneeded, &name.object);
    }
    if (name.is_record && name.record.kind == BUCKET_KEY_POINT &&
        (oracle_bucket_point_newest(bucket, name.address, &newest) == NULL ||
         (newest.epoch == name.record.epoch ? newest.value < name.record.value
                                            : newest.epoch < name.record.epoch)))
        oracle_bucket_request_fail(bucket, "a DELETE removes the newest recovery point");
    if (name.is_data || (name.is_record && name.record.kind == BUCKET_KEY_PART))
        oracle_bucket_point_check_data(bucket, name.address, "after a DELETE");
}
