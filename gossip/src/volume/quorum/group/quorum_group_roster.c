/* The members of one group as a voter has heard of them, and their description for error messages. */
#include "volume/quorum/group/quorum_group.h"

#include "replica/array.h"
#include "replica/error.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAMED_NODES_MAX  16 /* A message names so many members, and counts the others. */
#define NAMED_RANGES_MAX 12

static bool is_taken(const struct group_roster *roster, uint32_t rank)
{
    return (roster->taken[rank / 8] >> rank % 8 & 1) != 0;
}

void quorum_group_roster_close(struct group_roster *roster)
{
    for (size_t i = 0; i < roster->n; i++)
        free(roster->entries[i].ranks);
    free(roster->entries);
}

static int compare_entries(const void *a, const void *b)
{
    const struct group_entry *one = a, *two = b;
    const int order = replica_id_compare(&one->view, &two->view);
    return order != 0 ? order : replica_id_compare(&one->store, &two->store);
}

struct group_entry *quorum_group_roster_find(const struct group_roster *roster,
                                             const struct replica_id *store, const struct replica_id *view)
{
    const struct group_entry key = {.store = *store, .view = *view};
    size_t at;
    return replica_array_find(roster->entries, roster->n, sizeof key, &key, compare_entries, &at)
               ? &roster->entries[at]
               : NULL;
}

/* Adds an entry to the totals (sign 1), or takes it out (sign -1). */
static void count(struct group_roster *roster, const struct group_entry *entry, int sign)
{
    const uint32_t one = (uint32_t)sign;
    roster->rivals += entry->place == GROUP_RIVAL ? one : 0;
    if (entry->place != GROUP_ADMITTED)
        return;
    roster->admitted += one;
    roster->overdue += entry->standing == GROUP_OVERDUE ? one : 0;
    roster->ready += entry->standing == GROUP_READY ? one : 0;
    roster->arrived += one * (uint32_t)entry->ranks_n;
    for (size_t i = 0; i < entry->ranks_n; i++)
        roster->taken[entry->ranks[i] / 8] ^= (uint8_t)(1u << entry->ranks[i] % 8);
}

static void move(struct group_roster *roster, struct group_entry *entry, enum group_place place)
{
    count(roster, entry, -1);
    entry->place = place;
    count(roster, entry, 1);
}

void quorum_group_roster_leave(struct group_roster *roster, struct group_entry *entry)
{
    move(roster, entry, GROUP_OUT);
}

void quorum_group_roster_raise(struct group_roster *roster, struct group_entry *entry,
                               enum group_standing standing)
{
    if (standing <= entry->standing)
        return;
    count(roster, entry, -1);
    entry->standing = standing;
    count(roster, entry, 1);
}

static void admit_if_possible(struct group_roster *roster, struct group_entry *entry)
{
    assert(entry->place == GROUP_RIVAL);
    if (roster->arrived > 0 && roster->size != entry->size)
        return;
    for (size_t i = 0; i < entry->ranks_n; i++)
        if (is_taken(roster, entry->ranks[i]))
            return;
    roster->size = entry->size;
    move(roster, entry, GROUP_ADMITTED);
}

static int add_entry(struct group_roster *roster, const struct replica_id *store,
                     const struct replica_id *view, struct group_entry **ret_entry)
{
    const struct group_entry entry = {.store = *store, .view = *view, .place = GROUP_OUT};
    const size_t at =
        replica_array_lower_bound(roster->entries, roster->n, sizeof entry, &entry, compare_entries);
    if (roster->n == GROUP_VIEWS_MAX)
        return REPLICA_E_TOOBIG;
    if (replica_array_insert(&roster->entries, &roster->n, &roster->capacity, sizeof entry, at, &entry) != 0)
        return REPLICA_E_NOMEM;
    *ret_entry = &roster->entries[at];
    return 0;
}

int quorum_group_roster_enter(struct group_roster *roster, const struct replica_id *store,
                              const struct group_join *join, struct gossip_time time,
                              struct group_entry **ret_entry)
{
    struct group_entry *entry = quorum_group_roster_find(roster, store, &join->view);
    const int rv = entry == NULL ? add_entry(roster, store, &join->view, &entry) : 0;
    assert(join->standing <= GROUP_OVERDUE);
    if (rv != 0)
        return rv;
    if (entry->ranks == NULL || join->round > entry->round) {
        uint32_t *ranks = malloc(join->ranks_n * sizeof *ranks);
        if (ranks == NULL)
            return REPLICA_E_NOMEM;
        quorum_group_roster_leave(roster, entry);
        free(entry->ranks);
        *entry = (struct group_entry){.store = *store,
                                      .view = join->view,
                                      .round = join->round,
                                      .place = GROUP_RIVAL,
                                      .size = join->size,
                                      .ranks = memcpy(ranks, join->ranks, join->ranks_n * sizeof *ranks),
                                      .ranks_n = join->ranks_n,
                                      .came_ms = time.now_ms};
        count(roster, entry, 1);
    }
    if (join->round == entry->round && entry->place != GROUP_OUT) {
        quorum_group_roster_raise(roster, entry, join->standing);
        entry->heard_ms = time.now_ms;
        if (entry->place == GROUP_RIVAL)
            admit_if_possible(roster, entry);
    }
    *ret_entry = entry;
    return 0;
}

