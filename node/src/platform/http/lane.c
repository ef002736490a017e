#include "platform/http/lane.h"

#include "platform/http/transfer.h"
#include "platform/process/thread.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

#define BUSY_POLL_MS 100 /* the precision of timeouts */
#define IDLE_POLL_MS (3600 * 1000)

struct http_lane {
    struct node_loop *loop;
    const struct http_options *options;
    CURLM *multi;
    pthread_t thread;
    struct replica_list running; /* the thread's own */
    struct http_sockets sockets; /* likewise */
    pthread_mutex_t mutex;       /* for what follows */
    struct replica_list added;
    bool stop;
};

/* False: the lane is to stop. */
static bool start_added(struct http_lane *lane)
{
    struct replica_list added;
    bool stop;
    pthread_mutex_lock(&lane->mutex);
    added = lane->added;
    lane->added = (struct replica_list){0};
    stop = lane->stop;
    pthread_mutex_unlock(&lane->mutex);
    REPLICA_LIST_EACH (struct http_request, request, &added, internal.in_lane) {
        replica_list_remove(&added, &request->internal.in_lane);
        if (http_transfer_start(request, lane->options, lane->multi, &lane->sockets))
            replica_list_prepend(&lane->running, &request->internal.in_lane);
        else
            node_loop_post(lane->loop, &request->internal.post);
    }
    return !stop;
}

/* now_ms precedes the last round of transfers, so the time that one of them spent on a slow disk is not held against
 * the servers of the others. */
static void return_ended(struct http_lane *lane, uint64_t now_ms)
{
    const CURLMsg *message;
    int left;
    while ((message = http_libcurl.multi_info_read(lane->multi, &left)) != NULL)
        if (message->msg == CURLMSG_DONE)
            http_transfer_set_result(message->easy_handle, message->data.result);
    REPLICA_LIST_EACH (struct http_request, request, &lane->running, internal.in_lane)
        if (http_transfer_end_if_due(request, lane->multi, now_ms)) {
            replica_list_remove(&lane->running, &request->internal.in_lane);
            node_loop_post(lane->loop, &request->internal.post);
        }
}

static void wait_for_bytes(struct http_lane *lane)
{
    const uint64_t now_ms = node_now_ms();

    REPLICA_LIST_EACH (struct http_request, request, &lane->running, internal.in_lane)
        http_transfer_gather(request, now_ms);
    http_sockets_set_marks(&lane->sockets);

    http_libcurl.multi_poll(lane->multi, NULL, 0, lane->running.n > 0 ? BUSY_POLL_MS : IDLE_POLL_MS, NULL);
}

static void *run_lane(void *context)
{
    struct http_lane *lane = context;
    while (start_added(lane)) {
        const uint64_t now_ms = node_now_ms();
        int running_n;
        http_sockets_end_broken(&lane->sockets, now_ms);
        http_libcurl.multi_perform(lane->multi, &running_n);
        return_ended(lane, now_ms);
        wait_for_bytes(lane);
    }
    assert(lane->running.n == 0);
    /* Closing TLS connections writes to them, and this thread has SIGPIPE blocked. */
    http_libcurl.multi_cleanup(lane->multi);
    http_sockets_close(&lane->sockets);
    return NULL;
}

int http_lane_new(struct node_loop *loop, const struct http_options *options, struct http_lane **ret_lane)
{
    struct http_lane *lane = malloc(sizeof *lane);
    if (lane == NULL)
        return REPLICA_E_NOMEM;
    *lane = (struct http_lane){.loop = loop,
                               .options = options,
                               .multi = http_libcurl.multi_init(),
                               .mutex = PTHREAD_MUTEX_INITIALIZER};
    /* By default the pool shrinks with the number of running transfers. */
    if (lane->multi == NULL ||
        http_libcurl.multi_setopt(lane->multi, CURLMOPT_MAXCONNECTS, (long)options->connections) !=
            CURLM_OK ||
        node_thread_start("http", run_lane, lane, &lane->thread) != 0) {
        http_libcurl.multi_cleanup(lane->multi);
        free(lane);
        return REPLICA_E_NOMEM;
    }
    *ret_lane = lane;
    return 0;
}

void http_lane_destroy(struct http_lane **lane)
{
    if (*lane == NULL)
        return;
    pthread_mutex_lock(&(*lane)->mutex);
    (*lane)->stop = true;
    http_lane_wake(*lane); /* under the lock, because the thread frees the handle once it sees `stop` */
    pthread_mutex_unlock(&(*lane)->mutex);
    pthread_join((*lane)->thread, NULL);
    pthread_mutex_destroy(&(*lane)->mutex);
    free(*lane);
    *lane = NULL;
}

void http_lane_add(struct http_lane *lane, struct http_request *request)
{
    pthread_mutex_lock(&lane->mutex);
    replica_list_append(&lane->added, &request->internal.in_lane);
    pthread_mutex_unlock(&lane->mutex);
    http_lane_wake(lane);
}

void http_lane_wake(struct http_lane *lane)
{
    http_libcurl.multi_wakeup(lane->multi);
}
