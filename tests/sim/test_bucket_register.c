/* What voters accept in WRITE_URL and REGISTER, and what they refuse. The test makes the calls in place of a cache. */
#include "bucket_support.h"

#include "bucket/write/bucket_quota.h"
#include "bucket/write/bucket_register.h"
#include "gossip/peer_window.h"
#include "peer/peer.h"
#include "replica/merkle.h"

#include <stdio.h>

#define WRITER 3
#define OTHER  4
#define LENGTH 1000

struct asker {
    struct test_bucket test;
    size_t node, voter;
    enum bucket_method method;
    struct replica_buffer payload, answer;
    int code;
    size_t successes;
    /* The object in hand, which has one content. */
    struct bucket_ticket ticket;
    struct replica_extent extent;
    struct replica_buffer index;
    uint64_t size;
};

static int keep_answer(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct asker *asker = context;
    (void)bucket;
    asker->code = answer->code;
    asker->successes += answer->code == 0;
    replica_buffer_clear(&asker->answer);
    return answer->size == 0 ? 0 : replica_buffer_append(&asker->answer, answer->data, answer->size);
}

/* An edit runs within a step of the peer. */
static int ask_in_step(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct asker *asker = context;
    const struct bucket_question question = {.volume = asker->test.three.volume,
                                             .to = world_store(asker->test.three.world, asker->voter),
                                             .method = asker->method,
                                             .payload = &asker->payload};
    (void)view;
    (void)log;
    return bucket_remote_ask(world_peer(asker->test.three.world, asker->node)->bucket, &question, keep_answer,
                             asker);
}

static bool is_answered(void *context)
{
    return ((struct asker *)context)->code != WORLD_PENDING;
}

static void begin_asking(struct asker *asker, size_t node, enum bucket_method method)
{
    struct world *world = asker->test.three.world;
    asker->node = node;
    asker->method = method;
    asker->code = WORLD_PENDING;
    assert_int_equal(world_edit(world, node, &asker->test.three.views[node], ask_in_step, asker), 0);
}

/* Sends the payload, and clears it. */
static int ask(struct asker *asker, size_t node, enum bucket_method method)
{
    begin_asking(asker, node, method);
    assert_true(world_run_until(asker->test.three.world, is_answered, asker, 20000));
    replica_buffer_clear(&asker->payload);
    return asker->code;
}

static int ask_for_url(struct asker *asker, size_t digest_size)
{
    static const uint8_t digest[GOSSIP_BUCKET_DIGEST_SIZE];
    replica_pack_array(&asker->payload, 3);
    replica_pack_uint(&asker->payload, asker->size);
    replica_pack_uint(&asker->payload, asker->index.size);
    replica_pack_bin(&asker->payload, digest, digest_size);
    return ask(asker, WRITER, BUCKET_METHOD_WRITE_URL);
}

static void begin(struct asker *asker, uint64_t seed)
{
    struct replica_pack_reader reader;
    size_t items;
    *asker = (struct asker){.extent = {.content = {.root = {1}, .length = LENGTH}, .count = 1}};
    test_bucket_default(&asker->test, seed, 5);
    /* After a forged message, the world lets nodes blame each other. */
    world_say(asker->test.three.world, 0,
              &(struct gossip_principal){.store = {{1}}, .role = GOSSIP_ROLE_CACHE}, GOSSIP_MODULE_BUCKET, 0,
              &asker->payload, NULL);
    asker->size = replica_extent_index_pack(&asker->extent, 1, &asker->index);
    assert_int_equal(ask_for_url(asker, GOSSIP_BUCKET_DIGEST_SIZE), 0);
    replica_pack_reader_init(&reader, asker->answer.data, asker->answer.size);
    replica_pack_read_array(&reader, 3, &items);
    replica_pack_read_id(&reader, &asker->ticket.object);
    assert_int_equal(replica_pack_read_id(&reader, &asker->ticket.nonce), 0);
}

static void end(struct asker *asker)
{
    test_sound(asker->test.three.world);
    replica_buffer_close(&asker->payload);
    replica_buffer_close(&asker->answer);
    replica_buffer_close(&asker->index);
    test_bucket_end(&asker->test);
}

