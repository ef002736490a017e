/* Early data: the spans of a file (replica/span.h) go to the voters or to the bucket while the file is still being written.
 * docs/internals/protocol-early.md describes the protocol.
 *
 *   quorum_early.c        the writer: the route of a stream, its lease, and its end
 *   quorum_early_voter.c  a voter's copies
 *
 * Invariant: no commit depends on a stream. Either side may drop one at any time, and the commit then sends those chunks. */
#ifndef GOSSIP_SRC_QUORUM_EARLY_H
#define GOSSIP_SRC_QUORUM_EARLY_H

#include "volume/quorum/quorum_wire.h"

#define EARLY_RENEW_MS 2000  /* between a writer's checks of a stream, each of which renews the lease */
#define EARLY_LEASE_MS 30000 /* for which a voter keeps the stream of a silent writer */

/* quorum_early.c */

/* Sends the span at chunk `first` of a local stream. Errors: NOMEM. */
int quorum_early_send(struct gossip_quorum *quorum, const struct replica_id *volume, uint64_t stream,
                      uint32_t first, uint64_t now_ms, struct gossip_update *update);
/* Tells the voters which contents the streams have become. Call it before they can learn of these contents otherwise. */
void quorum_early_announce(struct gossip_quorum *quorum, uint64_t now_ms, struct gossip_update *update);
/* Errors: those of the store. */
int quorum_early_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                       struct gossip_update *update);
/* Whether the readers of the volume may get that span from this node. */
bool quorum_early_serves(const struct gossip_quorum *quorum, const struct replica_id *volume,
                         const struct replica_content_id *span);
/* Drops all early data of the volume, because any of it may belong to a purged file. Errors: BUSY (call again). */
int quorum_early_purge(struct gossip_quorum *quorum, const struct replica_id *volume,
                       struct gossip_update *update);
void quorum_early_close(struct gossip_quorum *quorum);

/* quorum_early_voter.c */

/* store: the sender, which may write the volume. Errors: NOMEM. */
int quorum_early_voter_receive(struct gossip_quorum *quorum, const struct gossip_volume *volume,
                               const struct replica_id *store, const struct quorum_stream *message,
                               struct gossip_update *update);
void quorum_early_voter_tend(struct gossip_quorum *quorum, struct gossip_update *update);
/* The next steps drop the copies of that volume, or all if it is NULL. Returns whether there are any. */
bool quorum_early_voter_drop(struct gossip_quorum *quorum, const struct replica_id *volume,
                             struct gossip_update *update);
bool quorum_early_voter_serves(const struct gossip_quorum *quorum, const struct replica_id *volume,
                               uint64_t stream);
void quorum_early_voter_close(struct gossip_quorum *quorum);

static inline const struct replica_stream_ops *quorum_early_ops(const struct gossip_quorum *quorum)
{
    return quorum->table->contents->ops->streams;
}

#endif
