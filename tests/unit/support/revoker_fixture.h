/* A revoker without a node. The linker redirects what it asks of the node to this file (REVOKER_WRAPS in CMakeLists.txt). */
#ifndef TESTS_REVOKER_FIXTURE_H
#define TESTS_REVOKER_FIXTURE_H

#include "daemon/revocation/revoker.h"
#include "daemon/shell/node_service.h"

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
    struct gossip_rpc rpc;
    struct gossip_revocation revocation;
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

static inline void fixture_tick(void)
{
    struct gossip_update update;
    gossip_update_init(&update);
    NODE_REVOKER_SERVICE.tick(fixture.revoker);
    gossip_rpc_begin_step(&fixture.rpc, fixture.rpc.now_ms + GOSSIP_REVOCATION_TICK_MS, &update);
    gossip_revocation_tick(&fixture.revocation);
    gossip_rpc_end_step(&fixture.rpc);
    gossip_update_close(&update);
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
    gossip_revocation_init(&fixture.revocation, &fixture.rpc, 1 /* seed */);
    gossip_revocation_attach(&fixture.revocation, &NODE_REVOKER_SET, fixture.revoker);
    fixture_tick();
}

/* Closes the payload, and returns the size of the reply. */
static inline size_t fixture_receive(const struct gossip_principal *from, uint8_t type,
                                     struct replica_buffer *payload)
{
    struct gossip_update update;
    int code;
    gossip_update_init(&update);
    fixture.rpc.update = &update;
    gossip_rpc_route(&fixture.rpc, GOSSIP_MODULE_REVOCATION,
                     &(struct gossip_message){from, type, payload->data, payload->size}, false, &code);
    fixture.rpc.update = NULL;
    const size_t size = update.bytes.size;
    assert(update.sends_n <= 1);
    gossip_update_close(&update);
    replica_buffer_close(payload);
    return size;
}

#endif
