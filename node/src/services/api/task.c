#include "services/api/call.h"

#include <assert.h>

int api_task_line(const struct api_call *call)
{
    assert(call->tasks.is_running);
    return call->answered ? -1 : call->tasks.stack[call->tasks.depth - 1].line;
}

void api_task_mark(struct api_call *call, int line)
{
    assert(!call->tasks.has_awaited); /* A task was called directly, and not by api_task_call. */
    call->tasks.has_awaited = true;
    call->tasks.stack[call->tasks.depth - 1].line = line;
}

/* A task may rely on a replica that it has seen before an await. Only a freed volume loses its replica that soon. */
static bool has_lost_replica(const struct api_call *call)
{
    if (replica_id_is_zero(&call->volume_id)) /* The call is not about a volume. */
        return false;

    return gossip_control_is_freed(gossip_peer_control(api_peer(call)), &call->volume_id) &&
           api_call_replica(call) == NULL;
}

static void run_tasks(struct api_call *call)
{
    struct api_tasks *tasks = &call->tasks;
    if (tasks->is_running)
        return;
    if (api_call_goes_on(call) && has_lost_replica(call))
        api_call_fail(call, REPLICA_E_DELETED, NULL);

    tasks->is_running = true;
    while (api_call_goes_on(call) && tasks->depth > 0 && !tasks->is_waiting) {
        tasks->has_awaited = false;
        tasks->stack[tasks->depth - 1].run(call);
        if (!tasks->has_awaited)
            tasks->depth--;
    }
    tasks->is_running = false;
    call->answer = NULL;
    call->answer_n = 0;
}

void api_task_call(struct api_call *call, api_task_fn task)
{
    struct api_tasks *tasks = &call->tasks;
    assert(tasks->is_running ? tasks->has_awaited : tasks->depth == 0);
    assert(tasks->depth < API_TASK_DEPTH_MAX);
    tasks->stack[tasks->depth++] = (struct api_task){.run = task};
    run_tasks(call);
}

void api_task_wait(struct api_call *call)
{
    assert(call->tasks.is_running);
    assert(call->tasks.has_awaited); /* An operation was started outside API_AWAIT. */
    assert(!call->tasks.is_waiting);
    call->tasks.is_waiting = true;
}

void api_task_resume(struct api_call *call, int code, const uint8_t *answer, size_t n)
{
    assert(call->tasks.is_waiting);
    assert(n == 0 || !call->tasks.is_running); /* The answer would be gone before the task reads it. */
    call->tasks.is_waiting = false;
    call->code = code;
    call->answer = answer;
    call->answer_n = n;
    run_tasks(call);
}

void api_task_wake(struct api_call *call)
{
    if (!call->later)
        api_task_resume(call, 0, NULL, 0);
}

void api_task_sleep(struct api_call *call, uint32_t delay_ms)
{
    api_task_wait(call);
    api_call_later(call, delay_ms, api_task_wake);
}
