#include "daemon/revocation/revoker.h"

#include "backends/store/record.h"
#include "daemon/audit/audit.h"
#include "daemon/audit/life.h"
#include "daemon/shell/node_service.h"
#include "platform/process/complain.h"
#include "platform/process/log.h"

#include <sodium.h>
#include <stdlib.h>

#define FILE_NAME     "REVOKED"
#define FILE_SIZE_MAX ((size_t)64 << 20) /* the full lists of more than 200 cluster keys */
#define PUSH_MS       1000               /* between pushes to a member that has not confirmed */
/* A change of membership may mean that this node was away. It then asks a voter at so many ticks, in case messages are lost. */
#define CATCH_UP_TICKS 3
/* A small message can request a whole list, so the replies in one tick are limited. */
#define LIST_BYTES_PER_TICK ((size_t)4 << 20)
#define LIST_HEAD_SIZE      (3 + REPLICA_ID_SIZE) /* of a message, before its list */

struct node_revoker {
    struct node *node;
    struct node_revoked *set;
    int directory;
    size_t stored_n;
    uint64_t member_changes;
    unsigned catch_up_ticks;
    size_t list_bytes; /* packed in this tick */
    /* The random member of this tick gets one list beyond the limit, so a flood cannot stop revocations from spreading. */
    struct replica_id partner;
    struct gossip_random random;
};

int node_revoker_new(struct node *node, struct node_revoker **ret_revoker)
{
    struct node_revoker *revoker = calloc(1, sizeof *revoker);
    if (revoker == NULL || node_revoked_new(&revoker->set) != 0) {
        free(revoker);
        return REPLICA_E_NOMEM;
    }
    revoker->node = node;
    gossip_random_init(&revoker->random, randombytes_random(), 0);
    *ret_revoker = revoker;
    return 0;
}

void node_revoker_destroy(struct node_revoker **revoker)
{
    if (*revoker != NULL)
        node_revoked_destroy(&(*revoker)->set);
    free(*revoker);
    *revoker = NULL;
}

struct node_revoked *node_revoker_set(const struct node_revoker *revoker)
{
    return revoker->set;
}

/* On disk */

/* The revocations of other cluster keys stay, because the key file may get those keys back. */
int node_revoker_load(struct node_revoker *revoker, int directory, char **ret_message)
{
    struct replica_pack_reader reader;
    struct replica_buffer file = {.size = 0};
    int rv = store_record_read_large(directory, FILE_NAME, FILE_SIZE_MAX, &file);
    replica_pack_reader_init(&reader, file.data, file.size);
    if (rv == 0 &&
        (node_revoked_merge(revoker->set, NULL, &reader) != 0 || replica_pack_reader_finish(&reader) != 0))
        rv = REPLICA_E_CORRUPT;
    replica_buffer_close(&file);
    revoker->directory = directory;
    revoker->stored_n = node_revoked_count(revoker->set);
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        return 0;
    return node_complain(rv, ret_message,
                         "data: cannot read the revoked credentials in %s/" FILE_NAME
                         ": %s; copy that file from another node of the cluster",
                         node_get_config(revoker->node)->data, replica_error_text(rv));
}

bool node_revoker_is_stored(const struct node_revoker *revoker)
{
    return revoker->stored_n == node_revoked_count(revoker->set);
}

/* This syncs on the loop. Only a holder of the cluster key can cause that, once for each revocation. */
static int store_set(struct node_revoker *revoker)
{
    struct replica_buffer file = {.size = 0};
    const size_t n = node_revoked_pack(revoker->set, NULL, NULL, &file);
    const int rv = file.failed ? REPLICA_E_NOMEM
                               : store_record_write(revoker->directory, FILE_NAME, file.data, file.size);
    replica_buffer_close(&file);
    if (rv == 0)
        revoker->stored_n = n;
    return rv;
}

static void audit_added(const struct node_revoker *revoker, size_t added)
{
    const size_t n = node_revoked_count(revoker->set);
    for (size_t i = 0; i < n; i++)
        if (node_revoked_at(revoker->set, i)->arrival >= n - added)
            audit_events_revoked(node_get_audit(revoker->node), node_revoked_at(revoker->set, i));
}

static void enforce_and_store(struct node_revoker *revoker, size_t added)
{
    int rv;
    node_transport_drop_revoked(node_get_transport(revoker->node));
    audit_added(revoker, added);
    node_log(NODE_LOG_INFO, "revoked", "added=%zu total=%zu", added, node_revoked_count(revoker->set));
    rv = store_set(revoker);
    if (rv != 0)
        node_log(NODE_LOG_ERROR, "revoked",
                 "text=\"the revocations are enforced, but cannot be stored yet: %s\"",
                 replica_error_text(rv));
}

