/* A node's shell carries out the orders of gossip/bucket.h. Each order is a *transfer*, which has at most one event in
 * the queue:
 *
 *   STARTING ──▸ SENDING ──▸ ARRIVING ──▸ RECEIVING ──▸ ENDING
 *
 * An upload waits in THROTTLED between its attempts.
 * An order that fails, or needs no request, skips to ENDING. Bytes pass the node's link in segments, so that transfers
 * share it with each other and with messages. */
#include "bucket/inside.h"

#include "bucket/format/bucket_key.h"
#include "gossip/origin.h"
#include "replica/contents_buffer.h"
#include "replica/contents_origin.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/object_head.h"
#include "replica/pack.h"
#include "world/hollow.h"
#include "world/inside.h"
#include "world/origin.h"

#include <stdio.h>
#include <stdlib.h>

#define SEGMENT_BYTES ((uint64_t)64 * 1024)
/* The shell's HTTP client repeats a throttled request with these settings. */
#define ATTEMPTS_MAX 6
#define BACKOFF_MS   200

enum stage { STARTING, THROTTLED, SENDING, ARRIVING, RECEIVING, ENDING };

struct transfer {
    struct transfer *next;
    struct world *world;
    size_t node;
    struct gossip_bucket_order *order;
    struct request request;
    enum stage stage;
    uint64_t serial; /* of its event; other events are void */
    uint64_t due_ms;
    struct gossip_random random;
    enum world_bucket_verdict verdict;
    bool is_held;
    bool is_charged;   /* Its result has a place in the queue of the event loop. */
    unsigned attempts; /* of its request */
    uint64_t passed;   /* bytes of this stage */
    struct replica_buffer data;
    int code;
    uint32_t pause_ms;
    size_t extent; /* FETCH: the next piece to store */
    uint32_t slot;
};

static const char *const NAMES[GOSSIP_BUCKET_OPERATIONS_N] = {
    "DIGEST", "PUT",         "GET",         "FETCH",  "HEAD",   "LIST",    "DELETE",
    "COPY",   "PRESIGN_GET", "PRESIGN_PUT", "CANCEL", "KEY_ID", "DATA_KEY"};

static struct node *node_of(const struct transfer *transfer)
{
    return node_at(transfer->world, transfer->node);
}

static struct world_bucket *bucket_of(const struct transfer *transfer)
{
    return transfer->world->options.bucket;
}

static void plan(struct transfer *transfer, enum stage stage, uint64_t due_ms)
{
    struct event *event = queue_event_new(EVENT_BUCKET, due_ms, transfer->node, node_of(transfer)->life, 0);
    if (stage != transfer->stage)
        transfer->passed = 0;
    transfer->stage = stage;
    transfer->due_ms = due_ms;
    event->batch = transfer->serial = ++transfer->world->transfer_events;
    queue_push(&transfer->world->queue, event);
}

static void end_with(struct transfer *transfer, int code)
{
    const uint64_t wait_ms = code == REPLICA_E_UNAVAILABLE ? bucket_of(transfer)->options.give_up_ms : 0;
    transfer->code = code;
    plan(transfer, ENDING, transfer->world->now_ms + wait_ms);
}

static uint64_t after_latency(struct transfer *transfer)
{
    return transfer->world->now_ms + draw_delay(&transfer->random, &bucket_of(transfer)->options.latency);
}

static void destroy(struct transfer *transfer)
{
    gossip_bucket_order_destroy(&transfer->order);
    server_close_request(&transfer->request);
    replica_buffer_close(&transfer->data);
    free(transfer);
}

/* An object has either only hollow pieces, or none. */
static bool is_hollow(const struct transfer *transfer)
{
    return transfer->order->extents_n > 0 && hollow_is(&transfer->order->extents[0].content);
}

