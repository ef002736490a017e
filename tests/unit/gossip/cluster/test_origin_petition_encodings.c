/* The messages of gossip/origin_petition.h keep their bytes. */
#include "gossip/origin_petition.h"
#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define ID "c41001000000000000000000000000000000"

/* Closes the buffer. */
static void expect(struct replica_buffer *out, const char *reference)
{
    char hex[128];

    assert_true(2 * out->size < sizeof hex);
    replica_hex_format(out->data, out->size, hex);
    assert_string_equal(hex, reference);
    replica_buffer_close(out);
}

static void a_petition_has_its_reference_encoding(void **state)
{
    struct gossip_origin_petition petition = {
        .id = {{1}}, .url = "s3://b/k", .endpoint = "e", .is_object = true};
    struct replica_buffer out = {0};

    (void)state;
    assert_int_equal(GOSSIP_ORIGIN_PETITION, 57);
    REPLICA_ENCODE(&out, gossip_origin_petition_code, &petition);
    expect(&out, "94" ID "a873333a2f2f622f6b"
                 "a165"
                 "c3");
}

/* Such a URL could begin with an allowed prefix, and name something else. */
static void a_petition_cannot_climb_out_of_its_prefix(void **state)
{
    struct gossip_origin_petition petition = {.url = "file:///a/xx/b"};
    struct replica_buffer out = {0};

    (void)state;
    REPLICA_ENCODE(&out, gossip_origin_petition_code, &petition);
    assert_int_equal(REPLICA_DECODE(out.data, out.size, gossip_origin_petition_code, &petition), 0);

    uint8_t *component = out.data + out.size - strlen("xx/b") - 2 /* the last two fields */;
    component[0] = component[1] = '.';
    assert_int_equal(REPLICA_DECODE(out.data, out.size, gossip_origin_petition_code, &petition),
                     REPLICA_E_MALFORMED);
    replica_buffer_close(&out);
}

static void a_ruling_has_its_reference_encoding(void **state)
{
    struct gossip_origin_ruling ruling = {.id = {{1}}, .code = -3, .name = "v", .text = "t"};
    struct replica_buffer out = {0};

    (void)state;
    assert_int_equal(GOSSIP_ORIGIN_RULING, 58);
    REPLICA_ENCODE(&out, gossip_origin_petition_code_ruling, &ruling);
    expect(&out, "94" ID "03"
                 "a176"
                 "a174");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_petition_has_its_reference_encoding),
        cmocka_unit_test(a_petition_cannot_climb_out_of_its_prefix),
        cmocka_unit_test(a_ruling_has_its_reference_encoding),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
