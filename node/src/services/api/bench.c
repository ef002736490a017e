/* node.bench: runs the parts of bench/bench.h one after the other, and replies with their results and the verdicts.
 * The link comes first and is polled on the loop; the local parts run as one job on a worker. */
#include "services/api/api_internal.h"
#include "services/api/methods.h"

#include "daemon/shell/node_orders.h"
#include "platform/process/resources.h"
#include "services/bench/link.h"

#include <stdlib.h>
#include <string.h>

#define POLL_MS     20
#define PROGRESS_MS 250
#define LOCAL_PARTS 5 /* Hashing, encryption, mount, writing, reading. */

struct bench {
    struct node_bench_options options;
    struct node_bench_report report;
    struct node_bench_link *link; /* Set while the link test runs. */
    const char *data;
    uint64_t capacity, kept_free;
    uint64_t began_ms, told_ms;
    uint64_t planned_end_ms; /* If the remaining parts take their duration. */
};

static void free_bench(void *state)
{
    struct bench *bench = state;
    if (bench->link != NULL)
        node_bench_link_ask_end(bench->link);
    free(bench);
}

/* Reply */

static void pack_measured(struct api_pack *out, const char *key, uint64_t value)
{
    api_pack_uint_or_nil(out, key, value > 0, value);
}

static void pack_disk(struct api_pack *out, const struct node_bench_disk *disk)
{
    api_pack_map(out, "disk");
    pack_measured(out, "write", disk->write);
    pack_measured(out, "read", disk->read);
    api_pack_uint(out, "bytes", disk->bytes);
    api_pack_bool(out, "cached", disk->cached);
    api_pack_cstr(out, "problem", disk->problem);
    api_pack_end(out);
}

static void pack_cpu(struct api_pack *out, const char *key, const struct node_bench_cpu *rates)
{
    api_pack_map(out, key);
    api_pack_uint(out, "core", rates->core);
    api_pack_uint(out, "all", rates->all);
    api_pack_end(out);
}

static void pack_throughput(struct api_pack *out, const char *key,
                            const struct node_bench_throughput *throughput)
{
    api_pack_map(out, key);
    pack_measured(out, "rate", throughput->rate);
    api_pack_uint(out, "connections", throughput->connections);
    pack_measured(out, "own_limit", throughput->own_limit);
    pack_measured(out, "peer_limit", throughput->peer_limit);
    api_pack_cstr(out, "problem", throughput->problem);
    api_pack_end(out);
}

static void pack_link(struct api_pack *out, const struct node_bench_report *report)
{
    if (!api_pack_has(out, "link", report->peer[0] != '\0'))
        return;
    api_pack_map(out, "link");
    api_pack_cstr(out, "peer", report->peer);
    pack_measured(out, "round_trip_us", report->round_trip_us);
    pack_throughput(out, "receive", &report->link[NODE_BENCH_RECEIVE]);
    pack_throughput(out, "send", &report->link[NODE_BENCH_SEND]);
    api_pack_end(out);
}

static void pack_verdicts(struct api_pack *out, const struct node_bench_report *report)
{
    static const char *const KEYS[] = {"receive", "send", "mount_read", "bucket_read", "bucket_write"};
    struct node_bench_verdict verdicts[sizeof KEYS / sizeof *KEYS];
    node_bench_verdict(report, NODE_BENCH_RECEIVE, &verdicts[0]);
    node_bench_verdict(report, NODE_BENCH_SEND, &verdicts[1]);
    node_bench_verdict_of_mount(report, &verdicts[2]);
    node_bench_verdict_of_bucket(report, NODE_BENCH_RECEIVE, &verdicts[3]);
    node_bench_verdict_of_bucket(report, NODE_BENCH_SEND, &verdicts[4]);
    for (size_t i = 0; i < sizeof KEYS / sizeof *KEYS; i++) {
        api_pack_map(out, KEYS[i]);
        api_pack_cstr(out, "limit", verdicts[i].limit);
        pack_measured(out, "rate", verdicts[i].rate);
        api_pack_cstr(out, "text", verdicts[i].text);
        api_pack_cstr(out, "advice", verdicts[i].advice);
        api_pack_end(out);
    }
}

