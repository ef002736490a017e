/* Need records: replica/need.h. */
#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <string.h>

void replica_volume_need_remove(struct replica_volume *volume, const struct replica_id *commit,
                                const struct replica_content_id *content, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_need(content, &volume->state.id, commit);
    replica_kv_batch_delete(log, key.bytes, key.size);
}

void replica_volume_need(struct replica_volume *volume, const struct replica_id *commit,
                         const struct replica_content_id *content, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_need(content, &volume->state.id, commit);
    replica_kv_batch_put(log, key.bytes, key.size, "", 0);
}

int replica_volume_need_exists(struct replica_kv *log, const struct replica_id *volume,
                               const struct replica_content_id *content, bool *ret_needed)
{
    return map_reference_exists(log, 'q', volume, content, ret_needed);
}

int replica_volume_need_each(const struct replica_volume *volume, const struct replica_content_id *content,
                             int (*visit)(void *context, const struct replica_id *commit), void *context)
{
    struct replica_id commit = {{0}};
    const struct replica_log_key first = replica_log_key_need(content, &volume->state.id, &commit);
    struct replica_scan scan =
        MAP_SCAN_FROM(volume->log, first, first.size - REPLICA_ID_SIZE, REPLICA_ID_SIZE);
    while (replica_scan_next(&scan)) {
        memcpy(commit.bytes, scan.rest, REPLICA_ID_SIZE);
        scan.rv = visit(context, &commit);
    }
    return replica_scan_end(&scan);
}
