/* A preloaded library for many_mounts.py, which measures a node's event loop. A step is all that the main thread does between
 * two calls of epoll_wait, or after the last. Its CPU time hardly depends on the machine's load. The start of the node,
 * which precedes the first call, counts only toward the total.
 *
 * The file LOOP_STEPS_FILE has a struct steps. The script reads it, and sets it to zero. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

struct steps {
    int64_t longest_ns, total_ns;
};

static volatile struct steps *steps; /* NULL in a process that has run no event loop. */
static int64_t began_ns;
static _Thread_local bool is_main_thread;

__attribute__((constructor)) static void note_main_thread(void)
{
    is_main_thread = true;
}

static void map_steps(void)
{
    const char *path = getenv("LOOP_STEPS_FILE");
    const int fd = path == NULL ? -1 : open(path, O_RDWR);

    steps = mmap(NULL, sizeof *steps, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (steps == MAP_FAILED)
        abort();
    close(fd);
}

__attribute__((destructor)) static void end_step(void)
{
    struct timespec now;

    if (steps == NULL || !is_main_thread)
        return;

    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    const int64_t step_ns = now.tv_sec * 1000000000 + now.tv_nsec - began_ns;
    steps->total_ns += step_ns;
    if (began_ns > 0 && step_ns > steps->longest_ns)
        steps->longest_ns = step_ns;
    began_ns += step_ns;
}

int epoll_wait(int fd, struct epoll_event *events, int events_max, int timeout_ms)
{
    if (steps == NULL && is_main_thread)
        map_steps();

    end_step();
    return epoll_pwait(fd, events, events_max, timeout_ms, NULL);
}
