/* Finds the address at which a link's peer answers.
 *
 * The candidates of a control link are the address that last worked, and those of the peer's name, as far as
 * they are known: a dial never waits for the name server if it has anything to try. They are raced as in
 * Happy Eyeballs (RFC 8305). The first candidate that completes a handshake is greeted, and the race resumes
 * without it if another store answers. A data link has one candidate: the address that its control link has
 * proven. */
#include "backends/transport/link.h"

#include "platform/process/loop.h"

#include <assert.h>

#define STAGGER_MS     250  /* between the starts of two candidates */
#define SLOW_MS        1000 /* without a handshake */
#define CANDIDATES_MAX (NODE_HOSTS_MAX + 1)

struct candidate {
    char host[NODE_HOST_SIZE];
    zsock_t *socket; /* NULL: it is not being tried. */
    bool is_wrong;   /* Another store has answered there. */
};

struct node_dial {
    struct gossip_endpoint endpoint; /* with the port of the link's channel */
    struct candidate candidates[CANDIDATES_MAX];
    size_t n;
    uint64_t next_ms; /* when the next candidate may start */
    int probe_fd;     /* A bare TCP connection, because libzmq does not say how far it has got; -1: none. */
};

static struct candidate *find_candidate(struct node_dial *dial, const char *host)
{
    for (size_t i = 0; i < dial->n; i++)
        if (strcmp(dial->candidates[i].host, host) == 0)
            return &dial->candidates[i];
    return NULL;
}

static void add_candidate(struct node_dial *dial, const char *host)
{
    if (host[0] == '\0' || strlen(host) >= NODE_HOST_SIZE)
        return;
    if (dial->n < CANDIDATES_MAX && find_candidate(dial, host) == NULL)
        memcpy(dial->candidates[dial->n++].host, host, strlen(host) + 1);
}

static void stop_candidates(struct node_channel_actor *channel, struct node_dial *dial)
{
    for (size_t i = 0; i < dial->n; i++)
        node_socket_close_link(channel, &dial->candidates[i].socket);
    dial->next_ms = 0;

    if (dial->probe_fd >= 0)
        close(dial->probe_fd);
    dial->probe_fd = -1;
}

void node_link_dial_end(struct node_channel_actor *channel, struct node_link *link)
{
    if (link->dial == NULL)
        return;

    stop_candidates(channel, link->dial);
    free(link->dial);
    link->dial = NULL;
}

void node_link_dial_begin(struct node_channel_actor *channel, struct node_link *link)
{
    assert(link->state == NODE_LINK_CLOSED);

    struct node_dial *dial = calloc(1, sizeof *dial);
    if (dial == NULL) {
        node_link_back_off(channel, link);
        return;
    }

    const int code = gossip_endpoint_parse(link->endpoint, &dial->endpoint);
    assert(code == 0); /* The table has checked it. */

    if (channel->which == NODE_CHANNEL_DATA) {
        dial->endpoint.port = link->control.data_port;
        add_candidate(dial, link->control.host);
    } else if (node_resolve_is_numeric(&dial->endpoint)) {
        add_candidate(dial, dial->endpoint.host);
    } else {
        add_candidate(dial, link->good_host);
    }

    dial->probe_fd = -1;
    link->dial = dial;
    link->state = NODE_LINK_DIALLING;
    link->opened_ms = node_now_ms();
    if (link->trying_ms == 0 || link->timeouts == 0)
        link->trying_ms = link->opened_ms;
}

/* Errors: AGAIN (the name has no known address yet), NOTFOUND. */
static int add_resolved(struct node_channel_actor *channel, const struct node_link *link)
{
    struct node_dial *dial = link->dial;
    struct node_hosts hosts;

    if (channel->which == NODE_CHANNEL_DATA || node_resolve_is_numeric(&dial->endpoint))
        return 0;

    const int code = node_names_find(&channel->names, dial->endpoint.host, &hosts);
    if (code != 0)
        return code;

    /* Otherwise an address that refuses this node would win every race. */
    for (size_t i = 0; i < hosts.n; i++)
        add_candidate(dial, hosts.numeric[(i + link->refusals) % hosts.n]);
    return 0;
}

static void format_address(const struct node_dial *dial, const struct candidate *candidate,
                           char ret_address[GOSSIP_ENDPOINT_MAX + 1])
{
    struct gossip_endpoint numeric;

    memcpy(numeric.host, candidate->host, sizeof candidate->host);
    gossip_endpoint_format(&numeric, dial->endpoint.port, ret_address);
}

