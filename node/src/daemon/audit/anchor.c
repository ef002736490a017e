#include "daemon/audit/anchor.h"

#include "daemon/audit/heads.h"
#include "daemon/audit/segment.h"
#include "gossip/scope.h"

#include <stdlib.h>

/* Voters keep every head. A node therefore sends one per tick only for about a minute, and then one in ten ticks. */
#define HEAD_COST_TICKS 10
#define DEBT_TICKS_MAX  600
/* Heads that a voter takes in one tick from all nodes, and from the nodes that share one slot. Senders repeat the others. */
#define HEADS_PER_TICK 2048
#define HEADS_PER_SLOT 64
#define SLOTS          256
#define ASK_AGAIN_MS   1000

struct audit_anchor {
    struct audit_anchor_options options;
    struct audit_head head; /* the last one published */
    unsigned debt_ticks;
    bool is_hurried;
    struct {
        struct replica_id voter;
        uint64_t seq;
    } confirmed[GOSSIP_VOTERS_MAX]; /* in the order of the voters */
    unsigned taken, taken_by_slot[SLOTS];
    struct replica_id expiry_position;
};

struct audit_anchor *audit_anchor_new(const struct audit_anchor_options *options)
{
    struct audit_anchor *anchor = calloc(1, sizeof *anchor);
    if (anchor != NULL)
        anchor->options = *options;
    return anchor;
}

void audit_anchor_destroy(struct audit_anchor **anchor)
{
    free(*anchor);
    *anchor = NULL;
}

static const struct gossip_configuration *members_of(const struct audit_anchor *anchor)
{
    return gossip_control_members(gossip_peer_control(node_get_peer(anchor->options.node)));
}

static void send_message(const struct audit_anchor *anchor, const struct replica_id *to,
                         const struct audit_message *message)
{
    struct replica_buffer payload = {0};
    audit_message_pack(message, &payload);
    if (!payload.failed)
        node_wire_tell(anchor->options.node, to, NODE_MODULE_AUDIT, (uint8_t)message->type, &payload);
    replica_buffer_close(&payload);
}

/* The voter */

static void store_head(struct audit_anchor *anchor, const struct replica_id *from,
                       const struct audit_message *message)
{
    struct node *node = anchor->options.node;
    char name[GOSSIP_NAME_MAX + 1], reason[NODE_SPACE_TEXT];
    struct audit_heads_entry entry = {
        .store = *from, .node = name, .head.seq = message->seq, .time_ms = node_wall_ms()};
    struct replica_buffer payload = {0};
    struct gossip_update update;
    if (node_space_refuses(node, false, reason, sizeof reason) != 0)
        return;
    gossip_member_name(gossip_peer_member(node_get_peer(node)), from, name);
    memcpy(entry.head.hash, message->bytes, REPLICA_HASH_SIZE);
    audit_message_pack(&(struct audit_message){.seq = message->seq}, &payload);
    gossip_update_init(&update);
    gossip_update_send(&update, from, (enum gossip_module)NODE_MODULE_AUDIT, AUDIT_MESSAGE_STORED, &payload,
                       true);
    if (audit_heads_add(anchor->options.log, &entry, &update.log) == 0 && !update.failed &&
        !update.log.failed)
        anchor->options.apply(node, &update);
    gossip_update_close(&update);
    replica_buffer_close(&payload);
}

static void expire_heads(struct audit_anchor *anchor)
{
    const uint64_t keep_ms = node_get_config(anchor->options.node)->audit_keep_days * AUDIT_DAY_MS,
                   now_ms = node_wall_ms();
    struct gossip_update update;
    if (keep_ms == 0 || keep_ms > now_ms)
        return;
    gossip_update_init(&update);
    if (audit_heads_expire(anchor->options.log, now_ms - keep_ms, &anchor->expiry_position, &update.log) ==
            0 &&
        update.log.count > 0 && !update.log.failed)
        anchor->options.apply(anchor->options.node, &update);
    gossip_update_close(&update);
}

/* The holder of a scoped credential can invent stores, so they all share the slot of that credential. */
static bool takes_head(struct audit_anchor *anchor, const struct gossip_principal *from)
{
    const struct replica_id *payer = gossip_scope_confines(from) ? &from->tenant : &from->store;
    return gossip_configuration_has_seat(members_of(anchor), &anchor->options.store) &&
           anchor->taken_by_slot[payer->bytes[0]]++ < HEADS_PER_SLOT && anchor->taken++ < HEADS_PER_TICK;
}

static void answer_question(struct audit_anchor *anchor, const struct gossip_principal *from,
                            struct audit_message message)
{
    const bool wants_heads = message.type == AUDIT_MESSAGE_ASK_HEADS;
    struct replica_buffer map = {0};
    int rv;
    if (!audit_anchor_may_ask(from, &message))
        return;
    rv = wants_heads ? audit_heads_pack_page(anchor->options.log, &message.store, message.seq,
                                             node_get_config(anchor->options.node)->audit_keep_days, &map)
                     : audit_heads_pack_nodes(anchor->options.log, &message.store, &map);
    message.type++;
    message.bytes = map.data;
    message.size = map.size;
    if (rv == 0 && !map.failed)
        send_message(anchor, &from->store, &message);
    replica_buffer_close(&map);
}

bool audit_anchor_may_ask(const struct gossip_principal *from, const struct audit_message *message)
{
    return !gossip_scope_confines(from) ||
           (message->type == AUDIT_MESSAGE_ASK_HEADS && replica_id_equal(&message->store, &from->store));
}

/* The node with the log */

static uint64_t confirmed_by(const struct audit_anchor *anchor, size_t index)
{
    return replica_id_equal(&anchor->confirmed[index].voter, &members_of(anchor)->voters[index])
               ? anchor->confirmed[index].seq
               : 0;
}

