/* holdings: a node's stored bytes by the reason for which they stay, from the point of view of one volume, or for all of them.
 *
 * The shell runs the scan in pieces between steps. Each byte counts once, for the first reason that applies to any content
 * with that byte. The store goes on changing meanwhile, so the figures are exact only on a quiet node.
 *
 * A scan for all volumes does not ask for the views of other nodes, so what these show counts as history. Data that several volumes
 * reference counts for one of them, and for a deleted one only if no other has it.
 *
 * A voter can then scan the volumes' buckets in the same way. That reads their catalogs, and makes no request. */
#ifndef GOSSIP_HOLDINGS_H
#define GOSSIP_HOLDINGS_H

#include "replica/view.h"

#define GOSSIP_HOLDERS_MAX 256 /* The bytes of further holders count without a name. */

enum gossip_holding_reason {
    GOSSIP_HOLDING_FILES,
    GOSSIP_HOLDING_TAGS,
    GOSSIP_HOLDING_VIEWS, /* old versions that a view shows, or that are open as files */
    GOSSIP_HOLDING_PENDING,
    GOSSIP_HOLDING_DRAFTS,
    GOSSIP_HOLDING_HISTORY,
    GOSSIP_HOLDING_PINS,
    GOSSIP_HOLDING_CACHE,
    GOSSIP_HOLDING_OTHER_VOLUMES,
    GOSSIP_HOLDING_UNREFERENCED,
    GOSSIP_HOLDING_REASONS
};

struct gossip_holding {
    enum gossip_holding_reason reason;
    struct replica_id volume;              /* in a scan for all volumes; zero: none */
    struct replica_id node;                /* of a view, or a commit's writer; otherwise zero */
    char name[REPLICA_VIEW_LABEL_MAX + 1]; /* a tag, or a view's label; it may be empty */
    bool is_open_file; /* The holder is a file that is open on that node, and the name is its former path. */
    uint64_t bytes;
};

struct gossip_holdings_volume {
    struct replica_id id;
    uint64_t bytes[GOSSIP_HOLDING_REASONS];
    uint64_t overhead; /* of a bucket: the indexes of its objects */
};

struct gossip_holdings_report {
    uint64_t bytes[GOSSIP_HOLDING_REASONS];
    uint64_t total;                       /* their sum */
    uint64_t overhead;                    /* as for a volume */
    const struct gossip_holding *holders; /* borrowed; in no order, and some may have no bytes */
    size_t holders_n;
    const struct gossip_holdings_volume *volumes; /* borrowed; only in a scan for all volumes */
    size_t volumes_n;
    size_t silent_n; /* live nodes that have not reported their views, which then count as history */
};

/* gossip_peer_holdings_new begins a scan. With the zero id, it is for all volumes. */
struct gossip_holdings;

/* It may follow the end of the peer. */
void gossip_holdings_destroy(struct gossip_holdings **holdings);

/* Makes about GOSSIP_STEP_READS_MAX reads. Returns 0 at the end. Errors: AGAIN (call again), BUSY (call again in a few
 * milliseconds: other nodes are being asked for their views), CORRUPT, IO, NOMEM. */
int gossip_holdings_continue(struct gossip_holdings *holdings);
/* After the end of the scan: forgets its figures, and turns it to the buckets of the volumes that this node votes for. */
void gossip_holdings_turn_to_buckets(struct gossip_holdings *holdings);
/* Counts bytes that lie outside the store's totals. */
void gossip_holdings_add(struct gossip_holdings *holdings, const struct gossip_holding *holding);
/* What has been counted so far. */
struct gossip_holdings_report gossip_holdings_report(const struct gossip_holdings *holdings);

#endif
