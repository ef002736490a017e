/* The members of one group as a voter has heard of them, and their description for error messages. */
#include "quorum/quorum_group.h"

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

struct group_entry *quorum_group_roster_find(const struct group_roster *roster,
                                             const struct replica_id *store, const struct replica_id *view)
{
    for (size_t i = 0; i < roster->n; i++)
        if (replica_id_equal(&roster->entries[i].view, view) &&
            replica_id_equal(&roster->entries[i].store, store))
            return &roster->entries[i];
    return NULL;
}

static void flip_ranks(struct group_roster *roster, const struct group_entry *entry)
{
    for (size_t i = 0; i < entry->ranks_n; i++)
        roster->taken[entry->ranks[i] / 8] ^= (uint8_t)(1u << entry->ranks[i] % 8);
}

void quorum_group_roster_leave(struct group_roster *roster, struct group_entry *entry)
{
    if (entry->place == GROUP_ADMITTED) {
        flip_ranks(roster, entry);
        roster->arrived -= (uint32_t)entry->ranks_n;
    }
    entry->place = GROUP_OUT;
}

static void admit_if_possible(struct group_roster *roster, struct group_entry *entry)
{
    assert(entry->place == GROUP_RIVAL);
    if (roster->arrived > 0 && roster->size != entry->size)
        return;
    for (size_t i = 0; i < entry->ranks_n; i++)
        if (is_taken(roster, entry->ranks[i]))
            return;
    entry->place = GROUP_ADMITTED;
    roster->size = entry->size;
    roster->arrived += (uint32_t)entry->ranks_n;
    flip_ranks(roster, entry);
}

static int add_entry(struct group_roster *roster, const struct replica_id *store,
                     const struct replica_id *view, struct group_entry **ret_entry)
{
    if (roster->n == GROUP_VIEWS_MAX)
        return REPLICA_E_TOOBIG;
    if (replica_grow(&roster->entries, roster->n, &roster->capacity, sizeof *roster->entries) != 0)
        return REPLICA_E_NOMEM;
    *ret_entry = &roster->entries[roster->n++];
    **ret_entry = (struct group_entry){.store = *store, .view = *view, .place = GROUP_OUT};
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
    }
    if (join->round == entry->round && entry->place != GROUP_OUT) {
        entry->standing = join->standing > entry->standing ? join->standing : entry->standing;
        entry->heard_ms = time.now_ms;
        if (entry->place == GROUP_RIVAL)
            admit_if_possible(roster, entry);
    }
    *ret_entry = entry;
    return 0;
}

void quorum_group_roster_expire(struct group_roster *roster, uint64_t before_ms)
{
    for (size_t i = roster->n; i > 0; i--) {
        struct group_entry *entry = &roster->entries[i - 1];
        if (entry->heard_ms >= before_ms)
            continue;
        quorum_group_roster_leave(roster, entry);
        free(entry->ranks);
        *entry = roster->entries[--roster->n];
    }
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

/* The nodes come last, because a long list of them may be cut. */
void quorum_group_roster_describe(const struct gossip_member *member, const struct group *group,
                                  char ret_text[GROUP_REASON_MAX])
{
    const struct group_roster *roster = &group->roster;
    struct text text = {.bytes = ret_text, .size = GROUP_REASON_MAX};
    size_t members = 0;
    append(&text,
           "group \"%s\" timed out with %u of %u ranks; nothing was committed, and the changes are kept",
           group->name, roster->arrived, roster->size);
    append(&text, "; missing: rank%s ", roster->size - roster->arrived == 1 ? "" : "s");
    append_missing(&text, roster);
    append(&text, "; arrived: ");
    for (size_t i = 0; i < roster->n; i++) {
        char who[GROUP_WHO_MAX];
        if (roster->entries[i].place != GROUP_ADMITTED || members++ >= NAMED_NODES_MAX)
            continue;
        quorum_group_roster_describe_entry(member, &roster->entries[i], who);
        append(&text, "%s%s", members > 1 ? ", " : "", who);
    }
    if (members > NAMED_NODES_MAX)
        append(&text, ", and %zu more views", members - NAMED_NODES_MAX);
}
