/* The writer's side of batches. A *lane* has the calls of one method for one volume.
 *
 * Invariant: calls wait in a lane only while it has a batch in flight, whose end sends them. */
#include "bucket/write/bucket_batch.h"

#include "gossip/bucket_window.h"
#include "replica/number.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* With so many batches in flight, no call of an upload's first window waits for the round trip of another. */
#define BATCHES_MAX GOSSIP_WINDOW_USUAL
/* What the encoding adds to the payload of an item, and to the list of them. */
#define OVERHEAD_BYTES 16

struct item {
    struct replica_link link;
    bucket_done_fn *done; /* NULL: it was cancelled in flight */
    void *context;
    size_t size;
    uint8_t payload[];
};

struct lane {
    struct bucket_volume *volume;
    enum bucket_method method;
    struct replica_list waiting; /* items */
    struct replica_list batches; /* in flight */
};

struct batch {
    struct replica_link link;
    struct lane *lane;
    struct replica_list items;
};

struct bucket_lanes {
    struct lane urls, registrations;
    size_t batches_max; /* in flight in each lane */
    /* from the latest answer */
    size_t writers;
    bool has_waited;
};

static void free_items(struct replica_list *items)
{
    while (items->n > 0)
        free(REPLICA_ITEM(replica_list_pop(items), struct item, link));
}

static void free_batch(struct batch *batch)
{
    replica_list_remove(&batch->lane->batches, &batch->link);
    free_items(&batch->items);
    free(batch);
}

/* Sending */

static bucket_done_fn on_answer;

static int send_batch(struct gossip_bucket *bucket, struct lane *lane)
{
    struct bucket_batch_request request = {.method = lane->method};
    size_t size = OVERHEAD_BYTES;

    struct batch *batch = calloc(1, sizeof *batch);
    if (batch == NULL)
        return REPLICA_E_NOMEM;
    batch->lane = lane;
    replica_list_append(&lane->batches, &batch->link);

    REPLICA_LIST_EACH (struct item, item, &lane->waiting, link) {
        size += OVERHEAD_BYTES + item->size;
        if (request.n == BUCKET_BATCH_ITEMS_MAX || size > BUCKET_PAYLOAD_MAX)
            break;
        request.items[request.n++] = (struct bucket_batch_item){.data = item->payload, .size = item->size};
        replica_list_remove(&lane->waiting, &item->link);
        replica_list_append(&batch->items, &item->link);
    }
    assert(request.n > 0); /* The index of an object, which is the largest payload, leaves room. */

    const struct bucket_question question = {.volume = lane->volume->id, .method = BUCKET_METHOD_BATCH};
    return BUCKET_ASK(bucket, question, bucket_wire_batch_request, &request, on_answer, batch);
}

static int send_waiting(struct gossip_bucket *bucket, struct lane *lane)
{
    int rv = 0;

    while (rv == 0 && lane->waiting.n > 0 && lane->batches.n < lane->volume->lanes->batches_max)
        rv = send_batch(bucket, lane);
    return rv;
}

/* Answers */

static int finish_item(struct gossip_bucket *bucket, const struct item *item,
                       const struct bucket_batch_item *result, const struct replica_id *from)
{
    struct bucket_answer answer = {.code = result->code, .reason = "", .from = *from};
    char reason[BUCKET_REASON_MAX];

    if (result->code == 0) {
        answer.data = result->data;
        answer.size = result->size;
    } else {
        snprintf(reason, sizeof reason, "%.*s", (int)result->size, (const char *)result->data);
        answer.reason = reason;
    }
    return item->done(bucket, item->context, &answer);
}

static void note_load(struct bucket_lanes *lanes, const struct bucket_batch_answer *answer)
{
    lanes->writers = (size_t)answer->writers;
    lanes->has_waited = answer->has_waited;

    /* A voter with a queue would not serve more batches sooner. */
    lanes->batches_max = answer->has_waited ? 1 : replica_min(2 * lanes->batches_max, BATCHES_MAX);
}

/* The batch stays in its lane meanwhile, because a callback may cancel a later item. */
static int finish_items(struct gossip_bucket *bucket, struct batch *batch, const struct bucket_answer *answer)
{
    struct bucket_lanes *lanes = batch->lane->volume->lanes;
    struct bucket_answer failure = *answer;
    struct bucket_batch_answer results = {.n = 0};
    size_t at = 0;
    int rv = 0;

    if (answer->code == 0 &&
        (BUCKET_READ(answer, bucket_wire_batch_answer, &results) != 0 || results.n != batch->items.n))
        failure = (struct bucket_answer){.code = REPLICA_E_MALFORMED,
                                         .reason = "a storage node's answer could not be decoded"};

    if (failure.code == 0)
        note_load(lanes, &results);

    REPLICA_LIST_EACH (const struct item, item, &batch->items, link) {
        const struct bucket_batch_item *result = &results.items[at++];
        if (rv != 0 || item->done == NULL)
            continue;
        if (failure.code != 0)
            rv = item->done(bucket, item->context, &failure);
        else
            rv = finish_item(bucket, item, result, &answer->from);
    }
    return rv;
}

