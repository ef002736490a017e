#include "base/cpu.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static char flags[16384];

static bool has_flag(const char *name)
{
    char word[32];
    snprintf(word, sizeof word, " %s ", name);
    return strstr(flags, word) != NULL;
}

/* A feature that is missed costs only speed, so no other test would notice. */
static void the_kernel_reports_the_same_features(void **state)
{
    (void)state;
#ifdef __x86_64__
    FILE *file = fopen("/proc/cpuinfo", "re");
    assert_non_null(file);
    while (strncmp(flags, "flags", 5) != 0)
        assert_non_null(fgets(flags, sizeof flags, file));
    fclose(file);
    flags[strcspn(flags, "\n")] = ' ';
#endif
    assert_int_equal(cpu_has(CPU_AVX2), has_flag("avx2"));
    assert_int_equal(cpu_has(CPU_AVX512), has_flag("avx512f") && has_flag("avx512bw"));
    assert_int_equal(cpu_has(CPU_SHA), has_flag("sha_ni"));
    assert_int_equal(cpu_has(CPU_SSE4A), has_flag("sse4a"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_kernel_reports_the_same_features)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
