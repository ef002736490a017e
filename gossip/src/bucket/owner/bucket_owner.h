/* Who owns a prefix. docs/internals/protocol-buckets.md, "Ownership", is the specification.
 *
 * Everything here follows one rule: write, then list. Of two parties that each PUT an object and then LIST, at least one
 * sees the other's object.
 *
 * The functions that take a context end with one invocation of `done`, in a later step, unless bucket_job_cancel is called
 * with that context first. Their own error is NOMEM. They copy `entry`, which need not be in the registry: only its id, name
 * and bucket are used. */
#ifndef GOSSIP_SRC_BUCKET_OWNER_H
#define GOSSIP_SRC_BUCKET_OWNER_H

#include "bucket/bucket_job.h"

#define BUCKET_OWNER_SIGN_PERIODS 3 /* of owner_ms for which a sign of life is valid, so that two may fail */

/* bucket_owner_read.c, bucket_owner_claim.c, bucket_owner_sign.c */

struct bucket_ownership {
    uint64_t epoch;          /* the highest that was claimed; 0: the prefix has no claim */
    struct replica_id owner; /* the volume that has won the highest epoch that any has won; zero: none */
    bool is_alive;           /* Its last sign of life has neither expired nor been withdrawn. */
    uint64_t sign_ms;        /* when the bucket received that sign, in ms since 1970; 0: there is none */
};
/* Finds out who owns the entry's prefix. answer->data points to a struct bucket_ownership. */
int bucket_owner_read(struct gossip_bucket *bucket, const struct gossip_volume *entry, bucket_done_fn *done,
                      void *context);

/* Claims the entry's epoch for its volume, whether the former owner is alive or not, and writes a first sign of life.
 * After a success, the former owner deletes no data but what it has announced. answer->data has the ids of those
 * objects, 16 bytes each, in no order. It may be repeated. The answer's code is EXISTS if another volume has claimed this
 * epoch or a later one, or that of a request to the bucket. */
int bucket_owner_claim(struct gossip_bucket *bucket, const struct gossip_volume *entry, bucket_done_fn *done,
                       void *context);

/* The same without the sign and the announcements. For a volume that has won its epoch, this is one LIST. The code
 * is MISMATCH if the volume has used the prefix, but this node finds no trace of that. It is DELETED if the
 * prefix is being erased, although the entry is not deleted. */
int bucket_owner_claim_only(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                            bucket_done_fn *done, void *context);

/* Writes a sign of life for the entry's epoch that is valid for extra_ms longer than usual, or withdraws all earlier ones. */
int bucket_owner_sign(struct gossip_bucket *bucket, const struct gossip_volume *entry, bool is_alive,
                      uint32_t extra_ms, bucket_done_fn *done, void *context);

/* bucket_owner.c */

/* The bucket has commits that the volume lacks, and that its next point would supersede, so the volume is fenced. Its
 * ownership must have been confirmed. */
void bucket_owner_yield_to_point(struct gossip_bucket *bucket, struct bucket_volume *volume);

extern const struct bucket_part bucket_owner_part;

/* Why the volume is fenced, or else why the last sign of life or test failed; "" if neither is so. Borrowed for the step. */
const char *bucket_owner_error(const struct gossip_bucket *bucket, const struct bucket_volume *volume);
/* Whether the volume has no sign of life to write or withdraw: it is fenced, or its signs have expired since its deletion. */
bool bucket_owner_is_silent(const struct gossip_bucket *bucket, const struct bucket_volume *volume);
/* Whether the registry says so, or this voter has seen that the prefix is lost. */
bool bucket_owner_is_fenced(const struct gossip_bucket *bucket, const struct bucket_volume *volume);

/* Whether this voter has seen that the volume has won its epoch, and has seen no later one. It is true on an archiver
 * soon after it has become one. This is no licence to delete. */
bool bucket_owner_is_confirmed(const struct bucket_volume *volume);
/* Whether that is so, and this voter has no error. */
bool bucket_owner_has_access(const struct bucket_volume *volume);

/* Lists the claims, and claims the epoch if no voter has yet. The answer is 0 if the volume still owns its prefix. It is READONLY if it does not; the volume is then
 * being fenced. */
int bucket_owner_check(struct gossip_bucket *bucket, struct bucket_volume *volume, bucket_done_fn *done,
                       void *context);
/* Announces a deletion in the bucket, and then checks likewise. After a success, the objects may be deleted at any later
 * time. keys (copied): a packed array of at most GOSSIP_BUCKET_BATCH_MAX keys, as a DELETE order has it. */
int bucket_owner_announce(struct gossip_bucket *bucket, struct bucket_volume *volume,
                          const struct replica_buffer *keys, bucket_done_fn *done, void *context);

#endif
