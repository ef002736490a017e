#include "backends/bucket/hasher.h"

#include "platform/process/resources.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>

#define ROUND_BYTES (4 * REPLICA_CHUNK_SIZE) /* of each body */
#define GATHER_MS   40                       /* A writer of 400 MB/s fills an object in this time. */
#define MEMORY_SHARE                                                                                         \
    32 /* Each body in a round holds a chunk. Beyond one round, they take at most this part of the memory. */

struct round {
    struct node_job job; /* first */
    struct node_bucket_hasher *hasher;
    struct node_bucket_hashing *bodies[REPLICA_LANES_MAX];
    size_t n; /* 0: the round is not running. */
};

struct node_bucket_hasher {
    struct node_workers *workers;
    struct node_timer *timer;
    uint64_t gather_until_ms;
    struct replica_list queue;   /* The core limits its orders. */
    const struct round *partial; /* the round that has free lanes, or NULL */
    size_t running, running_max; /* bodies */
    unsigned rounds_n;
    struct round rounds[];
};

static bool has_ended(const struct node_bucket_hashing *body)
{
    return body->code != 0 || body->at == body->size;
}

/* Hashes as many bytes as each unfinished body can lend, and returns that number. */
static size_t advance_bodies(struct node_bucket_hashing *const *bodies, size_t n)
{
    struct s3_digest_state *states[REPLICA_LANES_MAX] = {0};
    const uint8_t *data[REPLICA_LANES_MAX] = {0};
    size_t lanes = 0, size = ROUND_BYTES, lent;
    for (size_t i = 0; i < n; i++) {
        struct node_bucket_hashing *body = bodies[i];
        if (!has_ended(body) && body->skip != NULL)
            body->skip(body->context);
        if (has_ended(body) || (body->code = body->lend(body->context, body->at, &data[lanes], &lent)) != 0)
            continue;
        states[lanes++] = &body->state;
        size = replica_min(size, lent);
    }
    s3_digest_add(states, data, lanes, size);
    for (size_t i = 0; i < n; i++)
        bodies[i]->at += has_ended(bodies[i]) ? 0 : size;
    return size;
}

void node_bucket_hasher_run_alone(struct node_bucket_hashing *body)
{
    while (!has_ended(body))
        (void)advance_bodies(&body, 1);
}

static void run_round(struct node_job *job)
{
    const struct round *round = (struct round *)job;
    for (size_t hashed = 0; hashed < ROUND_BYTES;)
        hashed += advance_bodies(round->bodies, round->n);
}

static struct node_bucket_hashing *body_of(const struct replica_link *link)
{
    return REPLICA_ITEM(link, struct node_bucket_hashing, link);
}

static bool may_start_partial(struct node_bucket_hasher *hasher)
{
    bool is_due = node_now_ms() >= hasher->gather_until_ms;
    REPLICA_LIST_EACH (const struct node_bucket_hashing, body, &hasher->queue, link)
        is_due |= body->is_urgent;
    if (!is_due)
        node_loop_timer_set(hasher->timer, hasher->gather_until_ms);
    return is_due && hasher->partial == NULL;
}

static void start_rounds(void *context)
{
    struct node_bucket_hasher *hasher = context;
    for (unsigned i = 0;
         i < hasher->rounds_n && hasher->queue.n > 0 && hasher->running <= hasher->running_max; i++) {
        struct round *round = &hasher->rounds[i];
        const size_t width = s3_digest_width(body_of(hasher->queue.first)->state.checksums);
        if (round->n > 0 || (hasher->queue.n < width && !may_start_partial(hasher)))
            continue;
        while (round->n < width && hasher->queue.n > 0)
            round->bodies[round->n++] = body_of(replica_list_pop(&hasher->queue));
        if (round->n < width)
            hasher->partial = round;
        hasher->running += round->n;
        node_workers_submit(hasher->workers, &round->job);
    }
}

static void end_round(struct node_job *job)
{
    struct round *round = (struct round *)job;
    struct node_bucket_hasher *hasher = round->hasher;
    for (size_t i = round->n; i-- > 0;) {
        struct node_bucket_hashing *body = round->bodies[i];
        if (has_ended(body))
            body->done(body->context);
        else
            replica_list_prepend(&hasher->queue, &body->link);
    }
    if (hasher->partial == round)
        hasher->partial = NULL;
    hasher->running -= round->n;
    round->n = 0;
    start_rounds(hasher);
}

void node_bucket_hasher_submit(struct node_bucket_hasher *hasher, struct node_bucket_hashing *body)
{
    replica_list_append(&hasher->queue, &body->link);
    hasher->gather_until_ms = node_now_ms() + GATHER_MS;
    start_rounds(hasher);
}

void node_bucket_hasher_hurry(struct node_bucket_hasher *hasher, struct node_bucket_hashing *body)
{
    body->is_urgent = true;
    start_rounds(hasher);
}

int node_bucket_hasher_new(struct node_loop *loop, unsigned threads, struct node_bucket_hasher **ret_hasher)
{
    struct node_bucket_hasher *hasher = calloc(1, sizeof *hasher + threads * sizeof *hasher->rounds);
    if (hasher == NULL || node_workers_new(loop, "bucket-hasher", threads, &hasher->workers) != 0 ||
        node_loop_timer_new(loop, start_rounds, hasher, &hasher->timer) != 0) {
        node_bucket_hasher_destroy(&hasher);
        return REPLICA_E_NOMEM;
    }
    hasher->running_max = node_resources_memory() / MEMORY_SHARE / REPLICA_CHUNK_SIZE;
    while (hasher->rounds_n < threads)
        hasher->rounds[hasher->rounds_n++] =
            (struct round){.job = {.run = run_round, .done = end_round}, .hasher = hasher};
    *ret_hasher = hasher;
    return 0;
}

void node_bucket_hasher_destroy(struct node_bucket_hasher **hasher)
{
    if (*hasher == NULL)
        return;
    assert((*hasher)->running == 0);
    node_workers_destroy(&(*hasher)->workers);
    node_loop_timer_destroy(&(*hasher)->timer);
    free(*hasher);
    *hasher = NULL;
}
