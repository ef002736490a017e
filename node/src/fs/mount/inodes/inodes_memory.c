#include "fs/mount/inodes/inodes_memory.h"

#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

#ifdef __SANITIZE_ADDRESS__ /* gcc says so by itself */
#define WATCHED 1
#elif defined __has_feature
#define WATCHED __has_feature(address_sanitizer)
#else
#define WATCHED 0
#endif

#if WATCHED /* the sanitizer watches each thing by itself, and does not look for pointers on our pages */

void *inodes_memory_take(struct inodes_memory *memory, size_t n)
{
    (void)memory;
    return malloc(n);
}

void inodes_memory_give(struct inodes_memory *memory, void *thing)
{
    (void)memory;
    free(thing);
}

void inodes_memory_close(struct inodes_memory *memory)
{
    (void)memory;
}

#else

/* Of pages that lie behind one another, and its alignment, by which a thing finds its run. Small enough that a few
 * things that stay hold little, and large enough that the kernel is seldom asked. */
#define RUN_SIZE  ((size_t)64 << 10)
#define HUGE_SIZE ((size_t)2 << 20)

struct thing {
    struct thing *next; /* that was given back */
};

/* All of its things have one size. */
struct inodes_run {
    struct inodes_run *next, **at; /* of those with room; at NULL: it is full */
    struct thing *given_back;
    size_t size, used;
    size_t fresh; /* bytes from the beginning that were ever used: the rest takes no memory yet */
};

_Static_assert(sizeof(struct inodes_run) % INODES_MEMORY_STEP == 0, "things are aligned as malloc does it");

static struct inodes_run **open_runs(struct inodes_memory *memory, size_t size)
{
    return &memory->open[size / INODES_MEMORY_STEP - 1];
}

static void link_run(struct inodes_memory *memory, struct inodes_run *run)
{
    struct inodes_run **first = open_runs(memory, run->size);
    run->next = *first;
    run->at = first;
    if (run->next != NULL)
        run->next->at = &run->next;
    *first = run;
}

static void unlink_run(struct inodes_run *run)
{
    *run->at = run->next;
    if (run->next != NULL)
        run->next->at = run->at;
    run->at = NULL;
}

/* The system maps at any page: what lies before and behind the aligned part goes back. */
static char *map_aligned(size_t size)
{
    char *all =
        mmap(NULL, 2 * size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    size_t before;
    if (all == MAP_FAILED)
        return NULL;
    before = (size - (uintptr_t)all % size) % size;
    if (before > 0)
        munmap(all, before);
    munmap(all + before + size, size - before);
    return all + before;
}

/* With small pages, a million inodes cost 100,000 page faults. */
static void *map_run(struct inodes_memory *memory)
{
    if (memory->spare_size == 0 && memory->is_bulk && (memory->spare = map_aligned(HUGE_SIZE)) != NULL) {
        memory->spare_size = HUGE_SIZE;
        (void)madvise(memory->spare, HUGE_SIZE, MADV_HUGEPAGE);
    }
    if (memory->spare_size == 0)
        return map_aligned(RUN_SIZE);
    memory->spare_size -= RUN_SIZE;
    return memory->spare + memory->spare_size;
}

static struct inodes_run *new_run(struct inodes_memory *memory, size_t size)
{
    struct inodes_run *run = map_run(memory);
    if (run == NULL)
        return NULL;
    run->size = size;
    run->fresh = sizeof *run;
    memory->runs++;
    link_run(memory, run);
    return run;
}

static void end_run(struct inodes_memory *memory, struct inodes_run *run)
{
    assert(run->used == 0);
    unlink_run(run);
    memory->runs--;
    munmap(run, RUN_SIZE);
}

void *inodes_memory_take(struct inodes_memory *memory, size_t n)
{
    const size_t size = (n + INODES_MEMORY_STEP - 1) / INODES_MEMORY_STEP * INODES_MEMORY_STEP;
    struct inodes_run *run;
    struct thing *thing;
    assert(n > 0 && size <= INODES_MEMORY_MAX);
    run = *open_runs(memory, size);
    if (run == NULL)
        run = new_run(memory, size);
    if (run == NULL)
        return NULL;
    thing = run->given_back;
    if (thing != NULL) {
        run->given_back = thing->next;
    } else {
        thing = (struct thing *)(void *)((char *)run + run->fresh);
        run->fresh += size;
    }
    run->used++;
    if (run->given_back == NULL && run->fresh + size > RUN_SIZE)
        unlink_run(run);
    return thing;
}

/* The last run of a size stays, for the next thing to come. */
void inodes_memory_give(struct inodes_memory *memory, void *given)
{
    struct inodes_run *run = (struct inodes_run *)((uintptr_t)given / RUN_SIZE * RUN_SIZE);
    struct thing *thing = given;
    assert(run->used > 0);
    thing->next = run->given_back;
    run->given_back = thing;
    run->used--;
    if (run->at == NULL)
        link_run(memory, run);
    if (run->used == 0 && (run->next != NULL || run->at != open_runs(memory, run->size)))
        end_run(memory, run);
}

void inodes_memory_close(struct inodes_memory *memory)
{
    for (size_t size = INODES_MEMORY_STEP; size <= INODES_MEMORY_MAX; size += INODES_MEMORY_STEP)
        while (*open_runs(memory, size) != NULL)
            end_run(memory, *open_runs(memory, size));
    if (memory->spare_size > 0)
        munmap(memory->spare, memory->spare_size);
    assert(memory->runs == 0); /* a full run is in no list: something on it was not given back */
}

#endif
