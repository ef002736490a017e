/* The bytes of the messages about traces, and what their decoders refuse. */
#include "replica_support.h"
#include "transfer/trace.h"

#include "replica/merkle.h"

#define ZEROS_8  "\0\0\0\0\0\0\0\0"
#define ZEROS_16 ZEROS_8 ZEROS_8
#define VOLUME   "\xc4\x10" ZEROS_16
#define CONTENT  "\xc4\x28" ZEROS_16 ZEROS_16 "\0\0\0\0\0\x50\0\0" /* of 5 MiB */

static const struct replica_id ANY_VOLUME;

static int decode(const void *bytes, size_t n, struct trace **ret_trace)
{
    struct trace_message message;

    const int rv = REPLICA_DECODE(bytes, n, trace_code_message, &message);
    return rv != 0 ? rv : trace_decode(&message, 2 /* seed */, ret_trace);
}

static void a_question_keeps_its_encoding(void **state)
{
    static const char BYTES[] = "\x93" VOLUME "\x91\x92" CONTENT "\x04\x91\x07";
    struct trace_question question = {
        .misses = {{.content.length = 5 << 20, .index = 4}}, .misses_n = 1, .held = {7}, .held_n = 1};
    struct replica_buffer out = {0};
    (void)state;

    REPLICA_ENCODE(&out, trace_code_question, &question);
    assert_int_equal(TRACE_ASK, 13);
    assert_int_equal(replica_bytes_compare(out.data, out.size, BYTES, sizeof BYTES - 1), 0);

    for (size_t n = 0; n <= out.size; n++)
        assert_int_equal(REPLICA_DECODE(out.data, n, trace_code_question, &question) == 0, n == out.size);
    replica_buffer_close(&out);
}

static void a_trace_keeps_its_encoding(void **state)
{
    static const char BYTES[] = "\x92" VOLUME "\x92\x92" CONTENT "\x04\x92" CONTENT "\x01";
    struct replica_buffer out = {0};
    struct trace *trace;
    (void)state;

    assert_int_equal(TRACE_ANSWER, 14);
    assert_int_equal(TRACE_KEEP, 15);
    for (size_t n = 0; n < sizeof BYTES - 1; n++)
        assert_int_equal(decode(BYTES, n, &trace), REPLICA_E_MALFORMED);

    assert_int_equal(decode(BYTES, sizeof BYTES - 1, &trace), 0);
    assert_int_equal(trace->reads[0].chunk.index, 4);
    trace_encode(trace, &ANY_VOLUME, &out);
    assert_int_equal(replica_bytes_compare(out.data, out.size, BYTES, sizeof BYTES - 1), 0);

    replica_buffer_close(&out);
    trace_destroy(&trace);
}

static void a_chunk_lies_within_its_content_and_appears_once(void **state)
{
    static const char BEYOND[] = "\x92" VOLUME "\x91\x92" CONTENT "\x05";
    static const char TWICE[] = "\x92" VOLUME "\x92\x92" CONTENT "\x04\x92" CONTENT "\x04";
    struct trace *trace;
    (void)state;

    assert_int_equal(decode(BEYOND, sizeof BEYOND - 1, &trace), REPLICA_E_MALFORMED);
    assert_int_equal(decode(TWICE, sizeof TWICE - 1, &trace), REPLICA_E_MALFORMED);
}

/* The contents have the largest size, so the indexes take the most bytes. */
static void random_traces_fit_into_a_message_and_survive_it(void **state)
{
    (void)state;

    for (uint64_t contents = 1; contents <= 256; contents *= 4) {
        struct trace *trace = trace_new(TRACE_READS_MAX, 1 /* seed */), *copy;
        struct replica_buffer out = {0};

        for (uint64_t i = 0; i < 2 * TRACE_READS_MAX; i++) {
            const uint64_t draw = gossip_mix(contents << 32 | i);
            const struct trace_chunk chunk = {
                .content = {.root = {(uint8_t)(draw % contents)}, .length = REPLICA_CONTENT_SIZE_MAX},
                .index = (uint32_t)(draw >> 32) % replica_merkle_chunks(REPLICA_CONTENT_SIZE_MAX)};
            (void)trace_add(trace, &chunk);
        }
        assert_int_equal(trace->n, contents < 16 ? contents * TRACE_CHUNKS_MAX : TRACE_READS_MAX);

        trace_encode(trace, &ANY_VOLUME, &out);
        assert_in_range(out.size, 1, GOSSIP_MESSAGE_SIZE_MAX);
        assert_int_equal(decode(out.data, out.size, &copy), 0);
        assert_int_equal(copy->id, trace->id);
        for (size_t i = 0; i < trace->n; i++)
            assert_ptr_equal(trace_find(copy, &trace->reads[i].chunk), &copy->reads[i]);

        replica_buffer_close(&out);
        trace_destroy(&trace);
        trace_destroy(&copy);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_question_keeps_its_encoding),
        cmocka_unit_test(a_trace_keeps_its_encoding),
        cmocka_unit_test(a_chunk_lies_within_its_content_and_appears_once),
        cmocka_unit_test(random_traces_fit_into_a_message_and_survive_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
