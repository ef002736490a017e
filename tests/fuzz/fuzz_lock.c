/* The messages of file locks. Whatever is accepted survives being written and read again, and no sequence of claims breaks an
 * arbiter's queue. */
#include "volume/lock/lock_queue.h"

#include <assert.h>

#define PARTIES 3

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static struct lock_claim claims[LOCK_CLAIMS_MAX];
static struct lock_decision decisions[GOSSIP_LOCK_HELD_MAX];

static void check_status(const uint8_t *data, size_t n)
{
    struct lock_status status = {.decisions = decisions};
    struct replica_buffer written = {0};
    if (REPLICA_DECODE(data, n, lock_wire_status, &status) != 0)
        return;
    REPLICA_ENCODE(&written, lock_wire_status, &status);
    assert(REPLICA_DECODE(written.data, written.size, lock_wire_status, &status) == 0);
    replica_buffer_close(&written);
}

static void check_claims(const uint8_t *data, size_t n)
{
    struct replica_pack_reader reader = {.data = data, .size = n};
    struct lock_claims message = {.claims = claims};
    struct lock_party parties[PARTIES] = {0};
    struct lock_queue queue = {0};
    for (uint64_t now_ms = 0; REPLICA_READ(&reader, lock_wire_claims, &message) == 0; now_ms += 1000) {
        struct lock_party *party = &parties[message.session.bytes[0] % PARTIES];
        party->heard_ms = now_ms;
        assert(lock_queue_set(&queue, party, claims, message.n, now_ms) == 0);
        lock_queue_set_probed(&queue, party, message.probed);
        lock_queue_touch_all(&queue);
        lock_queue_decide(&queue, now_ms);
        assert(lock_queue_decisions(party, decisions) <= message.n);
        lock_queue_check_invariants(&queue);
    }
    for (size_t i = 0; i < PARTIES; i++)
        assert(lock_queue_set(&queue, &parties[i], NULL, 0, 0) == 0);
    lock_queue_close(&queue);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    check_status(data, n);
    check_claims(data, n);
    return 0;
}
