/* replication: how deltas spread, and how they become state.
 *
 * Push for speed: a delta newly minted goes to the other voters, a newly committed one to the seats, its
 * writer, a few random readers, and all subscribers.
 * Pull for correctness: every second each node exchanges version-vector digests with one other and pulls what
 * it lacks; voters pull uncommitted deltas of each other too, everybody else only committed ones. Any holder
 * may serve any range; an empty answer teaches nothing. Committed deltas are applied to the map in causal
 * order, in bounded pieces. */
#ifndef GOSSIP_REPLICATION_H
#define GOSSIP_REPLICATION_H

#include "gossip/control.h"
#include "replica/volume.h"

struct gossip_replication_options {
    uint32_t digest_ms; /* between digests; 1000 */
    uint32_t fanout;    /* random nodes that a newly committed delta is pushed to; 3 */
    uint32_t pull_ms;   /* before an unanswered pull is asked elsewhere; 1000 */
    /* Of one volume's log, op lists included; whoever misses more than that is quicker with an image. 64
     * MiB */
    uint64_t log_bytes;
    /* A commit is minted within this time after its stamp was fixed, or not at all: its writer may restart,
     * or be cut off for a while. What was removed is remembered for longer than that. An hour */
    uint32_t floor_ms;
    /* Superseded and lost versions are kept for history_ms (7 days) while they are no more than so many
     * percent of the volume's bytes (10), and any for history_min_ms (an hour): others may be reading them.
     * Known commit ids outlive the floor by history_ms. A volume's own history_ms replaces all three. */
    uint64_t history_ms, history_min_ms;
    uint32_t history_percent;
    /* In a volume that frees history under pressure, the share applies only to versions older than history_safe_ms (a day;
     * 0: off). A bucket never runs short, so there that holds only while the history is within bucket_history_bytes
     * (100 GiB) or three times the volume. */
    uint64_t history_safe_ms, bucket_history_bytes;
    uint32_t bundle_bytes; /* Metadata from about this size on travels through the swarm; one chunk. */
};
void gossip_replication_options_default(struct gossip_replication_options *options);

#endif
