/* A *base* is a content against which the chunks of a similar content are encoded (replica/difference.h). */
#ifndef REPLICA_BASES_H
#define REPLICA_BASES_H

#include "replica/ids.h"

/* Candidates in one request: an earlier version of the path, and siblings at two or three levels. */
#define REPLICA_BASES_MAX 6

struct replica_bases {
    size_t n;
    struct replica_content_id ids[REPLICA_BASES_MAX]; /* the most promising first */
};

static inline bool replica_bases_have(const struct replica_bases *bases, const struct replica_content_id *id)
{
    for (size_t i = 0; i < bases->n; i++)
        if (replica_content_id_equal(&bases->ids[i], id))
            return true;
    return false;
}

#endif
