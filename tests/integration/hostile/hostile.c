/* usage: hostile ATTACK SECONDS KEY STORE VOLUME EPOCH CONTENT LENGTH ID=ENDPOINT...
 *
 * KEY is a key file; STORE a directory of a node that has ended, whose identity is taken, or "-" for a new
 * one; VOLUME, CONTENT and ID are in hexadecimal digits. Its own store id is printed first. */
#include "hostile.h"

#include "backends/store/identity.h"
#include "backends/store/store.h"
#include "transfer/swarm_wire.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FRAME_HEADER 2
#define DEAF_US      10000 /* between looks whether it is over */

static void die(const char *what)
{
    fprintf(stderr, "hostile: %s\n", what);
    exit(2);
}

/* Speaking */

static void send_bytes(struct hostile *hostile, enum node_channel channel, const struct peer *to,
                       const struct replica_buffer *frame)
{
    uint8_t *bytes = malloc(frame->size);
    if (bytes == NULL || frame->failed)
        die("no memory");
    memcpy(bytes, frame->data, frame->size);
    node_transport_send(hostile->transport, channel, &to->store, to->endpoint, bytes, frame->size);
}

static void say(struct hostile *hostile, const struct peer *to, enum gossip_module module, uint8_t type,
                const struct replica_buffer *payload)
{
    uint8_t header[FRAME_HEADER] = {(uint8_t)module, type};
    struct replica_buffer frame;
    replica_buffer_init(&frame);
    replica_buffer_append(&frame, header, sizeof header);
    if (payload->size > 0)
        replica_buffer_append(&frame, payload->data, payload->size);
    send_bytes(hostile, NODE_CHANNEL_CONTROL, to, &frame);
    replica_buffer_close(&frame);
}

void hostile_say(struct hostile *hostile, const struct peer *to, enum gossip_module module, uint8_t type,
                 struct replica_buffer *payload)
{
    say(hostile, to, module, type, payload);
    replica_buffer_close(payload);
}

void hostile_say_to_all(struct hostile *hostile, enum gossip_module module, uint8_t type,
                        struct replica_buffer *payload)
{
    for (size_t i = 0; i < hostile->peers_n; i++)
        say(hostile, &hostile->peers[i], module, type, payload);
    replica_buffer_close(payload);
}

static void pack_head(const struct replica_content_id *content, uint64_t piece,
                      uint8_t ret_head[NODE_PIECE_HEAD_SIZE])
{
    replica_content_id_encode(content, ret_head);
    ret_head[REPLICA_CONTENT_ID_SIZE] = (uint8_t)(piece % 4);
    for (int i = 0; i < 4; i++)
        ret_head[REPLICA_CONTENT_ID_SIZE + 1 + i] = (uint8_t)(piece / 4 >> (24 - 8 * i));
}

void hostile_send_piece(struct hostile *hostile, const struct peer *to,
                        const struct replica_content_id *content, uint64_t piece, const void *bytes, size_t n)
{
    uint8_t header[NODE_PIECE_HEAD_SIZE];
    struct replica_buffer frame;
    pack_head(content, piece, header);
    replica_buffer_init(&frame);
    replica_buffer_append(&frame, header, sizeof header);
    replica_buffer_append(&frame, bytes, n);
    send_bytes(hostile, NODE_CHANNEL_DATA, to, &frame);
    replica_buffer_close(&frame);
}

struct garbage {
    struct node_parcel parcel; /* first */
    size_t n;
};

static int load_garbage(struct node_parcel *parcel, uint8_t *bytes, size_t *ret_n)
{
    *ret_n = ((struct garbage *)parcel)->n;
    randombytes_buf(bytes, *ret_n);
    return 0;
}

static void on_garbage_sent(struct node_parcel *parcel, int code)
{
    (void)code;
    free(parcel);
}

void hostile_post_garbage(struct hostile *hostile, const struct peer *to,
                          const struct replica_content_id *content, uint64_t piece, size_t n)
{
    static const uint8_t zeros[NODE_PIECE_SIZE_MAX];
    struct garbage *garbage = calloc(1, sizeof *garbage);
    if (garbage == NULL)
        die("no memory");
    garbage->parcel.load = load_garbage;
    garbage->parcel.sent = on_garbage_sent;
    garbage->n = n;
    pack_head(content, piece, garbage->parcel.run.head);
    if (node_transport_post(hostile->transport, &to->store, to->endpoint, &garbage->parcel) == 0)
        return;
    free(garbage);
    hostile_send_piece(hostile, to, content, piece, zeros, n);
}

