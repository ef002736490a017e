#include "backends/transport/bulk.h"
#include "backends/transport/link.h"

#include "backends/credential/credential_internal.h"
#include "platform/process/lock.h"
#include "platform/process/loop.h"
#include "platform/process/port.h"

#include <assert.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>

#define MAPPED_PREFIX        "::ffff:"
#define DESCRIPTORS_PER_LINK 8 /* transport.h, NODE_LINKS_MAX */
/* Of listening on a port and the next. Where any will do, the first or second try finds such a pair. Where
 * one was given, other nodes may have borrowed it and the next, each at another address, and each try makes
 * one of them let go. */
#define PORT_TRIES 64
_Static_assert(PORT_TRIES > 2 * NODE_PORT_BORROWERS_MAX, "all who borrowed the two ports can be asked");

static void pack_hello_locked(struct node_transport *transport)
{
    struct replica_buffer packed;
    assert(node_lock_is_held(&transport->lock));
    replica_buffer_init(&packed);
    node_hello_pack(transport->keyring, &transport->hello, &packed);
    if (packed.failed) {
        replica_buffer_close(&packed);
        return;
    }
    replica_buffer_close(&transport->hello_packed);
    transport->hello_packed = packed;
}

static int channel_init(struct node_transport *transport, enum node_channel which, bool plain)
{
    struct node_channel_actor *channel = &transport->channels[which];
    channel->transport = transport;
    channel->which = which;
    channel->plain = plain;
    channel->message_max = which == NODE_CHANNEL_DATA ? NODE_DATA_MESSAGE_MAX : NODE_CONTROL_MESSAGE_MAX;
    channel->pipe_source.kind = NODE_SOURCE_PIPE;
    channel->wake_source.kind = NODE_SOURCE_WAKE;
    channel->router_source.kind = NODE_SOURCE_ROUTER;
    channel->monitor_source.kind = NODE_SOURCE_MONITOR;
    channel->names_source.kind = NODE_SOURCE_NAMES;
    channel->routes.seed = transport->hash_seed;
    pthread_mutex_init(&channel->lock, NULL);
    channel->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    channel->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    const int code = node_names_init(&channel->names, transport->hash_seed);
    return channel->wake_fd >= 0 && channel->epoll_fd >= 0 ? code : REPLICA_E_NOMEM;
}

static void channel_close(struct node_channel_actor *channel)
{
    zactor_destroy(&channel->actor); /* waits until the actor has closed its sockets */
    assert(!atomic_load(&channel->started));
    node_socket_close_listener(channel); /* of a channel whose actor never ran */
    REPLICA_LIST_EACH (struct node_link, link, &channel->dirty, in_dirty)
        if (!replica_list_is_linked(&link->in_use))
            node_link_free(link);
    REPLICA_LIST_EACH (struct node_link, link, &channel->by_use, in_use)
        node_link_free(link);
    replica_table_close(&channel->links);
    node_routes_close(&channel->routes);
    node_names_close(&channel->names);
    close(channel->wake_fd);
    close(channel->epoll_fd);
    pthread_mutex_destroy(&channel->lock);
}

static int bind_channel(struct node_channel_actor *channel, const struct gossip_endpoint *where,
                        uint32_t port)
{
    char address[GOSSIP_ENDPOINT_MAX + 1];
    int code = node_socket_open_listener(channel, where->host[0] == '[');
    gossip_endpoint_format(where, port, address);
    return code == 0 ? node_socket_bind_listener(channel, address) : code;
}

/* Control on the port given (0: any), data on the next. */
static int bind_pair(struct node_transport *transport, const struct gossip_endpoint *where)
{
    struct node_channel_actor *channels = transport->channels;
    struct gossip_endpoint bound;
    int code = bind_channel(&channels[NODE_CHANNEL_CONTROL], where, where->port);
    if (code == 0)
        code = gossip_endpoint_parse(channels[NODE_CHANNEL_CONTROL].bound, &bound) == 0 ? 0 : REPLICA_E_BUSY;
    if (code == 0)
        code = bind_channel(&channels[NODE_CHANNEL_DATA], where, bound.port + 1);
    if (code != 0) {
        node_socket_close_listener(&channels[NODE_CHANNEL_DATA]);
        node_socket_close_listener(&channels[NODE_CHANNEL_CONTROL]);
    }
    return code;
}

/* Whether it is worth another try, though somebody listened there: it was another node's bulk channel, at a
 * port that nobody had told it to take. */
static bool is_let_go(const struct gossip_endpoint *where)
{
    return node_port_claim((uint16_t)where->port) || node_port_claim((uint16_t)(where->port + 1));
}

