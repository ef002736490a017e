/* memory: what both programs ask of the allocator. */
#ifndef NODE_MEMORY_H
#define NODE_MEMORY_H

#include <malloc.h>

/* Messages of some MiB come and go all the time. By default each is mapped anew, and the kernel clears its
 * pages every time; so as much as this stays with the process instead … */
#define MEMORY_KEPT (16 << 20)
/* … in each arena. By default there are eight of these for each processor; a node's threads rarely meet in one. */
#define MEMORY_ARENAS 4

static inline void memory_keep(void)
{
    mallopt(M_MMAP_THRESHOLD, MEMORY_KEPT);
    mallopt(M_TRIM_THRESHOLD, MEMORY_KEPT);
    mallopt(M_ARENA_MAX, MEMORY_ARENAS);
}

#endif