static uint64_t segment_bytes(const struct transfer *transfer, const struct lane *lane)
{
    if (is_hollow(transfer))
        return hollow_flow_segment_bytes(lane);

    /* A segment takes at least a millisecond, which must not limit a fast link. */
    const uint64_t fastest = replica_max(bucket_of(transfer)->options.bytes_per_s, lane->bytes_per_s);
    return fastest == 0 ? UINT64_MAX : SEGMENT_BYTES + fastest / 250;
}

/* Hollow data is there to be timed, so the fractions of a millisecond that its segments take must add up. */
static uint64_t ms_at_rate(const struct transfer *transfer, uint64_t size, uint64_t rate)
{
    const uint64_t before = is_hollow(transfer) ? transfer->passed : 0;
    return (before + size) * 1000 / rate - before * 1000 / rate;
}

/* Passes the next segment of `total` bytes, counts it, and plans the same stage again. False: all have passed. */
static bool pass_segment(struct transfer *transfer, struct lane *lane, uint64_t total, uint64_t *counter)
{
    const uint64_t rate = bucket_of(transfer)->options.bytes_per_s, now_ms = transfer->world->now_ms;
    const uint64_t size = replica_min(total - transfer->passed, segment_bytes(transfer, lane));
    if (size == 0)
        return false;
    const uint64_t link_ms = link_lane_pass(lane, now_ms, size);
    const uint64_t rate_ms = rate == 0 ? now_ms : now_ms + ms_at_rate(transfer, size, rate);
    transfer->passed += size;
    *counter += size;
    plan(transfer, transfer->stage, link_ms > rate_ms ? link_ms : rate_ms);
    return true;
}

/* Starting */

static void write_leaf_ids(const struct gossip_bucket_order *order, struct replica_buffer *body)
{
    struct replica_head_cursor cursor = {0};
    struct replica_extent chunk;

    for (size_t at = order->bytes.size - order->leaf_ids_size; at < order->bytes.size;) {
        struct replica_leaf_ids leaves = {0};
        if (!replica_object_head_next(order->extents, order->extents_n, &cursor, &chunk))
            abort();

        (void)replica_merkle_leaves(body->data + chunk.offset, replica_extent_size(&chunk), leaves.ids);
        memcpy(body->data + at, &leaves, sizeof leaves);
        at += sizeof leaves;
    }
}

/* Its own bytes are the object's index, which names the pieces. So their hash stands for the whole body. */
static int make_hollow_body(struct transfer *transfer)
{
    const struct gossip_bucket_order *order = transfer->order;
    struct replica_buffer index = {0};

    replica_buffer_append(&index, order->bytes.data, order->bytes.size);
    struct body *body = objects_body_new(&index, order->extents, order->extents_n);
    body->is_hollow = true;
    body->encryption = order->encryption;
    transfer->request.body = body;

    for (size_t i = 0; i < order->extents_n; i++) {
        const struct replica_extent *extent = &order->extents[i];
        assert(hollow_is(&extent->content));
        if (replica_contents_state(node_of(transfer)->contents, &extent->content) < REPLICA_CONTENTS_FILLED)
            return REPLICA_E_ABSENT;
        body->size += replica_extent_size(extent);
    }
    return 0;
}

static int make_body(struct transfer *transfer)
{
    if (is_hollow(transfer))
        return make_hollow_body(transfer);

    const struct gossip_bucket_order *order = transfer->order;
    struct node *node = node_of(transfer);
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    replica_buffer_append(&bytes, order->bytes.data, order->bytes.size);
    const int rv = objects_append_pieces(node->disk.contents, order->extents, order->extents_n, &bytes);
    if (rv != 0) {
        replica_buffer_close(&bytes);
        return rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
    }
    for (size_t i = order->bytes.size; node->bucket.lies && i < bytes.size; i++)
        bytes.data[i] ^= 1;
    write_leaf_ids(order, &bytes);

    struct body *body = objects_body_new(&bytes, order->extents, order->extents_n);
    if (bucket_of(transfer)->options.borrows_data) {
        struct replica_buffer head = {0};
        replica_buffer_append(&head, body->bytes.data, order->bytes.size);
        replica_buffer_close(&body->bytes);
        body->bytes = head;
    }
    body->is_false = node->bucket.lies && body->size > order->bytes.size;
    node->bucket.has_lied = node->bucket.has_lied || body->is_false;
    body->encryption = order->encryption;
    transfer->request.body = body;
    return 0;
}

