/* The window of requests, against a bucket whose requests share a link. */
#include "runtime/request_window.h"

#include "gossip/step.h"
#include "replica/number.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

struct model {
    struct request_window window;
    struct gossip_random random;
    uint64_t now_ms;
    uint32_t request_ms;
    uint32_t saturating, admitted,
        wanted; /* requests that fill the link, that the server accepts, and that the caller has */
};

static struct model begin(uint32_t limit)
{
    struct model model = {.request_ms = 100, .saturating = 10000, .admitted = 10000, .wanted = 10000};
    request_window_init(&model.window, 8, limit);
    gossip_random_init(&model.random, 1, 0);
    return model;
}

/* Durations vary by a quarter, and one request in a hundred takes twenty times as long. */
static struct gossip_bucket_window run(struct model *model, unsigned rounds)
{
    while (rounds-- > 0) {
        const uint32_t n = (uint32_t)replica_min(model->window.size, model->wanted);
        const uint64_t mean_ms = model->request_ms * replica_max(n, model->saturating) / model->saturating;
        model->now_ms += mean_ms;
        for (uint32_t i = model->admitted; i < n; i++)
            request_window_throttle(&model->window, 1, model->now_ms);
        for (uint32_t i = 0; i < n && i < model->admitted; i++) {
            const uint64_t percent = i % 100 == 99 ? 2000 : 75 + gossip_random_below(&model->random, 50);
            request_window_note(&model->window, (struct request_sample){mean_ms * percent / 100, 4 << 20, n},
                                model->now_ms);
        }
    }
    return request_window_get(&model->window, model->now_ms);
}

static void it_doubles_up_to_its_limit_and_closes_when_idle(void **state)
{
    struct model model = begin(300);
    (void)state;
    assert_int_equal(run(&model, 5).size, 256);
    assert_int_equal(run(&model, 1).size, 300);
    assert_int_equal(run(&model, 1).state, GOSSIP_WINDOW_AT_LIMIT);
    model.now_ms += 5000;
    assert_int_equal(run(&model, 0).size, GOSSIP_WINDOW_USUAL);
    assert_int_equal(run(&model, 0).state, GOSSIP_WINDOW_AMPLE);
    model = begin(3);
    assert_int_equal(run(&model, 20).size, 3);
}

static void it_follows_the_link_without_creeping_up(void **state)
{
    static const uint32_t LINKS[] = {100, 40, 200};
    struct model model = begin(GOSSIP_WINDOW_MAX);
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        model.saturating = LINKS[i];
        assert_in_range(run(&model, 500).size, LINKS[i], 5 * LINKS[i] / 2);
    }
}

static void it_opens_again_after_the_latency_has_risen(void **state)
{
    struct model model = begin(GOSSIP_WINDOW_MAX);
    (void)state;
    run(&model, 20);
    model.request_ms *= 3;
    assert_int_equal(run(&model, 40).size, GOSSIP_WINDOW_MAX);
}

static void an_unused_window_does_not_grow(void **state)
{
    struct model model = begin(GOSSIP_WINDOW_MAX);
    (void)state;
    model.wanted = 10;
    assert_int_equal(run(&model, 100).size, GOSSIP_WINDOW_USUAL);
    assert_int_equal(run(&model, 1).state, GOSSIP_WINDOW_AMPLE);
}

static void throttling_shrinks_it_until_that_ends(void **state)
{
    struct model model = begin(GOSSIP_WINDOW_MAX);
    (void)state;
    run(&model, 10);
    model.admitted = 10;
    for (int i = 0; i < 100; i++)
        assert_in_range(run(&model, 1).size, 10, 11);
    assert_int_equal(run(&model, 1).state, GOSSIP_WINDOW_THROTTLED);
    model.admitted = 0;
    assert_int_equal(run(&model, 3).size, 1);
    model.admitted = 10000;
    assert_int_equal(run(&model, 60).size, GOSSIP_WINDOW_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_doubles_up_to_its_limit_and_closes_when_idle),
        cmocka_unit_test(it_follows_the_link_without_creeping_up),
        cmocka_unit_test(it_opens_again_after_the_latency_has_risen),
        cmocka_unit_test(an_unused_window_does_not_grow),
        cmocka_unit_test(throttling_shrinks_it_until_that_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
