/* The sample that stands for a version's data (gossip/fleet_sample.h), against exact counts; and its way to other nodes. */
#include "gossip/fleet.h"
#include "replica/merkle.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

static struct fleet_sample sample;

/* Sizes lie between 1 KiB and 1 MiB. */
static struct replica_content_id draw_content(struct gossip_random *random)
{
    const uint64_t number = gossip_random_next(random);
    struct replica_content_id content;

    replica_merkle_content(&number, sizeof number, &content);
    content.length = (uint64_t)1024 << gossip_random_below(random, 11);
    return content;
}

/* A node has so many percent of the files. The sample draws from another part of the hash. */
static bool is_cached(const struct replica_content_id *content, unsigned percent)
{
    return replica_u64_decode(content->root) % 100 < percent;
}

/* Samples a version in which every third content has two names. Returns the bytes that the node really has. */
static uint64_t take_sample(uint64_t seed, size_t contents_n, unsigned percent)
{
    uint64_t cached_bytes = 0;

    sample = (struct fleet_sample){0};
    for (size_t step = 1; step <= 3; step += 2) {
        struct gossip_random random;

        gossip_random_init(&random, seed, 0);
        for (size_t i = 0; i < contents_n; i++) {
            const struct replica_content_id content = draw_content(&random);

            if (i % step != 0)
                continue;
            gossip_fleet_sample_add(&sample, &content);
            cached_bytes += is_cached(&content, percent) ? content.length : 0;
        }
    }
    gossip_fleet_sample_finish(&sample);
    return cached_bytes;
}

static uint64_t estimate(unsigned percent)
{
    uint64_t weight = 0;

    for (const struct fleet_sample_item *item = sample.items; item < sample.items + sample.n; item++)
        weight +=
            gossip_fleet_sample_weigh(item, is_cached(&item->content, percent) ? item->content.length : 0);
    return gossip_fleet_sample_estimate(&sample, weight);
}

static void a_share_is_exact_up_to_the_limit(void **state)
{
    (void)state;
    const uint64_t cached_bytes = take_sample(1 /* seed */, FLEET_SAMPLE_MAX, 40);
    assert_false(sample.is_estimate);
    assert_int_equal(estimate(40), cached_bytes);

    take_sample(1 /* seed */, FLEET_SAMPLE_MAX + 1, 40);
    assert_true(sample.is_estimate);
    assert_int_equal(sample.n, FLEET_SAMPLE_MAX);
}

/* The standard deviation is at most 2.4 points, so the bound is three of them. */
static void an_estimate_is_within_seven_points(void **state)
{
    (void)state;
    for (unsigned percent = 5; percent < 100; percent += 10) {
        const uint64_t cached_bytes = take_sample(percent /* seed */, 20000, percent);
        const uint64_t margin = sample.bytes * 7 / 100;

        assert_in_range(estimate(percent) + margin, cached_bytes, cached_bytes + 2 * margin);
        assert_int_equal(estimate(0), 0);
        assert_int_equal(estimate(100), sample.bytes);
    }
}

static void one_missing_byte_is_noticed_and_no_claim_exceeds_the_version(void **state)
{
    (void)state;
    take_sample(1 /* seed */, 20000, 0);

    for (const struct fleet_sample_item *item = sample.items; item < sample.items + sample.n; item++)
        assert_true(gossip_fleet_sample_weigh(item, item->content.length - 1) < item->weight);
    assert_true(gossip_fleet_sample_estimate(&sample, sample.weight - 1) < sample.bytes);
    assert_int_equal(gossip_fleet_sample_estimate(&sample, UINT64_MAX), sample.bytes);
}

static void any_sample_survives_its_message_and_no_truncated_one_decodes(void **state)
{
    static struct fleet_question sent = {.volume = {{1}}, .measures = true}, got;

    (void)state;
    for (size_t contents_n = 0; contents_n < 2000; contents_n = 3 * contents_n + 1) {
        struct replica_buffer bytes = {0};

        take_sample(contents_n /* seed */, contents_n, 0);
        sent.version.sample = sample;
        REPLICA_ENCODE(&bytes, fleet_wire_code_measure, &sent);

        assert_int_equal(REPLICA_DECODE(bytes.data, bytes.size, fleet_wire_code_measure, &got), 0);
        assert_int_equal(got.version.sample.n, sample.n);
        assert_true(memcmp(got.version.sample.items, sample.items, sample.n * sizeof *sample.items) == 0);

        for (size_t size = 0; size < bytes.size; size += 1 + size / 8)
            assert_int_equal(REPLICA_DECODE(bytes.data, size, fleet_wire_code_measure, &got),
                             REPLICA_E_MALFORMED);
        replica_buffer_close(&bytes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_share_is_exact_up_to_the_limit),
        cmocka_unit_test(an_estimate_is_within_seven_points),
        cmocka_unit_test(one_missing_byte_is_noticed_and_no_claim_exceeds_the_version),
        cmocka_unit_test(any_sample_survives_its_message_and_no_truncated_one_decodes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
