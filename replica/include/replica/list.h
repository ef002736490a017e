/* An intrusive, doubly linked list. The links are members of the items, so no operation allocates or fails.
 *
 * A zeroed list is empty, and a zeroed link is in no list. A list may be moved in memory; a linked item may
 * not. The list borrows its items. It has no lock. */
#ifndef REPLICA_LIST_H
#define REPLICA_LIST_H

#include <stdbool.h>
#include <stddef.h>

struct replica_link {
    struct replica_link *next; /* NULL in the last item */
    struct replica_link *prev; /* In the first item, it points to the last. */
};

struct replica_list {
    struct replica_link *first;
    size_t n;
};

static inline void *replica_list_item_at(const void *link, size_t offset)
{
    return link == NULL ? NULL : (char *)link - offset;
}

/* The item of that type whose `member` is `link`, or NULL if link is NULL. */
#define REPLICA_ITEM(link, type, member) ((type *)replica_list_item_at(link, offsetof(type, member)))

/* Declares `item` and visits all items in order. The body may remove and free that item, but no other. */
#define REPLICA_LIST_EACH(type, item, list, member)                                                          \
    for (type *item = REPLICA_ITEM((list)->first, type, member), *item##_next;                               \
         item != NULL && (item##_next = REPLICA_ITEM(item->member.next, type, member), true);                \
         item = item##_next)

static inline bool replica_list_is_linked(const struct replica_link *link)
{
    return link->prev != NULL;
}

/* Returns NULL if the list is empty. */
static inline struct replica_link *replica_list_last(const struct replica_list *list)
{
    return list->first == NULL ? NULL : list->first->prev;
}

/* Inserts a link that is in no list in front of `before`, or at the end if that is NULL. */
void replica_list_insert(struct replica_list *list, struct replica_link *before, struct replica_link *link);
void replica_list_append(struct replica_list *list, struct replica_link *link);
void replica_list_prepend(struct replica_list *list, struct replica_link *link);

/* The link must be in this list or in none. */
void replica_list_remove(struct replica_list *list, struct replica_link *link);

/* Removes and returns the first link, or NULL if the list is empty. */
struct replica_link *replica_list_pop(struct replica_list *list);

#endif
