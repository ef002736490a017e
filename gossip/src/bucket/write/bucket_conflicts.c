#include "bucket/write/bucket_conflicts.h"

#include "bucket/bucket_job.h"

#define POLL_MS 10
#define WAIT_MS 2000 /* for the commits to be applied, and for a silent voter */

struct commits {
    struct replica_id own;
    struct replica_vector concurrent;
};

static void code_commits(struct replica_codec *c, struct commits *commits)
{
    replica_codec_begin(c);
    replica_codec_id(c, &commits->own);
    replica_codec_vector(c, &commits->concurrent);
    replica_codec_end(c);
}

struct inquiry {
    struct bucket_job job;
    struct commits commits;
    uint64_t until_ms;
};

int bucket_conflicts_ask(struct gossip_bucket *bucket, const struct replica_id *volume,
                         const struct replica_id *voter, const struct replica_id *commit,
                         const struct replica_vector *concurrent, bucket_done_fn *done, void *context)
{
    const struct commits commits = {*commit, *concurrent};
    const struct bucket_question question = {
        .volume = *volume, .to = *voter, .method = BUCKET_METHOD_CONFLICTS, .silence_ms = WAIT_MS};
    return BUCKET_ASK(bucket, question, code_commits, &commits, done, context);
}

static int stop_at_conflict(void *context, struct replica_path path, const struct replica_version *version)
{
    (void)context;
    (void)path;
    (void)version;
    return REPLICA_E_EXISTS;
}

static int answer_when_applied(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused)
{
    const struct inquiry *inquiry = job;
    const struct replica_volume *replica = bucket_replica(bucket, inquiry->job.context);
    int rv = REPLICA_E_BUSY;
    (void)unused;
    if (replica_vector_covers(&replica_volume_state(replica)->applied, &inquiry->commits.concurrent)) {
        bucket->update->reads++;
        rv = replica_map_history_lost_by(replica_volume_map(replica), &inquiry->commits.own, stop_at_conflict,
                                         NULL);
    } else if (bucket->time.now_ms < inquiry->until_ms) {
        bucket_job_set_timer(bucket, job, POLL_MS, answer_when_applied);
        return 0;
    }
    return bucket_job_finish(bucket, job, &(struct bucket_answer){.code = rv, .reason = ""});
}

int bucket_conflicts_method(struct gossip_bucket *bucket, struct bucket_volume *volume,
                            const struct bucket_caller *caller, const struct gossip_principal *from,
                            struct replica_pack_reader *payload)
{
    struct commits commits;
    struct inquiry *inquiry;
    (void)from;
    if (REPLICA_READ(payload, code_commits, &commits) != 0)
        return REPLICA_E_MALFORMED;
    inquiry = bucket_job_serve(bucket, sizeof *inquiry, volume, caller);
    if (inquiry == NULL)
        return REPLICA_E_NOMEM;
    inquiry->commits = commits;
    inquiry->until_ms = bucket->time.now_ms + WAIT_MS;
    return answer_when_applied(bucket, inquiry, NULL);
}
