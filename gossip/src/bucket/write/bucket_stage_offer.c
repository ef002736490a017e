/* The stages of offers, which upload contents before their commit begins. */
#include "bucket/write/bucket_stage_inside.h"

#include "retention/retention.h"

#define OFFERS_RUNNING_MAX 4         /* stages of offers; further offers collect in the next one */
#define OFFERED_MAX        (1 << 19) /* contents of that one; further ones wait for their commit */
#define OFFER_CHECK_MS     5000      /* between checks whether the put of a running offer was given up */
/* Offers collect until they have this size, however low direct_bytes is. Each stage begins a new object, and readers pay two
 * requests for each object with small files. */
#define OFFER_BYTES_MIN ((uint64_t)4 << 20)

static bool has_enough_offers(const struct gossip_bucket *bucket, const struct stage *stage)
{
    return stage->new_bytes >= bucket->options.direct_bytes &&
           (stage->new_bytes >= OFFER_BYTES_MIN || stage->new_bytes >= bucket->options.object_bytes);
}

int bucket_stage_offer(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct replica_content_id *contents, size_t n,
                       const struct replica_content_id *previous)
{
    const struct replica_id none = {{0}};
    const struct stage *stage = NULL;
    int rv = 0;
    for (size_t i = 0; i < n && rv == 0; i++) {
        rv = bucket_stage_written_note(volume, &contents[i]);
        if (rv == 0 && (stage == NULL || stage->n < OFFERED_MAX))
            rv = bucket_stage_add(volume, &none, &contents[i], previous);
        stage = bucket_stage_find(volume, &none);
    }
    if (stage != NULL && has_enough_offers(bucket, stage))
        bucket->update->again = true;
    return rv;
}

/* It checks another content of a running stage each time. */
int bucket_stage_offer_tend(struct gossip_bucket *bucket, struct stage *stage, size_t running)
{
    const uint64_t now_ms = bucket->time.now_ms;
    bool is_referenced = true;
    int rv = 0;
    if (stage->phase == ADDING && running < OFFERS_RUNNING_MAX && has_enough_offers(bucket, stage)) {
        bucket_stage_match_begin(bucket, stage);
        stage->check_at_ms = now_ms + OFFER_CHECK_MS;
    }
    if (stage->phase == UPLOADING && now_ms >= stage->check_at_ms) {
        rv = retention_reasons_refer(bucket->retention, &stage->volume->id,
                                     &stage->items[stage->at++ % stage->n].content, &is_referenced);
        stage->check_at_ms = now_ms + OFFER_CHECK_MS;
    }
    if (stage->phase == UPLOADING)
        gossip_update_wake(bucket->update, stage->check_at_ms);
    return rv != 0 ? rv : !is_referenced || stage->phase == WAITING || stage->phase == DONE;
}
