/* fetch_queue: fetches many whole contents of one volume, with a bounded window of requests in flight. `warm`, `pin`
 * and fs.fetch each feed a queue of their own.
 *
 * The window is counted in bytes, so it holds thousands of small contents, whose requests then share messages, or a few
 * large ones.
 *
 * Loop only. */
#ifndef NODE_FETCH_QUEUE_H
#define NODE_FETCH_QUEUE_H

#include "replica/ids.h"
#include "replica/path.h"

struct node;
struct node_fetch_queue;

/* The end of one content's fetch. Everything is borrowed for the callback. */
struct node_fetch_result {
    struct replica_content_id content;
    struct replica_path path; /* as it was added */
    int code;                 /* of GOSSIP_PEER_FETCH */
    const uint8_t *reason;    /* the peer's answer, for node_request_reason */
    size_t reason_n;
};

struct node_fetch_queue_options {
    struct replica_id volume;
    bool is_warm;     /* The user has asked for the contents to be cached. */
    bool is_for_pool; /* as in struct gossip_peer_request */
    /* Unreachable peers are tried again until no content has made progress for this time. 0: they are tried once. */
    uint32_t timeout_ms;
    bool
        is_timeout_default; /* The user has not chosen it, so an origin that has to be waited for extends it. */
    bool
        is_timeout_strict; /* The timeout also ends a first attempt, which can otherwise take some seconds longer. */
    /* Both callbacks may add contents or destroy the queue. They are never called from within node_fetch_queue_add. */
    void (*done)(void *context, const struct node_fetch_result *result);
    void (*progress)(void *context); /* About once a second for each content in flight; may be NULL. */
    void *context;
};

struct node_fetch_queue_status {
    size_t in_flight;        /* contents */
    uint64_t present_bytes;  /* of those */
    uint64_t received_bytes; /* from peers, since the queue was made */
};

/* Errors: NOMEM. */
int node_fetch_queue_new(struct node *node, const struct node_fetch_queue_options *options,
                         struct node_fetch_queue **ret_queue);
/* Cancels the requests in flight, without callbacks. What has arrived stays. *queue may be NULL. */
void node_fetch_queue_destroy(struct node_fetch_queue **queue);

/* A full window stays closed until a quarter of it is free, so that requests are added in batches. An empty queue always
 * has room. */
bool node_fetch_queue_has_room(const struct node_fetch_queue *queue);
/* path is copied, and may be empty. Errors: NOMEM. */
int node_fetch_queue_add(struct node_fetch_queue *queue, const struct replica_content_id *content,
                         struct replica_path path);
struct node_fetch_queue_status node_fetch_queue_status(const struct node_fetch_queue *queue);

#endif
