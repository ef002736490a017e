/* The scan of gossip/holdings.h.
 *
 *   viewers.c          asks the live nodes which views they have, and under which labels
 *   holdings_reason.c  finds the reason and the holder of one content
 *   holdings_bucket.c  walks the catalog of a bucket
 *   holdings.c         the stages of the scan, and the counting
 *
 * The results are only shown to people, and no deletion depends on them. */
#ifndef GOSSIP_SRC_HOLDINGS_H
#define GOSSIP_SRC_HOLDINGS_H

#include "gossip/holdings.h"
#include "replica/sharing.h"
#include "retention/retention.h"

enum { MESSAGE_VIEWERS_ASK = 32, MESSAGE_VIEWERS = 33 };

#define VIEWERS_MAX 1024 /* different snapshots of one volume; what further ones show counts as history */

/* viewers.c */

struct viewer_label {
    char text[REPLICA_VIEW_LABEL_MAX + 1];
};

/* The snapshots of a volume that may show its history. Zeroed at first, and it must not move. */
struct retention_viewers {
    const struct gossip_retention *retention;
    struct gossip_rpc_call call;
    struct replica_shown *shown;
    struct viewer_label *labels; /* one for each of them */
    size_t n, shown_capacity, labels_capacity;
};

/* Lists this node's views, and asks the other nodes until viewers->call has ended. Errors: NOMEM. */
int retention_viewers_ask(struct retention_viewers *viewers, const struct gossip_retention *retention,
                          const struct replica_id *volume);
size_t retention_viewers_count_silent(const struct retention_viewers *viewers);
void retention_viewers_close(struct retention_viewers *viewers);
extern const struct gossip_rpc_handler retention_viewers_handlers[];

/* holdings_reason.c */

/* Who holds a content. For a tag, only its tree is known, because the name takes a scan. */
struct holdings_reason {
    struct gossip_holding holding;
    struct replica_id tree;
};

/* viewer: a view that shows the content, or NULL. *reads grows. Errors: CORRUPT, IO, NOMEM. */
int retention_holdings_reason_find(const struct gossip_retention *retention, const struct replica_id *volume,
                                   const struct replica_content_id *content,
                                   const struct gossip_holding *viewer, size_t *reads,
                                   struct holdings_reason *ret_reason);
/* The same for the content's copy in the bucket of an attached volume. */
int retention_holdings_reason_find_in_bucket(const struct gossip_retention *retention,
                                             const struct replica_id *volume,
                                             const struct replica_content_id *content,
                                             const struct gossip_holding *viewer, size_t *reads,
                                             struct holdings_reason *ret_reason);
/* The same for the volume with the strongest reason. Errors: as above. */
int retention_holdings_reason_find_any(const struct gossip_retention *retention,
                                       const struct replica_content_id *content, size_t *reads,
                                       struct holdings_reason *ret_reason);

/* holdings_bucket.c */

/* A walk over the catalog of one volume. The caller sets the first three fields, and zeroes the others. */
struct holdings_bucket {
    /* Is called for each content, before its pieces. *reads grows. An error ends the walk. */
    int (*begin_content)(void *context, const struct replica_content_id *content, size_t *reads);
    /* Versions that share a piece name it alike. */
    void (*count_piece)(void *context, const struct replica_shared_chunk *piece);
    void *context;

    uint64_t data_bytes, index_bytes; /* of all objects, once the walk has ended */

    /* Private: */
    bool has_seen_locations;
    struct replica_buffer position;
    struct replica_content_id content;
    size_t reads;
};
/* Makes about GOSSIP_STEP_READS_MAX reads. Returns 0 at the end. Errors: AGAIN (call again), CORRUPT, IO, NOMEM. */
int retention_holdings_bucket_continue(struct holdings_bucket *walk, const struct replica_volume *replica);
void retention_holdings_bucket_close(struct holdings_bucket *walk);

/* holdings.c: as gossip_peer_holdings_new. */
int retention_holdings_new(const struct gossip_retention *retention, const struct replica_id *volume,
                           struct gossip_holdings **ret_holdings);

#endif