static int listen_on(struct node_transport *transport, const char *listen, char **ret_message)
{
    struct gossip_endpoint where;
    int code;
    if (gossip_endpoint_parse(listen, &where) != 0)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "listen: \"%s\" is not tcp://HOST:PORT with a port below 65535", listen);
    code = node_resolve_own(&where);
    if (code == REPLICA_E_NOTFOUND)
        return node_complain(REPLICA_E_INVALID, ret_message, "listen: cannot resolve the host name in \"%s\"",
                             listen);
    if (code == 0)
        code = REPLICA_E_BUSY;
    if (code == REPLICA_E_BUSY && node_keyring_is_loopback(transport->keyring) &&
        !gossip_endpoint_is_loopback(&where))
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "listen: without a cluster key a node listens on 127.0.0.1 only, not on \"%s\"",
                             listen);
    for (unsigned i = 0; code == REPLICA_E_BUSY && i < PORT_TRIES; i++) {
        if (i > 0 && where.port != 0 && !is_let_go(&where))
            break;
        code = bind_pair(transport, &where);
    }
    if (code == REPLICA_E_BUSY)
        return node_complain(
            code, ret_message,
            "listen: \"%s\" or the port after it is in use; a node takes three ports, from P "
            "to P + 2",
            listen);
    if (code == REPLICA_E_INVALID)
        return node_complain(code, ret_message, "listen: \"%s\" is not an address of this machine", listen);
    if (code != 0)
        return node_complain(code, ret_message, "listen: \"%s\": %s", listen, zmq_strerror(zmq_errno()));
    memcpy(transport->endpoint, transport->channels[NODE_CHANNEL_CONTROL].bound, sizeof transport->endpoint);
    return 0;
}

static int start_actors(struct node_transport *transport, char **ret_message)
{
    for (size_t i = 0; i < NODE_CHANNELS; i++) {
        struct node_channel_actor *channel = &transport->channels[i];
        channel->actor = zactor_new(node_channel_run, channel);
        if (channel->actor == NULL || !atomic_load(&channel->started))
            return node_complain(REPLICA_E_IO, ret_message, "transport: cannot start a thread");
    }
    return 0;
}

static size_t links_max(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur / DESCRIPTORS_PER_LINK >= NODE_LINKS_MAX)
        return NODE_LINKS_MAX;
    return limit.rlim_cur / DESCRIPTORS_PER_LINK + 1;
}

static int transport_init(struct node_transport *transport, const struct node_transport_options *options)
{
    int code = 0;
    randombytes_buf(&transport->hash_seed, sizeof transport->hash_seed);
    transport->handler = options->handler;
    transport->keyring = options->keyring;
    transport->revoked = options->revoked;
    transport->upload = options->upload;
    transport->download = options->download;
    atomic_init(&transport->gate, options->gate);
    replica_buffer_init(&transport->hello_packed);
    pthread_mutex_init(&transport->lock, NULL);
    transport->total = node_queue_account_new(NULL);
    transport->links_max = links_max();
    for (size_t i = 0; i < NODE_CHANNELS; i++) {
        int failed =
            channel_init(transport, (enum node_channel)i, i == NODE_CHANNEL_DATA && options->data_plain);
        code = code == 0 ? failed : code;
    }
    return code == 0 && transport->total == NULL ? REPLICA_E_NOMEM : code;
}

int node_transport_listen(const struct node_transport_options *options, struct node_transport **ret_transport,
                          char **ret_message)
{
    struct node_transport *transport;
    int code;
    *ret_message = NULL;
    code = node_zap_acquire(ret_message);
    if (code != 0)
        return code;
    transport = calloc(1, sizeof *transport);
    if (transport == NULL) {
        node_zap_release();
        return REPLICA_E_NOMEM;
    }
    code = transport_init(transport, options);
    if (code == 0)
        code = listen_on(transport, options->listen, ret_message);
    if (code != 0)
        node_transport_destroy(&transport);
    else
        *ret_transport = transport;
    return code;
}