static void store_object(struct asker *asker, uint64_t size)
{
    uint8_t body[2 * LENGTH] = {0};
    char key[REPLICA_CATALOG_KEY_SIZE], path[WORLD_BUCKET_PATH_SIZE];
    memcpy(body, asker->index.data, asker->index.size);
    replica_catalog_object_key(&asker->ticket.object, key);
    snprintf(path, sizeof path, TEST_BUCKET "/%s", key);
    world_bucket_write(asker->test.bucket, path, body, size);
}

static void pack_new(struct asker *asker)
{
    replica_pack_array(&asker->payload, 4);
    replica_pack_uint(&asker->payload, BUCKET_REGISTER_NEW);
    replica_pack_id(&asker->payload, &asker->ticket.object);
    replica_pack_id(&asker->payload, &asker->ticket.nonce);
    replica_pack_bin(&asker->payload, asker->index.data, asker->index.size);
}

static int register_new(struct asker *asker, size_t node)
{
    pack_new(asker);
    return ask(asker, node, BUCKET_METHOD_REGISTER);
}

/* The location is listed twice, and is passed off as verified. */
static int register_inherited(struct asker *asker, const struct replica_extent *extent,
                              const struct replica_id *object)
{
    replica_pack_array(&asker->payload, 2);
    replica_pack_uint(&asker->payload, BUCKET_REGISTER_INHERITED);
    replica_pack_array(&asker->payload, 2);
    for (int i = 0; i < 2; i++)
        replica_catalog_edit_pack_location(&asker->payload,
                                           &(struct replica_location){.extent = *extent, .object = *object});
    return ask(asker, OTHER, BUCKET_METHOD_REGISTER);
}

static int keep_location(void *context, const struct replica_location *location)
{
    struct replica_location *only = context;
    assert_int_equal(only->extent.count, 0);
    *only = *location;
    return 0;
}

static struct replica_location only_location(struct asker *asker, const struct replica_content_id *content)
{
    struct replica_volume *replica = world_volume(asker->test.three.world, 0, &asker->test.three.volume);
    struct replica_location only = {.extent.count = 0};
    size_t reads = 0;
    assert_int_equal(replica_catalog_locations(replica_volume_map(replica),
                                               replica_volume_state(replica)->applied_seq, content, &reads,
                                               keep_location, &only),
                     0);
    assert_int_equal(only.extent.count, 1);
    return only;
}

static void expect_claim(struct asker *asker, const struct replica_location *location, size_t node)
{
    const struct replica_id store = world_store(asker->test.three.world, node);
    assert_true(replica_id_equal(&location->claimant, &store));
}

static void a_repeated_registration_moves_no_stamp(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 1);
    store_object(&asker, asker.size);
    assert_int_equal(register_new(&asker, WRITER), 0);
    const struct replica_location first = only_location(&asker, &asker.extent.content);
    expect_claim(&asker, &first, WRITER);
    assert_int_equal(register_new(&asker, WRITER), 0);
    assert_int_equal(only_location(&asker, &asker.extent.content).stamp.hlc, first.stamp.hlc);
    end(&asker);
}

static void an_object_must_exist_with_its_size(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 2);
    assert_int_equal(register_new(&asker, WRITER), REPLICA_E_NOTFOUND);
    store_object(&asker, asker.size - 1);
    assert_int_equal(register_new(&asker, WRITER), REPLICA_E_MISMATCH);
    end(&asker);
}

/* Uploads the payload to the URL of the last answer. Unlike a real writer, it does not check the digest itself. */
static int put_in_step(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct asker *asker = context;
    struct gossip_bucket *bucket = world_peer(asker->test.three.world, WRITER)->bucket;
    struct bucket_grant grant;
    char key[REPLICA_CATALOG_KEY_SIZE];
    (void)view;
    (void)log;
    assert_int_equal(REPLICA_DECODE(asker->answer.data, asker->answer.size, bucket_wire_grant, &grant), 0);
    replica_catalog_object_key(&grant.ticket.object, key);

    struct gossip_bucket_order *order = bucket_call_new_order(
        GOSSIP_BUCKET_PUT, gossip_control_volume(bucket->control, &asker->test.three.volume), key);
    replica_buffer_append(&order->url, grant.url, grant.url_n);
    replica_buffer_append(&order->bytes, asker->payload.data, asker->payload.size);
    return bucket_call_shell(bucket, order, keep_answer, asker);
}

