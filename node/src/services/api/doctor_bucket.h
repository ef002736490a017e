/* The findings of node.doctor about buckets. */
#ifndef NODE_API_DOCTOR_BUCKET_H
#define NODE_API_DOCTOR_BUCKET_H

#include "services/api/call.h"
#include "services/doctor/doctor.h"

/* Volumes whose archivers are asked. For further ones, only what this node knows is reported. */
#define API_DOCTOR_BUCKETS_MAX 64

struct api_doctor_buckets {
    struct doctor_report *report;
    /* private */
    size_t findings_before, volumes_n, waiting_n;
    struct api_doctor_bucket {
        struct api_doctor_buckets *all;
        struct replica_id volume;
    } asked[API_DOCTOR_BUCKETS_MAX];
};

/* Operation: adds the findings to the report. buckets is part of the call's state. */
void api_doctor_bucket_examine(struct api_call *call, struct api_doctor_buckets *buckets);

#endif
