#include "fs/files/fetch_queue.h"

#include "daemon/shell/node.h"
#include "gossip/answer.h"
#include "gossip/origin_pause.h"
#include "gossip/swarm_report.h"
#include "replica/contents_buffer.h"
#include "replica/error.h"
#include "replica/list.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* A content counts with its length, within these bounds. The largest window thus holds 2,048 small contents, which is
 * what the swarm requests from four peers at once, or 16 large ones, each of which comes from several peers. */
#define WEIGHT_MIN ((uint64_t)16 << 10)
#define WEIGHT_MAX ((uint64_t)2 << 20)
#define WINDOW_MAX (16 * WEIGHT_MAX)

/* An attempt that fails sooner has waited for no peer, and would fail again at once. */
#define ATTEMPT_MS_MIN 1000
/* The timeout is checked with each report of progress. A report that comes a moment early must not leave it to the next. */
#define EARLY_MS      100
#define PAUSE_LOOK_MS 1000 /* between attempts while an origin limits its rate */

struct request {
    struct node_fetch_queue *queue;
    struct replica_link link;
    struct replica_content_id content;
    uint64_t token; /* 0: it waits for the queue's timer */
    uint64_t asked_ms;
    uint64_t present_bytes;
    uint64_t received_bytes; /* of the current attempt, as far as the queue has counted them */
    bool is_unreached;       /* The swarm has given up once, and nothing has come since. */
    size_t path_size;
    char path[];
};

struct node_fetch_queue {
    struct node *node;
    struct node_fetch_queue_options options;
    struct node_fetch_queue_status status;
    struct replica_list requests;
    uint64_t weight;
    bool is_full;
    uint64_t progress_ms;     /* when a content was last added, or made progress */
    struct node_timer *timer; /* NULL until a request has to wait for an origin's pause */
};

static uint64_t weight_of(const struct request *request)
{
    return replica_clamp(request->content.length, WEIGHT_MIN, WEIGHT_MAX);
}

static void finish(struct request *request, int code, const uint8_t *reason, size_t reason_n)
{
    struct node_fetch_queue *queue = request->queue;
    const struct node_fetch_result result = {.content = request->content,
                                             .path = {request->path, request->path_size},
                                             .code = code,
                                             .reason = reason,
                                             .reason_n = reason_n};
    assert(queue->status.in_flight > 0);
    replica_list_remove(&queue->requests, &request->link);
    queue->status.in_flight--;
    queue->status.present_bytes -= request->present_bytes;
    queue->weight -= weight_of(request);
    if (queue->weight <= WINDOW_MAX / 4 * 3)
        queue->is_full = false;
    queue->options.done(queue->options.context, &result);
    free(request);
}

static bool awaits_origin(const struct node_fetch_queue *queue)
{
    return gossip_origin_pause_applies(node_get_peer(queue->node), &queue->options.volume, node_now_ms());
}

static bool has_timed_out(const struct node_fetch_queue *queue)
{
    uint64_t timeout_ms = queue->options.timeout_ms;

    if ((timeout_ms == 0 || queue->options.is_timeout_default) && awaits_origin(queue))
        timeout_ms = GOSSIP_ORIGIN_PAUSE_PATIENCE_MS;
    return node_now_ms() + EARLY_MS >= queue->progress_ms + timeout_ms;
}

/* bytes: what the current attempt has received from peers. */
static void count_received(struct request *request, uint64_t bytes)
{
    request->queue->status.received_bytes += bytes - request->received_bytes;
    request->received_bytes = bytes;
}

static void on_progress(struct request *request, struct gossip_progress progress)
{
    struct node_fetch_queue *queue = request->queue;
    const struct node_fetch_queue_options *options = &queue->options;
    const uint64_t present = progress.bytes;
    count_received(request, progress.received_bytes);
    if (present > request->present_bytes) {
        queue->status.present_bytes += present - request->present_bytes;
        queue->progress_ms = node_now_ms();
        request->present_bytes = present;
        request->is_unreached = false;
    }
    /* Waiting for this node's disk is no failure of the sources. */
    if (replica_contents_buffer_bytes(node_get_contents(queue->node), &request->content, REPLICA_RANGE_ALL) >
        0)
        queue->progress_ms = node_now_ms();
    if (options->timeout_ms > 0 && (request->is_unreached || options->is_timeout_strict) &&
        has_timed_out(queue)) {
        struct replica_buffer reason = {.size = 0};
        gossip_swarm_report_failure(gossip_peer_swarm(node_get_peer(queue->node)), &request->content,
                                    &reason);
        node_request_cancel(queue->node, request->token);
        finish(request, REPLICA_E_UNAVAILABLE, reason.data, reason.size);
        replica_buffer_close(&reason);
    } else if (options->progress != NULL) {
        options->progress(options->context);
    }
}

