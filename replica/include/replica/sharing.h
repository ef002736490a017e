/* Which stored bytes of a content other contents may use too, for those who count each byte once. Any thread. */
#ifndef REPLICA_SHARING_H
#define REPLICA_SHARING_H

#include "replica/contents.h"
#include "replica/merkle.h"

/* Two of these with the same file and chunk are the same bytes, whatever their content. */
struct replica_shared_chunk {
    uint64_t file;
    uint32_t chunk, bytes;
    bool is_own; /* It lies in the content's own file, which is true for one content at most. */
};

struct replica_sharing {
    uint64_t private_bytes; /* that no other content uses */
    size_t n;
    struct replica_shared_chunk chunks[REPLICA_PAGE_CHUNKS];
};

/* Describes one page of a content. A page that is absent has no bytes. Errors: CORRUPT,
 * IO, NOMEM. */
static inline int replica_sharing_read(struct replica_contents *contents, const struct replica_content_id *id,
                                       uint32_t page, struct replica_sharing *ret_sharing)
{
    return contents->ops->sharing(contents, id, page, ret_sharing);
}

#endif
