/* Comparing everything with one other. The table is summed up in parts: only the records of those parts that
 * differ are sent, page by page. So what is the same, nearly all of it in a cluster of thousands, costs 64
 * numbers. */
#include "cluster/member/member.h"

#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

#define PULL_TRIES 5 /* of one page, before the exchange is left to the next time */

static void send_pull(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update)
{
    struct member_wire_send send = {.type = MEMBER_PULL,
                                    .to = member->pull.store,
                                    .number = member->pull.from,
                                    .flag = member->pull.mutual && member->pull.from == 0,
                                    .sums = member->sums};
    assert(!replica_id_is_zero(&member->pull.store));
    member->pull.deadline_ms = now_ms + 2 * (uint64_t)member->options.timeout_ms;
    member->pull.tries++;
    member_wire_send(member, &send, update);
}

static void begin_pull(struct gossip_member *member, const struct replica_id *store, bool mutual,
                       uint64_t now_ms, struct gossip_update *update)
{
    if (!replica_id_is_zero(&member->pull.store))
        return;
    member->pull = (struct member_pull){.store = *store, .mutual = mutual && !member_only_dials(member)};
    send_pull(member, now_ms, update);
}

void member_exchange_learn(struct gossip_member *member, const struct replica_id *from, uint64_t now_ms,
                           struct gossip_update *update)
{
    begin_pull(member, from, true, now_ms, update);
}

void member_exchange_answer_pull(struct gossip_member *member, const struct member_payload *read,
                                 uint64_t now_ms, struct gossip_update *update)
{
    struct member_wire_send send = {
        .type = MEMBER_PAGE, .to = read->self.store, .number = read->number, .sums = read->sums};
    member_wire_send(member, &send, update);
    if (read->flag && memcmp(member->sums, read->sums, sizeof member->sums) != 0)
        begin_pull(member, &read->self.store, false, now_ms, update);
}

void member_exchange_receive_page(struct gossip_member *member, const struct member_payload *read,
                                  uint64_t now_ms, struct gossip_update *update)
{
    if (!replica_id_equal(&member->pull.store, &read->self.store))
        return;
    if (read->flag) {
        memset(&member->pull, 0, sizeof member->pull);
        member->settled = true;
    } else if (read->number > member->pull.from) { /* else it came twice */
        member->pull.from = read->number;
        member->pull.tries = 0;
        send_pull(member, now_ms, update);
    }
}

/* Neighbours follow from the table, so a stale table may name only members that cannot be reached, such as
 * caches that have turned out to be behind NAT. The member that was heard last can repair it. */
static void give_up_pull(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update)
{
    const struct replica_id silent = member->pull.store;
    memset(&member->pull, 0, sizeof member->pull);
    if (member_neighbours_are_everybody(member) || REPLICA_MUTANT(TRUST_STALE_NEIGHBOURS))
        return;

    const struct replica_id *heard = &member->last_sender;
    if (!replica_id_equal(heard, &silent) && gossip_member_is_alive(member, heard))
        begin_pull(member, heard, true, now_ms, update);
}

void member_exchange_tick(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update)
{
    struct replica_id other;
    if (!replica_id_is_zero(&member->pull.store) && now_ms >= member->pull.deadline_ms) {
        if (member->pull.tries < PULL_TRIES)
            send_pull(member, now_ms, update);
        else
            give_up_pull(member, now_ms, update);
    }
    if (now_ms < member->full_ms)
        return;
    member->exchange_ms =
        2 * member->exchange_ms < member->options.full_ms ? 2 * member->exchange_ms : member->options.full_ms;
    member->full_ms = now_ms + member_jitter(member, member->exchange_ms);
    member_table_reap(member, now_ms);
    if (member_table_pick(member, &member_about_self(member)->store, 1, &other) > 0)
        begin_pull(member, &other, true, now_ms, update);
}

void member_exchange_hurry(struct gossip_member *member, uint64_t now_ms)
{
    if (member->exchange_ms <= member->options.period_ms)
        return;
    member->exchange_ms = member->options.period_ms;
    member->full_ms = now_ms + member_jitter(member, member->exchange_ms);
}

void member_exchange_start(struct gossip_member *member, uint64_t now_ms)
{
    member->exchange_ms = member->options.period_ms;
    member->full_ms = now_ms + member_jitter(member, member->exchange_ms);
}

void member_exchange_wake(const struct gossip_member *member, struct gossip_update *update)
{
    gossip_update_wake(update, member->full_ms);
    if (!replica_id_is_zero(&member->pull.store))
        gossip_update_wake(update, member->pull.deadline_ms);
}
