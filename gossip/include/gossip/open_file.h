/* The types of gossip/open_files.h, which the layers below the peer use too. */
#ifndef GOSSIP_OPEN_FILE_H
#define GOSSIP_OPEN_FILE_H

#include "replica/ids.h"

#include <stdbool.h>

enum { GOSSIP_OPEN_PROGRAM, GOSSIP_OPEN_VIEW, GOSSIP_OPEN_OWNERS };

struct gossip_open_file {
    struct replica_id volume;
    struct replica_content_id content;
    uint32_t patience_s; /* The lease outlasts a silence of this node that is so long. */
    /* Any numbers that identify whose shares of the node's leases the file uses (replica/fair_share.h); 0: unknown. */
    uint64_t owners[GOSSIP_OPEN_OWNERS];
    bool yields; /* The file is not open, but a mount shows it. A full voter may end its lease. */
};

typedef void gossip_open_file_fn(void *peer_context, const struct gossip_open_file *file);
/* Calls `visit` for each open file, in any order and with any duplicates. It runs within a step. */
typedef void gossip_open_files_fn(void *context, gossip_open_file_fn *visit, void *peer_context);
/* Whether the view is mounted, and if so, the patience of its leases. It runs within a step. */
typedef bool gossip_open_mounted_fn(void *context, const struct replica_id *view, uint32_t *ret_patience_s);

enum gossip_open_state {
    GOSSIP_OPEN_UNLEASED, /* No voter has confirmed a lease yet, or the voters are looking for the data. */
    GOSSIP_OPEN_LEASED,
    GOSSIP_OPEN_REFUSED, /* The voters lack the data: it expired before the open, or was purged or lost. */
    GOSSIP_OPEN_BROKEN,  /* An operator has broken the lease. */
};

#endif
