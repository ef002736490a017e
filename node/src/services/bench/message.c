#include "services/bench/message.h"

#include "replica/error.h"
#include "services/bench/bench.h"

#define ASK_FIELDS      4
#define ANSWER_FIELDS   11
#define FIELDS_MAX      64                  /* Later versions may append fields. */
#define BYTES_MAX       ((uint64_t)1 << 43) /* Times a million, this still fits 64 bits. */
#define CONNECTIONS_MAX 65535

static void pack_fields(struct replica_buffer *out, const uint64_t *fields, size_t n)
{
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_uint(out, fields[i]);
}

static int read_fields(const uint8_t *payload, size_t size, const uint64_t *maxima, size_t n,
                       uint64_t *ret_fields)
{
    struct replica_pack_reader reader;
    size_t items;
    replica_pack_reader_init(&reader, payload, size);
    if (replica_pack_read_array(&reader, FIELDS_MAX, &items) != 0 || items < n)
        return REPLICA_E_MALFORMED;
    for (size_t i = 0; i < n; i++)
        if (replica_pack_read_uint(&reader, maxima[i], &ret_fields[i]) != 0)
            return REPLICA_E_MALFORMED;
    return 0;
}

void bench_message_pack_ask(struct replica_buffer *out, const struct bench_ask *ask)
{
    const uint64_t fields[ASK_FIELDS] = {ask->test, ask->sent_us, ask->phase, ask->duration_ms};
    pack_fields(out, fields, ASK_FIELDS);
}

int bench_message_read_ask(const uint8_t *payload, size_t n, struct bench_ask *ret_ask)
{
    static const uint64_t MAXIMA[ASK_FIELDS] = {UINT64_MAX, UINT64_MAX, BENCH_PHASE_END,
                                                NODE_BENCH_DURATION_MS_MAX};
    uint64_t fields[ASK_FIELDS];
    if (read_fields(payload, n, MAXIMA, ASK_FIELDS, fields) != 0 || fields[0] == 0 ||
        fields[3] < NODE_BENCH_DURATION_MS_MIN)
        return REPLICA_E_MALFORMED;
    *ret_ask = (struct bench_ask){.test = fields[0],
                                  .sent_us = fields[1],
                                  .phase = (enum bench_phase)fields[2],
                                  .duration_ms = (uint32_t)fields[3]};
    return 0;
}

void bench_message_pack_answer(struct replica_buffer *out, const struct bench_answer *answer)
{
    const struct bench_reading *reading = &answer->reading;
    const uint64_t fields[ANSWER_FIELDS] = {answer->test,    answer->sent_us,      answer->phase,
                                            answer->refusal, answer->upload_limit, answer->download_limit,
                                            answer->sender,  reading->bytes,       reading->elapsed_us,
                                            reading->pieces, reading->connections};
    pack_fields(out, fields, ANSWER_FIELDS);
}

int bench_message_read_answer(const uint8_t *payload, size_t n, struct bench_answer *ret_answer)
{
    static const uint64_t MAXIMA[ANSWER_FIELDS] = {
        UINT64_MAX,          UINT64_MAX, BENCH_PHASE_END, BENCH_REFUSED_BUDGET, UINT64_MAX,     UINT64_MAX,
        BENCH_SENDER_BROKEN, BYTES_MAX,  UINT64_MAX,      UINT64_MAX,           CONNECTIONS_MAX};
    uint64_t fields[ANSWER_FIELDS];
    if (read_fields(payload, n, MAXIMA, ANSWER_FIELDS, fields) != 0)
        return REPLICA_E_MALFORMED;
    *ret_answer = (struct bench_answer){
        .test = fields[0],
        .sent_us = fields[1],
        .phase = (enum bench_phase)fields[2],
        .refusal = (enum bench_refusal)fields[3],
        .upload_limit = fields[4],
        .download_limit = fields[5],
        .sender = (enum bench_sender_state)fields[6],
        .reading = {
            .bytes = fields[7], .elapsed_us = fields[8], .pieces = fields[9], .connections = fields[10]}};
    return 0;
}
