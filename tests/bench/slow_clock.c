/* A preloaded library for far_bucket.py. The file SLOW_CLOCK_FILE has a monotonic time in nanoseconds, from which on the
 * process's monotonic clock runs SLOW_CLOCK_FACTOR times slower. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S 1000000000
#define AHEAD_S  3600 /* A thread would spin if its absolute deadlines lay in the kernel's past. */

static const volatile int64_t *since_ns;
static int64_t factor;

__attribute__((constructor)) static void open_clock(void)
{
    const char *path = getenv("SLOW_CLOCK_FILE"), *text = getenv("SLOW_CLOCK_FACTOR");
    const int fd = path == NULL || text == NULL ? -1 : open(path, O_RDONLY);
    if (fd < 0)
        return;
    factor = strtol(text, NULL, 10);
    since_ns = mmap(NULL, sizeof *since_ns, PROT_READ, MAP_SHARED, fd, 0);
    if (since_ns == MAP_FAILED)
        abort();
    close(fd);
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    const int rv = (int)syscall(SYS_clock_gettime, clock, now);
    if (rv != 0 || clock != CLOCK_MONOTONIC || since_ns == NULL)
        return rv;
    const int64_t real_ns = now->tv_sec * NS_PER_S + now->tv_nsec, from_ns = *since_ns;
    const int64_t ns = real_ns < from_ns ? real_ns : from_ns + (real_ns - from_ns) / factor;
    *now = (struct timespec){ns / NS_PER_S + AHEAD_S, ns % NS_PER_S};
    return 0;
}
