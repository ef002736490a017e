/* claim: a lease on a path of the volume, so that one thread in the cluster produces it while the others wait. A failure
 * reaches those others as the lease's note. Leases are advisory, so two owners must be harmless. */
#ifndef MIRROR_CLAIM_H
#define MIRROR_CLAIM_H

#include "services/mirror/session.h"

enum mirror_claim_state {
    MIRROR_CLAIM_GRANTED,
    MIRROR_CLAIM_HELD,   /* by another thread, on any node */
    MIRROR_CLAIM_FAILED, /* The owner that the caller waited for has failed. */
    MIRROR_CLAIM_ERROR,  /* The lease is free but this node cannot take it, as with a read-only credential. */
};

struct mirror_claim;

/* has_waited: an earlier call found the lease held. ret_claim is set if GRANTED, and a thread then renews the lease until
 * its release. If ret_claim is NULL, a free lease is left free. ret_failure is set if FAILED or ERROR. */
enum mirror_claim_state mirror_claim_try(struct mirror_session *session, const char *path, bool has_waited,
                                         struct mirror_claim **ret_claim, struct mirror_failure *ret_failure);
/* Whether the lease expired, and another owner has taken it. */
bool mirror_claim_is_lost(const struct mirror_claim *claim);
/* failure and *claim may be NULL. */
void mirror_claim_release(struct mirror_claim **claim, const struct mirror_failure *failure);

/* A rate limit for the cluster: true for one caller in each period. */
bool mirror_claim_once(struct mirror_session *session, const char *path, uint32_t period_ms);

#endif