static void ask(struct request *request);

static void ask_again(void *context)
{
    struct node_fetch_queue *queue = context;

    REPLICA_LIST_EACH (struct request, request, &queue->requests, link)
        if (request->token == 0)
            ask(request);
    if (queue->options.progress != NULL)
        queue->options.progress(queue->options.context);
}

/* False: there is no memory. */
static bool await_pause(struct request *request)
{
    struct node_fetch_queue *queue = request->queue;

    if (queue->timer == NULL &&
        node_loop_timer_new(node_get_loop(queue->node), ask_again, queue, &queue->timer) != 0)
        return false;

    /* All requests share the next full interval, so none of them puts the others off. */
    request->token = 0;
    request->is_unreached = true;
    node_loop_timer_set(queue->timer, (node_now_ms() / PAUSE_LOOK_MS + 1) * PAUSE_LOOK_MS);
    return true;
}

static void on_answer(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct request *request = context;
    struct node_fetch_queue *queue = request->queue;
    const struct gossip_progress progress = GOSSIP_ANSWER(struct gossip_progress, result, n);
    if (final && code == REPLICA_E_UNAVAILABLE && awaits_origin(queue) && !has_timed_out(queue) &&
        await_pause(request))
        return;

    if (!final) {
        on_progress(request, progress);
    } else if (code == REPLICA_E_UNAVAILABLE && !has_timed_out(queue) &&
               node_now_ms() >= request->asked_ms + ATTEMPT_MS_MIN) {
        request->is_unreached = true;
        ask(request);
    } else if (code != 0) {
        finish(request, code, result, n);
    } else {
        queue->progress_ms = node_now_ms();
        if (n > 0)
            count_received(request, progress.received_bytes);
        finish(request, 0, NULL, 0);
    }
}

static void ask(struct request *request)
{
    const struct node_fetch_queue *queue = request->queue;
    const struct gossip_peer_request fetch = {.kind = GOSSIP_PEER_FETCH,
                                              .volume = queue->options.volume,
                                              .content = request->content,
                                              .is_warm = queue->options.is_warm,
                                              .is_for_pool = queue->options.is_for_pool};
    request->asked_ms = node_now_ms();
    request->received_bytes = 0;
    request->token = node_request(queue->node, &fetch, on_answer, request);
}

int node_fetch_queue_add(struct node_fetch_queue *queue, const struct replica_content_id *content,
                         struct replica_path path)
{
    struct request *request = malloc(sizeof *request + path.size + 1);
    if (request == NULL)
        return REPLICA_E_NOMEM;
    *request = (struct request){.queue = queue, .content = *content, .path_size = path.size};
    memcpy(request->path, path.text, path.size);
    request->path[path.size] = '\0';
    replica_list_prepend(&queue->requests, &request->link);
    queue->status.in_flight++;
    queue->weight += weight_of(request);
    queue->is_full = queue->is_full || queue->weight >= WINDOW_MAX;
    ask(request);
    queue->progress_ms = request->asked_ms;
    return 0;
}

bool node_fetch_queue_has_room(const struct node_fetch_queue *queue)
{
    return !queue->is_full;
}

struct node_fetch_queue_status node_fetch_queue_status(const struct node_fetch_queue *queue)
{
    return queue->status;
}

int node_fetch_queue_new(struct node *node, const struct node_fetch_queue_options *options,
                         struct node_fetch_queue **ret_queue)
{
    struct node_fetch_queue *queue = malloc(sizeof *queue);
    if (queue == NULL)
        return REPLICA_E_NOMEM;
    *queue = (struct node_fetch_queue){.node = node, .options = *options};
    *ret_queue = queue;
    return 0;
}

void node_fetch_queue_destroy(struct node_fetch_queue **queue)
{
    struct node_fetch_queue *gone = *queue;
    if (gone == NULL)
        return;
    REPLICA_LIST_EACH (struct request, request, &gone->requests, link) {
        if (request->token != 0)
            node_request_cancel(gone->node, request->token);
        free(request);
    }
    node_loop_timer_destroy(&gone->timer);
    free(gone);
    *queue = NULL;
}
