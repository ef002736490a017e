/* Reading file data from buckets: where a piece lies, and downloads with this node's credentials or a presigned URL.
 * The swarm decides what to read (transfer/swarm_import.h). No function here invokes a callback before it returns.
 *
 *   bucket_locate.c     locations
 *   bucket_read.c       downloads, and the cache of URLs
 *   bucket_read_urls.c  a voter's side of READ_URLS */
#ifndef GOSSIP_SRC_BUCKET_READ_H
#define GOSSIP_SRC_BUCKET_READ_H

#include "bucket/format/bucket_wire.h"
#include "transfer/swarm_bucket.h"

/* bucket_locate.c */

/* The best location of a slot in the newest map: one that is not retired, and then one that is verified. avoided may be
 * NULL. Errors: NOTFOUND (also if the volume has no bucket), CORRUPT, IO, NOMEM. */
int bucket_locate(struct gossip_bucket *bucket, struct bucket_locator *locator,
                  const struct replica_id *volume, const struct replica_content_id *content, uint32_t slot,
                  const struct bucket_avoided *avoided, struct replica_location *ret_location);
/* The next lookup of that content reads the map. */
void bucket_locate_forget(struct bucket_locator *locator, const struct replica_content_id *content);
void bucket_locate_close(struct bucket_locator *locator);

/* bucket_read.c */

/* Errors: NOMEM. */
int bucket_read_new(struct gossip_bucket *bucket, struct bucket_reader **ret_reader);
/* The module bucket must have been destroyed, so that no callback follows. */
void bucket_read_destroy(struct bucket_reader **reader);
/* Errors: NOTFOUND (the volume is gone), NOMEM. Then `done` is not invoked. */
int bucket_read_start(struct bucket_reader *reader, struct bucket_download *download);
/* Requests the URLs that the downloads of this step need, in batches. Errors: NOMEM. */
int bucket_read_flush(struct bucket_reader *reader);
/* If a read of the content has failed with NOTFOUND or MISMATCH, asks the archiver for a check. A download
 * with extents does so by itself. Errors: NOMEM. */
int bucket_read_report(struct bucket_reader *reader, const struct replica_id *volume,
                       const struct replica_id *object, const struct replica_content_id *content, int code);

/* bucket_read_urls.c */

/* [object, …] → [[code, the URL or a reason, the ms for which the URL is valid], …] */
bucket_method_fn bucket_read_urls_serve;
extern const struct bucket_part bucket_read_urls_part;

/* What a voter keeps for the readers of a volume. */
struct bucket_reads {
    struct replica_list signings;
    struct bucket_lease *leases; /* bucket_lease.c; NULL before the first */
};
/* NULL: there is no memory. */
struct bucket_reads *bucket_read_urls_state(struct bucket_volume *volume);

/* bucket_read_prefix.c: takes the first parts of a new download's prefix from an earlier version of the file, if the store has
 * one. They may turn out to be wrong. */
void bucket_read_prefix_guess(struct gossip_bucket *bucket, struct bucket_download *download);

#endif