static void a_url_admits_only_the_announced_body(void **state)
{
    (void)state;
    for (uint8_t is_altered = 0; is_altered <= 1; is_altered++) {
        uint8_t body[2 * LENGTH] = {0};
        struct replica_hash hash;
        struct asker asker;
        begin(&asker, 25 /* seed */);
        struct world *world = asker.test.three.world;

        struct bucket_write_url request = {.object = {.size = asker.size, .index_size = asker.index.size}};
        memcpy(body, asker.index.data, asker.index.size);
        replica_merkle_hash_bytes(body, asker.size, &hash);
        memcpy(request.digest, hash.bytes, sizeof hash.bytes);
        REPLICA_ENCODE(&asker.payload, bucket_wire_write_url, &request);
        assert_int_equal(ask(&asker, WRITER, BUCKET_METHOD_WRITE_URL), 0);

        body[asker.size - 1] = is_altered;
        replica_buffer_append(&asker.payload, body, asker.size);
        asker.code = WORLD_PENDING;
        assert_int_equal(world_edit(world, WRITER, &asker.test.three.views[WRITER], put_in_step, &asker), 0);
        assert_true(world_run_until(world, is_answered, &asker, 20000));
        assert_int_equal(asker.code, is_altered ? REPLICA_E_DENIED : 0);
        assert_int_equal(world_bucket_count(asker.test.bucket, TEST_BUCKET_DATA), is_altered ? 0 : 1);
        end(&asker);
    }
}

static void an_id_belongs_to_its_writer(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 3);
    store_object(&asker, asker.size);
    assert_int_equal(register_new(&asker, OTHER), REPLICA_E_MALFORMED);
    end(&asker);
}

/* The voters cannot delete the object, so only its age stands in the way. */
static int refuse_listings(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    (void)node;
    return order->operation == GOSSIP_BUCKET_LIST ? REPLICA_E_UNAVAILABLE : WORLD_BUCKET_PASS;
}

static void an_id_expires_with_the_grace_period(void **state)
{
    (void)state;
    for (int is_late = 0; is_late <= 1; is_late++) {
        struct asker asker;
        begin(&asker, 4);
        world_bucket_set_filter(asker.test.three.world, refuse_listings, NULL);
        store_object(&asker, asker.size);
        world_run_for(asker.test.three.world, TEST_BUCKET_GRACE_MS - (is_late ? 0 : 1000));
        assert_int_equal(register_new(&asker, WRITER), is_late ? REPLICA_E_STALE : 0);
        end(&asker);
    }
}

static void an_inherited_location_is_a_claim_within_a_registered_object(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 5);
    struct replica_extent extent = asker.extent;
    extent.content.root[0] = 2;
    store_object(&asker, asker.size);
    assert_int_equal(register_inherited(&asker, &extent, &asker.ticket.object), REPLICA_E_STALE);
    assert_int_equal(register_new(&asker, WRITER), 0);
    extent.offset++;
    assert_int_equal(register_inherited(&asker, &extent, &asker.ticket.object), REPLICA_E_INVALID);
    extent.offset -= 2;
    assert_int_equal(register_inherited(&asker, &extent, &asker.ticket.object), REPLICA_E_INVALID);
    extent.offset++;
    assert_int_equal(register_inherited(&asker, &extent, &asker.ticket.object), 0);
    const struct replica_location first = only_location(&asker, &extent.content);
    expect_claim(&asker, &first, OTHER);
    assert_int_equal(register_inherited(&asker, &extent, &asker.ticket.object), 0);
    assert_int_equal(only_location(&asker, &extent.content).stamp.hlc, first.stamp.hlc);
    end(&asker);
}