int node_revoker_add(struct node_revoker *revoker, struct replica_pack_reader *list)
{
    const size_t before = node_revoked_count(revoker->set);
    const int rv = node_revoked_merge(revoker->set, node_get_keyring(revoker->node), list);
    if (node_revoked_count(revoker->set) > before)
        enforce_and_store(revoker, node_revoked_count(revoker->set) - before);
    return rv;
}

/* Messages */

struct revoker_message {
    enum node_revoker_message type; /* It travels in the frame. */
    struct replica_id subject, digest;
    const uint8_t *list; /* borrowed */
    size_t list_size;
};

static void code_message(struct replica_codec *c, struct revoker_message *message)
{
    replica_codec_begin(c);
    replica_codec_id(c, &message->subject);
    if (message->type == NODE_REVOKER_DIGEST)
        replica_codec_id(c, &message->digest);
    else if (message->type != NODE_REVOKER_STORED)
        replica_codec_raw(c, &message->list, &message->list_size);
    replica_codec_end(c);
}

static void send_message(struct node_revoker *revoker, const struct replica_id *to,
                         struct revoker_message message)
{
    struct replica_buffer payload = {0};
    REPLICA_ENCODE(&payload, code_message, &message);
    if (!payload.failed)
        node_wire_tell(revoker->node, to, NODE_MODULE_REVOCATION, (uint8_t)message.type, &payload);
    replica_buffer_close(&payload);
}

void node_revoker_compare(struct node_revoker *revoker, const struct replica_id *store)
{
    const struct node_keyring *keyring = node_get_keyring(revoker->node);
    for (size_t i = 0; i < node_keyring_count(keyring); i++) {
        const struct replica_id *cluster_key = &node_keyring_lineage(keyring, i)->keys[0].id;
        const struct replica_id digest = node_revoked_digest(revoker->set, cluster_key);
        send_message(revoker, store,
                     (struct revoker_message){NODE_REVOKER_DIGEST, *cluster_key, .digest = digest});
    }
}

static bool encode_push(const struct gossip_rpc_call *call, const struct replica_id *to,
                        struct replica_buffer *out)
{
    const struct node_revoker_push *push = REPLICA_ITEM(call, struct node_revoker_push, call);
    struct replica_buffer list = {0};
    if (!push->is_needed(call->context, to))
        return false;
    node_revoked_pack(push->revoker->set, NULL, &call->id, &list);
    const struct revoker_message message = {NODE_REVOKER_PUSH, call->id, .list = list.data,
                                            .list_size = list.size};
    REPLICA_ENCODE(out, code_message, &message);
    out->failed |= list.failed;
    replica_buffer_close(&list);
    return true;
}

static const struct gossip_rpc_kind PUSH = {
    .module = NODE_MODULE_REVOCATION, .type = NODE_REVOKER_PUSH, .repeat_ms = PUSH_MS, .encode = encode_push};

void node_revoker_push(struct node_revoker *revoker, struct node_revoker_push *push)
{
    push->revoker = revoker;
    push->call.kind = &PUSH;
    (void)gossip_rpc_start(gossip_peer_rpc(node_get_peer(revoker->node)),
                           &push->call); /* It has its targets. */
}

/* Sends the list of a cluster key if it has at least `least` revocations. */
static void send_revocations(struct node_revoker *revoker, const struct replica_id *to,
                             const struct replica_id *cluster_key, size_t least)
{
    struct replica_buffer list = {0};
    size_t n;
    if (revoker->list_bytes >= LIST_BYTES_PER_TICK) {
        if (!replica_id_equal(to, &revoker->partner))
            return;
        revoker->partner = (struct replica_id){{0}};
    }
    n = node_revoked_pack(revoker->set, cluster_key, NULL, &list);
    revoker->list_bytes += LIST_HEAD_SIZE + list.size;
    if (n >= least && !list.failed)
        send_message(revoker, to,
                     (struct revoker_message){NODE_REVOKER_LIST, *cluster_key, .list = list.data,
                                              .list_size = list.size});
    replica_buffer_close(&list);
}

