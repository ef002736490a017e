/* Control messages. A frame is module u8, type u8, payload; docs/internals/protocol.md. */
#include "daemon/shell/node_internal.h"

#include "backends/transport/padding.h"
#include "daemon/shell/node_disk_wait.h"
#include "gossip/lock.h"
#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Of messages that wait for a step, and of those of one sender; more is dropped, and peers ask again. */
#define INBOX_BYTES_MAX   ((size_t)64 << 20)
#define SENDER_BYTES_MAX  ((size_t)16 << 20)
#define MESSAGES_PER_TURN 64 /* steps before requests and timers get their turn */
#define FRAME_HEADER_SIZE 2
#define TELL_AGAIN_MS     60000

/* The transport's reports about a store share the inbox with its messages, and so keep their order. No frame
 * with this module gets in. */
#define MODULE_CONTACT UINT8_MAX
struct queued_contact {
    bool is_connected;
    char endpoint[GOSSIP_ENDPOINT_MAX + 1], address[GOSSIP_ENDPOINT_MAX + 1];
};

static void run_inbox(void *context);

/* The inbox */

static void add_sender(struct node_inbox *inbox, struct node_message *first)
{
    first->next_sender = NULL;
    *inbox->last = first;
    inbox->last = &first->next_sender;
}

static struct node_message *find_sender(const struct node_inbox *inbox, const struct replica_id *store)
{
    struct node_message *first = inbox->first;
    while (first != NULL && !replica_id_equal(&first->from.store, store))
        first = first->next_sender;
    return first;
}

/* NULL, or why not. */
static const char *add_message(struct node_inbox *inbox, struct node_message *message)
{
    struct node_message *first = find_sender(inbox, &message->from.store);
    size_t size = sizeof *message + message->size;
    if (first != NULL && first->bytes + size > SENDER_BYTES_MAX)
        return "this peer sends messages faster than the node can process them";
    if (inbox->bytes + size > INBOX_BYTES_MAX)
        return "the peers together send messages faster than the node can process them";
    inbox->bytes += size;
    if (first == NULL) {
        message->last = message;
        message->bytes = size;
        add_sender(inbox, message);
    } else {
        first->last->next = message;
        first->last = message;
        first->bytes += size;
    }
    return NULL;
}

/* Mutex held. Counts a dropped message; returns how many to log now, or 0 if the log had a line less than a
 * minute ago. */
static uint64_t count_dropped(struct node_inbox *inbox)
{
    uint64_t now_ms = node_now_ms(), dropped = ++inbox->dropped;
    if (inbox->told_ms != 0 && now_ms < inbox->told_ms + TELL_AGAIN_MS)
        return 0;
    inbox->told_ms = now_ms;
    inbox->dropped = 0;
    return dropped;
}

/* Takes the first message of the first sender, whose other messages then wait behind those of all other
 * senders. */
static struct node_message *pop(struct node_inbox *inbox)
{
    struct node_message *message, *rest;
    pthread_mutex_lock(&inbox->mutex);
    message = inbox->first;
    if (message != NULL) {
        size_t size = sizeof *message + message->size;
        assert(message->bytes >= size && inbox->bytes >= message->bytes);
        inbox->bytes -= size;
        inbox->first = message->next_sender;
        if (inbox->first == NULL)
            inbox->last = &inbox->first;
        rest = message->next;
        if (rest != NULL) {
            rest->last = message->last;
            rest->bytes = message->bytes - size;
            add_sender(inbox, rest);
        }
    }
    inbox->posted = message != NULL;
    pthread_mutex_unlock(&inbox->mutex);
    return message;
}

void node_wire_init(struct node *node)
{
    pthread_mutex_init(&node->inbox.mutex, NULL);
    node->inbox.last = &node->inbox.first;
    node->inbox.post = (struct node_post){.call = run_inbox, .context = node};
}

void node_wire_close(struct node *node)
{
    struct node_message *gone;
    while ((gone = pop(&node->inbox)) != NULL)
        free(gone);
    assert(node->inbox.bytes == 0);
    pthread_mutex_destroy(&node->inbox.mutex);
}

