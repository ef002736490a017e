/* A *need record* keeps a content that the map does not reference yet. Its key names the content, the volume and the *owner*,
 * and it counts only while that owner is live. replica_volume_need writes one.
 *
 * A commit removes its records when it is applied, truncated or given up. Nothing depends on that: whatever stays behind does
 * not count, and a sweep removes it. Pure. */
#ifndef REPLICA_NEED_H
#define REPLICA_NEED_H

#include "replica/volume.h"

struct replica_need {
    struct replica_content_id content;
    struct replica_id volume;
    struct replica_id owner; /* a commit id, or the view of a rescue */
};

enum replica_need_kind {
    REPLICA_NEED_NONE,     /* The owner has gone. */
    REPLICA_NEED_PROPOSAL, /* This node keeps the commit's proposal. */
    REPLICA_NEED_DELTA,    /* A delta of the commit is stored, and not applied yet. */
    REPLICA_NEED_APPLIED,  /* The delta is applied, and needs only its op list until it leaves the log. */
    REPLICA_NEED_IMPORT,   /* The volume's commits are being read from an archive or an image. */
    REPLICA_NEED_RESCUE,   /* The view of a rescue is open. Only the owner of the views can find this. */
};

struct replica_need_owner {
    enum replica_need_kind kind;
    struct replica_id writer;          /* of a commit; otherwise zero */
    struct replica_content_id op_list; /* of a commit; length 0: its ops are inline */
};

/* All pointers are borrowed, and may be NULL. */
struct replica_need_range {
    const struct replica_content_id *content;
    const struct replica_id *volume; /* only together with a content */
    struct replica_buffer *position; /* as in replica/scan.h */
    size_t *left;
};

/* Visits the records in the order of their contents. A non-zero result of visit ends the scan and is returned. Errors: AGAIN
 * (no budget is left), CORRUPT, IO, NOMEM. */
int replica_need_scan(struct replica_kv *log, const struct replica_need_range *range,
                      int (*visit)(void *context, const struct replica_need *need), void *context);
void replica_need_remove(const struct replica_need *need, struct replica_kv_batch *log);

/* Finds what has become of a commit. It takes two or three reads. Errors: CORRUPT, IO, NOMEM. */
int replica_need_find_owner(const struct replica_volume *volume, const struct replica_id *commit,
                            struct replica_need_owner *ret_owner);
/* Whether that owner's record for the content counts. */
bool replica_need_is_live(const struct replica_need_owner *owner, const struct replica_content_id *content);

#endif
