/* The module swarm: making, stepping, and what it shows of itself. */
#include "transfer/swarm.h"
#include "transfer/swarm_import.h"
#include "transfer/swarm_recent.h"

#include "replica/error.h"
#include "transfer/leaves.h"
#include "transfer/planner.h"
#include "transfer/swarm_budget.h"
#include "transfer/swarm_buffer.h"
#include "transfer/traces.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void gossip_swarm_options_default(struct gossip_swarm_options *options)
{
    *options = (struct gossip_swarm_options){
        .upload_slots = 10,
        .outstanding = 8,
        .credit_bytes = (uint64_t)64 << 20,
        .request_ms_min = 2000,
        .stalled_ms = 10000,
        .search_ms = 1000,
        .recent_ms = 24 * 3600 * 1000,
    };
}

int gossip_swarm_new(const struct gossip_swarm_options *options, struct replica_contents *contents,
                     const struct gossip_member *member, const struct gossip_swarm_directory *directory,
                     const struct replica_id *self, uint64_t seed, struct gossip_swarm **ret_swarm)
{
    struct gossip_swarm *swarm = calloc(1, sizeof *swarm);
    if (swarm == NULL)
        return REPLICA_E_NOMEM;
    swarm->planner = planner_new(swarm);
    if (swarm->planner != NULL)
        swarm->budget = swarm_budget_new(swarm, seed);
    if (swarm->budget == NULL) {
        planner_destroy(&swarm->planner);
        free(swarm);
        return REPLICA_E_NOMEM;
    }

    swarm->options = *options;
    swarm->directory = *directory;
    swarm->contents = contents;
    swarm->member = member;
    swarm->self = *self;
    gossip_random_init(&swarm->random, seed, GOSSIP_STREAM_SWARM);
    replica_buffer_init(&swarm->payload);
    replica_buffer_init(&swarm->bitmap);
    *ret_swarm = swarm;
    return 0;
}

void gossip_swarm_destroy(struct gossip_swarm **swarm)
{
    if (*swarm == NULL)
        return;
    REPLICA_TABLE_EACH (struct swarm_fetch, fetch, &(*swarm)->fetches, node)
        swarm_fetch_destroy(*swarm, fetch);
    leaves_destroy(&(*swarm)->leaves);
    traces_destroy(&(*swarm)->traces);
    swarm_recent_close(*swarm);
    planner_destroy(&(*swarm)->planner);
    swarm_budget_destroy(&(*swarm)->budget);
    swarm_news_close(*swarm);
    swarm_import_close(*swarm);
    swarm_relay_close(*swarm);
    swarm_serve_close(*swarm);
    REPLICA_TABLE_EACH (struct swarm_peer, peer, &(*swarm)->peers, node)
        swarm_peer_destroy(*swarm, peer);
    replica_table_close(&(*swarm)->fetches);
    replica_table_close(&(*swarm)->peers);
    replica_table_close(&(*swarm)->ledgers);
    replica_buffer_close(&(*swarm)->payload);
    replica_buffer_close(&(*swarm)->bitmap);
    free((*swarm)->volumes);
    free((*swarm)->items);
    free(*swarm);
    *swarm = NULL;
}

/* Stepping */

static int dispatch(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                    struct gossip_update *update)
{
    switch (event->kind) {
    case GOSSIP_SWARM_EVENT_TIMER:
        leaves_tick(swarm->leaves, update);
        swarm_recent_expire(swarm);
        return 0;
    case GOSSIP_SWARM_EVENT_MESSAGE:
        return swarm_message(swarm, &event->message, update);
    case GOSSIP_SWARM_EVENT_WANT:
    case GOSSIP_SWARM_EVENT_WANT_RANGE:
    case GOSSIP_SWARM_EVENT_WAS_READ:
        swarm_fetch_on_want(swarm, event, update);
        planner_note_want(swarm->planner, event);
        return 0;
    case GOSSIP_SWARM_EVENT_UNWANT:
        swarm_fetch_on_unwant(swarm, event, update);
        return 0;
    case GOSSIP_SWARM_EVENT_CANCEL:
        swarm_fetch_cancel_token(swarm, event->token, update);
        return 0;
    case GOSSIP_SWARM_EVENT_PIECE:
        swarm_source_on_piece(swarm, event, update);
        return 0;
    case GOSSIP_SWARM_EVENT_UPLOADED:
        swarm_serve_uploaded(swarm, event, update);
        return 0;
    case GOSSIP_SWARM_EVENT_WRITTEN:
        swarm_buffer_on_written(swarm, event);
        return 0;
    case GOSSIP_SWARM_EVENT_DAMAGED:
        swarm_arrival_note_damage(swarm, &event->content, update);
        return 0;
    case GOSSIP_SWARM_EVENT_MEMBER_DEAD:
        swarm_deadline_member_dead(swarm, &event->source, update);
        return 0;
    }
    return 0;
}