static void a_retired_object_is_not_registered(void **state)
{
    struct replica_op_list list = {0};
    struct asker asker;
    (void)state;
    begin(&asker, 6);
    struct world *world = asker.test.three.world;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .volume = asker.test.three.volume, .ops = &list};
    store_object(&asker, asker.size);
    assert_int_equal(replica_catalog_edit_retire(&list, &asker.ticket.object), 0);
    assert_int_equal(replica_op_list_finish(&list), 0);
    assert_int_equal(world_call_wait(world, world_call_request(world, 0, &request)), 0);
    assert_int_equal(register_new(&asker, WRITER), REPLICA_E_STALE);
    replica_op_list_close(&list);
    end(&asker);
}

static void a_fenced_volume_gets_no_urls_and_no_locations(void **state)
{
    const struct gossip_control_request fence = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .settings.bucket.is_fenced = true};
    struct asker asker;
    (void)state;
    begin(&asker, 7);
    store_object(&asker, asker.size);
    assert_int_equal(
        world_call_wait(asker.test.three.world, world_cluster_control(asker.test.three.world, 0, &fence)), 0);
    assert_int_equal(ask_for_url(&asker, GOSSIP_BUCKET_DIGEST_SIZE), REPLICA_E_READONLY);
    assert_int_equal(register_new(&asker, WRITER), REPLICA_E_READONLY);
    end(&asker);
}

static void malformed_requests_are_refused(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 8);
    assert_int_equal(ask_for_url(&asker, GOSSIP_BUCKET_DIGEST_SIZE - 1), REPLICA_E_MALFORMED);
    asker.size = REPLICA_OBJECT_INDEX_MAX + REPLICA_OBJECT_DATA_MAX + 1;
    assert_int_equal(ask_for_url(&asker, GOSSIP_BUCKET_DIGEST_SIZE), REPLICA_E_MALFORMED);
    asker.index.size--;
    assert_int_equal(register_new(&asker, WRITER), REPLICA_E_MALFORMED);
    asker.extent.count = 2;
    assert_int_equal(register_inherited(&asker, &asker.extent, &asker.ticket.object), REPLICA_E_MALFORMED);
    assert_int_equal(ask(&asker, WRITER, BUCKET_METHOD_REGISTER), REPLICA_E_MALFORMED);
    assert_int_equal(ask(&asker, WRITER, BUCKET_METHOD_COPY), REPLICA_E_MALFORMED);
    end(&asker);
}

/* The content has the longest numbers that a location can have. */
static void the_largest_batch_fits_into_one_record(void **state)
{
    struct replica_location location = {
        .extent = {.content.length = REPLICA_CONTENT_SIZE_MAX, .count = 70000, .offset = 1 << 20}};
    struct replica_op_list list = {0};
    (void)state;
    for (uint32_t i = 0; i <= BUCKET_REGISTER_LOCATIONS_MAX; i++) {
        location.extent.first = 70000 + i;
        assert_int_equal(replica_catalog_edit_add_location(&list, &location), 0);
    }
    assert_true(list.bytes.size <= REPLICA_DELTA_INLINE_MAX);
    replica_op_list_close(&list);
}

/* It runs within a step of the writer, whose catalog has one location for the content. */
static int check_quotas(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct asker *asker = context;
    const struct test_three *three = &asker->test.three;
    struct gossip_bucket *bucket = world_peer(three->world, WRITER)->bucket;
    const struct replica_volume *replica = world_volume(three->world, WRITER, &three->volume);
    const struct replica_location claim = {.extent = asker->extent, .claimant = {{1}}},
                                  verified = {.extent = asker->extent};
    struct bucket_quota quota = {.locations_max = 1};
    (void)view;
    (void)log;
    assert_int_equal(bucket_quota_check(bucket, &quota, replica, &claim), REPLICA_E_TOOBIG);
    assert_int_equal(bucket_quota_check(bucket, &quota, replica, &verified), 0);
    quota.locations_max = 2; /* as if the collector had made space */
    assert_int_equal(bucket_quota_check(bucket, &quota, replica, &claim), REPLICA_E_TOOBIG);
    quota.full_until_ms = bucket->time.now_ms;
    assert_int_equal(bucket_quota_check(bucket, &quota, replica, &claim), 0);
    replica_set_close(&quota.full);
    return 0;
}

