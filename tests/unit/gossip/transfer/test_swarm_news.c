/* When a receiver tells others of the chunks that it has, and how many it takes at once. */
#include "swarm_support.h"
#include "transfer/swarm.h"

#include "replica/pack.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MIB      ((size_t)1 << 20)
#define CHUNKS   32
#define CHUNK_MS 100 /* on the seed's link */

enum { SEED, RECEIVER, OTHER };

struct scene {
    struct swarm_net *net;
    struct replica_content_id id;
    struct swarm_fetch *fetch; /* the receiver's */
};

/* The receiver fetches a content from the seed. The other node says that it does so, too, and has nothing; then it only
 * listens, so that each of its steps is a message from the receiver. */
static struct scene begin(uint64_t features)
{
    struct scene scene = {.net = swarm_net_new(3, 1 /* voter */, NULL)};
    struct swarm_net *net = scene.net;
    struct replica_buffer out;
    scene.id = swarm_net_put(net, SEED, 1, CHUNKS * MIB);
    net->nodes[SEED].rate = MIB / CHUNK_MS;
    net->nodes[OTHER].mute = true;
    swarm_net_want(net, RECEIVER, &scene.id, SEED, 0);
    swarm_net_run(net, CHUNK_MS / 2);
    replica_buffer_init(&out);
    replica_pack_array(&out, 4);
    replica_pack_id(&out, &net->volume);
    replica_pack_content_id(&out, &scene.id);
    replica_pack_bin(&out, "", 0);
    replica_pack_uint(&out, features);
    assert_int_equal(
        swarm_net_message(net, &net->nodes[OTHER].principal, RECEIVER, SWARM_CONNECT, out.data, out.size), 0);
    replica_buffer_close(&out);
    scene.fetch = swarm_fetch_find(net->nodes[RECEIVER].swarm, &scene.id);
    return scene;
}

static void run_until_present(const struct scene *scene, uint32_t chunks)
{
    while (scene->fetch->large->present < chunks)
        swarm_net_run(scene->net, 1);
}

static struct swarm_holder *other_of(const struct scene *scene)
{
    return swarm_holder_find(scene->fetch, &scene->net->nodes[OTHER].principal.store);
}

static uint32_t count_untold(const struct scene *scene)
{
    return scene->fetch->large->news_n - other_of(scene)->news_told;
}

/* Until the other node is several chunks behind in what it knows. */
static void run_until_news_wait(const struct scene *scene)
{
    while (count_untold(scene) < 4) {
        assert_true(scene->fetch->large->present < CHUNKS - 4);
        swarm_net_run(scene->net, 1);
    }
}

/* It is the other's first reason to wish for a turn. */
static void the_first_chunk_is_told_at_once(void **state)
{
    struct scene scene = begin(SWARM_FEATURE_TURNS);
    (void)state;
    run_until_present(&scene, 1);
    assert_int_equal(count_untold(&scene), 0);
    swarm_net_run(scene.net, SWARM_LATENCY_MS + 1);
    assert_int_equal(scene.net->nodes[OTHER].steps, 1);
    swarm_net_destroy(&scene.net);
}

/* Older nodes ask for chunks without a turn, whenever they hear of them. */
static void who_takes_turns_gets_fewer_messages(void **state)
{
    size_t messages[2];
    (void)state;
    for (size_t turns = 0; turns < 2; turns++) {
        struct scene scene = begin(turns ? SWARM_FEATURE_TURNS : 0);
        run_until_present(&scene, CHUNKS - 1);
        messages[turns] = scene.net->nodes[OTHER].steps;
        swarm_net_destroy(&scene.net);
    }
    assert_true(messages[0] >= CHUNKS / 4);
    assert_true(messages[1] <= messages[0] / 2);
}

static void news_come_with_a_turn(void **state)
{
    struct scene scene = begin(SWARM_FEATURE_TURNS);
    const struct gossip_update *update = &scene.net->nodes[RECEIVER].update;
    struct replica_buffer out;
    (void)state;
    run_until_news_wait(&scene);
    replica_buffer_init(&out);
    replica_pack_array(&out, 3);
    replica_pack_id(&out, &scene.net->volume);
    replica_pack_content_id(&out, &scene.id);
    replica_pack_uint(&out, 1);
    assert_int_equal(swarm_net_message(scene.net, &scene.net->nodes[OTHER].principal, RECEIVER, SWARM_WISH,
                                       out.data, out.size),
                     0);
    replica_buffer_close(&out);
    assert_int_equal(update->sends_n, 1);
    assert_int_equal(update->sends[0].type, SWARM_TURN);
    assert_int_equal(count_untold(&scene), 0);
    swarm_net_destroy(&scene.net);
}

