/* --upload-limit and --download-limit over the data channel. Threads of the bulk channel wait by themselves;
 * here whatever would go beyond the limit waits in a list, and the loop goes on. A piece that has arrived is
 * reported late then: so its credit is given back late, and the next ones are asked for no faster. */
#include "daemon/shell/node_internal.h"

#include "platform/process/bucket.h"
#include "replica/error.h"

#include <assert.h>

static void run_due(struct node_limit *limit, uint64_t now_ms)
{
    struct node_limited *item;
    while ((item = REPLICA_ITEM(limit->waiting.first, struct node_limited, link)) != NULL &&
           item->due_ms <= now_ms) {
        replica_list_remove(&limit->waiting, &item->link);
        item->call(item->context);
    }
    if (item != NULL)
        node_loop_timer_set(limit->timer, item->due_ms);
}

static void on_timer(void *context)
{
    run_due(context, node_now_ms());
}

static int start_limit(struct node *node, struct node_limit *limit, uint64_t rate)
{
    if (rate == 0)
        return 0;
    limit->bucket = node_bucket_new(rate);
    return limit->bucket == NULL ? REPLICA_E_NOMEM
                                 : node_loop_timer_new(node->loop, on_timer, limit, &limit->timer);
}

int node_limit_start(struct node *node)
{
    int rv = start_limit(node, &node->upload_limit, node->config->upload_limit);
    return rv == 0 ? start_limit(node, &node->download_limit, node->config->download_limit) : rv;
}

static void end_limit(struct node_limit *limit)
{
    run_due(limit, UINT64_MAX);
    node_loop_timer_destroy(&limit->timer);
    node_bucket_destroy(&limit->bucket);
}

void node_limit_close(struct node *node)
{
    end_limit(&node->upload_limit);
    end_limit(&node->download_limit);
}

void node_limit_pass(struct node_limit *limit, size_t n, struct node_limited *item)
{
    uint64_t wait_us = limit->bucket == NULL ? 0 : node_bucket_take(limit->bucket, n);
    if (wait_us == 0 && limit->waiting.n == 0) {
        item->call(item->context);
        return;
    }
    assert(limit->bucket != NULL); /* without a limit nothing waits */
    item->link = (struct replica_link){0};
    item->due_ms = node_now_ms() + wait_us / 1000;
    replica_list_append(&limit->waiting, &item->link);
    node_loop_timer_set(limit->timer, REPLICA_ITEM(limit->waiting.first, struct node_limited, link)->due_ms);
}
