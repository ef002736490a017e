/* The records of buckets keep the bytes that the previous release wrote. */
#include "bucket/format/bucket_record.h"
#include "gossip/bucket_check.h"
#include "gossip/bucket_status.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* Closes the buffer. */
static void expect(struct replica_buffer *out, const char *reference)
{
    char hex[1024];
    assert_true(2 * out->size < sizeof hex);
    replica_hex_format(out->data, out->size, hex);
    assert_string_equal(hex, reference);
    replica_buffer_close(out);
}

static void records_have_their_reference_encodings(void **state)
{
    struct bucket_point_part part = {.id = {{1}}, .size = 300, .hash = {{2}}};
    const struct bucket_point point = {.epoch = 3,
                                       .base_hlc = 4,
                                       .name = "v",
                                       .version = 2,
                                       .voters_wanted = 5,
                                       .features = 7,
                                       .safeguards = 1,
                                       .created_ms = 8,
                                       .history_ms = 9,
                                       .archive.parts_n = 1,
                                       .parts = &part};
    const struct gossip_bucket_status status = {.archiver = {{1}},
                                                .objects = 2,
                                                .bytes = 3,
                                                .backlog_bytes = 4,
                                                .lag_commits = 5,
                                                .lag_ms = 6,
                                                .point_ms = 7,
                                                .error = "e"};
    struct replica_buffer out = {.size = 0};
    (void)state;
    bucket_record_pack_point(&out, &point);
    expect(&out, "dc0010ac72656d6f726120706f696e74010304a1760205070809c29ac4180000000000000000000000000000000"
                 "00000000000000000c418000000000000000000000000000000000000000000000000010000c410000000000000"
                 "00000000000000000000c410000000000000000000000000000000000000009100009193c410010000000000000"
                 "00000000000000000cd012cc4200200000000000000000000000000000000000000000000000000000000000000"
                 "013112caf832c38c295c32274550b03add64a020729e79ef643b3b16fae8328841");
    bucket_record_pack_announcement(
        &out, &(struct replica_buffer){.data = (uint8_t[]){0x91, 0xa1, 'k'}, .size = 3});
    expect(&out, "93af72656d6f72612064656c6574696f6e0191a16b8db04d1fbb7685c4b88537848b1d6b6a18169a113bf161043"
                 "c407e75986773d2");
    gossip_bucket_status_pack(&out, &status);
    expect(&out, "99c41001000000000000000000000000000000020304050607c2a165");
    gossip_bucket_check_pack_page(&out, &(struct gossip_bucket_check_page){true, false, 1, 2, 3, 4, 5, 6});
    expect(&out, "98c3c2010203040506");
    gossip_bucket_check_pack_finding(
        &out,
        &(struct gossip_bucket_finding){GOSSIP_BUCKET_FINDING_LOST, true, {"p", 1}, {"t", 1}, {"r", 1}});
    expect(&out, "9502c3a170a174a172");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(records_have_their_reference_encodings)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