uint64_t audit_anchor_confirmed(const struct audit_anchor *anchor)
{
    const size_t n = members_of(anchor)->voters_n;
    uint64_t best = 0;
    for (size_t i = 0; i < n; i++) {
        size_t count = 0;
        for (size_t j = 0; j < n; j++)
            count += confirmed_by(anchor, j) >= confirmed_by(anchor, i);
        if (2 * count > n && confirmed_by(anchor, i) > best)
            best = confirmed_by(anchor, i);
    }
    return best;
}

void audit_anchor_hurry(struct audit_anchor *anchor)
{
    anchor->is_hurried = true;
}

void audit_anchor_publish(struct audit_anchor *anchor, const struct audit_head *head)
{
    const struct gossip_configuration *members = members_of(anchor);
    struct audit_message message = {
        .type = AUDIT_MESSAGE_HEAD, .bytes = anchor->head.hash, .size = REPLICA_HASH_SIZE};
    if (head->seq > anchor->head.seq && (anchor->is_hurried || anchor->debt_ticks < DEBT_TICKS_MAX)) {
        anchor->head = *head;
        anchor->debt_ticks += anchor->is_hurried ? 0 : HEAD_COST_TICKS;
        anchor->is_hurried = false;
    }
    message.seq = anchor->head.seq;
    for (size_t i = 0; i < members->voters_n; i++) {
        if (confirmed_by(anchor, i) >= message.seq)
            continue;
        if (replica_id_equal(&members->voters[i],
                             &anchor->options.store)) /* A stopping node might not read its own message. */
            store_head(anchor, &members->voters[i], &message);
        else
            send_message(anchor, &members->voters[i], &message);
    }
}

static void note_stored(struct audit_anchor *anchor, const struct replica_id *from, uint64_t seq)
{
    const struct gossip_configuration *members = members_of(anchor);
    for (size_t i = 0; i < members->voters_n; i++)
        if (replica_id_equal(&members->voters[i], from) && seq > confirmed_by(anchor, i) &&
            seq <= anchor->head.seq) {
            anchor->confirmed[i].voter = *from;
            anchor->confirmed[i].seq = seq;
        }
}

/* The verifier's node */

static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    const struct audit_question *question = call->context;
    (void)to;
    audit_message_pack(&question->message, out);
    return true;
}

static const struct gossip_rpc_kind ASK_HEADS = {.module = NODE_MODULE_AUDIT,
                                                 .type = AUDIT_MESSAGE_ASK_HEADS,
                                                 .repeat_ms = ASK_AGAIN_MS,
                                                 .encode = encode_question};
static const struct gossip_rpc_kind ASK_NODES = {.module = NODE_MODULE_AUDIT,
                                                 .type = AUDIT_MESSAGE_ASK_NODES,
                                                 .repeat_ms = ASK_AGAIN_MS,
                                                 .encode = encode_question};

/* An answer repeats the store and the seq of its question. */
static struct replica_id id_of(const struct audit_message *message)
{
    struct replica_id id = message->store;
    replica_u64_encode(replica_u64_decode(id.bytes) ^ message->seq, id.bytes);
    return id;
}

int audit_anchor_ask(struct audit_anchor *anchor, struct audit_question *question)
{
    question->call = (struct gossip_rpc_call){
        .kind = question->message.type == AUDIT_MESSAGE_ASK_HEADS ? &ASK_HEADS : &ASK_NODES,
        .context = question,
        .id = id_of(&question->message)};
    if (gossip_rpc_add(&question->call, &question->voter) == NULL)
        return REPLICA_E_NOMEM;
    return gossip_rpc_start(gossip_peer_rpc(node_get_peer(anchor->options.node)), &question->call);
}

void audit_anchor_cancel(struct audit_question *question)
{
    gossip_rpc_close(&question->call);
}

static void deliver_answer(struct audit_anchor *anchor, const struct replica_id *from,
                           const struct audit_message *answer)
{
    struct gossip_rpc_call *call =
        gossip_rpc_match(gossip_peer_rpc(node_get_peer(anchor->options.node)),
                         answer->type == AUDIT_MESSAGE_HEADS ? &ASK_HEADS : &ASK_NODES, id_of(answer), from);
    if (call == NULL)
        return;
    const struct audit_question *question = call->context;
    gossip_rpc_close(call);
    question->on_answer(question->context, answer->bytes, answer->size);
}

void audit_anchor_tick(struct audit_anchor *anchor)
{
    expire_heads(anchor);
    anchor->debt_ticks -= anchor->debt_ticks > 0;
    anchor->taken = 0;
    memset(anchor->taken_by_slot, 0, sizeof anchor->taken_by_slot);
}

void audit_anchor_receive(struct audit_anchor *anchor, const struct gossip_message *received)
{
    const struct gossip_principal *from = received->from;
    struct audit_message message;
    if (from->role == GOSSIP_ROLE_CLIENT ||
        !audit_message_read(received->type, received->payload, received->size, &message))
        return;
    switch (message.type) {
    case AUDIT_MESSAGE_HEAD:
        if (takes_head(anchor, from))
            store_head(anchor, &from->store, &message);
        break;
    case AUDIT_MESSAGE_STORED:
        note_stored(anchor, &from->store, message.seq);
        break;
    case AUDIT_MESSAGE_ASK_HEADS:
    case AUDIT_MESSAGE_ASK_NODES:
        answer_question(anchor, from, message);
        break;
    case AUDIT_MESSAGE_HEADS:
    case AUDIT_MESSAGE_NODES:
        deliver_answer(anchor, &from->store, &message);
        break;
    }
}
