/* A voter's part in the ownership of a volume's prefix.
 *
 *   UNKNOWN ◀─▶ CONFIRMED ──▶ LOST ──▶ fenced in the registry
 *      └──────────────────────▲
 *
 * Every check moves the state. The archiver checks every owner_ms, and then writes a sign of life. Any other voter checks
 * only until it succeeds, so that a lack of access shows before the volume depends on that voter. LOST is final: this
 * voter writes and deletes nothing more, even while it cannot reach the registry. */
#include "bucket/owner/bucket_owner.h"

#include "bucket/format/bucket_record.h"
#include "bucket/owner/bucket_idle.h"
#include "bucket/owner/bucket_witness.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define RETRY_MS      2000 /* after a failure, unless owner_ms is shorter */
#define TRIAL_POLL_MS 5
#define FENCED_TEXT                                                                                          \
    "so this volume is read-only permanently; copy its files to a new volume with `remora volume clone`"

enum owner_state { OWNER_UNKNOWN, OWNER_CONFIRMED, OWNER_LOST };

struct bucket_owner {
    struct bucket_volume *volume;
    enum owner_state state;
    uint64_t epoch;        /* to which the state applies; a takeover moves the volume to the next one */
    uint64_t signed_epoch; /* of the last sign that this voter has begun */
    bool is_signing, is_testing, is_fencing;
    bool is_withdrawal; /* The last sign that this voter has begun is one. */
    uint32_t delay_ms;  /* The last sign is valid for so much longer, because the volume was idle. */
    uint64_t sign_at_ms, test_at_ms, fence_at_ms;
    char error[BUCKET_REASON_MAX];
};

static struct bucket_owner *open_owner(struct bucket_volume *volume)
{
    if (volume->owner == NULL && (volume->owner = calloc(1, sizeof *volume->owner)) != NULL)
        volume->owner->volume = volume;
    return volume->owner;
}

bool bucket_owner_is_confirmed(const struct bucket_volume *volume)
{
    return volume->owner != NULL && volume->owner->state == OWNER_CONFIRMED &&
           !bucket_witness_is_refused(volume);
}

bool bucket_owner_has_access(const struct bucket_volume *volume)
{
    return bucket_owner_is_confirmed(volume) && volume->owner->error[0] == '\0';
}

bool bucket_owner_is_fenced(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    return bucket_entry(bucket, volume)->bucket.is_fenced ||
           (volume->owner != NULL && volume->owner->state == OWNER_LOST);
}

bool bucket_owner_is_silent(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    const uint64_t valid_ms = (uint64_t)BUCKET_OWNER_SIGN_PERIODS * bucket->options.owner_ms;
    return bucket_owner_is_fenced(bucket, volume) ||
           (entry->deleted && bucket->time.wall_ms > entry->deleted_ms + valid_ms);
}

const char *bucket_owner_error(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    if (bucket_entry(bucket, volume)->bucket.is_fenced &&
        (volume->owner == NULL || volume->owner->state != OWNER_LOST))
        return "the prefix in the bucket has another owner, or a newer state that `remora volume recover` "
               "can bring back, " FENCED_TEXT;
    return volume->owner == NULL ? "" : volume->owner->error;
}

/* Checks */

static void follow_epoch(const struct gossip_bucket *bucket, struct bucket_owner *owner)
{
    const uint64_t epoch = bucket_entry(bucket, owner->volume)->bucket.epoch;
    if (owner->epoch != epoch && owner->state != OWNER_UNKNOWN) {
        owner->state = OWNER_UNKNOWN;
        owner->error[0] = '\0';
        owner->sign_at_ms = 0;
    }
    owner->epoch = epoch;
}

static bucket_done_fn on_claims;

static int poll_trial(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused)
{
    (void)unused;
    return on_claims(bucket, job, &(struct bucket_answer){.reason = ""});
}

/* The claim that this voter has found may be a copy on another server. */
static int confirm_claim(struct gossip_bucket *bucket, struct bucket_job *job, struct bucket_owner *owner)
{
    const int rv = bucket_witness_verdict(bucket, owner->volume);
    if (rv == REPLICA_E_AGAIN) {
        bucket_job_set_timer(bucket, job, TRIAL_POLL_MS, poll_trial);
        return 0;
    }
    if (rv == REPLICA_E_MISMATCH)
        return bucket_job_fail(
            bucket, job, REPLICA_E_IO,
            "the other storage nodes do not see what this one writes to %s; give them all the same endpoint",
            job->entry.bucket.address);
    if (rv == 0 && owner->state == OWNER_UNKNOWN) {
        owner->state = OWNER_CONFIRMED;
        bucket->update->again = true;
    }
    return rv != 0 ? rv : bucket_job_succeed(bucket, job, NULL);
}

