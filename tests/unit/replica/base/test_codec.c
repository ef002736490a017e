/* One description encodes and decodes a record, and decoding refuses what the description does not allow. */
#include "replica/codec.h"
#include "replica_support.h"

struct sample {
    uint8_t small;
    char name[4];
    uint32_t numbers[2];
    size_t numbers_n;
    uint64_t added; /* by a later version */
};

static void code_sample(struct replica_codec *c, struct sample *sample)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &sample->small, UINT64_MAX);
    if (replica_codec_has_value(c, sample->name[0] != '\0'))
        replica_codec_text(c, sample->name, sizeof sample->name);
    REPLICA_CODEC_EACH (c, i, &sample->numbers_n, 2)
        replica_codec_uint(c, &sample->numbers[i], 9);
    if (replica_codec_has_more(c, sample->added != 0))
        replica_codec_uint(c, &sample->added, UINT64_MAX);
    replica_codec_end(c);
}

#define DECODE(literal) REPLICA_DECODE(literal, sizeof literal - 1, code_sample, &(struct sample){0})

static void a_constant_record_has_the_shortest_encoding(void **state)
{
    static const struct sample sample = {7, "xyz", {1, 9}, 2, 5};
    static const char expected[] = "\x94\x07\xa3xyz\x92\x01\x09\x05";
    struct replica_buffer out = {0};
    (void)state;
    REPLICA_ENCODE(&out, code_sample, &sample);
    assert_int_equal(out.size, sizeof expected - 1);
    assert_memory_equal(out.data, expected, out.size);
    for (size_t n = 0; n < out.size; n++)
        assert_int_equal(REPLICA_DECODE(out.data, n, code_sample, &(struct sample){0}), REPLICA_E_MALFORMED);
    replica_buffer_close(&out);
}

static void older_and_newer_records_are_accepted(void **state)
{
    (void)state;
    assert_int_equal(DECODE("\x93\x07\xc0\x90"), 0);
    assert_int_equal(DECODE("\x96\x07\xc0\x90\x05\x91\xc3\xa1x"), 0);
}

static void limits_are_enforced(void **state)
{
    (void)state;
    assert_int_equal(DECODE("\x93\xcc\xff\xc0\x90"), 0);
    assert_int_equal(DECODE("\x93\xcd\x01\x00\xc0\x90"), REPLICA_E_MALFORMED);     /* beyond its width */
    assert_int_equal(DECODE("\x93\x07\xc0\x91\x0a"), REPLICA_E_MALFORMED);         /* above its maximum */
    assert_int_equal(DECODE("\x93\x07\xa4wxyz\x90"), REPLICA_E_MALFORMED);         /* a long name */
    assert_int_equal(DECODE("\x93\x07\xa2x\0\x90"), REPLICA_E_MALFORMED);          /* a NUL in the name */
    assert_int_equal(DECODE("\x93\x07\xc0\x93\x01\x01\x01"), REPLICA_E_MALFORMED); /* a long list */
    assert_int_equal(DECODE("\x92\x07\xc0\x90"), REPLICA_E_MALFORMED);             /* a field outside */
    assert_int_equal(DECODE("\x93\x07\xc0\x90\x01"), REPLICA_E_MALFORMED);         /* trailing bytes */
}

static void code_counting(struct replica_codec *c, size_t *n)
{
    replica_codec_begin(c);
    for (size_t i = 0; i < *n; i++)
        replica_codec_constant(c, i);
    replica_codec_end_exact(c);
}

static void records_of_every_length_match_the_packer(void **state)
{
    struct replica_buffer out = {0}, expected = {0};
    (void)state;
    for (size_t n = 1; n <= REPLICA_CODEC_FIELDS_MAX; n++) {
        size_t start = out.size, fewer = n - 1;
        REPLICA_ENCODE(&out, code_counting, &n);
        replica_pack_array(&expected, n);
        for (size_t i = 0; i < n; i++)
            replica_pack_uint(&expected, i);
        assert_int_equal(out.size, expected.size);
        assert_memory_equal(out.data, expected.data, out.size);
        assert_int_equal(REPLICA_DECODE(out.data + start, out.size - start, code_counting, &n), 0);
        assert_int_not_equal(REPLICA_DECODE(out.data + start, out.size - start, code_counting, &fewer), 0);
    }
    replica_buffer_close(&out);
    replica_buffer_close(&expected);
}

static void a_damaged_record_is_refused_or_survives_a_round_trip(void **state)
{
    struct support_random random = {1};
    struct replica_buffer out = {0};
    size_t accepted = 0;
    (void)state;
    for (int trial = 0; trial < 20000; trial++) {
        uint8_t bytes[] = {0x94, 7, 0xa3, 'x', 'y', 'z', 0x92, 1, 9, 5};
        struct sample samples[2];
        memset(samples, 0, sizeof samples);
        for (int i = 0; i < 2; i++)
            bytes[support_random_below(&random, sizeof bytes)] = (uint8_t)support_random(&random);
        if (REPLICA_DECODE(bytes, sizeof bytes, code_sample, &samples[0]) != 0)
            continue;
        accepted++;
        replica_buffer_clear(&out);
        REPLICA_ENCODE(&out, code_sample, &samples[0]);
        assert_int_equal(REPLICA_DECODE(out.data, out.size, code_sample, &samples[1]), 0);
        assert_memory_equal(&samples[0], &samples[1], sizeof *samples);
    }
    assert_in_range(accepted, 1000, 19000);
    replica_buffer_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_constant_record_has_the_shortest_encoding),
        cmocka_unit_test(older_and_newer_records_are_accepted),
        cmocka_unit_test(limits_are_enforced),
        cmocka_unit_test(records_of_every_length_match_the_packer),
        cmocka_unit_test(a_damaged_record_is_refused_or_survives_a_round_trip),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
