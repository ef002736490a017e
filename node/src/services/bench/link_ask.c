/* The asking side of a link test: it moves through the phases, and gives each direction a rate or a problem. */
#include "services/bench/link_internal.h"

#include "replica/array.h"
#include "replica/error.h"

#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define ASK_AGAIN_MS 50
/* A direction may take this much longer than its duration: to connect, and to notice that a connection has stalled. */
#define OVERTIME_MS (2 * BENCH_TIMEOUT_MS)

static uint64_t process_cpu_us(void)
{
    struct timespec cpu;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
    return (uint64_t)cpu.tv_sec * 1000000 + (uint64_t)cpu.tv_nsec / 1000;
}

static bool encode_ask(const struct gossip_rpc_call *call, const struct replica_id *to,
                       struct replica_buffer *out)
{
    const struct node_bench_link *link = call->context;
    const struct bench_ask ask = {.test = link->test,
                                  .sent_us = node_now_us(),
                                  .phase = link->phase,
                                  .duration_ms = link->asker.duration_ms};
    (void)to;
    REPLICA_ENCODE(out, bench_message_code_ask, &ask);
    return true;
}

static const struct gossip_rpc_kind ASK = {
    .module = NODE_MODULE_BENCH, .type = BENCH_MESSAGE_ASK, .repeat_ms = ASK_AGAIN_MS, .encode = encode_ask};

/* END is not answered, so it is sent only once. */
static void send_ask(struct node_bench_link *link)
{
    struct replica_buffer payload = {0};
    if (link->phase != BENCH_PHASE_END) {
        (void)gossip_rpc_start(gossip_peer_rpc(node_get_peer(link->node)), &link->asker.call);
        return;
    }
    if (encode_ask(&link->asker.call, &link->peer, &payload) && !payload.failed)
        node_wire_tell(link->node, &link->peer, NODE_MODULE_BENCH, BENCH_MESSAGE_ASK, &payload);
    replica_buffer_close(&payload);
    gossip_rpc_close(&link->asker.call);
}

static void enter_phase(struct node_bench_link *link, enum bench_phase phase)
{
    link->phase = phase;
    link->asker.phase_us = node_now_us();
    link->asker.phase_cpu_us = process_cpu_us();
    link->asker.answer = (struct bench_answer){0};
    bench_flow_sender_destroy(&link->sender);
    if (phase == BENCH_PHASE_SEND)
        link->sender = bench_flow_sender_new(link->node, &link->peer, link->test, link->asker.duration_ms);
    send_ask(link);
}

static uint64_t phase_ms(const struct node_bench_link *link)
{
    return (node_now_us() - link->asker.phase_us) / 1000;
}

/* Of the current phase; during PING, of the next. */
static struct node_bench_throughput *current_direction(const struct node_bench_link *link)
{
    return &link->asker.report->link[link->phase == BENCH_PHASE_SEND ? NODE_BENCH_SEND : NODE_BENCH_RECEIVE];
}

/* Gives up all phases up to `last`. */
__attribute__((format(printf, 3, 4))) static void fail_phases(struct node_bench_link *link,
                                                              enum bench_phase last, const char *format, ...)
{
    struct node_bench_throughput *direction = current_direction(link);
    struct node_bench_throughput *send = &link->asker.report->link[NODE_BENCH_SEND];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(direction->problem, sizeof direction->problem, format, arguments);
    va_end(arguments);
    if (last == BENCH_PHASE_SEND && direction != send)
        memcpy(send->problem, direction->problem, sizeof send->problem);
    enter_phase(link, last + 1);
}

static void fail_for_silence(struct node_bench_link *link)
{
    const char *name = link->asker.report->peer;
    struct gossip_member_record record;
    if (link->asker.round_trips_n == 0 &&
        gossip_member_find(gossip_peer_member(node_get_peer(link->node)), &link->peer, &record) &&
        record.state == GOSSIP_MEMBER_ALIVE)
        fail_phases(
            link, BENCH_PHASE_SEND,
            "%s is alive but does not answer the test; run `remora doctor` there, or name another peer",
            name);
    else
        fail_phases(link, BENCH_PHASE_SEND, "%s has stopped responding; see `remora cluster status`", name);
}

static void fail_for_refusal(struct node_bench_link *link)
{
    const char *name = link->asker.report->peer;
    if (link->asker.answer.refusal == BENCH_REFUSED_BUDGET)
        fail_phases(link, link->phase,
                    "%s has used up its budget for sending test data; try again in five minutes, or name "
                    "another peer",
                    name);
    else
        fail_phases(link, BENCH_PHASE_SEND, "%s is busy with another link test; try again later", name);
}

static void finish_direction(struct node_bench_link *link, const struct bench_reading *reading)
{
    struct node_bench_throughput *direction = current_direction(link);
    direction->rate = reading->bytes * 1000000 / reading->elapsed_us;
    direction->connections = (unsigned)reading->connections;
    direction->busy_cpus = (double)(process_cpu_us() - link->asker.phase_cpu_us) /
                           (double)(node_now_us() - link->asker.phase_us + 1);
    enter_phase(link, link->phase + 1);
}

