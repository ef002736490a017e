/* The records and calls of buckets keep the bytes that the previous release wrote. */
#include "bucket/bucket.h"
#include "bucket/format/bucket_record.h"
#include "bucket/format/bucket_wire.h"
#include "bucket/read/bucket_link.h"
#include "gossip/bucket_access.h"
#include "gossip/bucket_check.h"
#include "gossip/bucket_status.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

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

/* Decodes the reference into the value, which must have the same encoding. */
#define EXPECT_CALL(code, value, reference)                                                                  \
    do {                                                                                                     \
        static uint8_t bytes[sizeof(reference) / 2];                                                         \
        struct replica_buffer again = {0};                                                                   \
        for (size_t i = 0; i < sizeof bytes; i++)                                                            \
            bytes[i] =                                                                                       \
                (uint8_t)strtoul((char[]){(reference)[2 * i], (reference)[2 * i + 1], '\0'}, NULL, 16);      \
        assert_int_equal(REPLICA_DECODE(bytes, sizeof bytes, code, value), 0);                               \
        REPLICA_ENCODE(&again, code, value);                                                                 \
        expect(&again, reference);                                                                           \
    } while (0)

static void calls_for_urls_have_their_reference_encodings(void **state)
{
    struct replica_id ids[BUCKET_CONFIRM_OBJECTS_MAX];
    struct bucket_objects objects = {.ids = ids};
    struct bucket_write_url request = {0};
    struct bucket_signature signature;
    struct bucket_grant grant;
    (void)state;
    assert_int_equal(BUCKET_METHOD_READ_URLS, 1);
    EXPECT_CALL(bucket_wire_read_urls, &objects, "91c410c3e0432bdc5983178906018bcfe57baac3");
    assert_int_equal(BUCKET_METHOD_CONFIRM, 15);
    EXPECT_CALL(bucket_wire_confirm, &objects, "91c410e958f252742b48c8c1b9018bcfe5a298");
    assert_int_equal(objects.n, 1);
    EXPECT_CALL(
        bucket_wire_signature, &signature,
        "9300c46068747470733a2f2f73696d2f353035326137623735373166353731642f303030303030303030303030623132"
        "642f73333a2f2f706c616e2f76302f646174612f64376533323564656636363964393866326161393031386263666535"
        "62303032cd07cf");
    assert_int_equal(signature.valid_ms, 1999);
    assert_int_equal(BUCKET_METHOD_WRITE_URL, 2);
    EXPECT_CALL(
        bucket_wire_write_url, &request,
        "93ce002000bf3fc430174351dc87ed3e45f1dc6850c49898cc20ffe73a157f51de307e8f4f17ed600a00000000000000"
        "000000000000000000c3");
    assert_int_equal(request.object.size, 2097343);
    assert_int_equal(request.object.index_size, 63);
    assert_true(request.encrypts);
    EXPECT_CALL(
        bucket_wire_grant, &grant,
        "93c410804b89a47650e4780ef8018bcfe583f9c410b9eaa6b79f8c2165efa00afe310195be92d96068747470733a2f2f"
        "73696d2f343630363961376364653232643162322f303030303030303030303030323363302f73333a2f2f706c616e2f"
        "76302f646174612f3830346238396134373635306534373830656638303138626366653538336639cd07c5");
    assert_int_equal(grant.ticket.object.bytes[0], 0x80);
}

static void any_access_of_voters_is_decoded_as_it_was_encoded(void **state)
{
    struct gossip_bucket_access access, decoded;
    (void)state;

    EXPECT_CALL(gossip_bucket_access_code, &access, "92029192c41001000000000000000000000000000000a165");
    assert_int_equal(access.ready_n, 2);

    for (size_t n = 0; n <= GOSSIP_VOTERS_MAX; n++) {
        struct replica_buffer out = {.size = 0};

        access = (struct gossip_bucket_access){.ready_n = GOSSIP_VOTERS_MAX - n, .failures_n = n};
        for (size_t i = 0; i < n; i++)
            memset(access.failures[i].reason, 'x', GOSSIP_BUCKET_ACCESS_REASON_MAX / (i + 1));
        REPLICA_ENCODE(&out, gossip_bucket_access_code, &access);

        for (size_t size = 0; size < out.size; size++)
            assert_int_equal(REPLICA_DECODE(out.data, size, gossip_bucket_access_code, &decoded),
                             REPLICA_E_MALFORMED);
        assert_int_equal(REPLICA_DECODE(out.data, out.size, gossip_bucket_access_code, &decoded), 0);
        assert_int_equal(decoded.ready_n, access.ready_n);
        assert_int_equal(decoded.failures_n, n);
        for (size_t i = 0; i < n; i++)
            assert_string_equal(decoded.failures[i].reason, access.failures[i].reason);
        replica_buffer_close(&out);
    }
}