static void a_content_with_too_many_locations_gets_no_further_claims(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 20);
    asker.extent.content = test_bucket_publish(&asker.test, WRITER, "a", TEST_BUCKET_DIRECT_BYTES, 1);
    assert_int_equal(
        world_edit(asker.test.three.world, WRITER, &asker.test.three.views[WRITER], check_quotas, &asker), 0);
    end(&asker);
}

static int ask_for_key_with_scope(struct asker *asker, const char *volume)
{
    struct gossip_principal principal = {.role = GOSSIP_ROLE_CACHE, .volumes_n = 1};
    struct replica_hash hash;
    replica_merkle_hash_bytes(volume, strlen(volume), &hash);
    memcpy(principal.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    world_set_principal(asker->test.three.world, OTHER, &principal);
    return ask(asker, OTHER, BUCKET_METHOD_DATA_KEY);
}

static void a_scoped_credential_gets_only_the_keys_of_its_volumes(void **state)
{
    struct asker asker = {.code = 0};
    (void)state;
    test_bucket_encrypted(&asker.test, 22);
    assert_int_equal(ask_for_key_with_scope(&asker, "models"), 0);
    assert_int_equal(asker.answer.size, GOSSIP_BUCKET_SECRET_SIZE);
    assert_int_equal(ask_for_key_with_scope(&asker, "other"), REPLICA_E_DENIED);
    end(&asker);
}

/* Batches */

static struct replica_buffer take_payload(struct asker *asker)
{
    const struct replica_buffer taken = asker->payload;
    asker->payload = (struct replica_buffer){0};
    return taken;
}

static void a_bad_item_of_a_batch_fails_alone(void **state)
{
    struct replica_buffer items[4] = {{0}};
    struct bucket_batch_request request = {.method = BUCKET_METHOD_REGISTER, .n = 4};
    struct bucket_batch_answer answer = {.n = 0};
    struct asker asker;
    (void)state;
    begin(&asker, 20 /* seed */);

    /* The items are garbage, a sound object, a forged id, and an object that was never uploaded. */
    replica_pack_uint(&items[0], 7);
    store_object(&asker, asker.size);
    pack_new(&asker);
    items[1] = take_payload(&asker);
    asker.ticket.nonce.bytes[0] ^= 1;
    pack_new(&asker);
    items[2] = take_payload(&asker);
    struct bucket_grant grant;
    assert_int_equal(ask_for_url(&asker, GOSSIP_BUCKET_DIGEST_SIZE), 0);
    assert_int_equal(REPLICA_DECODE(asker.answer.data, asker.answer.size, bucket_wire_grant, &grant), 0);
    asker.ticket = grant.ticket;
    pack_new(&asker);
    items[3] = take_payload(&asker);

    for (size_t i = 0; i < request.n; i++)
        request.items[i] = (struct bucket_batch_item){.data = items[i].data, .size = items[i].size};
    REPLICA_ENCODE(&asker.payload, bucket_wire_batch_request, &request);
    assert_int_equal(ask(&asker, WRITER, BUCKET_METHOD_BATCH), 0);

    assert_int_equal(REPLICA_DECODE(asker.answer.data, asker.answer.size, bucket_wire_batch_answer, &answer),
                     0);
    assert_int_equal(answer.n, request.n);
    assert_int_equal(answer.items[0].code, REPLICA_E_MALFORMED);
    assert_int_equal(answer.items[1].code, 0);
    assert_int_equal(answer.items[2].code, REPLICA_E_MALFORMED);
    assert_int_equal(answer.items[3].code, REPLICA_E_NOTFOUND);
    const struct replica_location location = only_location(&asker, &asker.extent.content);
    expect_claim(&asker, &location, WRITER);

    for (size_t i = 0; i < request.n; i++)
        replica_buffer_close(&items[i]);
    end(&asker);
}

static void begin_batch_of_urls(struct asker *asker, size_t n)
{
    const struct bucket_write_url url = {.object = {.size = asker->size, .index_size = asker->index.size}};
    struct bucket_batch_request request = {.method = BUCKET_METHOD_WRITE_URL, .n = n};
    struct replica_buffer item = {0};

    REPLICA_ENCODE(&item, bucket_wire_write_url, &url);
    for (size_t i = 0; i < n; i++)
        request.items[i] = (struct bucket_batch_item){.data = item.data, .size = item.size};
    REPLICA_ENCODE(&asker->payload, bucket_wire_batch_request, &request);
    begin_asking(asker, WRITER, BUCKET_METHOD_BATCH);

    replica_buffer_clear(&asker->payload);
    replica_buffer_close(&item);
}

static uint64_t count_signed(const struct asker *asker)
{
    return world_bucket_traffic(asker->test.three.world, 0).requests[GOSSIP_BUCKET_PRESIGN_PUT];
}

static int hold_signatures(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    (void)node;
    return order->operation == GOSSIP_BUCKET_PRESIGN_PUT ? WORLD_BUCKET_HOLD_RESULT : WORLD_BUCKET_PASS;
}

/* The batches wait for longer than the timeout of a silent voter, and none fails or runs twice. */
static void a_busy_voter_queues_batches(void **state)
{
    const size_t batches = 7;
    struct asker asker;
    (void)state;
    begin(&asker, 21 /* seed */);
    struct world *world = asker.test.three.world;
    const uint64_t signed_before = count_signed(&asker);
    asker.successes = 0;

    world_bucket_set_filter(world, hold_signatures, NULL);
    for (size_t i = 0; i < batches; i++)
        begin_batch_of_urls(&asker, BUCKET_BATCH_ITEMS_MAX);
    world_run_for(world, 15000);
    assert_int_equal(count_signed(&asker) - signed_before, 256);
    assert_int_equal(asker.code, WORLD_PENDING);

    world_bucket_set_filter(world, NULL, NULL);
    world_bucket_release(world);
    world_run_for(world, 200);
    assert_int_equal(asker.successes, batches);
    assert_int_equal(count_signed(&asker) - signed_before, batches * BUCKET_BATCH_ITEMS_MAX);
    end(&asker);
}

/* A voter also serves single calls, and begins all of these at once. */
static void single_calls_leave_room_for_batches(void **state)
{
    const size_t singles = 300;
    struct asker asker;
    (void)state;
    begin(&asker, 26 /* seed */);
    struct world *world = asker.test.three.world;
    const struct bucket_write_url url = {.object = {.size = asker.size, .index_size = asker.index.size}};
    const uint64_t signed_before = count_signed(&asker);

    world_bucket_set_filter(world, hold_signatures, NULL);
    REPLICA_ENCODE(&asker.payload, bucket_wire_write_url, &url);
    for (size_t i = 0; i < singles; i++)
        begin_asking(&asker, OTHER, BUCKET_METHOD_WRITE_URL);
    replica_buffer_clear(&asker.payload);
    world_run_for(world, 200);
    assert_int_equal(count_signed(&asker) - signed_before, singles);

    world_bucket_set_filter(world, NULL, NULL);
    begin_batch_of_urls(&asker, 5 /* items */);
    world_run_for(world, 200);
    assert_int_equal(asker.code, 0);
    end(&asker);
}

/* The repetitions wait behind the request, as in the queue of a busy event loop. */
static void a_late_answer_does_not_repeat_a_batch(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 22 /* seed */);
    struct world *world = asker.test.three.world;
    const uint64_t signed_before = count_signed(&asker);

    world_link_set(world, 0, WRITER, &(struct world_link){.delay = {2000, 2000}, .in_order = true});
    begin_batch_of_urls(&asker, 5 /* items */);
    world_run_for(world, 5000);
    assert_int_equal(asker.code, 0);
    assert_int_equal(count_signed(&asker) - signed_before, 5);
    end(&asker);
}