static void wake_for(const struct replica_list *list, struct gossip_update *update)
{
    if (list->n > 0)
        gossip_update_wake(update, REPLICA_ITEM(list->first, struct swarm_fetch, timer)->due_ms);
}

/* Every queue has one delay, so its first item is due first. */
static void wake(const struct gossip_swarm *swarm, struct gossip_update *update)
{
    wake_for(&swarm->dry, update);
    for (size_t i = 0; i < SWARM_SEARCH_LEVELS; i++)
        wake_for(&swarm->searching[i], update);
    if (swarm->telling.n > 0)
        gossip_update_wake(update,
                           REPLICA_ITEM(swarm->telling.first, struct swarm_large, telling)->tell_at_ms);
    if (swarm->progress.n > 0)
        gossip_update_wake(update,
                           REPLICA_ITEM(swarm->progress.first, struct swarm_waiter, in_progress)->due_ms);
    if (swarm->active.n > 0 || swarm->dirty.n > 0 ||
        (swarm->giving[0].n + swarm->giving[1].n > 0 && swarm->wishes_n[0] + swarm->wishes_n[1] > 0))
        gossip_update_wake(update, swarm->tick_at_ms);
    if (swarm->scanning.n > 0 || swarm_import_is_due(swarm))
        update->again = true;
}

void swarm_begin_step(struct gossip_swarm *swarm, struct gossip_time time, struct gossip_update *update)
{
    if (time.now_ms > swarm->now_ms)
        swarm->now_ms = time.now_ms;
    swarm->update = update;
    swarm->answers_n = update->answers_n;
}

int swarm_end_step(struct gossip_swarm *swarm, enum gossip_swarm_event_kind kind)
{
    struct gossip_update *update = swarm->update;
    planner_series_pump(swarm->planner);
    swarm_arrival_scan_some(swarm, update);
    swarm_deadline_tick(swarm, update);
    swarm_holder_search_due(swarm, update);
    if (kind != GOSSIP_SWARM_EVENT_WANT) /* It may add a request, which only the pump sends. */
        swarm_holder_look_due(swarm, update);
    swarm_import_pump(swarm, kind == GOSSIP_SWARM_EVENT_TIMER, update);
    if (kind == GOSSIP_SWARM_EVENT_WANT && swarm->dirty.n > 0)
        update->again = true; /* more may be wanted before that: they share messages */
    else
        swarm_source_pump(swarm, update);
    swarm_pool_wish(swarm);
    swarm_news_tell_due(swarm, update);
    swarm_fetch_progress_due(swarm, update);
    swarm_relay_take_answers(swarm, swarm->answers_n, update);
    swarm_serve_upload_some(swarm, update);
    swarm_turn_give(swarm, update);
    swarm_batch_flush_all(swarm);
    if (swarm->wanted_chunks == 0) {
        swarm->is_job_shared = false;
        swarm->taking[0].job_places = swarm->giving[0].job_places = 0;
    }
    wake(swarm, update);
    return swarm->no_memory ? REPLICA_E_NOMEM : swarm->bucket_error;
}

int gossip_swarm_step(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                      struct gossip_update *update)
{
    int rv, failure;
    swarm_begin_step(swarm, event->time, update);
    swarm_report_event(swarm, event);
    swarm_budget_note_event(swarm->budget, event);
    rv = dispatch(swarm, event, update);
    failure = swarm_end_step(swarm, event->kind);
    return failure != 0 ? failure : rv;
}

/* Showing */

static bool is_stalled(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return swarm->now_ms - fetch->progress_ms >= swarm->options.stalled_ms;
}

void gossip_swarm_status(const struct gossip_swarm *swarm, struct gossip_swarm_status *ret_status)
{
    *ret_status = (struct gossip_swarm_status){
        .fetches = swarm->fetches.n,
        .waiting = swarm->searching_n,
        .uploads = swarm->uploading_n + swarm->runs_n + swarm->queued_n,
        .received_bytes = swarm->received_bytes,
        .sent_bytes = swarm->sent_bytes,
        .bad_pieces = swarm->bad_pieces,
        .duplicate_bytes = swarm->duplicate_bytes,
        .saved_received_bytes = swarm->differences.saved_received_bytes,
        .saved_sent_bytes = swarm->differences.saved_sent_bytes,
        .failed_differences = swarm->differences.failures,
        .group = swarm->group.status,
    };
    memcpy(ret_status->whole_bytes, swarm->differences.whole_bytes, sizeof ret_status->whole_bytes);
    REPLICA_TABLE_EACH (const struct swarm_fetch, fetch, &swarm->fetches, node)
        ret_status->stalled += is_stalled(swarm, fetch);
}
