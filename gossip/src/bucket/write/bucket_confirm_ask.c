/* A writer's side of a confirmation. It asks about one batch of objects at a time, and reloads after a retirement. */
#include "bucket/write/bucket_confirm.h"

#define RETRY_MS    500
#define OBJECTS_MAX ((size_t)1 << 21) /* in 68 MiB of memory; further ones are not checked */

struct asking {
    struct bucket_job job;
    struct bucket_confirm *confirm;
    size_t first, end; /* the set's slots in the current batch */
};

struct adding {
    struct replica_set *objects;
    bool has_any;
};

static int add_object(void *context, const struct replica_location *location)
{
    struct adding *adding = context;
    struct replica_set *objects = adding->objects;
    if (location->is_retired || location->extent.is_hole)
        return 0;
    adding->has_any = true;
    for (uint32_t i = 0; i < replica_catalog_parts(location) && objects->n < OBJECTS_MAX; i++) {
        const struct replica_id object = replica_catalog_part(location, i).object;
        if (REPLICA_SET_ADD(objects, struct replica_id, &object) == NULL)
            return REPLICA_E_NOMEM;
    }
    return 0;
}

int bucket_confirm_ask_add(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                           struct bucket_confirm *confirm, const struct replica_content_id *content,
                           bool *ret_has_any)
{
    const struct replica_volume *replica = bucket_replica(bucket, volume);
    struct adding adding = {.objects = &confirm->objects};
    const int rv =
        replica_catalog_locations(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                  content, &bucket->update->reads, add_object, &adding);
    *ret_has_any = adding.has_any;
    return rv;
}

/* Fills the batch from the slot `first` on, and sets `end`. False: no object is left. */
static bool fill_batch(struct asking *asking, struct bucket_objects *batch)
{
    const struct replica_id *id;
    batch->n = 0;
    for (asking->end = asking->first;
         batch->n < BUCKET_CONFIRM_OBJECTS_MAX &&
         (id = replica_set_seek(&asking->confirm->objects, &asking->end)) != NULL;
         asking->end++)
        batch->ids[batch->n++] = *id;
    return batch->n > 0;
}

static int run_asking(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct asking *asking = job;
    const struct bucket_question question = {.volume = asking->job.entry.id, .method = BUCKET_METHOD_CONFIRM};
    struct replica_id ids[BUCKET_CONFIRM_OBJECTS_MAX];
    struct bucket_objects batch = {.ids = ids};
    BUCKET_TASK (job) {
        while (fill_batch(asking, &batch)) {
            BUCKET_TRY(job,
                       BUCKET_ASK(bucket, question, bucket_wire_confirm, &batch, bucket_job_resume, job));
            /* A writer without permission is refused at PREPARE. */
            if (answer->code == REPLICA_E_DENIED)
                break;
            if (answer->code == REPLICA_E_IO)
                return bucket_job_finish(bucket, job, answer);
            if (answer->code == REPLICA_E_STALE)
                BUCKET_TRY(job, bucket_job_reload(bucket, job, bucket_job_resume));
            asking->confirm->is_stalled = answer->code != 0;
            if (asking->confirm->is_stalled)
                BUCKET_AWAIT(job, bucket_job_sleep(bucket, job, RETRY_MS));
            else
                asking->first = asking->end;
        }
    }
    return bucket_job_succeed(bucket, job, NULL);
}

int bucket_confirm_ask(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                       struct bucket_confirm *confirm, bucket_done_fn *done, void *context)
{
    struct asking *asking =
        bucket_job_new(bucket, sizeof *asking, bucket_entry(bucket, volume), done, context);
    if (asking == NULL)
        return REPLICA_E_NOMEM;
    asking->confirm = confirm;
    return bucket_job_run(bucket, asking, run_asking);
}