static void a_lost_batch_is_sent_again(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 23 /* seed */);
    struct world *world = asker.test.three.world;

    world_link_cut(world, WRITER, 0);
    begin_batch_of_urls(&asker, 5 /* items */);
    world_run_for(world, 100);
    assert_int_equal(asker.code, WORLD_PENDING);

    world_link_mend(world, WRITER, 0);
    world_run_for(world, 2000);
    assert_int_equal(asker.code, 0);
    end(&asker);
}

static uint64_t count_signed_by_all(const struct world *world)
{
    uint64_t n = 0;
    for (size_t voter = 0; voter < 3; voter++)
        n += world_bucket_traffic(world, voter).requests[GOSSIP_BUCKET_PRESIGN_PUT];
    return n;
}

/* The writer pauses between its inquiries. Together with the round trip, that is longer than a voter may be silent. */
static void a_writer_stays_with_a_busy_voter(void **state)
{
    const struct world_link slow = {.delay = {1500, 1500}, .in_order = true};
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 27 /* seed */, 4 /* nodes */);
    struct world *world = test.three.world;

    world_bucket_set_filter(world, hold_signatures, NULL);
    test_bucket_put(&test, WRITER, "f", TEST_BUCKET_DIRECT_BYTES, 1 /* seed */);
    (void)world_view_commit_start(world, WRITER, &test.three.views[WRITER]);
    world_run_for(world, 500);
    for (size_t voter = 0; voter < 3; voter++)
        world_link_set(world, voter, WRITER, &slow);

    world_run_for(world, 8000);
    assert_int_equal(count_signed_by_all(world), 1);
    test_bucket_end(&test);
}