static int on_claims(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    const struct bucket_job *job = context;
    struct bucket_volume *volume = bucket_find(bucket, &job->entry.id);
    struct bucket_owner *owner = volume == NULL ? NULL : open_owner(volume);
    if (volume == NULL)
        return bucket_job_fail(bucket, context, REPLICA_E_DELETED, "the volume was deleted");
    if (owner == NULL)
        return REPLICA_E_NOMEM;
    if (job->entry.bucket.epoch != bucket_entry(bucket, volume)->bucket.epoch)
        return bucket_job_fail(bucket, context, REPLICA_E_BUSY,
                               "the cluster was recovered meanwhile; try again");
    follow_epoch(bucket, owner);
    if (answer->code == REPLICA_E_EXISTS && owner->state != OWNER_LOST) {
        owner->state = OWNER_LOST;
        snprintf(owner->error, sizeof owner->error, "%s, " FENCED_TEXT, answer->reason);
        bucket->update->again = true;
    }
    if (bucket_owner_is_fenced(bucket, volume))
        return bucket_job_fail(bucket, context, REPLICA_E_READONLY, "%s", bucket_owner_error(bucket, volume));
    if (answer->code == REPLICA_E_DELETED) /* Nothing may be written until the registry has caught up. */
        owner->state = OWNER_UNKNOWN;
    if (answer->code == REPLICA_E_MISMATCH) { /* Nothing may be written to this server. */
        owner->state = OWNER_UNKNOWN;
        return bucket_witness_note_empty(bucket, volume) != 0
                   ? REPLICA_E_NOMEM
                   : bucket_job_fail(bucket, context, REPLICA_E_IO, "%s", answer->reason);
    }
    return answer->code == 0 ? confirm_claim(bucket, context, owner)
                             : bucket_job_finish(bucket, context, answer);
}

void bucket_owner_yield_to_point(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    volume->owner->state = OWNER_LOST;
    snprintf(volume->owner->error, sizeof volume->owner->error,
             "the bucket has commits that the storage nodes have lost (`remora volume recover NEW --from %s` "
             "brings them back), " FENCED_TEXT,
             bucket_entry(bucket, volume)->bucket.address);
    bucket->update->again = true;
}

static int check_claims(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_job *job = context;
    (void)answer;
    return bucket_owner_claim_only(bucket, &job->entry, on_claims, job);
}

int bucket_owner_check(struct gossip_bucket *bucket, struct bucket_volume *volume, bucket_done_fn *done,
                       void *context)
{
    struct bucket_job *job = bucket_job_new(bucket, sizeof *job, bucket_entry(bucket, volume), done, context);
    return job == NULL ? REPLICA_E_NOMEM : check_claims(bucket, job, NULL);
}

int bucket_owner_announce(struct gossip_bucket *bucket, struct bucket_volume *volume,
                          const struct replica_buffer *keys, bucket_done_fn *done, void *context)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    struct bucket_key key = {
        .kind = BUCKET_KEY_DELETION, .epoch = entry->bucket.epoch, .time = bucket->time.wall_ms};
    struct bucket_job *job = bucket_job_new(bucket, sizeof *job, entry, done, context);
    struct replica_buffer record;
    if (job == NULL)
        return REPLICA_E_NOMEM;
    if (bucket_owner_is_fenced(bucket, volume)) /* The check then fails, and nothing was written. */
        return check_claims(bucket, job, NULL);
    gossip_random_id(&bucket->random, &key.id);
    replica_buffer_init(&record);
    bucket_record_pack_announcement(&record, keys);
    return bucket_job_put(bucket, job, &key, &record,
                          REPLICA_MUTANT(ANNOUNCE_WITHOUT_CHECK) ? bucket_job_succeed : check_claims);
}

/* Signs of life */

static int on_signed(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_owner *owner = context;
    const uint32_t period_ms = bucket->options.owner_ms;
    const bool is_outdated = owner->signed_epoch != bucket_entry(bucket, owner->volume)->bucket.epoch;
    owner->is_signing = false;
    if (answer->code != 0)
        owner->delay_ms = 0;
    if (is_outdated)
        owner->sign_at_ms = 0;
    else if (answer->code != 0)
        owner->sign_at_ms = bucket->time.now_ms + (period_ms < RETRY_MS ? period_ms : RETRY_MS);
    else if (owner->is_withdrawal)
        owner->sign_at_ms = UINT64_MAX;
    if (owner->state != OWNER_LOST)
        snprintf(owner->error, sizeof owner->error, "%s",
                 answer->code == 0 || is_outdated ? "" : answer->reason);
    bucket->update->again = true;
    return 0;
}

static int on_checked(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_owner *owner = context;
    if (answer->code != 0 || bucket->is_stopping)
        return on_signed(bucket, owner, answer);
    return bucket_owner_sign(bucket, bucket_entry(bucket, owner->volume), !owner->is_withdrawal,
                             owner->delay_ms, on_signed, owner);
}

