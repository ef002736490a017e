/* node.health: the judge's list (health.h), together with the problems that only the buckets' archivers know, and with
 * the files that lie beneath mount points. Loop thread only. */
#ifndef NODE_HEALTH_METHOD_H
#define NODE_HEALTH_METHOD_H

#include "services/api/call.h"
#include "services/api/health/health.h"

/* Volumes whose archivers are asked. The problems of further buckets show only on their archivers. */
#define API_HEALTH_BUCKETS_MAX 64

/* Part of a call's state. Close `health` with the call. */
struct api_health {
    struct health health;

    /* private */
    size_t waiting_n;
    struct api_health_question {
        struct api_health *all;
        struct replica_id volume;
    } questions[API_HEALTH_BUCKETS_MAX];
};

/* The caller is the viewer. */
void api_health_init(struct api_call *call, struct api_health *state);
/* Operation: adds the archivers' problems. It waits only briefly for an archiver that does not answer. */
void api_health_ask_archivers(struct api_call *call, struct api_health *state);

void api_health(struct api_call *call);

#endif
