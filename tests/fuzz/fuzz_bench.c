/* The messages of a link test: whatever is accepted is within its bounds, and survives being written and read again. */
#include "services/bench/bench.h"
#include "services/bench/message.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void check_ask(const uint8_t *data, size_t n)
{
    struct bench_ask ask, again;
    struct replica_buffer written;
    if (REPLICA_DECODE(data, n, bench_message_code_ask, &ask) != 0)
        return;
    assert(ask.test != 0 && ask.phase <= BENCH_PHASE_END);
    assert(ask.duration_ms >= NODE_BENCH_DURATION_MS_MIN && ask.duration_ms <= NODE_BENCH_DURATION_MS_MAX);
    replica_buffer_init(&written);
    REPLICA_ENCODE(&written, bench_message_code_ask, &ask);
    assert(REPLICA_DECODE(written.data, written.size, bench_message_code_ask, &again) == 0);
    assert(again.test == ask.test && again.sent_us == ask.sent_us && again.phase == ask.phase &&
           again.duration_ms == ask.duration_ms);
    replica_buffer_close(&written);
}

static void check_answer(const uint8_t *data, size_t n)
{
    struct bench_answer answer, again;
    struct replica_buffer written;
    if (REPLICA_DECODE(data, n, bench_message_code_answer, &answer) != 0)
        return;
    assert(answer.phase <= BENCH_PHASE_END && answer.refusal <= BENCH_REFUSED_BUDGET &&
           answer.sender <= BENCH_SENDER_BROKEN);
    assert(answer.reading.bytes <= UINT64_MAX / 1000000);
    replica_buffer_init(&written);
    REPLICA_ENCODE(&written, bench_message_code_answer, &answer);
    assert(REPLICA_DECODE(written.data, written.size, bench_message_code_answer, &again) == 0);
    assert(again.test == answer.test && again.sent_us == answer.sent_us && again.phase == answer.phase &&
           again.refusal == answer.refusal && again.upload_limit == answer.upload_limit &&
           again.download_limit == answer.download_limit && again.sender == answer.sender);
    assert(memcmp(&again.reading, &answer.reading, sizeof answer.reading) == 0);
    replica_buffer_close(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    check_ask(data, n);
    check_answer(data, n);
    return 0;
}
