/* Requests of other nodes that concern an audited volume (docs/guides/audit.md).
 *
 * A module calls gossip_access_check before it serves a request. The shell's auditor records it within the step, so the record
 * precedes the data. */
#ifndef GOSSIP_ACCESS_H
#define GOSSIP_ACCESS_H

#include "gossip/control.h"
#include "replica/delta.h"

enum gossip_access_kind {
    GOSSIP_ACCESS_METADATA, /* reloads, deltas and images; these carry the data of small files */
    GOSSIP_ACCESS_DATA,     /* contents */
    GOSSIP_ACCESS_OBJECT,   /* a URL to read the bucket's object `id` */
    GOSSIP_ACCESS_COPY,     /* a copy of data into the volume `id` */
    GOSSIP_ACCESS_COMMIT,   /* proposal */
    GOSSIP_ACCESS_REQUEST,  /* action: an administrative request */
};

/* All pointers are borrowed. Those that the kind does not name are NULL. */
struct gossip_access {
    enum gossip_access_kind kind;
    const struct replica_id *volume, *peer;
    bool is_denied; /* The peer lacks the permission. */
    const struct replica_content_id *contents;
    size_t contents_n;
    const struct replica_id *id;
    const struct replica_delta *proposal;
    const char *action;
};

/* Returns 0 if the access was recorded. It may read the peer's state, but not step it. */
typedef int (*gossip_auditor_fn)(void *context, const struct gossip_volume *volume,
                                 const struct gossip_access *access);

void gossip_access_set_auditor(struct gossip_control *control, gossip_auditor_fn auditor, void *context);

/* Returns 0 if the request may be served. control may be NULL in tests of single modules. Errors:
 *   DENIED  access->is_denied is set, or the volume is audited and the peer's release cannot audit
 *   IO      the access could not be recorded. This never stops replication to the volume's voters, on which commits depend */
int gossip_access_check(const struct gossip_control *control, const struct gossip_access *access);
/* Shorthands for single kinds. */
int gossip_access_check_metadata(const struct gossip_control *control, const struct replica_id *volume,
                                 const struct replica_id *peer, bool is_permitted);
int gossip_access_check_request(const struct gossip_control *control, const struct replica_id *volume,
                                const struct replica_id *peer, const char *action, bool is_permitted);
int gossip_access_check_copy(const struct gossip_control *control, const struct replica_id *volume,
                             const struct replica_id *peer, const struct replica_id *target);

#endif
