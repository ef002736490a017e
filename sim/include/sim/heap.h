/* heap: how much memory the simulated nodes of this process have allocated. */
#ifndef SIM_HEAP_H
#define SIM_HEAP_H

#include <malloc.h>
#include <stdint.h>

/* In bytes. A sanitizer's allocator reports nothing. Before glibc 2.33, the result is right only below 4 GiB. */
static inline uint64_t heap_in_use(void)
{
#if __GLIBC_PREREQ(2, 33)
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
#else
    const struct mallinfo info = mallinfo();
    return (uint64_t)(unsigned)info.uordblks + (unsigned)info.hblkhd;
#endif
}

#endif