/* The seed has ended: what the others have between them is all there is, so all of it has to be known. */
static void news_that_waited_are_told_though_no_more_come(void **state)
{
    struct scene scene = begin(SWARM_FEATURE_TURNS);
    size_t before;
    (void)state;
    run_until_news_wait(&scene);
    before = scene.net->nodes[OTHER].steps;
    scene.net->nodes[SEED].dead = true;
    swarm_net_run(scene.net, 20 * CHUNK_MS);
    assert_int_equal(scene.fetch->large->news_n, 0);
    assert_true(scene.net->nodes[OTHER].steps > before);
    swarm_net_destroy(&scene.net);
}

/* A chunk that goes takes its news along, and leaves each receiver with the same of the others untold. */
static void a_chunk_that_has_gone_is_not_told(void **state)
{
    struct scene scene = begin(SWARM_FEATURE_TURNS);
    struct swarm_large *large = scene.fetch->large;
    uint32_t untold, last;
    (void)state;
    run_until_news_wait(&scene);
    untold = count_untold(&scene);
    last = large->news[large->news_n - 1];
    other_of(&scene)->news_told++;
    swarm_news_of_loss(scene.net->nodes[RECEIVER].swarm, large, large->news[0] /* told */);
    assert_int_equal(count_untold(&scene), untold - 1);
    swarm_news_of_loss(scene.net->nodes[RECEIVER].swarm, large, large->news[0] /* not told */);
    assert_int_equal(count_untold(&scene), untold - 2);
    assert_int_equal(large->news[large->news_n - 1], last);
    swarm_net_destroy(&scene.net);
}

/* All places are taken. There are more once the other has more chunks than this receiver, and not while it has as many. */
static void who_is_behind_takes_more_at_once(void **state)
{
    struct scene scene = begin(SWARM_FEATURE_TURNS);
    struct gossip_swarm *swarm = scene.net->nodes[RECEIVER].swarm;
    struct swarm_holder *other = other_of(&scene);
    (void)state;
    assert_int_equal(swarm->taking[0].n, SWARM_PACE_MIN);
    assert_false(swarm_pace_may_take(swarm, other));
    swarm_holder_set_chunk(other, CHUNKS - 1, true);
    assert_true(swarm_pace_may_take(swarm, other));
    swarm->lag.slow = true; /* more at once would only hold up more of the others' places */
    assert_false(swarm_pace_may_take(swarm, other));
    swarm_net_destroy(&scene.net);
}

static void news_that_waited_are_told_when_the_fetch_is_given_up(void **state)
{
    struct scene scene = begin(SWARM_FEATURE_TURNS);
    const struct gossip_update *update = &scene.net->nodes[RECEIVER].update;
    size_t haves = 0;
    (void)state;
    run_until_news_wait(&scene);
    swarm_net_step(scene.net, RECEIVER,
                   &(struct gossip_swarm_event){
                       .kind = GOSSIP_SWARM_EVENT_UNWANT, .volume = scene.net->volume, .content = scene.id});
    assert_null(swarm_fetch_find(scene.net->nodes[RECEIVER].swarm, &scene.id));
    for (size_t i = 0; i < update->sends_n; i++)
        haves += update->sends[i].type == SWARM_HAVE;
    assert_int_equal(haves, 1);
    swarm_net_destroy(&scene.net);
}

static void note_chunk(struct swarm_pace *pace, const struct replica_content_id *content)
{
    struct swarm_peer peer = {.round_trip_ms = 1};
    swarm_pace_note(pace, &(struct swarm_sample){.content = content,
                                                 .peer = &peer,
                                                 .chunks = 1,
                                                 .took_ms = CHUNK_MS,
                                                 .delivered = pace->delivered});
}

/* The places are the link's: a short content beside a long one may use all of them, and is not left with those that the long
 * one does not need. */
static void a_link_has_more_places_while_it_carries_a_long_content(void **state)
{
    const struct replica_content_id shorter = {.length = 512 * MIB - 1}, longer = {.length = 512 * MIB};
    struct swarm_pace pace = {0};
    (void)state;
    note_chunk(&pace, &shorter);
    assert_int_equal(swarm_pace_at_once(&pace), SWARM_PACE_MIN);
    note_chunk(&pace, &longer);
    for (int i = 0; i < SWARM_PACE_MAX; i++) {
        assert_int_equal(swarm_pace_at_once(&pace), 6);
        note_chunk(&pace, &shorter);
    }
    assert_int_equal(swarm_pace_at_once(&pace), SWARM_PACE_MIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_chunk_is_told_at_once),
        cmocka_unit_test(who_takes_turns_gets_fewer_messages),
        cmocka_unit_test(news_come_with_a_turn),
        cmocka_unit_test(news_that_waited_are_told_though_no_more_come),
        cmocka_unit_test(news_that_waited_are_told_when_the_fetch_is_given_up),
        cmocka_unit_test(a_link_has_more_places_while_it_carries_a_long_content),
        cmocka_unit_test(a_chunk_that_has_gone_is_not_told),
        cmocka_unit_test(who_is_behind_takes_more_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
