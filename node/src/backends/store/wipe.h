/* wipe: destroys the remains of deleted data in all files of a store. docs/internals/storage-format.md, "Wiping", lists them. */
#ifndef NODE_STORE_WIPE_H
#define NODE_STORE_WIPE_H

#include "backends/store/store.h"

#include <stdatomic.h>

/* Blocks while it rewrites both databases; other threads may use the store. One wipe runs at a time.
 * Errors: BUSY (a reader keeps an old state of a database), NOSPACE, CANCELLED, CORRUPT, IO, NOMEM. */
int store_wipe_run(struct node_store *store, atomic_bool *is_cancelled);

/* Whether the quarantine has any file, or cannot be read. */
bool store_wipe_has_quarantine(const struct node_store *store);

#endif
