/* Paces the cached contents of one chunk (store_behind.c). They are not buffered, so their threads wait for the disk. The
 * next sync, and with it every commit, would otherwise wait for all that has arrived. The caller holds the store's lock. */
#ifndef REPLICA_SRC_STORE_BEHIND_PACK_H
#define REPLICA_SRC_STORE_BEHIND_PACK_H

#include "data/store/store_behind.h"

/* Waits until the pack has less than a window of unwritten data. The caller also holds pack_lock. Releases both in between. */
void store_behind_pack_wait(struct store *store);
/* Queues the writeback of the chunk of the pack that an append has completed, if there is one. */
void store_behind_pack_note_append(struct store *store, uint64_t pack, uint64_t offset, size_t n);

#endif
