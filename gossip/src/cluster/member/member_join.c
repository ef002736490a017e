/* Joining: the addresses that this node was given, or knew in an earlier life, are asked who is there.
 *
 *   asked ──WELCOME──▶ answered ──everybody is gone──▶ asked
 *
 * Whoever answers is a member, and tells all that it knows (member_exchange.c). Addresses that have answered
 * are asked again now and then, too: after a long partition both sides may have forgotten each other. */
#include "cluster/member/member.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static bool is_among(const struct member_join *joins, size_t n, const char *endpoint)
{
    for (size_t i = 0; i < n; i++)
        if (strcmp(joins[i].endpoint, endpoint) == 0)
            return true;
    return false;
}

/* An endpoint that stays keeps its state. */
static void set_join(struct gossip_member *member, struct member_join *join, const char *endpoint)
{
    for (size_t i = 0; i < member->joins_n; i++)
        if (strcmp(member->joins[i].endpoint, endpoint) == 0) {
            *join = member->joins[i];
            join->recalled = false;
            return;
        }
    assert(strlen(endpoint) <= GOSSIP_ENDPOINT_MAX);
    memcpy(join->endpoint, endpoint, strlen(endpoint) + 1);
    join->number = gossip_random_next(&member->random);
}

int member_join_set(struct gossip_member *member, const char *const *endpoints, size_t n)
{
    struct member_join *joins;
    size_t joins_n = 0;
    if (n > GOSSIP_JOIN_MAX)
        return REPLICA_E_TOOBIG;
    for (size_t i = 0; i < n; i++)
        if (strlen(endpoints[i]) > GOSSIP_ENDPOINT_MAX)
            return REPLICA_E_TOOBIG;
    joins = calloc(n + member->joins_n + 1, sizeof *joins);
    if (joins == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < n; i++)
        if (strcmp(endpoints[i], member->entries[member->self].about->endpoint) != 0 &&
            !is_among(joins, joins_n, endpoints[i]))
            set_join(member, &joins[joins_n++], endpoints[i]);
    for (size_t i = 0; i < member->joins_n; i++)
        if (member->joins[i].recalled && !is_among(joins, joins_n, member->joins[i].endpoint))
            joins[joins_n++] = member->joins[i];
    free(member->joins);
    member->joins = joins;
    member->joins_n = joins_n;
    return 0;
}

int gossip_member_recall(struct gossip_member *member, const char *const *endpoints, size_t n)
{
    const char *self = member->entries[member->self].about->endpoint;
    struct member_join *joins = realloc(member->joins, (member->joins_n + n + 1) * sizeof *joins);
    if (joins == NULL)
        return REPLICA_E_NOMEM;
    member->joins = joins;
    for (size_t i = 0; i < n; i++) {
        struct member_join join = {.recalled = true, .number = gossip_random_next(&member->random)};
        if (strlen(endpoints[i]) > GOSSIP_ENDPOINT_MAX)
            return REPLICA_E_TOOBIG;
        memcpy(join.endpoint, endpoints[i], strlen(endpoints[i]) + 1);
        if (strcmp(join.endpoint, self) != 0 && !is_among(joins, member->joins_n, join.endpoint))
            joins[member->joins_n++] = join;
    }
    return 0;
}

void member_join_ask_for_company(struct gossip_member *member, uint64_t now_ms)
{
    for (size_t i = 0; i < member->joins_n; i++)
        if (member->joins[i].answered) {
            member->joins[i].answered = false;
            member->joins[i].next_ms = now_ms;
        }
}

/* Mostly it is still who answered there. */
static bool is_somebody_at(const struct gossip_member *member, const struct member_join *join)
{
    const struct member_entry *host = member_table_find(member, &join->host);
    if (host != NULL && member_is_up(host) && strcmp(host->about->endpoint, join->endpoint) == 0)
        return true;
    for (uint32_t i = 0; i < member->dialable_n; i++)
        if (strcmp(member->entries[member->order[i]].about->endpoint, join->endpoint) == 0)
            return true;
    return false;
}

/* A node that has not found its cluster has no anchors to probe. Without its JOINs, a host that has restarted
 * would never learn of it again. */
static bool depends_on(const struct gossip_member *member, const struct member_join *join)
{
    return join->answered && member->anchors_n == 0 && member_site_keeps_to_anchors(member);
}

/* A node that is alone asks steadily. One that has found others has time, and may be one of thousands that
 * ask in vain. */
static void ask_again_later(struct gossip_member *member, struct member_join *join, uint64_t now_ms)
{
    uint64_t first_ms = member->options.join_ms, last_ms = member->options.rejoin_ms;
    if (depends_on(member, join))
        join->wait_ms = first_ms;
    else if (join->answered)
        join->wait_ms = last_ms;
    else if (member->dialable_n == 0 || join->wait_ms == 0)
        join->wait_ms = first_ms;
    else
        join->wait_ms = 2 * join->wait_ms < last_ms ? 2 * join->wait_ms : last_ms;
    join->next_ms = now_ms + member_jitter(member, join->wait_ms);
}

void member_join_answer(struct gossip_member *member, const struct member_payload *read,
                        struct gossip_update *update)
{
    const struct member_entry *guest = member_table_find(member, &read->self.store);
    struct member_wire_send send = {.type = MEMBER_WELCOME, .to = read->self.store, .number = read->number};
    assert(guest != NULL); /* its message has just made it a member */
    member_wire_send(member, &send, update);
    for (size_t i = 0; i < member->joins_n; i++) /* it is there now: it will answer, too */
        if (!member->joins[i].answered && strcmp(member->joins[i].endpoint, guest->about->endpoint) == 0)
            member->joins[i].next_ms = 0;
}

void member_join_receive_welcome(struct gossip_member *member, const struct member_payload *read,
                                 uint64_t now_ms, struct gossip_update *update)
{
    for (size_t i = 0; i < member->joins_n; i++)
        if (member->joins[i].number == read->number) {
            member->joins[i].answered = true;
            member->joins[i].host = read->self.store;
            member_exchange_learn(member, &read->self.store, now_ms, update);
        }
}

void member_join_receive_own(struct gossip_member *member, const struct member_payload *read, uint8_t type)
{
    for (size_t i = 0; type == MEMBER_JOIN && i < member->joins_n; i++)
        if (member->joins[i].number == read->number)
            member->joins[i].answered = true;
}

/* Time */

void member_join_start(struct gossip_member *member, uint64_t now_ms)
{
    for (size_t i = 0; i < member->joins_n; i++)
        member->joins[i].next_ms =
            now_ms + gossip_random_below(&member->random, (uint64_t)member->options.join_ms / 4 + 1);
}

void member_join_tick(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update)
{
    for (size_t i = 0; i < member->joins_n; i++) {
        struct member_join *join = &member->joins[i];
        struct member_wire_send send = {
            .type = MEMBER_JOIN, .endpoint = join->endpoint, .number = join->number};
        if (now_ms < join->next_ms)
            continue;
        if (!join->answered || !is_somebody_at(member, join) || depends_on(member, join))
            member_wire_send(member, &send, update);
        ask_again_later(member, join, now_ms);
    }
}

void member_join_wake(const struct gossip_member *member, struct gossip_update *update)
{
    for (size_t i = 0; i < member->joins_n; i++)
        gossip_update_wake(update, member->joins[i].next_ms);
}