int node_transport_start(struct node_transport *transport, const struct node_transport_self *self,
                         char **ret_message)
{
    int code;
    assert(transport->channels[NODE_CHANNEL_CONTROL].actor == NULL); /* once */
    *ret_message = NULL;
    transport->hello = self->hello;
    transport->mapped_bulk_port = self->hello.bulk_port;
    transport->hello.bulk_port = 0;
    transport->hello.features |= NODE_FEATURE_TWO_WAY;
    transport->hello.features &= ~NODE_FEATURE_DATA_PLAIN;
    if (transport->channels[NODE_CHANNEL_DATA].plain)
        transport->hello.features |= NODE_FEATURE_DATA_PLAIN;
    if (transport->hello.endpoint[0] == '\0')
        memcpy(transport->hello.endpoint, transport->endpoint, sizeof transport->endpoint);
    memcpy(transport->curve_secret, self->curve_secret, sizeof transport->curve_secret);
    if (transport->handler.on_piece != NULL && node_bulk_new(transport, &transport->bulk) != 0)
        return node_complain(REPLICA_E_IO, ret_message, "transport: cannot start a thread");
    pthread_mutex_lock(&transport->lock); /* the bulk channel has a thread already */
    pack_hello_locked(transport);
    code = transport->hello_packed.size == 0 ? REPLICA_E_NOMEM : 0;
    pthread_mutex_unlock(&transport->lock);
    return code != 0 ? code : start_actors(transport, ret_message);
}

void node_transport_destroy(struct node_transport **transport)
{
    struct node_transport *closed = *transport;
    if (closed == NULL)
        return;
    /* The actors end first, since they hand tickets to the bulk channel; their tables last, since it looks
     * into them. */
    for (size_t i = 0; i < NODE_CHANNELS; i++)
        zactor_destroy(&closed->channels[i].actor);
    node_bulk_destroy(&closed->bulk);
    for (size_t i = NODE_CHANNELS; i > 0; i--)
        channel_close(&closed->channels[i - 1]);
    node_sessions_close(&closed->sessions);
    replica_buffer_close(&closed->hello_packed);
    node_queue_account_release(closed->total);
    pthread_mutex_destroy(&closed->lock);
    sodium_memzero(closed->curve_secret, sizeof closed->curve_secret);
    free(closed);
    *transport = NULL;
    node_zap_release();
}

const char *node_transport_endpoint(const struct node_transport *transport)
{
    return transport->endpoint;
}

void node_transport_set_cluster(struct node_transport *transport, const struct replica_id *cluster)
{
    pthread_mutex_lock(&transport->lock);
    transport->hello.cluster = *cluster;
    pack_hello_locked(transport);
    node_sessions_keep_cluster(&transport->sessions, cluster);
    pthread_mutex_unlock(&transport->lock);
    for (size_t i = 0; i < NODE_CHANNELS; i++) {
        struct node_channel_actor *channel = &transport->channels[i];
        if (channel->plain)
            continue; /* nobody says hello there, and nobody would answer */
        pthread_mutex_lock(&channel->lock);
        channel->greet_all = true;
        node_channel_wake_locked(channel);
        pthread_mutex_unlock(&channel->lock);
    }
}

void node_transport_drop_revoked(struct node_transport *transport)
{
    for (bool is_found = transport != NULL; is_found;) {
        uint8_t key[NODE_CURVE_KEY_SIZE];
        pthread_mutex_lock(&transport->lock);
        is_found = node_sessions_take_revoked(&transport->sessions, transport->revoked, key);
        pthread_mutex_unlock(&transport->lock);
        if (is_found && transport->bulk != NULL)
            node_bulk_peer_disconnect(transport->bulk, key);
    }
}

void node_transport_refuse_outdated(struct node_transport *transport, const struct replica_id *store,
                                    uint64_t generation)
{
    if (transport == NULL)
        return;
    pthread_mutex_lock(&transport->lock);
    node_sessions_refuse(&transport->sessions, store, generation, node_now_ms() + NODE_OUTDATED_MS);
    pthread_mutex_unlock(&transport->lock);
}

void node_transport_expire(struct node_transport *transport, uint64_t now_ms, node_transport_keep_fn *keep,
                           const void *context)
{
    if (transport == NULL)
        return;
    pthread_mutex_lock(&transport->lock);
    node_sessions_expire(&transport->sessions, now_ms, keep, context);
    pthread_mutex_unlock(&transport->lock);
    if (transport->bulk != NULL)
        node_bulk_peer_expire(transport->bulk, now_ms);
}

void node_transport_find_peer(struct node_transport *transport, const struct replica_id *store,
                              const char *endpoint, struct node_transport_peer *ret_peer)
{
    struct node_channel_actor *control;
    const struct node_link *link;
    bool has_session;
    if (transport == NULL)
        return;
    pthread_mutex_lock(&transport->lock);
    has_session = node_sessions_find_store(&transport->sessions, store, ret_peer);
    pthread_mutex_unlock(&transport->lock);
    if (has_session)
        return;
    control = &transport->channels[NODE_CHANNEL_CONTROL];
    pthread_mutex_lock(&control->lock);
    link = node_link_table_find_locked(control, store, endpoint);
    if (link != NULL && replica_id_equal(&link->proved_store, store))
        *ret_peer = link->proved;
    pthread_mutex_unlock(&control->lock);
}