static void pack_claim(const struct gossip_member_record *record, struct replica_buffer *out)
{
    struct replica_buffer about;
    replica_buffer_init(&about);
    replica_pack_array(&about, 9);
    replica_pack_uint(&about, record->generation);
    replica_pack_uint(&about, record->roles);
    replica_pack_cstr(&about, record->name);
    replica_pack_cstr(&about, "");
    replica_pack_cstr(&about, record->endpoint);
    replica_pack_cstr(&about, "");
    replica_pack_cstr(&about, "");
    replica_pack_uint(&about, 0);
    replica_pack_uint(&about, GOSSIP_FEATURES);
    replica_pack_array(out, 6);
    replica_pack_id(out, &record->store);
    replica_pack_bin(out, about.data, about.size);
    replica_pack_uint(out, record->incarnation);
    replica_pack_uint(out, (uint64_t)record->state);
    replica_pack_uint(out, 0);
    replica_pack_array(out, 0);
    replica_buffer_close(&about);
}

void hostile_pack_member(struct hostile *hostile, uint64_t number, const struct gossip_member_record *self,
                         const struct gossip_member_record *about, struct replica_buffer *out)
{
    const struct gossip_member_record me = {.store = hostile->self,
                                            .generation = 1000,
                                            .incarnation = hostile->turns,
                                            .name = "hostile",
                                            .endpoint = node_transport_endpoint(hostile->transport)};
    replica_buffer_init(out);
    replica_pack_array(out, 6);
    pack_claim(self != NULL ? self : &me, out);
    replica_pack_uint(out, number);
    replica_pack_id(out, &hostile->self);
    replica_pack_bool(out, false);
    replica_pack_bin(out, "", 0);
    replica_pack_array(out, about != NULL);
    if (about != NULL)
        pack_claim(about, out);
}

/* Hearing */

static const struct peer *find_peer(const struct hostile *hostile, const struct replica_id *store)
{
    for (size_t i = 0; i < hostile->peers_n; i++)
        if (replica_id_equal(&hostile->peers[i].store, store))
            return &hostile->peers[i];
    return NULL;
}

static void remember(struct hostile *hostile, const uint8_t *bytes, size_t n)
{
    struct heard *heard = &hostile->heard[hostile->heard_n++ % HEARD_MAX];
    free(heard->bytes);
    heard->bytes = malloc(n);
    heard->n = n;
    if (heard->bytes == NULL)
        die("no memory");
    memcpy(heard->bytes, bytes, n);
}

/* It is there, as far as others see. */
static void answer_ping(struct hostile *hostile, const struct peer *to, const uint8_t *payload, size_t n)
{
    struct replica_pack_reader reader;
    struct replica_buffer ack;
    uint64_t number;
    size_t fields;
    replica_pack_reader_init(&reader, payload, n);
    replica_pack_read_array(&reader, 32, &fields);
    replica_pack_skip(&reader); /* who asks */
    if (replica_pack_read_uint(&reader, UINT64_MAX, &number) != 0)
        return;
    hostile_pack_member(hostile, number, NULL, NULL, &ack);
    hostile_say(hostile, to, GOSSIP_MODULE_MEMBER, MEMBER_ACK, &ack);
}

static void on_message(void *context, enum node_channel channel, const struct gossip_principal *from,
                       const uint8_t *bytes, size_t n)
{
    struct hostile *hostile = context;
    const struct peer *peer = find_peer(hostile, &from->store);
    struct replica_pack_reader reader;
    hostile_report_marks(bytes, n);
    if (channel != NODE_CHANNEL_CONTROL || n < FRAME_HEADER || peer == NULL)
        return;
    pthread_mutex_lock(&hostile->lock);
    remember(hostile, bytes, n);
    pthread_mutex_unlock(&hostile->lock);
    replica_pack_reader_init(&reader, bytes + FRAME_HEADER, n - FRAME_HEADER);
    if (bytes[0] == GOSSIP_MODULE_MEMBER && bytes[1] == MEMBER_PING)
        answer_ping(hostile, peer, bytes + FRAME_HEADER, n - FRAME_HEADER);
    if (hostile->answer == NULL)
        return;
    if (bytes[0] != GOSSIP_MODULE_SWARM || bytes[1] != SWARM_BATCH) {
        hostile->answer(hostile, peer, bytes[0], bytes[1], &reader);
        return;
    }
    for (struct swarm_part part; REPLICA_READ(&reader, swarm_wire_part, &part) == 0;)
        hostile->answer(hostile, peer, bytes[0], (uint8_t)part.type,
                        &(struct replica_pack_reader){.data = part.payload, .size = part.size});
}

