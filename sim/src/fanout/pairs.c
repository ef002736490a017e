/* The table of the pairs of nodes that have exchanged pieces, the limits on their connections, and the end of those. */
#include "fanout/inside.h"

#include <math.h>

/* The limits on connections are those of node/src/backends/transport/bulk.c and bulk_send.c. */
#define PEER_CONNECTIONS_MIN  4
#define PEER_CONNECTIONS_MAX  32
#define NODE_CONNECTIONS_MIN  64
#define NODE_CONNECTIONS_MAX  256
#define CONNECTIONS_PER_CORE  4
#define FAST_NS_PER_BYTE      (1000.0 / 64)
#define DISTANT_ROUND_TRIP_NS 2000000

static struct pair **find_place(struct fan *fan, uint32_t from, uint32_t to)
{
    size_t at = (size_t)gossip_mix((uint64_t)from << 32 | to) & (fan->pairs_capacity - 1);
    while (fan->pairs[at] != NULL && (fan->pairs[at]->from != from || fan->pairs[at]->to != to))
        at = (at + 1) & (fan->pairs_capacity - 1);
    return &fan->pairs[at];
}

static void grow_table(struct fan *fan)
{
    struct pair **old = fan->pairs;
    size_t n = fan->pairs_capacity;
    fan->pairs_capacity = n == 0 ? 1024 : n * 2;
    fan->pairs = fanout_run_calloc(fan->pairs_capacity, sizeof *fan->pairs);
    for (size_t i = 0; i < n; i++)
        if (old[i] != NULL)
            *find_place(fan, old[i]->from, old[i]->to) = old[i];
    free(old);
}

/* Free CPU time counts as any number of cores. */
static uint64_t clamp_cores(const struct fanout_options *options, uint64_t factor, uint64_t min, uint64_t max)
{
    return options->cores == 0 ? max : smaller(max, larger(min, options->cores * factor));
}

bool pairs_may_connect(const struct fan *fan, const struct pair *pair)
{
    const struct fanout_options *options = fan->options;
    uint64_t node_max =
        clamp_cores(options, CONNECTIONS_PER_CORE, NODE_CONNECTIONS_MIN, NODE_CONNECTIONS_MAX);
    if (pair->connections_n == 0)
        return true;
    if (fan->nodes[pair->from].outbound_n + pair->connections_n >= node_max ||
        fan->nodes[pair->to].inbound_n + pair->connections_n >= node_max ||
        (!pair->fast && pair->waiting->following == 0))
        return false;
    if (options->connections > 0)
        return pair->connections_n < options->connections;
    if (2 * pair->latency_ns >= DISTANT_ROUND_TRIP_NS)
        return pair->connections_n < PEER_CONNECTIONS_MAX;
    return pair->connections_n < clamp_cores(options, 1, PEER_CONNECTIONS_MIN, PEER_CONNECTIONS_MAX);
}

static struct pair *make_pair(const struct fan *fan, uint32_t from, uint32_t to)
{
    const struct fan_node *sender = &fan->nodes[from], *receiver = &fan->nodes[to];
    struct pair *pair = fanout_run_calloc(1, sizeof *pair);
    double ns_per_byte = fmax(sender->up.ns_per_unit, receiver->down.ns_per_unit); /* Of the slowest link. */
    if (sender->zone != receiver->zone)
        ns_per_byte = fmax(ns_per_byte, fan->zones[sender->zone].out.ns_per_unit);
    *pair = (struct pair){.from = from,
                          .to = to,
                          .segment_size = wire_segment_size(ns_per_byte),
                          .latency_ns = wire_latency_ns(fan, from, to),
                          .crosses_zones = sender->zone != receiver->zone};
    pair->fast =
        ns_per_byte <= FAST_NS_PER_BYTE || ns_per_byte * REPLICA_CHUNK_SIZE < 2.0 * (double)pair->latency_ns;
    return pair;
}

struct pair *pairs_obtain(struct fan *fan, uint32_t from, uint32_t to)
{
    struct pair **place;
    if (fan->pairs_n * 2 >= fan->pairs_capacity)
        grow_table(fan);
    place = find_place(fan, from, to);
    if (*place == NULL) {
        *place = make_pair(fan, from, to);
        fan->pairs_n++;
    }
    return *place;
}

static void break_pair(struct fan *fan, struct pair *pair)
{
    sender_fail_uploads(fan, pair);
    for (struct connection *connection = pair->connections; connection != NULL;
         connection = connection->next_of_pair) {
        connection->broken = true;
        receiver_report(fan, connection);
    }
    fan->nodes[pair->to].in_flight -= pair->in_flight;
    pair->in_flight = 0;
}

void pairs_break(struct fan *fan, uint32_t node)
{
    for (size_t i = 0; i < fan->pairs_capacity; i++)
        if (fan->pairs[i] != NULL && (fan->pairs[i]->from == node || fan->pairs[i]->to == node))
            break_pair(fan, fan->pairs[i]);
}

static void free_segments(struct segment *segment)
{
    while (segment != NULL) {
        struct segment *next = segment->next;
        free(segment);
        segment = next;
    }
}

static void free_pair(struct fan *fan, struct pair *pair)
{
    sender_fail_uploads(fan, pair);
    while (pair->connections != NULL) {
        struct connection *connection = pair->connections;
        pair->connections = connection->next_of_pair;
        free_segments(connection->first);
        free(connection);
    }
    free(pair);
}

void pairs_close(struct fan *fan)
{
    for (size_t i = 0; i < fan->pairs_capacity; i++)
        if (fan->pairs[i] != NULL)
            free_pair(fan, fan->pairs[i]);
    free(fan->pairs);
    free_segments(fan->spare_segments);
}