/* In. Any thread. */
static void push(struct node *node, const struct gossip_principal *from, uint8_t module, uint8_t type,
                 const uint8_t *payload, size_t n)
{
    struct node_inbox *inbox = &node->inbox;
    struct node_message *message = malloc(sizeof *message + n);
    const char *reason;
    uint64_t dropped = 0;
    bool post = false;
    if (message == NULL)
        return; /* peers repeat what the network loses */
    memset(message, 0, sizeof *message);
    message->from = *from;
    message->module = module;
    message->type = type;
    message->size = n;
    if (n > 0)
        memcpy(message->payload, payload, n);
    pthread_mutex_lock(&inbox->mutex);
    reason = add_message(inbox, message);
    if (reason == NULL) {
        post = !inbox->posted;
        inbox->posted = true;
    } else {
        dropped = count_dropped(inbox);
        free(message);
    }
    pthread_mutex_unlock(&inbox->mutex);
    if (post)
        node_loop_post(node->loop, &inbox->post);
    if (dropped > 0) {
        char store[33];
        replica_id_format(&from->store, store);
        node_log(NODE_LOG_WARNING, "messages_dropped", "store=%s times=%llu text=\"%s\"", store,
                 (unsigned long long)dropped, reason);
    }
}

void node_wire_on_message(void *context, enum node_channel channel, const struct gossip_principal *from,
                          const uint8_t *bytes, size_t n)
{
    struct node *node = context;
    if (channel == NODE_CHANNEL_DATA)
        node_arrivals_on_frame(node, from, bytes, n);
    else if (n >= FRAME_HEADER_SIZE && n <= FRAME_HEADER_SIZE + GOSSIP_MESSAGE_SIZE_MAX &&
             (gossip_rpc_is_peer_module(bytes[0]) || node_service_of_module(node, bytes[0]) != NULL))
        push(node, from, bytes[0], bytes[1], bytes + FRAME_HEADER_SIZE, n - FRAME_HEADER_SIZE);
    else
        node_log(NODE_LOG_DEBUG, "malformed", "size=%zu text=\"the message belongs to no known module\"", n);
}

static void push_contact(struct node *node, const struct replica_id *store, enum gossip_contact_kind kind,
                         const struct queued_contact *queued)
{
    assert(!replica_id_is_zero(store));
    push(node, &(struct gossip_principal){.store = *store}, MODULE_CONTACT, (uint8_t)kind,
         (const uint8_t *)queued, sizeof *queued);
}

void node_wire_on_contact(void *context, const struct node_contact *contact)
{
    static const enum gossip_contact_kind KINDS[] = {[NODE_CONTACT_DIALLED] = GOSSIP_CONTACT_DIALLED,
                                                     [NODE_CONTACT_DIAL_FAILED] = GOSSIP_CONTACT_DIAL_FAILED,
                                                     [NODE_CONTACT_ACCEPTED] = GOSSIP_CONTACT_ACCEPTED,
                                                     [NODE_CONTACT_CLOSED] = GOSSIP_CONTACT_CLOSED};
    struct queued_contact queued = {.is_connected = contact->is_connected};

    snprintf(queued.endpoint, sizeof queued.endpoint, "%s", contact->endpoint);
    snprintf(queued.address, sizeof queued.address, "%s", contact->address);
    push_contact(context, &contact->store, KINDS[contact->kind], &queued);
}

static void step_contact(struct node *node, const struct node_message *message)
{
    struct queued_contact queued;
    assert(message->size == sizeof queued);

    memcpy(&queued, message->payload, sizeof queued);
    const struct gossip_contact contact = {.kind = (enum gossip_contact_kind)message->type,
                                           .store = message->from.store,
                                           .endpoint = queued.endpoint,
                                           .address = queued.address,
                                           .is_connected = queued.is_connected};
    node_step(node, &(struct gossip_peer_event){.kind = GOSSIP_PEER_EVENT_CONTACT, .contact = &contact});
}

