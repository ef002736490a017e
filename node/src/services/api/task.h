/* task: a function of a call that reads from top to bottom, although it waits without blocking the loop.
 *
 *     void api_example(struct api_call *call)
 *     {
 *         struct example *example = api_call_state(call, sizeof *example, free);
 *         API_TASK (call) {
 *             API_AWAIT(call, api_volume_refresh_newest(call));
 *             API_AWAIT(call, api_job(call, count_files));
 *             ...
 *
 * A task has no stack. API_AWAIT starts an *operation* and returns. When the operation has ended, the function is called again,
 * and API_TASK jumps behind that API_AWAIT. So the declarations above API_TASK are evaluated again after each await, which keeps
 * pointers to volumes and views current. Values that must survive belong in the call's state. An await cannot be inside a switch.
 *
 * An operation leaves its outcome in call->code and call->answer, or it answers the call. No task continues once the call is
 * answered or its client has gone, so cleanup belongs in free_state. Requests and waits for space have the call's timeout.
 * Loop thread only. */
#ifndef NODE_API_TASK_H
#define NODE_API_TASK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define API_TASK_DEPTH_MAX 8 /* Tasks do not recurse, and tag.create nests five. */

struct api_call;
typedef void (*api_task_fn)(struct api_call *call);

struct api_tasks {
    struct api_task {
        api_task_fn run;
        int line; /* of its last await; 0 at first */
    } stack[API_TASK_DEPTH_MAX];
    size_t depth;
    bool is_running, is_waiting, has_awaited;
};

/* The body is skipped if the declarations have answered the call, as api_call_state does without memory. */
#define API_TASK(call)                                                                                       \
    switch (api_task_line(call))                                                                             \
    case 0:

#define API_AWAIT(call, ...)                                                                                 \
    do {                                                                                                     \
        api_task_mark(call, __LINE__);                                                                       \
        __VA_ARGS__;                                                                                         \
        return;                                                                                              \
    case __LINE__:;                                                                                          \
    } while (0)

int api_task_line(const struct api_call *call);
void api_task_mark(struct api_call *call, int line);

/* Operation: runs another task to its end. After an operation that waits, that task begins with the operation's outcome. */
void api_task_call(struct api_call *call, api_task_fn task);
/* Operation. It replaces a timer of api_call_later. */
void api_task_sleep(struct api_call *call, uint32_t delay_ms);

/* Operation: waits for api_task_resume or api_task_wake. This adapts an interface with callbacks. */
void api_task_wait(struct api_call *call);
/* answer is borrowed until the tasks wait again. */
void api_task_resume(struct api_call *call, int code, const uint8_t *answer, size_t n);
/* Resumes the task with code 0, unless a timer is pending. */
void api_task_wake(struct api_call *call);

#endif
