/* The control connections of the shipped transport (node/src/backends/transport/transport.h).
 *
 * A message uses any connection with its receiver's store, whoever has dialled it, and waits a few seconds if
 * there is none. The sender also dials, unless its peer forbids that. Each address of a store has its own dial:
 *
 *   IDLE ──a message──▶ DIALLING ──answered──▶ CONNECTED ──broken──▶ DIALLING
 *    ▲                     │                       │
 *    └──────given up───────┴────────unused─────────┘
 *
 * A connection breaks when a process ends, or when its path stays cut. Pieces follow the same rules, since a
 * node that cannot dial the other channels asks its peer to. A handshake takes no time here. */
#include "world/inside.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define TICK_MS      250
#define WAIT_MS      5000   /* of a message, for a connection */
#define FAIL_MS      3000   /* until a dial is reported as failed */
#define GIVE_UP_MS   10000  /* until it ends */
#define REDIAL_MS    60000  /* after a failure, while the peer's own connection serves */
#define SILENT_MS    20000  /* until a connection over a cut path is closed */
#define IDLE_MS      120000 /* until an unused one is */
#define ACCEPTED_MAX 2      /* of one store: twins have one each */
#define DIALS_MAX    2      /* likewise */

enum dial_state { DIAL_IDLE, DIAL_DIALLING, DIAL_CONNECTED };

struct route_key {
    uint64_t node, life;
    struct replica_id store;
};

struct dial {
    enum dial_state state;
    char endpoint[32];
    uint64_t dialled_ms, failed_ms; /* failed_ms 0: the latest attempt has not failed */
    struct route_key peer;          /* the other end of the connection */
    uint64_t used_ms, passed_ms;    /* when it last carried a message; when its path was last whole */
};

/* A connection is named by the dial that has made it. */
struct dial_key {
    struct route_key route;
    uint64_t index;
};

/* All that one process has to do with one store. */
struct route {
    struct route_key key;

    struct dial dials[DIALS_MAX];
    struct dial_key accepted[ACCEPTED_MAX]; /* the newest first */
    size_t accepted_n;

    struct event *first, *last; /* waiting since their at_ms */
};

/* Routes. Taking one may move the others. */

static struct route *find_route(const struct world *world, struct route_key key)
{
    return replica_set_find(&world->routes, &key);
}

static struct route *take_route(struct world *world, struct route_key key)
{
    struct route *route = REPLICA_SET_ADD(&world->routes, struct route, &key);
    if (route == NULL)
        abort();
    return route;
}

static struct dial *find_dial(const struct world *world, struct dial_key key)
{
    assert(key.index < DIALS_MAX);
    return &find_route(world, key.route)->dials[key.index];
}

static size_t count_dials(const struct route *route, enum dial_state state)
{
    size_t n = 0;
    for (size_t i = 0; i < DIALS_MAX; i++)
        n += route->dials[i].state == state;
    return n;
}

static bool is_connected(const struct route *route)
{
    return count_dials(route, DIAL_CONNECTED) > 0 || route->accepted_n > 0;
}

static struct route_key key_of(const struct world *world, size_t node, const struct replica_id *store)
{
    return (struct route_key){.node = node, .life = node_at(world, node)->life, .store = *store};
}

static bool is_running(const struct world *world, struct route_key key)
{
    const struct node *node = node_at(world, key.node);
    return node->peer != NULL && node->life == key.life;
}

static bool is_cut(const struct world *world, size_t a, size_t b)
{
    return link_is_cut(world, a, b) || link_is_cut(world, b, a);
}

/* Reports */

static void tell_peer(struct world *world, const struct route *route, enum gossip_contact_kind kind,
                      const char *text)
{
    if (!is_running(world, route->key))
        return;

    struct event *event =
        queue_event_new(EVENT_CONTACT, world->now_ms, route->key.node, route->key.life, strlen(text) + 1);
    memcpy(event->bytes, text, event->size);
    event->type = (uint8_t)kind;
    event->store = route->key.store;
    event->passed = is_connected(route);
    queue_push(&world->queue, event);
}

