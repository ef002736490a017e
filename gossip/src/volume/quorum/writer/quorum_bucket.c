#include "volume/quorum/writer/quorum_bucket.h"

int quorum_bucket_refusal(const struct gossip_volume *entry, const char **ret_reason)
{
    *ret_reason = entry->deleted
                      ? "the volume was deleted"
                      : "the volume is read-only, because it was recovered elsewhere and that copy now "
                        "owns its bucket; write to the recovered volume";
    return entry->deleted ? REPLICA_E_DELETED : entry->bucket.is_fenced ? REPLICA_E_READONLY : 0;
}
