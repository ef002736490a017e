#include "fs/mountd/lifeline.h"

#include "platform/process/syscalls.h"
#include "platform/process/thread.h"

#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <unistd.h>

static struct {
    int ends[2];
    bool is_private; /* Only the thread has the writing end. */
    pthread_t thread;
    pthread_barrier_t meeting; /* first when the thread has its table, then when it must end */
} lifeline;

static void *hold_writing_end(void *context)
{
    const unsigned end = (unsigned)lifeline.ends[1];
    lifeline.is_private = syscalls_close_range(end + 1, UINT_MAX, SYSCALLS_CLOSE_RANGE_UNSHARE) == 0;
    if (lifeline.is_private)
        (void)syscalls_close_range(0, end - 1, 0);
    pthread_barrier_wait(&lifeline.meeting);
    pthread_barrier_wait(&lifeline.meeting);
    return context;
}

static void close_ends(void)
{
    close(lifeline.ends[0]);
    if (!lifeline.is_private)
        close(lifeline.ends[1]);
    lifeline.is_private = false;
    pthread_barrier_destroy(&lifeline.meeting);
}

int mountd_lifeline_open(void)
{
    if (pipe2(lifeline.ends, O_CLOEXEC) != 0)
        return -1;
    pthread_barrier_init(&lifeline.meeting, NULL, 2);
    if (node_thread_start("lifeline", hold_writing_end, NULL, &lifeline.thread) != 0) {
        close_ends();
        return -1;
    }
    pthread_barrier_wait(&lifeline.meeting);
    if (lifeline.is_private)
        close(lifeline.ends[1]);
    return lifeline.ends[0];
}

void mountd_lifeline_close(void)
{
    pthread_barrier_wait(&lifeline.meeting);
    pthread_join(lifeline.thread, NULL);
    close_ends();
}
