/* The request GOSSIP_BUCKET_RECOVER, which makes a new volume from the newest recovery point below a prefix.
 * docs/internals/protocol-buckets.md, "Recovery", describes its steps.
 *
 * Progress answers count the bytes of metadata that were read, and come at least once a second. The final answer is a
 * struct gossip_bucket_recovered. Errors:
 *   INVALID    The name is invalid, or the time lies outside the retained history.
 *   DENIED     This node may not vote or choose a bucket, lacks the bucket key, or the bucket refuses its credentials.
 *   EXISTS     The name is taken, or a rival has claimed the prefix.
 *   REFUSED    The former owner is alive, and `force` is not set; the point is not encrypted, but has to be; or the
 *              cluster cannot have this volume.
 *   BUSY       This node is already recovering that name or prefix, or too many volumes.
 *   NOTFOUND   The prefix has no recovery point.
 *   MISMATCH, MALFORMED   Metadata in the bucket is missing or damaged.
 *   VERSION    A newer release has written it.
 * Other codes are those of the bucket and of the control log. Only after INDETERMINATE may the volume exist. */
#ifndef GOSSIP_BUCKET_RECOVER_H
#define GOSSIP_BUCKET_RECOVER_H

#include "gossip/control.h"

struct gossip_bucket_recovery {
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    char address[GOSSIP_BUCKET_ADDRESS_MAX + 1];
    bool has_time;
    uint64_t time_ms; /* Commits after this millisecond are left out. */
    bool force;
    bool is_drill;         /* It only reads the bucket, ignores the owner, and creates no volume. */
    bool needs_encryption; /* Anybody who may write to the bucket can forge an unencrypted point. */
};

/* A drill's answer continues with the paths of the first unreadable files, as MessagePack strings. An array
 * [tag, path] follows for each of the first unreadable files whose data only tags have. The limit applies to each kind. */
#define GOSSIP_BUCKET_DRILL_PATHS_MAX 1000
struct gossip_bucket_recovered {
    struct replica_id id;
    uint64_t epoch, point_ms, voters_wanted, files, bytes;
    uint64_t missing_objects;                    /* data objects that are missing or have the wrong size */
    uint64_t missing_versions;                   /* whose data had not reached the bucket */
    uint64_t lost_files;                         /* that the former owner could not repair */
    uint64_t unreadable_files, unreadable_bytes; /* Only a drill counts the current files that lack data. */
    bool has_more_tagged;                        /* The answer omits some unreadable files of tags. */
    bool is_fork, is_listed; /* The former owner was alive; all data objects could be listed. */
};

#endif