static void reply_bench(struct api_call *call)
{
    const struct bench *bench = call->state;
    const struct node_bench_report *report = &bench->report;
    if (call->code != 0) {
        api_call_fail(call, call->code,
                      "the benchmark cannot run its threads: %s; check the node's limits on "
                      "memory and tasks",
                      replica_error_text(call->code));
        return;
    }
    api_pack_uint(&call->result, "cpus", report->cpus);
    api_pack_bool(&call->result, "encrypts", report->encrypts);
    pack_disk(&call->result, &report->disk);
    pack_cpu(&call->result, "hashing", &report->hashing);
    pack_cpu(&call->result, "encryption", &report->encryption);
    pack_cpu(&call->result, "mount", &report->mount);
    pack_link(&call->result, report);
    pack_verdicts(&call->result, report);
    api_call_reply(call);
}

/* Parts */

static void plan_parts(struct bench *bench, unsigned parts_left)
{
    bench->planned_end_ms = node_now_ms() + (uint64_t)parts_left * bench->options.duration_ms;
}

/* Progress is the elapsed time, which grows even while a part overruns, so that the client does not time out. */
static void tell_progress(struct api_call *call, void (*tell)(struct api_call *, uint64_t, uint64_t))
{
    struct bench *bench = call->state;
    const uint64_t now_ms = node_now_ms();
    if (now_ms - bench->told_ms < PROGRESS_MS)
        return;
    bench->told_ms = now_ms;
    tell(call, now_ms - bench->began_ms,
         (bench->planned_end_ms > now_ms ? bench->planned_end_ms : now_ms) - bench->began_ms);
}

static bool on_tick(void *context)
{
    tell_progress(context, api_call_progress);
    return !api_call_is_gone(context);
}

static int run_local_parts(struct api_call *call)
{
    struct bench *bench = call->state;
    plan_parts(bench, LOCAL_PARTS);
    int rv = node_bench_cpu_hashing(&bench->options, &bench->report.hashing);
    if (rv == 0)
        rv = node_bench_cpu_encryption(&bench->options, &bench->report.encryption);
    if (rv == 0)
        rv = node_bench_cpu_mount(&bench->options, &bench->report.mount);
    if (rv == 0)
        node_bench_disk_measure(&bench->options, bench->data, bench->capacity, bench->kept_free,
                                &bench->report.disk);
    return rv;
}

static void start_local_parts(struct api_call *call)
{
    struct bench *bench = call->state;
    struct node *node = api_node(call->api);
    bench->data = node_get_config(node)->data;
    bench->capacity = node_space_measure(node).limit;
    bench->kept_free = node_config_free_space(node_get_config(node));
    api_job(call, run_local_parts);
}

static void poll_link(struct api_call *call)
{
    struct bench *bench = call->state;
    API_TASK (call) {
        while (!node_bench_link_ask_poll(bench->link)) {
            if (bench->planned_end_ms < node_now_ms() + (uint64_t)LOCAL_PARTS * bench->options.duration_ms)
                plan_parts(bench, LOCAL_PARTS);
            tell_progress(call, api_call_progress_now);
            API_AWAIT(call, api_task_sleep(call, POLL_MS));
        }
        node_bench_link_ask_end(bench->link);
        bench->link = NULL;
    }
}

static void start_link(struct api_call *call, const struct replica_id *peer)
{
    struct bench *bench = call->state;
    struct node_bench_link *link = node_get_bench_link(api_node(call->api));
    gossip_member_name(gossip_peer_member(api_peer(call)), peer, bench->report.peer);
    if (node_bench_link_ask_begin(link, peer, bench->options.duration_ms, &bench->report) != 0) {
        api_call_fail(call, REPLICA_E_BUSY, "a peer is measuring its link to this node; try again later");
        return;
    }
    bench->link = link;
    plan_parts(bench, NODE_BENCH_DIRECTIONS + LOCAL_PARTS);
    api_task_call(call, poll_link);
}

/* Request */