void quorum_group_roster_expire(struct group_roster *roster, uint64_t before_ms)
{
    size_t kept = 0;
    for (size_t i = 0; i < roster->n; i++) {
        struct group_entry *entry = &roster->entries[i];
        if (entry->heard_ms >= before_ms) {
            roster->entries[kept++] = *entry;
        } else {
            quorum_group_roster_leave(roster, entry);
            free(entry->ranks);
        }
    }
    roster->n = kept;
}

static bool find_common_rank(const struct group_entry *a, const struct group_entry *b, uint32_t *ret_rank)
{
    for (size_t i = 0, k = 0; i < a->ranks_n && k < b->ranks_n;) {
        *ret_rank = a->ranks[i];
        if (a->ranks[i] == b->ranks[k])
            return true;
        if (a->ranks[i] < b->ranks[k])
            i++;
        else
            k++;
    }
    return false;
}

const struct group_entry *quorum_group_roster_holder(const struct group_roster *roster,
                                                     const struct group_entry *rival, uint64_t after_ms,
                                                     uint32_t *ret_rank)
{
    for (size_t i = 0; i < roster->n; i++) {
        const struct group_entry *entry = &roster->entries[i];
        if (entry->place == GROUP_ADMITTED && entry->heard_ms > after_ms &&
            (entry->size != rival->size || find_common_rank(entry, rival, ret_rank)))
            return entry;
    }
    return NULL;
}

/* Descriptions */

struct text {
    char *bytes;
    size_t size, n;
};

__attribute__((format(printf, 2, 3))) static void append(struct text *text, const char *format, ...)
{
    va_list arguments;
    int n;
    va_start(arguments, format);
    n = vsnprintf(text->bytes + text->n, text->size - text->n, format, arguments);
    va_end(arguments);
    text->n = n < 0 || (size_t)n >= text->size - text->n ? text->size - 1 : text->n + (size_t)n;
}

/* Appends the index-th range of a list. False: the list is cut here. */
static bool append_range(struct text *text, size_t index, size_t max, uint32_t first, uint32_t last)
{
    append(text, "%s", index > 0 ? "," : "");
    if (index == max)
        append(text, "...");
    else if (first == last)
        append(text, "%u", first);
    else
        append(text, "%u-%u", first, last);
    return index < max;
}

void quorum_group_roster_describe_entry(const struct gossip_member *member, const struct group_entry *entry,
                                        char ret_text[GROUP_WHO_MAX])
{
    struct text text = {.bytes = ret_text, .size = GROUP_WHO_MAX};
    char name[GOSSIP_NAME_MAX + 1];
    append(&text, "rank%s ", entry->ranks_n == 1 ? "" : "s");
    for (size_t i = 0, index = 0; i < entry->ranks_n; i++) {
        const uint32_t first = entry->ranks[i];
        while (i + 1 < entry->ranks_n && entry->ranks[i + 1] == entry->ranks[i] + 1)
            i++;
        if (!append_range(&text, index++, 4, first, entry->ranks[i]))
            break;
    }
    gossip_member_name(member, &entry->store, name);
    append(&text, " on %s", name);
}

static void append_missing(struct text *text, const struct group_roster *roster)
{
    size_t index = 0;
    for (uint32_t rank = 0; rank < roster->size; rank++) {
        const uint32_t first = rank;
        if (is_taken(roster, rank))
            continue;
        while (rank + 1 < roster->size && !is_taken(roster, rank + 1))
            rank++;
        if (!append_range(text, index++, NAMED_RANGES_MAX, first, rank))
            break;
    }
}

/* The admitted entry whose first rank is the lowest from that rank on, or NULL. */
static const struct group_entry *find_next(const struct group_roster *roster, uint32_t rank)
{
    const struct group_entry *next = NULL;
    for (size_t i = 0; i < roster->n; i++) {
        const struct group_entry *entry = &roster->entries[i];
        if (entry->place == GROUP_ADMITTED && entry->ranks[0] >= rank &&
            (next == NULL || entry->ranks[0] < next->ranks[0]))
            next = entry;
    }
    return next;
}

/* The nodes come last, because a long list of them may be cut. */
void quorum_group_roster_describe(const struct gossip_member *member, const struct group *group,
                                  char ret_text[GROUP_REASON_MAX])
{
    const struct group_roster *roster = &group->roster;
    struct text text = {.bytes = ret_text, .size = GROUP_REASON_MAX};
    const struct group_entry *entry = find_next(roster, 0);
    append(&text,
           "group \"%s\" timed out with %u of %u ranks; nothing was committed, and the changes are kept",
           group->name, roster->arrived, roster->size);
    append(&text, "; missing: rank%s ", roster->size - roster->arrived == 1 ? "" : "s");
    append_missing(&text, roster);
    append(&text, "; arrived: ");
    for (size_t i = 0; i < NAMED_NODES_MAX && entry != NULL; i++) {
        char who[GROUP_WHO_MAX];
        quorum_group_roster_describe_entry(member, entry, who);
        append(&text, "%s%s", i > 0 ? ", " : "", who);
        entry = find_next(roster, entry->ranks[0] + 1);
    }
    if (entry != NULL)
        append(&text, ", and %u more views", roster->admitted - NAMED_NODES_MAX);
}
