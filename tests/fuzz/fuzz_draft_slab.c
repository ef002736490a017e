/* An accepted slot header has one encoding, and its bytes stay within the slot. */
#include "data/draft/draft_slab.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct draft_slab_header header;
    uint8_t encoded[DRAFT_SLOT_HEADER];
    if (n < DRAFT_SLOT_HEADER || !draft_slab_decode(data, &header))
        return 0;
    assert(header.size <= DRAFT_SLOT_DATA);
    draft_slab_encode(&header, encoded);
    assert(memcmp(encoded, data, sizeof encoded) == 0);
    return 0;
}