void connection_event(struct world *world, const struct event *event)
{
    const struct gossip_contact contact = {.kind = (enum gossip_contact_kind)event->type,
                                           .store = event->store,
                                           .endpoint = (const char *)event->bytes,
                                           .address = (const char *)event->bytes,
                                           .is_connected = event->passed};
    struct gossip_peer_event step = {.kind = GOSSIP_PEER_EVENT_CONTACT, .contact = &contact};
    shell_step(world, event->node, &step);
}

/* Sending */

static struct event *pop_waiting(struct route *route)
{
    struct event *event = route->first;
    assert(event != NULL);

    route->first = event->next;
    event->next = NULL;
    return event;
}

/* The connection that a message for that endpoint takes. */
static struct dial_key choose_connection(const struct world *world, const struct route *route,
                                         const char *endpoint)
{
    assert(is_connected(route));

    for (size_t i = 0; i < DIALS_MAX; i++)
        if (route->dials[i].state == DIAL_CONNECTED && strcmp(route->dials[i].endpoint, endpoint) == 0)
            return (struct dial_key){route->key, i};
    for (size_t i = 0; i < route->accepted_n; i++)
        if (strcmp(world->nodes[route->accepted[i].route.node].endpoint, endpoint) == 0)
            return route->accepted[i];

    for (size_t i = 0; i < DIALS_MAX; i++)
        if (route->dials[i].state == DIAL_CONNECTED)
            return (struct dial_key){route->key, i};
    return route->accepted[0];
}

static void carry(struct world *world, const struct route *route, const char *endpoint, struct event *event)
{
    const struct dial_key key = choose_connection(world, route, endpoint);
    struct dial *dial = find_dial(world, key);
    const struct route_key receiver = key.route.node == route->key.node ? dial->peer : key.route;
    assert(dial->state == DIAL_CONNECTED);

    dial->used_ms = world->now_ms;
    network_deliver(world, event, is_running(world, receiver) ? receiver.node : WORLD_NODE_NONE);
}

/* Messages wait only for the first connection, so their endpoints make no difference. */
static void send_waiting(struct world *world, struct route *route)
{
    while (route->first != NULL)
        carry(world, route, "", pop_waiting(route));
}

/* Connecting */

static void disconnect(struct world *world, struct dial_key key)
{
    struct dial *dial = find_dial(world, key);
    struct route *acceptor = find_route(world, dial->peer);
    assert(dial->state == DIAL_CONNECTED);

    dial->state = DIAL_IDLE;
    tell_peer(world, find_route(world, key.route), GOSSIP_CONTACT_CLOSED, "");
    for (size_t i = 0; acceptor != NULL && i < acceptor->accepted_n; i++) {
        if (memcmp(&acceptor->accepted[i], &key, sizeof key) != 0)
            continue;
        acceptor->accepted_n--;
        memmove(&acceptor->accepted[i], &acceptor->accepted[i + 1],
                (acceptor->accepted_n - i) * sizeof *acceptor->accepted);
        tell_peer(world, acceptor, GOSSIP_CONTACT_CLOSED, "");
        return;
    }
}

static void accept_connection(struct world *world, struct route_key key, struct dial_key dialler)
{
    char address[GOSSIP_ENDPOINT_MAX + 1];
    struct route *route = take_route(world, key);

    memmove(&route->accepted[1], &route->accepted[0], (ACCEPTED_MAX - 1) * sizeof *route->accepted);
    route->accepted[0] = dialler;
    route->accepted_n += route->accepted_n < ACCEPTED_MAX;

    /* The peer is running now, so the next message dials it afresh. */
    for (struct dial *dial = route->dials; dial < route->dials + DIALS_MAX; dial++) {
        if (dial->state == DIAL_DIALLING && dial->failed_ms != 0)
            dial->state = DIAL_IDLE;
        dial->failed_ms = 0;
    }

    nat_source_address(world, dialler.route.node, key.node, address);
    tell_peer(world, route, GOSSIP_CONTACT_ACCEPTED, address);
    send_waiting(world, route);
}

