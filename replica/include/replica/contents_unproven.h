/* Contents whose sender has yet to prove that it has their chunks.
 *
 * A store normally fills a new page with the chunks of similar contents, which may belong to any volume. The pages of an
 * *unproven* content are only recorded, so that the caller can first see what they would get.
 *
 * replica_contents_write verifies a chunk even if it is present, so a successful write proves that the sender has the bytes.
 * All functions need a content of several chunks. Any thread. */
#ifndef REPLICA_CONTENTS_UNPROVEN_H
#define REPLICA_CONTENTS_UNPROVEN_H

#include "replica/contents.h"
#include "replica/merkle.h"

#define REPLICA_MATCHES_MAX     32 /* similar contents that are compared with one page */
#define REPLICA_CHUNK_SET_WORDS (REPLICA_PAGE_CHUNKS / 64)

/* One bit for each chunk of a page. */
struct replica_chunk_set {
    uint64_t words[REPLICA_CHUNK_SET_WORDS];
};

struct replica_matches {
    /* The chunks that the page has, or could get from this store, without holes. With too many similar contents, all chunks. */
    struct replica_chunk_set available;
    size_t n;
    struct replica_match {
        struct replica_content_id content;
        struct replica_chunk_set stored; /* the page's chunks that this content has here */
    } similar[REPLICA_MATCHES_MAX];
};

struct replica_unproven_ops {
    int (*begin)(struct replica_contents *contents, const struct replica_content_id *id);
    void (*end)(struct replica_contents *contents, const struct replica_content_id *id);
    int (*match)(struct replica_contents *contents, const struct replica_content_id *id, uint32_t page,
                 struct replica_matches *ret_matches);
    int (*accept)(struct replica_contents *contents, const struct replica_content_id *id, uint32_t page);
};

/* Like replica_contents_begin and replica_contents_end, but neither affects a content that is being fetched. */
int replica_contents_unproven_begin(struct replica_contents *contents, const struct replica_content_id *id);
void replica_contents_unproven_end(struct replica_contents *contents, const struct replica_content_id *id);

/* Errors: ABSENT (the page is unknown), IO, CORRUPT, NOMEM. */
int replica_contents_unproven_match(struct replica_contents *contents, const struct replica_content_id *id,
                                    uint32_t page, struct replica_matches *ret_matches);
/* Shares the chunks of a page that has been proven. The content may be FILLED afterwards. Errors: as above. */
int replica_contents_unproven_accept(struct replica_contents *contents, const struct replica_content_id *id,
                                     uint32_t page);

#endif
