/* A member sends well-formed messages about turns and runs, with random values and at random moments, while the others
 * transfer a content over fast links. Their invariants hold after each message, and they all get the content. */
#include "swarm_support.h"
#include "transfer/swarm.h"

#include "replica/pack.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MIB      ((size_t)1 << 20)
#define CHUNKS   48
#define SEEDS    6
#define MESSAGES 3000 /* for each seed */

enum { SEED, FIRST, SECOND, LIAR, NODES };

struct liar {
    struct swarm_net *net;
    struct replica_content_id id;
    struct gossip_random random;
    struct replica_buffer out;
};

static uint32_t below(struct liar *liar, uint32_t bound)
{
    return (uint32_t)gossip_random_below(&liar->random, bound);
}

static void pack_news(struct liar *liar)
{
    const size_t n = below(liar, 4);
    replica_pack_array(&liar->out, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_uint(&liar->out, below(liar, CHUNKS));
}

static void pack_wanted(struct liar *liar)
{
    replica_pack_uint(&liar->out, below(liar, 2) * below(liar, GOSSIP_RUN_MAX + 1));
    pack_news(liar);
    replica_pack_bool(&liar->out, below(liar, 2));
}

static void begin_message(struct liar *liar, size_t fields, bool has_volume)
{
    replica_pack_array(&liar->out, fields);
    if (has_volume)
        replica_pack_id(&liar->out, &liar->net->volume);
    replica_pack_content_id(&liar->out, &liar->id);
}

static void pack_ask(struct liar *liar)
{
    const uint32_t first = below(liar, CHUNKS);
    const uint8_t following = (uint8_t)below(liar, CHUNKS - first);
    replica_pack_array(&liar->out, 1);
    begin_message(liar, 8, true);
    replica_pack_array(&liar->out, 1);
    replica_pack_uint(&liar->out, first * 4 + REPLICA_PIECE_CHUNK);
    replica_pack_bin(&liar->out, &following, 1);
    replica_pack_bool(&liar->out, below(liar, 2));
    pack_wanted(liar);
}

static void pack_turn(struct liar *liar)
{
    begin_message(liar, 6, false);
    for (size_t field = 0; field < 3; field++) /* runs, first, usual */
        replica_pack_uint(&liar->out, below(liar, 4) == 0 ? UINT32_MAX : below(liar, CHUNKS + 2));
    replica_pack_uint(&liar->out, 1u << below(liar, 7));
    pack_news(liar);
}

static void pack_refuse(struct liar *liar)
{
    replica_pack_array(&liar->out, 2);
    replica_pack_array(&liar->out, 1);
    begin_message(liar, 3, false);
    replica_pack_uint(&liar->out, below(liar, CHUNKS) * 4 + REPLICA_PIECE_CHUNK);
    replica_pack_int(&liar->out, below(liar, 2) ? REPLICA_E_BUSY : REPLICA_E_ABSENT);
    replica_pack_array(&liar->out, 0);
}

static void pack_message(struct liar *liar, enum swarm_message type)
{
    const uint64_t bitmap = gossip_random_next(&liar->random);
    replica_buffer_clear(&liar->out);
    if (type == SWARM_CONNECT) {
        begin_message(liar, 5, true);
        replica_pack_bin(&liar->out, &bitmap, CHUNKS / 8);
        replica_pack_uint(&liar->out, below(liar, 8) /* features */);
        replica_pack_uint(&liar->out, below(liar, 2) /* ids */);
    } else if (type == SWARM_WISH) {
        begin_message(liar, 5, true);
        pack_wanted(liar);
    } else if (type == SWARM_ASK) {
        pack_ask(liar);
    } else if (type == SWARM_TURN) {
        pack_turn(liar);
    } else {
        pack_refuse(liar);
    }
}

static void lie(struct liar *liar)
{
    static const enum swarm_message TYPES[] = {SWARM_CONNECT, SWARM_WISH, SWARM_WISH,  SWARM_ASK,
                                               SWARM_TURN,    SWARM_TURN, SWARM_REFUSE};
    const enum swarm_message type = TYPES[below(liar, sizeof TYPES / sizeof TYPES[0])];
    const size_t to = below(liar, LIAR);
    struct swarm_net_node *node = &liar->net->nodes[to];
    pack_message(liar, type);
    assert_int_equal(swarm_net_message(liar->net, &liar->net->nodes[LIAR].principal, to, (uint8_t)type,
                                       liar->out.data, liar->out.size),
                     0);
    swarm_check_invariants(node->swarm);
    for (size_t i = 0; i < node->update.uploads_n; i++)
        assert_true(node->update.uploads[i].piece.index + node->update.uploads[i].following < CHUNKS);
    /* The update is dropped, as if its messages were lost and its uploads never ended. */
    swarm_net_step(liar->net, to, &(struct gossip_swarm_event){.kind = GOSSIP_SWARM_EVENT_TIMER});
}

static void the_others_get_the_content(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct liar liar = {.net = swarm_net_new(NODES, 1 /* voter */, NULL)};
        gossip_random_init(&liar.random, seed, 0);
        replica_buffer_init(&liar.out);
        liar.id = swarm_net_put(liar.net, SEED, seed, CHUNKS * MIB);
        liar.net->nodes[LIAR].dead = true;
        for (size_t node = SEED; node < LIAR; node++)
            liar.net->nodes[node].rate = MIB / 2;
        for (size_t node = FIRST; node <= SECOND; node++)
            swarm_net_want(liar.net, node, &liar.id, SEED, 0);
        for (size_t i = 0; i < MESSAGES; i++) {
            lie(&liar);
            swarm_net_run(liar.net, below(&liar, 10) == 0);
        }
        for (size_t node = FIRST; node <= SECOND; node++)
            assert_true(swarm_net_run_until_filled(liar.net, node, &liar.id, 30000));
        replica_buffer_close(&liar.out);
        swarm_net_destroy(&liar.net);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_others_get_the_content)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
