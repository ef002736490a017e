#include "bucket/owner/bucket_idle.h"

#include "bucket/owner/bucket_owner.h"
#include "replica/mutant.h"

#define CHECK_MS_MAX     1900 /* A commit waits less than 2 s for a bucket that does not answer. */
#define SEARCHES_SKIPPED 23   /* An hourly search becomes a daily one. */

static bool can_be_idle(const struct gossip_bucket *bucket, const struct gossip_volume *entry)
{
    return bucket->options.idle_ms != 0 && gossip_volume_is_pvc(entry);
}

static bool is_idle_for(const struct gossip_bucket *bucket, const struct bucket_volume *volume, uint64_t ms)
{
    return bucket->time.now_ms >=
               volume->idle.active_ms + ms + (uint64_t)BUCKET_OWNER_SIGN_PERIODS * bucket->options.owner_ms &&
           can_be_idle(bucket, bucket_entry(bucket, volume));
}

uint32_t bucket_idle_sign_delay_ms(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    return is_idle_for(bucket, volume, 0) ? bucket->options.idle_ms : 0;
}

/* The first search after the grace period still runs on time, because it finds the garbage of the last commit. */
uint64_t bucket_idle_search_delay_ms(const struct gossip_bucket *bucket, const struct bucket_volume *volume,
                                     uint32_t period_ms)
{
    return is_idle_for(bucket, volume, (uint64_t)bucket->options.grace_ms + period_ms)
               ? (uint64_t)SEARCHES_SKIPPED * period_ms
               : 0;
}

static int on_checked(struct gossip_bucket *bucket, void *volume, const struct bucket_answer *answer)
{
    (void)bucket;
    (void)answer; /* A failure of the bucket does not stop commits. */
    ((struct bucket_volume *)volume)->idle.check_until_ms = 0;
    return 0;
}

int bucket_idle_admit(struct gossip_bucket *bucket, const struct gossip_volume *entry)
{
    struct bucket_volume *volume = can_be_idle(bucket, entry) ? bucket_find(bucket, &entry->id) : NULL;
    if (volume == NULL || REPLICA_MUTANT(IDLE_COMMIT_UNCHECKED))
        return 0;
    if (bucket_owner_is_fenced(bucket, volume))
        return REPLICA_E_READONLY;
    if (is_idle_for(bucket, volume, 0)) {
        volume->idle.active_ms = bucket->time.now_ms;
        volume->idle.check_until_ms = bucket->time.now_ms + CHECK_MS_MAX;
        if (bucket_owner_check(bucket, volume, on_checked, volume) != 0)
            return REPLICA_E_NOMEM;
    }
    return bucket->time.now_ms < volume->idle.check_until_ms ? REPLICA_E_BUSY : 0;
}

static int note_commit(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct gossip_note *note)
{
    if (note->kind == GOSSIP_NOTE_APPLIED)
        volume->idle.active_ms = bucket->time.now_ms;
    return 0;
}

const struct bucket_part bucket_idle_part = {.note = note_commit};
