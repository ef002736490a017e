#include "services/bench/message.h"

#include "services/bench/bench.h"

#define BYTES_MAX       ((uint64_t)1 << 43) /* Times a million, this still fits 64 bits. */
#define CONNECTIONS_MAX 65535

void bench_message_code_ask(struct replica_codec *c, struct bench_ask *ask)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &ask->test, UINT64_MAX);
    replica_codec_uint(c, &ask->sent_us, UINT64_MAX);
    replica_codec_uint(c, &ask->phase, BENCH_PHASE_END);
    replica_codec_uint(c, &ask->duration_ms, NODE_BENCH_DURATION_MS_MAX);
    replica_codec_end(c);
    replica_codec_require(c, ask->test != 0 && ask->duration_ms >= NODE_BENCH_DURATION_MS_MIN);
}

void bench_message_code_answer(struct replica_codec *c, struct bench_answer *answer)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &answer->test, UINT64_MAX);
    replica_codec_uint(c, &answer->sent_us, UINT64_MAX);
    replica_codec_uint(c, &answer->phase, BENCH_PHASE_END);
    replica_codec_uint(c, &answer->refusal, BENCH_REFUSED_BUDGET);
    replica_codec_uint(c, &answer->upload_limit, UINT64_MAX);
    replica_codec_uint(c, &answer->download_limit, UINT64_MAX);
    replica_codec_uint(c, &answer->sender, BENCH_SENDER_BROKEN);
    replica_codec_uint(c, &answer->reading.bytes, BYTES_MAX);
    replica_codec_uint(c, &answer->reading.elapsed_us, UINT64_MAX);
    replica_codec_uint(c, &answer->reading.pieces, UINT64_MAX);
    replica_codec_uint(c, &answer->reading.connections, CONNECTIONS_MAX);
    replica_codec_end(c);
}