static int on_piece(void *context, const struct gossip_principal *from,
                    const uint8_t head[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n)
{
    struct hostile *hostile = context;
    (void)from, (void)head;
    hostile_report_marks(bytes, n);
    while (hostile->deaf && !atomic_load(&hostile->ending))
        usleep(DEAF_US);
    return 0;
}

static void on_log(void *context, int level, const char *text)
{
    (void)context;
    if (level > 0)
        fprintf(stderr, "%s\n", text);
}

/* Beginning */

static void take_identity(const char *path, struct node_transport_self *self)
{
    struct node_store_options from = {.path = path};
    struct node_store *store = NULL;
    char *message = NULL;
    if (strcmp(path, "-") == 0) {
        crypto_box_keypair(self->hello.curve_public, self->curve_secret);
    } else {
        if (node_store_open(&from, &store, &message) != 0)
            die(message);
        memcpy(self->hello.curve_public, store->curve_public, NODE_CURVE_KEY_SIZE);
        memcpy(self->curve_secret, store->curve_secret, NODE_CURVE_KEY_SIZE);
        node_store_close(&store);
    }
    self->hello.store = node_identity_of(self->hello.curve_public);
}

/* The keyring is the caller's, and outlives the transport. */
static struct node_keyring *open_transport(struct hostile *hostile, const char *key, const char *store)
{
    struct node_transport_options options = {.listen = "tcp://127.0.0.1:0"};
    struct node_transport_self self = {.curve_secret = {0}};
    struct node_keyring *keyring;
    char *message = NULL, text[33];
    if (node_keyring_load(key, &keyring, &message) != 0)
        die(message);
    options.keyring = keyring;
    self.hello.protocol_min = NODE_PROTOCOL_MIN;
    self.hello.protocol_max = NODE_PROTOCOL_MAX;
    self.hello.generation = 1000;
    options.handler.context = hostile;
    options.handler.on_message = on_message;
    options.handler.on_piece = on_piece;
    options.handler.on_log = on_log;
    take_identity(store, &self);
    hostile->self = self.hello.store;
    pthread_mutex_lock(&hostile->lock);
    if (node_transport_listen(&options, &hostile->transport, &message) != 0 ||
        node_transport_start(hostile->transport, &self, &message) != 0)
        die(message);
    pthread_mutex_unlock(&hostile->lock);
    replica_id_format(&hostile->self, text);
    printf("%s\n", text);
    fflush(stdout);
    return keyring;
}

static void read_id(const char *text, struct replica_id *ret_id)
{
    if (replica_id_parse(text, ret_id) != 0)
        die(text);
}

static void read_peer(struct hostile *hostile, char *text)
{
    struct peer *peer = &hostile->peers[hostile->peers_n++];
    char *at = strchr(text, '=');
    if (at == NULL || hostile->peers_n > PEERS_MAX)
        die(text);
    *at = '\0';
    read_id(text, &peer->store);
    peer->endpoint = at + 1;
}

int main(int argc, char **argv)
{
    static struct hostile hostile = {.lock = PTHREAD_MUTEX_INITIALIZER};
    const struct attack *attack = ATTACKS;
    struct node_keyring *keyring;
    uint64_t end_ms, hello_ms = 0;
    if (argc < 10 || sodium_init() < 0)
        die("usage: hostile ATTACK SECONDS KEY STORE VOLUME EPOCH CONTENT LENGTH ID=ENDPOINT...");
    while (attack->name != NULL && strcmp(attack->name, argv[1]) != 0)
        attack++;
    if (attack->name == NULL)
        die("no such attack");
    read_id(argv[5], &hostile.volume);
    hostile.epoch = strtoull(argv[6], NULL, 10);
    sodium_hex2bin(hostile.content.root, sizeof hostile.content.root, argv[7], strlen(argv[7]), NULL, NULL,
                   NULL);
    hostile.content.length = strtoull(argv[8], NULL, 10);
    for (int i = 9; i < argc; i++)
        read_peer(&hostile, argv[i]);
    hostile.answer = attack->answer;
    hostile.deaf = attack->deaf;
    keyring = open_transport(&hostile, argv[3], argv[4]);
    end_ms = node_now_ms() + strtoull(argv[2], NULL, 10) * 1000;
    for (; node_now_ms() < end_ms; hostile.turns++) {
        if (node_now_ms() >= hello_ms) {
            struct replica_buffer ping;
            hostile_pack_member(&hostile, 1, NULL, NULL, &ping);
            hostile_say_to_all(&hostile, GOSSIP_MODULE_MEMBER, MEMBER_PING, &ping);
            hello_ms = node_now_ms() + 500;
        }
        attack->turn(&hostile);
        usleep(attack->pause_ms * 1000);
    }
    atomic_store(&hostile.ending, true);
    node_transport_destroy(&hostile.transport);
    node_keyring_destroy(&keyring);
    return 0;
}
