/* The CRC-32C against its published check value, and against its definition. */
#include "platform/s3/crc32c.h"
#include "replica_support.h"

#include <sodium.h>

#define THREE_STRIPES ((size_t)48 * 1024)

static uint32_t crc_by_definition(const uint8_t *data, size_t n)
{
    uint32_t remainder = UINT32_MAX;

    for (size_t bit = 0; bit < 8 * n; bit++) {
        const bool overflows = (remainder ^ (uint32_t)data[bit / 8] >> bit % 8) & 1;

        remainder >>= 1;
        if (overflows)
            remainder ^= 0x82f63b78;
    }
    return ~remainder;
}

static void the_check_value_is_the_published_one(void **state)
{
    (void)state;
    if (!s3_crc32c_is_supported())
        skip();

    assert_int_equal(s3_crc32c_add(0, (const uint8_t *)"123456789", 9), 0xe3069283);
}

static void the_parts_of_a_message_may_have_any_size(void **state)
{
    static const size_t SIZES[] = {0, 1, 7, 8, 9, THREE_STRIPES - 1, THREE_STRIPES, 2 * THREE_STRIPES + 13};
    static const uint8_t SEED[randombytes_SEEDBYTES];
    static uint8_t data[5 * THREE_STRIPES];
    const size_t sizes_n = sizeof SIZES / sizeof SIZES[0];

    (void)state;
    if (!s3_crc32c_is_supported())
        skip();
    randombytes_buf_deterministic(data, sizeof data, SEED);

    for (size_t i = 0; i < sizes_n * sizes_n; i++) {
        const size_t head = SIZES[i / sizes_n];
        const size_t tail = SIZES[i % sizes_n];
        const uint32_t crc = s3_crc32c_add(0, data, head);

        assert_int_equal(s3_crc32c_add(crc, data + head, tail), crc_by_definition(data, head + tail));
    }
}

static void a_block_can_be_added_by_its_crc(void **state)
{
    static const uint8_t SEED[randombytes_SEEDBYTES];
    static uint8_t data[13 + S3_CRC32C_BLOCK_SIZE];

    (void)state;
    randombytes_buf_deterministic(data, sizeof data, SEED);
    const uint32_t block_crc = crc_by_definition(data + 13, S3_CRC32C_BLOCK_SIZE);

    assert_int_equal(s3_crc32c_add_block(0, block_crc), block_crc);
    assert_int_equal(s3_crc32c_add_block(crc_by_definition(data, 13), block_crc),
                     crc_by_definition(data, sizeof data));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_check_value_is_the_published_one),
        cmocka_unit_test(the_parts_of_a_message_may_have_any_size),
        cmocka_unit_test(a_block_can_be_added_by_its_crc),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
