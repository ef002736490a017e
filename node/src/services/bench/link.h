/* link: the test of the link between two nodes (docs/internals/protocol.md, "The link test"). One node asks
 * (link_ask.c) and its peer answers (link_answer.c):
 *
 *   PING ──▶ RECEIVE ──▶ SEND ──▶ END
 *
 * The asking node repeats its ASK throughout, and each ANSWER has the peer's whole state, so lost messages do no harm
 * and the peer needs no timer. A node takes part in one test at a time. Loop thread only, unless noted. */
#ifndef NODE_BENCH_LINK_H
#define NODE_BENCH_LINK_H

#include "daemon/shell/node.h"
#include "services/bench/bench.h"

struct node_bench_link;

/* Errors: NOMEM. */
int node_bench_link_new(struct node *node, struct node_bench_link **ret_link);
/* After the transport has ended, and the loop has run what it posted. */
void node_bench_link_destroy(struct node_bench_link **link);
/* A message of a peer. */
void node_bench_link_heard(struct node_bench_link *link, const struct gossip_principal *from, uint8_t type,
                           const uint8_t *payload, size_t n);
/* A piece from the bulk channel; any thread. Returns true if it is filler, which the caller discards. */
bool node_bench_link_take_filler(struct node_bench_link *link, const struct gossip_principal *from,
                                 const uint8_t head[NODE_PIECE_HEAD_SIZE], size_t n);

/* Starts a test. report is borrowed until node_bench_link_ask_end; its `peer` must be set, and the test fills in the
 * rest of what concerns the link. Errors: BUSY (a peer is testing its link to this node), NOMEM. */
int node_bench_link_ask_begin(struct node_bench_link *link, const struct replica_id *peer,
                              uint32_t duration_ms, struct node_bench_report *report);
/* Call it every few tens of milliseconds. Returns true once each direction has a rate or a problem. */
bool node_bench_link_ask_poll(struct node_bench_link *link);
/* Ends the test, whether or not it is complete. */
void node_bench_link_ask_end(struct node_bench_link *link);

#define NODE_MODULE_BENCH 65

extern const struct node_service NODE_BENCH_LINK_SERVICE;
struct node_bench_link *node_get_bench_link(struct node *node);

#endif
