/* Every kernel that this CPU has, against libcrypto. */
#include "replica/lanes.h"
#include "replica_support.h"

#include <openssl/evp.h>
#include <stdlib.h>

static const char *const HIDDEN[] = {"sha,avx512,avx2", "sha,avx512", "sha", "avx512", ""};
static const size_t STEPS[] = {0, 1, 63, 64, 65, 127, 128, 4099, 640};
#define STEPS_SIZE 5187

/* The messages begin with heads of different sizes, so that their blocks and addresses are not aligned. */
static void check_lanes(struct support_random *random, enum replica_lanes_algorithm algorithm, size_t n,
                        size_t skew)
{
    struct replica_lane states[REPLICA_LANES_MAX], *lanes[REPLICA_LANES_MAX] = {0};
    uint8_t *messages[REPLICA_LANES_MAX];
    const uint8_t *next[REPLICA_LANES_MAX] = {0};
    for (size_t i = 0; i < n; i++) {
        next[i] = messages[i] = malloc(i * skew + STEPS_SIZE);
        assert_non_null(messages[i]);
        support_random_fill(random, messages[i], i * skew + STEPS_SIZE);
        lanes[i] = &states[i];
        replica_lanes_init(lanes[i], algorithm);
        replica_lanes_add(&lanes[i], &next[i], 1, i * skew);
        next[i] += i * skew;
    }
    for (size_t step = 0; step < sizeof STEPS / sizeof *STEPS; step++) {
        replica_lanes_add(lanes, next, n, STEPS[step]);
        for (size_t i = 0; i < n; i++)
            next[i] += STEPS[step];
    }
    for (size_t i = 0; i < n; i++) {
        uint8_t found[32] = {0}, expected[32] = {0};
        replica_lanes_finish(lanes[i], found);
        assert_true(EVP_Digest(messages[i], i * skew + STEPS_SIZE, expected, NULL,
                               algorithm == REPLICA_LANES_MD5 ? EVP_md5() : EVP_sha256(), NULL));
        assert_memory_equal(found, expected, sizeof found);
        free(messages[i]);
    }
}

static void each_message_gets_its_own_digest(void **state)
{
    struct support_random random = {.state = 1};
    (void)state;
    for (size_t i = 0; i < sizeof HIDDEN / sizeof *HIDDEN; i++) {
        replica_lanes_hide(HIDDEN[i]);
        for (size_t n = 0; n <= REPLICA_LANES_MAX; n++)
            for (size_t skew = 0; skew < 64; skew += skew + 1) {
                check_lanes(&random, REPLICA_LANES_SHA256, n, skew);
                check_lanes(&random, REPLICA_LANES_MD5, n, skew);
            }
    }
}

static void the_length_carries_at_512_mib(void **state)
{
    static const uint8_t ZEROS[256];
    struct replica_lane states[3];
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        replica_lanes_init(&states[i], REPLICA_LANES_SHA256);
        states[i].sha256.Nl = 0u - 512;
    }
    replica_lanes_add((struct replica_lane *[]){states, states + 1, states + 2},
                      (const uint8_t *[]){ZEROS, ZEROS, ZEROS}, 3, sizeof ZEROS);
    assert_int_equal(states[0].sha256.Nh, 1);
    assert_int_equal(states[0].sha256.Nl, 3 * 512);
}

static void hidden_instructions_are_not_used(void **state)
{
    (void)state;
    replica_lanes_hide("sha");
    assert_int_not_equal(replica_lanes_width(REPLICA_LANES_SHA256), 2);
    replica_lanes_hide("sha,avx2,avx512");
    assert_int_equal(replica_lanes_width(REPLICA_LANES_SHA256), 1);
    assert_int_equal(replica_lanes_width(REPLICA_LANES_MD5), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_message_gets_its_own_digest),
        cmocka_unit_test(the_length_carries_at_512_mib),
        cmocka_unit_test(hidden_instructions_are_not_used),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
