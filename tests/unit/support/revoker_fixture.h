/* A revoker without a node. The linker redirects what it asks of the node to this file (REVOKER_WRAPS in CMakeLists.txt). */
#ifndef TESTS_REVOKER_FIXTURE_H
#define TESTS_REVOKER_FIXTURE_H

#include "daemon/revocation/revoker.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>

#pragma GCC diagnostic ignored "-Wmissing-prototypes"
#pragma GCC diagnostic ignored "-Wunused-parameter"

static const struct gossip_principal PARTNER = {.store = {{1}}, .role = GOSSIP_ROLE_CACHE};
static const struct gossip_principal STRANGER = {.store = {{2}}, .role = GOSSIP_ROLE_CACHE};

static struct {
    struct node_keyring *keyring;
    struct node_revoker *revoker;
    struct replica_id cluster_key;
    size_t sent_n, sent_bytes;
} fixture;

const struct node_keyring *__wrap_node_get_keyring(struct node *node)
{
    return fixture.keyring;
}

struct node_transport *__wrap_node_get_transport(struct node *node)
{
    return NULL;
}

void __wrap_node_transport_drop_revoked(struct node_transport *transport)
{
}

int __wrap_store_record_write(int directory, const char *name, const void *data, size_t n)
{
    return 0;
}

const struct gossip_peer *__wrap_node_get_peer(struct node *node)
{
    return NULL;
}

struct gossip_rpc *__wrap_gossip_peer_rpc(const struct gossip_peer *peer)
{
    static struct gossip_rpc rpc;
    return &rpc;
}

const struct gossip_member *__wrap_gossip_peer_member(const struct gossip_peer *peer)
{
    return NULL;
}

uint64_t __wrap_gossip_member_changes(const struct gossip_member *member)
{
    return 0;
}

bool __wrap_gossip_member_pick(const struct gossip_member *member, struct gossip_random *random,
                               struct replica_id *ret_store)
{
    *ret_store = PARTNER.store;
    return true;
}

void __wrap_node_wire_tell(struct node *node, const struct replica_id *to, uint8_t module, uint8_t type,
                           const struct replica_buffer *payload)
{
    fixture.sent_n++;
    fixture.sent_bytes += payload->size;
}

/* Revokes the ids whose first byte is 1 to n, and whose other bytes are zero. */
static inline void fixture_open(uint8_t n)
{
    char *message = NULL;
    if (sodium_init() < 0 || node_keyring_load(NULL, &fixture.keyring, &message) != 0 ||
        node_revoker_new(NULL, &fixture.revoker) != 0)
        abort();
    fixture.cluster_key = node_keyring_lineage(fixture.keyring, 0)->keys[0].id;
    for (; n > 0; n--) {
        struct replica_buffer list = {.size = 0};
        struct replica_pack_reader reader;
        node_revoked_sign(fixture.keyring, &(struct replica_id){{n}}, "stolen", 1 /* ms */, &list);
        replica_pack_reader_init(&reader, list.data, list.size);
        if (node_revoked_merge(node_revoker_set(fixture.revoker), fixture.keyring, &reader) != 0)
            abort();
        replica_buffer_close(&list);
    }
    node_revoker_tick(fixture.revoker);
}

/* Closes the payload, and returns the size of the reply. */
static inline size_t fixture_receive(const struct gossip_principal *from, uint8_t type,
                                     struct replica_buffer *payload)
{
    fixture.sent_n = fixture.sent_bytes = 0;
    node_revoker_receive(fixture.revoker, &(struct gossip_message){from, type, payload->data, payload->size});
    replica_buffer_close(payload);
    assert(fixture.sent_n <= 1);
    return fixture.sent_bytes;
}

#endif
