/* The bytes of the messages about leaves, and what their decoders refuse. */
#include "replica_support.h"
#include "transfer/leaves_wire.h"

#define ZEROS_8  "\0\0\0\0\0\0\0\0"
#define ZEROS_16 ZEROS_8 ZEROS_8

static void a_question_keeps_its_encoding(void **state)
{
    static const char BYTES[] =
        "\x96\x07\xc4\x10" ZEROS_16 "\xc4\x28" ZEROS_16 ZEROS_16 "\0\0\0\0\0\x50\0\0\x11\x02\xc3";
    struct leaves_question question = {
        .number = 7, .content.length = 5 << 20, .range = {17, 2}, .fits = true};
    struct replica_buffer out = {0};
    (void)state;

    REPLICA_ENCODE(&out, leaves_wire_question, &question);
    assert_int_equal(LEAVES_ASK, 11);
    assert_int_equal(replica_bytes_compare(out.data, out.size, BYTES, sizeof BYTES - 1), 0);

    for (size_t n = 0; n <= out.size; n++)
        assert_int_equal(REPLICA_DECODE(out.data, n, leaves_wire_question, &question) == 0, n == out.size);
    replica_buffer_close(&out);
}

static void a_request_for_a_relay_is_a_trailing_field(void **state)
{
    static const char BYTES[] =
        "\x97\x07\xc4\x10" ZEROS_16 "\xc4\x28" ZEROS_16 ZEROS_16 "\0\0\0\0\0\x50\0\0\x11\x02\xc3\xc3";
    struct leaves_question question = {0};
    (void)state;

    assert_int_equal(REPLICA_DECODE(BYTES, sizeof BYTES - 1, leaves_wire_question, &question), 0);
    assert_true(question.wants_relay);
}

static void an_answer_keeps_its_encoding(void **state)
{
    static const char BYTES[] =
        "\x95\x07\x02\xc4\x02xy\x91\xc4\x20" ZEROS_16 ZEROS_16 "\x91\xc4\x10" ZEROS_16;
    struct leaves_answer answer = {.number = 7,
                                   .outcome = LEAVES_SHARED,
                                   .bytes = (const uint8_t *)"xy",
                                   .size = 2,
                                   .proof.n = 1,
                                   .others_n = 1};
    struct replica_buffer out = {0};
    (void)state;

    REPLICA_ENCODE(&out, leaves_wire_answer, &answer);
    assert_int_equal(LEAVES_ANSWER, 12);
    assert_int_equal(replica_bytes_compare(out.data, out.size, BYTES, sizeof BYTES - 1), 0);

    for (size_t n = 0; n <= out.size; n++)
        assert_int_equal(REPLICA_DECODE(out.data, n, leaves_wire_answer, &answer) == 0, n == out.size);
    replica_buffer_close(&out);
}

static bool is_accepted(uint32_t first, uint32_t count)
{
    struct leaves_question question = {.content.length = 20 * REPLICA_LEAF_SIZE + 1, .range = {first, count}};
    struct replica_buffer out = {0};

    REPLICA_ENCODE(&out, leaves_wire_question, &question);
    const int rv = REPLICA_DECODE(out.data, out.size, leaves_wire_question, &question);
    replica_buffer_close(&out);
    return rv == 0;
}

static void a_range_lies_within_one_chunk_of_the_content(void **state)
{
    (void)state;

    for (uint32_t first = 0; first < 40; first++)
        for (uint32_t count = 1; count < 8; count++)
            assert_int_equal(is_accepted(first, count),
                             count <= 4 && first % 16 + count <= 16 && first + count <= 21);

    assert_false(is_accepted(1, 0));
    assert_false(is_accepted(UINT32_MAX, 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_question_keeps_its_encoding),
        cmocka_unit_test(a_request_for_a_relay_is_a_trailing_field),
        cmocka_unit_test(an_answer_keeps_its_encoding),
        cmocka_unit_test(a_range_lies_within_one_chunk_of_the_content),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
