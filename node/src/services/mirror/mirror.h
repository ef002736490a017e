/* mirror: the Hub endpoint (docs/guides/hub.md), a caching proxy for the Hugging Face Hub whose cache is a volume.
 *
 * It is a client of the node's API, and never runs on the loop. Each connection and each download has a thread, which may
 * block. Nodes cooperate only through the volume (layout.h) and through leases.
 *
 *   server ─▸ route ─▸ serve ─▸ access ─▸ document ─▸ upstream            metadata, in memory: cache, tree
 *                        └────▸ body ───▸ fetch ────▸ intake              file data, while it arrives: pieces
 *
 * All of them reach the volume through a session. `space` evicts repositories, in the order that `usage` records.
 * `listing` chooses the documents of a commit, and `refs` and `snapshot` decide what mounts see. */
#ifndef MIRROR_MIRROR_H
#define MIRROR_MIRROR_H

#include "platform/config/config.h"

#include <stdatomic.h>

struct mirror;
struct node_audit;

/* Totals since the start. Any thread may read them. */
struct mirror_counters {
    _Atomic uint64_t requests, errors; /* errors: a status from 500 on, or an aborted body */
    _Atomic uint64_t sent_bytes;
    _Atomic uint64_t upstream_requests, upstream_bytes;
    _Atomic uint64_t stale_answers, mismatches, evictions;
};

/* Listens at config->hub.address; config is borrowed. The caller has blocked the signals that it handles.
 * Errors: those of node_http_listen, with ret_message (malloc'ed, returned to the caller). */
int mirror_new(const struct node_config *config, struct mirror **ret_mirror, char **ret_message);
/* Starts serving, once the API socket exists. audit is borrowed. Errors: IO, NOMEM. */
int mirror_start(struct mirror *mirror, struct node_audit *audit);
/* Aborts all requests and downloads, and joins their threads. The loop need not run. */
void mirror_destroy(struct mirror **mirror);

const struct mirror_counters *mirror_get_counters(const struct mirror *mirror);

extern const struct node_service NODE_MIRROR_SERVICE;

#endif
