#include "replica/space_reserve.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/space.h"

#include <stddef.h>

static void release_if_lacking(const struct replica_space_reserve *reserve, uint64_t bytes)
{
    const struct replica_space space = {.reserve = reserve->size,
                                        .available = reserve->available(reserve->context)};
    if (replica_space_lacking_disk(&space, REPLICA_SPACE_LOG, bytes) > 0)
        reserve->release(reserve->context);
}

void replica_space_reserve_claim(const struct replica_space_reserve *reserve, uint64_t bytes)
{
    if (reserve != NULL && !REPLICA_MUTANT(LOG_WITHOUT_RESERVE))
        release_if_lacking(reserve, bytes);
}

/* NOSPACE may also mean a lack of inodes or descriptors, against which the reserve does not help. */
int replica_space_reserve_check(const struct replica_space_reserve *reserve, int code)
{
    if (code == REPLICA_E_NOSPACE && reserve != NULL && !REPLICA_MUTANT(KEEP_RESERVE_ON_ENOSPC))
        release_if_lacking(reserve, 0);
    return code;
}
