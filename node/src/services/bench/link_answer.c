/* The peer's side of a link test. Any member may ask, so what it can cause is bounded: filler that arrives is counted
 * and discarded, and filler is sent only to the member that asks, within --upload-limit and a budget of time that all
 * members share. Tests of peers also keep this node busy only for a limited time. */
#include "services/bench/link_internal.h"

#include "platform/process/log.h"

#define BUDGET_MS   (2 * NODE_BENCH_DURATION_MS_MAX) /* Of sending, in a burst. */
#define BUDGET_PART 10                               /* In the long run, this part of the time. */
/* More than the asking node allows its longest test: the pings, and two directions with their overtime. */
#define OCCUPIED_MS_MAX 120000
#define PAUSE_MS        60000 /* Without a peer's test; then that time is counted from 0 again. */

/* Adds the time since the previous ASK of a peer's test. The sum covers consecutive tests, because a member could
 * otherwise evade the limit with a new test number. Returns whether the sum is within the limit. */
static bool charge_occupation(struct node_bench_link *link)
{
    const uint64_t silent_ms = node_now_ms() - link->accepted_ms;
    if (silent_ms >= PAUSE_MS)
        link->occupied_ms = 0;
    else if (link->test != 0)
        link->occupied_ms += silent_ms < BENCH_TIMEOUT_MS ? silent_ms : BENCH_TIMEOUT_MS;
    return link->occupied_ms <= OCCUPIED_MS_MAX;
}

static bool charge_budget(struct node_bench_link *link, uint32_t duration_ms)
{
    const uint64_t now_ms = node_now_ms();
    const uint64_t full_ms =
        (link->budget_full_ms > now_ms ? link->budget_full_ms : now_ms) + (uint64_t)duration_ms * BUDGET_PART;
    if (full_ms - now_ms > (uint64_t)BUDGET_MS * BUDGET_PART)
        return false;
    link->budget_full_ms = full_ms;
    return true;
}

static enum bench_refusal start_sending(struct node_bench_link *link, uint32_t duration_ms)
{
    char name[GOSSIP_NAME_MAX + 1];
    if (!charge_budget(link, duration_ms))
        return BENCH_REFUSED_BUDGET;
    link->sender = bench_flow_sender_new(link->node, &link->peer, link->test, duration_ms);
    if (link->sender == NULL)
        return BENCH_REFUSED_BUSY;
    gossip_member_name(gossip_peer_member(node_get_peer(link->node)), &link->peer, name);
    node_log(NODE_LOG_INFO, "bench", "name=%s duration_ms=%u text=\"a peer measures its link to this node\"",
             name, (unsigned)duration_ms);
    return BENCH_ACCEPTED;
}

/* A member may replace its own test: it may have restarted. */
static enum bench_refusal follow_ask(struct node_bench_link *link, const struct replica_id *from,
                                     const struct bench_ask *ask)
{
    const bool is_same_peer = link->asker.report == NULL && replica_id_equal(from, &link->peer);
    if (!is_same_peer && bench_link_is_busy(link))
        return BENCH_REFUSED_BUSY;
    if (!charge_occupation(link)) {
        bench_link_reset(link, from, 0);
        return BENCH_REFUSED_BUSY;
    }
    link->accepted_ms = node_now_ms();
    if (ask->phase == BENCH_PHASE_END) {
        bench_link_reset(link, from, 0);
        return BENCH_ACCEPTED;
    }
    if (!is_same_peer || ask->test != link->test)
        bench_link_reset(link, from, ask->test);
    link->heard_ms = node_now_ms();
    if (ask->phase != BENCH_PHASE_RECEIVE)
        bench_flow_sender_destroy(&link->sender);
    else if (link->sender == NULL)
        return start_sending(link, ask->duration_ms);
    return BENCH_ACCEPTED;
}

void bench_link_answer_on_ask(struct node_bench_link *link, const struct replica_id *from,
                              const struct bench_ask *ask)
{
    const struct node_config *config = node_get_config(link->node);
    struct bench_answer answer = {.test = ask->test,
                                  .sent_us = ask->sent_us,
                                  .phase = ask->phase,
                                  .refusal = follow_ask(link, from, ask),
                                  .upload_limit = config->upload_limit,
                                  .download_limit = config->download_limit};
    struct replica_buffer payload;
    if (answer.refusal == BENCH_ACCEPTED) {
        answer.sender = link->sender != NULL ? bench_flow_sender_poll(link->sender) : BENCH_SENDER_RUNNING;
        answer.reading = bench_flow_meter_read(&link->meter);
    }
    replica_buffer_init(&payload);
    REPLICA_ENCODE(&payload, bench_message_code_answer, &answer);
    if (!payload.failed && ask->phase != BENCH_PHASE_END)
        node_wire_tell(link->node, from, NODE_MODULE_BENCH, BENCH_MESSAGE_ANSWER, &payload);
    replica_buffer_close(&payload);
}
