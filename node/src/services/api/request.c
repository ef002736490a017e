/* What calls ask of the peer. Each request ends once, after any number of words of progress; then the call
 * goes on, unless it was answered or its client has gone meanwhile. */
#include "fs/mount/edits/writers.h"
#include "gossip/bucket.h"
#include "platform/process/user.h"
#include "replica/list.h"
#include "services/api/api_internal.h"

#include <assert.h>
#include <stdlib.h>

struct api_request {
    struct api_call *call;
    struct replica_link link;
    uint64_t token;
    bool cancelable;  /* no pointer of ours is with the peer */
    bool is_recovery; /* The peer has copied it once it reports progress. */
    bool is_flush;    /* Its method reports the progress, which the peer's bare signs of life would reset. */
    api_done_fn done;
    void *context;
};

static void remove_request(struct api_request *request)
{
    replica_list_remove(&request->call->requests, &request->link);
    free(request);
}

void api_request_cancel_all(struct api_call *call)
{
    REPLICA_LIST_EACH (struct api_request, request, &call->requests, link) {
        if (!request->cancelable)
            continue; /* its final answer will come: the peer still holds pointers of ours */
        node_request_cancel(api_node(call->api), request->token);
        remove_request(request);
    }
}

void api_request_free_all(struct api_call *call)
{
    REPLICA_LIST_EACH (struct api_request, request, &call->requests, link) {
        node_request_cancel(api_node(call->api), request->token);
        remove_request(request);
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

static void on_progress(struct api_request *request, const uint8_t *result, size_t n)
{
    const struct gossip_progress progress = GOSSIP_ANSWER(struct gossip_progress, result, n);
    request->cancelable = request->cancelable || request->is_recovery;
    if (n == 0) { /* The progress is not measured in bytes. */
        api_call_step(request->call);
        return;
    }
    request->call->arrived = (uint32_t)progress.arrived;
    api_call_progress_now(request->call, progress.bytes, progress.total);
}

static void on_answer(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    if (final)
        finish(context, code, result, n);
    else if (!((const struct api_request *)context)->is_flush)
        on_progress(context, result, n);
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
    *request = (struct api_request){.call = call, .done = done, .context = context};
    replica_list_prepend(&call->requests, &request->link);
    return request;
}

void api_request(struct api_call *call, const struct gossip_peer_request *request, api_done_fn done,
                 void *context)
{
    struct node_mounts *mounts = node_get_mounts(api_node(call->api));
    struct gossip_peer_request timed = *request;
    struct api_request *item = add_request(call, done, context);
    if (item == NULL)
        return;
    if (request->kind == GOSSIP_PEER_RELOAD || request->kind == GOSSIP_PEER_VIEW_EDIT)
        call->changed_view = request->view;
    item->is_flush = request->kind == GOSSIP_PEER_BUCKET && request->bucket->kind == GOSSIP_BUCKET_FLUSH;
    item->cancelable = request->kind == GOSSIP_PEER_COMMIT || request->kind == GOSSIP_PEER_RELOAD ||
                       request->kind == GOSSIP_PEER_FETCH || request->kind == GOSSIP_PEER_NAMES ||
                       item->is_flush || (request->kind == GOSSIP_PEER_RELEASE && request->offered_n == 0) ||
                       (request->kind == GOSSIP_PEER_PIN && request->held);
    item->is_recovery = request->kind == GOSSIP_PEER_BUCKET && request->bucket->kind == GOSSIP_BUCKET_RECOVER;
    if (request->kind == GOSSIP_PEER_COMMIT)
        timed.message.user = node_user_find(call->uid);
    if (request->kind == GOSSIP_PEER_VIEW_EDIT && mounts != NULL)
        node_mounts_note_writer(mounts, &request->view, call->uid);
    timed.timeout_ms = call->timeout_ms;
    item->token = node_request(api_node(call->api), &timed, on_answer, item);
}

static void resume_task(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    api_task_resume(call, code, result, n);
}

void api_request_await(struct api_call *call, const struct gossip_peer_request *request)
{
    api_task_wait(call);
    api_request(call, request, resume_task, NULL);
}

static void resume_or_fail(struct api_call *call, void *about, int code, const uint8_t *result, size_t n)
{
    if (code == 0)
        api_task_resume(call, 0, result, n);
    else
        api_call_fail_answer(call, about, code, result, n);
}

void api_request_need(struct api_call *call, const struct gossip_peer_request *request, const char *about)
{
    api_task_wait(call);
    api_request(call, request, resume_or_fail, (void *)about);
}