/* The range that spans the extents. It is empty if they are all holes. */
static void span_extents(const struct gossip_bucket_order *order, struct request *request)
{
    request->offset = request->size = 0;
    for (const struct replica_extent *extent = order->extents; extent < order->extents + order->extents_n;
         extent++) {
        if (extent->is_hole)
            continue;
        if (request->size == 0)
            request->offset = extent->offset;
        assert(extent->offset >= request->offset);
        const uint64_t size = extent->offset + replica_extent_size(extent) - request->offset;
        request->size = size > request->size ? size : request->size;
    }
}

static int make_request(struct transfer *transfer)
{
    const struct gossip_bucket_order *order = transfer->order;
    struct request *request = &transfer->request;
    const enum gossip_bucket_operation operation = order->operation;
    *request = (struct request){.operation = operation,
                                .node = transfer->node,
                                .address_size = strlen(order->bucket) + 1,
                                .volume = order->volume,
                                .encryption = order->encryption,
                                .offset = order->offset,
                                .size = order->size,
                                .expires_ms = UINT64_MAX};
    snprintf(request->path, sizeof request->path, "%s/%s", order->bucket, order->key);
    if (order->other_key[0] != '\0')
        snprintf(request->other_path, sizeof request->other_path, "%s/%s",
                 operation == GOSSIP_BUCKET_COPY ? order->other_bucket : order->bucket, order->other_key);
    if (operation == GOSSIP_BUCKET_DELETE)
        replica_buffer_append(&request->keys, order->bytes.data, order->bytes.size);
    if (operation == GOSSIP_BUCKET_FETCH)
        span_extents(order, request);
    if (order->bytes.size > GOSSIP_BUCKET_BODY_MAX)
        return REPLICA_E_TOOBIG;
    return operation == GOSSIP_BUCKET_PUT || operation == GOSSIP_BUCKET_DIGEST ? make_body(transfer) : 0;
}

/* A simulated data key consists of the id of the bucket key and the volume's salt. */
static bool has_key(const struct transfer *transfer)
{
    const struct gossip_bucket_order *order = transfer->order;
    const struct replica_id *key_id = &node_of(transfer)->bucket.key_id;
    _Static_assert(sizeof order->data_key == sizeof order->encryption, "they fill a key");
    if (order->operation == GOSSIP_BUCKET_KEY_ID)
        return !replica_id_is_zero(key_id);
    if (order->has_data_key)
        return memcmp(order->data_key, &order->encryption, sizeof order->data_key) == 0;
    return !gossip_bucket_encryption_is_on(&order->encryption) ||
           replica_id_equal(key_id, &order->encryption.key) || order->operation == GOSSIP_BUCKET_HEAD ||
           order->operation == GOSSIP_BUCKET_PRESIGN_GET || order->operation == GOSSIP_BUCKET_PRESIGN_PUT;
}

static int authorize(struct transfer *transfer)
{
    const struct gossip_bucket_order *order = transfer->order;
    const enum gossip_bucket_operation operation = order->operation;
    if (!has_key(transfer))
        return REPLICA_E_DENIED;
    if (operation == GOSSIP_BUCKET_DIGEST)
        return 0;
    if (operation == GOSSIP_BUCKET_PUT && order->has_digest &&
        memcmp(order->digest, transfer->request.body->hash.bytes, REPLICA_HASH_SIZE) != 0)
        return REPLICA_E_MISMATCH;
    if (order->origin != NULL && operation != GOSSIP_BUCKET_PRESIGN_GET && order->url.size > 0)
        return 0; /* The origin checks its link. */
    if (order->url.size == 0 || order->origin != NULL)
        return node_of(transfer)->bucket.has_credentials ? 0 : REPLICA_E_DENIED;
    if (operation != GOSSIP_BUCKET_PUT && operation != GOSSIP_BUCKET_GET && operation != GOSSIP_BUCKET_FETCH)
        return REPLICA_E_DENIED;
    return url_check(&order->url, &transfer->request) ? 0 : REPLICA_E_DENIED;
}

