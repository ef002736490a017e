/* The table of the pairs of nodes that have exchanged pieces, and the end of their connections. */
#include "fanout/inside.h"

#include <math.h>

/* A node opens further connections only to a peer that is at least this fast (node/src/transport/bulk_send.c). */
#define FAST_NS_PER_BYTE (1000.0 / 64)
#define CONNECTIONS_MIN  4
#define CONNECTIONS_MAX  16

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

static uint32_t connections_max(const struct fanout_options *options, double ns_per_byte)
{
    if (options->connections > 0)
        return options->connections;
    if (ns_per_byte > FAST_NS_PER_BYTE)
        return 1;
    return options->cores == 0 ? CONNECTIONS_MAX
                               : (uint32_t)smaller(CONNECTIONS_MAX, larger(CONNECTIONS_MIN, options->cores));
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
                          .crosses_zones = sender->zone != receiver->zone,
                          .connections_max = connections_max(fan->options, ns_per_byte)};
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
