/* What both roles of a link test share. */
#include "services/bench/link_internal.h"

#include "daemon/shell/node_service.h"
#include "replica/error.h"

#include <stdlib.h>

int node_bench_link_new(struct node *node, struct node_bench_link **ret_link)
{
    struct node_bench_link *link = calloc(1, sizeof *link);
    if (link == NULL)
        return REPLICA_E_NOMEM;
    link->node = node;
    pthread_mutex_init(&link->meter.lock, NULL);
    *ret_link = link;
    return 0;
}

void node_bench_link_destroy(struct node_bench_link **link)
{
    if (*link == NULL)
        return;
    bench_flow_sender_destroy(&(*link)->sender);
    gossip_rpc_close(&(*link)->asker.call);
    pthread_mutex_destroy(&(*link)->meter.lock);
    free(*link);
    *link = NULL;
}

bool bench_link_is_busy(const struct node_bench_link *link)
{
    return link->asker.report != NULL ||
           (link->test != 0 && node_now_ms() - link->heard_ms <= BENCH_TIMEOUT_MS);
}

void bench_link_reset(struct node_bench_link *link, const struct replica_id *peer, uint64_t test)
{
    bench_flow_sender_destroy(&link->sender);
    bench_flow_meter_reset(&link->meter, peer, test);
    link->test = test;
    link->peer = *peer;
    link->phase = BENCH_PHASE_PING;
    link->heard_ms = node_now_ms();
    gossip_rpc_close(&link->asker.call);
    link->asker = (struct bench_asker){0};
}

void node_bench_link_heard(struct node_bench_link *link, const struct gossip_principal *from, uint8_t type,
                           const uint8_t *payload, size_t n)
{
    struct bench_ask ask;
    struct bench_answer answer;
    if (from->role == GOSSIP_ROLE_CLIENT ||
        !gossip_member_is_alive(gossip_peer_member(node_get_peer(link->node)), &from->store))
        return;
    if (type == BENCH_MESSAGE_ASK && REPLICA_DECODE(payload, n, bench_message_code_ask, &ask) == 0)
        bench_link_answer_on_ask(link, &from->store, &ask);
    else if (type == BENCH_MESSAGE_ANSWER &&
             REPLICA_DECODE(payload, n, bench_message_code_answer, &answer) == 0)
        bench_link_ask_on_answer(link, &from->store, &answer);
}

bool node_bench_link_take_filler(struct node_bench_link *link, const struct gossip_principal *from,
                                 const uint8_t head[NODE_PIECE_HEAD_SIZE], size_t n)
{
    return link != NULL && bench_flow_meter_count(&link->meter, &from->store, head, n);
}

static void on_receive(void *link, const struct gossip_message *message)
{
    node_bench_link_heard(link, message->from, message->type, message->payload, message->size);
}

static bool on_take_piece(void *link, const struct gossip_principal *from,
                          const uint8_t head[NODE_PIECE_HEAD_SIZE], size_t n)
{
    return node_bench_link_take_filler(link, from, head, n);
}

const struct node_service NODE_BENCH_LINK_SERVICE = {
    .module = NODE_MODULE_BENCH,
    .receive = on_receive,
    .take_piece = on_take_piece,
};

struct node_bench_link *node_get_bench_link(struct node *node)
{
    return node_service_find(node, &NODE_BENCH_LINK_SERVICE);
}