static void append_salt(struct transfer *transfer)
{
    uint8_t salt[GOSSIP_BUCKET_SALT_SIZE] = {0};
    replica_u64_encode(gossip_random_below(&transfer->random, UINT64_MAX), salt);
    replica_buffer_append(&transfer->data, salt, sizeof salt);
}

/* False: the order needs a request. */
static bool answer_locally(struct transfer *transfer)
{
    const struct gossip_bucket_order *order = transfer->order;
    uint8_t digest[GOSSIP_BUCKET_DIGEST_SIZE] = {0};
    if (order->operation == GOSSIP_BUCKET_DIGEST) {
        memcpy(digest, transfer->request.body->hash.bytes, REPLICA_HASH_SIZE);
        replica_buffer_append(&transfer->data, digest, sizeof digest);
        if (gossip_bucket_encryption_is_on(&order->encryption))
            append_salt(transfer);
        return true;
    }
    if (order->operation == GOSSIP_BUCKET_KEY_ID)
        return replica_buffer_append(&transfer->data, &node_of(transfer)->bucket.key_id, REPLICA_ID_SIZE) ==
               0;
    if (order->operation == GOSSIP_BUCKET_DATA_KEY)
        return replica_buffer_append(&transfer->data, &order->encryption, sizeof order->encryption) == 0;
    if (order->origin != NULL ||
        (order->operation != GOSSIP_BUCKET_PRESIGN_GET && order->operation != GOSSIP_BUCKET_PRESIGN_PUT))
        return false;
    replica_buffer_append(&transfer->data, &order->valid_ms, sizeof order->valid_ms);
    url_sign(order, transfer->request.path, transfer->world->now_ms + order->valid_ms, &transfer->data);
    return true;
}

static int ask_filter(struct transfer *transfer)
{
    const struct world *world = transfer->world;
    const int verdict = world->bucket_filter == NULL ? WORLD_BUCKET_PASS
                                                     : world->bucket_filter(world->bucket_filter_context,
                                                                            transfer->node, transfer->order);
    if (verdict < 0)
        return verdict;
    transfer->verdict = (enum world_bucket_verdict)verdict;
    return 0;
}

static bool is_reachable(const struct transfer *transfer)
{
    return !node_of(transfer)->bucket.is_cut_off && !bucket_of(transfer)->faults.is_down;
}

static bool is_upload(const struct transfer *transfer)
{
    return transfer->order->operation == GOSSIP_BUCKET_PUT && transfer->order->extents_n > 0;
}

/* A throttled upload is refused before its body is sent. */
static void attempt(struct transfer *transfer)
{
    transfer->attempts++;
    if (!is_upload(transfer) || server_admit_upload(bucket_of(transfer))) {
        plan(transfer, SENDING, transfer->world->now_ms);
        return;
    }

    if (transfer->attempts == 1)
        node_of(transfer)->bucket.throttles++;
    if (transfer->attempts == ATTEMPTS_MAX) {
        end_with(transfer, REPLICA_E_UNAVAILABLE);
        return;
    }

    const uint64_t pause_ms = draw_between(&transfer->random, 0, BACKOFF_MS << (transfer->attempts - 1));
    plan(transfer, THROTTLED, after_latency(transfer) + pause_ms);
}

static void start(struct transfer *transfer)
{
    int rv = make_request(transfer);
    if (rv == 0)
        rv = ask_filter(transfer);
    if (rv == 0)
        rv = authorize(transfer);
    if (rv != 0 || answer_locally(transfer)) {
        if (transfer->verdict == WORLD_BUCKET_HOLD)
            transfer->verdict = WORLD_BUCKET_HOLD_RESULT;
        end_with(transfer, rv);
    } else if (transfer->request.operation == GOSSIP_BUCKET_FETCH && transfer->request.size == 0) {
        plan(transfer, RECEIVING, transfer->world->now_ms);
    } else if (is_reachable(transfer)) {
        attempt(transfer);
    } else {
        end_with(transfer, REPLICA_E_UNAVAILABLE);
    }
}

