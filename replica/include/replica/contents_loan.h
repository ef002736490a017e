/* contents_loan: lets the caller pass bytes on straight from a data file of the store (replica/contents_store.h).
 *
 * An ordinary read copies the bytes, and checks afterwards that they were not evicted meanwhile. Bytes that have been passed on
 * cannot be taken back, so an eviction waits for the loans that are in use. Any thread. */
#ifndef REPLICA_CONTENTS_LOAN_H
#define REPLICA_CONTENTS_LOAN_H

#include "replica/contents.h"

struct replica_contents_loan {
    uint64_t offset; /* in the content, and also in the file */
    size_t n;        /* The range is not empty, and lies within the content. */
    /* Brings the range of that disk handle (borrowed) into memory. False ends the loan. */
    bool (*prepare)(struct replica_contents_loan *loan, int handle);
    /* The bytes are valid only during this call. It must take no lock, because the whole store may wait for it. */
    void (*use)(struct replica_contents_loan *loan);
};

/* Returns whether `use` was called. Otherwise the range needs an ordinary read, for example because it is absent or unverified. */
bool replica_contents_loan_run(struct replica_contents *contents, const struct replica_content_id *id,
                               struct replica_contents_loan *loan);

#endif
