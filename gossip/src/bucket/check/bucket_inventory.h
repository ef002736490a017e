/* An inventory compares the objects of a volume's catalog with the listing of its bucket. It leaves the objects
 * that the catalog does not have to the collector. */
#ifndef GOSSIP_SRC_BUCKET_INVENTORY_H
#define GOSSIP_SRC_BUCKET_INVENTORY_H

#include "bucket/bucket_job.h"

/* is_present: the bucket has the object with its size. The visitor must not cancel the job. Errors: NOMEM. */
typedef int bucket_inventory_fn(struct gossip_bucket *bucket, void *context,
                                const struct replica_object *object, bool is_present, bool is_retired);
/* Starts a job that visits each object. The volume must be attached, but need not be in the registry. Errors: NOMEM. */
int bucket_inventory_start(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                           bucket_inventory_fn *visit, bucket_done_fn *done, void *context);

#endif
