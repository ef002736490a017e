/* contents_draft_settle: turns a draft into what a commit publishes. Any thread. */
#ifndef REPLICA_CONTENTS_DRAFT_SETTLE_H
#define REPLICA_CONTENTS_DRAFT_SETTLE_H

#include "replica/contents_derived.h"
#include "replica/entry.h"

struct replica_draft_settling {
    /* The caller sets these two. The progress callback of the derivation is used in any case. */
    bool may_derive;
    struct replica_derived_request derivation;
    /* Results. All but the blob are also set after ABSENT and NOSPACE. */
    struct replica_blob blob; /* INLINE: it points into `bytes`. */
    uint64_t size, data_bytes;
    int64_t mtime_ns;
    bool has_base;
    bool
        needs_one_chunk; /* After ABSENT: derivation.missing is needed, and not all that the draft uses of its base. */
    uint8_t bytes[REPLICA_INLINE_MAX];
};

/* Freezes a draft, and makes it an inline blob, a derived content or a content. The draft stays until it is removed.
 * Errors: NOTFOUND, and those of replica_draft_adopt. */
int replica_draft_settle(struct replica_contents *contents, uint64_t number,
                         struct replica_draft_settling *settling);

#endif
