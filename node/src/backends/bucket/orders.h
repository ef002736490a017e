/* orders: carries out the core's orders to buckets (gossip/bucket.h) with one client for each store. For the loop's thread.
 *
 *   orders.c    the clients, and the orders that are under way
 *   task.c      what the steps of all orders have in common
 *   simple.c    orders without file data
 *   upload.c    DIGEST and PUT, whose body (body.h) is read from the store of contents, and hashed by hasher.c
 *   leaf_ids.c  the leaf ids in the head of that body
 *   download.c  FETCH, whose pieces are written to the store
 *   receive.c   the request of a GET or FETCH
 *   origin.c    that request, if it goes to the origin of a volume
 *   keys.c      the keys of encrypted buckets, for encryptor.c and decryptor.c
 *   ledger.c    counters and log events
 *
 * A client starts with its first order, from its cloud's variables and files. Credentials are looked up only for an
 * order without a presigned URL. File data is streamed on other threads, and an order holds at most one piece in memory. */
#ifndef NODE_BUCKET_ORDERS_H
#define NODE_BUCKET_ORDERS_H

#include "backends/bucket/keys.h"
#include "backends/bucket/ledger.h"
#include "gossip/peer.h"
#include "platform/process/workers.h"

/* Pointers are borrowed for the life of the object. The callbacks run on the loop, and never from within a function of
 * this header other than node_bucket_orders_destroy. */
struct node_bucket_orders_host {
    struct node_loop *loop;
    struct replica_contents *contents;
    struct node_workers *movers; /* for short jobs on the store */
    unsigned transfers;          /* uploads, and downloads, that the core has in flight */
    bool is_data_plain;          /* Origins are then refused. */
    void *context;
    /* A PIECE or BUCKET event for the peer. needs_sync: contents have been filled. */
    void (*report)(void *context, struct gossip_peer_event *event, bool needs_sync);
    /* As gossip_origin_pause_note_hold. Only directory origins call it. */
    void (*note_hold)(void *context, const struct replica_id *volume);
    /* As node_derived_fetch. */
    bool (*fetch_base)(void *context, const struct gossip_upload *missing,
                       void (*done)(void *done_context, int code), void *done_context);
};

struct node_bucket_orders;

/* Starts no thread yet. Errors: NOMEM. */
int node_bucket_orders_new(const struct node_bucket_orders_host *host,
                           struct node_bucket_orders **ret_orders);
/* Cancels all orders, and runs the posts of the loop, which must not be running, until they have ended. */
void node_bucket_orders_destroy(struct node_bucket_orders **orders);

/* The bucket keys, which are empty at first. They are borrowed, and the caller may replace them at any time. */
struct node_key_file *node_bucket_orders_keys(struct node_bucket_orders *orders);

/* Takes the order. The core limits how many are under way. Errors: NOMEM; the order then has no result. */
int node_bucket_orders_begin(struct node_bucket_orders *orders, struct gossip_bucket_order *order);
/* Every order that is under way ends soon, with CANCELLED. */
void node_bucket_orders_cancel_all(struct node_bucket_orders *orders);

const struct node_bucket_ledger *node_bucket_orders_ledger(const struct node_bucket_orders *orders);

#endif
