/* What node.doctor finds out about buckets, beyond the problems of health/buckets.c. */
#ifndef NODE_API_DOCTOR_BUCKET_H
#define NODE_API_DOCTOR_BUCKET_H

#include "services/api/call.h"
#include "services/doctor/doctor.h"

/* The number of volumes with a bucket. */
size_t api_doctor_bucket_count(struct api_call *call);
/* Reads this node's --bucket-key file. */
void api_doctor_bucket_examine_keys(struct api_call *call, struct doctor_report *report);

/* Part of the call's state. */
struct api_doctor_erasure {
    struct doctor_report *report;
    struct replica_id volume; /* private */
};
/* Operation: reports on the oldest erasure of a deleted volume. */
void api_doctor_bucket_examine_erasure(struct api_call *call, struct api_doctor_erasure *erasure);

#endif