/* The request */

static void send_body(struct transfer *transfer)
{
    struct node *node = node_of(transfer);
    const struct body *body = transfer->request.body;
    if (body == NULL || !pass_segment(transfer, &node->up, body->size, &node->bucket.traffic.sent_bytes))
        plan(transfer, ARRIVING, after_latency(transfer));
}

/* From now on, the sender can no longer prevent that the request arrives. */
static void leave_to_network(struct transfer *transfer)
{
    transfer->request.left_ms = bucket_of(transfer)->now_ms;
}

static void repeat_later(struct transfer *transfer)
{
    struct world_bucket *bucket = bucket_of(transfer);

    leave_to_network(transfer);
    server_delay(bucket, &transfer->request,
                 transfer->world->now_ms + draw_between(&transfer->random, 0, bucket->faults.late_ms));
}

static bool gets_object(const struct transfer *transfer)
{
    return transfer->request.operation == GOSSIP_BUCKET_GET ||
           transfer->request.operation == GOSSIP_BUCKET_FETCH;
}

static void spoil_data(struct transfer *transfer)
{
    const struct world_bucket_faults *faults = &bucket_of(transfer)->faults;
    struct replica_buffer *data = &transfer->data;
    /* Nothing could detect wrong bytes from an origin. */
    if (transfer->order->origin == NULL && draw_chance(&transfer->random, faults->wrong_percent))
        data->data[gossip_random_below(&transfer->random, data->size)] ^= 1;
    if (draw_chance(&transfer->random, faults->cut_percent)) {
        data->size = gossip_random_below(&transfer->random, data->size);
        transfer->code = REPLICA_E_UNAVAILABLE;
    }
}

static int ask_origin(struct transfer *transfer)
{
    const struct gossip_bucket_order *order = transfer->order;

    if (gossip_origin_traits(order->origin->origin.kind)->has_links) {
        const int rv = origin_link_serve(transfer->world, order, &transfer->data, &transfer->pause_ms);
        if (rv != 0 || !gets_object(transfer))
            return rv;
    }
    return origin_get(transfer->world, order->origin, &transfer->request, &transfer->data);
}

static void arrive(struct transfer *transfer)
{
    struct world_bucket *bucket = bucket_of(transfer);
    if (!is_reachable(transfer) || draw_chance(&transfer->random, bucket->faults.error_percent)) {
        end_with(transfer, REPLICA_E_UNAVAILABLE);
        return;
    }
    if (draw_chance(&transfer->random, bucket->faults.late_percent)) {
        repeat_later(transfer);
        end_with(transfer, REPLICA_E_UNAVAILABLE);
        return;
    }
    transfer->code = transfer->order->origin != NULL
                         ? ask_origin(transfer)
                         : server_execute(bucket, &transfer->request, &transfer->data);
    if (draw_chance(&transfer->random, bucket->faults.double_percent))
        repeat_later(transfer);
    if (draw_chance(&transfer->random, bucket->faults.mute_percent)) {
        end_with(transfer, REPLICA_E_UNAVAILABLE);
        return;
    }
    const bool has_object = transfer->code == 0 && gets_object(transfer);
    if (has_object && transfer->data.size > 0)
        spoil_data(transfer);
    plan(transfer, has_object ? RECEIVING : ENDING, after_latency(transfer));
}

/* The response */