static enum gossip_window_state state_of_uploads(struct world *world)
{
    return gossip_peer_bucket_window(world_peer(world, WRITER), true, world_time(world, WRITER).now_ms).state;
}

/* `remora top` and `doctor` take their verdict from that state. */
static void a_writer_knows_that_it_waits_for_the_voters(void **state)
{
    struct asker asker;
    (void)state;
    begin(&asker, 28 /* seed */);
    struct world *world = asker.test.three.world;

    /* Each voter has a queue of one batch more than it can check at once. */
    world_bucket_set_filter(world, hold_signatures, NULL);
    for (asker.voter = 0; asker.voter < 3; asker.voter++)
        for (size_t i = 0; i < 5; i++)
            begin_batch_of_urls(&asker, BUCKET_BATCH_ITEMS_MAX);
    test_bucket_put(&asker.test, WRITER, "f", TEST_BUCKET_DIRECT_BYTES, 1 /* seed */);
    struct world_call *commit = world_view_commit_start(world, WRITER, &asker.test.three.views[WRITER]);
    world_run_for(world, 200);

    world_bucket_set_filter(world, NULL, NULL);
    world_bucket_release(world);
    bool has_known = false;
    while (world_call_code(commit) == WORLD_PENDING) {
        world_run_for(world, 1);
        has_known = has_known || state_of_uploads(world) == GOSSIP_WINDOW_VOTERS_BUSY;
    }
    assert_true(has_known);
    assert_int_equal(world_call_code(commit), 0);
    assert_int_equal(state_of_uploads(world), GOSSIP_WINDOW_AMPLE);
    end(&asker);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_repeated_registration_moves_no_stamp),
        cmocka_unit_test(an_object_must_exist_with_its_size),
        cmocka_unit_test(a_url_admits_only_the_announced_body),
        cmocka_unit_test(an_id_belongs_to_its_writer),
        cmocka_unit_test(an_id_expires_with_the_grace_period),
        cmocka_unit_test(an_inherited_location_is_a_claim_within_a_registered_object),
        cmocka_unit_test(a_retired_object_is_not_registered),
        cmocka_unit_test(a_fenced_volume_gets_no_urls_and_no_locations),
        cmocka_unit_test(malformed_requests_are_refused),
        cmocka_unit_test(the_largest_batch_fits_into_one_record),
        cmocka_unit_test(a_content_with_too_many_locations_gets_no_further_claims),
        cmocka_unit_test(a_scoped_credential_gets_only_the_keys_of_its_volumes),
        cmocka_unit_test(a_bad_item_of_a_batch_fails_alone),
        cmocka_unit_test(a_busy_voter_queues_batches),
        cmocka_unit_test(a_late_answer_does_not_repeat_a_batch),
        cmocka_unit_test(a_lost_batch_is_sent_again),
        cmocka_unit_test(single_calls_leave_room_for_batches),
        cmocka_unit_test(a_writer_stays_with_a_busy_voter),
        cmocka_unit_test(a_writer_knows_that_it_waits_for_the_voters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
