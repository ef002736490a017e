/* Sketches survive sparse changes and shifts, tell unrelated data apart, and are the same in every release. */
#include "replica/sketch.h"

#include "gossip/step.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define MIB    ((size_t)1 << 20)
#define CHUNKS 2

static uint8_t bytes[(CHUNKS + 1) * MIB];
static struct gossip_random generator;

static void fill_with_weights(uint64_t seed)
{
    gossip_random_init(&generator, seed, 0);
    for (size_t i = 0; i < sizeof bytes; i += 8)
        replica_u64_encode((gossip_random_next(&generator) & 0xff81ff81ff81ff81) | 0x003c003c003c003c,
                           bytes + i);
}

static struct replica_sketch sketch_from(size_t offset)
{
    struct replica_sketcher sketcher = {0};
    struct replica_sketch sketch = {0};
    for (uint32_t i = 0; i < CHUNKS; i++) {
        struct replica_anchors anchors;
        replica_sketch_find_anchors(bytes + offset + i * MIB, MIB, &anchors);
        replica_sketch_add(&sketcher, i, &anchors);
    }
    replica_sketch_make(&sketcher, CHUNKS, &sketch);
    return sketch;
}

static size_t count_common(struct replica_sketch a, struct replica_sketch b)
{
    size_t common = 0;
    for (size_t i = 0; i < a.n; i++)
        for (size_t j = 0; j < b.n; j++)
            common += a.values[i] == b.values[j];
    return common;
}

static void only_related_data_has_common_values(void **state)
{
    struct replica_sketch unrelated = {0};
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        fill_with_weights(seed);
        const struct replica_sketch before = sketch_from(0);
        for (size_t i = 0; i < sizeof bytes / 80; i++)
            bytes[2 * gossip_random_below(&generator, sizeof bytes / 2)]++;
        const struct replica_sketch after = sketch_from(gossip_random_below(&generator, 100000));
        assert_in_range(count_common(before, after), 20, 32);
        assert_int_equal(count_common(before, unrelated), 0);
        unrelated = after;
    }
}

/* An input of 32 bytes has one place, and is too short for vectors. */
static void vectors_find_the_same_anchors(void **state)
{
    struct replica_anchors all, one;
    size_t n = 0;
    (void)state;
    fill_with_weights(1);
    replica_sketch_find_anchors(bytes, MIB, &all);
    for (size_t at = 0; at + 32 <= MIB; at++) {
        replica_sketch_find_anchors(bytes + at, 32, &one);
        assert_true(one.n == 0 || (n < all.n && all.offsets[n] == at && all.hashes[n] == one.hashes[0]));
        n += one.n;
    }
    assert_int_equal(n, all.n);
    assert_int_equal(sketch_from(0).values[0], 0x8246ee);
}

static void repetitive_data_has_few_values(void **state)
{
    (void)state;
    memset(bytes, 0, sizeof bytes);
    assert_int_equal(sketch_from(0).n, 0);
    for (size_t i = 0; i < sizeof bytes; i += 4)
        memcpy(bytes + i, "\0\0\xff\x7f", 4);
    assert_int_equal(sketch_from(0).n, 1);
}

static void a_record_is_stable_and_checked(void **state)
{
    uint8_t encoded[] = {0x93, 0xc4, 16, [19] = 7 /* seq */, 0x92, 5, 6};
    struct replica_sketch_record record = {0};
    (void)state;
    for (size_t n = 0; n <= sizeof encoded; n++)
        assert_int_equal(REPLICA_DECODE(encoded, n, replica_sketch_code_record, &record) == 0,
                         n == sizeof encoded);
    assert_true(record.seq == 7 && record.sketch.n == 2 && record.sketch.values[1] == 6);
    for (size_t at = 0; at < sizeof encoded; at++)
        for (size_t i = 0; i < 256; i++) {
            encoded[at]++;
            if (REPLICA_DECODE(encoded, sizeof encoded, replica_sketch_code_record, &record) == 0)
                assert_true(record.sketch.n < 2 || record.sketch.values[0] < record.sketch.values[1]);
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_related_data_has_common_values),
        cmocka_unit_test(vectors_find_the_same_anchors),
        cmocka_unit_test(repetitive_data_has_few_values),
        cmocka_unit_test(a_record_is_stable_and_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
