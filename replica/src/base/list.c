#include "replica/list.h"

#include <assert.h>

void replica_list_insert(struct replica_list *list, struct replica_link *before, struct replica_link *link)
{
    struct replica_link *successor = before != NULL ? before : list->first;
    assert(!replica_list_is_linked(link));
    link->next = before;
    link->prev = successor != NULL ? successor->prev : link;
    if (successor != NULL)
        successor->prev = link;
    if (before == list->first)
        list->first = link;
    else
        link->prev->next = link;
    list->n++;
}

void replica_list_append(struct replica_list *list, struct replica_link *link)
{
    replica_list_insert(list, NULL, link);
}

void replica_list_prepend(struct replica_list *list, struct replica_link *link)
{
    replica_list_insert(list, list->first, link);
}

void replica_list_remove(struct replica_list *list, struct replica_link *link)
{
    struct replica_link **incoming, *successor;
    if (!replica_list_is_linked(link))
        return;
    assert(list->n > 0);
    incoming = link == list->first ? &list->first : &link->prev->next;
    successor = link->next != NULL ? link->next : list->first;
    assert(*incoming == link);
    assert(successor->prev == link);
    *incoming = link->next;
    successor->prev = link->prev;
    *link = (struct replica_link){0};
    list->n--;
}

struct replica_link *replica_list_pop(struct replica_list *list)
{
    struct replica_link *first = list->first;
    if (first != NULL)
        replica_list_remove(list, first);
    return first;
}
