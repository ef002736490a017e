#include "fs/mountd/stuck.h"
#include "fs/mountd/kernel.h"
#include "fs/mountd/wire.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define READS_MAX 16384 /* in one call; more than programs have outstanding */
#define QUIET_MS  10    /* A released thread makes its next request within this time, or in a later call. */
#define ID_STEP   2     /* between the ids of consecutive requests */

static bool waits_for_reply(pid_t node)
{
    bool waits = false;
    char pattern[64];
    glob_t found;
    snprintf(pattern, sizeof pattern, "/proc/%d/task/*/wchan", (int)node);
    if (glob(pattern, GLOB_NOSORT, NULL, &found) != 0)
        return false;
    for (size_t i = 0; i < found.gl_pathc && !waits; i++) {
        const int fd = open(found.gl_pathv[i], O_RDONLY | O_CLOEXEC);
        char function[32] = "";
        if (fd < 0)
            continue;
        waits = read(fd, function, sizeof function - 1) > 0 && strcmp(function, "request_wait_answer") == 0;
        close(fd);
    }
    globfree(&found);
    return waits;
}

/* Returns false if no request has that id. */
static bool fail_id(int fuse, uint64_t id)
{
    const struct fuse_out_header reply = {.len = sizeof reply, .error = -EIO, .unique = id};
    return write(fuse, &reply, sizeof reply) > 0;
}

/* Returns the id of the last request that was read, or 0. */
static uint64_t fail_unread(int fuse, pid_t node)
{
    struct fuse_in_header *request = malloc(MOUNTD_REQUEST_MAX);
    struct pollfd queue = {.fd = fuse, .events = POLLIN};
    uint64_t last = 0;
    for (int i = 0; request != NULL && i < READS_MAX && poll(&queue, 1, QUIET_MS) == 1 &&
                    read(fuse, request, MOUNTD_REQUEST_MAX) >= (ssize_t)sizeof *request;
         i++) {
        last = request->unique - request->unique % ID_STEP; /* An interrupt has its request's id, plus one. */
        if (request->pid != 0 && (tgkill(node, (pid_t)request->pid, 0) == 0 || errno == EPERM))
            (void)fail_id(fuse, request->unique);
    }
    free(request);
    return last;
}

/* Returns the id of the last request that the node has read, or 0. Only a memory file has seals, and reading one cannot block. */
static uint64_t find_last_receipt(int state)
{
    struct fuse_in_header request;
    uint64_t last = 0;
    if (fcntl(state, F_GET_SEALS) < 0)
        return 0;
    for (off_t i = 0; i < MOUNTD_RECEIPTS_MAX; i++)
        if (pread(state, &request, sizeof request, MOUNTD_RECEIPTS_OFFSET + i * MOUNTD_RECEIPT_STRIDE) ==
                sizeof request &&
            request.unique > last)
            last = request.unique;
    return last - last % ID_STEP;
}

void mountd_stuck_release(int fuse, int state, pid_t node)
{
    const int flags = fcntl(fuse, F_GETFL);
    bool was_resent;
    uint64_t id;
    if (node <= 0)
        return;
    was_resent = mountd_kernel_resend(fuse) == 0;
    if ((!was_resent && !waits_for_reply(node)) || fcntl(fuse, F_SETFL, flags | O_NONBLOCK) != 0)
        return;
    id = fail_unread(fuse, node);
    if (id == 0) /* A dying thread has read the interrupt too. */
        id = find_last_receipt(state);
    (void)fcntl(fuse, F_SETFL, flags); /* The next node shares these flags. */
    (void)mountd_kernel_resend(fuse);  /* A program can be killed only while its request is unread. */
    for (int i = 0; !was_resent && i < READS_MAX && id > 0; i++, id -= ID_STEP)
        (void)fail_id(fuse, id); /* The node may have read its own request. */
}
