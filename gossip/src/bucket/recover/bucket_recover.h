/* Recovery of a volume from its bucket (gossip/bucket_recover.h).
 *
 *   bucket_recover.c          the sequence of a recovery
 *   bucket_recover_replica.c  builds the new volume's replica from a point
 *   bucket_recover_drill.c    finds the files that would not come back */
#ifndef GOSSIP_SRC_BUCKET_RECOVER_H
#define GOSSIP_SRC_BUCKET_RECOVER_H

#include "bucket/bucket.h"
#include "bucket/bucket_id_set.h"
#include "bucket/format/bucket_record.h"
#include "gossip/answer.h"
#include "gossip/bucket_recover.h"

extern const struct bucket_part bucket_recover_part;

/* Errors: NOMEM. */
int bucket_recover_request(struct gossip_bucket *bucket, uint64_t token,
                           const struct gossip_bucket_recovery *request);
/* The caller of a request has gone. The recovery ends, unless it has claimed the prefix already. */
void bucket_recover_cancel(struct gossip_bucket *bucket, uint64_t token);

/* bucket_recover_drill.c */

/* Caller-owned, and zeroed at first. */
struct bucket_drill {
    struct bucket_id_set missing; /* objects, retired or not */
    uint64_t files, bytes;        /* that are unreadable */
    struct replica_buffer paths;  /* as in gossip/bucket_recover.h */
    struct replica_buffer position;
    size_t tagged_n; /* the files of tags in `paths` */
    bool is_in_tags, has_more_tagged;
};
/* Continues a walk over the replica's files, and then those of its tags. Errors: AGAIN, CORRUPT, IO, NOMEM. */
int bucket_recover_drill_walk(struct bucket_drill *drill, const struct replica_volume *replica,
                              size_t *reads);
void bucket_recover_drill_close(struct bucket_drill *drill);

/* bucket_recover_replica.c */

/* The replica is attached, but not in the registry. So nobody can use it, and if it never gets there, it is erased like
 * that of a deleted volume (retention/forget.c). */
struct bucket_recover_replica;

/* entry and point are copied. Errors: NOSPACE (too many volumes are attached), CORRUPT, IO, NOMEM. */
int bucket_recover_replica_new(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                               const struct bucket_point *point, uint64_t until_ms,
                               struct bucket_recover_replica **ret_replica);
/* *replica may be NULL, and becomes NULL. */
void bucket_recover_replica_destroy(struct gossip_bucket *bucket, struct bucket_recover_replica **replica);

/* To be called in every tick, so that the replica is not erased meanwhile. */
void bucket_recover_replica_keep(struct bucket_recover_replica *replica);

/* Both take a bounded step in a tick, and set their own wake-up: AGAIN until 0. CORRUPT, IO and NOMEM without a reason stop
 * the node. Any other failure ends the recovery, and sets ret_reason. */

/* Reads and applies all parts of the point. */
int bucket_recover_replica_read(struct gossip_bucket *bucket, struct bucket_recover_replica *replica,
                                char ret_reason[BUCKET_REASON_MAX]);
/* Retires the objects whose deletion is announced (sorted ids of 16 bytes), and makes the replica durable. */
int bucket_recover_replica_seal(struct gossip_bucket *bucket, struct bucket_recover_replica *replica,
                                const struct replica_buffer *announced, char ret_reason[BUCKET_REASON_MAX]);

/* Between these two: moves on to a later point that only adds increments, which then have to be read. Errors: STALE (the
 * point has other parts), NOMEM. */
int bucket_recover_replica_extend(struct bucket_recover_replica *replica, const struct bucket_point *point);

const struct bucket_point *bucket_recover_replica_point(const struct bucket_recover_replica *replica);
/* After sealing: the retained versions whose data the catalog does not locate. */
uint64_t bucket_recover_replica_missing_versions(const struct bucket_recover_replica *replica);
/* Appends a progress answer. */
struct gossip_progress bucket_recover_replica_progress(const struct bucket_recover_replica *replica);

#endif
