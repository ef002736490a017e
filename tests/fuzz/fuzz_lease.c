/* The messages of leases: whatever is accepted is within its bounds, and survives being written and read again. */
#include "services/lease/message.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static bool is_same_note(const struct node_lease_note *a, const struct node_lease_note *b)
{
    return a->size <= NODE_LEASE_NOTE_MAX && a->size == b->size && memcmp(a->bytes, b->bytes, a->size) == 0;
}

static void check_request(const uint8_t *data, size_t n)
{
    struct node_lease_request request, again;
    struct replica_buffer written = {0};
    uint64_t number, number_again;
    if (node_lease_message_read_request(data, n, &number, &request) != 0)
        return;
    assert(request.action <= NODE_LEASE_RELEASE && request.ttl_ms <= NODE_LEASE_TTL_MS_MAX);
    node_lease_message_pack_request(&written, number, &request);
    assert(node_lease_message_read_request(written.data, written.size, &number_again, &again) == 0);
    assert(number_again == number && again.action == request.action && again.ttl_ms == request.ttl_ms);
    assert(replica_id_equal(&again.volume, &request.volume) && replica_id_equal(&again.key, &request.key));
    assert(replica_id_equal(&again.owner, &request.owner) && is_same_note(&again.note, &request.note));
    replica_buffer_close(&written);
}

static void check_answer(const uint8_t *data, size_t n)
{
    struct node_lease_answer answer, again;
    struct replica_buffer written = {0};
    uint64_t number, number_again;
    if (node_lease_message_read_answer(data, n, &number, &answer) != 0)
        return;
    assert(answer.state <= NODE_LEASE_FULL);
    node_lease_message_pack_answer(&written, number, &answer);
    assert(node_lease_message_read_answer(written.data, written.size, &number_again, &again) == 0);
    assert(number_again == number && again.state == answer.state);
    assert(replica_id_equal(&again.store, &answer.store) && is_same_note(&again.note, &answer.note));
    replica_buffer_close(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    check_request(data, n);
    check_answer(data, n);
    return 0;
}
