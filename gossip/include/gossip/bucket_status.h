/* How far a volume's bucket lags behind the volume, as its archiver sees it. */
#ifndef GOSSIP_BUCKET_STATUS_H
#define GOSSIP_BUCKET_STATUS_H

#include "replica/pack.h"

#define GOSSIP_BUCKET_ERROR_MAX 1279 /* bytes */

struct gossip_bucket_status {
    struct replica_id archiver; /* the store that reports */
    uint64_t objects, bytes;    /* data objects in the catalog, including retired ones */
    uint64_t backlog_bytes;     /* file data that is not in the bucket yet */
    uint64_t lag_commits;       /* users' commits that are in no recovery point */
    uint64_t lag_ms;            /* the age of the oldest of them; 0: there is none */
    uint64_t point_ms;   /* the time of the newest point's cut, in ms since 1970; 0: there is no point */
    uint64_t lost_files; /* contents of files or earlier versions that could not be repaired */
    bool is_fenced;
    /* Why the archiver's last attempt failed, or why the volume is fenced; "" after a success. It is untrusted text. */
    char error[GOSSIP_BUCKET_ERROR_MAX + 1];
};

void gossip_bucket_status_pack(struct replica_buffer *out, const struct gossip_bucket_status *status);
/* Decodes the answer to GOSSIP_BUCKET_STATUS. Errors: MALFORMED. */
int gossip_bucket_status_read(struct replica_pack_reader *reader, struct gossip_bucket_status *ret_status);

#endif