static void a_page_of_a_backlog_has_its_reference_encoding(void **state)
{
    struct bucket_backlog_page page = {.n = 0};
    (void)state;

    EXPECT_CALL(bucket_wire_backlog_page, &page,
                "9291c4280102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f200000000000011170"
                "c4280202030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f200000000000000101");
    assert_int_equal(page.n, 1);
    assert_int_equal(page.contents[0].length, 70000);
    assert_int_equal(page.last.length, 257);
}

static void registrations_have_their_reference_encodings(void **state)
{
    static struct replica_location locations[BUCKET_REGISTER_LOCATIONS_MAX];
    struct bucket_register request = {.inherited.items = locations};
    struct bucket_copy copy = {.locations.items = locations};
    struct bucket_registered registered;
    struct gossip_bucket_collected collected;
    (void)state;
    assert_int_equal(BUCKET_METHOD_REGISTER, 3);
    EXPECT_CALL(
        bucket_wire_register, &request,
        "9400c410804b89a47650e4780ef8018bcfe583f9c410b9eaa6b79f8c2165efa00afe310195bec43f93ad72656d6f7261"
        "206f626a656374019194c428d938e09ce7aa4ecf74b82a32827da7990facb72627bb33fba20bfc48afeb000700000000"
        "00011f680001c2");
    assert_int_equal(request.ticket.object.bytes[0], 0x80);
    EXPECT_CALL(
        bucket_wire_register, &request,
        "92019197c428130e4e1274e021c489f39416204b198b7749ba3485420d1c9ef3e0f45e70230f00000000006000000502"
        "c2c41070eb5de66a094659afe9018bcfe56f573fc41000000000000000000000000000000000");
    assert_int_equal(request.inherited.n, 1);
    EXPECT_CALL(bucket_wire_register, &request,
                "9500c410804b89a47650e4780ef8018bcfe583f9c410b9eaa6b79f8c2165efa00afe310195bec40100c3");
    assert_true(request.is_claim);
    assert_int_equal(BUCKET_METHOD_COPY, 4);
    EXPECT_CALL(
        bucket_wire_copy, &copy,
        "95c410a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5c41070eb5de66a094659afe9018bcfe56f57ce0020003f3f9197c42813"
        "0e4e1274e021c489f39416204b198b7749ba3485420d1c9ef3e0f45e70230f00000000006000000502c2c41070eb5de6"
        "6a094659afe9018bcfe56f573fc41000000000000000000000000000000000");
    assert_int_equal(copy.object.id.bytes[0], 0x70);
    assert_int_equal(copy.object.size, 2097215);
    EXPECT_CALL(bucket_wire_registered, &registered,
                "929300c418a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1000000000000000103c2");
    EXPECT_CALL(gossip_bucket_collect_code, &collected, "950102030405");
    assert_memory_equal(&collected, (&(struct gossip_bucket_collected){1, 2, 3, 4, 5}), sizeof collected);
}

static void the_call_for_a_link_has_its_reference_encodings(void **state)
{
    struct bucket_link_question question;
    struct bucket_link_answer answer;

    (void)state;
    assert_int_equal(BUCKET_METHOD_LINK, 27);
    EXPECT_CALL(
        bucket_link_code_question, &question,
        "92c4280102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f200000000000011170c40161");
    assert_int_equal(question.content.length, 70000);
    assert_int_equal(question.refused.n, 1);

    EXPECT_CALL(bucket_link_code_answer, &answer, "92c4026162cd03e8");
    assert_int_equal(answer.link.n, 2);
    assert_int_equal(answer.pause_ms, 1000);
}

static void a_batch_has_its_reference_encodings(void **state)
{
    struct bucket_batch_request request = {.n = 0};
    struct bucket_batch_answer answer = {.n = 0};
    (void)state;

    assert_int_equal(BUCKET_METHOD_BATCH, 28);
    EXPECT_CALL(bucket_wire_batch_request, &request, "920392c40161c4026263");
    assert_int_equal(request.method, BUCKET_METHOD_REGISTER);
    assert_int_equal(request.n, 2);
    assert_int_equal(request.items[1].size, 2);

    EXPECT_CALL(bucket_wire_batch_answer, &answer, "93929200c4016192fec4026263c364");
    assert_int_equal(answer.n, 2);
    assert_int_equal(answer.items[1].code, -2);
    assert_true(answer.has_waited);
    assert_int_equal(answer.writers, 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_have_their_reference_encodings),
        cmocka_unit_test(calls_for_urls_have_their_reference_encodings),
        cmocka_unit_test(any_access_of_voters_is_decoded_as_it_was_encoded),
        cmocka_unit_test(a_page_of_a_backlog_has_its_reference_encoding),
        cmocka_unit_test(the_call_for_a_link_has_its_reference_encodings),
        cmocka_unit_test(registrations_have_their_reference_encodings),
        cmocka_unit_test(a_batch_has_its_reference_encodings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
