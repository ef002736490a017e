#include "services/mirror/inside.h"

#include "daemon/shell/node_service.h"
#include "platform/process/complain.h"
#include "platform/process/http.h"
#include "platform/process/log.h"
#include "platform/process/thread.h"
#include "services/mirror/cache.h"
#include "services/mirror/session.h"
#include "services/mirror/usage.h"

#include <stdlib.h>
#include <unistd.h>

/* pthread_cond_wait with a deadline in the time of node_now_ms. False: the deadline has passed. */
static bool wait_until(pthread_cond_t *condition, pthread_mutex_t *lock, uint64_t until_ms)
{
    const struct timespec until = {(time_t)(until_ms / 1000), (long)(until_ms % 1000) * 1000000};
    return pthread_cond_clockwait(condition, lock, CLOCK_MONOTONIC, &until) == 0;
}

bool mirror_await_change(struct mirror *mirror, uint64_t seen, uint32_t wait_ms)
{
    const uint64_t until_ms = node_now_ms() + wait_ms;
    pthread_mutex_lock(&mirror->lock);
    while (!mirror->is_stopping && mirror->changes == seen &&
           wait_until(&mirror->changed, &mirror->lock, until_ms))
        continue;
    pthread_mutex_unlock(&mirror->lock);
    return !mirror->is_stopping;
}

bool mirror_sleep(struct mirror *mirror, uint32_t wait_ms)
{
    const uint64_t until_ms = node_now_ms() + wait_ms;
    pthread_mutex_lock(&mirror->lock);
    while (!mirror->is_stopping && wait_until(&mirror->stopped, &mirror->lock, until_ms))
        continue;
    pthread_mutex_unlock(&mirror->lock);
    return !mirror->is_stopping;
}

static void join_thread(struct mirror_thread *thread)
{
    if (thread->is_started)
        pthread_join(thread->id, NULL);
    thread->is_started = false;
}

int mirror_spawn(struct mirror_thread *thread, const char *name, void *(*run)(void *), void *context)
{
    join_thread(thread);
    thread->is_started = node_thread_start(name, run, context, &thread->id) == 0;
    return thread->is_started ? 0 : REPLICA_E_NOMEM;
}

/* The watch also makes the voters push their commits to this node, so that requests need only local reloads. */
static void *watch_volume(void *context)
{
    struct mirror *mirror = context;
    do {
        struct mirror_session session = {.mirror = mirror};
        struct replica_buffer cursor = {0};
        while (mirror_session_watch(&session, &cursor) == 0) {
            pthread_mutex_lock(&mirror->lock);
            mirror->changes++;
            pthread_cond_broadcast(&mirror->changed);
            pthread_mutex_unlock(&mirror->lock);
        }
        replica_buffer_close(&cursor);
        mirror_session_close(&session);
    } while (mirror_sleep(mirror, 2 * MIRROR_POLL_MS));
    return NULL;
}

int mirror_new(const struct node_config *config, struct mirror **ret_mirror, char **ret_message)
{
    struct mirror *mirror = malloc(sizeof *mirror);
    char *reason = NULL;
    int rv;
    if (mirror == NULL)
        return REPLICA_E_NOMEM;
    *mirror = (struct mirror){.config = &config->hub,
                              .socket = config->socket,
                              .has_cache_group = config->cache_group != NULL,
                              .is_storage_node = config->vote,
                              .listen_fd = -1,
                              .lock = PTHREAD_MUTEX_INITIALIZER,
                              .changed = PTHREAD_COND_INITIALIZER,
                              .stopped = PTHREAD_COND_INITIALIZER};
    rv = mirror_cache_new(&mirror->cache);
    if (rv == 0)
        rv = node_http_listen(config->hub.address, &mirror->listen_fd, &reason);
    if (reason != NULL)
        node_complain(rv, ret_message, "hub: %s", reason);
    free(reason);
    if (rv == 0)
        *ret_mirror = mirror;
    else
        mirror_destroy(&mirror);
    return rv;
}

int mirror_start(struct mirror *mirror, struct node_audit *audit)
{
    int rv;
    mirror->audit = audit;
    rv = mirror_spawn(&mirror->watcher, "hub-watch", watch_volume, mirror);
    if (rv == 0)
        rv = mirror_spawn(&mirror->recorder, "hub-usage", mirror_usage_record, mirror);
    if (rv == 0)
        rv = mirror_server_start(mirror);
    if (rv == 0)
        node_log(NODE_LOG_INFO, "hub_listening", "address=%s volume=%s upstream=\"%s\"",
                 mirror->config->address, mirror->config->volume, mirror->config->upstream);
    return rv;
}

void mirror_destroy(struct mirror **mirror)
{
    struct mirror *gone = *mirror;
    if (gone == NULL)
        return;
    pthread_mutex_lock(&gone->lock);
    gone->is_stopping = true;
    mirror_session_interrupt_all(gone);
    pthread_cond_broadcast(&gone->changed);
    pthread_cond_broadcast(&gone->stopped);
    pthread_mutex_unlock(&gone->lock);
    mirror_server_stop(gone);
    for (size_t i = 0; i < MIRROR_FETCHES_MAX; i++)
        join_thread(&gone->fetchers[i]);
    join_thread(&gone->watcher);
    join_thread(&gone->recorder);
    mirror_usage_forget_all(gone);
    mirror_cache_destroy(&gone->cache);
    if (gone->listen_fd >= 0)
        close(gone->listen_fd);
    free(gone);
    *mirror = NULL;
}

const struct mirror_counters *mirror_get_counters(const struct mirror *mirror)
{
    return &mirror->counters;
}

static void on_write_metrics(void *self, struct replica_buffer *page)
{
    const struct mirror_counters *hub = &((struct mirror *)self)->counters;
    node_metrics_counter(page, "remora_hub_requests_total", "Requests to the Hub endpoint.", hub->requests);
    node_metrics_counter(page, "remora_hub_errors_total",
                         "Responses of the Hub endpoint with a status from 500 on, or that it aborted.",
                         hub->errors);
    node_metrics_counter(page, "remora_hub_sent_bytes_total",
                         "File data that the Hub endpoint sent to clients.", hub->sent_bytes);
    node_metrics_counter(page, "remora_hub_upstream_requests_total",
                         "Requests to the Hub, including retries and redirects.", hub->upstream_requests);
    node_metrics_counter(page, "remora_hub_upstream_bytes_total",
                         "File data that this node downloaded from the Hub.", hub->upstream_bytes);
    node_metrics_counter(page, "remora_hub_stale_answers_total",
                         "Times that expired metadata was kept because the Hub was unavailable.",
                         hub->stale_answers);
    node_metrics_counter(page, "remora_hub_mismatches_total",
                         "Downloads and responses that did not match the Hub's checksum.", hub->mismatches);
    node_metrics_counter(page, "remora_hub_evictions_total",
                         "Repositories that this node evicted from the Hub volume.", hub->evictions);
}

const struct node_service NODE_MIRROR_SERVICE = {.write_metrics = on_write_metrics};
