/* What the shell and the module retention tell each other, through gossip/cache.h and gossip/purge.h. */
#ifndef GOSSIP_RETENTION_H
#define GOSSIP_RETENTION_H

#include "replica/ids.h"

struct gossip_cache_read {
    struct replica_content_id content;
    uint64_t offset, n; /* bytes within the content; n > 0 */
    /* The file was only opened, and the kernel may serve it from its page cache. This counts as a use of the data that
     * has been read before. */
    bool is_open;
    bool is_miss; /* The program has waited for the data. */
    /* Where the file was opened, if the read belongs into the trace of a start; otherwise zero. */
    struct replica_id volume, view;
};

/* Since the start, and only for lack of space. */
struct gossip_cache_status {
    uint64_t evictions; /* ranges of contents */
    uint64_t evicted_bytes;
    /* This rises while the peer answers BUSY because it has more data to examine. A caller should go on waiting then. */
    uint64_t progress;
    /* This rises whenever a write or a read needs the space of the pools' pins, whose data may be incomplete afterwards. */
    uint64_t pool_yields;
};

/* The numbers are sent to other nodes. */
enum gossip_purge_progress {
    GOSSIP_PURGE_NO_REPLICA,
    GOSSIP_PURGE_DONE,
    GOSSIP_PURGE_STARTING, /* replica_purge_state may not name all applied purges yet. */
    GOSSIP_PURGE_ERASING,
    GOSSIP_PURGE_AWAITING_COMMIT, /* A commit in flight has the data. */
    GOSSIP_PURGE_AWAITING_USE,    /* The data is being fetched, or is the base of a draft. */
    GOSSIP_PURGE_WIPING,
    GOSSIP_PURGE_COLLECTING, /* Only contents are left to erase. */
};

#endif
