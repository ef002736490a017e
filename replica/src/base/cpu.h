/* cpu: the x86 instructions that this machine can execute. It asks the CPU itself, because glibc offers that only from
 * 2.33 on, and the portable build must not be slower. Any thread. */
#ifndef REPLICA_CPU_H
#define REPLICA_CPU_H

#include <stdbool.h>

enum cpu_feature {
    CPU_AVX2 = 1 << 0,
    CPU_AVX512 = 1 << 1, /* F and BW */
    CPU_SHA = 1 << 2,    /* with SSSE3 and SSE4.1 */
    CPU_SSE4A = 1 << 3,
    CPU_VP2INTERSECT = 1 << 4,
};

/* False on other architectures, and if the kernel does not save the registers that the instructions use. */
bool cpu_has(enum cpu_feature feature);
/* cpu_has denies these features until the next call. */
void cpu_hide(unsigned features);

#endif
