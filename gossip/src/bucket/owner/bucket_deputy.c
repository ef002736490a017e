#include "bucket/owner/bucket_deputy.h"

#include "bucket/owner/bucket_owner.h"

#include <stdlib.h>

struct bucket_deputy {
    struct replica_id passed_over; /* zero: nobody */
    bool is_asking;
    uint64_t ask_at_ms;
};

bool bucket_deputy_passes_over(const struct bucket_volume *volume, const struct replica_id *voter)
{
    return volume != NULL && volume->deputy != NULL && replica_id_equal(&volume->deputy->passed_over, voter);
}

int bucket_deputy_method(struct gossip_bucket *bucket, struct bucket_volume *volume,
                         const struct bucket_caller *caller, const struct gossip_principal *from,
                         struct replica_pack_reader *payload)
{
    const char *error = bucket_owner_error(bucket, volume);
    (void)from;
    (void)payload;

    /* UNAVAILABLE would look like silence. */
    if (error[0] != '\0') {
        bucket_remote_fail(bucket, caller, REPLICA_E_IO, error);
        return 0;
    }

    struct replica_buffer untested = {.size = 0};
    if (!bucket_owner_has_access(volume))
        replica_pack_array(&untested, 0);
    bucket_remote_answer(bucket, caller, &untested);
    replica_buffer_close(&untested);
    return 0;
}

static int on_duty(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_deputy *deputy = context;
    deputy->is_asking = false;
    deputy->passed_over = answer->code != 0 ? answer->from : (struct replica_id){{0}};
    bucket->update->again = true;
    return 0;
}

static void close_deputy(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    if (volume->deputy != NULL)
        bucket_call_forget(bucket, volume->deputy);
    free(volume->deputy);
    volume->deputy = NULL;
}

static int tick_deputy(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    const struct replica_id first = bucket_first_voter(bucket, entry, NULL);
    struct bucket_deputy *deputy = volume->deputy;
    if (entry->deleted || entry->bucket.is_fenced || replica_id_equal(&first, &bucket->self) ||
        !gossip_configuration_is_voter(&entry->configuration, &bucket->self)) {
        close_deputy(bucket, volume);
        return 0;
    }
    if (deputy == NULL && (deputy = volume->deputy = calloc(1, sizeof *deputy)) == NULL)
        return REPLICA_E_NOMEM;
    if (deputy->is_asking)
        return 0;
    if (bucket->time.now_ms < deputy->ask_at_ms) {
        gossip_update_wake(bucket->update, deputy->ask_at_ms);
        return 0;
    }
    deputy->is_asking = true;
    deputy->ask_at_ms = bucket->time.now_ms + bucket->options.owner_ms;
    return bucket_remote_ask(
        bucket, &(struct bucket_question){.volume = volume->id, .to = first, .method = BUCKET_METHOD_DUTY},
        on_duty, deputy);
}

const struct bucket_part bucket_deputy_part = {.tick = tick_deputy, .close = close_deputy};
