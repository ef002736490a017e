/* Pieces of contents as peers send them: roots, pages and chunks of any bytes, in any order, for contents of
 * several shapes. Nothing is stored that does not hash to its id. First the shape, then [kind, index, length
 * / 32 or the true bytes, bytes] for each piece. */
#include "memory_contents.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

#define SIZE ((size_t)5 << 19) /* three chunks, the last a half */

static const uint64_t LENGTHS[] = {1, 65536, 65537, SIZE, (uint64_t)3 << 30, ((uint64_t)1 << 40) + 1};

static uint8_t bytes[SIZE] = {1};

static void write_piece(struct replica_contents *contents, const struct replica_content_id *id,
                        const uint8_t *at, const uint8_t *data, size_t n)
{
    struct replica_piece piece = {.kind = (enum replica_piece_kind)(at[0] % 4), .index = at[1]};
    int rv;
    if (at[2] == 0xff && piece.kind == REPLICA_PIECE_CHUNK &&
        piece.index < 3) { /* as an honest peer has it */
        data = bytes + piece.index * REPLICA_CHUNK_SIZE;
        n = piece.index < 2 ? REPLICA_CHUNK_SIZE : SIZE - 2 * REPLICA_CHUNK_SIZE;
    }
    rv = replica_contents_write(contents, id, piece, data, n);
    assert(rv == 0 || rv == REPLICA_E_MISMATCH || rv == REPLICA_E_ABSENT || rv == REPLICA_E_INVALID);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static struct replica_content_id whole;
    struct replica_contents *contents;
    struct replica_content_id id;
    if (n == 0 || memory_contents_new(&contents) != 0)
        return 0;
    if (whole.length == 0)
        replica_merkle_content(bytes, SIZE, &whole);
    id = whole;
    if (data[0] % 8 < 6)
        id.length = LENGTHS[data[0] % 8];
    if (replica_contents_begin(contents, &id) == 0)
        for (size_t at = 1; at + 3 <= n;) {
            size_t size = (size_t)data[at + 2] % 8 * REPLICA_HASH_SIZE;
            size = size < n - at - 3 ? size : n - at - 3;
            write_piece(contents, &id, data + at, data + at + 3, size);
            at += 3 + size;
        }
    if (replica_contents_state(contents, &id) >= REPLICA_CONTENTS_FILLED)
        assert(id.length == SIZE);
    replica_contents_destroy(&contents);
    return 0;
}
