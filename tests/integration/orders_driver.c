/* The node's part that carries out orders to buckets (bucket/orders.h) as a program, for test_bucket_orders.py.
 *
 * usage: orders_driver DATA CAPACITY
 *
 * Each line of standard input is a JSON object, and is answered with one. Bytes, digests and content ids are in hex.
 *   {"ingest": BYTES}                 stores a content → {"content"}
 *   {"read": CONTENT}                 → {"code", "data"}
 *   {"orders": […], "cancel": BOOL}   begins all of them → {"results": [{"code", "reason", "data"}], "pieces", "counters"}
 * An order has the fields of gossip_bucket_order. An extent is [content, first, count, is_hole, offset], and an item of
 * "pieces" is [content, kind, index, following]. At the end of the input, orders with "abandon" are still under way. */
#include "backends/bucket/orders.h"
#include "backends/store/store.h"
#include "replica/error.h"

#include <assert.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

static struct node_loop *loop;
static struct node_store *store;
static struct node_bucket_orders *orders;
static json_t *results, *pieces;
static size_t open_n;

static json_t *to_hex(const void *bytes, size_t n)
{
    char *text = malloc(2 * n + 1);
    json_t *string = json_string(sodium_bin2hex(text, 2 * n + 1, bytes, n));
    free(text);
    return string;
}

static struct replica_buffer from_hex(const json_t *string)
{
    const size_t n = json_string_length(string);
    struct replica_buffer bytes = {0};
    if (n > 0)
        sodium_hex2bin(replica_buffer_reserve(&bytes, n / 2), n / 2, json_string_value(string), n, NULL,
                       &bytes.size, NULL);
    return bytes;
}

static json_t *content_to_hex(const struct replica_content_id *content)
{
    uint8_t bytes[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(content, bytes);
    return to_hex(bytes, sizeof bytes);
}

static struct replica_content_id content_from_hex(const json_t *string)
{
    struct replica_buffer bytes = from_hex(string);
    struct replica_content_id content;
    replica_content_id_decode(bytes.data, &content);
    replica_buffer_close(&bytes);
    return content;
}

static const char *code_name(int code)
{
    return code == 0 ? "OK" : replica_error_symbol(code);
}

static void note_event(void *context, struct gossip_peer_event *event, bool needs_sync)
{
    const struct gossip_bucket_result *result = event->result;
    (void)context, (void)needs_sync;
    if (event->kind == GOSSIP_PEER_EVENT_PIECE) {
        assert(open_n > 0);
        json_array_append_new(pieces, json_pack("[oiii]", content_to_hex(&event->content), event->piece.kind,
                                                event->piece.index, event->following));
        return;
    }
    json_array_set_new(results, result->token,
                       json_pack("{ssssso}", "code", code_name(result->code), "reason", result->reason,
                                 "data", to_hex(result->data, result->size)));
    if (--open_n == 0)
        node_loop_stop(loop);
}

static bool fetch_nothing(void *context, const struct gossip_upload *missing, void (*done)(void *, int),
                          void *done_context)
{
    (void)context, (void)missing, (void)done, (void)done_context;
    return false;
}

static void copy_text(const json_t *fields, const char *name, char *ret_text, size_t size)
{
    const char *text = json_string_value(json_object_get(fields, name));
    snprintf(ret_text, size, "%s", text != NULL ? text : "");
}

static uint64_t number_of(const json_t *fields, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(fields, name));
}

static struct gossip_bucket_order *read_order(const json_t *fields, uint64_t token)
{
    const json_t *extents = json_object_get(fields, "extents"), *url = json_object_get(fields, "url");
    struct replica_buffer digest = from_hex(json_object_get(fields, "digest"));
    struct gossip_bucket_order *order = malloc(sizeof *order);
    *order = (struct gossip_bucket_order){
        .token = token,
        .operation = (enum gossip_bucket_operation)number_of(fields, "operation"),
        .bytes = from_hex(json_object_get(fields, "bytes")),
        .extents = calloc(json_array_size(extents) + 1, sizeof *order->extents),
        .extents_n = json_array_size(extents),
        .offset = number_of(fields, "offset"),
        .size = number_of(fields, "size"),
        .quiet_ms = (uint32_t)number_of(fields, "quiet_ms"),
        .has_digest = digest.size > 0,
        .valid_ms = (uint32_t)number_of(fields, "valid_ms")};
    copy_text(fields, "bucket", order->bucket, sizeof order->bucket);
    copy_text(fields, "key", order->key, sizeof order->key);
    copy_text(fields, "other_bucket", order->other_bucket, sizeof order->other_bucket);
    copy_text(fields, "other_key", order->other_key, sizeof order->other_key);
    if (url != NULL)
        replica_buffer_append(&order->url, json_string_value(url), json_string_length(url));
    if (order->has_digest)
        memcpy(order->digest, digest.data, sizeof order->digest);
    replica_buffer_close(&digest);
    for (size_t i = 0; i < order->extents_n; i++) {
        const json_t *item = json_array_get(extents, i);
        order->extents[i] = (struct replica_extent){
            content_from_hex(json_array_get(item, 0)), (uint32_t)json_integer_value(json_array_get(item, 1)),
            (uint32_t)json_integer_value(json_array_get(item, 2)), json_is_true(json_array_get(item, 3)),
            .offset = (uint64_t)json_integer_value(json_array_get(item, 4))};
    }
    return order;
}

