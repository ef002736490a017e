/* libzmq's sockets, and the options that they need. */
#include "backends/transport/transport_internal.h"

#include "backends/credential/credential_internal.h"
#include "platform/process/descriptors.h"
#include "platform/process/loop.h"
#include "platform/process/tcp.h"

#include <assert.h>
#include <errno.h>
#include <linux/filter.h>
#include <sys/socket.h>

/* silent connections end; in 5 s, of 1,000 at once few got in on a busy machine */
#define HANDSHAKE_MS      20000
#define CONNECT_MS        5000  /* an address that swallows packets */
#define RECONNECT_MS      100   /* doubled … */
#define RECONNECT_MAX_MS  5000  /* … up to this */
#define RETRANSMIT_MS     30000 /* unacknowledged bytes for that long: the peer is gone */
#define FRAME_OVERHEAD    256   /* CURVE's own bytes on top of a message */
#define CONTROL_QUEUE     256   /* messages inside libzmq per connection; our own queue holds the rest */
#define DATA_QUEUE        8     /* of a MiB each: enough to keep a connection busy */
#define CLOSE_DEADLINE_MS 300   /* for the port to be free again */

/* A connection that an address change has broken must be replaced well within the lease of a file lock. The
 * peer's kernel acknowledges bytes even if its node is busy, so this is shorter than a heartbeat's wait. */
#define CONTROL_RETRANSMIT_MS 5000

/* ZMTP heartbeats are unsafe in libzmq 4.3.4 and 4.3.5 (its issue 4364). If a connection is reset while its
 * receive queue is full, libzmq marks it as failed, and aborts the process when it next writes to it. Two
 * things still write: the heartbeat timer, and the reply to a ZMTP PING that was read but not yet decoded.
 *
 * So links enable no ZMTP heartbeats and send their own (link.c). Nodes of earlier releases do send them, on
 * control, so the receive queue of the control listener must not fill up when a frozen process resumes and
 * reads its backlog. A socket buffer of 6 MiB, Linux's default maximum, holds fewer than 65,536 messages, and
 * the limit is twice that because libzmq credits consumed messages in steps of half the limit. The queue is
 * normally short: the actor only moves messages to the node's inbox, which is bounded in bytes. */
#define CONTROL_RECEIVE_QUEUE (2 * 65536)

#define MONITOR_EVENTS                                                                                       \
    (ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL |                            \
     ZMQ_EVENT_HANDSHAKE_FAILED_AUTH | ZMQ_EVENT_LISTENING | ZMQ_EVENT_CLOSED | ZMQ_EVENT_ACCEPTED |         \
     ZMQ_EVENT_DISCONNECTED)

struct option {
    int name, value;
};

static int set_options(void *socket, const struct option *options, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (zmq_setsockopt(socket, options[i].name, &options[i].value, sizeof options[i].value) != 0)
            return REPLICA_E_IO;
    return 0;
}

static int set_bytes(void *socket, int name, const void *data, size_t n)
{
    return zmq_setsockopt(socket, name, data, n) == 0 ? 0 : REPLICA_E_IO;
}

static int set_common(const struct node_channel_actor *channel, void *socket)
{
    bool data = channel->which == NODE_CHANNEL_DATA;
    /* Each channel has its own threads, so that the encryption of a chunk delays no probe. */
    uint64_t affinity = data ? NODE_IO_DATA_MASK : NODE_IO_CONTROL_MASK;
    /* Without this limit, a peer would decide how much memory this node takes. */
    int64_t size = (int64_t)(channel->message_max + FRAME_OVERHEAD);
    /* Messages inside libzmq can be neither counted nor cancelled, so its queues are short. */
    int queue = data ? DATA_QUEUE : CONTROL_QUEUE;
    const struct option options[] = {
        {ZMQ_LINGER, 0}, /* Closing does not wait for unsent messages. */
        {ZMQ_SNDHWM, queue},
        {ZMQ_RCVHWM, queue},
        {ZMQ_HANDSHAKE_IVL, HANDSHAKE_MS},
        {ZMQ_TCP_KEEPALIVE, 1}, /* Peers can vanish silently, and firewalls forget idle connections. */
        {ZMQ_TCP_KEEPALIVE_IDLE, NODE_TCP_IDLE_S},
        {ZMQ_TCP_KEEPALIVE_INTVL, NODE_TCP_INTERVAL_S},
        {ZMQ_TCP_KEEPALIVE_CNT, NODE_TCP_PROBES},
        {ZMQ_TCP_MAXRT, data ? RETRANSMIT_MS : CONTROL_RETRANSMIT_MS},
    };
    if (set_bytes(socket, ZMQ_AFFINITY, &affinity, sizeof affinity) != 0 ||
        set_bytes(socket, ZMQ_MAXMSGSIZE, &size, sizeof size) != 0)
        return REPLICA_E_IO;
    return set_options(socket, options, sizeof options / sizeof options[0]);
}

