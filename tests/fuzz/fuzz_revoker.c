/* The revoker's messages from a member without the cluster key: none adds a revocation, or gets more than one reply.
 * The first byte is the type. The second says whether the rest is the payload, or is XORed into a valid one. */
#include "revoker_fixture.h"

#define REVOKED 3

static const struct replica_id WATCHED = {{1}};

static void pack_valid(uint8_t type, struct replica_buffer *out)
{
    replica_pack_array(out, 2);
    replica_pack_id(out, type <= GOSSIP_REVOCATION_LIST ? &fixture.cluster_key : &WATCHED);
    if (type == GOSSIP_REVOCATION_DIGEST)
        replica_pack_id(out, &WATCHED);
    else
        node_revoked_pack(node_revoker_set(fixture.revoker), NULL, &WATCHED, out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct gossip_revocation_push push = {.call.id = WATCHED};
    struct replica_buffer payload = {.size = 0};
    if (fixture.revoker == NULL)
        fixture_open(REVOKED);
    if (n < 2)
        return 0;
    if (data[1] == 0) {
        replica_buffer_append(&payload, data + 2, n - 2);
    } else {
        pack_valid(data[0], &payload);
        for (size_t i = 2, at = data[1] - 1u; i < n && at < payload.size; i++, at++)
            payload.data[at] ^= data[i];
    }
    fixture_tick();
    gossip_rpc_add(&push.call, &PARTNER.store);
    gossip_rpc_add(&push.call, &STRANGER.store);
    gossip_revocation_push(&fixture.revocation, &push);
    fixture_receive(&STRANGER, data[0], &payload);
    assert(gossip_rpc_find(&push.call, &PARTNER.store)->state != GOSSIP_RPC_ANSWERED);
    gossip_rpc_close(&push.call);
    assert(node_revoked_count(node_revoker_set(fixture.revoker)) == REVOKED);
    return 0;
}
