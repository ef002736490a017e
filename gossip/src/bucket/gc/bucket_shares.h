/* Keeps shared chunks shared when a wipe repacks their objects. A file with a thousand versions would otherwise be uploaded a
 * thousand times. Three scans of the locations use one table of the chunks' old places:
 *
 *   REPACKING   only the first content that has a chunk uploads it; the others upload just their chunk ids
 *   TRACING     the table learns the new place and the id of each chunk
 *   LINKING     contents with the same chunk id get verified locations there
 *
 * This only saves work. If a chunk gets no location, the audit keeps its object, and the next round uploads the chunk. */
#ifndef GOSSIP_SRC_BUCKET_SHARES_H
#define GOSSIP_SRC_BUCKET_SHARES_H

#include "bucket/gc/bucket_census.h"

/* Caller-owned; a zeroed struct is empty. */
struct bucket_shares {
    struct replica_set set;
    bool has_repeats; /* Otherwise there is nothing to trace or link. */
};
void bucket_shares_clear(struct bucket_shares *shares);

/* Notes a slot of a location that moves. Returns whether the same bytes were noted before. */
bool bucket_shares_repeats(struct bucket_shares *shares, const struct replica_location *location,
                           uint32_t slot);

/* For both, the group's locations that are leaving must be marked as retired. Errors: TOOBIG, NOMEM. */
int bucket_shares_trace(struct gossip_bucket *bucket, struct bucket_shares *shares,
                        const struct bucket_group *group);
int bucket_shares_link(struct gossip_bucket *bucket, struct bucket_shares *shares,
                       const struct bucket_group *group, struct replica_op_list *edits);

#endif