/* Returns false if the transfer may be gone, because its node has taken a step. */
static bool store_piece(struct transfer *transfer, const struct replica_extent *part)
{
    static const uint8_t ZEROS[REPLICA_CHUNK_SIZE];
    struct replica_contents *contents = node_of(transfer)->disk.contents;
    const struct replica_piece piece = replica_extent_piece(part->content.length, part->first);
    size_t size = part->is_hole ? replica_merkle_chunk_size(part->content.length, piece.index)
                                : replica_extent_size(part);
    const uint8_t *bytes =
        part->is_hole ? ZEROS : transfer->data.data + (part->offset - transfer->request.offset);
    if (part->prefix.n > 0) {
        assert(transfer->order->extents_n == 1);
        replica_buffer_append(&transfer->order->bytes, bytes, size);
        bytes = transfer->order->bytes.data;
        size = transfer->order->bytes.size;
    }
    struct gossip_peer_event step = {.kind = GOSSIP_PEER_EVENT_PIECE,
                                     .source = GOSSIP_BUCKET_SOURCE,
                                     .content = part->content,
                                     .piece = piece,
                                     .bytes = size};
    int rv = 0;
    if (replica_contents_has(contents, &part->content, piece))
        return true;
    if (replica_contents_state(contents, &part->content) == REPLICA_CONTENTS_ABSENT) {
        rv = replica_contents_begin(contents, &part->content);
        if (part->content.length <= REPLICA_CHUNK_SIZE)
            contents->ops->buffer->set_mode(contents, &part->content, REPLICA_WRITE_BEHIND);
    }
    if (rv == 0 && transfer->order->origin == NULL)
        rv = replica_contents_write(contents, &part->content, piece, bytes, size);
    else if (rv == 0 && transfer->order->url.size > 0)
        rv = replica_contents_origin_write(contents, &part->content, piece.index, bytes, size);
    else if (rv == 0)
        rv = replica_contents_origin_write_downloaded(contents, &part->content, piece.index, bytes, size);
    if (rv != 0 && rv != REPLICA_E_ABSENT && rv != REPLICA_E_NOSPACE && transfer->code == 0)
        transfer->code = rv == REPLICA_E_MISMATCH || rv == REPLICA_E_NOMEM ? rv : REPLICA_E_IO;
    if (rv != 0)
        return true;
    plan(transfer, RECEIVING, transfer->world->now_ms);
    shell_step(transfer->world, transfer->node, &step);
    return false;
}

/* As store_piece. */
static bool store_hollow_piece(struct transfer *transfer, const struct replica_extent *part)
{
    struct replica_contents *contents = node_of(transfer)->contents;
    struct gossip_peer_event step = {.kind = GOSSIP_PEER_EVENT_PIECE,
                                     .source = GOSSIP_BUCKET_SOURCE,
                                     .content = part->content,
                                     .piece = replica_extent_piece(part->content.length, part->first),
                                     .bytes = replica_extent_size(part)};

    if (replica_contents_has(contents, &part->content, step.piece) ||
        replica_contents_begin(contents, &part->content) != 0 ||
        hollow_store_write(contents, &part->content, step.piece) != 0)
        return true;

    plan(transfer, RECEIVING, transfer->world->now_ms);
    shell_step(transfer->world, transfer->node, &step);
    return false;
}

/* Stores the pieces that have arrived. The result is that of store_piece. */
static bool store_pieces(struct transfer *transfer)
{
    while (transfer->extent < transfer->order->extents_n) {
        const struct replica_extent *extent = &transfer->order->extents[transfer->extent];
        const struct replica_extent part = replica_extent_part(extent, extent->first + transfer->slot, 1);
        if (!part.is_hole &&
            part.offset + replica_extent_size(&part) > transfer->request.offset + transfer->passed)
            break;
        if (++transfer->slot == extent->count) {
            transfer->extent++;
            transfer->slot = 0;
        }
        const bool goes_on =
            is_hollow(transfer) ? store_hollow_piece(transfer, &part) : store_piece(transfer, &part);
        if (!goes_on)
            return false;
    }
    return true;
}

