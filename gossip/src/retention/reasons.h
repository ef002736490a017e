/* The reasons to keep a content, and the only functions of gossip that delete or evict one.
 *
 * A caller asks for a *verdict*, and may order the deletion (orders.h) if the verdict has no reason. The table in reasons.c says which
 * callers may override which reason. A new reason needs a bit here and a row there, and binds every caller that the row does
 * not exempt. */
#ifndef GOSSIP_SRC_REASONS_H
#define GOSSIP_SRC_REASONS_H

#include "gossip/step.h"

struct gossip_retention;

enum retention_reason {
    RETENTION_FETCH = 1 << 0,     /* It is being fetched. */
    RETENTION_VERSION = 1 << 1,   /* A committed version references it. */
    RETENTION_OVERLAY = 1 << 2,   /* The changes of a view reference it, whether committed or not. */
    RETENTION_COMMIT = 1 << 3,    /* It is the op list of a commit in flight, or was offered for a commit. */
    RETENTION_IN_FLIGHT = 1 << 4, /* The same, except for offers to volumes with a bucket. */
    RETENTION_UNVERSIONED = 1 << 5, /* No version references it, so it may be new, and exist nowhere else. */
    RETENTION_UNCOMMITTED = 1 << 6, /* An uncommitted change of a view references it. */
    RETENTION_NEED = 1 << 7,        /* A live owner has a need record for it (replica/need.h). */
    RETENTION_SEAT = 1 << 8,        /* This node holds it as a voter. */
    RETENTION_UNCOVERED = 1 << 9,   /* It is in no backlog, but this voter knows no location in the bucket. */
    RETENTION_RESCUE = 1 << 10,     /* The cluster has lost its volume, or some of that volume's commits. */
    RETENTION_PIN = 1 << 11,        /* A pinned path leads to it. */
    RETENTION_POOL = 1 << 12,       /* A path that is pinned for a pool of this node leads to it. */
    RETENTION_ALONE = 1 << 13,  /* So many voters are offline that this may be the only copy within reach. */
    RETENTION_OPEN = 1 << 14,   /* A node has the file open, and holds a lease on it here (leased.h). */
    RETENTION_BUNDLE = 1 << 15, /* It is a segment of metadata that other nodes may fetch (bundles.h). */
    RETENTION_WANTED = 1 << 16, /* A fetch needs all of its chunks at once. */
};

enum retention_caller {
    RETENTION_BY_COLLECTION = 1 << 0, /* unreferenced data, also if a release or a purge finds it */
    RETENTION_BY_EVICTION = 1 << 1,   /* cached data, for lack of space */
    RETENTION_BY_RELEASE = 1 << 2,    /* cached data, on request */
    RETENTION_BY_HISTORY = 1 << 3,    /* data of versions that have expired or were freed */
    RETENTION_BY_PURGE = 1 << 4,      /* data of purged files */
    RETENTION_BY_BUCKET = 1 << 5,     /* the copy in one volume's bucket */
    RETENTION_BY_DEMAND = 1 << 6,     /* with EVICTION: a write or a read has found no other space */
};

/* It is valid until the step adds a reference, or ends. */
struct retention_verdict {
    enum retention_caller caller;
    struct replica_content_id content;
    const struct replica_id *volume; /* BUCKET: only its references count (borrowed). Otherwise NULL. */
    bool is_complete; /* Otherwise the search ends at the first reason, in the order of the bits. */
    unsigned reasons; /* the result: bits of enum retention_reason that the caller may not override */
};

/* Sets verdict->reasons from its other fields. Errors: CORRUPT, IO, NOMEM; all bits are then set. */
int retention_reasons_find(const struct gossip_retention *retention, struct retention_verdict *verdict);
/* Whether a version, a view, a need record, a lease or a commit of that volume (NULL: of any) references the content. It costs four
 * seeks. This is no permission to delete. Errors: as above. */
int retention_reasons_refer(const struct gossip_retention *retention, const struct replica_id *volume,
                            const struct replica_content_id *content, bool *ret_refers);

/* These may be called only by an order, and keep the eviction policy up to date. Errors: BUSY (the content is open, or not
 * synced yet), ABSENT, CORRUPT, IO, NOMEM. */

/* Finds the verdict again, and deletes the content only if there is no reason. */
int retention_reasons_delete(struct gossip_retention *retention, struct retention_verdict *verdict);
/* The same order must have found the verdict, without a reason. */
int retention_reasons_evict(struct gossip_retention *retention, const struct retention_verdict *verdict,
                            struct replica_range range, bool is_forced, struct replica_evicted *ret_evicted);

#endif
