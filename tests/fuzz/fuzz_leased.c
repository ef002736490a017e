/* The messages and records of leases on open files: whatever is accepted is within its bounds, and is written as it was read. */
#include "retention/leased.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

/* The input may have fields of a newer version, so the first encoding is compared with the second. */
#define CHECK(type, code, is_bounded)                                                                        \
    do {                                                                                                     \
        struct type value;                                                                                   \
        struct replica_buffer first = {0}, second = {0};                                                     \
        if (REPLICA_DECODE(data, n, code, &value) != 0)                                                      \
            break;                                                                                           \
        assert(is_bounded);                                                                                  \
        REPLICA_ENCODE(&first, code, &value);                                                                \
        assert(REPLICA_DECODE(first.data, first.size, code, &value) == 0);                                   \
        REPLICA_ENCODE(&second, code, &value);                                                               \
        assert(first.size == second.size && memcmp(first.data, second.data, first.size) == 0);               \
        replica_buffer_close(&first);                                                                        \
        replica_buffer_close(&second);                                                                       \
    } while (0)

static bool is_bounded_list(const struct lease_list *list)
{
    return list->n <= LEASE_FILES_MAX && list->term_ms <= LEASE_TERM_MS_MAX;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    CHECK(lease_list, leased_wire_list, is_bounded_list(&value));
    CHECK(lease_answer, leased_wire_answer, true);
    CHECK(lease_record, leased_wire_record,
          is_bounded_list(&value.list) && strlen(value.owner.name) <= GOSSIP_NAME_MAX);
    CHECK(lease_path, leased_wire_path, value.n <= LEASE_PATH_MAX);
    CHECK(lease_mention, leased_wire_mention, true);
    CHECK(handover_question, leased_wire_handover_question, true);
    CHECK(handover_answer, leased_wire_handover_answer,
          !value.has_lease || is_bounded_list(&value.lease.list));
    CHECK(gossip_space_holders, gossip_space_code_holders,
          strlen(value.leased.path) < GOSSIP_SPACE_PATH_SIZE);
    return 0;
}