static int set_gate(const struct node_channel_actor *channel, void *socket)
{
    uint8_t public[NODE_CURVE_KEY_SIZE], secret[NODE_CURVE_KEY_SIZE];
    const int server = 1;
    int code;
    if (channel->plain)
        return 0;
    node_keyring_gate(channel->transport->keyring, public, secret);
    code = set_bytes(socket, ZMQ_CURVE_SERVER, &server, sizeof server);
    if (code == 0)
        code = set_bytes(socket, ZMQ_CURVE_SECRETKEY, secret, sizeof secret);
    if (code == 0)
        code = set_bytes(socket, ZMQ_ZAP_DOMAIN, NODE_ZAP_DOMAIN, strlen(NODE_ZAP_DOMAIN));
    sodium_memzero(secret, sizeof secret);
    return code;
}

/* The monitor reports failed handshakes, so that connections with a wrong key are logged.
 * The pipe of events is unlimited: libzmq's thread would block on a full one. The actor reads it at once. */
static int open_monitor(struct node_channel_actor *channel)
{
    const struct option unlimited[] = {{ZMQ_LINGER, 0}, {ZMQ_RCVHWM, 0}};
    static _Atomic unsigned monitors; /* a name is let go of some time after its socket was closed */
    char address[64];
    snprintf(address, sizeof address, "inproc://remora-monitor-%u", atomic_fetch_add(&monitors, 1));
    if (zmq_socket_monitor(zsock_resolve(channel->router), address, MONITOR_EVENTS) != 0)
        return REPLICA_E_IO;
    channel->monitor = zsock_new(ZMQ_PAIR);
    if (channel->monitor == NULL || set_options(zsock_resolve(channel->monitor), unlimited, 2) != 0)
        return REPLICA_E_NOMEM;
    return zmq_connect(zsock_resolve(channel->monitor), address) == 0 ? 0 : REPLICA_E_IO;
}

int node_socket_open_listener(struct node_channel_actor *channel, bool ipv6)
{
    const struct option options[] = {
        {ZMQ_BACKLOG, node_descriptors_backlog()}, /* A thousand nodes may start together. */
        {ZMQ_ROUTER_MANDATORY, 1}, /* Otherwise replies to a closed connection vanish silently. */
        {ZMQ_IPV6, ipv6},          /* A listener for IPv4 must not serve both families. */
        {ZMQ_RCVHWM, channel->which == NODE_CHANNEL_DATA ? DATA_QUEUE : CONTROL_RECEIVE_QUEUE},
    };
    void *socket;
    int code;
    assert(channel->router == NULL && channel->monitor == NULL);
    channel->router = zsock_new(ZMQ_ROUTER);
    if (channel->router == NULL)
        return REPLICA_E_NOMEM;
    socket = zsock_resolve(channel->router);
    code = set_common(channel, socket);
    if (code == 0)
        code = set_options(socket, options, sizeof options / sizeof options[0]);
    if (code == 0)
        code = set_gate(channel, socket);
    if (code == 0)
        code = open_monitor(channel);
    return code;
}

int node_socket_bind_listener(struct node_channel_actor *channel, const char *endpoint)
{
    void *socket = zsock_resolve(channel->router);
    size_t n = sizeof channel->bound;
    assert(channel->bound[0] == '\0');
    if (zmq_bind(socket, endpoint) != 0) {
        switch (zmq_errno()) {
        case EADDRINUSE:
            return REPLICA_E_BUSY;
        case EADDRNOTAVAIL:
        case ENODEV:
        case EINVAL:
            return REPLICA_E_INVALID;
        default:
            return REPLICA_E_IO;
        }
    }
    if (zmq_getsockopt(socket, ZMQ_LAST_ENDPOINT, channel->bound, &n) != 0)
        return REPLICA_E_IO;
    return 0;
}

/* Unbinding is done by one of libzmq's threads, some time later. Whoever starts anew on the same port must
 * find it free. */
static void wait_until_unbound(struct node_channel_actor *channel)
{
    uint64_t deadline = node_now_ms() + CLOSE_DEADLINE_MS, now;
    void *monitor = zsock_resolve(channel->monitor);
    zmq_pollitem_t item = {monitor, 0, ZMQ_POLLIN, 0};
    while ((now = node_now_ms()) < deadline) {
        zmq_msg_t parts[2];
        uint16_t event = 0;
        size_t n = 0;
        if (zmq_poll(&item, 1, (long)(deadline - now)) <= 0 ||
            node_socket_receive_frames(monitor, parts, 2, &n) != 0)
            continue;
        if (zmq_msg_size(&parts[0]) >= sizeof event)
            memcpy(&event, zmq_msg_data(&parts[0]), sizeof event);
        node_socket_close_frames(parts, 2);
        if (event == ZMQ_EVENT_CLOSED)
            return;
    }
}

