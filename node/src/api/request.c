/* What calls ask of the peer. Each request ends once, after any number of words of progress; then the call
 * goes on in `done`, unless it was answered or its client has gone meanwhile. It ends with the peer's answer,
 * but for an awaited content, which is asked for again while the call is patient. */
#include "api/api_internal.h"

#include <assert.h>
#include <stdlib.h>

#define TRY_MS_MIN 1000 /* a fetch that fails sooner has waited for no holder, and would fail again at once */
/* Patience is looked at with each word of progress, once a second. One that comes a moment early must not
 * leave it to the next. */
#define EARLY_MS 100

/* A content whose holders are waited for. The swarm gives up on them within seconds, so it is asked again. */
struct awaited {
    struct replica_id volume;
    struct replica_content_id content;
    uint32_t patience_ms; /* 0: the request is no such fetch */
    uint64_t asked_ms;
    uint64_t present;  /* bytes */
    uint64_t received; /* bytes of the current attempt that the call has counted */
    bool unreached;    /* the swarm has given up, and nothing has come since */
};

struct api_request {
    struct api_call *call;
    struct api_request *next;
    uint64_t token;
    bool cancelable; /* no pointer of ours is with the peer */
    api_done_fn done;
    void *context;
    struct awaited awaited;
};

static void remove_request(struct api_request *request)
{
    struct api_request **at = &request->call->requests;
    while (*at != request)
        at = &(*at)->next;
    *at = request->next;
    free(request);
}

void api_request_cancel_all(struct api_call *call)
{
    struct api_request *request = call->requests, *next;
    for (; request != NULL; request = next) {
        next = request->next;
        if (!request->cancelable)
            continue; /* its final answer will come: the peer still holds pointers of ours */
        node_request_cancel(api_node(call->api), request->token);
        remove_request(request);
    }
}

void api_request_free_all(struct api_call *call)
{
    while (call->requests != NULL) {
        node_request_cancel(api_node(call->api), call->requests->token);
        remove_request(call->requests);
    }
}

static void finish(struct api_request *request, int code, const uint8_t *result, size_t n)
{
    struct api_call *call = request->call;
    api_done_fn done = request->done;
    void *context = request->context;
    remove_request(request);
    if (api_call_goes_on(call))
        done(call, context, code, result, n);
}

static bool is_patient(const struct api_request *request)
{
    return request->awaited.patience_ms > 0 &&
           node_now_ms() + EARLY_MS < request->call->fetched_ms + request->awaited.patience_ms;
}

/* A try may last many seconds longer than the call's patience. A caller who has said how long he waits is
 * answered before he gives up on the node; for others only a try that follows a failed one is cut short. */
static bool has_waited_enough(const struct api_request *request)
{
    const struct api_call *call = request->call;
    return request->awaited.patience_ms > 0 && !is_patient(request) &&
           (request->awaited.unreached || (call->session != NULL && call->timeout_ms != 0));
}

/* The next item of reader says how many bytes the current attempt has received from peers. */
static void count_received(struct api_request *request, struct replica_pack_reader *reader)
{
    uint64_t received;
    if (request->awaited.content.length == 0 || replica_pack_read_uint(reader, UINT64_MAX, &received) != 0)
        return;
    request->call->received_bytes += received - request->awaited.received;
    request->awaited.received = received;
}

static void on_progress(struct api_request *request, const uint8_t *result, size_t n)
{
    struct api_call *call = request->call;
    struct replica_pack_reader reader;
    uint64_t bytes = 0, total = 0;
    size_t items = 0;
    replica_pack_reader_init(&reader, result, n);
    replica_pack_read_array(&reader, 8, &items);
    if (items >= 2) {
        replica_pack_read_uint(&reader, UINT64_MAX, &bytes);
        replica_pack_read_uint(&reader, UINT64_MAX, &total);
        count_received(request, &reader);
    }
    if (request->awaited.patience_ms > 0 && bytes > request->awaited.present) {
        request->awaited.present = bytes;
        request->awaited.unreached = false;
        call->fetched_ms = node_now_ms();
    }
    if (has_waited_enough(request)) {
        node_request_cancel(api_node(call->api), request->token);
        finish(request, REPLICA_E_UNAVAILABLE, NULL, 0);
    } else if (call->session != NULL && call->on_progress != NULL) {
        call->on_progress(call, request->context, bytes, total);
    } else {
        api_call_progress_now(call, bytes, total);
    }
}

static void ask_for_content(struct api_request *request);

static void on_answer(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct api_request *request = context;
    struct replica_pack_reader reader;
    size_t items;
    if (!final) {
        on_progress(request, result, n);
    } else if (code == REPLICA_E_UNAVAILABLE && is_patient(request) &&
               node_now_ms() >= request->awaited.asked_ms + TRY_MS_MIN) {
        request->awaited.unreached = true;
        ask_for_content(request);
    } else {
        if (code == 0)
            request->call->fetched_ms = node_now_ms();
        replica_pack_reader_init(&reader, result, n);
        if (code == 0 && replica_pack_read_array(&reader, 1, &items) == 0)
            count_received(request, &reader);
        finish(request, code, result, n);
    }
}

static void ask_for_content(struct api_request *request)
{
    const struct gossip_peer_request fetch = {
        .kind = GOSSIP_PEER_FETCH, .volume = request->awaited.volume, .content = request->awaited.content};
    request->awaited.asked_ms = node_now_ms();
    request->awaited.received = 0;
    request->token = node_request(api_node(request->call->api), &fetch, on_answer, request);
}

/* NULL: the call is answered. */
static struct api_request *add_request(struct api_call *call, api_done_fn done, void *context)
{
    struct api_request *request;
    assert(node_loop_is_here(node_get_loop(api_node(call->api))));
    if (!api_call_goes_on(call))
        return NULL; /* for want of memory an earlier one of the same turn has answered */
    request = malloc(sizeof *request);
    if (request == NULL) {
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
        return NULL;
    }
    *request = (struct api_request){.call = call, .next = call->requests, .done = done, .context = context};
    call->requests = request;
    return request;
}

void api_request(struct api_call *call, const struct gossip_peer_request *request, api_done_fn done,
                 void *context)
{
    struct gossip_peer_request timed = *request;
    struct api_request *item = add_request(call, done, context);
    if (item == NULL)
        return;
    if (request->kind == GOSSIP_PEER_RELOAD || request->kind == GOSSIP_PEER_VIEW_EDIT)
        call->changed_view = request->view;
    item->cancelable = request->kind == GOSSIP_PEER_COMMIT || request->kind == GOSSIP_PEER_RELOAD ||
                       request->kind == GOSSIP_PEER_FETCH ||
                       (request->kind == GOSSIP_PEER_PIN && request->held);
    timed.timeout_ms = call->timeout_ms;
    item->token = node_request(api_node(call->api), &timed, on_answer, item);
}

void api_request_content(struct api_call *call, const struct replica_id *volume,
                         const struct replica_content_id *content, uint32_t patience_ms, api_done_fn done,
                         void *context)
{
    struct api_request *request = add_request(call, done, context);
    if (request == NULL)
        return;
    request->cancelable = true;
    request->awaited = (struct awaited){.volume = *volume, .content = *content, .patience_ms = patience_ms};
    call->fetched_ms = node_now_ms();
    ask_for_content(request);
}
