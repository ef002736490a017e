#include "bucket/owner/bucket_access.h"

#include "bucket/owner/bucket_owner.h"

#include <assert.h>
#include <stdio.h>

#define SILENCE_MS 1000 /* The API waits twice as long for a status. */

void gossip_bucket_access_code(struct replica_codec *c, struct gossip_bucket_access *access)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &access->ready_n, GOSSIP_VOTERS_MAX);
    REPLICA_CODEC_EACH (c, i, &access->failures_n, GOSSIP_VOTERS_MAX) {
        struct gossip_bucket_failure *failure = &access->failures[i];

        replica_codec_begin(c);
        replica_codec_id(c, &failure->store);
        replica_codec_text(c, failure->reason, sizeof failure->reason);
        replica_codec_end(c);
    }
    replica_codec_end(c);
}

static int on_duty(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_access_roll *roll = context;
    struct gossip_bucket_access *access = &roll->access;

    assert(roll->pending_n > 0);
    roll->pending_n--;
    bucket->update->again = true;

    /* A success with a payload means that the voter's first check has not ended. */
    if (answer->code == 0 && answer->size == 0)
        access->ready_n++;

    if (answer->code == REPLICA_E_IO) {
        assert(access->failures_n < GOSSIP_VOTERS_MAX);
        struct gossip_bucket_failure *failure = &access->failures[access->failures_n++];

        failure->store = answer->from;
        snprintf(failure->reason, sizeof failure->reason, "%s", answer->reason);
    }
    return 0;
}

int bucket_access_call_roll(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                            struct bucket_access_roll *roll)
{
    const struct gossip_configuration *configuration = &bucket_entry(bucket, volume)->configuration;

    if (roll->pending_n > 0)
        return 0;
    roll->access = (struct gossip_bucket_access){.ready_n = 0};

    for (size_t i = 0; i < configuration->voters_n; i++) {
        const struct bucket_question question = {.volume = volume->id,
                                                 .to = configuration->voters[i],
                                                 .method = BUCKET_METHOD_DUTY,
                                                 .silence_ms = SILENCE_MS};

        if (replica_id_equal(&question.to, &bucket->self)) {
            roll->access.ready_n += bucket_owner_has_access(volume);
        } else if (gossip_member_is_alive(bucket->member, &question.to)) {
            const int rv = bucket_remote_ask(bucket, &question, on_duty, roll);
            if (rv != 0)
                return rv;
            roll->pending_n++;
        }
    }
    return 0;
}
