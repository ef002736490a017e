/* peers KEY-FILE tcp://HOST:PORT N: that many nodes, each with a key of its own and a valid credential, that
 * connect to a real one all at once. Prints "answered N in MS ms" when all have been answered, or how many
 * were within the deadline; then holds the connections until its standard input ends. */
#include "backends/transport/transport_internal.h"

#include "backends/store/identity.h"
#include "platform/process/loop.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DEADLINE_MS 60000
#define PEERS_MAX   16384

struct peer {
    void *socket;
    bool answered;
};

static void *connect_peer(void *context, const struct node_keyring *keyring, const char *endpoint)
{
    uint8_t gate[NODE_CURVE_KEY_SIZE], secret[NODE_CURVE_KEY_SIZE],
        header[NODE_FRAME_HELLO_SIZE] = {NODE_FRAME_HELLO};
    const int none = 0;
    struct node_hello hello = {
        .generation = 1, .protocol_min = NODE_PROTOCOL_MIN, .protocol_max = NODE_PROTOCOL_MAX};
    struct replica_buffer body;
    void *socket = zmq_socket(context, ZMQ_DEALER);
    if (socket == NULL)
        return NULL;
    node_keyring_gate_at(keyring, 0, gate);
    crypto_box_keypair(hello.curve_public, secret);
    hello.store = node_identity_of(hello.curve_public);
    strcpy(hello.endpoint, "tcp://127.0.0.1:9");
    zmq_setsockopt(socket, ZMQ_LINGER, &none, sizeof none);
    zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, gate, sizeof gate);
    zmq_setsockopt(socket, ZMQ_CURVE_PUBLICKEY, hello.curve_public, NODE_CURVE_KEY_SIZE);
    zmq_setsockopt(socket, ZMQ_CURVE_SECRETKEY, secret, sizeof secret);
    if (zmq_connect(socket, endpoint) != 0)
        return NULL;
    replica_buffer_init(&body);
    node_hello_pack(keyring, &hello, &body);
    zmq_send(socket, header, sizeof header, ZMQ_SNDMORE);
    zmq_send(socket, body.data, body.size, 0);
    replica_buffer_close(&body);
    return socket;
}

/* Returns whether the node has answered this peer's hello. */
static bool hear(struct peer *peer)
{
    uint8_t frame[NODE_HELLO_SIZE_MAX];
    while (!peer->answered && zmq_recv(peer->socket, frame, sizeof frame, ZMQ_DONTWAIT) > 0)
        peer->answered = frame[0] == NODE_FRAME_ANSWER;
    return peer->answered;
}

static size_t wait_for_answers(struct peer *peers, size_t n, uint64_t deadline_ms)
{
    size_t answered = 0;
    while (answered < n && node_now_ms() < deadline_ms) {
        answered = 0;
        for (size_t i = 0; i < n; i++)
            answered += hear(&peers[i]);
        usleep(1000);
    }
    return answered;
}

int main(int argc, char **argv)
{
    struct node_keyring *keyring;
    char *message = NULL, byte;
    size_t n = argc == 4 ? strtoul(argv[3], NULL, 10) : 0, answered;
    struct peer *peers = calloc(PEERS_MAX, sizeof *peers);
    void *context = zmq_ctx_new();
    uint64_t began_ms;
    if (n == 0 || n > PEERS_MAX || sodium_init() < 0 || node_keyring_load(argv[1], &keyring, &message) != 0) {
        fprintf(stderr, "peers: %s\n", message != NULL ? message : "usage: peers KEY-FILE tcp://HOST:PORT N");
        return 2;
    }
    zmq_ctx_set(context, ZMQ_MAX_SOCKETS, (int)n + 16);
    began_ms = node_now_ms();
    for (size_t i = 0; i < n; i++)
        if ((peers[i].socket = connect_peer(context, keyring, argv[2])) == NULL) {
            fprintf(stderr, "peers: cannot open connection %zu: %s\n", i, zmq_strerror(zmq_errno()));
            return 1;
        }
    answered = wait_for_answers(peers, n, began_ms + DEADLINE_MS);
    printf("answered %zu in %llu ms\n", answered, (unsigned long long)(node_now_ms() - began_ms));
    fflush(stdout);
    while (read(STDIN_FILENO, &byte, 1) > 0)
        ;
    for (size_t i = 0; i < n; i++)
        zmq_close(peers[i].socket);
    zmq_ctx_term(context);
    node_keyring_destroy(&keyring);
    free(peers);
    return answered == n ? 0 : 1;
}