static int on_answer(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct batch *batch = context;
    struct lane *lane = batch->lane;

    const int rv = finish_items(bucket, batch, answer);
    free_batch(batch);
    return rv != 0 ? rv : send_waiting(bucket, lane);
}

/* Calls */

/* NULL: there is no memory. */
static struct bucket_lanes *open_lanes(struct bucket_volume *volume)
{
    if (volume->lanes != NULL)
        return volume->lanes;

    volume->lanes = malloc(sizeof *volume->lanes);
    if (volume->lanes != NULL)
        *volume->lanes =
            (struct bucket_lanes){.urls = {.volume = volume, .method = BUCKET_METHOD_WRITE_URL},
                                  .registrations = {.volume = volume, .method = BUCKET_METHOD_REGISTER},
                                  .batches_max = 1};
    return volume->lanes;
}

int bucket_batch_ask(struct gossip_bucket *bucket, const struct bucket_question *question,
                     bucket_done_fn *done, void *context)
{
    const struct replica_buffer *payload = question->payload;
    assert(question->method == BUCKET_METHOD_WRITE_URL || question->method == BUCKET_METHOD_REGISTER);
    assert(replica_id_is_zero(&question->to));
    assert(done != NULL);

    /* The volume may have been deleted in this step. The next step then cancels the call. */
    struct bucket_volume *volume = bucket_find(bucket, &question->volume);
    if (volume == NULL)
        return bucket_remote_ask(bucket, question, done, context);

    struct bucket_lanes *lanes = open_lanes(volume);
    if (lanes == NULL || payload->failed)
        return REPLICA_E_NOMEM;

    struct item *item = malloc(sizeof *item + payload->size);
    if (item == NULL)
        return REPLICA_E_NOMEM;
    *item = (struct item){.done = done, .context = context, .size = payload->size};
    memcpy(item->payload, payload->data, payload->size);

    struct lane *lane = question->method == BUCKET_METHOD_WRITE_URL ? &lanes->urls : &lanes->registrations;
    replica_list_append(&lane->waiting, &item->link);
    return send_waiting(bucket, lane);
}

/* A batch in flight goes on without its cancelled items, and its end sends the calls that wait. */
static void forget_in_lane(struct lane *lane, const void *context)
{
    REPLICA_LIST_EACH (struct item, item, &lane->waiting, link) {
        if (item->context == context) {
            replica_list_remove(&lane->waiting, &item->link);
            free(item);
        }
    }

    REPLICA_LIST_EACH (struct batch, batch, &lane->batches, link)
        REPLICA_LIST_EACH (struct item, item, &batch->items, link)
            if (item->context == context)
                item->done = NULL;
}

void bucket_batch_forget(struct bucket_volume *volume, const void *context)
{
    if (volume->lanes == NULL)
        return;

    forget_in_lane(&volume->lanes->urls, context);
    forget_in_lane(&volume->lanes->registrations, context);
}

/* The voters' load */

size_t bucket_batch_count_writers(const struct bucket_volume *volume)
{
    return volume->lanes == NULL ? 0 : volume->lanes->writers;
}

bool bucket_batch_waits_for_voters(const struct gossip_bucket *bucket)
{
    for (size_t i = 0; i < bucket->volumes_n; i++) {
        const struct bucket_lanes *lanes = bucket->volumes[i]->lanes;
        if (lanes != NULL && lanes->has_waited && lanes->urls.batches.n + lanes->registrations.batches.n > 0)
            return true;
    }
    return false;
}

/* The part */

static void close_lane(struct gossip_bucket *bucket, struct lane *lane)
{
    free_items(&lane->waiting);
    REPLICA_LIST_EACH (struct batch, batch, &lane->batches, link) {
        bucket_call_forget(bucket, batch);
        free_batch(batch);
    }
}

static void close_volume(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    if (volume->lanes == NULL)
        return;

    close_lane(bucket, &volume->lanes->urls);
    close_lane(bucket, &volume->lanes->registrations);
    free(volume->lanes);
    volume->lanes = NULL;
}

static void check_lane(const struct gossip_bucket *bucket, const struct lane *lane)
{
    assert(lane->batches.n <= BATCHES_MAX);
    assert(lane->waiting.n == 0 || lane->batches.n > 0);
    REPLICA_LIST_EACH (const struct batch, batch, &lane->batches, link)
        assert(bucket_remote_has_callback(bucket, batch));
}

static void check_lanes(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    if (volume->lanes == NULL)
        return;

    check_lane(bucket, &volume->lanes->urls);
    check_lane(bucket, &volume->lanes->registrations);
}

const struct bucket_part bucket_batch_part = {.close = close_volume, .check_invariants = check_lanes};
