/* The input is used as a stored sketch, and as data whose sketch has to survive a round trip. */
#include "replica/sketch.h"

#include <assert.h>

static void round_trip(const struct replica_sketch_record *record)
{
    struct replica_sketch_record again = {0};
    struct replica_buffer out = {0};
    REPLICA_ENCODE(&out, replica_sketch_code_record, record);
    assert(REPLICA_DECODE(out.data, out.size, replica_sketch_code_record, &again) == 0);
    assert(memcmp(record, &again, sizeof again) == 0);
    replica_buffer_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_sketch_record decoded = {0}, made = {0};
    struct replica_sketcher sketcher = {0};
    struct replica_anchors anchors;
    if (REPLICA_DECODE(data, n, replica_sketch_code_record, &decoded) == 0)
        round_trip(&decoded);
    replica_sketch_find_anchors(data, n, &anchors);
    replica_sketch_add(&sketcher, (uint32_t)(n % 16), &anchors);
    replica_sketch_make(&sketcher, (uint32_t)(n % 11), &made.sketch);
    round_trip(&made);
    return 0;
}