/* A node joins through address links. Taking over their connections saves a handshake with each voter. */
static bool adopt(struct node_channel_actor *channel, struct node_link *link, const char *address)
{
    const struct replica_id anybody = {{0}};
    struct node_link *donor = node_link_table_find(channel, &anybody, address);

    if (donor == NULL || !donor->connection.is_proven)
        return false;
    if (!replica_id_equal(&donor->connection.peer.store, &link->to))
        return false;

    node_channel_unwatch(channel, donor->connection.socket);
    if (node_channel_watch(channel, &link->source, donor->connection.socket) != 0) {
        node_link_disconnect(channel, donor);
        return false;
    }

    link->connection = donor->connection;
    link->gate = donor->gate;
    link->state = donor->state;
    donor->connection.socket = NULL;
    node_link_disconnect(channel, donor);
    channel->unsettled = true; /* The donor dials again if it has messages left. */

    /* A connection that is being greeted again goes on with that. */
    node_link_dial_end(channel, link);
    if (link->state == NODE_LINK_READY)
        node_link_greeting_finish(channel, link);
    return true;
}

static void start_candidate(struct node_channel_actor *channel, struct node_link *link,
                            struct candidate *candidate)
{
    char address[GOSSIP_ENDPOINT_MAX + 1];
    assert(candidate->socket == NULL);

    format_address(link->dial, candidate, address);
    if (adopt(channel, link, address))
        return;

    link->dial->next_ms = node_now_ms() + STAGGER_MS;
    candidate->socket = node_socket_open_link(channel, address, link->gate);
    if (candidate->socket != NULL && node_channel_watch(channel, &link->source, candidate->socket) == 0)
        return;

    node_transport_log(channel, 2, "cannot open a link to %s: %s", address, zmq_strerror(zmq_errno()));
    zsock_destroy(&candidate->socket);
    candidate->is_wrong = true;
}

static struct candidate *next_candidate(struct node_dial *dial)
{
    for (size_t i = 0; i < dial->n; i++)
        if (dial->candidates[i].socket == NULL && !dial->candidates[i].is_wrong)
            return &dial->candidates[i];
    return NULL;
}

static void start_probe(struct node_dial *dial, const struct candidate *candidate)
{
    struct sockaddr_storage address;
    socklen_t n;
    assert(dial->probe_fd < 0);

    if (node_endpoint_address(candidate->host, dial->endpoint.port, &address, &n) != 0)
        return;

    dial->probe_fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (dial->probe_fd >= 0)
        (void)connect(dial->probe_fd, (const struct sockaddr *)&address, n);
}

bool node_link_dial_is_heard(const struct node_link *link)
{
    struct sockaddr_storage address;
    socklen_t n = sizeof address;
    assert(link->state == NODE_LINK_DIALLING);

    return link->dial->probe_fd >= 0 &&
           getpeername(link->dial->probe_fd, (struct sockaddr *)&address, &n) == 0;
}

bool node_link_dial_is_failing(const struct node_link *link)
{
    return link->state == NODE_LINK_DIALLING && link->dial->probe_fd >= 0 && !node_link_dial_is_heard(link);
}

static void greet_winner(struct node_channel_actor *channel, struct node_link *link, struct candidate *winner)
{
    link->connection = (struct node_connection){.socket = winner->socket, .expects_who = true};
    memcpy(link->connection.host, winner->host, sizeof winner->host);
    winner->socket = NULL;

    stop_candidates(channel, link->dial);
    node_link_greeting_begin(link);
}

void node_link_dial_advance(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_dial *dial = link->dial;
    assert(link->state == NODE_LINK_DIALLING);

    const int code = add_resolved(channel, link);
    struct candidate *next = next_candidate(dial);
    if (next != NULL && node_now_ms() >= dial->next_ms)
        start_candidate(channel, link, next);
    if (link->state != NODE_LINK_DIALLING)
        return;

    const bool is_slow = link->trying_ms != 0 && node_now_ms() >= link->trying_ms + SLOW_MS;
    bool has_hope = code == REPLICA_E_AGAIN;
    for (size_t i = 0; i < dial->n; i++) {
        struct candidate *candidate = &dial->candidates[i];
        if (candidate->socket != NULL && zsock_events(candidate->socket) != 0) {
            greet_winner(channel, link, candidate);
            return;
        }
        if (candidate->socket != NULL && is_slow && dial->probe_fd < 0)
            start_probe(dial, candidate);
        has_hope |= !candidate->is_wrong;
    }
    if (has_hope)
        return;

    if (code == REPLICA_E_NOTFOUND)
        node_transport_log(channel, 2, "cannot resolve the host name in %s", link->endpoint);
    node_link_give_up(channel, link);
}

void node_link_dial_reject(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_dial *dial = link->dial;
    assert(link->state == NODE_LINK_GREETING);

    link->good_host[0] = '\0';
    if (dial == NULL) { /* libzmq has reconnected by itself, so there was no race. */
        node_link_disconnect(channel, link);
        return;
    }

    find_candidate(dial, link->connection.host)->is_wrong = true;
    node_socket_close_link(channel, &link->connection.socket);
    link->connection = (struct node_connection){.socket = NULL};
    link->state = NODE_LINK_DIALLING;
}
