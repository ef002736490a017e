/* Reading file data from buckets: where a piece lies, and downloads with this node's credentials or a presigned URL.
 * The swarm decides what to read (transfer/swarm_import.h). No function here invokes a callback before it returns.
 *
 *   bucket_locate.c     locations
 *   bucket_read.c       downloads, and the cache of URLs
 *   bucket_read_urls.c  a voter's side of READ_URLS */
#ifndef GOSSIP_SRC_BUCKET_READ_H
#define GOSSIP_SRC_BUCKET_READ_H

#include "bucket/bucket.h"
#include "transfer/swarm_table.h"

/* bucket_locate.c */

/* A large content has thousands of locations, so those of the most recently used ones stay in memory. */
#define BUCKET_LOCATE_CACHED 16
/* Objects that have failed, and that one fetch avoids. */
#define BUCKET_LOCATE_AVOIDED_MAX 8

struct bucket_located {
    struct replica_id volume;
    struct replica_content_id content;
    uint64_t seq, used;
    struct replica_location *locations;
    size_t n, capacity;
};

/* It starts as zeros. */
struct bucket_locator {
    struct bucket_located cached[BUCKET_LOCATE_CACHED], scratch;
    uint64_t uses;
};

struct bucket_avoided {
    struct replica_id objects[BUCKET_LOCATE_AVOIDED_MAX];
    size_t n;
};

/* The best location of a slot in the newest map: one that is not retired, and then one that is verified. avoided may be
 * NULL. Errors: NOTFOUND (also if the volume has no bucket), CORRUPT, IO, NOMEM. */
int bucket_locate(struct gossip_bucket *bucket, struct bucket_locator *locator,
                  const struct replica_id *volume, const struct replica_content_id *content, uint32_t slot,
                  const struct bucket_avoided *avoided, struct replica_location *ret_location);
/* The next lookup of that content reads the map. */
void bucket_locate_forget(struct bucket_locator *locator, const struct replica_content_id *content);
void bucket_locate_close(struct bucket_locator *locator);

/* bucket_read.c */

struct bucket_reader;

/* The caller owns it, and keeps it and its extents until `done` is invoked. A failure's reason names the bucket and the
 * object. */
struct bucket_download {
    struct replica_id volume, object;
    const struct replica_extent *extents; /* They are stored, and reported by PIECE events. */
    size_t extents_n;
    uint64_t size; /* Without extents, so many bytes from the start of the object are the answer's data. */
    bucket_done_fn *done;
    void *context;
    /* Private: */
    struct bucket_reader *reader;
    struct swarm_link waiting; /* for a URL */
    bool may_renew;            /* Its URL came from the cache, and may have been revoked. */
};

/* Errors: NOMEM. */
int bucket_read_new(struct gossip_bucket *bucket, struct bucket_reader **ret_reader);
/* The module bucket must have been destroyed, so that no callback follows. */
void bucket_read_destroy(struct bucket_reader **reader);
/* Errors: NOTFOUND (the volume is gone), NOMEM. Then `done` is not invoked. */
int bucket_read_start(struct bucket_reader *reader, struct bucket_download *download);
/* Requests the URLs that the downloads of this step need, in batches. Errors: NOMEM. */
int bucket_read_flush(struct bucket_reader *reader);

/* bucket_read_urls.c */

/* Objects in one request. Their URLs fit into one answer. */
#define BUCKET_READ_URLS_MAX 12

/* [object, …] → [[code, the URL or a reason, the ms for which the URL is valid], …] */
bucket_method_fn bucket_read_urls_serve;
extern const struct bucket_part bucket_read_urls_part;

/* What a voter keeps for the readers of a volume. */
struct bucket_reads {
    struct swarm_link signings;
    struct bucket_lease *leases; /* bucket_lease.c; NULL before the first */
};
/* NULL: there is no memory. */
struct bucket_reads *bucket_read_urls_state(struct bucket_volume *volume);

#endif
