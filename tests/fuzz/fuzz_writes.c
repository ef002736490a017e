/* The writes in another node's op: whatever is accepted gives a plan whose steps are sound, or none. */
#include "replica/writes.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    const uint64_t size = 1000;
    struct replica_write truncation = {.kind = REPLICA_WRITE_TRUNCATE, .offset = 10, .end = 10, .seq = 1};
    struct replica_writes ours = {.items = &truncation, .n = 1}, theirs = {0};
    struct replica_writes_plan plan = {0};
    if (replica_writes_read(&theirs, data, n, 2 /* seq */, size) == 0 &&
        replica_writes_plan_begin(&plan, &ours, &theirs, size) == 0)
        for (size_t i = 0; i < plan.steps.n; i++) {
            const struct replica_write *step = &plan.steps.items[i];
            assert(step->offset <= step->end);
            assert(step->kind != REPLICA_WRITE_THEIRS || step->source + (step->end - step->offset) <= size);
        }
    replica_writes_plan_close(&plan);
    free(theirs.items);
    return 0;
}
