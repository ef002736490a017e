/* A library for LD_PRELOAD, with which a test lets time pass without waiting for it.
 *
 * REMORA_CLOCK_FILE names a file with a number of seconds, as an int64_t, which the test may raise at any time. They
 * are added to the clocks that go on while a machine is suspended. CLOCK_MONOTONIC stays, so no timeout expires. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static int (*real_clock_gettime)(clockid_t clock, struct timespec *ret_time);
static const volatile int64_t *jumped_s;

__attribute__((constructor)) static void map_clock_file(void)
{
    const char *path = getenv("REMORA_CLOCK_FILE");
    const int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        abort();

    const void *mapping = mmap(NULL, sizeof *jumped_s, PROT_READ, MAP_SHARED, fd, 0);
    if (mapping == MAP_FAILED)
        abort();

    close(fd);
    jumped_s = mapping;
}

__attribute__((visibility("default"))) int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    /* The constructors of other libraries may ask before ours has run. There is only one thread then. */
    if (real_clock_gettime == NULL)
        *(void **)&real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");

    const int rv = real_clock_gettime(clock, ret_time);
    if (rv == 0 && jumped_s != NULL && (clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME))
        ret_time->tv_sec += *jumped_s;
    return rv;
}
