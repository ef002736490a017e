/* store_trust: which stored chunks may be read without a check.
 *
 * A disk can damage data at any time, but checking every read would rule out descriptors and passthrough. So a chunk is *trusted* for a
 * while after its bytes have arrived or were checked:
 *
 *   1. Trust is never recorded, so a start ends it.
 *   2. All chunks of a content lose it together, at most REPLICA_CONTENTS_TRUST_MS after the oldest of their checks.
 *   3. A chunk loses it with its place. A chunk that is shared from another content begins without it.
 *
 * Forgetting trust is always safe, and only costs another check. The caller holds the store's lock. */
#ifndef REPLICA_SRC_STORE_TRUST_H
#define REPLICA_SRC_STORE_TRUST_H

#include "replica/table.h"

struct store;
struct store_item;
struct store_trust;

struct store_trust_queue {
    struct replica_list list; /* The least recently used comes first. */
    size_t bytes;
};

/* The trust of contents that have no item in memory. Small contents have a queue of their own, so that an epoch over a data set
 * cannot displace a model, which takes far longer to check. */
struct store_trusts {
    struct replica_table table;
    struct store_trust_queue small, large;
};

uint64_t store_trust_now_ms(const struct store *store); /* No lock is needed. */

bool store_trust_has(struct store *store, struct store_item *item, uint32_t chunk);
void store_trust_grant(struct store *store, struct store_item *item, uint32_t chunk);
void store_trust_revoke(struct store_item *item, uint32_t chunk);
/* All chunks were checked at since_ms or later. */
void store_trust_renew(struct store_item *item, uint64_t since_ms);

/* The number of chunks that are not trusted. */
uint32_t store_trust_lacking(struct store *store, struct store_item *item);
/* When the trust ends that the item has, or that it would get now. */
uint64_t store_trust_expiry_ms(struct store *store, struct store_item *item);
/* Chooses a chunk to check. Successive calls go round the content, so that threads share the work. Errors: NOTFOUND (all chunks are
 * trusted), NOMEM. */
int store_trust_pick(struct store *store, struct store_item *item, uint32_t *ret_chunk);

/* An item has been loaded, or is about to be freed. */
void store_trust_attach(struct store *store, struct store_item *item);
void store_trust_detach(struct store *store, struct store_item *item);
void store_trust_forget(struct store_item *item);
void store_trust_close(struct store *store);

#endif