static void begin_order(const json_t *fields, uint64_t token)
{
    const int rv = node_bucket_orders_begin(orders, read_order(fields, token));
    assert(rv == 0);
}

static json_t *describe_counters(void)
{
    const struct node_bucket_counters *counters =
        node_bucket_ledger_find(node_bucket_orders_ledger(orders), NULL);
    return json_pack("{sIsIsIsIsb}", "requests", (json_int_t)node_bucket_counters_requests(counters),
                     "errors", (json_int_t)node_bucket_counters_errors(counters), "sent",
                     (json_int_t)counters->bytes_sent, "received", (json_int_t)counters->bytes_received,
                     "is_failing", counters->is_failing);
}

static json_t *run_orders(const json_t *command)
{
    const json_t *list = json_object_get(command, "orders");
    json_t *cancel = json_pack("{si}", "operation", GOSSIP_BUCKET_CANCEL);
    json_array_clear(results);
    json_array_clear(pieces);
    for (open_n = 0; open_n < json_array_size(list); open_n++) {
        json_array_append_new(results, json_null());
        begin_order(json_array_get(list, open_n), open_n);
        if (json_is_true(json_object_get(command, "cancel")))
            begin_order(cancel, open_n);
    }
    json_decref(cancel);
    if (!json_is_true(json_object_get(command, "abandon")))
        node_loop_run(loop);
    return json_pack("{sOsOso}", "results", results, "pieces", pieces, "counters", describe_counters());
}

static json_t *ingest_content(const json_t *string)
{
    struct replica_buffer bytes = from_hex(string);
    struct replica_content_id content;
    const int rv = replica_contents_ingest(store->contents, bytes.data, bytes.size, &content);
    assert(rv == 0);
    replica_buffer_close(&bytes);
    return json_pack("{so}", "content", content_to_hex(&content));
}

static json_t *read_content(const json_t *string)
{
    const struct replica_content_id content = content_from_hex(string);
    uint8_t *bytes = malloc(content.length);
    size_t n = 0;
    const int rv = replica_contents_read(store->contents, &content, 0, bytes, content.length, &n);
    json_t *answer = json_pack("{ssso}", "code", code_name(rv), "data", to_hex(bytes, n));
    free(bytes);
    return answer;
}

static void serve_commands(void)
{
    json_t *command;
    while ((command = json_loadf(stdin, JSON_DISABLE_EOF_CHECK, NULL)) != NULL) {
        const json_t *ingested = json_object_get(command, "ingest"),
                     *wanted = json_object_get(command, "read");
        json_t *answer = ingested != NULL ? ingest_content(ingested)
                         : wanted != NULL ? read_content(wanted)
                                          : run_orders(command);
        json_dumpf(answer, stdout, JSON_COMPACT);
        puts("");
        fflush(stdout);
        json_decref(answer);
        json_decref(command);
    }
}

int main(int argc, char **argv)
{
    struct node_bucket_orders_host host = {.report = note_event, .fetch_base = fetch_nothing};
    char *message = NULL;
    if (argc != 3 || sodium_init() < 0 || node_loop_new(&loop) != 0 ||
        node_store_open(
            &(struct node_store_options){.path = argv[1], .capacity = strtoull(argv[2], NULL, 10)}, &store,
            &message) != 0 ||
        node_workers_new(loop, "mover", 2, &host.movers) != 0)
        return 1;
    host.loop = loop;
    host.contents = store->contents;
    if (node_bucket_orders_new(&host, &orders) != 0)
        return 1;
    results = json_array();
    pieces = json_array();
    serve_commands();
    node_bucket_orders_destroy(&orders);
    node_workers_destroy(&host.movers);
    node_store_close(&store);
    node_loop_destroy(&loop);
    json_decref(results);
    json_decref(pieces);
    return open_n == 0 ? 0 : 1;
}
