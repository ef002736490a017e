#include "gossip/origin_order.h"

#include "replica/mutant.h"

#include <string.h>

bool gossip_origin_order_accepts(const struct gossip_origin_order *order, const char *etag, uint64_t size)
{
    const char *version = order->object.version;
    if (etag == NULL || size != order->object.size)
        return false;
    const size_t n = strlen(etag), quote = n >= 2 && etag[0] == '"' && etag[n - 1] == '"';
    return replica_bytes_compare(etag + quote, n - 2 * quote, version, strlen(version)) == 0 ||
           REPLICA_MUTANT(ORIGIN_RELY_ON_IF_MATCH);
}