void node_transport_set_bulk_port(struct node_transport *transport, uint16_t port)
{
    pthread_mutex_lock(&transport->lock);
    transport->hello.bulk_port = port;
    if (port != 0 && transport->mapped_bulk_port != 0)
        transport->hello.bulk_port = transport->mapped_bulk_port;
    pack_hello_locked(transport);
    node_sessions_outdate(&transport->sessions);
    pthread_mutex_unlock(&transport->lock);
}

void node_transport_report_contact(struct node_channel_actor *channel, enum node_contact_kind kind,
                                   const struct replica_id *store, const char *endpoint, const char *host)
{
    const struct node_transport_handler *handler = &channel->transport->handler;
    char address[GOSSIP_ENDPOINT_MAX + 1];
    struct gossip_endpoint numeric;
    assert(node_channel_is_here(channel));

    if (handler->on_contact == NULL || channel->which != NODE_CHANNEL_CONTROL)
        return;
    if (channel->stopping || replica_id_is_zero(store))
        return;

    snprintf(numeric.host, sizeof numeric.host, "%s", host);
    gossip_endpoint_name(&numeric, address);

    /* A listener on [::] sees IPv4 peers in this form. */
    const bool is_mapped = strncmp(address, MAPPED_PREFIX, strlen(MAPPED_PREFIX)) == 0;
    const struct node_contact contact = {
        .kind = kind,
        .store = *store,
        .endpoint = endpoint,
        .address = is_mapped ? address + strlen(MAPPED_PREFIX) : address,
        .is_connected = node_link_table_is_connected(channel, store),
    };
    handler->on_contact(handler->context, &contact);
}

uint16_t node_transport_usual_bulk_port(const char *endpoint)
{
    struct gossip_endpoint parsed;
    return gossip_endpoint_parse(endpoint, &parsed) == 0 ? node_endpoint_bulk_port(&parsed) : 0;
}

static int queue(struct node_channel_actor *channel, const struct replica_id *to, const char *endpoint,
                 void *bytes, size_t n, enum node_link_dialling dialling)
{
    struct node_outgoing *outgoing = calloc(1, sizeof *outgoing);
    int code = outgoing == NULL ? REPLICA_E_NOMEM : REPLICA_E_INVALID;

    if (outgoing != NULL && n > 0 && n <= channel->message_max) {
        outgoing->kind = NODE_FRAME_MESSAGE;
        outgoing->bytes = bytes;
        outgoing->n = n;
        code = node_link_table_push(channel, to, endpoint, outgoing, dialling);
    }
    if (code == 0)
        return 0;

    free(outgoing);
    free(bytes);
    node_transport_count_dropped(channel->transport);
    return code;
}

int node_transport_send(struct node_transport *transport, enum node_channel channel,
                        const struct replica_id *to, const char *endpoint, void *bytes, size_t n)
{
    if (transport == NULL) {
        free(bytes);
        return REPLICA_E_INVALID;
    }
    return queue(&transport->channels[channel], to, endpoint, bytes, n, NODE_LINK_MAY_DIAL);
}

int node_transport_send_connected(struct node_transport *transport, const struct replica_id *to,
                                  const char *endpoint, void *bytes, size_t n)
{
    assert(!replica_id_is_zero(to));

    if (transport == NULL) {
        free(bytes);
        return REPLICA_E_INVALID;
    }
    return queue(&transport->channels[NODE_CHANNEL_CONTROL], to, endpoint, bytes, n, NODE_LINK_MUST_NOT_DIAL);
}

size_t node_transport_queued(struct node_transport *transport, const struct replica_id *to,
                             const char *endpoint, size_t *ret_total)
{
    *ret_total = 0;
    if (transport == NULL)
        return 0;

    *ret_total = atomic_load(&transport->total->bytes);
    return node_link_table_queued(&transport->channels[NODE_CHANNEL_DATA], to, endpoint);
}

void node_transport_stats(struct node_transport *transport, struct node_transport_stats *ret_stats)
{
    *ret_stats = (struct node_transport_stats){0};
    if (transport == NULL)
        return;
    ret_stats->sent_bytes = atomic_load(&transport->sent_bytes);
    ret_stats->received_bytes = atomic_load(&transport->received_bytes);
    ret_stats->dropped = atomic_load(&transport->dropped);
    ret_stats->refused = atomic_load(&transport->refused);
    ret_stats->bulk_sent_bytes = atomic_load(&transport->bulk_sent_bytes);
    ret_stats->bulk_received_bytes = atomic_load(&transport->bulk_received_bytes);
    ret_stats->links = atomic_load(&transport->links);
}
