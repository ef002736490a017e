#include "point_support.h"

#include <stdio.h>

#define PATIENT_MS 60000

struct path {
    char text[WORLD_BUCKET_PATH_SIZE];
};

static struct path path_of(const char *key)
{
    struct path path;
    snprintf(path.text, sizeof path.text, TEST_BUCKET "/%s", key);
    return path;
}

/* Requests */

struct world_call *test_point_start(struct world *world, size_t node, const struct replica_id *volume,
                                    enum gossip_bucket_request_kind kind)
{
    static const struct gossip_bucket_request STATUS = {.kind = GOSSIP_BUCKET_STATUS},
                                              FLUSH = {.kind = GOSSIP_BUCKET_FLUSH},
                                              STOP = {.kind = GOSSIP_BUCKET_STOP};
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_BUCKET,
                                                .volume = *volume,
                                                .timeout_ms = PATIENT_MS,
                                                .bucket = kind == GOSSIP_BUCKET_STATUS  ? &STATUS
                                                          : kind == GOSSIP_BUCKET_FLUSH ? &FLUSH
                                                                                        : &STOP};
    return world_call_request(world, node, &request);
}

int test_point_flush(struct test_bucket *test, size_t node)
{
    struct world *world = test->three.world;
    const int rv =
        world_call_wait(world, test_point_start(world, node, &test->three.volume, GOSSIP_BUCKET_FLUSH));
    test_sound(world);
    return rv;
}

struct gossip_bucket_status test_point_status(struct world *world, size_t node,
                                              const struct replica_id *volume)
{
    struct world_call *call = test_point_start(world, node, volume, GOSSIP_BUCKET_STATUS);
    struct gossip_bucket_status status;
    struct replica_pack_reader reader;
    assert_int_equal(world_call_wait(world, call), 0);
    replica_pack_reader_init(&reader, world_call_answer(call)->data, world_call_answer(call)->size);
    assert_int_equal(gossip_bucket_status_read(&reader, &status), 0);
    return status;
}

static bool contains(const struct replica_buffer *bytes, const char *words)
{
    return bytes->size > 0 && memmem(bytes->data, bytes->size, words, strlen(words)) != NULL;
}

bool test_point_says(const struct world_call *call, const char *words)
{
    return contains(world_call_answer(call), words);
}

/* The bucket */

static bool find_key(const struct test_bucket *test, enum bucket_key_kind kind, size_t index,
                     struct bucket_key *ret_key)
{
    const struct path directory = path_of(bucket_key_directory(kind));
    const struct world_object *object;
    for (size_t i = 0; (object = world_bucket_object(test->bucket, directory.text, i)) != NULL; i++) {
        const char *key = object->path + sizeof TEST_BUCKET;
        if (bucket_key_parse(key, strlen(key), ret_key) && ret_key->kind == kind && index-- == 0)
            return true;
    }
    return false;
}

size_t test_point_count(const struct test_bucket *test, enum bucket_key_kind kind)
{
    struct bucket_key key;
    size_t n = 0;
    while (find_key(test, kind, n, &key))
        n++;
    return n;
}

struct bucket_key test_point_key(const struct test_bucket *test, enum bucket_key_kind kind, size_t index)
{
    struct bucket_key key = {.epoch = 0};
    assert_true(find_key(test, kind, index, &key));
    return key;
}

static void read_part(struct test_bucket *test, const struct bucket_point *point, size_t index,
                      struct replica_buffer *ret_bytes)
{
    const struct bucket_point_part *part = &point->parts[index];
    assert_true(
        world_bucket_read(test->bucket, path_of(bucket_record_part_key(point, part).text).text, ret_bytes));
    assert_true(bucket_record_part_is_intact(part, ret_bytes->data, ret_bytes->size));
}

struct bucket_point test_point_newest(struct test_bucket *test)
{
    struct bucket_key newest = {.epoch = 0}, key;
    struct replica_buffer bytes = {.size = 0};
    struct bucket_point point;
    for (size_t i = 0; find_key(test, BUCKET_KEY_POINT, i, &key); i++)
        if (bucket_key_is_newer_point(&key, &newest))
            newest = key;
    assert_true(world_bucket_read(test->bucket, path_of(bucket_key_format(&newest).text).text, &bytes));
    assert_int_equal(bucket_record_read_point(bytes.data, bytes.size, &point), 0);
    for (size_t i = 0; i < point.archive.parts_n; i++)
        read_part(test, &point, i, &bytes);
    replica_buffer_close(&bytes);
    return point;
}

bool test_point_has(struct test_bucket *test, const char *name)
{
    struct bucket_point point = test_point_newest(test);
    struct replica_buffer bytes = {.size = 0};
    bool has = false;
    for (size_t i = 0; i < point.archive.parts_n && !has; i++) {
        read_part(test, &point, i, &bytes);
        has = contains(&bytes, name);
    }
    replica_buffer_close(&bytes);
    bucket_record_close_point(&point);
    return has;
}

/* Faults */

int test_point_filter_puts(void *context, size_t node, const struct gossip_bucket_order *order)
{
    const struct test_point_filter *filter = context;
    (void)node;
    return order->operation == GOSSIP_BUCKET_PUT &&
                   strncmp(order->key, filter->directory, strlen(filter->directory)) == 0
               ? filter->verdict
               : WORLD_BUCKET_PASS;
}

static bool has_held(void *world)
{
    return world_bucket_held(world) > 0;
}

void test_point_await_held(struct world *world)
{
    const bool is_held = world_run_until(world, has_held, world, PATIENT_MS);
    test_sound(world);
    assert_true(is_held);
}