static void receive(struct transfer *transfer)
{
    struct node *node = node_of(transfer);
    const bool fetches = transfer->request.operation == GOSSIP_BUCKET_FETCH;
    if (fetches && !store_pieces(transfer))
        return;
    const uint64_t size = is_hollow(transfer) ? transfer->request.size : transfer->data.size;
    if (pass_segment(transfer, &node->down, size, &node->bucket.traffic.received_bytes))
        return;
    if (fetches && transfer->code == 0 && transfer->extent < transfer->order->extents_n)
        transfer->code = REPLICA_E_MISMATCH;
    if (fetches)
        replica_buffer_close(&transfer->data);
    end_with(transfer, transfer->code);
}

static bool waits_for_loop(struct transfer *transfer)
{
    if (transfer->is_charged)
        return false;
    transfer->is_charged = true;

    const uint64_t at_ms = costs_charge_result(node_of(transfer), transfer->attempts > 0);
    if (at_ms <= transfer->world->now_ms)
        return false;
    plan(transfer, ENDING, at_ms);
    return true;
}

static void report_result(struct transfer *transfer)
{
    if (waits_for_loop(transfer))
        return;

    struct transfer **link = &node_of(transfer)->bucket.transfers;
    const int code = transfer->code;
    const bool has_data =
        code == 0 || (code == REPLICA_E_DENIED && transfer->order->operation == GOSSIP_BUCKET_DELETE);
    struct gossip_bucket_result result = {.token = transfer->order->token,
                                          .code = code,
                                          .reason = code == 0 ? "" : replica_error_text(code),
                                          .data = transfer->data.data,
                                          .size = has_data ? transfer->data.size : 0,
                                          .pause_ms = transfer->pause_ms};
    struct gossip_peer_event step = {.kind = GOSSIP_PEER_EVENT_BUCKET, .result = &result};
    if (is_upload(transfer)) {
        result.throttles = node_of(transfer)->bucket.throttles;
        node_of(transfer)->bucket.throttles = 0;
    }
    while (*link != transfer)
        link = &(*link)->next;
    *link = transfer->next;
    world_trace(transfer->world, "node %zu: %s %s: %s", transfer->node, NAMES[transfer->order->operation],
                transfer->order->key, code == 0 ? "ok" : replica_error_symbol(code));
    world_mix(transfer->world, result.token << 8 | (uint64_t)(code & 0xff));
    shell_step(transfer->world, transfer->node, &step);
    destroy(transfer);
}

/* Holding and giving up */

static bool holds(struct transfer *transfer)
{
    const bool is_answered = transfer->stage == RECEIVING || transfer->stage == ENDING;
    transfer->is_held = transfer->verdict == WORLD_BUCKET_HOLD
                            ? transfer->stage == ARRIVING
                            : transfer->verdict != WORLD_BUCKET_PASS && is_answered;
    return transfer->is_held;
}

/* A request that has left its node cannot be taken back. */
static void give_up(struct transfer *transfer)
{
    struct world *world = transfer->world;
    if (transfer->stage != ARRIVING)
        return;

    leave_to_network(transfer);
    if (transfer->verdict == WORLD_BUCKET_HOLD) {
        world->abandoned = world_grow(world->abandoned, world->abandoned_n, &world->abandoned_capacity,
                                      sizeof *world->abandoned);
        world->abandoned[world->abandoned_n++] = transfer->request;
        transfer->request = (struct request){0};
    } else if (is_reachable(transfer) && draw_chance(&transfer->random, 50)) {
        server_delay(bucket_of(transfer), &transfer->request, transfer->due_ms);
    }
}

static void cancel(struct node *node, uint64_t token)
{
    for (struct transfer *transfer = node->bucket.transfers; transfer != NULL; transfer = transfer->next)
        if (transfer->order->token == token) {
            give_up(transfer);
            transfer->verdict = WORLD_BUCKET_PASS;
            transfer->is_held = false;
            end_with(transfer, REPLICA_E_CANCELLED);
        }
}

/* For the world */

