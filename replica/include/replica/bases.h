/* A *base* is a content against which the chunks of a similar content are encoded (replica/difference.h). */
#ifndef REPLICA_BASES_H
#define REPLICA_BASES_H

#include "replica/ids.h"

/* Candidates in one request: an earlier version of the path, and siblings at two or three levels. */
#define REPLICA_BASES_MAX 6

struct replica_bases {
    size_t n;
    struct replica_content_id ids[REPLICA_BASES_MAX]; /* the most promising first */
    size_t matched; /* So many of the first were found by their sketches, and the others by their paths. */
};

/* Why a content with a likely base has travelled whole. */
enum replica_whole_reason {
    REPLICA_WHOLE_SENDER_LACKS_BASE,
    REPLICA_WHOLE_RECEIVER_LACKS_BASE,
    REPLICA_WHOLE_TOO_DIFFERENT,
    REPLICA_WHOLE_FAST_LINK,
    REPLICA_WHOLE_BUCKET,
    REPLICA_WHOLE_REASONS
};

static inline bool replica_bases_have(const struct replica_bases *bases, const struct replica_content_id *id)
{
    for (size_t i = 0; i < bases->n; i++)
        if (replica_content_id_equal(&bases->ids[i], id))
            return true;
    return false;
}

/* Appends the id, unless the list has it or is full. */
static inline void replica_bases_add(struct replica_bases *bases, const struct replica_content_id *id)
{
    if (bases->n < REPLICA_BASES_MAX && !replica_bases_have(bases, id))
        bases->ids[bases->n++] = *id;
}

#endif
