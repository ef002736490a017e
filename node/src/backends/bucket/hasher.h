/* hasher: computes the digests of several bodies at once on each thread (replica/lanes.h). Private to this folder; for the
 * loop's thread.
 *
 * A *round* is a job that advances some bodies by a few MiB. They then return to the front of the queue, so that new bodies
 * can take the free lanes. A round with free lanes wastes CPU time, so only one such round runs at a time. It
 * waits for more bodies while they keep arriving, unless one is urgent. */
#ifndef NODE_BUCKET_HASHER_H
#define NODE_BUCKET_HASHER_H

#include "backends/bucket/encryptor.h"
#include "platform/process/workers.h"
#include "platform/s3/digest.h"

struct node_bucket_hashing {
    struct replica_link link;
    struct s3_digest_state state;
    uint64_t at, size;           /* `at` bytes have been hashed. */
    node_bucket_lend_fn *lend;   /* on a worker */
    void (*skip)(void *context); /* before each lend; may advance `state` and `at` without reading */
    void (*done)(void *context); /* on the loop, at the body's end or after an error */
    void *context;
    bool is_urgent;
    int code; /* of the last call of lend */
};

struct node_bucket_hasher;
/* Errors: NOMEM. */
int node_bucket_hasher_new(struct node_loop *loop, unsigned threads, struct node_bucket_hasher **ret_hasher);
/* All bodies must be done. */
void node_bucket_hasher_destroy(struct node_bucket_hasher **hasher);
/* The body is borrowed until it is done. It may be submitted again after an error. */
void node_bucket_hasher_submit(struct node_bucket_hasher *hasher, struct node_bucket_hashing *body);
/* Makes a body urgent, so that it ends even if the loop runs no more timers. */
void node_bucket_hasher_hurry(struct node_bucket_hasher *hasher, struct node_bucket_hashing *body);
/* Hashes one body on the calling thread, which may be any, and does not call `done`. */
void node_bucket_hasher_run_alone(struct node_bucket_hashing *body);

#endif
