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
#define FIELDS_MAX    32                 /* of a later version's message */
/* A change of membership may mean that this node was away. It then asks a voter at so many ticks, in case messages are lost. */
#define CATCH_UP_TICKS 3
/* A small message can request a whole list, so the replies in one tick are limited. */
#define LIST_BYTES_PER_TICK ((size_t)4 << 20)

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
    struct node_revoker_watcher *watchers;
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

/* Sending */

static struct replica_buffer begin_payload(size_t fields, const struct replica_id *subject)
{
    struct replica_buffer payload = {.size = 0};
    replica_pack_array(&payload, fields);
    replica_pack_id(&payload, subject);
    return payload;
}

/* Closes the payload. */
static void send_payload(struct node_revoker *revoker, const struct replica_id *to,
                         enum node_revoker_message type, struct replica_buffer *payload)
{
    if (!payload->failed)
        node_wire_tell(revoker->node, to, NODE_MODULE_REVOCATION, (uint8_t)type, payload);
    replica_buffer_close(payload);
}

void node_revoker_compare(struct node_revoker *revoker, const struct replica_id *store)
{
    const struct node_keyring *keyring = node_get_keyring(revoker->node);
    for (size_t i = 0; i < node_keyring_count(keyring); i++) {
        const struct replica_id *cluster_key = &node_keyring_lineage(keyring, i)->keys[0].id;
        const struct replica_id digest = node_revoked_digest(revoker->set, cluster_key);
        struct replica_buffer payload = begin_payload(2, cluster_key);
        replica_pack_id(&payload, &digest);
        send_payload(revoker, store, NODE_REVOKER_DIGEST, &payload);
    }
}

void node_revoker_push(struct node_revoker *revoker, const struct replica_id *store,
                       const struct replica_id *id)
{
    struct replica_buffer payload = begin_payload(2, id);
    node_revoked_pack(revoker->set, NULL, id, &payload);
    send_payload(revoker, store, NODE_REVOKER_PUSH, &payload);
}

/* Sends the list of a cluster key if it has at least `least` revocations. */
static void send_revocations(struct node_revoker *revoker, const struct replica_id *to,
                             const struct replica_id *cluster_key, size_t least)
{
    struct replica_buffer payload;
    size_t n;
    if (revoker->list_bytes >= LIST_BYTES_PER_TICK) {
        if (!replica_id_equal(to, &revoker->partner))
            return;
        revoker->partner = (struct replica_id){{0}};
    }
    payload = begin_payload(2, cluster_key);
    n = node_revoked_pack(revoker->set, cluster_key, NULL, &payload);
    revoker->list_bytes += payload.size;
    if (n >= least)
        send_payload(revoker, to, NODE_REVOKER_LIST, &payload);
    else
        replica_buffer_close(&payload);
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
                           const struct replica_id *cluster_key, struct replica_pack_reader *reader)
{
    const struct replica_id own = node_revoked_digest(revoker->set, cluster_key);
    struct replica_id digest;
    if (replica_pack_read_id(reader, &digest) == 0 && !replica_id_equal(&digest, &own) &&
        node_keyring_accepts(node_get_keyring(revoker->node), cluster_key))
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
        node_revoker_is_stored(revoker)) {
        struct replica_buffer payload = begin_payload(1, id);
        send_payload(revoker, from, NODE_REVOKER_STORED, &payload);
    }
}

void node_revoker_receive(struct node_revoker *revoker, const struct gossip_message *message)
{
    const struct replica_id *from = &message->from->store;
    struct replica_pack_reader reader;
    struct replica_id subject;
    size_t fields;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, FIELDS_MAX, &fields);
    if (replica_pack_read_id(&reader, &subject) != 0 || message->from->role == GOSSIP_ROLE_CLIENT)
        return;
    if (message->type == NODE_REVOKER_DIGEST)
        on_peer_digest(revoker, from, &subject, &reader);
    else if (message->type == NODE_REVOKER_LIST)
        on_peer_list(revoker, from, &subject, &reader);
    else if (message->type == NODE_REVOKER_PUSH)
        on_peer_push(revoker, from, &subject, &reader);
    else if (message->type == NODE_REVOKER_STORED)
        for (const struct node_revoker_watcher *watcher = revoker->watchers; watcher != NULL;
             watcher = watcher->next)
            if (replica_id_equal(&watcher->id, &subject))
                watcher->on_stored(watcher->context, from);
}

void node_revoker_watch(struct node_revoker *revoker, struct node_revoker_watcher *watcher)
{
    watcher->next = revoker->watchers;
    revoker->watchers = watcher;
}

void node_revoker_unwatch(struct node_revoker *revoker, const struct node_revoker_watcher *watcher)
{
    struct node_revoker_watcher **at = &revoker->watchers;
    while (*at != NULL && *at != watcher)
        at = &(*at)->next;
    if (*at != NULL)
        *at = watcher->next;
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
