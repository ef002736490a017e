/* Carries out the orders of the queue of operations that wait for space (replica/space_queue.h). */
#include "daemon/shell/node_internal.h"

#include "replica/error.h"

#include <assert.h>

#define SYNC_POLL_MS    2
#define FREEING_POLL_MS 5 /* while the peer frees history */

static void schedule_round(struct node *node, uint32_t delay_ms)
{
    node->make_space.is_busy = true;
    node_loop_timer_set(node->make_space.timer, node_now_ms() + delay_ms);
}

/* The ledger after a request for space has ended with `code`. */
static struct replica_space read_after(struct node *node, int code)
{
    const struct replica_space space = node_space_read(node);
    if (code == REPLICA_E_NOSPACE && space.is_returning)
        node_space_hasten_returns(node);
    return space;
}

bool node_space_is_coming(struct node *node, struct replica_space_wait *wait, int code, uint32_t patience_ms)
{
    if (code != REPLICA_E_BUSY && code != REPLICA_E_NOSPACE)
        return false;
    const struct replica_space space = read_after(node, code);
    return replica_space_queue_may_retry(wait, &space, code, node_now_ms(), patience_ms);
}

static void on_evicted(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node *node = context;
    (void)result;
    (void)n;
    if (!final || node->ending)
        return;
    const struct replica_space space = read_after(node, code);
    replica_space_queue_evicted(&node->make_space.queue, &space, code, node_now_ms());
    schedule_round(node, code == 0                                    ? 0
                         : gossip_space_status(node->peer).is_freeing ? FREEING_POLL_MS
                                                                      : REPLICA_SPACE_AGAIN_MS);
}

static void run_round(void *context)
{
    struct node *node = context;
    if (node->ending)
        return;
    const struct replica_space space = node_space_update(node);
    const struct replica_space_order order =
        replica_space_queue_round(&node->make_space.queue, &space, node_now_ms());
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_MAKE_SPACE, .bytes = order.bytes, .is_write = order.is_write};
    node_full_check_writes(node);
    switch (order.kind) {
    case REPLICA_SPACE_IDLE:
        node->make_space.is_busy = false;
        break;
    case REPLICA_SPACE_EVICT:
        node_request(node, &request, on_evicted, node);
        break;
    case REPLICA_SPACE_SYNC:
        node_step_contents_filled(node);
        schedule_round(node, SYNC_POLL_MS);
        break;
    }
}

bool node_make_space(struct node *node, struct replica_space_waiter *waiter)
{
    assert(node_loop_is_here(node->loop));
    if (node->ending || node->failed != 0)
        return false;
    (void)node_space_update(node);
    if (node->space.no_files) /* Eviction frees no descriptors. */
        return false;
    if (!replica_space_queue_add(&node->make_space.queue, waiter)) {
        node_full_check_writes(node);
        return false;
    }
    if (!node->make_space.is_busy)
        schedule_round(node, 0);
    return true;
}

int node_make_space_init(struct node *node)
{
    return node_loop_timer_new(node->loop, run_round, node, &node->make_space.timer);
}

void node_make_space_end(struct node *node)
{
    assert(node->ending);
    replica_space_queue_end(&node->make_space.queue);
}

void node_make_space_close(struct node *node)
{
    assert(node->make_space.queue.waiters.n == 0);
    node_loop_timer_destroy(&node->make_space.timer);
}
