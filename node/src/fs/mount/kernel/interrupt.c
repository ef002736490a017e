/* The kernel sends one interrupt per request, for the first signal of any kind, and does not say which signal it was.
 * It does not restart a request that ends with EINTR, whatever SA_RESTART says, and it sends nothing when SIGKILL
 * follows a harmless signal (request_wait_answer in fs/fuse/dev.c). From the interrupt on, the node therefore reads
 * the thread's pending signals in /proc at each poll:
 *
 *   pending signal                        read        other requests
 *   one that ends the process             EINTR       EINTR
 *   SIGINT with a handler (Python)        continues   EINTR
 *   any other                             continues   continues
 *   unknown: the thread is not in /proc   EINTR after UNKNOWN_READ_MS and UNKNOWN_SIGNAL_MS, respectively
 *
 * Read-ahead, which serves most reads and page faults, is never interrupted: the program waits for the page and not
 * for the request, and a fatal signal ends that wait without the node. */
#include "fs/mount/kernel/interrupt.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POLL_MS 100
/* Long enough for a request that makes progress to finish, so that timers and SIGCHLD rarely cause EINTR. */
#define UNKNOWN_SIGNAL_MS 1000
/* Only an outage makes a read last so long. The signal may be SIGKILL, which must not wait for the mount's timeout. After a
 * harmless signal, the kernel repeats a page fault (filemap_fault in mm/filemap.c). */
#define UNKNOWN_READ_MS 10000

#define SIGNAL_BIT(number) ((uint64_t)1 << ((number)-1))
/* Signals whose default action does not end the process: signal(7). */
#define HARMLESS_BY_DEFAULT                                                                                  \
    (SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGCONT) | SIGNAL_BIT(SIGSTOP) | SIGNAL_BIT(SIGTSTP) |                 \
     SIGNAL_BIT(SIGTTIN) | SIGNAL_BIT(SIGTTOU) | SIGNAL_BIT(SIGURG) | SIGNAL_BIT(SIGWINCH))

struct signals {
    uint64_t pending; /* and neither blocked nor ignored */
    uint64_t caught;
};

/* Returns the value of a line of /proc/PID/status, or NULL if the line has another key. */
static const char *value_of(const char *line, const char *key)
{
    const size_t n = strlen(key);
    return strncmp(line, key, n) == 0 ? line + n + strspn(line + n, " \t") : NULL;
}

static FILE *open_status(pid_t thread)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/status", (int)thread);
    return fopen(path, "re");
}

bool mount_interrupt_sees_signals(fuse_req_t req)
{
    FILE *status = open_status(fuse_req_ctx(req)->pid);
    if (status == NULL)
        return false;
    fclose(status);
    return true;
}

/* The id is that of the PID namespace in which the mount was made, and 0 for a thread outside it. If the node runs in
 * another namespace, the id may name an unrelated thread; the thread of an interrupted request is in state D, or
 * briefly in state R. */
static bool read_signals(pid_t thread, struct signals *ret_signals)
{
    uint64_t pending = 0, masked = 0, caught = 0;
    bool waits = false;
    char line[256];
    FILE *status = open_status(thread);
    if (status == NULL)
        return false;
    while (fgets(line, sizeof line, status) != NULL) {
        const char *value;
        if ((value = value_of(line, "State:")) != NULL)
            waits = *value == 'D' || *value == 'R';
        else if ((value = value_of(line, "SigPnd:")) != NULL || (value = value_of(line, "ShdPnd:")) != NULL)
            pending |= strtoull(value, NULL, 16);
        else if ((value = value_of(line, "SigBlk:")) != NULL || (value = value_of(line, "SigIgn:")) != NULL)
            masked |= strtoull(value, NULL, 16);
        else if ((value = value_of(line, "SigCgt:")) != NULL)
            caught = strtoull(value, NULL, 16);
    }
    fclose(status);
    if (waits)
        *ret_signals = (struct signals){.pending = pending & ~masked, .caught = caught};
    return waits;
}

bool mount_interrupt_poll(struct mount_interrupt *interrupt, fuse_req_t req)
{
    struct signals signals;
    if (interrupt->is_due || !fuse_req_interrupted(req))
        return interrupt->is_due;
    if (interrupt->since_ms == 0)
        interrupt->since_ms = node_now_ms();
    if (!read_signals(fuse_req_ctx(req)->pid, &signals))
        interrupt->is_due =
            node_now_ms() >= interrupt->since_ms + (interrupt->is_read ? UNKNOWN_READ_MS : UNKNOWN_SIGNAL_MS);
    else if (signals.pending & ~signals.caught & ~HARMLESS_BY_DEFAULT)
        interrupt->is_due = true;
    else
        interrupt->is_due = !interrupt->is_read && (signals.pending & SIGNAL_BIT(SIGINT)) != 0;
    return interrupt->is_due;
}

static void poll_wait(void *context)
{
    struct mount_wait *wait = context;
    if (!mount_interrupt_poll(&wait->interrupt, wait->req)) {
        node_loop_timer_set(wait->timer, node_now_ms() + POLL_MS);
        return;
    }
    fuse_reply_err(wait->req, EINTR);
    wait->req = NULL;
}

/* Without memory for the timer, the request runs to its end. */
static void start_wait(void *context)
{
    struct mount_wait *wait = context;
    if (node_loop_timer_new(node_get_loop(wait->mount->node), poll_wait, wait, &wait->timer) == 0)
        node_loop_timer_set(wait->timer, node_now_ms() + POLL_MS);
    wait->start(wait);
}

void mount_wait_begin(struct mount_wait *wait, fuse_req_t req, void (*start)(struct mount_wait *wait))
{
    *wait = (struct mount_wait){.mount = fuse_req_userdata(req),
                                .req = req,
                                .start = start,
                                .post = {.call = start_wait, .context = wait}};
    mounts_keep(wait->mount);
    node_loop_post(node_get_loop(wait->mount->node), &wait->post);
}

void mount_wait_end(struct mount_wait *wait, int error)
{
    assert(mounts_is_on_loop(wait->mount));
    node_loop_timer_destroy(&wait->timer);
    if (wait->req != NULL)
        fuse_reply_err(wait->req, error);
    mounts_let_go(wait->mount);
}
