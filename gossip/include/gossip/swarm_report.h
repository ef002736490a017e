/* What a swarm is doing, for people: which contents come from whom at which rate, and why one stands still.
 * Nothing of the protocol depends on it. Between steps, like all that reads a module. */
#ifndef GOSSIP_SWARM_REPORT_H
#define GOSSIP_SWARM_REPORT_H

#include "gossip/swarm.h"

/* Why a content does not get on. */
enum gossip_swarm_stall {
    GOSSIP_STALL_NONE,
    GOSSIP_STALL_CREDIT,      /* there are holders, but all bytes that may be under way are asked of others */
    GOSSIP_STALL_DISK,        /* it cannot be stored here: no free space, or the disk fails */
    GOSSIP_STALL_HASH,        /* all that was offered did not match the content's id */
    GOSSIP_STALL_NO_HOLDER,   /* everybody who could be asked lacks it, or has left */
    GOSSIP_STALL_UNREACHABLE, /* who may have it does not answer */
    GOSSIP_STALL_N
};

/* "", "credit", "disk", "hash", "no holder", "unreachable". */
const char *gossip_swarm_report_cause(enum gossip_swarm_stall stall);

struct gossip_swarm_feed {
    struct replica_id store;
    uint64_t bytes; /* verified, of this content */
    uint64_t rate;  /* a second, over the last few */
};

/* A content on its way to this node. */
struct gossip_swarm_transfer {
    struct replica_content_id content;
    struct replica_id volume; /* in whose name it was first wanted */
    uint64_t present;         /* bytes */
    uint64_t rate;
    uint64_t duplicate_bytes; /* came though they were here */
    uint64_t saved_bytes;     /* did not have to travel, because differences came instead */
    uint64_t quiet_ms;        /* since anything came */
    enum gossip_swarm_stall stall;
    struct gossip_swarm_feed from[GOSSIP_SWARM_SOURCES_MAX]; /* who sent something of it lately */
    size_t from_n;
};

/* At most max transfers: first those that stand still, then the largest. *ret_more: there are others. Returns how
 * many. It looks at 65,536 fetches at most. */
size_t gossip_swarm_report_transfers(const struct gossip_swarm *swarm, uint64_t now_ms,
                                     struct gossip_swarm_transfer *ret_transfers, size_t max, bool *ret_more);

/* How many stand still, by cause; of 65,536 that are looked at. */
void gossip_swarm_report_stalls(const struct gossip_swarm *swarm, uint64_t now_ms,
                                size_t ret_counts[GOSSIP_STALL_N]);

/* Bytes of contents a second, over the last few, to and from this node. */
struct gossip_swarm_rates {
    uint64_t received, sent;
};
struct gossip_swarm_rates gossip_swarm_report_rates(const struct gossip_swarm *swarm, uint64_t now_ms);

/* Whether contents go to that store, or come from it, or are about to. */
bool gossip_swarm_report_exchanges(const struct gossip_swarm *swarm, const struct replica_id *store);

/* What this node has of a content. */
struct gossip_swarm_have {
    bool whole;
    const uint64_t
        *chunks; /* a bit for each, least significant first; borrowed until the next step. NULL: none, or
                               not known; or whole */
};
/* As far as `from` may know: for whom may not read the volume, or if the content is none of its, there is nothing.
 * NULL: this node itself. A few reads of the kv. */
struct gossip_swarm_have gossip_swarm_report_have(const struct gossip_swarm *swarm,
                                                  const struct gossip_principal *from,
                                                  const struct replica_id *volume,
                                                  const struct replica_content_id *content);

/* If a bucket has failed for the fetch of that content, replaces *reason by its text, as in the answer of a failed fetch. */
void gossip_swarm_report_failure(const struct gossip_swarm *swarm, const struct replica_content_id *content,
                                 struct replica_buffer *reason);

#endif