static void step_message(struct node *node, const struct node_message *message)
{
    struct gossip_peer_event event = {
        .kind = GOSSIP_PEER_EVENT_MESSAGE,
        .module = (enum gossip_module)message->module,
        .message = {.from = &message->from,
                    .type = message->type,
                    .payload = message->payload,
                    .size = message->size},
    };
    if (message->module >= GOSSIP_MODULE_N && !node->has_started) /* Peers ask again. */
        return;
    if (message->module == GOSSIP_MODULE_QUORUM || message->module == GOSSIP_MODULE_LEASE)
        node_disk_wait_note_request(node, &message->from.store);

    if (gossip_rpc_is_peer_module(message->module)) {
        node_step(node, &event);
        return;
    }

    /* The loop runs once more after a stop has destroyed some services, and may still find their messages. */
    const struct node_registration *service = node_service_of_module(node, message->module);
    void *self = node_service_self(service);
    if (self != NULL)
        service->hooks->receive(self, &event.message);
}

/* posted stays true while messages are left, so exactly one post is under way. */
static void run_inbox(void *context)
{
    struct node *node = context;
    for (int i = 0; i < MESSAGES_PER_TURN; i++) {
        struct node_message *message = pop(&node->inbox);
        if (message == NULL)
            return;
        if (message->module == MODULE_CONTACT)
            step_contact(node, message);
        else
            step_message(node, message);
        free(message);
    }
    node_loop_post(node->loop, &node->inbox.post);
}

/* Out */

const char *node_wire_endpoint(const struct node *node, const struct replica_id *store)
{
    struct gossip_member_record record;
    return gossip_member_find(gossip_peer_member(node->peer), store, &record) ? record.endpoint : NULL;
}

void node_wire_send(struct node *node, const struct gossip_send *send, const uint8_t *payload)
{
    bool anybody = replica_id_is_zero(&send->to);
    const char *endpoint = send->endpoint[0] != '\0' ? send->endpoint : node_wire_endpoint(node, &send->to);
    uint8_t *frame;
    int rv;
    assert(node_loop_is_here(node->loop));
    if (!anybody && replica_id_equal(&send->to, &node->store->id)) {
        push(node, &node->principal, (uint8_t)send->module, send->type, payload, send->size);
        return;
    }
    if (endpoint == NULL) {
        node_log(NODE_LOG_DEBUG, "send", "module=%d type=%d text=\"the store's address is not known\"",
                 (int)send->module, send->type);
        return;
    }

    /* Behind an MTU hole, a node could otherwise renew a lock under which it can neither read nor commit. */
    if (send->module == GOSSIP_MODULE_LEASE && send->type == GOSSIP_LOCK_CLAIMS)
        node_transport_send_padding(node->transport, &send->to, endpoint);

    frame = malloc(FRAME_HEADER_SIZE + send->size);
    if (frame == NULL)
        return;
    frame[0] = (uint8_t)send->module;
    frame[1] = send->type;
    if (send->size > 0)
        memcpy(frame + FRAME_HEADER_SIZE, payload, send->size);
    if (gossip_member_dials(gossip_peer_member(node->peer), &send->to))
        rv = node_transport_send(node->transport, NODE_CHANNEL_CONTROL, &send->to, endpoint, frame,
                                 FRAME_HEADER_SIZE + send->size);
    else
        rv = node_transport_send_connected(node->transport, &send->to, endpoint, frame,
                                           FRAME_HEADER_SIZE + send->size);
    if (rv == 0)
        node->control_messages_sent++;
    else
        node_log(NODE_LOG_DEBUG, "send", "endpoint=%s error=%s", endpoint, replica_error_symbol(rv));
}

void node_wire_tell(struct node *node, const struct replica_id *to, uint8_t module, uint8_t type,
                    const struct replica_buffer *payload)
{
    struct gossip_send send = {
        .to = *to, .module = (enum gossip_module)module, .type = type, .size = payload->size};
    node_wire_send(node, &send, payload->data);

    /* The peer asks for a call back only when it has sent something itself. */
    if (!gossip_member_dials(gossip_peer_member(node->peer), to))
        push_contact(node, to, GOSSIP_CONTACT_NEEDED, &(struct queued_contact){.is_connected = false});
}

int node_wire_post(struct node *node, const struct replica_id *to, struct node_parcel *parcel)
{
    const char *endpoint = node_wire_endpoint(node, to);
    return endpoint == NULL ? REPLICA_E_UNAVAILABLE
                            : node_transport_post(node->transport, to, endpoint, parcel);
}