/* A hostile peer can report any reading; it must at least give a rate above 0. */
static bool is_usable(const struct bench_reading *reading)
{
    return reading->pieces >= BENCH_PIECES_MIN && reading->connections > 0 && reading->elapsed_us > 0 &&
           reading->bytes * 1000000 >= reading->elapsed_us;
}

static void check_direction(struct node_bench_link *link, enum bench_sender_state sender,
                            struct bench_reading reading)
{
    const char *peer = link->asker.report->peer;
    const char *from = link->phase == BENCH_PHASE_SEND ? "this node" : peer;
    const char *to = link->phase == BENCH_PHASE_SEND ? peer : "this node";
    if (sender == BENCH_SENDER_DONE && is_usable(&reading))
        finish_direction(link, &reading);
    else if (sender == BENCH_SENDER_UNREACHABLE)
        fail_phases(
            link, link->phase,
            "%s cannot connect to the bulk port of %s, so transfers use the slower data channel; open "
            "the port that `remora doctor` names on %s, and allow a few minutes for the next attempt",
            from, to, from);
    else if (sender == BENCH_SENDER_BROKEN)
        fail_phases(
            link, link->phase,
            "a bulk connection from %s to %s failed during the test; check the network and its firewalls",
            from, to);
    else if (phase_ms(link) > link->asker.duration_ms + OVERTIME_MS)
        fail_phases(
            link, link->phase,
            "the test from %s to %s did not finish in time; the link is very slow, stalled or full of "
            "other transfers",
            from, to);
}

bool node_bench_link_ask_poll(struct node_bench_link *link)
{
    const struct bench_answer *answer = &link->asker.answer;
    if (link->phase == BENCH_PHASE_END)
        return true;
    if (!gossip_rpc_is_running(&link->asker.call))
        fail_for_silence(link);
    else if (answer->refusal != BENCH_ACCEPTED)
        fail_for_refusal(link);
    else if (link->phase == BENCH_PHASE_RECEIVE)
        check_direction(link, answer->sender, bench_flow_meter_read(&link->meter));
    else if (link->phase == BENCH_PHASE_SEND && link->sender == NULL)
        fail_phases(link, link->phase, "this node is out of memory");
    else if (link->phase == BENCH_PHASE_SEND)
        check_direction(link, bench_flow_sender_poll(link->sender), answer->reading);
    return false;
}

/* The median ignores the first ping, which may have had to open the control link. */
static void add_round_trip(struct node_bench_link *link, uint64_t took_us)
{
    struct bench_asker *asker = &link->asker;
    asker->round_trips_us[asker->round_trips_n++] = took_us;
    if (asker->round_trips_n < BENCH_PINGS && phase_ms(link) < BENCH_TIMEOUT_MS) {
        send_ask(link);
        return;
    }
    qsort(asker->round_trips_us, asker->round_trips_n, sizeof asker->round_trips_us[0], replica_array_by_u64);
    asker->report->round_trip_us = asker->round_trips_us[asker->round_trips_n / 2];
    enter_phase(link, BENCH_PHASE_RECEIVE);
}

void bench_link_ask_on_answer(struct node_bench_link *link, const struct replica_id *from,
                              const struct bench_answer *answer)
{
    struct node_bench_report *report = link->asker.report;
    if (!gossip_rpc_is_running(&link->asker.call) || answer->test != link->test ||
        answer->phase != link->phase || !replica_id_equal(from, &link->peer) ||
        answer->sent_us > node_now_us())
        return;
    gossip_rpc_progress(&link->asker.call, from);
    link->asker.answer = *answer;
    report->link[NODE_BENCH_RECEIVE].peer_limit = answer->upload_limit;
    report->link[NODE_BENCH_SEND].peer_limit = answer->download_limit;
    if (link->phase == BENCH_PHASE_PING && answer->refusal == BENCH_ACCEPTED)
        add_round_trip(link, node_now_us() - answer->sent_us);
}

int node_bench_link_ask_begin(struct node_bench_link *link, const struct replica_id *peer,
                              uint32_t duration_ms, struct node_bench_report *report)
{
    struct gossip_rpc_call call = {.kind = &ASK, .context = link, .silence_ms = BENCH_TIMEOUT_MS};
    uint64_t test;
    if (bench_link_is_busy(link))
        return REPLICA_E_BUSY;
    if (gossip_rpc_add(&call, peer) == NULL)
        return REPLICA_E_NOMEM;
    randombytes_buf(&test, sizeof test);
    bench_link_reset(link, peer, test | 1);
    link->asker = (struct bench_asker){.report = report, .duration_ms = duration_ms, .call = call};
    enter_phase(link, BENCH_PHASE_PING);
    return 0;
}

void node_bench_link_ask_end(struct node_bench_link *link)
{
    if (link->phase != BENCH_PHASE_END)
        enter_phase(link, BENCH_PHASE_END);
    bench_link_reset(link, &link->peer, 0);
}
