/* The honest results of a peer's orders to a bucket, which a fuzz target then spoils. Objects keep only the bytes that the
 * core gave them, and a FETCH stores nothing. */
#ifndef TESTS_FUZZ_BUCKET_RESULTS_H
#define TESTS_FUZZ_BUCKET_RESULTS_H

#include "gossip/bucket.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

#define BUCKET_RESULTS_ORDERS_MAX  256 /* Further ones never end. */
#define BUCKET_RESULTS_OBJECTS_MAX 64  /* Then the bucket is full. */

struct bucket_results {
    struct gossip_bucket_order *orders[BUCKET_RESULTS_ORDERS_MAX];
    size_t orders_n;
    /* The PUTs that have succeeded, sorted by key. `offset` is their time, and `size` that of the object. */
    struct gossip_bucket_order *objects[BUCKET_RESULTS_OBJECTS_MAX];
    size_t objects_n;
};

static inline void bucket_results_forget_orders(struct bucket_results *results)
{
    while (results->orders_n > 0)
        gossip_bucket_order_destroy(&results->orders[--results->orders_n]);
}

static inline void bucket_results_close(struct bucket_results *results)
{
    bucket_results_forget_orders(results);
    while (results->objects_n > 0)
        gossip_bucket_order_destroy(&results->objects[--results->objects_n]);
}

static inline void bucket_results_take_orders(struct bucket_results *results, struct gossip_update *update)
{
    for (size_t i = 0; i < update->orders_n && results->orders_n < BUCKET_RESULTS_ORDERS_MAX; i++) {
        if (update->orders[i]->operation == GOSSIP_BUCKET_CANCEL)
            continue;
        results->orders[results->orders_n++] = update->orders[i];
        update->orders[i] = NULL;
    }
}

static inline size_t bucket_results_seek(const struct bucket_results *results, const char *key)
{
    size_t at = 0;
    while (at < results->objects_n && strcmp(results->objects[at]->key, key) < 0)
        at++;
    return at;
}

static inline int bucket_results_put(struct bucket_results *results, struct gossip_bucket_order **order,
                                     uint64_t wall_ms)
{
    const size_t at = bucket_results_seek(results, (*order)->key);
    if (at < results->objects_n && strcmp(results->objects[at]->key, (*order)->key) == 0)
        return 0;
    if (results->objects_n == BUCKET_RESULTS_OBJECTS_MAX)
        return REPLICA_E_NOSPACE;
    (*order)->offset = wall_ms;
    (*order)->size = (*order)->bytes.size;
    for (size_t i = 0; i < (*order)->extents_n; i++)
        (*order)->size += replica_extent_size(&(*order)->extents[i]);
    for (size_t i = results->objects_n++; i > at; i--)
        results->objects[i] = results->objects[i - 1];
    results->objects[at] = *order;
    *order = NULL;
    return 0;
}

static inline void bucket_results_list(const struct bucket_results *results,
                                       const struct gossip_bucket_order *order, struct replica_buffer *out)
{
    size_t first = bucket_results_seek(results, order->key), end;
    while (first < results->objects_n && strcmp(results->objects[first]->key, order->other_key) <= 0)
        first++;
    for (end = first; end < results->objects_n &&
                      strncmp(results->objects[end]->key, order->key, strlen(order->key)) == 0;)
        end++;
    replica_buffer_append(out, &(bool){false}, sizeof(bool));
    for (size_t i = first; i < end; i++) {
        struct gossip_bucket_listed listed = {.size = results->objects[i]->size,
                                              .modified_ms = results->objects[i]->offset};
        memcpy(listed.key, results->objects[i]->key, sizeof listed.key);
        replica_buffer_append(out, &listed, sizeof listed);
    }
}

static inline int bucket_results_read(const struct bucket_results *results,
                                      const struct gossip_bucket_order *order, struct replica_buffer *out)
{
    const size_t at = bucket_results_seek(results, order->key);
    if (at == results->objects_n || strcmp(results->objects[at]->key, order->key) != 0)
        return REPLICA_E_NOTFOUND;
    if (order->operation == GOSSIP_BUCKET_HEAD)
        replica_buffer_append(out, &results->objects[at]->size, sizeof(uint64_t));
    else
        replica_buffer_append(out, results->objects[at]->bytes.data, results->objects[at]->bytes.size);
    return 0;
}

/* Ends the oldest order: sets the token and the code, and appends the data to `out`. False: there is none. */
static inline bool bucket_results_next(struct bucket_results *results, uint64_t wall_ms,
                                       struct gossip_bucket_result *result, struct replica_buffer *out)
{
    static const uint8_t digest[GOSSIP_BUCKET_DIGEST_SIZE];
    if (results->orders_n == 0)
        return false;
    struct gossip_bucket_order *order = results->orders[0];
    const enum gossip_bucket_operation operation = order->operation;
    memmove(results->orders, results->orders + 1, --results->orders_n * sizeof(struct gossip_bucket_order *));
    result->token = order->token;
    if (operation == GOSSIP_BUCKET_PRESIGN_GET || operation == GOSSIP_BUCKET_PRESIGN_PUT) {
        static const char URL[] = "https://fuzz.invalid/object";
        replica_buffer_append(out, &order->valid_ms, sizeof order->valid_ms);
        replica_buffer_append(out, URL, strlen(URL));
    } else if (operation == GOSSIP_BUCKET_DIGEST) {
        replica_buffer_append(out, digest, sizeof digest);
    } else if (operation == GOSSIP_BUCKET_LIST) {
        bucket_results_list(results, order, out);
    } else if (operation == GOSSIP_BUCKET_GET || operation == GOSSIP_BUCKET_HEAD) {
        result->code = bucket_results_read(results, order, out);
    } else if (operation == GOSSIP_BUCKET_PUT) {
        result->code = bucket_results_put(results, &order, wall_ms);
    }
    gossip_bucket_order_destroy(&order);
    return true;
}

#endif
