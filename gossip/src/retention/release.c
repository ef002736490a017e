/* Release: what this store need not hold is let go of at once, because an operator asked. What nothing names
 * goes if collection found it unnamed before, and what is kept only as a cache, though there is space for it.
 * Nothing that a view, a commit on its way or a fetch names, nor what is pinned, nor what may be the only
 * copy.
 *
 * Either all that is here is looked at, a few contents in each step, or those that the request names, at
 * once. */
#include "retention/retention.h"

#include "gossip/answer.h"
#include "replica/contents_deferred.h"
#include "replica/error.h"
#include "replica/layer.h"

#include <assert.h>

#define RELEASE_PER_STEP 50 /* contents in one look; each costs a few reads, and a removal a write */
#define AWAIT_MS         50

/* It follows the orders for the contents. context: their tally. */
static int answer_release(struct gossip_retention *retention, const struct retention_order *order,
                          struct gossip_update *update)
{
    assert(order->token != 0); /* 0 says that none is under way */
    gossip_answer_give(update, order->token, order->context, sizeof(struct gossip_released), NULL, true);
    if (order->context == &retention->release.released)
        retention->release.token = 0;
    return 0;
}

/* Unreferenced data counts as new, unless collection has found it before. */
static int find_verdict(const struct gossip_retention *retention, struct retention_verdict *verdict)
{
    if (retention_collect_was_unnamed(&retention->collect, &verdict->content)) {
        int rv;
        verdict->caller = RETENTION_BY_COLLECTION;
        rv = retention_reasons_find(retention, verdict);
        if (rv != 0 || verdict->reasons == 0)
            return rv;
    }
    verdict->caller = RETENTION_BY_RELEASE;
    return retention_reasons_find(retention, verdict);
}

/* A partial content may have less space than it will take. */
static uint64_t space_of(const struct gossip_retention *retention, const struct replica_content_id *content)
{
    return replica_contents_state(retention->contents, content) == REPLICA_CONTENTS_PARTIAL
               ? replica_contents_part(retention->contents, content).claimed
               : content->length;
}

/* The store removes nothing that it is writing or syncing. A deferred content needs no such wait. */
static bool is_settling(const struct gossip_retention *retention, const struct replica_content_id *content)
{
    if (replica_contents_state(retention->contents, content) == REPLICA_CONTENTS_PARTIAL)
        return replica_contents_part(retention->contents, content).buffered > 0;
    return replica_contents_state(retention->contents, content) == REPLICA_CONTENTS_FILLED &&
           !replica_contents_deferred_is(retention->contents, content);
}

/* option: a dry run. context: the tally. */
static int release_one(struct gossip_retention *retention, const struct retention_order *order,
                       struct gossip_update *update)
{
    struct gossip_released *released = order->context;
    struct retention_verdict verdict = {.content = order->content};
    (void)update;
    if (replica_contents_state(retention->contents, &order->content) == REPLICA_CONTENTS_ABSENT)
        return 0;
    const uint64_t bytes = space_of(retention, &order->content);
    int rv = find_verdict(retention, &verdict);
    if (rv == 0 && verdict.reasons == 0 && !order->option)
        rv = retention_reasons_delete(retention, &verdict);
    if (rv == REPLICA_E_BUSY) /* a reader has it */
        released->use_bytes += bytes;
    if (rv == REPLICA_E_BUSY && is_settling(retention, &order->content))
        released->settling_bytes += bytes;
    if (rv != 0)
        return rv == REPLICA_E_BUSY || rv == REPLICA_E_ABSENT ? 0 : rv;
    released->contents += verdict.reasons == 0;
    if (verdict.reasons == 0 && retention_opened_has(retention, &order->content))
        released->open_bytes += bytes;
    *(verdict.reasons == 0                 ? &released->bytes
      : verdict.reasons == RETENTION_SEAT  ? &released->seat_bytes
      : verdict.reasons == RETENTION_PIN   ? &released->pin_bytes
      : verdict.reasons == RETENTION_POOL  ? &released->pin_bytes
      : verdict.reasons == RETENTION_ALONE ? &released->alone_bytes
                                           : &released->use_bytes) += bytes;
    return 0;
}

/* A fetch outlasts its reader by a few seconds, and would keep the content. */
static void order_release(struct gossip_retention *retention, const struct retention_order *order,
                          struct gossip_update *update)
{
    if (!order->option)
        gossip_swarm_end_prefetch(retention->swarm, &order->content, retention->running->time, update);
    retention_orders_add(retention, order, update);
}

