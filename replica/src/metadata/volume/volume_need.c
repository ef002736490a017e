/* Which contents a commit needs. They are neither collected nor evicted from the moment it is proposed until
 * its delta is applied, as the map names them only then.
 *
 * A commit that arrives in an image is never applied here, so a sweep after each image removes its need records. */
#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <string.h>

#define SWEEP_RECORDS_MAX 100 /* Examined in one step: each costs up to two reads. */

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

void volume_need_begin_sweep(struct replica_volume *volume)
{
    volume->need_sweep =
        replica_log_key_need(&(struct replica_content_id){0}, &volume->state.id, &(struct replica_id){0});
}

/* Below the base, the durable map references a commit's contents. A second dot above the base still needs them. */
static bool has_left_log(const struct replica_volume *volume, const struct volume_known *known)
{
    for (size_t i = 0; i < known->n; i++)
        if (!replica_vector_covers_dot(&volume->state.base, &known->dots[i]))
            return false;
    return true;
}

/* The key ends with the volume and the commit. */
static int sweep_record(const struct replica_volume *volume, const uint8_t *key, size_t n,
                        struct replica_kv_batch *log)
{
    const uint8_t *commit_bytes = key + n - REPLICA_ID_SIZE;
    struct volume_known known;
    struct replica_id commit;
    int rv;
    if (memcmp(commit_bytes - REPLICA_ID_SIZE, volume->state.id.bytes, REPLICA_ID_SIZE) != 0)
        return 0;
    memcpy(commit.bytes, commit_bytes, REPLICA_ID_SIZE);
    rv = volume_ids_read(volume, &commit, &known);
    if (rv == 0 && has_left_log(volume, &known))
        replica_kv_batch_delete(log, key, n);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv; /* A proposal or a rescue has no dot. */
}

int volume_need_sweep(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log)
{
    struct replica_log_key *next = &volume->need_sweep;
    if (next->size == 0)
        return 0;
    struct replica_scan scan = MAP_SCAN_FROM(volume->log, *next, 1, next->size - 1);
    for (size_t i = 0; replica_scan_next(&scan); i++) {
        memcpy(next->bytes, scan.key, next->size);
        scan.rv = i < SWEEP_RECORDS_MAX ? sweep_record(volume, scan.key, scan.key_n, log) : REPLICA_E_AGAIN;
        *reads += 2;
    }
    if (replica_scan_end(&scan) == 0)
        next->size = 0;
    return scan.rv;
}
