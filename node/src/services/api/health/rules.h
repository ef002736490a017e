/* What the rules of the judge (health.h) share. Each file of rules has one entry, which health_judge calls. */
#ifndef NODE_HEALTH_RULES_H
#define NODE_HEALTH_RULES_H

#include "gossip/control.h"
#include "gossip/peer.h"
#include "services/api/health/health.h"

/* remedy: what to do, and never empty; borrowed. */
void health_report(struct health *health, enum health_code code, const char *remedy, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* volume: a name, or "" for a problem that may name any volume. */
bool health_may_see(const struct health *health, const char *volume);
/* Returns the next volume that exists and that the viewer may see, or NULL. *cursor is 0 at first. */
const struct gossip_volume *health_next_volume(const struct health *health, size_t *cursor);

/* cluster.c: this node's membership, the quorums, and the other storage nodes. */
void health_cluster_judge(struct health *health);
/* store.c: this node's disk, pins, audit log and transfers. */
void health_store_judge(struct health *health);
/* views.c: mounts, uncommitted changes and quotas. */
void health_views_judge(struct health *health);
/* buckets.c: what this node knows of the buckets, which is most for those that it archives. */
void health_buckets_judge(struct health *health);
/* Adds what only a volume's archiver knows. answer: the n untrusted bytes of its answer to GOSSIP_BUCKET_STATUS. */
void health_buckets_judge_answer(struct health *health, const struct gossip_volume *volume,
                                 const uint8_t *answer, size_t n);

#endif