static void release_named(struct gossip_retention *retention, const struct gossip_peer_request *request,
                          struct gossip_update *update)
{
    struct retention_order order = {release_one, .token = request->token, .option = request->dry_run,
                                    .context = &retention->release.named};
    retention->release.named = (struct gossip_released){0};
    for (size_t i = 0; i < request->offered_n; i++) {
        order.content = request->offered[i];
        order_release(retention, &order, update);
    }
    order.run = answer_release;
    retention_orders_add(retention, &order, update);
}

int retention_release_begin(struct gossip_retention *retention, const struct gossip_peer_request *request,
                            struct gossip_update *update)
{
    bool busy = retention->release.token != 0 && request->offered_n == 0;
    if (busy || (request->offered_n > 0 && !retention_kept_is_known(retention))) {
        quorum_answer_code(update, request->token, REPLICA_E_BUSY,
                           busy ? "another garbage collection or eviction is in progress; try again later"
                                : "the node is still catching up with its log; try again later",
                           false);
        return 0;
    }
    if (request->offered_n > 0) {
        release_named(retention, request, update);
        return 0;
    }
    retention->release = (struct retention_release){
        .token = request->token, .dry_run = request->dry_run, .volume = request->volume};
    update->again = true;
    return 0;
}

static int look_at_next(struct gossip_retention *retention, const struct replica_content_id *content,
                        struct gossip_update *update)
{
    struct retention_release *release = &retention->release;
    bool refers = true;
    int rv = replica_id_is_zero(&release->volume)
                 ? 0
                 : replica_map_refers(retention->map, &release->volume, content, &refers);
    if (rv == 0 && !refers)
        rv = replica_layer_refers(retention->log, &release->volume, content, &refers);
    if (rv == 0 && refers)
        order_release(retention,
                      &(struct retention_order){release_one, .content = *content, .option = release->dry_run,
                                                .context = &release->released},
                      update);
    return rv;
}

static int list_content(void *context, const struct replica_content_id *content)
{
    return replica_buffer_append(context, content, sizeof *content);
}

/* A small content in the write-behind buffer has no record yet, so the pass over the store would miss it. */
static int look_at_buffered(struct gossip_retention *retention, struct gossip_update *update)
{
    const struct replica_buffer_ops *ops = retention->contents->ops->buffer;
    struct replica_buffer list = {0};

    int rv = ops == NULL ? 0 : ops->each_small(retention->contents, list_content, &list);
    const struct replica_content_id *contents = (const void *)list.data;
    for (size_t i = 0; rv == 0 && i < list.size / sizeof *contents; i++)
        rv = look_at_next(retention, &contents[i], update);

    replica_buffer_close(&list);
    return rv;
}

/* After a start, the map may not show all references yet. */
static void await_map(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_release *release = &retention->release;
    uint64_t applied = 0;
    for (size_t i = 0; i < retention->table->n; i++)
        applied += replica_volume_state(retention->table->items[i]->volume)->applied_seq +
                   retention->table->items[i]->partial_steps;
    if (applied != release->applied)
        gossip_update_progress(update, release->token, NULL);
    release->applied = applied;
    gossip_update_wake(update, retention->running->time.now_ms + AWAIT_MS);
}

void retention_release_cancel(struct gossip_retention *retention, uint64_t token)
{
    if (retention->release.token == token)
        retention->release.token = 0;
}

int retention_release_some(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_release *release = &retention->release;
    if (release->token == 0 || update->reads >= GOSSIP_STEP_READS_MAX)
        return 0;
    if (!retention_kept_is_known(retention)) {
        await_map(retention, update);
        return 0;
    }
    if (!release->has_seen_buffer) { /* Its orders run before the pass begins, so nothing counts twice. */
        release->has_seen_buffer = update->again = true;
        return look_at_buffered(retention, update);
    }
    for (size_t i = 0; i < RELEASE_PER_STEP; i++) {
        struct replica_content_id content;
        int rv = retention_kept_next(retention, &release->pass, &content);
        if (rv == REPLICA_E_NOTFOUND) {
            retention_orders_add(retention,
                                 &(struct retention_order){answer_release, .token = release->token,
                                                           .context = &release->released},
                                 update);
            return 0;
        }
        if (rv == 0)
            rv = look_at_next(retention, &content, update);
        if (rv != 0)
            return rv;
        update->reads += 8;
    }
    gossip_update_progress(update, release->token, NULL);
    update->again = true;
    return 0;
}