void node_socket_close_listener(struct node_channel_actor *channel)
{
    if (channel->router != NULL && channel->monitor != NULL && channel->bound[0] != '\0' &&
        zmq_unbind(zsock_resolve(channel->router), channel->bound) == 0)
        wait_until_unbound(channel);
    if (channel->router != NULL)
        zmq_socket_monitor(zsock_resolve(channel->router), NULL, 0);
    zsock_destroy(&channel->monitor);
    zsock_destroy(&channel->router);
    channel->bound[0] = '\0';
}

/* libzmq accepts every connection, and unbinding would end all that there are. So the kernel is told to throw
 * away the packets that would begin a new one: whoever wants in sends them again by itself. */
void node_socket_shut_listener(struct node_channel_actor *channel, bool shut)
{
    struct sock_filter nothing = {.code = BPF_RET | BPF_K, .k = 0};
    const struct sock_fprog filter = {.len = 1, .filter = &nothing};
    int unused = 0;
    assert(node_channel_is_here(channel));
    if (setsockopt(channel->listen_fd, SOL_SOCKET, shut ? SO_ATTACH_FILTER : SO_DETACH_FILTER,
                   shut ? (const void *)&filter : &unused, shut ? sizeof filter : sizeof unused) != 0)
        return;
    channel->shut = shut;
    if (shut)
        node_transport_log(channel, 2,
                           "too many connections: new ones are refused at %s until some are closed",
                           channel->bound);
}

static int set_link_keys(const struct node_channel_actor *channel, void *socket, size_t gate)
{
    const struct node_transport *transport = channel->transport;
    uint8_t server[NODE_CURVE_KEY_SIZE];
    const int probe = 1;
    int code;
    if (channel->plain)
        return 0;
    node_keyring_gate_at(transport->keyring, gate, server);
    code = set_bytes(socket, ZMQ_CURVE_SERVERKEY, server, sizeof server);
    if (code == 0)
        code = set_bytes(socket, ZMQ_CURVE_PUBLICKEY, transport->hello.curve_public, NODE_CURVE_KEY_SIZE);
    if (code == 0)
        code = set_bytes(socket, ZMQ_CURVE_SECRETKEY, transport->curve_secret, NODE_CURVE_KEY_SIZE);
    if (code == 0) /* the listener learns of every new connection, and asks who it is */
        code = set_bytes(socket, ZMQ_PROBE_ROUTER, &probe, sizeof probe);
    return code;
}

zsock_t *node_socket_open_link(const struct node_channel_actor *channel, const char *endpoint, size_t gate)
{
    const struct option options[] = {
        {ZMQ_IMMEDIATE, 1}, /* nothing is queued for a connection that does not exist */
        {ZMQ_CONNECT_TIMEOUT, CONNECT_MS},
        {ZMQ_RECONNECT_IVL, RECONNECT_MS},
        {ZMQ_RECONNECT_IVL_MAX, RECONNECT_MAX_MS},
        {ZMQ_IPV6, strchr(endpoint, '[') != NULL},
    };
    zsock_t *zsock = zsock_new(ZMQ_DEALER);
    void *socket;
    assert(node_channel_is_here(channel)); /* a socket is made, used and closed by one thread */
    if (zsock == NULL)
        return NULL;
    socket = zsock_resolve(zsock);
    if (set_common(channel, socket) != 0 ||
        set_options(socket, options, sizeof options / sizeof options[0]) != 0 ||
        set_link_keys(channel, socket, gate) != 0 || zmq_connect(socket, endpoint) != 0)
        zsock_destroy(&zsock);
    return zsock;
}

void node_socket_close_link(struct node_channel_actor *channel, zsock_t **socket)
{
    if (*socket == NULL)
        return;

    node_channel_unwatch(channel, *socket);
    zsock_destroy(socket);
}

int node_socket_receive_frames(void *socket, zmq_msg_t *ret_parts, size_t max, size_t *ret_n)
{
    zmq_msg_t extra;
    size_t n = 0;
    bool more = true;
    for (size_t i = 0; i < max; i++)
        zmq_msg_init(&ret_parts[i]);
    for (; more && n < max; n++) {
        if (zmq_msg_recv(&ret_parts[n], socket, ZMQ_DONTWAIT) < 0)
            break;
        more = zmq_msg_more(&ret_parts[n]);
    }
    if (n == 0) {
        node_socket_close_frames(ret_parts, max);
        return REPLICA_E_AGAIN;
    }
    while (more && n >= max) {
        zmq_msg_init(&extra);
        more = zmq_msg_recv(&extra, socket, ZMQ_DONTWAIT) >= 0 && zmq_msg_more(&extra);
        zmq_msg_close(&extra);
        n = max + 1;
    }
    *ret_n = n;
    return 0;
}

void node_socket_close_frames(zmq_msg_t *parts, size_t max)
{
    for (size_t i = 0; i < max; i++)
        zmq_msg_close(&parts[i]);
}
