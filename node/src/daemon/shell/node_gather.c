/* Gathers contents in the background while the store is quiet: those that share so little that they should have a file of
 * their own, and those that alone keep a large file alive that cannot be punched. */
#include "daemon/shell/node_internal.h"

#include "replica/contents_files.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

/* Between two looks. Work begins only if no content came or went in that time, so that it never competes with
 * somebody who commits every few seconds. */
#define QUIET_MS 30000u

struct node_gather {
    struct node_job job;
    struct node *node;
    struct node_timer *timer;
    struct replica_contents_totals before; /* at the last look */
    atomic_bool ended;
    bool worked; /* the last job has put one together, so there may be more; the job's while it runs */
};

static int on_progress(void *context, uint64_t bytes)
{
    struct node_gather *gather = context;
    (void)bytes;
    return atomic_load(&gather->ended);
}

/* A content that cannot be put together, for want of space or because it is damaged, does not hold up those
 * behind it. */
static void run_gather(struct node_job *job)
{
    struct node_gather *gather = (struct node_gather *)job;
    struct replica_contents *contents = gather->node->store->contents;
    struct replica_content_id id, *after = NULL;
    gather->worked = false;
    while (!gather->worked && !atomic_load(&gather->ended) &&
           replica_contents_gather_next(contents, after, &id) == 0) {
        gather->worked = replica_contents_gather(contents, &id, on_progress, gather) == 0;
        after = &id;
    }
}

static void done(struct node_job *job)
{
    struct node_gather *gather = (struct node_gather *)job;
    if (gather->node->ending)
        return;
    replica_contents_totals(gather->node->store->contents, &gather->before);
    node_loop_timer_set(gather->timer, node_now_ms() + (gather->worked ? 0 : QUIET_MS));
}

static void on_timer(void *context)
{
    struct node_gather *gather = context;
    struct replica_contents_totals now;
    replica_contents_totals(gather->node->store->contents, &now);
    if (now.count == gather->before.count && now.bytes == gather->before.bytes) {
        node_workers_submit(gather->node->workers, &gather->job);
        return;
    }
    gather->before = now;
    node_loop_timer_set(gather->timer, node_now_ms() + QUIET_MS);
}

int node_gather_start(struct node *node)
{
    struct node_gather *gather = calloc(1, sizeof *gather);
    int rv;
    assert(node->gather == NULL);
    if (gather == NULL)
        return REPLICA_E_NOMEM;
    node->gather = gather;
    gather->node = node;
    gather->job = (struct node_job){.run = run_gather, .done = done};
    rv = node_loop_timer_new(node->loop, on_timer, gather, &gather->timer);
    if (rv == 0)
        node_loop_timer_set(gather->timer, node_now_ms() + QUIET_MS);
    return rv;
}

void node_gather_stop(struct node *node)
{
    if (node->gather != NULL)
        atomic_store(&node->gather->ended, true);
}

void node_gather_close(struct node *node)
{
    if (node->gather == NULL)
        return;
    node_loop_timer_destroy(&node->gather->timer);
    free(node->gather);
    node->gather = NULL;
}
