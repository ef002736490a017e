/* A preloaded library for slow_clock.py. The file SLOW_CLOCK_FILE has a monotonic time in nanoseconds, from
 * which on the process's monotonic clock runs SLOW_CLOCK_FACTOR times slower. If SLOW_CLOCK_LOOP names a
 * directory, so does its event loop, and a file there with the process's id has the CPU time that this costs.
 *
 * The benchmarks count CPU time, so the library must add little. It reads the clock without a system call,
 * and stretches the timeouts of waits, which would otherwise end many times before their deadline. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S 1000000000
#define AHEAD_S  3600 /* A thread would spin if its absolute deadlines lay in the kernel's past. */

static const volatile int64_t *since_ns; /* NULL until the constructor has run. */
static int64_t factor;
static volatile int64_t *sleeps_cpu_ns; /* NULL: the loop is not slowed down. */
static _Thread_local bool is_main_thread;
static int (*read_clock)(clockid_t clock, struct timespec *now);

static void *map_file(const char *path, int flags, int protection)
{
    const int fd = open(path, flags, 0644);
    if (fd < 0 || ((flags & O_CREAT) != 0 && ftruncate(fd, sizeof(int64_t)) != 0))
        abort();

    void *mapping = mmap(NULL, sizeof(int64_t), protection, MAP_SHARED, fd, 0);
    if (mapping == MAP_FAILED)
        abort();
    close(fd);
    return mapping;
}

__attribute__((constructor)) static void open_clock(void)
{
    const char *path = getenv("SLOW_CLOCK_FILE"), *text = getenv("SLOW_CLOCK_FACTOR");
    if (path == NULL || text == NULL)
        return;

    void *original = dlsym(RTLD_NEXT, "clock_gettime");
    if (original == NULL)
        abort();
    memcpy(&read_clock, &original, sizeof read_clock); /* ISO C has no cast for this. */
    factor = strtol(text, NULL, 10);
    since_ns = map_file(path, O_RDONLY, PROT_READ);
    is_main_thread = true;

    const char *directory = getenv("SLOW_CLOCK_LOOP");
    char counter[PATH_MAX];
    if (directory != NULL) {
        snprintf(counter, sizeof counter, "%s/%d", directory, getpid());
        sleeps_cpu_ns = map_file(counter, O_RDWR | O_CREAT, PROT_READ | PROT_WRITE);
    }
}

static int64_t real_ns(void)
{
    struct timespec now;
    read_clock(CLOCK_MONOTONIC, &now);
    return now.tv_sec * NS_PER_S + now.tv_nsec;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    if (since_ns == NULL)
        return (int)syscall(SYS_clock_gettime, clock, now);
    if (clock != CLOCK_MONOTONIC)
        return read_clock(clock, now);

    const int64_t from_ns = *since_ns;
    int64_t ns = real_ns();
    if (ns > from_ns)
        ns = from_ns + (ns - from_ns) / factor;
    *now = (struct timespec){ns / NS_PER_S + AHEAD_S, ns % NS_PER_S};
    return 0;
}

static bool is_slow(void)
{
    return since_ns != NULL && real_ns() >= *since_ns;
}

static int stretch(int timeout_ms)
{
    if (timeout_ms <= 0 || !is_slow())
        return timeout_ms;
    return timeout_ms > INT_MAX / factor ? INT_MAX : (int)(timeout_ms * factor);
}

static int64_t thread_cpu_ns(void)
{
    struct timespec now;
    read_clock(CLOCK_THREAD_CPUTIME_ID, &now);
    return now.tv_sec * NS_PER_S + now.tv_nsec;
}

/* The main thread is the node's event loop. If its work took no time on the slow clock, it could never limit
 * the node, and no events would pile up to share a wake-up. So it sleeps off its CPU time before each wait. */
static void slow_down_loop(void)
{
    static int64_t paid_ns;
    const int64_t worked_ns = thread_cpu_ns();

    if (paid_ns != 0) {
        const int64_t ns = (worked_ns - paid_ns) * (factor - 1);
        nanosleep(&(struct timespec){ns / NS_PER_S, ns % NS_PER_S}, NULL);
    }

    paid_ns = thread_cpu_ns();
    *sleeps_cpu_ns += paid_ns - worked_ns;
}

int epoll_wait(int fd, struct epoll_event *events, int n, int timeout_ms)
{
    if (is_main_thread && sleeps_cpu_ns != NULL && is_slow())
        slow_down_loop();
    return epoll_pwait(fd, events, n, stretch(timeout_ms), NULL);
}

int poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
    const int ms = stretch(timeout_ms);
    const struct timespec timeout = {ms / 1000, ms % 1000 * 1000000L};
    return ppoll(fds, n, ms < 0 ? NULL : &timeout, NULL);
}
