/* Calls that wait for what others bring about: free space on this node, and a sync of its contents. */
#include "services/api/call.h"

#include "daemon/shell/node_disk_wait.h"
#include "platform/process/loop.h"
#include "replica/contents_buffer.h"
#include "replica/number.h"
#include "replica/view_quota.h"

#include <assert.h>

#define COMPLETE_MS      2     /* between looks whether a sync has come */
#define COMPLETE_MS_MAX  100   /* the same, once it takes long */
#define COMPLETE_WAIT_MS 60000 /* without progress of the disk */
#define SPACE_WAIT_MS    30000 /* without any byte coming in, if the caller does not say how long he waits */

/* Free space */

bool api_call_space_is_coming(struct api_call *call, struct replica_space_wait *wait, int code)
{
    return node_space_is_coming(api_node(call->api), wait, code,
                                call->timeout_ms != 0 ? call->timeout_ms : SPACE_WAIT_MS);
}

static void on_space(struct replica_space_waiter *waiter, int code)
{
    api_task_resume(waiter->context, code, NULL, 0);
}

void api_call_make_space(struct api_call *call, uint64_t bytes, bool needs_capacity)
{
    struct replica_space_waiter *waiter = &call->space_waiter;
    waiter->disk_bytes = bytes;
    waiter->capacity_bytes = needs_capacity ? bytes : 0;
    waiter->is_read = call->method->effect == API_READS;
    waiter->timeout_ms = call->timeout_ms;
    waiter->done = on_space;
    waiter->context = call;
    api_task_wait(call);
    if (!node_make_space(api_node(call->api), waiter))
        api_task_resume(call, REPLICA_E_NOSPACE, NULL, 0);
}

void api_call_make_space_for_data(struct api_call *call, uint64_t bytes, bool needs_capacity, uint64_t growth)
{
    struct replica_view *view = api_call_view(call);
    int rv = 0;

    /* A storage node may free the history of any volume. That is too high a price for data whose commit would be refused. */
    if (view != NULL && node_votes(api_node(call->api)))
        rv = replica_view_quota_foresee(view, growth);
    if (rv == 0) {
        api_call_make_space(call, bytes, needs_capacity);
        return;
    }

    api_task_wait(call);
    api_task_resume(call, rv, NULL, 0);
}

void api_call_reset_space(struct api_call *call)
{
    assert(!replica_list_is_linked(&call->space_waiter.link));
    call->space_waiter = (struct replica_space_waiter){0};
}

/* A sync */

static void look_again(struct api_call *call)
{
    uint64_t now_ms = node_now_ms(), waited_ms = now_ms - call->complete_from_ms;
    enum replica_contents_state state = replica_contents_state(api_contents(call), &call->complete_content);
    const uint64_t flushed = replica_contents_buffer_status(api_contents(call)).flushed;
    if (flushed != call->complete_flushed) /* The disk moves, so the wait begins again. */
        call->complete_from_ms = now_ms - replica_min(waited_ms, COMPLETE_MS_MAX);
    call->complete_flushed = flushed;
    if (state == REPLICA_CONTENTS_COMPLETE)
        api_task_resume(call, 0, NULL, 0);
    else if (state < REPLICA_CONTENTS_FILLED)
        api_task_resume(call, REPLICA_E_ABSENT, NULL, 0);
    else if (now_ms >
             node_disk_wait_progress_ms(api_node(call->api), call->complete_from_ms) + COMPLETE_WAIT_MS)
        api_task_resume(call, REPLICA_E_IO, NULL, 0);
    else
        api_call_later(call, waited_ms < COMPLETE_MS_MAX ? COMPLETE_MS : COMPLETE_MS_MAX, look_again);
}

void api_call_wait_for_complete(struct api_call *call, const struct replica_content_id *content)
{
    call->complete_content = *content;
    call->complete_from_ms = node_now_ms();
    api_task_wait(call);
    if (replica_contents_state(api_contents(call), content) != REPLICA_CONTENTS_COMPLETE)
        node_step_contents_filled(api_node(call->api));
    look_again(call);
}
