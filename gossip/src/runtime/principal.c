/* What the credential of whoever sent a message allows. */
#include "gossip/step.h"

#include "replica/merkle.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

bool gossip_principal_may(const struct gossip_principal *principal, const char *volume_name, bool write)
{
    struct replica_hash hash;
    assert(principal->volumes_n <= GOSSIP_CREDENTIAL_VOLUMES_MAX);
    if (principal->every_volume || REPLICA_MUTANT(IGNORE_RIGHTS))
        return true;
    replica_merkle_hash_bytes(volume_name, strlen(volume_name), &hash);
    for (size_t i = 0; i < principal->volumes_n; i++)
        if (memcmp(principal->volumes[i].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE) == 0 &&
            (!write || !principal->volumes[i].read_only))
            return true;
    return false;
}
