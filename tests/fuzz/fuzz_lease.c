/* The messages of leases: whatever is accepted is within its bounds, and survives being written and read again. */
#include "gossip/lease.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static bool is_same_note(const struct gossip_lease_note *a, const struct gossip_lease_note *b)
{
    return a->size <= GOSSIP_LEASE_NOTE_MAX && a->size == b->size && memcmp(a->bytes, b->bytes, a->size) == 0;
}

static void check_request(const uint8_t *data, size_t n)
{
    struct gossip_lease_request request, again;
    struct replica_buffer written = {0};
    if (REPLICA_DECODE(data, n, gossip_lease_code_request, &request) != 0)
        return;
    assert(request.action <= GOSSIP_LEASE_RELEASE && request.ttl_ms <= GOSSIP_LEASE_TTL_MS_MAX);
    REPLICA_ENCODE(&written, gossip_lease_code_request, &request);
    assert(REPLICA_DECODE(written.data, written.size, gossip_lease_code_request, &again) == 0);
    assert(again.number == request.number && again.action == request.action &&
           again.ttl_ms == request.ttl_ms);
    assert(replica_id_equal(&again.volume, &request.volume) && replica_id_equal(&again.key, &request.key));
    assert(replica_id_equal(&again.owner, &request.owner) && is_same_note(&again.note, &request.note));
    replica_buffer_close(&written);
}

static void check_answer(const uint8_t *data, size_t n)
{
    struct gossip_lease_answer answer, again;
    struct replica_buffer written = {0};
    if (REPLICA_DECODE(data, n, gossip_lease_code_answer, &answer) != 0)
        return;
    assert(answer.state <= GOSSIP_LEASE_FULL);
    REPLICA_ENCODE(&written, gossip_lease_code_answer, &answer);
    assert(REPLICA_DECODE(written.data, written.size, gossip_lease_code_answer, &again) == 0);
    assert(again.number == answer.number && again.state == answer.state);
    assert(replica_id_equal(&again.store, &answer.store) && is_same_note(&again.note, &answer.note));
    replica_buffer_close(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    check_request(data, n);
    check_answer(data, n);
    return 0;
}
