#include "bucket/owner/bucket_prefix.h"

#include "bucket/owner/bucket_owner.h"
#include "replica/bookkeeping.h"
#include "volume/quorum/quorum.h"

#include <stdio.h>

static bucket_done_fn on_parent;

static int read_parent(struct gossip_bucket *bucket, struct bucket_job *job)
{
    char *slash = strrchr(job->entry.bucket.address, '/');
    if (slash[-1] == '/') /* That is the scheme's. */
        return bucket_job_succeed(bucket, job, NULL);
    *slash = '\0';
    return bucket_owner_read(bucket, &job->entry, on_parent, job);
}

static int on_parent(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    const struct bucket_ownership *ownership = (const void *)answer->data;
    struct bucket_job *job = context;
    if (answer->code == REPLICA_E_DENIED) /* Its own parents are then denied too. */
        return bucket_job_succeed(bucket, job, NULL);
    if (answer->code != 0)
        return bucket_job_finish(bucket, job, answer);
    if (ownership->epoch == 0)
        return read_parent(bucket, job);
    return bucket_job_fail(bucket, job, REPLICA_E_REFUSED,
                           "the prefix is in use: it lies in %s, where another volume is stored; "
                           "choose a prefix outside of that one",
                           job->entry.bucket.address);
}

int bucket_prefix_check_parents(struct gossip_bucket *bucket, const char *address, bucket_done_fn *done,
                                void *context)
{
    struct bucket_job *job =
        bucket_job_new(bucket, sizeof *job, &(struct gossip_volume){.deleted = false}, done, context);
    if (job == NULL)
        return REPLICA_E_NOMEM;
    snprintf(job->entry.bucket.address, sizeof job->entry.bucket.address, "%s", address);
    return read_parent(bucket, job);
}

const struct gossip_volume *bucket_prefix_predecessor(const struct gossip_bucket *bucket, const char *address)
{
    const struct gossip_volume *last = NULL;
    for (size_t i = 0; i < gossip_control_volumes(bucket->control); i++) {
        const struct gossip_volume *entry = gossip_control_volume_at(bucket->control, i);
        if (entry->deleted && strcmp(entry->bucket.address, address) == 0 &&
            (last == NULL || entry->deleted_ms > last->deleted_ms))
            last = entry;
    }
    return last;
}

/* A replica without any commit, even of the catalog, may have been erased. A recovered volume may have files but no log. */
static bool was_never_written(const struct replica_volume *replica)
{
    const struct replica_volume_state *state = replica_volume_state(replica);
    return !state->map_lost && state->applied.n > 0 &&
           replica_vector_covers(&state->applied, &state->committed) && state->last_commit_ms == 0 &&
           replica_bookkeeping_inodes_without(replica) == 0;
}

static int compare_owner(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    const struct bucket_ownership *ownership = (const void *)answer->data;
    struct bucket_job *job = context;
    if (ownership->epoch != job->entry.bucket.epoch || !replica_id_equal(&ownership->owner, &job->entry.id))
        return bucket_job_fail(bucket, job, REPLICA_E_EXISTS, "the prefix has another owner");
    return bucket_job_succeed(bucket, job, NULL);
}

int bucket_prefix_check_abandoned(struct gossip_bucket *bucket, const struct gossip_volume *predecessor,
                                  bucket_done_fn *done, void *context)
{
    const struct replica_volume *replica = attached_volume_replica(bucket->table, &predecessor->id);
    struct bucket_job *job = bucket_job_new(bucket, sizeof *job, predecessor, done, context);
    if (job == NULL)
        return REPLICA_E_NOMEM;
    if (predecessor->bucket.is_fenced || replica == NULL || !was_never_written(replica))
        return bucket_job_fail(bucket, job, REPLICA_E_EXISTS, "the deleted volume may have data");
    return bucket_owner_read(bucket, predecessor, bucket_job_then(job, compare_owner), job);
}
