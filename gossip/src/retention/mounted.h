/* Keeps the snapshots of this node's mounts readable after their versions have expired.
 *
 * A mount that is behind is *searched* for the files that others have replaced since (replica/view_replaced.h). opened.c
 * leases them like open files, but these leases *yield*: a voter ends them before it would refuse a commit (leased.h). The
 * voters thus keep exactly what a mount shows, and all other history expires as usual.
 *
 * Invariant: a mount is searched several times within the shortest retention, so a replaced file has its lease before its
 * version expires. A mount that reloads more often than that is never searched. */
#ifndef GOSSIP_SRC_MOUNTED_H
#define GOSSIP_SRC_MOUNTED_H

#include "gossip/open_file.h"
#include "gossip/step.h"
#include "replica/list.h"
#include "replica/table.h"

struct gossip_retention;

struct retention_mounted {
    gossip_open_mounted_fn *is_mounted; /* NULL: no view is. */
    void *context;
    struct replica_list views;
    struct replica_table by_id;  /* the same entries */
    uint64_t review_ms, step_ms; /* when the list is next compared with the mounts, and a search goes on */
};

/* Follows the mounts, and continues one search. Errors: CORRUPT, IO, NOMEM. */
int retention_mounted_continue(struct gossip_retention *retention, uint64_t now_ms,
                               struct gossip_update *update);
/* Visits the replaced files of all mounts. Returns how many more there are, beyond the limit. */
size_t retention_mounted_list(const struct retention_mounted *mounted, gossip_open_file_fn *visit,
                              void *context);
void retention_mounted_close(struct retention_mounted *mounted);

#endif
