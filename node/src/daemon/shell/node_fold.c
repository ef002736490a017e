/* Folds the superseded versions of growing files in the background (replica/contents_fold.h). */
#include "daemon/shell/node_internal.h"

#include "replica/contents_fold.h"
#include "replica/contents_store.h"
#include "replica/error.h"
#include "replica/map_extended.h"

#include <stdlib.h>

#define PAUSE_MS     2000
#define VERSIONS_MAX 32 /* of one volume in one job, so that the worker soon serves others */

struct queue {
    struct replica_map map;
    uint64_t seq;
};

struct node_fold {
    struct node_job job;
    struct node *node;
    struct node_timer *timer;
    atomic_bool is_stopped;
    /* The rest is the job's while it runs. */
    struct queue *queues;
    size_t n, capacity;
    uint64_t done_sum; /* of the queues' places when they were last emptied; 0: something is left */
    bool has_more;
};

/* A version that meets a disk error stays as it is. */
static int fold_version(void *context, const struct replica_extended *extended)
{
    struct node_fold *fold = context;
    if (atomic_load(&fold->is_stopped))
        return REPLICA_E_CANCELLED;
    const int rv = replica_contents_fold(fold->node->store->contents, &extended->content, extended->earlier,
                                         extended->earlier_n);
    if (rv != REPLICA_E_BUSY && rv != REPLICA_E_NOSPACE)
        return 0;
    fold->done_sum = 0;
    return rv;
}

/* A failure of the store is final, so the node's next write or sync reports it. */
static void run_fold(struct node_job *job)
{
    struct node_fold *fold = (struct node_fold *)job;
    fold->has_more = false;
    for (const struct queue *queue = fold->queues; queue < fold->queues + fold->n; queue++)
        fold->has_more |= replica_map_extended_take(&queue->map, queue->seq, VERSIONS_MAX, fold_version,
                                                    fold) == REPLICA_E_AGAIN;
    (void)replica_contents_reclaim(fold->node->store->contents);
}

static void on_folded(struct node_job *job)
{
    struct node_fold *fold = (struct node_fold *)job;
    if (!fold->node->ending)
        node_loop_timer_set(fold->timer, node_now_ms() + (fold->has_more ? 0 : PAUSE_MS));
}

/* Returns the sum of their places. */
static uint64_t list_queues(struct node_fold *fold)
{
    const struct node *node = fold->node;
    const struct gossip_control *control = gossip_peer_control(node->peer);
    uint64_t sum = 0;
    fold->n = 0;
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct replica_id *id = &gossip_control_volume_at(control, i)->id;
        const struct queue queue = {{.kv = node->store->map, .volume = *id},
                                    gossip_peer_foldable_seq(node->peer, id)};
        if (queue.seq > 0 && replica_grow(&fold->queues, fold->n, &fold->capacity, sizeof queue) == 0) {
            fold->queues[fold->n++] = queue;
            sum += queue.seq;
        }
    }
    return sum;
}

static void on_timer(void *context)
{
    struct node_fold *fold = context;
    const uint64_t sum = fold->node->failed != 0 ? 0 : list_queues(fold);
    if (sum == 0 || (sum == fold->done_sum && !fold->has_more)) {
        node_loop_timer_set(fold->timer, node_now_ms() + PAUSE_MS);
        return;
    }
    fold->done_sum = sum;
    node_workers_submit(fold->node->workers, &fold->job);
}

int node_fold_start(struct node *node)
{
    struct node_fold *fold = node->fold = calloc(1, sizeof *fold);
    if (fold == NULL)
        return REPLICA_E_NOMEM;
    fold->node = node;
    fold->job = (struct node_job){.run = run_fold, .done = on_folded};
    const int rv = node_loop_timer_new(node->loop, on_timer, fold, &fold->timer);
    if (rv == 0)
        node_loop_timer_set(fold->timer, node_now_ms() + PAUSE_MS);
    return rv;
}

void node_fold_stop(struct node *node)
{
    if (node->fold != NULL)
        atomic_store(&node->fold->is_stopped, true);
}

void node_fold_close(struct node *node)
{
    if (node->fold == NULL)
        return;
    node_loop_timer_destroy(&node->fold->timer);
    free(node->fold->queues);
    free(node->fold);
    node->fold = NULL;
}
