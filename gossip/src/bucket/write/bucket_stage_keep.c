/* Keeps the collector away from objects that no commit references yet, however long a put or a commit takes. */
#include "bucket/write/bucket_stage_inside.h"

#include "bucket/format/bucket_wire.h"
#include "bucket/write/bucket_early.h"

/* The collector hears of uploads that have lasted for this fraction of grace_ms. */
#define KEEP_AFTER_SHARE 4
#define KEEP_SHARE       8     /* KEEP is repeated so many times in a grace period, … */
#define KEEP_MS_MAX      60000 /* … and before the first round of a voter that has restarted. */

/* Asks the voters not to retire the objects that were issued since then. This only saves work. */
static int ask_to_keep(struct gossip_bucket *bucket, const struct bucket_volume *volume, uint64_t since_ms)
{
    const uint32_t period_ms = bucket->options.grace_ms / KEEP_SHARE + 1;
    const struct bucket_question question = {.volume = volume->id, .method = BUCKET_METHOD_KEEP};
    int rv = 0;
    if (bucket->time.now_ms >= volume->stages->keep_at_ms) {
        volume->stages->keep_at_ms =
            bucket->time.now_ms + (period_ms < KEEP_MS_MAX ? period_ms : KEEP_MS_MAX);
        rv = BUCKET_ASK_VOTERS(bucket, question, bucket_wire_number, &since_ms, NULL, NULL);
    }
    gossip_update_wake(bucket->update, volume->stages->keep_at_ms);
    return rv;
}

int bucket_stage_keep_objects(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct bucket_stages *stages = volume->stages;
    uint64_t since_ms;
    if (bucket->time.now_ms >= stages->last_offered_ms + bucket->options.grace_ms)
        stages->offered_ms = 0;
    since_ms = bucket_early_since_ms(volume);
    if (stages->offered_ms != 0 && (since_ms == 0 || stages->offered_ms < since_ms))
        since_ms = stages->offered_ms;
    REPLICA_LIST_EACH (const struct stage, stage, &stages->all, link)
        if (stage->began_ms != 0 && (since_ms == 0 || stage->began_ms < since_ms))
            since_ms = stage->began_ms;
    if (since_ms == 0 || bucket->time.wall_ms < since_ms + bucket->options.grace_ms / KEEP_AFTER_SHARE)
        return 0;
    return ask_to_keep(bucket, volume, since_ms);
}
