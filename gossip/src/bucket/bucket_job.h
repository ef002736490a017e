/* Jobs: chains of calls that serve one caller, and that the caller can cancel as a whole. */
#ifndef GOSSIP_SRC_BUCKET_JOB_H
#define GOSSIP_SRC_BUCKET_JOB_H

#include "bucket/bucket.h"

/* Cancels all jobs that have this context. Their callbacks are not invoked. It may be called while the peer is being
 * destroyed. */
void bucket_job_cancel(struct gossip_bucket *bucket, const void *context);

#endif