/* Prefers a member in this node's zone, and then a storage node: most transfers are with those. Zero: there is none. */
static struct replica_id pick_peer(const struct gossip_member *member)
{
    struct gossip_member_record self, record;
    struct replica_id best = {0};
    size_t cursor = 0;
    int best_score = -1;
    gossip_member_self(member, &self);
    while (gossip_member_next(member, &cursor, &record)) {
        const int score =
            2 * (strcmp(record.zone, self.zone) == 0) + ((record.roles & GOSSIP_MEMBER_VOTE) != 0);
        if (record.state == GOSSIP_MEMBER_ALIVE && !replica_id_equal(&record.store, &self.store) &&
            score > best_score) {
            best = record.store;
            best_score = score;
        }
    }
    return best;
}

/* Returns 0, or answers the call. */
static int read_peer(struct api_call *call, struct replica_id *ret_peer)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self;
    const char *name = NULL;
    size_t n = 0;
    if (API_PARAMS(call, API_TEXT("peer", &name, &n)) != 0)
        return REPLICA_E_INVALID;
    if (name == NULL) {
        *ret_peer = pick_peer(member);
        return 0;
    }
    if (api_params_find_member(call, name, n, ret_peer) != 0)
        return REPLICA_E_INVALID;
    gossip_member_self(member, &self);
    if (replica_id_equal(ret_peer, &self.store))
        api_call_fail(call, REPLICA_E_INVALID, "%.*s is this node; name another member, or none", (int)n,
                      name);
    else if (!gossip_member_is_alive(member, ret_peer))
        api_call_fail(
            call, REPLICA_E_UNAVAILABLE,
            "%.*s is offline; start it, or name another member (`remora cluster members` lists them)", (int)n,
            name);
    else
        return 0;
    return REPLICA_E_INVALID;
}

/* Returns 0, or answers the call. */
static int read_duration(struct api_call *call, uint32_t *ret_ms)
{
    uint64_t ms = NODE_BENCH_DURATION_MS_DEFAULT;
    if (API_PARAMS(call, API_UINT("duration_ms", &ms, UINT64_MAX)) != 0)
        return REPLICA_E_INVALID;
    if (ms < NODE_BENCH_DURATION_MS_MIN || ms > NODE_BENCH_DURATION_MS_MAX)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "the duration of a part must be between %g and %g seconds",
                             NODE_BENCH_DURATION_MS_MIN / 1e3, NODE_BENCH_DURATION_MS_MAX / 1e3);
    *ret_ms = (uint32_t)ms;
    return 0;
}

/* A call whose client has gone counts until its threads have ended. */
static bool is_another_running(const struct api_call *call)
{
    REPLICA_LIST_EACH (const struct api_call, other, &call->api->calls, link)
        if (other->method == call->method && (other->later || other->job_running))
            return true;
    return false;
}

/* Operation: checks the request, and measures the link if there is a peer. */
static void begin_bench(struct api_call *call)
{
    const struct node_config *config = node_get_config(api_node(call->api));
    struct replica_id peer;
    struct bench *bench;
    uint32_t duration_ms = 0;
    if (read_duration(call, &duration_ms) != 0 || read_peer(call, &peer) != 0)
        return;
    if (is_another_running(call)) {
        api_call_fail(call, REPLICA_E_BUSY,
                      "another benchmark is running on this node; try again when it has ended");
        return;
    }
    bench = api_call_state(call, sizeof *bench, free_bench);
    if (bench == NULL)
        return;
    bench->options = (struct node_bench_options){
        .duration_ms = duration_ms, .cpus = node_resources_cpus(), .tick = on_tick, .context = call};
    bench->report.cpus = bench->options.cpus;
    bench->report.encrypts = !config->data_plain;
    bench->report.link[NODE_BENCH_RECEIVE].own_limit = config->download_limit;
    bench->report.link[NODE_BENCH_SEND].own_limit = config->upload_limit;
    bench->report.bucket_requests = node_orders_requests_max(api_node(call->api));
    bench->report.object_bytes = config->bucket.object_bytes;
    bench->began_ms = node_now_ms();
    if (!replica_id_is_zero(&peer))
        start_link(call, &peer);
}

void api_bench(struct api_call *call)
{
    API_TASK (call) {
        API_AWAIT(call, begin_bench(call));
        API_AWAIT(call, start_local_parts(call));
        reply_bench(call);
    }
}
