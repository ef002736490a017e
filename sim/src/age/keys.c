/* Key rotation and revocation, as the core sees them. The shell verifies credentials, so a *key* is only a number here.
 *
 * A rotation has the three stages of docs/guides/access.md: the new key is added, then comes first, and then the old key is
 * removed. At each stage every running node reloads its key file, which closes its connections. Scoped credentials are derived
 * from the first key, and those of some killed sidecars are revoked. A node drops a key's revocations with the key. */
#include "age/inside.h"

#include "gossip/revocation.h"

#include <assert.h>

#define RECONNECT_MS 100 /* What a node sends or is sent meanwhile is lost. */
#define STAGES       3

/* What the node's key file has */

static uint64_t oldest_key(const struct age_keyring *ring)
{
    return ring->stage / STAGES;
}

static size_t count_keys(const struct age_keyring *ring)
{
    return ring->stage % STAGES == 0 ? 1 : 2;
}

/* NULL: the node does not have that key. */
static uint64_t *revoked_under(struct age_keyring *ring, const struct replica_id *key)
{
    for (size_t i = 0; i < count_keys(ring); i++)
        if (replica_id_equal(&ring->keys[i], key))
            return &ring->revoked[i];
    return NULL;
}

static void load_keys(struct age_keyring *ring, uint64_t stage)
{
    if (stage / STAGES != oldest_key(ring)) {
        ring->revoked[0] = ring->revoked[1];
        ring->revoked[1] = 0;
    }
    ring->stage = stage;
    for (size_t i = 0; i < 2; i++)
        ring->keys[i] = gossip_rpc_id(1 + oldest_key(ring) + i);
}

/* The set of revocations. Each is its key and the number of a bit. */

static const struct replica_id *key_at(void *context, size_t index)
{
    const struct age_keyring *ring = context;
    return index < count_keys(ring) ? &ring->keys[index] : NULL;
}

static bool accepts(void *ring, const struct replica_id *key)
{
    return revoked_under(ring, key) != NULL;
}

static size_t count_revoked(void *context)
{
    const struct age_keyring *ring = context;
    return (size_t)(__builtin_popcountll(ring->revoked[0]) + __builtin_popcountll(ring->revoked[1]));
}

static struct replica_id digest(void *ring, const struct replica_id *key)
{
    return gossip_rpc_id(accepts(ring, key) ? *revoked_under(ring, key) : 0);
}

/* Revocations spread by comparisons here, so nobody asks for one credential. */
static size_t pack(void *ring, const struct replica_id *key, const struct replica_id *credential,
                   struct replica_buffer *out)
{
    assert(credential == NULL);
    const uint64_t revoked = accepts(ring, key) ? *revoked_under(ring, key) : 0;
    const size_t n = (size_t)__builtin_popcountll(revoked);
    replica_pack_array(out, n);
    for (unsigned bit = 0; bit < AGE_REVOCATIONS_MAX; bit++)
        if (revoked >> bit & 1)
            replica_pack_uint(out, replica_u64_decode(key->bytes) * AGE_REVOCATIONS_MAX + bit);
    return n;
}

static int merge(void *ring, struct replica_pack_reader *list)
{
    size_t n = 0;
    (void)replica_pack_read_array(list, AGE_REVOCATIONS_MAX, &n);
    for (uint64_t item; n > 0 && replica_pack_read_uint(list, UINT64_MAX, &item) == 0; n--) {
        const struct replica_id key = gossip_rpc_id(item / AGE_REVOCATIONS_MAX);
        if (!accepts(ring, &key))
            return REPLICA_E_DENIED;
        *revoked_under(ring, &key) |= (uint64_t)1 << item % AGE_REVOCATIONS_MAX;
    }
    return list->failed ? REPLICA_E_MALFORMED : 0;
}

static bool is_stored(void *ring, const struct replica_id *credential)
{
    (void)ring, (void)credential;
    return true;
}

static const struct gossip_revocation_set SET = {key_at, accepts, count_revoked, digest,
                                                 pack,   merge,   is_stored};

/* The operator */

/* The index of the key that signs. */
static size_t first_key(const struct age_keyring *ring)
{
    return ring->stage % STAGES == STAGES - 1;
}

void keys_boot(struct age *age, size_t node)
{
    struct age_keyring *ring = &age->keyrings[node];
    if (node >= AGE_VOTERS) /* Its disk is new. */
        *ring = (struct age_keyring){.stage = age->issued.stage};
    load_keys(ring, age->issued.stage);
    world_node_boot(age->world, node);
    gossip_revocation_attach(gossip_peer_revocation(world_peer(age->world, node)), &SET, ring);
}

struct replica_id keys_derive(const struct age *age, uint64_t job)
{
    struct replica_id credential = gossip_rpc_id(1 + oldest_key(&age->issued) + first_key(&age->issued));
    replica_u64_encode(job, credential.bytes + sizeof(uint64_t));
    return credential;
}

void keys_revoke(struct age *age, size_t voter)
{
    const size_t key = first_key(&age->issued);
    const uint64_t bit = (uint64_t)1 << age->result->revocations++ % AGE_REVOCATIONS_MAX;
    age->issued.revoked[key] |= bit;
    age->keyrings[voter].revoked[key] |= bit;
}

void keys_advance(struct age *age, void (*renew)(void *context, size_t node), void *context)
{
    load_keys(&age->issued, age->issued.stage + 1);
    age->result->rotations = oldest_key(&age->issued);
    for (size_t node = 0; node < AGE_VOTERS + AGE_SLOTS && world_failure(age->world) == NULL; node++) {
        load_keys(&age->keyrings[node], age->issued.stage);
        if (!world_node_is_up(age->world, node))
            continue;
        world_link_isolate(age->world, node);
        renew(context, node);
        world_run_for(age->world, RECONNECT_MS);
        world_link_rejoin(age->world, node);
    }
}

size_t keys_count_revocations(struct age_keyring *ring)
{
    return count_revoked(ring);
}
