/* Folding: the superseded versions of a growing file give up their own copies of the bytes that they have in common.
 *
 * Their last chunks move into one *tail file*, of which each version uses as much as it is long. Their other chunks are shared
 * as usual. Bytes are compared first, so a wrong guess about the versions only saves no space. Any thread; it may take long. */
#ifndef REPLICA_CONTENTS_FOLD_H
#define REPLICA_CONTENTS_FOLD_H

#include "replica/contents.h"

/* Folds a content onto the first suitable one of n earlier versions. The content stays readable all the time, but is no longer
 * whole. Nothing happens if it is incomplete. The next sync or reclaim frees the space.
 * Errors: BUSY (it is in use, or the store is being wiped: try again later), NOSPACE, IO, NOMEM. */
int replica_contents_fold(struct replica_contents *contents, const struct replica_content_id *id,
                          const struct replica_content_id *earlier, size_t n);

#endif
