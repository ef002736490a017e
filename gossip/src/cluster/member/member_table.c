/* The table: entries by the directory's slots, and the order in which they are probed.
 *
 * The order holds everybody but self: first those that are up and can be dialled, of which those before
 * `turn` were probed in this round, then those that only dial out, then those that are gone. So a random one
 * of each kind is found at once. A round skips the members that are not this node's neighbours. */
#include "cluster/member/member.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define FIRST 16

struct member_entry *member_table_find(const struct gossip_member *member, const struct replica_id *store)
{
    uint32_t slot = directory_find(member->directory, store);
    return slot < member->entries_n && member->entries[slot].about != NULL ? &member->entries[slot] : NULL;
}

static int reserve_slot(struct gossip_member *member, uint32_t slot)
{
    uint32_t wanted = slot + slot / MEMBER_GROWTH + FIRST;
    struct member_entry *entries;
    if (slot < member->entries_n)
        return 0;
    entries = realloc(member->entries, wanted * sizeof *entries);
    if (entries == NULL)
        return REPLICA_E_NOMEM;
    memset(entries + member->entries_n, 0, (wanted - member->entries_n) * sizeof *entries);
    member->entries = entries;
    member->entries_n = wanted;
    return 0;
}

static int reserve_place(struct gossip_member *member)
{
    uint32_t wanted = member->others_n + member->others_n / MEMBER_GROWTH + FIRST, *order;
    if (member->others_n < member->order_capacity)
        return 0;
    order = realloc(member->order, wanted * sizeof *order);
    if (order == NULL)
        return REPLICA_E_NOMEM;
    member->order = order;
    member->order_capacity = wanted;
    return 0;
}

int member_table_insert(struct gossip_member *member, const struct description *about, uint32_t *ret_slot)
{
    int rv = reserve_slot(member, about->slot);
    if (rv == 0)
        rv = reserve_place(member);
    if (rv != 0) {
        directory_release(member->directory, about);
        return rv;
    }
    assert(member->entries[about->slot].about == NULL);
    member->entries[about->slot] = (struct member_entry){.about = about};
    *ret_slot = about->slot;
    return 0;
}

/* The order */

static void put(struct gossip_member *member, uint32_t place, uint32_t slot)
{
    assert(place < member->others_n);
    member->order[place] = slot;
    member->entries[slot].place = place;
}

/* The slot at `from` goes to the hole, and leaves one. */
static uint32_t move(struct gossip_member *member, uint32_t hole, uint32_t from)
{
    if (from != hole)
        put(member, hole, member->order[from]);
    return from;
}

static void take_out(struct gossip_member *member, uint32_t slot)
{
    uint32_t hole = member->entries[slot].place;
    assert(hole < member->others_n);
    assert(member->order[hole] == slot);
    if (hole < member->turn)
        hole = move(member, hole, --member->turn);
    if (hole < member->dialable_n)
        hole = move(member, hole, --member->dialable_n);
    if (hole < member->up_n)
        hole = move(member, hole, --member->up_n);
    (void)move(member, hole, --member->others_n);
}

/* A member that comes up is probed at a random place of the round under way: each of n neighbours is probed
 * within 2n - 1 periods. */
static void put_in(struct gossip_member *member, uint32_t slot)
{
    uint32_t hole = member->others_n++;
    if (member_is_up(&member->entries[slot]))
        hole = move(member, hole, member->up_n++);
    if (member_is_dialable(&member->entries[slot])) {
        uint64_t to_come = member->dialable_n - member->turn;
        hole = move(member, hole, member->dialable_n++);
        hole = move(member, hole, member->turn + (uint32_t)gossip_random_below(&member->random, to_come + 1));
    }
    put(member, hole, slot);
}

void member_table_place(struct gossip_member *member, uint32_t slot, bool is_new)
{
    const struct member_entry *entry = &member->entries[slot];
    assert(slot != member->self); /* it is not probed, nor picked at random */
    const bool was_dialable = !is_new && entry->place < member->dialable_n;
    if (!is_new && (entry->place < member->up_n) == member_is_up(entry) &&
        was_dialable == member_is_dialable(entry))
        return;

    if (!is_new)
        take_out(member, slot);
    put_in(member, slot);

    if (member_is_dialable(entry))
        member_neighbours_add(member, slot);
    else if (was_dialable)
        member_neighbours_remove(member, slot);
}

static void shuffle(struct gossip_member *member)
{
    for (uint32_t i = member->dialable_n; i > 1; i--) {
        uint32_t j = (uint32_t)gossip_random_below(&member->random, i), slot = member->order[i - 1];
        put(member, i - 1, member->order[j]);
        put(member, j, slot);
    }
}

static const struct member_entry *next_in_order(struct gossip_member *member)
{
    assert(member->dialable_n > 0);

    if (member->turn >= member->dialable_n) {
        shuffle(member);
        member->turn = 0;
    }
    return &member->entries[member->order[member->turn++]];
}

