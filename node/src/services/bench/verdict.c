/* Which resource limits a transfer in one direction: the one with the lowest rate. The peer's disk and its hashing
 * are unknown here, so the rate is an upper bound. */
#include "services/bench/bench.h"
#include "services/bench/rate.h"

#include <stdio.h>

/* The link is measured through the CPUs and the rate limits, so it is never faster than they are. If it reaches this
 * fraction of what one of them allows, that one is the cause, and the network is not. */
#define SATURATED 0.8

/* A request to S3, at the slow end of its usual latency */
#define BUCKET_LATENCY_S    0.1
#define BUCKET_REQUEST_RATE 90e6
#define DOWNLOAD_BYTES      (4u << 20) /* as the swarm requests them */

enum resource { RESOURCE_CPU, RESOURCE_OWN_LIMIT, RESOURCE_PEER_LIMIT, RESOURCE_LINK, RESOURCE_DISK };

/* Each connection has one thread, which does all the work for its bytes. */
static unsigned usable_cpus(const struct node_bench_report *report, const struct node_bench_throughput *link)
{
    return link->rate > 0 && link->connections < report->cpus ? link->connections : report->cpus;
}

/* Seconds of one CPU per byte, while `cpus` of them work. Hyperthreads and quotas make that more than on one core. */
static double cost_of(const struct node_bench_cpu *rates, unsigned cpus)
{
    const double alone = 1 / (double)rates->core, shared = cpus / (double)rates->all;
    return alone > shared ? alone : shared;
}

/* The CPU time of the link test includes TCP and the cipher. A receiver also hashes and writes. */
static uint64_t cpu_rate(const struct node_bench_report *report, enum node_bench_direction direction)
{
    const struct node_bench_throughput *link = &report->link[direction];
    const unsigned cpus = usable_cpus(report, link);
    double cost = 0;
    if (link->rate > 0)
        cost += link->busy_cpus / (double)link->rate;
    else if (report->encrypts)
        cost += cost_of(&report->encryption, cpus);
    if (direction == NODE_BENCH_RECEIVE)
        cost += cost_of(&report->hashing, cpus);
    if (direction == NODE_BENCH_RECEIVE && report->disk.write > 0)
        cost += report->disk.write_cpus / (double)report->disk.write;
    return cost > 0 ? (uint64_t)(cpus / cost) : 0;
}

/* rates: by resource; 0: unknown, or no limit. Returns the resource, and its rate in *ret_rate (0: none is known). */
static enum resource find_slowest(const uint64_t rates[RESOURCE_DISK + 1], uint64_t *ret_rate)
{
    enum resource slowest = RESOURCE_CPU;
    uint64_t rate = 0;
    for (enum resource i = RESOURCE_CPU; i <= RESOURCE_DISK; i++) {
        if (rates[i] == 0 || (rate > 0 && rates[i] >= rate))
            continue;
        if (i != RESOURCE_LINK || rate == 0 || (double)rates[i] < SATURATED * (double)rate)
            slowest = i;
        rate = rates[i];
    }
    *ret_rate = rate;
    return slowest;
}

#define PRINT(array, ...) snprintf(array, sizeof(array), __VA_ARGS__)

struct cause {
    char text[GOSSIP_NAME_MAX + 64];
};

static struct cause blame_cpu(const struct node_bench_report *report, enum node_bench_direction direction,
                              struct node_bench_verdict *verdict)
{
    const unsigned cpus = usable_cpus(report, &report->link[direction]);
    struct cause cause;
    verdict->limit = "cpu";
    if (cpus < report->cpus)
        PRINT(cause.text, "this node's CPU (one core per connection, %u of %u)", cpus, report->cpus);
    else
        PRINT(cause.text, "this node's CPU");
    PRINT(verdict->advice, "%s%s",
          cpus < report->cpus ? "Transfers with several peers at once use more cores."
                              : "Give the node more CPUs (CPU limit of the container, affinity).",
          report->encrypts ? " On a trusted network, --data-plain on all nodes saves the encryption." : "");
    return cause;
}

static struct cause blame_setting(const char *node, bool uploads, struct node_bench_verdict *verdict)
{
    const char *setting = uploads ? "--upload-limit" : "--download-limit";
    struct cause cause;
    verdict->limit = "rate_limit";
    PRINT(cause.text, "the %s of %s", setting, node);
    PRINT(verdict->advice, "Raise or remove %s on %s.", setting, node);
    return cause;
}

static struct cause blame_link(const char *peer, struct node_bench_verdict *verdict)
{
    verdict->limit = "link";
    PRINT(verdict->advice,
          "Use a faster network, and check that --advertise names the fastest interface. If iperf3 is much "
          "faster, the CPUs of this node or of %s were busy; repeat the test when both are idle.",
          peer);
    return (struct cause){"the link"};
}

static struct cause blame_disk(bool receives, struct node_bench_verdict *verdict)
{
    verdict->limit = "disk";
    PRINT(verdict->advice, "Put --data on a faster disk, such as local NVMe or several disks in RAID 0.%s",
          receives ? " Commits, warm and pin wait for the disk, but reads do not."
                   : " Files in the page cache are sent without reading the disk.");
    return (struct cause){"this node's disk"};
}