/* A stolen credential can fill the membership with invented nodes, but not the control log. */
static void compare_with_voter(struct node_revoker *revoker, const struct gossip_peer *peer)
{
    const struct gossip_configuration *log = gossip_control_members(gossip_peer_control(peer));
    const uint64_t first = gossip_random_below(&revoker->random, UINT32_MAX);
    struct gossip_member_record self;
    gossip_member_self(gossip_peer_member(peer), &self);
    for (size_t i = 0; i < log->voters_n; i++) {
        const struct replica_id *voter = &log->voters[(first + i) % log->voters_n];
        if (!replica_id_equal(voter, &self.store) &&
            gossip_member_is_alive(gossip_peer_member(peer), voter)) {
            node_revoker_compare(revoker, voter);
            return;
        }
    }
}

void node_revoker_tick(struct node_revoker *revoker)
{
    const struct gossip_peer *peer = node_get_peer(revoker->node);
    const struct gossip_member *member = gossip_peer_member(peer);
    revoker->list_bytes = 0;
    if (!node_revoker_is_stored(revoker))
        (void)store_set(revoker);
    if (revoker->member_changes != gossip_member_changes(member))
        revoker->catch_up_ticks = CATCH_UP_TICKS;
    revoker->member_changes = gossip_member_changes(member);
    if (revoker->catch_up_ticks > 0) {
        revoker->catch_up_ticks--;
        compare_with_voter(revoker, peer);
    }
    if (node_revoked_count(revoker->set) > 0 &&
        gossip_member_pick(member, &revoker->random, &revoker->partner))
        node_revoker_compare(revoker, &revoker->partner);
}

/* Receiving */

static void on_peer_digest(struct node_revoker *revoker, const struct replica_id *from,
                           const struct replica_id *cluster_key, const struct replica_id *digest)
{
    const struct replica_id own = node_revoked_digest(revoker->set, cluster_key);
    if (!replica_id_equal(digest, &own) && node_keyring_accepts(node_get_keyring(revoker->node), cluster_key))
        send_revocations(revoker, from, cluster_key, 0);
}

/* Only a longer list is sent back, so the exchange ends. */
static void on_peer_list(struct node_revoker *revoker, const struct replica_id *from,
                         const struct replica_id *cluster_key, struct replica_pack_reader *reader)
{
    struct replica_pack_reader head = *reader;
    size_t n;
    if (replica_pack_read_array(&head, NODE_REVOKED_MAX, &n) == 0 && node_revoker_add(revoker, reader) == 0)
        send_revocations(revoker, from, cluster_key, n + 1);
}

static void on_peer_push(struct node_revoker *revoker, const struct replica_id *from,
                         const struct replica_id *id, struct replica_pack_reader *reader)
{
    if (node_revoker_add(revoker, reader) == 0 && node_revoked_find(revoker->set, id) != NULL &&
        node_revoker_is_stored(revoker))
        send_message(revoker, from, (struct revoker_message){NODE_REVOKER_STORED, .subject = *id});
}

static void on_peer_stored(struct node_revoker *revoker, const struct replica_id *from,
                           const struct replica_id *id)
{
    struct gossip_rpc_call *call;
    while ((call = gossip_rpc_match(gossip_peer_rpc(node_get_peer(revoker->node)), &PUSH, *id, from)) != NULL)
        gossip_rpc_accept(call, from);
}

void node_revoker_receive(struct node_revoker *revoker, const struct gossip_message *message)
{
    const struct replica_id *from = &message->from->store;
    struct replica_pack_reader reader = {.data = message->payload, .size = message->size};
    struct revoker_message told = {.type = message->type};
    if (REPLICA_READ(&reader, code_message, &told) != 0 || message->from->role == GOSSIP_ROLE_CLIENT)
        return;
    replica_pack_reader_init(&reader, told.list, told.list_size);
    if (message->type == NODE_REVOKER_DIGEST)
        on_peer_digest(revoker, from, &told.subject, &told.digest);
    else if (message->type == NODE_REVOKER_LIST)
        on_peer_list(revoker, from, &told.subject, &reader);
    else if (message->type == NODE_REVOKER_PUSH)
        on_peer_push(revoker, from, &told.subject, &reader);
    else if (message->type == NODE_REVOKER_STORED)
        on_peer_stored(revoker, from, &told.subject);
}

static void on_receive(void *revoker, const struct gossip_message *message)
{
    node_revoker_receive(revoker, message);
}

static void on_tick(void *revoker)
{
    node_revoker_tick(revoker);
}

const struct node_service NODE_REVOKER_SERVICE = {
    .module = NODE_MODULE_REVOCATION,
    .receive = on_receive,
    .tick = on_tick,
};

struct node_revoker *node_get_revoker(struct node *node)
{
    return node_service_find(node, &NODE_REVOKER_SERVICE);
}
