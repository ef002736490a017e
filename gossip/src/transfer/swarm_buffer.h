/* Fetching while the disk is behind (replica/contents_buffer.h). Half of the buffer keeps consumed chunks, for peers and
 * for the disk. The other half is for the chunks that are in flight or not yet consumed:
 *
 *   the chunk that a reader waits for   is always requested
 *   a reader's prefetch window          may fill that half
 *   whole contents                      may fill half of it. Prefetching then ends, and `warm` goes on at the disk's rate
 *
 * A content of one chunk is always requested. Its readers are answered as soon as it is buffered, and so is a prefetch unless
 * the buffer is crowded. Other callers are answered when it is stored, so their own windows limit what they add.
 *
 * Data that only a commit or a replica needs is never buffered, because it is of no use before it is durable. */
#ifndef GOSSIP_SRC_SWARM_BUFFER_H
#define GOSSIP_SRC_SWARM_BUFFER_H

#include "replica/contents_buffer.h"
#include "transfer/swarm.h"

/* Lets the store buffer a content of one chunk, unless a commit or a replica needs it. */
void swarm_buffer_begin_small(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* True: the content has one chunk, which is buffered. The fetch then only waits for the disk, or is gone. */
bool swarm_buffer_settle_small(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Whether so much is unread that further small contents should not be prefetched. */
bool swarm_buffer_is_crowded(const struct gossip_swarm *swarm);
/* Whether the run may be requested now. It may shorten the run. */
bool swarm_buffer_admits(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run *run);
/* Limits a reader's prefetch window of n chunks. */
uint32_t swarm_buffer_window(const struct gossip_swarm *swarm, uint32_t n);
/* Whether the buffer is close to dropping chunks, so that data which is not read soon would be fetched twice. */
bool swarm_buffer_is_short(const struct gossip_swarm *swarm);
/* Whether the content passes through memory. Other readers of it probably drop its chunks too. */
bool swarm_buffer_is_passing(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* Whether all chunks have arrived, and some are not stored yet. */
bool swarm_buffer_is_draining(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* The periodic check of a large fetch. True: it only waits for the disk. */
bool swarm_buffer_check(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
void swarm_buffer_on_written(struct gossip_swarm *swarm, const struct gossip_swarm_event *event);

#endif
