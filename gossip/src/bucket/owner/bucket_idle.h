/* A PVC is *idle* once it has had no commit for as long as a sign of life is valid. Its archiver then writes fewer signs,
 * and looks for garbage less often. It would notice a recovery late, so each voter checks the claims before it accepts the
 * next proposal. As with the signs themselves, safety does not depend on that check. */
#ifndef GOSSIP_SRC_BUCKET_IDLE_H
#define GOSSIP_SRC_BUCKET_IDLE_H

#include "bucket/bucket.h"

/* How much later than usual the next sign of life is due; 0 unless the volume is idle. */
uint32_t bucket_idle_sign_delay_ms(const struct gossip_bucket *bucket, const struct bucket_volume *volume);
/* The same for a search for garbage that has this period. */
uint64_t bucket_idle_search_delay_ms(const struct gossip_bucket *bucket, const struct bucket_volume *volume,
                                     uint32_t period_ms);
/* Decides whether this voter accepts a new proposal, and ends the idleness.
 * Errors: BUSY (the check is running; call again), READONLY (the prefix has another owner), NOMEM. */
int bucket_idle_admit(struct gossip_bucket *bucket, const struct gossip_volume *entry);

extern const struct bucket_part bucket_idle_part;

#endif
