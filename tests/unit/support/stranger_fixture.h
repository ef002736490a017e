/* A peer that a test drives frame by frame, for the tests of the transport. */
#ifndef TESTS_UNIT_STRANGER_FIXTURE_H
#define TESTS_UNIT_STRANGER_FIXTURE_H

#include "transport_fixture.h"

#include "backends/transport/transport_internal.h"

/* A libzmq socket of its own context: somebody who speaks the transport's protocol by hand, or not at all. */
struct stranger {
    void *context, *socket;
    uint8_t public[NODE_CURVE_KEY_SIZE], secret[NODE_CURVE_KEY_SIZE];
};

/* gate: NULL for a connection without CURVE. */
static inline void open_stranger(struct stranger *stranger, const uint8_t *gate)
{
    const int none = 0, wait_ms = DEADLINE_MS;
    stranger->context = zmq_ctx_new();
    stranger->socket = zmq_socket(stranger->context, ZMQ_DEALER);
    crypto_box_keypair(stranger->public, stranger->secret);
    zmq_setsockopt(stranger->socket, ZMQ_LINGER, &none, sizeof none);
    zmq_setsockopt(stranger->socket, ZMQ_RCVTIMEO, &wait_ms, sizeof wait_ms);
    if (gate != NULL) {
        zmq_setsockopt(stranger->socket, ZMQ_CURVE_SERVERKEY, gate, NODE_CURVE_KEY_SIZE);
        zmq_setsockopt(stranger->socket, ZMQ_CURVE_PUBLICKEY, stranger->public, NODE_CURVE_KEY_SIZE);
        zmq_setsockopt(stranger->socket, ZMQ_CURVE_SECRETKEY, stranger->secret, NODE_CURVE_KEY_SIZE);
    }
}

static inline void connect_stranger(struct stranger *stranger, const uint8_t *gate, const char *endpoint)
{
    open_stranger(stranger, gate);
    assert_int_equal(zmq_connect(stranger->socket, endpoint), 0);
}

static inline void close_stranger(struct stranger *stranger)
{
    zmq_close(stranger->socket);
    zmq_ctx_term(stranger->context);
}

static inline void gate_of(const struct end *end, uint8_t ret_public[NODE_CURVE_KEY_SIZE])
{
    uint8_t secret[NODE_CURVE_KEY_SIZE];
    node_keyring_gate(end->keyring, ret_public, secret);
}

static inline void say(struct stranger *stranger, const void *header, size_t header_n, const void *body,
                       size_t n)
{
    assert_true(zmq_send(stranger->socket, header, header_n, body != NULL ? ZMQ_SNDMORE : 0) >= 0);
    if (body != NULL)
        assert_true(zmq_send(stranger->socket, body, n, 0) >= 0);
}

/* The kind of the next frame that comes back; the rest of its message is thrown away. */
static inline uint8_t hear(struct stranger *stranger)
{
    uint8_t header[64] = {0}, rest[NODE_HELLO_SIZE_MAX];
    int more = 0;
    size_t size = sizeof more;
    assert_true(zmq_recv(stranger->socket, header, sizeof header, 0) > 0);
    while (zmq_getsockopt(stranger->socket, ZMQ_RCVMORE, &more, &size) == 0 && more)
        assert_true(zmq_recv(stranger->socket, rest, sizeof rest, 0) >= 0);
    return header[0];
}

static inline void say_hello(struct stranger *stranger, const struct node_keyring *keyring,
                             const struct node_hello *hello)
{
    uint8_t header[NODE_FRAME_HELLO_SIZE] = {NODE_FRAME_HELLO};
    struct replica_buffer body;
    replica_buffer_init(&body);
    node_hello_pack(keyring, hello, &body);
    say(stranger, header, sizeof header, body.data, body.size);
    replica_buffer_close(&body);
}

static inline void say_message(struct stranger *stranger, const struct end *to)
{
    uint8_t header[NODE_FRAME_MESSAGE_SIZE] = {NODE_FRAME_MESSAGE};
    memcpy(header + 1, to->self.hello.store.bytes, REPLICA_ID_SIZE);
    say(stranger, header, sizeof header, "\1\0\0\0", 4);
}

#endif
