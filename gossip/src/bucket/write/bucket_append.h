/* The locations of a growing file. Its last chunk gets a prefix (replica/extent.h), so that only the new bytes are uploaded.
 *
 * An older voter would skip such a location, and delete its objects. So they need GOSSIP_FEATURE_APPENDS, which the archiver
 * enables once the volume has an appended file. */
#ifndef GOSSIP_SRC_BUCKET_APPEND_H
#define GOSSIP_SRC_BUCKET_APPEND_H

#include "bucket/bucket.h"

bool bucket_append_is_enabled(const struct gossip_bucket *bucket, const struct bucket_volume *volume);

/* The prefix for a chunk that has `added` bytes more than the single chunk of that location. It may be empty. */
struct replica_prefix bucket_append_choose_prefix(const struct replica_location *previous, uint64_t added);
/* The location's content has been replaced by a shorter version. Drops the parts that lie beyond its end. */
void bucket_append_truncate(struct replica_location *location);

extern const struct bucket_part bucket_append_part;

#endif
