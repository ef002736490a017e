/* The one judge of whether a volume's storage nodes can use its bucket. node.doctor reports its problems, and
 * `remora status` and the dashboard get them from volume.bucket. Loop thread only. */
#ifndef NODE_API_BUCKET_HEALTH_H
#define NODE_API_BUCKET_HEALTH_H

#include "gossip/bucket_status.h"
#include "services/api/call.h"

#define API_BUCKET_PROBLEM_SIZE 2560 /* for the names, the URL and the archiver's error */

struct api_bucket_health {
    bool has_ready_n; /* An archiver of release 0.7 does not ask the other voters. */
    uint64_t ready_n; /* voters that can reach the bucket */

    struct api_bucket_problem {
        char text[API_BUCKET_PROBLEM_SIZE];
        const char *remedy;            /* static */
    } problems[GOSSIP_VOTERS_MAX + 1]; /* the archiver's first */
    size_t problems_n;
};

/* answer: the n untrusted bytes of an answer to GOSSIP_BUCKET_STATUS. */
void api_bucket_health_judge(struct api_call *call, const struct gossip_volume *volume, const uint8_t *answer,
                             size_t n, struct api_bucket_health *ret_health);
/* The keys `ready_voters` and `problems`. */
void api_bucket_health_pack(struct api_pack *out, const struct api_bucket_health *health);

#endif
