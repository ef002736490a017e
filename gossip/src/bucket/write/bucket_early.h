/* Uploads the spans of files that are still being written (volume/quorum/early/quorum_early.h). The file's content later inherits
 * their locations, at its own slots.
 *
 *   QUEUED ──▸ RUNNING ──▸ ENDED      Spans that are still QUEUED when the file becomes a content are left to its commit.
 *
 * Invariant: only the chunks of a span are uploaded, so the catalog never covers it, and no commit can count it. */
#ifndef GOSSIP_SRC_BUCKET_EARLY_H
#define GOSSIP_SRC_BUCKET_EARLY_H

#include "bucket/write/bucket_upload.h"
#include "replica/span.h"

/* Errors of all: NOMEM. */
int bucket_early_add(struct gossip_bucket *bucket, const struct replica_id *id, uint64_t number,
                     const struct replica_span *span);
/* Takes the chunks out of the plan that early uploads bring, and puts them into plan->awaited. */
int bucket_early_subtract(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                          struct bucket_plan *plan);
/* Turns the spans of `awaited` into inherited locations in ret_plan, or into its spans where an upload has failed. Errors:
 * AGAIN (an upload is still running; nothing has changed). */
int bucket_early_resolve(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                         const struct bucket_plan *awaited, struct bucket_plan *ret_plan);
/* Whether a part of the content has left early. */
bool bucket_early_has(const struct gossip_bucket *bucket, const struct bucket_volume *volume,
                      const struct replica_content_id *content);
/* The wall time at which the oldest stream began; 0: there is none. */
uint64_t bucket_early_since_ms(const struct bucket_volume *volume);

extern const struct bucket_part bucket_early_part;

#endif
