/* stragglers: the processes that still have a program's mounts after the program has ended, such as those of
 * `ray start` or `nohup … &`.
 *
 * Neither parents, groups nor sessions identify them, because daemons leave all three. But every process shows
 * its mounts in /proc/PID/mountinfo, even if it belongs to another user or has copied the namespace, as a
 * container does. A mount is known there by its device number. */
#ifndef CLI_RUN_STRAGGLERS_H
#define CLI_RUN_STRAGGLERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct stragglers {
    /* The program's mount namespace, or -1. The mounts last while it is open. The run's last commit needs
     * that, and so does the search, because Linux reuses a device number as soon as its mount has ended. */
    int namespace;
    dev_t device;         /* of one of the mounts */
    uint64_t began_ticks; /* when the program's process began */
};

struct stragglers_found {
    size_t n;
    pid_t first;
    char name[32]; /* of the first */
};

/* The program must have its mounts, and must not run yet. If /proc does not show it, nothing is ever found. */
void stragglers_open(struct stragglers *stragglers, pid_t program, dev_t device);
/* The mounts end when this has been called in every process, and no straggler is left. */
void stragglers_close(struct stragglers *stragglers);

/* False if /proc does not show the program, or if no process can outlive the caller. */
bool stragglers_are_possible(const struct stragglers *stragglers);
/* Returns those that are left after timeout_ms, or earlier if none is. A running program counts as one. */
struct stragglers_found stragglers_await(const struct stragglers *stragglers, uint32_t timeout_ms);
/* Waits until the process that was found first has ended, or timeout_ms has passed. *found is then current,
 * except for its count. */
void stragglers_follow(const struct stragglers *stragglers, uint32_t timeout_ms,
                       struct stragglers_found *found);

#endif