const struct member_entry *member_table_next_target(struct gossip_member *member)
{
    if (member->dialable_n == 0)
        return NULL;

    const struct member_entry *entry = next_in_order(member);
    while (member_probe_keeps_to_neighbours(member) && !member_neighbours_include(member, entry))
        entry = next_in_order(member);
    return entry;
}

static const struct member_entry *draw_dialable(struct gossip_member *member)
{
    if (member_probe_keeps_to_neighbours(member))
        return member_neighbours_draw(member, &member->random);
    return &member->entries[member->order[gossip_random_below(&member->random, member->dialable_n)]];
}

size_t member_table_pick(struct gossip_member *member, const struct replica_id *but, size_t n,
                         struct replica_id *ret_stores)
{
    size_t found = 0;
    if (member_site_keeps_to_anchors(member))
        return member_site_pick(member, member->anchors_n, but, n, ret_stores);

    /* A few draws too many, since some meet `but` or one that was drawn before. */
    for (size_t draw = 0; draw < 4 * n && found < n && member->dialable_n > 0; draw++) {
        const struct replica_id *store = &draw_dialable(member)->about->store;
        bool again = replica_id_equal(store, but);
        for (size_t i = 0; i < found; i++)
            again = again || replica_id_equal(store, &ret_stores[i]);
        if (!again)
            ret_stores[found++] = *store;
    }
    return found;
}

/* Forgetting */

static void forget(struct gossip_member *member, uint32_t slot)
{
    struct member_entry *entry = &member->entries[slot];
    assert(slot != member->self);
    assert(!member_is_up(entry));
    member_news_drop(member, slot);
    take_out(member, slot);
    directory_release(member->directory, entry->about);
    entry->about = NULL;
}

bool member_table_make_place(struct gossip_member *member)
{
    uint32_t oldest = DIRECTORY_NONE;
    if (member->others_n + 1 < GOSSIP_MEMBERS_MAX)
        return true;
    for (uint32_t i = member->up_n; i < member->others_n; i++)
        if (oldest == DIRECTORY_NONE ||
            member->entries[member->order[i]].gone_s < member->entries[oldest].gone_s)
            oldest = member->order[i];
    if (oldest != DIRECTORY_NONE)
        forget(member, oldest);
    return oldest != DIRECTORY_NONE;
}

static bool is_cache(const struct member_entry *entry)
{
    return (entry->about->roles & GOSSIP_MEMBER_VOTE) == 0;
}

static bool is_gone_for(const struct member_entry *entry, uint32_t gone_s, uint64_t now_ms)
{
    assert(!member_is_up(entry));
    return now_ms / 1000 >= (uint64_t)entry->gone_s + gone_s;
}

bool member_table_is_turned_over(const struct gossip_member *member, const struct member_entry *entry,
                                 uint32_t gone_s, uint64_t now_ms)
{
    return member->has_turnover && is_cache(entry) && is_gone_for(entry, gone_s, now_ms);
}

void member_table_reap(struct gossip_member *member, uint64_t now_ms)
{
    uint32_t caches_n = 0;
    if (REPLICA_MUTANT(REMEMBER_FOR_EVER))
        return;
    for (uint32_t i = member->up_n; i < member->others_n; i++)
        caches_n += is_cache(&member->entries[member->order[i]]);
    /* Turnover ends with the last departed cache, so that the remains of a fleet do not stay for a day. */
    member->has_turnover =
        caches_n > (member->has_turnover ? 0 : MEMBER_GONE_CACHES_KEPT) && !REPLICA_MUTANT(REMEMBER_SIDECARS);
    for (uint32_t i = member->others_n; i > member->up_n; i--) {
        const struct member_entry *entry = &member->entries[member->order[i - 1]];
        if (is_gone_for(entry, member->options.gone_s, now_ms) ||
            member_table_is_turned_over(member, entry, MEMBER_CACHE_LEASE_S, now_ms))
            forget(member, member->order[i - 1]);
    }
}

/* Sums */

#define SUM_FACTOR 0x9e3779b97f4a7c15u

/* A new incarnation changes the sum by a multiple of the member's hash, so two changes do not cancel out. */
uint64_t member_table_summand(const struct member_entry *entry)
{
    if (!member_is_up(entry))
        return 0;
    if (REPLICA_MUTANT(LET_SUMS_CANCEL))
        return (entry->about->hash ^ entry->incarnation) * SUM_FACTOR;
    return entry->about->hash * (2 * (uint64_t)entry->incarnation + 1) * SUM_FACTOR;
}

void member_table_sum_out(struct gossip_member *member, const struct member_entry *entry)
{
    const size_t part = member_sum_of(&entry->about->store);
    member->sums[part] -= member_table_summand(entry);
}

void member_table_sum_in(struct gossip_member *member, const struct member_entry *entry)
{
    const size_t part = member_sum_of(&entry->about->store);
    member->sums[part] += member_table_summand(entry);
}
