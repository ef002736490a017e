/* signals: what the pending signals of a thread mean for the request that it waits for. FUSE_INTERRUPT does not name the
 * signal, but /proc does.
 *
 * The node asks remora-mountd where it cannot see the thread itself, so this code depends on libc only.
 * Any thread: nothing here waits for that process. */
#ifndef NODE_MOUNTD_SIGNALS_H
#define NODE_MOUNTD_SIGNALS_H

#include <sys/types.h>

/* The helper replies to MOUNTD_SIGNALS with one of these values. */
enum mountd_signals {
    MOUNTD_SIGNALS_HIDDEN, /* The caller's /proc has no such thread that waits. */
    MOUNTD_SIGNALS_HARMLESS,
    MOUNTD_SIGNALS_HANDLED_SIGINT, /* The program lives on, but its user has probably pressed Ctrl-C. */
    MOUNTD_SIGNALS_FATAL,          /* The process ends as soon as the request does. */
};

enum mountd_signals mountd_signals_examine(pid_t thread);

#endif
