#include "platform/http/blocking.h"

#include <assert.h>
#include <stdio.h>

#define STOP_POLL_MS 50

struct waiter {
    struct node_loop *loop;
    struct node_timer *timer;
    struct http_request *request;
    const atomic_bool *stop;
};

static void stop_waiting(struct http_request *request)
{
    const struct waiter *waiter = request->context;
    node_loop_stop(waiter->loop);
}

static void poll_stop(void *context)
{
    const struct waiter *waiter = context;
    if (atomic_load(waiter->stop))
        http_client_cancel(waiter->request);
    else
        node_loop_timer_set(waiter->timer, node_now_ms() + STOP_POLL_MS);
}

void http_blocking_perform(const struct http_options *options, struct http_request *request,
                           const atomic_bool *stop)
{
    struct waiter waiter = {.request = request, .stop = stop};
    struct http_client *client = NULL;
    request->failure = HTTP_LOCAL;
    snprintf(request->message, sizeof request->message, "out of memory or file descriptors");
    if (node_loop_new(&waiter.loop) == 0 &&
        node_loop_timer_new(waiter.loop, poll_stop, &waiter, &waiter.timer) == 0 &&
        http_client_new(waiter.loop, options, &client, request->message) == 0) {
        int rv;
        request->done = stop_waiting;
        request->context = &waiter;
        http_client_submit(client, request);
        poll_stop(&waiter);
        rv = node_loop_run(waiter.loop);
        assert(rv == 0);
        request->context = NULL;
    }
    http_client_destroy(&client);
    node_loop_timer_destroy(&waiter.timer);
    node_loop_destroy(&waiter.loop);
}
