/* contents_shed: eviction from a store whose log cannot be written, so that there is space to reopen it.
 *
 * Ordinary eviction writes a record before it frees anything. *Shedding* deletes whole data files instead, and leaves an empty
 * file tmp/shed-N for each. The next start removes the contents that used those files, and does not count them as damaged.
 *
 * Invariant: a file is shed only if every content that uses it in the durable records may be evicted. One thread at a time. */
#ifndef REPLICA_CONTENTS_SHED_H
#define REPLICA_CONTENTS_SHED_H

#include "replica/contents_store.h"

struct replica_shed;

/* Fails the store with NOSPACE, so that its records stay as they are until the next start. *ret_shed is the caller's, and takes
 * about 50 bytes for each data file. Errors: NOMEM. */
int replica_contents_shed_new(struct replica_contents *contents, struct replica_shed **ret_shed);
/* *shed may be NULL, and becomes NULL. */
void replica_contents_shed_destroy(struct replica_shed **shed);

typedef bool replica_shed_verdict_fn(void *context, const struct replica_content_id *id);
/* Examines one content. Errors: AGAIN (more may follow), CORRUPT, IO, NOMEM. */
int replica_contents_shed_survey(struct replica_shed *shed, replica_shed_verdict_fn *may_evict,
                                 void *context);

/* The rest needs a finished survey, and a log that was made durable after replica_contents_shed_new. */

/* The bytes that can still be freed. */
uint64_t replica_contents_shed_bytes(const struct replica_shed *shed);
/* Completes the recorded evictions, or else sheds the oldest file. Reads of its contents then fail with the store's error.
 * Errors: NOTFOUND (nothing is left); IO, NOSPACE, NOMEM (the next call takes the next file). */
int replica_contents_shed_next(struct replica_shed *shed);

#endif
