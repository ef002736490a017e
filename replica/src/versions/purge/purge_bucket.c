#include "replica/purge_bucket.h"

#include "metadata/volume/log_key.h"
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/purge.h"

struct replica_id replica_purge_bucket_goal(const struct replica_volume *volume)
{
    const struct replica_purge_state *state = replica_purge_state(volume);
    struct replica_id goal = state->digest;
    replica_u64_encode(state->erased_seq, goal.bytes);
    return goal;
}

int replica_purge_bucket_load(const struct replica_volume *volume, struct replica_id *ret_goal)
{
    const struct replica_log_key key = replica_log_key_wiped(&volume->state.id);
    struct replica_buffer value = {.size = 0};
    const int rv = replica_kv_get(volume->log, key.bytes, key.size, &value);
    *ret_goal = (struct replica_id){{0}};
    if (rv == 0 && value.size == REPLICA_ID_SIZE)
        memcpy(ret_goal->bytes, value.data, REPLICA_ID_SIZE);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void replica_purge_bucket_save(const struct replica_volume *volume, const struct replica_id *goal,
                               struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_wiped(&volume->state.id);
    replica_kv_batch_put(log, key.bytes, key.size, goal->bytes, REPLICA_ID_SIZE);
}
