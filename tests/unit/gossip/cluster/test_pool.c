/* The pins of pools as the registry has them: changes, limits and the encoding. */
#include "gossip/pool.h"
#include "gossip/step.h"
#include "replica/tag.h"
#include "replica_support.h"

#include <stdio.h>
#include <string.h>

static int change(struct gossip_pool_pins *pins, bool removes, const char *pool, const char *tag,
                  const char *path)
{
    struct gossip_pool_change one = {.removes = removes};

    assert_int_equal(gossip_pool_pins_add(&one.pins, &(struct gossip_pool_pin){pool, tag, path}), 0);
    return gossip_pool_change_apply(&one, pins);
}

static int add(struct gossip_pool_pins *pins, const char *pool, const char *tag, const char *path)
{
    return change(pins, false, pool, tag, path);
}

static int take(struct gossip_pool_pins *pins, const char *pool, const char *tag, const char *path)
{
    return change(pins, true, pool, tag, path);
}

static void expect(const struct gossip_pool_pins *pins, const char *expected)
{
    char text[GOSSIP_POOL_PINS_BYTES_MAX] = "";
    struct gossip_pool_pin pin;

    for (size_t cursor = 0; gossip_pool_pins_next(pins, &cursor, &pin);)
        snprintf(text + strlen(text), sizeof text - strlen(text), "%s@%s:%s ", pin.pool, pin.tag, pin.path);
    assert_string_equal(text, expected);
}

static void a_pool_is_matched_by_its_whole_name(void **state)
{
    (void)state;

    assert_true(gossip_pool_is_among("gpu", "gpu"));
    assert_true(gossip_pool_is_among("gpu", "gpu2,gpu"));
    assert_true(gossip_pool_is_among("gpu", "gpu,cpu"));
    assert_false(gossip_pool_is_among("gpu", "gpu2,egpu,"));
    assert_false(gossip_pool_is_among("gpu", ""));
}

static void a_removal_takes_what_is_below_it_in_its_pool_and_version(void **state)
{
    struct gossip_pool_pins pins = {0};
    (void)state;

    assert_int_equal(add(&pins, "gpu", "next", "llama/70b"), 0);
    assert_int_equal(add(&pins, "gpu", "next", "llama/70b"), 0);
    assert_int_equal(add(&pins, "gpu", "next", "llama2"), 0);
    assert_int_equal(add(&pins, "gpu", "", "llama"), 0);
    assert_int_equal(add(&pins, "cpu", "next", "llama"), 0);
    expect(&pins, "gpu@next:llama/70b gpu@next:llama2 gpu@:llama cpu@next:llama ");

    assert_int_equal(take(&pins, "cpu", "next", "llama/70b"), REPLICA_E_NOTFOUND);
    assert_int_equal(take(&pins, "gpu", "next", "llama"), 0);
    expect(&pins, "gpu@next:llama2 gpu@:llama cpu@next:llama ");

    /* The whole volume includes its tags. */
    assert_int_equal(take(&pins, "gpu", "", ""), 0);
    expect(&pins, "cpu@next:llama ");
}

static void a_change_beyond_a_limit_has_no_effect(void **state)
{
    struct gossip_pool_change two = {0};
    struct gossip_pool_pins pins = {0};
    char name[GOSSIP_POOL_PINS_BYTES_MAX] = "";
    (void)state;

    for (size_t i = 1; i < GOSSIP_POOL_PINS_MAX; i++) {
        snprintf(name, sizeof name, "%zu", i);
        assert_int_equal(add(&pins, "p", "", name), 0);
    }
    assert_int_equal(add(&two.pins, "p", "", "a"), 0);
    assert_int_equal(add(&two.pins, "p", "", "b"), 0);
    assert_int_equal(gossip_pool_change_apply(&two, &pins), REPLICA_E_NOSPACE);
    assert_int_equal(gossip_pool_pins_count(&pins), GOSSIP_POOL_PINS_MAX - 1);
    assert_int_equal(add(&pins, "p", "", "a"), 0);

    /* Each of these pins takes a quarter of the bytes: its path, its pool, and three NULs. */
    pins = (struct gossip_pool_pins){0};
    for (int letter = 'a'; letter <= 'd'; letter++) {
        memset(name, letter, GOSSIP_POOL_PINS_BYTES_MAX / 4 - 4);
        assert_int_equal(add(&pins, "p", "", name), 0);
    }
    assert_int_equal(pins.size, GOSSIP_POOL_PINS_BYTES_MAX);
    assert_int_equal(add(&pins, "p", "", ""), REPLICA_E_NOSPACE);
}

static int decode(const char *bytes, size_t n, struct gossip_pool_pins *ret_pins)
{
    struct replica_buffer encoded = {0};

    replica_pack_bin(&encoded, bytes, n);
    const int rv = REPLICA_DECODE(encoded.data, encoded.size, gossip_pool_pins_code, ret_pins);
    replica_buffer_close(&encoded);
    return rv;
}

#define DECODE(literal, pins) decode(literal, sizeof literal - 1, pins)

static void only_whole_and_valid_pins_are_decoded(void **state)
{
    struct gossip_pool_pins pins;
    (void)state;

    assert_int_equal(DECODE("gpu\0next\0llama\0cpu\0\0\0", &pins), 0);
    expect(&pins, "gpu@next:llama cpu@: ");

    assert_int_equal(DECODE("gpu\0next\0llama", &pins), REPLICA_E_MALFORMED);
    assert_int_equal(DECODE("gpu\0\0\0cpu", &pins), REPLICA_E_MALFORMED);
    assert_int_equal(DECODE("gpu\0\0\0gpu\0\0\0", &pins), REPLICA_E_MALFORMED);
    assert_int_equal(DECODE("a,b\0\0\0", &pins), REPLICA_E_MALFORMED);
    assert_int_equal(DECODE("gpu\0a/b\0\0", &pins), REPLICA_E_MALFORMED);
    assert_int_equal(DECODE("gpu\0\0../etc\0", &pins), REPLICA_E_MALFORMED);
    assert_int_equal(DECODE("gpu\0\0" REPLICA_TAG_HOME "\0", &pins), REPLICA_E_MALFORMED);
    expect(&pins, "");
}

static void whatever_is_decoded_is_encoded_alike(void **state)
{
    static const char LETTERS[] = {'\0', '\0', 'a', 'b', 'c', '/', '.'};
    struct gossip_random random;
    size_t accepted = 0;
    (void)state;

    gossip_random_init(&random, 1 /* seed */, 0 /* stream */);
    for (size_t round = 0; round < 20000; round++) {
        const size_t n = 1 + gossip_random_below(&random, 12);
        struct gossip_pool_pins pins;
        char bytes[12];

        for (size_t i = 0; i < n; i++)
            bytes[i] = LETTERS[gossip_random_below(&random, sizeof LETTERS)];
        if (decode(bytes, n, &pins) != 0)
            continue;

        struct replica_buffer encoded = {0};
        REPLICA_ENCODE(&encoded, gossip_pool_pins_code, &pins);
        assert_int_equal(encoded.size, 2 /* the header of a short binary */ + n);
        assert_memory_equal(encoded.data + 2, bytes, n);
        replica_buffer_close(&encoded);
        accepted++;
    }
    assert_true(accepted > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pool_is_matched_by_its_whole_name),
        cmocka_unit_test(a_removal_takes_what_is_below_it_in_its_pool_and_version),
        cmocka_unit_test(a_change_beyond_a_limit_has_no_effect),
        cmocka_unit_test(only_whole_and_valid_pins_are_decoded),
        cmocka_unit_test(whatever_is_decoded_is_encoded_alike),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