static void try_dial(struct world *world, struct dial_key key)
{
    struct dial *dial = find_dial(world, key);
    const size_t from = key.route.node, to = nat_resolve(world, from, dial->endpoint);
    assert(dial->state == DIAL_DIALLING);

    if (to == WORLD_NODE_NONE || world->nodes[to].peer == NULL || is_cut(world, from, to) ||
        !replica_id_equal(&world->nodes[to].disk.store, &key.route.store))
        return;

    const struct route_key peer = key_of(world, to, &world->nodes[from].disk.store);
    dial->state = DIAL_CONNECTED;
    dial->peer = peer;
    dial->failed_ms = 0;
    dial->used_ms = dial->passed_ms = world->now_ms;
    tell_peer(world, find_route(world, key.route), GOSSIP_CONTACT_DIALLED, dial->endpoint);
    accept_connection(world, peer, key);
    send_waiting(world, find_route(world, key.route));
}

static void begin_dial(struct world *world, struct dial_key key)
{
    struct dial *dial = find_dial(world, key);

    dial->state = DIAL_DIALLING;
    dial->dialled_ms = world->now_ms;
    dial->failed_ms = 0;
    try_dial(world, key);
}

/* The dial of that endpoint, or else the one to replace: an unconnected one if possible, and the least recently used. */
static size_t choose_dial(const struct route *route, const char *endpoint)
{
    size_t chosen = 0;
    uint64_t chosen_ms = UINT64_MAX;

    for (size_t i = 0; i < DIALS_MAX; i++) {
        const struct dial *dial = &route->dials[i];
        const uint64_t used_ms = dial->state == DIAL_CONNECTED ? dial->used_ms + 1 : 0;
        if (strcmp(dial->endpoint, endpoint) == 0 || dial->endpoint[0] == '\0')
            return i;
        if (used_ms < chosen_ms) {
            chosen = i;
            chosen_ms = used_ms;
        }
    }
    return chosen;
}

static void dial_if_due(struct world *world, struct route *route, const char *endpoint)
{
    const struct dial_key key = {route->key, choose_dial(route, endpoint)};
    struct dial *dial = &route->dials[key.index];
    const size_t n = strlen(endpoint);
    if (n >= sizeof dial->endpoint) /* No simulated node has such an address. */
        return;

    if (strcmp(dial->endpoint, endpoint) != 0) {
        if (dial->state == DIAL_CONNECTED)
            disconnect(world, key);
        memcpy(dial->endpoint, endpoint, n + 1);
        begin_dial(world, key);
        return;
    }

    const bool is_resting =
        route->accepted_n > 0 && dial->failed_ms != 0 && world->now_ms < dial->failed_ms + REDIAL_MS;
    if (dial->state == DIAL_IDLE && !is_resting)
        begin_dial(world, key);
}

/* A message for an address is dialled there, and so connects the sender with whichever store answers. */
static void send_to_address(struct world *world, struct event *event, const char *endpoint)
{
    const size_t to = nat_resolve(world, event->from, endpoint);

    if (to != WORLD_NODE_NONE && to != event->from)
        dial_if_due(world, take_route(world, key_of(world, event->from, &world->nodes[to].disk.store)),
                    endpoint);
    network_deliver(world, event, to);
}

void connection_send(struct world *world, struct event *event, const struct replica_id *to,
                     const char *endpoint)
{
    const struct route_key key = key_of(world, event->from, to);
    if (replica_id_is_zero(to)) {
        send_to_address(world, event, endpoint);
        return;
    }

    struct route *route = take_route(world, key);
    if (gossip_member_dials(gossip_peer_member(world->nodes[event->from].peer), to))
        dial_if_due(world, route, endpoint);

    route = find_route(world, key);
    if (is_connected(route)) {
        carry(world, route, endpoint, event);
        return;
    }

    event->at_ms = world->now_ms;
    event->next = NULL;
    if (route->first == NULL)
        route->first = event;
    else
        route->last->next = event;
    route->last = event;
}

