/* What happens between two nodes: delays, cuts, partitions, bandwidth. Only pairs that are other than all
 * have a record, for among thousands of nodes there are millions. */
#include "world/inside.h"

#include <assert.h>
#include <stdlib.h>

/* Pairs */

static uint64_t make_key(size_t from, size_t to)
{
    return (uint64_t)from << 32 | to;
}

static struct pair *find_pair(const struct replica_set *pairs, size_t from, size_t to)
{
    return replica_set_find(pairs, &(uint64_t){make_key(from, to)});
}

static struct pair *get_pair(struct replica_set *pairs, size_t from, size_t to)
{
    struct pair *pair = REPLICA_SET_ADD(pairs, struct pair, &(uint64_t){make_key(from, to)});
    if (pair == NULL)
        abort();
    return pair;
}

/* Whether it passes at all */

static bool reaches(const struct world *world, uint32_t from, uint32_t to)
{
    uint32_t apart = from < to ? to - from : from - to;
    switch (world->shape) {
    case WORLD_WHOLE:
        return true;
    case WORLD_SPLIT:
        return from == to;
    case WORLD_ONE_WAY:
        return from <= to;
    case WORLD_BRIDGE:
        return from == to || from == 0 || to == 0;
    case WORLD_RING:
        return apart <= 1 || apart == world->sides - 1;
    }
    return true;
}

bool link_is_cut(const struct world *world, size_t from, size_t to)
{
    const struct node *a = &world->nodes[from], *b = &world->nodes[to];
    const struct pair *pair = find_pair(&world->pairs, from, to);
    if (a->core && b->core)
        return false;
    return a->isolated || b->isolated || (pair != NULL && pair->cut) || !reaches(world, a->side, b->side);
}

/* How long it takes */

uint64_t link_lane_pass(struct lane *lane, uint64_t at_ms, size_t bytes)
{
    if (lane->bytes_per_s == 0)
        return at_ms;
    if (lane->free_us < at_ms * 1000)
        lane->free_us = at_ms * 1000;
    lane->free_us += lane->message_us + (uint64_t)bytes * 1000000 / lane->bytes_per_s;
    return (lane->free_us + 999) / 1000;
}

const struct world_link *link_between(const struct world *world, size_t from, size_t to)
{
    const struct pair *pair = find_pair(&world->pairs, from, to);
    if (world->nodes[from].core && world->nodes[to].core)
        return &world->well;
    return pair != NULL && pair->is_other ? &pair->link : &world->options.link;
}

uint64_t link_pass(struct world *world, struct gossip_random *random, const struct event *event,
                   uint64_t at_ms)
{
    const struct world_link *link = link_between(world, event->from, event->node);
    struct pair *pair = link->bytes_per_s > 0 || link->in_order
                            ? get_pair(&world->pairs, event->from, event->node)
                            : find_pair(&world->pairs, event->from, event->node);
    if (pair != NULL) {
        link = link_between(world, event->from, event->node); /* the table may have moved */
        if (at_ms < pair->clogged_until_ms && link != &world->well)
            at_ms = pair->clogged_until_ms;
        pair->lane.bytes_per_s = link->bytes_per_s;
        at_ms = link_lane_pass(&pair->lane, at_ms, event->size);
    }
    at_ms += draw_delay(random, &link->delay);
    if (draw_chance(random, link->straggle_percent))
        at_ms += draw_between(random, 0, link->straggle_ms);
    if (!link->in_order)
        return at_ms;
    assert(pair != NULL); /* made above */
    if (at_ms < pair->last_ms)
        at_ms = pair->last_ms;
    pair->last_ms = at_ms;
    return at_ms;
}

/* What is other */

void world_link_set(struct world *world, size_t from, size_t to, const struct world_link *link)
{
    struct pair *pair = get_pair(&world->pairs, from, to);
    pair->is_other = link != NULL;
    if (link != NULL)
        pair->link = *link;
}

void world_link_set_faults(struct world *world, uint32_t loss_percent, uint32_t double_percent,
                           uint32_t straggle_percent)
{
    world->options.link.loss_percent = loss_percent;
    world->options.link.double_percent = double_percent;
    world->options.link.straggle_percent = straggle_percent;
}

void world_link_set_bandwidth(struct world *world, size_t node, uint64_t up_bytes_per_s,
                              uint64_t down_bytes_per_s)
{
    node_at(world, node)->up.bytes_per_s = up_bytes_per_s;
    node_at(world, node)->down.bytes_per_s = down_bytes_per_s;
}

void world_link_set_message_cost(struct world *world, size_t node, uint32_t us)
{
    node_at(world, node)->up.message_us = node_at(world, node)->down.message_us = us;
}

void world_link_clog(struct world *world, size_t from, size_t to, uint64_t ms)
{
    get_pair(&world->pairs, from, to)->clogged_until_ms = world->now_ms + ms;
}

void world_link_cut(struct world *world, size_t from, size_t to)
{
    get_pair(&world->pairs, from, to)->cut = true;
}

void world_link_mend(struct world *world, size_t from, size_t to)
{
    get_pair(&world->pairs, from, to)->cut = false;
}

void world_link_isolate(struct world *world, size_t node)
{
    world_trace(world, "node %zu is cut off", node);
    node_at(world, node)->isolated = true;
}

void world_link_rejoin(struct world *world, size_t node)
{
    if (node_at(world, node)->isolated)
        world_trace(world, "node %zu is not cut off any more", node);
    node_at(world, node)->isolated = false;
}

void world_link_set_core(struct world *world, size_t node, bool core)
{
    node_at(world, node)->core = core;
}

void world_link_partition(struct world *world, enum world_shape shape, const uint16_t *sides)
{
    static const char *const names[] = {"whole", "split", "one-way", "bridged", "a ring"};
    world_trace(world, "the network is %s", names[shape]);
    assert(sides != NULL || shape == WORLD_WHOLE);
    world->shape = shape;
    world->sides = 0;
    for (size_t i = 0; i < world->options.nodes; i++) {
        world->nodes[i].side = sides == NULL ? 0 : sides[i];
        if (world->nodes[i].side >= world->sides)
            world->sides = world->nodes[i].side + 1;
    }
}

void world_link_heal(struct world *world)
{
    world_trace(world, "the network heals");
    world_link_set_faults(world, 0, 0, 0);
    world->shape = WORLD_WHOLE;
    for (size_t i = 0; i < world->options.nodes; i++)
        world->nodes[i].isolated = false;
    REPLICA_SET_EACH (struct pair, pair, &world->pairs) {
        pair->cut = pair->is_other = false;
        pair->clogged_until_ms = 0;
    }
}
