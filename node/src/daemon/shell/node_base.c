#include "daemon/shell/node_base.h"

#include "backends/difference/readers.h"
#include "replica/difference.h"
#include "replica/merkle.h"

#include <assert.h>

#define GOOD_SHARE 8 /* The difference from a good base is at most this part of the chunk. */

bool node_base_is_among(struct replica_contents *contents, const struct replica_content_id *bases,
                        size_t bases_n, uint64_t offset, const uint8_t *bytes, size_t n)
{
    struct difference_readers readers = {.contents = contents, .chunk = bytes};
    const struct replica_difference_chunk chunk = {{.length = offset + n},
                                                   (uint32_t)(offset / REPLICA_CHUNK_SIZE),
                                                   difference_readers_read,
                                                   &readers,
                                                   NULL};
    struct replica_difference_coder *coder;
    bool is_good = false;
    assert(offset % REPLICA_CHUNK_SIZE == 0);
    assert(n > 0 && n <= REPLICA_CHUNK_SIZE);
    readers.chunk_of = &chunk.content;
    if (bases_n == 0 || replica_difference_coder_new(&coder) != 0)
        return false;
    for (size_t i = 0; i < bases_n && !is_good; i++) {
        struct replica_difference_match match = {0};
        const uint8_t *encoded;
        size_t size;
        is_good = replica_difference_encode(coder, &chunk, &(struct replica_bases){.n = 1, .ids = {bases[i]}},
                                            &match, &encoded, &size) == 0 &&
                  size <= n / GOOD_SHARE;
    }
    difference_readers_close(&readers);
    replica_difference_coder_destroy(&coder);
    return is_good;
}
