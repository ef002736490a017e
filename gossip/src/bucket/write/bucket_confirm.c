/* A voter's check of objects: one HEAD for each, and one commit that retires the missing ones. */
#include "bucket/write/bucket_confirm.h"

#include "bucket/owner/bucket_owner.h"
#include "bucket/write/bucket_register.h"
#include "gossip/answer.h"
#include "replica/mutant.h"

#include <assert.h>

#define HEADS_MAX  32   /* in flight for one check */
#define SILENCE_MS 5000 /* of the bucket, after which the objects count as unconfirmed */

struct head {
    struct checking *checking;
    struct replica_object object; /* Size 0: this voter's catalog does not have it. */
    bool is_pending;
};

struct checking {
    struct bucket_job job;
    struct bucket_volume *volume;
    struct replica_op_list retirements;
    bool has_retired, has_unanswered;
    /* A missing object is not in this voter's catalog. A writer must not get arbitrary ids retired. */
    bool is_behind;
    size_t n, started_n, pending_n;
    struct head heads[];
};

static void forget_heads(struct gossip_bucket *bucket, struct checking *checking)
{
    for (size_t i = 0; i < checking->started_n; i++)
        if (checking->heads[i].is_pending)
            bucket_call_forget(bucket, &checking->heads[i]);
}

static void close_checking(struct gossip_bucket *bucket, void *job)
{
    struct checking *checking = job;
    forget_heads(bucket, checking);
    replica_op_list_close(&checking->retirements);
}

static int give_verdict(struct gossip_bucket *bucket, void *job, const struct bucket_answer *commit)
{
    const struct checking *checking = job;
    if (commit->code != 0 || checking->is_behind)
        return bucket_job_fail(bucket, job, REPLICA_E_BUSY, "an object is missing from the bucket");
    if (checking->has_retired)
        return bucket_job_fail(bucket, job, REPLICA_E_STALE, "an object was retired");
    if (checking->has_unanswered)
        return bucket_job_fail(bucket, job, REPLICA_E_IO, "the bucket did not answer");
    return bucket_job_succeed(bucket, job, NULL);
}

/* ownership is NULL after a timeout. */
static int retire_missing(struct gossip_bucket *bucket, void *job, const struct bucket_answer *ownership)
{
    struct checking *checking = job;
    bucket_job_set_timer(bucket, job, 0, NULL);
    if (ownership == NULL || ownership->code != 0) {
        checking->has_unanswered = true;
        return give_verdict(bucket, job, &(struct bucket_answer){.reason = ""});
    }
    checking->has_retired = true;
    return bucket_call_commit(bucket, &checking->volume->id, &checking->retirements, give_verdict, job);
}

/* The answer to a HEAD has no body, so a missing bucket and a gateway without a back end look like a missing object. */
static int end_heads(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused)
{
    struct checking *checking = job;
    (void)unused;
    checking->has_unanswered = checking->has_unanswered || checking->pending_n > 0;
    forget_heads(bucket, checking);
    if (checking->retirements.op_count == 0)
        return give_verdict(bucket, job, &(struct bucket_answer){.reason = ""});
    bucket_job_set_timer(bucket, job, SILENCE_MS, retire_missing);
    return bucket_owner_check(bucket, checking->volume, retire_missing, job);
}

static bucket_done_fn start_heads;

static int on_head(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct head *head = context;
    struct checking *checking = head->checking;
    const uint64_t size = GOSSIP_ANSWER(uint64_t, answer->data, answer->size);
    int rv = 0;
    head->is_pending = false;
    checking->pending_n--;
    if (answer->code != 0 && answer->code != REPLICA_E_NOTFOUND)
        checking->has_unanswered = true;
    else if (head->object.size == 0)
        checking->is_behind = checking->is_behind || size == 0;
    else if (size != head->object.size && !REPLICA_MUTANT(BUCKET_RELY_ON_MISSING))
        rv = replica_catalog_edit_retire(&checking->retirements, &head->object.id);
    return rv != 0 ? rv : start_heads(bucket, checking, NULL);
}

static int start_head(struct gossip_bucket *bucket, struct checking *checking, struct head *head)
{
    char key[REPLICA_CATALOG_KEY_SIZE];
    const int rv = bucket_register_batch_find_object(bucket, bucket_replica(bucket, checking->volume),
                                                     &head->object.id, &head->object);
    checking->has_retired = checking->has_retired || rv == REPLICA_E_STALE;
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv == REPLICA_E_STALE ? 0 : rv;
    head->is_pending = true;
    checking->pending_n++;
    replica_catalog_object_key(&head->object.id, key);
    return bucket_call_shell(bucket, bucket_call_new_order(GOSSIP_BUCKET_HEAD, &checking->job.entry, key),
                             on_head, head);
}

static int start_heads(struct gossip_bucket *bucket, void *job, const struct bucket_answer *unused)
{
    struct checking *checking = job;
    int rv = 0;
    (void)unused;
    while (rv == 0 && checking->started_n < checking->n && checking->pending_n < HEADS_MAX &&
           !checking->has_unanswered)
        rv = start_head(bucket, checking, &checking->heads[checking->started_n++]);
    bucket_job_set_timer(bucket, job, checking->pending_n > 0 ? SILENCE_MS : 0, end_heads);
    return rv;
}

int bucket_confirm_check(struct gossip_bucket *bucket, struct bucket_volume *volume,
                         const struct replica_id *objects, size_t n, bucket_done_fn *done, void *context)
{
    struct checking *checking = bucket_job_new(bucket, sizeof *checking + n * sizeof(struct head),
                                               bucket_entry(bucket, volume), done, context);
    assert(n <= BUCKET_CONFIRM_OBJECTS_MAX);
    if (checking == NULL)
        return REPLICA_E_NOMEM;
    checking->job.close = close_checking;
    checking->volume = volume;
    for (size_t i = 0; i < n; i++) {
        size_t first = 0;
        while (!replica_id_equal(&objects[first], &objects[i]))
            first++;
        if (first == i)
            checking->heads[checking->n++] = (struct head){.checking = checking, .object.id = objects[i]};
    }
    return start_heads(bucket, checking, NULL);
}

int bucket_confirm_method(struct gossip_bucket *bucket, struct bucket_volume *volume,
                          const struct bucket_caller *caller, const struct gossip_principal *from,
                          struct replica_pack_reader *payload)
{
    struct replica_id objects[BUCKET_CONFIRM_OBJECTS_MAX];
    struct bucket_objects request = {.ids = objects};
    struct bucket_job *job;
    (void)from;
    if (REPLICA_READ(payload, bucket_wire_confirm, &request) != 0)
        return REPLICA_E_MALFORMED;
    job = bucket_job_serve(bucket, sizeof *job, volume, caller);
    return job == NULL ? REPLICA_E_NOMEM
                       : bucket_confirm_check(bucket, volume, objects, request.n, bucket_job_finish, job);
}
