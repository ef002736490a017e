/* Signs of life. Objects are never overwritten, so a sign is withdrawn by a later one that is valid for no time. A new sign
 * gets a time above that of all listed ones, whatever the clocks of their writers were. */
#include "bucket/owner/bucket_owner.h"

struct signing {
    struct bucket_job job;
    uint64_t valid_ms;
    struct bucket_key last;
};

static void visit_sign(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    struct signing *signing = job;
    (void)bucket;
    if (listed->key.epoch == signing->job.entry.bucket.epoch)
        signing->last = listed->key;
}

static int put_sign(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    const struct signing *signing = job;
    const uint64_t wall_ms = bucket->time.wall_ms;
    struct bucket_key key = {.kind = BUCKET_KEY_SIGN,
                             .epoch = signing->job.entry.bucket.epoch,
                             .time = wall_ms > signing->last.time ? wall_ms : signing->last.time + 1,
                             .value = signing->valid_ms};
    struct replica_buffer body = {.size = 0};
    (void)answer;
    gossip_random_id(&bucket->random, &key.id);
    return bucket_job_put(bucket, job, &key, &body, bucket_job_succeed);
}

/* Only signs from the future can sort after the new one, so the listing is usually empty. */
int bucket_owner_sign(struct gossip_bucket *bucket, const struct gossip_volume *entry, bool is_alive,
                      uint32_t extra_ms, bucket_done_fn *done, void *context)
{
    struct signing *signing = bucket_job_new(bucket, sizeof *signing, entry, done, context);
    if (signing == NULL)
        return REPLICA_E_NOMEM;
    signing->valid_ms =
        is_alive ? (uint64_t)BUCKET_OWNER_SIGN_PERIODS * bucket->options.owner_ms + extra_ms : 0;
    return bucket_job_list(bucket, &signing->job, BUCKET_KEY_SIGN,
                           &(struct bucket_key){.kind = BUCKET_KEY_SIGN,
                                                .epoch = entry->bucket.epoch,
                                                .time = bucket->time.wall_ms},
                           visit_sign, put_sign);
}