static struct cause blame_resource(const struct node_bench_report *report,
                                   enum node_bench_direction direction, enum resource resource,
                                   struct node_bench_verdict *verdict)
{
    const bool receives = direction == NODE_BENCH_RECEIVE;
    switch (resource) {
    case RESOURCE_OWN_LIMIT:
        return blame_setting("this node", !receives, verdict);
    case RESOURCE_PEER_LIMIT:
        return blame_setting(report->peer, receives, verdict);
    case RESOURCE_LINK:
        return blame_link(report->peer, verdict);
    case RESOURCE_DISK:
        return blame_disk(receives, verdict);
    case RESOURCE_CPU:
        break;
    }
    return blame_cpu(report, direction, verdict);
}

static const char *caveat_of(bool has_link, bool has_disk)
{
    if (has_link)
        return has_disk ? "" : ", unless the disk is slower";
    return has_disk ? ", unless the link is slower" : ", unless the link or the disk is slower";
}

static void judge_transfer(const struct node_bench_report *report, enum node_bench_direction direction,
                           bool is_read, struct node_bench_verdict *ret_verdict)
{
    const struct node_bench_throughput *link = &report->link[direction];
    const bool receives = direction == NODE_BENCH_RECEIVE;
    const uint64_t rates[] = {[RESOURCE_CPU] = cpu_rate(report, direction),
                              [RESOURCE_OWN_LIMIT] = link->own_limit,
                              [RESOURCE_PEER_LIMIT] = link->peer_limit,
                              [RESOURCE_LINK] = link->rate,
                              [RESOURCE_DISK] = is_read    ? 0
                                                : receives ? report->disk.write
                                                           : report->disk.read};
    const enum resource slowest = find_slowest(rates, &ret_verdict->rate);
    const struct cause cause = blame_resource(report, direction, slowest, ret_verdict);
    const char *what = is_read ? "Reading in a mount from" : receives ? "Receiving from" : "Sending to";
    const char *peer = report->peer[0] != '\0' ? report->peer : "a peer";
    if (ret_verdict->rate == 0) {
        *ret_verdict = (struct node_bench_verdict){.limit = "unknown"};
        PRINT(ret_verdict->text, "%s %s depends on the disk and the link, which were not measured.", what,
              peer);
        return;
    }
    PRINT(ret_verdict->text, "%s %s is limited to %s by %s%s.", what, peer,
          node_bench_rate_format(ret_verdict->rate).text, cause.text,
          caveat_of(link->rate > 0, is_read || rates[RESOURCE_DISK] > 0));
}

void node_bench_verdict(const struct node_bench_report *report, enum node_bench_direction direction,
                        struct node_bench_verdict *ret_verdict)
{
    judge_transfer(report, direction, false, ret_verdict);
}

void node_bench_verdict_of_mount(const struct node_bench_report *report,
                                 struct node_bench_verdict *ret_verdict)
{
    judge_transfer(report, NODE_BENCH_RECEIVE, true, ret_verdict);
    if (report->mount.core == 0 || report->mount.core >= ret_verdict->rate)
        return;
    *ret_verdict =
        (struct node_bench_verdict){.limit = "mount",
                                    .rate = report->mount.core,
                                    .advice = "Read with more threads, or mount with --read-only --preload."};
    PRINT(ret_verdict->text,
          "Reading in a mount is limited to about %s for each thread by the mount's page cache.",
          node_bench_rate_format(ret_verdict->rate).text);
}

/* TLS encrypts each byte. An upload hashes it twice: for its content id, and for the request's signature. */
void node_bench_verdict_of_bucket(const struct node_bench_report *report, enum node_bench_direction direction,
                                  struct node_bench_verdict *ret_verdict)
{
    const bool uploads = direction == NODE_BENCH_SEND;
    const double size = uploads ? (double)report->object_bytes : DOWNLOAD_BYTES;
    const double window = report->bucket_requests * size / (BUCKET_LATENCY_S + size / BUCKET_REQUEST_RATE);
    const double writing = report->disk.write > 0 ? report->disk.write_cpus / (double)report->disk.write : 0;
    const double cpu = report->cpus / ((uploads ? 2 : 1) * cost_of(&report->hashing, report->cpus) +
                                       cost_of(&report->encryption, report->cpus) + writing);
    struct cause cause = {"this node's CPU, which hashes and encrypts the data"};
    *ret_verdict = (struct node_bench_verdict){
        .limit = "cpu", .rate = (uint64_t)cpu, .advice = "Give the node more CPUs."};
    if (window < cpu) {
        *ret_verdict = (struct node_bench_verdict){
            .limit = "window",
            .rate = (uint64_t)window,
            .advice = "Raise --bucket-requests. Its default follows the memory and `ulimit -n`."};
        PRINT(cause.text, "%u requests of %.0f MB/s after %.0f ms", report->bucket_requests,
              BUCKET_REQUEST_RATE / 1e6, BUCKET_LATENCY_S * 1e3);
    }
    if (uploads && report->disk.write > 0 && report->disk.write < ret_verdict->rate) {
        ret_verdict->rate = report->disk.write;
        cause = blame_disk(true, ret_verdict);
    }
    PRINT(ret_verdict->text, "%s a bucket is limited to about %s by %s, unless the link is slower.",
          uploads ? "Writing to" : "Reading from", node_bench_rate_format(ret_verdict->rate).text,
          cause.text);
}
