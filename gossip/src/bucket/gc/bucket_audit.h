/* The audit before a deletion: every voter confirms that it needs none of the retired objects.
 *
 * A voter that has applied a retirement counts the object for no new commit. If it counted the object before, a need record
 * or a version references the content, and its audit finds that. So once all voters have confirmed, no commit can depend on
 * the object. A majority would not do: a commit could rest on the bytes at one voter, and on the object at the others. */
#ifndef GOSSIP_SRC_BUCKET_AUDIT_H
#define GOSSIP_SRC_BUCKET_AUDIT_H

#include "bucket/format/bucket_wire.h"

/* What the voters need of one object. */
struct bucket_need {
    bool is_needed, is_needed_here; /* by any voter; by the asker */
    uint32_t bytes;                 /* the most that one voter needs, without duplicates */
};

/* Caller-owned, as are its arrays. The caller sets the first five fields, and zeroes the rest. */
struct bucket_poll {
    struct replica_id *objects; /* in ascending order */
    struct bucket_need *needs;  /* for each object; zeroed at first, and complete after a success */
    size_t n;
    bucket_done_fn *done;
    void *context;

    struct replica_id volume;
    uint64_t epoch;
    size_t waiting;
};
/* Asks all voters. This node must have applied the retirements, and the voters must not be changing.
 * bucket_call_forget(bucket, poll) cancels it. Errors: NOMEM. */
int bucket_audit_poll(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                      struct bucket_poll *poll);

/* BUCKET_METHOD_AUDIT: epoch, a vector that includes the retirements, ids (bin) → for each object, whether the voter needs
 * it, and how many bytes. */
bucket_method_fn bucket_audit_method;
extern const struct bucket_part bucket_audit_part;

#endif
