/* The kernel sends one interrupt per request, for the first signal of any kind, and does not say which signal it was.
 * It does not restart a request that ends with EINTR, whatever SA_RESTART says, and it sends nothing when SIGKILL
 * follows a harmless signal (request_wait_answer in fs/fuse/dev.c). From the interrupt on, the node therefore examines
 * the thread's pending signals at each poll, and ends the request only if one of them ends the process.
 *
 * If nobody can see the thread, the request continues. A kill then waits for the request or its timeout, which costs less
 * than a save that a timer's signal has failed.
 *
 * Read-ahead, which serves most reads and page faults, is never interrupted: the program waits for the page and not
 * for the request, and a fatal signal ends that wait without the node. A direct read that the kernel has sent in the background
 * gets no interrupt either, but its program cannot be killed until the reply (fuse_direct_IO in fs/fuse/file.c). */
#include "fs/mount/kernel/interrupt.h"

#include "fs/mount/edits/closer.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#define POLL_MS 100

bool mount_interrupt_sees_signals(fuse_req_t req)
{
    char path[32];

    snprintf(path, sizeof path, "/proc/%d/status", (int)fuse_req_ctx(req)->pid);
    return access(path, R_OK) == 0;
}

static enum mountd_signals find_signals(fuse_req_t req)
{
    return mount_closer_find_signals(fuse_req_userdata(req), fuse_req_ctx(req)->pid);
}

bool mount_interrupt_poll(struct mount_interrupt *interrupt, fuse_req_t req)
{
    /* A loader has hundreds of direct reads under way, and most of them end before their second poll. */
    const bool may_have_signal =
        interrupt->is_unannounced ? interrupt->was_polled : fuse_req_interrupted(req);
    interrupt->was_polled = true;

    if (!interrupt->is_due && may_have_signal)
        interrupt->is_due = find_signals(req) == MOUNTD_SIGNALS_FATAL;
    return interrupt->is_due;
}

bool mount_interrupt_may_be_stopping(fuse_req_t req)
{
    return fuse_req_interrupted(req) && find_signals(req) != MOUNTD_SIGNALS_HARMLESS;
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