/* The probe of a new address uses such keys too, but has no volume. */
static bool is_of_trial(const struct gossip_bucket_order *order)
{
    struct replica_pack_reader keys = {.data = order->bytes.data, .size = order->bytes.size};
    const char *key = order->key;
    size_t n = strlen(key);
    if (order->operation == GOSSIP_BUCKET_DELETE &&
        replica_pack_read_array(&keys, SIZE_MAX, &(size_t){0}) == 0)
        (void)replica_pack_read_str(&keys, GOSSIP_BUCKET_KEY_MAX, &key, &n);
    return !replica_id_is_zero(&order->volume) && n >= strlen(BUCKET_KEY_TRIAL) &&
           memcmp(key, BUCKET_KEY_TRIAL, strlen(BUCKET_KEY_TRIAL)) == 0;
}

void transfer_start(struct world *world, size_t at, struct gossip_bucket_order *order)
{
    struct node *node = node_at(world, at);
    if (world->options.bucket == NULL)
        world_fail(world, "node %zu uses %s, but this world has no bucket", at, order->bucket);
    ++*(is_of_trial(order) ? &node->bucket.traffic.trial_requests
                           : &node->bucket.traffic.requests[order->operation]);
    if (order->operation == GOSSIP_BUCKET_CANCEL)
        cancel(node, order->token);
    if (order->operation == GOSSIP_BUCKET_CANCEL || world->options.bucket == NULL) {
        gossip_bucket_order_destroy(&order);
        return;
    }
    struct transfer *transfer = calloc(1, sizeof *transfer);
    if (transfer == NULL)
        abort();
    *transfer = (struct transfer){.next = node->bucket.transfers,
                                  .world = world,
                                  .node = at,
                                  .order = order,
                                  .random = draw_begin(world, DRAW_BUCKET, at, order->token)};
    node->bucket.transfers = transfer;
    plan(transfer, STARTING, world->now_ms + draw_between(&transfer->random, 0, 2));
}

void transfer_event(struct world *world, const struct event *event)
{
    static void (*const STAGES[])(struct transfer * transfer) = {
        [STARTING] = start,  [THROTTLED] = attempt, [SENDING] = send_body,
        [ARRIVING] = arrive, [RECEIVING] = receive, [ENDING] = report_result};
    struct transfer *transfer = node_at(world, event->node)->bucket.transfers;
    while (transfer != NULL && transfer->serial != event->batch)
        transfer = transfer->next;
    if (transfer != NULL && !holds(transfer))
        STAGES[transfer->stage](transfer);
}

void transfer_abandon_all(struct world *world, size_t at)
{
    struct bucket_client *client = &node_at(world, at)->bucket;
    while (client->transfers != NULL) {
        struct transfer *transfer = client->transfers;
        client->transfers = transfer->next;
        give_up(transfer);
        destroy(transfer);
    }
}

void transfer_close(struct world *world)
{
    for (size_t at = 0; at < world->options.nodes; at++)
        transfer_abandon_all(world, at);
    for (size_t i = 0; i < world->abandoned_n; i++)
        server_close_request(&world->abandoned[i]);
    free(world->abandoned);
}

size_t transfer_count(const struct world *world, size_t node, bool only_held)
{
    size_t n = 0;
    for (size_t at = 0; at < world->options.nodes; at++)
        for (const struct transfer *transfer = world->nodes[at].bucket.transfers; transfer != NULL;
             transfer = transfer->next)
            n += (node == WORLD_NODE_NONE || node == at) && (transfer->is_held || !only_held);
    return n;
}

void transfer_release_all(struct world *world)
{
    for (size_t i = 0; i < world->abandoned_n; i++) {
        server_delay(world->options.bucket, &world->abandoned[i], world->now_ms);
        server_close_request(&world->abandoned[i]);
    }
    world->abandoned_n = 0;
    for (size_t at = 0; at < world->options.nodes; at++)
        for (struct transfer *transfer = world->nodes[at].bucket.transfers; transfer != NULL;
             transfer = transfer->next) {
            if (transfer->is_held)
                plan(transfer, transfer->stage, world->now_ms);
            transfer->verdict = WORLD_BUCKET_PASS;
            transfer->is_held = false;
        }
}
