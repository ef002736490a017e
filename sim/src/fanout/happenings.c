/* A heap of small keys with four children per node, so that the children fit into a cache line. The happenings stay
 * in their slots. Keys beyond the end of the heap hold the numbers of the free slots. */
#include "fanout/inside.h"

#define CHILDREN 4

struct happening_key {
    uint64_t at_ns;
    uint32_t order; /* Wraps around. */
    uint32_t slot;
};

static bool is_before(const struct happening_key *a, const struct happening_key *b)
{
    return a->at_ns != b->at_ns ? a->at_ns < b->at_ns : a->order - b->order > UINT32_MAX / 2;
}

static void grow_queue(struct happenings *queue)
{
    queue->capacity = queue->capacity == 0 ? 1024 : queue->capacity * 2;
    queue->heap = realloc(queue->heap, queue->capacity * sizeof *queue->heap);
    queue->slots = realloc(queue->slots, queue->capacity * sizeof *queue->slots);
    if (queue->heap == NULL || queue->slots == NULL)
        abort();
    for (size_t i = queue->n; i < queue->capacity; i++)
        queue->heap[i].slot = (uint32_t)i;
}

void happenings_push(struct happenings *queue, const struct happening *happening)
{
    struct happening_key key = {.at_ns = happening->at_ns, .order = queue->order++};
    size_t at = queue->n;
    if (queue->n == queue->capacity)
        grow_queue(queue);
    key.slot = queue->heap[queue->n++].slot;
    queue->slots[key.slot] = *happening;
    while (at > 0 && is_before(&key, &queue->heap[(at - 1) / CHILDREN])) {
        queue->heap[at] = queue->heap[(at - 1) / CHILDREN];
        at = (at - 1) / CHILDREN;
    }
    queue->heap[at] = key;
}

bool happenings_pop(struct happenings *queue, struct happening *ret_happening)
{
    struct happening_key *heap = queue->heap, last;
    uint32_t slot;
    size_t at = 0;
    if (queue->n == 0)
        return false;
    slot = heap[0].slot;
    *ret_happening = queue->slots[slot];
    last = heap[--queue->n];
    for (;;) {
        size_t first = at * CHILDREN + 1, best = first;
        if (first >= queue->n)
            break;
        for (size_t child = first + 1; child < first + CHILDREN && child < queue->n; child++)
            if (is_before(&heap[child], &heap[best]))
                best = child;
        if (!is_before(&heap[best], &last))
            break;
        heap[at] = heap[best];
        at = best;
    }
    heap[at] = last;
    heap[queue->n].slot = slot;
    return true;
}

void happenings_close(struct happenings *queue)
{
    for (size_t i = 0; i < queue->n; i++) {
        const struct happening *happening = &queue->slots[queue->heap[i].slot];
        if (happening->kind == HAPPENING_DEPARTED || happening->kind == HAPPENING_MESSAGE)
            free(happening->data);
    }
    free(queue->heap);
    free(queue->slots);
}
