/* leaves: serves scattered reads with leaves of 64 KiB, where the swarm would fetch chunks of 1 MiB.
 *
 * Leaves come from a peer, a bucket or an origin, and are kept only in bounded memory. They are an
 * optimization: the module reports no errors, and refers every read that it cannot serve to the swarm.
 * docs/internals/protocol-leaves.md has the rules.
 *
 * The module is pure. A shell calls these functions between steps, unless a comment says otherwise. */
#ifndef GOSSIP_LEAVES_H
#define GOSSIP_LEAVES_H

#include "gossip/step.h"
#include "replica/contents.h"
#include "replica/list.h"

struct gossip_leaves;
struct gossip_swarm;

struct gossip_leaves *gossip_leaves_of(const struct gossip_swarm *swarm); /* borrowed from a peer's swarm */

/* Reading */

enum gossip_leaves_verdict {
    GOSSIP_LEAVES_CHUNKS,   /* The caller fetches chunks. */
    GOSSIP_LEAVES_SHUFFLED, /* Likewise, and it prefetches the range `ahead`. */
    GOSSIP_LEAVES_ACCEPTED, /* `done` follows. */
    GOSSIP_LEAVES_DECLINED, /* The caller refuses the read, and gets another one for the page that is needed. */
};

/* A read that has missed the store. The caller owns it, and zeroes the fields that it does not set. */
struct gossip_leaves_read {
    struct replica_id volume;
    struct replica_content_id content;
    uint64_t offset, n; /* It is not empty, and lies within the content. */
    bool may_prefetch;
    bool may_decline; /* The kernel reads ahead, and no program would see an error. */
    /* bytes: n bytes, borrowed for the call; NULL: the caller has to fetch chunks. */
    void (*done)(struct gossip_leaves_read *read, const uint8_t *bytes);
    void *context;

    /* With the verdict: earlier reads of the content were declined, and that has now stopped. */
    bool ends_declining;
    struct replica_range ahead; /* With SHUFFLED: chunks that the budget covers. It may be empty. */

    /* Private: */
    struct replica_link link;
    uint64_t due_ms;
};

enum gossip_leaves_verdict gossip_leaves_read_start(struct gossip_leaves *leaves,
                                                    struct gossip_leaves_read *read, uint64_t now_ms);
/* `done` is not called any more. It has no effect on a read that is not waiting. */
void gossip_leaves_read_cancel(struct gossip_leaves *leaves, struct gossip_leaves_read *read);
/* After each step: calls `done` of the reads that have ended. */
void gossip_leaves_read_deliver(struct gossip_leaves *leaves);

/* Serving */

/* Consecutive leaves of one chunk. `first` counts from the start of the content. */
struct gossip_leaves_range {
    uint32_t first, count;
};

/* An authorized request of a peer. It belongs to the module, and lives at most as long. */
struct gossip_leaves_upload {
    struct replica_id to;
    uint64_t number;
    struct replica_content_id content;
    struct gossip_leaves_range range;

    /* Private: */
    struct replica_buffer answer;
    uint64_t bytes;
    struct replica_link link;
};

/* After each step: the next upload that the shell has to prepare and then to end, or NULL. */
struct gossip_leaves_upload *gossip_leaves_serve_take(struct gossip_leaves *leaves);
/* Any thread. Reads and hashes the chunk. `unverified` may be NULL, or the chunk as it is on the disk, which
 * saves hashing it twice. */
void gossip_leaves_serve_prepare(struct gossip_leaves_upload *upload, struct replica_contents *contents,
                                 const uint8_t *unverified);
/* The answer leaves with the next step. */
void gossip_leaves_serve_end(struct gossip_leaves *leaves, struct gossip_leaves_upload *upload);

struct gossip_leaves_status {
    uint64_t peer_bytes, origin_bytes; /* received; the latter also from buckets */
    uint64_t fallbacks; /* scattered reads that fetched chunks, because no source gave leaves */
    uint64_t memory_bytes;
};
struct gossip_leaves_status gossip_leaves_status(const struct gossip_leaves *leaves);

#endif
