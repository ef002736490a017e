/* The bucket as a source of the swarm. A fetch of a content that has locations *imports* what no peer of its zone has. It
 * leases each range first (bucket/read/bucket_lease.h), so that one node downloads the range and the others get it from there.
 *
 *   importing ──an object is missing or wrong──▸ other locations ──▸ reload the replica ──▸ importing
 *       │                                                                   │ twice
 *       └──the bucket fails or is silent──▸ through the voters ◂────────────┘
 *                                                  └──none has the content or can relay it──▸ the bucket's error
 *
 *   swarm_import.c        the states above, and jobs
 *   swarm_import_large.c  contents of several chunks
 *   swarm_import_small.c  contents of one chunk, and the blocks of objects in which they are packed
 *   swarm_import_pace.c   how many downloads are in flight, and whether peers are too slow to wait for
 *   swarm_crowd.c         turns for the questions of a large fleet
 *
 * This header has what the rest of the swarm calls. Without a bucket, each function costs one comparison or lookup. */
#ifndef GOSSIP_SRC_SWARM_IMPORT_H
#define GOSSIP_SRC_SWARM_IMPORT_H

#include "gossip/bucket_window.h"
#include "transfer/swarm.h"

/* The fetch starts to ask for pieces, or searches again. True: a small content waits for the import, so no voter is asked. */
bool swarm_import_begin(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* A reader begins to wait for a small content. */
void swarm_import_await(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Something has changed that may let a large fetch import more. */
void swarm_import_reconsider(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Starts what is due. It runs once in each step. */
void swarm_import_pump(struct gossip_swarm *swarm, bool is_timer, struct gossip_update *update);
/* Whether another step should follow at once. */
bool swarm_import_is_due(const struct gossip_swarm *swarm);
/* A piece has arrived from the bucket or from a peer. fetch may be NULL. */
void swarm_import_on_piece(struct gossip_swarm *swarm, struct swarm_fetch *fetch, bool is_imported);
/* Nobody can be asked. True: the fetch goes on with the bucket, which it had skipped after the failure of another one. */
bool swarm_import_resume(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);
/* Limits the wait for voters that relay nothing, because asking one after the other takes too long. True: the fetch has
 * resumed its import, or has failed its callers and may be gone. */
bool swarm_import_expire(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);
/* The next search tries the bucket again. */
void swarm_import_reset(struct swarm_fetch *fetch);
void swarm_import_end(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
void swarm_import_close(struct gossip_swarm *swarm);

/* Whether the fetch relies on the bucket for what its peers lack. fetch may be NULL. */
bool swarm_import_is_active(const struct swarm_fetch *fetch);
/* The code with which a voter refuses the relays of a fetch (may be NULL); 0: its import has not failed. */
int swarm_import_refusal(const struct swarm_fetch *fetch);
/* Why the bucket has failed, which replaces the peers' verdict in *ret_code; NULL: it has not. The text is borrowed from the fetch. */
const char *swarm_import_failure(const struct swarm_fetch *fetch, int *ret_code);
uint64_t swarm_import_bytes_in_flight(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* Whether a small content is imported instead of being requested from that holder, which is too slow. */
bool swarm_import_bypasses(const struct gossip_swarm *swarm, const struct swarm_holder *holder);

struct gossip_bucket_window swarm_import_pace_report(const struct gossip_swarm *swarm, uint64_t now_ms);
/* What a download usually takes; 0: not known. */
uint32_t swarm_import_pace_download_ms(const struct gossip_swarm *swarm);
/* Other nodes of this zone import the content too. */
bool swarm_import_pace_is_shared(const struct swarm_fetch *fetch);
/* The chunks that have to be wanted ahead of a reader to keep the window of downloads full. */
uint32_t swarm_import_pace_ahead(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);

/* A peer asks this voter to relay a small content, so it cannot deliver it. An import that waits for that
 * peer turns to its next source without waiting for the refusal, and can then relay. */
void swarm_import_withdraw(struct gossip_swarm *swarm, const struct replica_content_id *content,
                           const struct replica_id *asker, struct gossip_update *update);

/* For requests of peers. Whether this node is a voter that fetches the content for a peer that cannot import it; */
bool swarm_import_relays(struct gossip_swarm *swarm, const struct replica_id *volume,
                         const struct replica_content_id *content, const struct replica_id *asker);
/* and whether a small content is about to arrive from the bucket. */
bool swarm_import_is_coming(struct gossip_swarm *swarm, const struct replica_id *volume,
                            const struct replica_content_id *content);

#endif