/* Time */

static void tick_connected(struct world *world, struct dial_key key)
{
    struct dial *dial = find_dial(world, key);
    if (!is_cut(world, key.route.node, dial->peer.node))
        dial->passed_ms = world->now_ms;

    const bool is_broken = !is_running(world, dial->peer) || world->nodes[dial->peer.node].nat.is_closed ||
                           world->now_ms >= dial->passed_ms + SILENT_MS;
    if (is_broken || world->now_ms >= dial->used_ms + IDLE_MS)
        disconnect(world, key);
    if (is_broken)
        begin_dial(world, key);
}

static void tick_dialling(struct world *world, struct dial_key key)
{
    struct dial *dial = find_dial(world, key);
    if (dial->failed_ms == 0 && world->now_ms >= dial->dialled_ms + FAIL_MS) {
        dial->failed_ms = world->now_ms;
        tell_peer(world, find_route(world, key.route), GOSSIP_CONTACT_DIAL_FAILED, dial->endpoint);
    }

    if (world->now_ms >= dial->dialled_ms + GIVE_UP_MS)
        dial->state = DIAL_IDLE;
    else
        try_dial(world, key);
}

static void tick_route(struct world *world, struct route_key key)
{
    struct route *route = find_route(world, key);
    const bool has_ended = !is_running(world, key);
    const size_t dials_n = DIALS_MAX - count_dials(route, DIAL_IDLE);

    while (route->first != NULL && (has_ended || world->now_ms > route->first->at_ms + WAIT_MS))
        network_deliver(world, pop_waiting(route), WORLD_NODE_NONE);
    for (size_t i = 0; i < DIALS_MAX; i++)
        if (has_ended && route->dials[i].state == DIAL_CONNECTED)
            disconnect(world, (struct dial_key){key, i});
    if (has_ended || (dials_n == 0 && route->accepted_n == 0 && route->first == NULL)) {
        replica_set_remove(&world->routes, &key);
        return;
    }

    world->nodes[key.node].connections_n += route->accepted_n;
    world->nodes[key.node].dials_n += dials_n;
    for (size_t i = 0; i < DIALS_MAX; i++) {
        const struct dial_key dial = {key, i};
        const enum dial_state state = find_dial(world, dial)->state;
        if (state == DIAL_CONNECTED)
            tick_connected(world, dial);
        else if (state == DIAL_DIALLING)
            tick_dialling(world, dial);
    }
}

static void plan_tick(struct world *world)
{
    queue_push(&world->queue, queue_event_new(EVENT_CONNECTIONS, world->now_ms + TICK_MS, 0, 0, 0));
}

void connection_tick(struct world *world)
{
    struct route_key *keys = calloc(world->routes.n + 1, sizeof *keys);
    size_t n = 0;
    if (keys == NULL)
        abort();

    for (size_t i = 0; i < world->options.nodes; i++)
        world->nodes[i].connections_n = world->nodes[i].dials_n = 0;
    REPLICA_SET_EACH (const struct route, route, &world->routes)
        keys[n++] = route->key;
    for (size_t i = 0; i < n; i++)
        tick_route(world, keys[i]);

    free(keys);
    plan_tick(world);
}

void connection_begin(struct world *world)
{
    assert(!world->has_nat);

    world->has_nat = true;
    plan_tick(world);
}

uint64_t connection_waiting(const struct world *world)
{
    uint64_t n = 0;
    REPLICA_SET_EACH (const struct route, route, &world->routes)
        for (const struct event *event = route->first; event != NULL; event = event->next)
            n++;
    return n;
}

void connection_close_all(struct world *world)
{
    REPLICA_SET_EACH (struct route, route, &world->routes)
        while (route->first != NULL)
            free(pop_waiting(route));
    replica_set_close(&world->routes);
}
