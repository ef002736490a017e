/* contents_wipe: destroys the bytes of contents, for `remora purge`.
 *
 * A removal only frees space, and may leave bytes behind: in a file that was handed out and that other contents share, on a
 * file system that cannot punch holes, after a loss of power, and in the quarantine. A *wipe* destroys all of these, whichever
 * content they came from. It keeps no state, so an interrupted wipe is simply repeated. */
#ifndef REPLICA_CONTENTS_WIPE_H
#define REPLICA_CONTENTS_WIPE_H

#include "replica/contents_store.h"

/* Removes a content even if it is held or open in a reader, which then finds it ABSENT. The content no longer counts as
 * damaged. An absent content is no error. This function is part of the pure library. Errors: BUSY (the content is FILLED, is
 * being written, or is the base of a draft), IO. */
int replica_contents_erase(struct replica_contents *contents, const struct replica_content_id *id);

/* Durably destroys the bytes of all chunks that were removed or evicted before the call, unless another content has the same
 * chunk. Descriptors and hard links that were handed out keep their bytes. The quarantine keeps lost drafts, and contents that
 * still count as damaged, because it may have their only copy.
 *
 * The call reads every record of the store, while other threads may use it. One wipe runs at a time. progress may be NULL.
 * Errors: NOSPACE (for the copy of a file), CANCELLED, CORRUPT, IO, NOMEM. */
int replica_contents_wipe(struct replica_contents *contents, replica_progress *progress, void *context);

/* Durably deletes a lost draft and the drafts below it from the quarantine (replica_draft_files_set_aside).
 * Errors: IO. */
int replica_draft_files_remove_aside(struct replica_contents *contents, uint64_t number);

#endif
