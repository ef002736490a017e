/* The root of a span is 20 bytes of a hash, and a marker. A file with that marker would take 2^96 attempts to find. */
#include "replica/span.h"

#include <assert.h>
#include <string.h>

#define MARKER    "remora span"
#define MARKER_AT (REPLICA_HASH_SIZE - sizeof MARKER)

struct replica_span replica_span_make(const struct replica_id *salt, uint32_t first,
                                      const struct replica_hash *ids, uint32_t n)
{
    struct replica_span span = {.id.length = n * REPLICA_CHUNK_SIZE, .first = first};
    uint8_t input[REPLICA_ID_SIZE + 8 + REPLICA_HASH_SIZE];
    struct replica_hash hash;
    replica_merkle_fold(ids, n, &hash);
    memcpy(input, salt->bytes, REPLICA_ID_SIZE);
    replica_u64_encode(first, input + REPLICA_ID_SIZE);
    memcpy(input + REPLICA_ID_SIZE + 8, hash.bytes, REPLICA_HASH_SIZE);
    replica_merkle_hash_bytes(input, sizeof input, &hash);
    memcpy(span.id.root, hash.bytes, MARKER_AT);
    memcpy(span.id.root + MARKER_AT, MARKER, sizeof MARKER);
    assert(replica_span_is_sound(&span));
    return span;
}

bool replica_span_is(const struct replica_content_id *id)
{
    return memcmp(id->root + MARKER_AT, MARKER, sizeof MARKER) == 0;
}

bool replica_span_is_sound(const struct replica_span *span)
{
    const uint64_t length = span->id.length;
    return replica_span_is(&span->id) && length % REPLICA_CHUNK_SIZE == 0 && length > REPLICA_CHUNK_SIZE &&
           length <= REPLICA_SPAN_CHUNKS_MAX * REPLICA_CHUNK_SIZE &&
           span->first * REPLICA_CHUNK_SIZE + length <= REPLICA_CONTENT_SIZE_MAX;
}

bool replica_span_is_heir(struct replica_contents *contents, const struct replica_content_id *content)
{
    return contents->ops->streams != NULL && contents->ops->streams->is_heir(contents, content);
}
