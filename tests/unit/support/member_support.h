/* Membership over a tiny virtual network, so that each test reads as a trace over virtual time. After each
 * step the member's table is checked whole. */
#ifndef MEMBER_SUPPORT_H
#define MEMBER_SUPPORT_H

#include "cluster/member/member.h"

#define MEMBER_NODES_MAX 64
#define MEMBER_DELAY_MS  5 /* of every message */

struct member_packet {
    uint64_t at_ms;
    size_t from, to;
    uint8_t type;
    uint8_t *payload;
    size_t size;
};

struct member_net_node {
    struct gossip_member *member;
    struct gossip_principal principal;
    uint64_t wake_ms;
    bool up;
    unsigned group; /* only nodes of one group hear each other */
    unsigned dead_notes;
};

struct member_net {
    struct gossip_directory *directory;
    struct gossip_member_options options; /* of those that are booted from now on */
    struct member_net_node nodes[MEMBER_NODES_MAX];
    size_t n;
    uint64_t now_ms;
    struct member_packet *packets;
    size_t packets_n, packets_capacity;
    struct gossip_random random;
    unsigned loss_percent;
    uint64_t sent, joins_sent;
};

struct replica_id member_net_store(size_t i);
const char *member_net_address(size_t i);
/* What node i says of itself in that life. */
struct gossip_member_record member_net_record(size_t i, uint64_t generation);

void member_net_init(struct member_net *net, uint64_t seed);
void member_net_close(struct member_net *net); /* nothing is held that nobody knows */
/* Node i as `record` says it, knowing only the addresses given; it has not started. */
void member_net_boot_as(struct member_net *net, size_t i, const struct gossip_member_record *record,
                        const char *const *join, size_t join_n);
/* Node i starts, knowing the address of node `join`. */
void member_net_boot(struct member_net *net, size_t i, uint64_t generation, size_t join);
void member_net_kill(struct member_net *net, size_t i);
void member_net_three(struct member_net *net, uint64_t seed); /* that know each other */
void member_net_begin(struct member_net *net, size_t n);      /* likewise; after _init */
int member_net_step(struct member_net *net, size_t i, struct gossip_member_event *event);
void member_net_run(struct member_net *net, uint64_t ms);
/* gossip_member_state of one in the eyes of another; -1: unknown. */
int member_net_state(const struct member_net *net, size_t viewer, size_t of);

/* A message as a node of a newer version might send it: its record, and one of another (NULL: none). */
void member_net_pack(struct replica_buffer *out, const struct gossip_member_record *self,
                     const struct gossip_member_record *about);
int member_net_receive(struct member_net *net, size_t to, const struct gossip_principal *from, uint8_t type,
                       const struct replica_buffer *payload, size_t size);

#endif
