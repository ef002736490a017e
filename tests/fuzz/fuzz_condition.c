/* Lists of conditions: what is accepted packs again, and can be checked against a map with any op list. The first byte is the
 * length of the conditions, and the ops follow them. */
#include "replica/condition.h"
#include "replica/error.h"
#include "replica/kv_memory.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static int pack_again(void *context, const struct replica_condition *condition)
{
    const int rv = replica_condition_add(context, condition);
    assert(rv == 0);
    return rv;
}

static void check_list(const struct replica_condition_check *check)
{
    struct replica_footprint inputs, written;
    struct replica_conflict conflict;
    size_t reads = 0;
    int rv;
    if (replica_condition_footprint_init(&written, check->ops, check->ops_n) != 0)
        abort();
    if (replica_condition_inputs(check, &reads, &inputs) == 0) {
        assert(replica_condition_footprints_meet(&inputs, &written) ==
               replica_condition_footprints_meet(&written, &inputs));
        replica_condition_footprint_close(&inputs);
    }
    do
        rv = replica_condition_check(check, &reads, reads + 1, &conflict);
    while (rv == REPLICA_E_AGAIN);
    assert(rv == 0 || rv == REPLICA_E_CONFLICT || rv == REPLICA_E_MALFORMED);
    replica_condition_rewind(check->position);
    replica_condition_footprint_close(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static struct replica_map map;
    struct replica_condition_position position = {.offset = 0};
    struct replica_buffer again = {0};
    if (map.kv == NULL && replica_kv_memory_new(&map.kv) != 0)
        abort();
    if (n == 0 || data[0] >= n)
        return 0;
    const struct replica_condition_check check = {.map = &map,
                                                  .list = data + 1,
                                                  .list_n = data[0],
                                                  .ops = data + 1 + data[0],
                                                  .ops_n = n - 1 - data[0],
                                                  .position = &position};
    if (replica_condition_each(check.list, check.list_n, pack_again, &again) == 0) {
        assert(replica_condition_each(again.data, again.size, NULL, NULL) == 0);
        check_list(&check);
    }
    replica_buffer_close(&again);
    return 0;
}
