#include "base/cpu.h"

#ifdef __x86_64__

#include <cpuid.h>
#include <stdatomic.h>

#define KNOWN (1u << 31)

/* In XCR0: the registers that the kernel saves */
#define SAVES_AVX    0x06u
#define SAVES_AVX512 0xe6u

#define BIT_VP2INTERSECT (1u << 8) /* Older compilers have no name for it. */

struct leaf {
    unsigned a, b, c, d;
};

/* All zero if the CPU lacks the leaf. */
static struct leaf read_leaf(unsigned number)
{
    struct leaf leaf = {0};
    (void)__get_cpuid_count(number, 0, &leaf.a, &leaf.b, &leaf.c, &leaf.d);
    return leaf;
}

static bool has_all(unsigned bits, unsigned wanted)
{
    return (bits & wanted) == wanted;
}

static unsigned detect_features(void)
{
    const struct leaf basic = read_leaf(1), more = read_leaf(7), amd = read_leaf(0x80000001);
    unsigned saved = 0;
    if (has_all(basic.c, bit_OSXSAVE))
        __asm__ volatile("xgetbv" : "=a"(saved) : "c"(0) : "edx");
    return (has_all(saved, SAVES_AVX) && has_all(more.b, bit_AVX2) ? CPU_AVX2 : 0u) |
           (has_all(saved, SAVES_AVX512) && has_all(more.b, bit_AVX512F | bit_AVX512BW) ? CPU_AVX512 : 0u) |
           (has_all(basic.c, bit_SSSE3 | bit_SSE4_1) && has_all(more.b, bit_SHA) ? CPU_SHA : 0u) |
           (has_all(amd.c, bit_SSE4a) ? CPU_SSE4A : 0u) |
           (has_all(more.d, BIT_VP2INTERSECT) ? CPU_VP2INTERSECT : 0u);
}

/* CPUID traps in a virtual machine, so the answer is kept. No result depends on it, so the library stays pure. */
static atomic_uint cpu_features;

void cpu_hide(unsigned features)
{
    atomic_store(&cpu_features, (detect_features() & ~features) | KNOWN);
}

bool cpu_has(enum cpu_feature feature)
{
    unsigned features = atomic_load_explicit(&cpu_features, memory_order_relaxed);
    if (features == 0) {
        features = detect_features() | KNOWN;
        atomic_store_explicit(&cpu_features, features, memory_order_relaxed);
    }
    return has_all(features, feature);
}

#else

void cpu_hide(unsigned features)
{
    (void)features;
}

bool cpu_has(enum cpu_feature feature)
{
    (void)feature;
    return false;
}

#endif