/* A deleted volume withdraws its sign once, and writes signs again if it is undeleted. */
static int sign_when_due(struct gossip_bucket *bucket, struct bucket_owner *owner, bool is_deleted)
{
    if (owner->is_signing || owner->is_testing)
        return 0;
    const uint32_t delay_ms = is_deleted ? 0 : bucket_idle_sign_delay_ms(bucket, owner->volume);
    if (delay_ms == 0 || owner->sign_at_ms == 0)
        owner->delay_ms = 0;
    if (is_deleted == owner->is_withdrawal && bucket->time.now_ms < owner->sign_at_ms + owner->delay_ms) {
        gossip_update_wake(bucket->update, owner->sign_at_ms + owner->delay_ms);
        return 0;
    }
    owner->delay_ms = delay_ms;
    owner->is_signing = true;
    owner->signed_epoch = bucket_entry(bucket, owner->volume)->bucket.epoch;
    owner->is_withdrawal = is_deleted;
    owner->sign_at_ms = bucket->time.now_ms + bucket->options.owner_ms;
    return bucket_owner_check(bucket, owner->volume, on_checked, owner);
}

/* Tests of a voter that does not archive */

static int on_tested(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_owner *owner = context;

    owner->is_testing = false;
    bucket->update->again = true;
    if (owner->state == OWNER_LOST)
        return 0;

    /* A check that a recovery has overtaken says nothing about access. */
    if (answer->code == 0 || answer->code == REPLICA_E_BUSY)
        owner->error[0] = '\0';
    else
        snprintf(owner->error, sizeof owner->error, "%s", answer->reason);
    return 0;
}

static int test_when_due(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);

    if (entry->deleted || bucket->is_stopping || bucket_owner_has_access(volume) ||
        !gossip_configuration_is_voter(&entry->configuration, &bucket->self))
        return 0;

    struct bucket_owner *owner = open_owner(volume);
    if (owner == NULL)
        return REPLICA_E_NOMEM;
    if (owner->is_signing || owner->is_testing)
        return 0;
    if (bucket->time.now_ms < owner->test_at_ms) {
        gossip_update_wake(bucket->update, owner->test_at_ms);
        return 0;
    }

    owner->is_testing = true;
    owner->test_at_ms = bucket->time.now_ms + bucket->options.owner_ms;
    return bucket_owner_check(bucket, volume, on_tested, owner);
}

/* Fencing */

static int on_fenced(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_owner *owner = context;
    (void)answer; /* The registry shows whether it has worked. */
    owner->is_fencing = false;
    owner->fence_at_ms = bucket->time.now_ms + RETRY_MS;
    return 0;
}

static int fence_when_due(struct gossip_bucket *bucket, struct bucket_owner *owner,
                          const struct gossip_volume *entry)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_SET,
                    .name = entry->name,
                    .settings.bucket = {.epoch = owner->epoch, .is_fenced = true}}};
    if (owner->is_fencing)
        return 0;
    if (bucket->time.now_ms < owner->fence_at_ms) {
        gossip_update_wake(bucket->update, owner->fence_at_ms);
        return 0;
    }
    owner->is_fencing = true;
    return bucket_call_peer(bucket, &request, on_fenced, owner);
}

static int tick_owner(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    const struct replica_id archiver = bucket_choose_archiver(bucket, entry);
    if (entry->bucket.is_fenced)
        return 0;
    if (volume->owner != NULL)
        follow_epoch(bucket, volume->owner);
    if (bucket_owner_is_fenced(bucket, volume)) /* The name of a deleted volume may be another's by now. */
        return entry->deleted ? 0 : fence_when_due(bucket, volume->owner, entry);
    if (!replica_id_equal(&archiver, &bucket->self) || bucket->is_stopping ||
        bucket_owner_is_silent(bucket, volume)) {
        if (volume->owner != NULL)
            volume->owner->sign_at_ms = 0; /* The next archiver may withdraw the sign. */
        return test_when_due(bucket, volume);
    }
    return open_owner(volume) == NULL ? REPLICA_E_NOMEM
                                      : sign_when_due(bucket, volume->owner, entry->deleted);
}

static void close_owner(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    if (volume->owner == NULL)
        return;
    bucket_job_cancel(bucket, volume->owner);
    bucket_call_forget(bucket, volume->owner);
    free(volume->owner);
    volume->owner = NULL;
}

static void check_owner(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    const struct bucket_owner *owner = volume->owner;
    if (owner == NULL)
        return;
    /* A flag without its call would stop the signs of life, or the fencing, forever. */
    assert(owner->is_signing + owner->is_testing == bucket_job_is_running(bucket, owner));
    assert(owner->is_fencing == bucket_call_has_callback(bucket, owner));
    assert(owner->sign_at_ms != UINT64_MAX || owner->is_withdrawal);
    assert(owner->state == OWNER_UNKNOWN || owner->epoch != 0);
    assert(owner->state != OWNER_LOST || owner->error[0] != '\0');
}

const struct bucket_part bucket_owner_part = {
    .tick = tick_owner, .close = close_owner, .check_invariants = check_owner};
