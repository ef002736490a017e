#include "fs/mount/resume/crash.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/resume/requests.h"

#include "platform/process/log.h"
#include "replica/error.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#define STRIKES_MAX 2 /* With the first crash that makes three, and systemd allows five starts in a row. */
/* A request may wait for a peer or for another request, so one turn and all turns together are limited. */
#define TURN_MS  1000
#define TURNS_MS 5000
#define POLL_US  1000

/* Recording a crash */

static const int FAULTS[] = {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV};
static struct sigaction former_actions[NSIG]; /* the default, or a sanitizer's */
static char marker[PATH_MAX];

/* A faulting instruction runs again after the return, and then meets the former action. */
static void on_fault(int number, siginfo_t *info, void *context)
{
    (void)context;
    (void)mknod(marker, S_IFREG | 0600, 0);
    sigaction(number, &former_actions[number], NULL);
    if (info->si_code <= SI_USER)
        (void)raise(number);
}

bool mount_crash_watch(const char *data)
{
    const struct sigaction action = {.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    const bool is_watching = marker[0] != '\0';
    snprintf(marker, sizeof marker, "%s/CRASHED", data);
    for (size_t i = 0; !is_watching && i < sizeof FAULTS / sizeof FAULTS[0]; i++)
        sigaction(FAULTS[i], &action, &former_actions[FAULTS[i]]);
    return unlink(marker) == 0;
}

/* Resent requests */

static void report_failure(struct node_mount *mount, const struct fuse_in_header *header)
{
    const struct fuse_write_in *body = (const void *)(header + 1);
    struct mount_inode *inode;
    node_log(NODE_LOG_ERROR, "mount",
             "path=\"%s\" text=\"a call of process %u (FUSE opcode %u, inode %llu) fails with EIO, because "
             "the node crashed repeatedly while handling it\"",
             mount->path, header->pid, header->opcode, (unsigned long long)header->nodeid);
    if (header->opcode != FUSE_WRITE || !(body->write_flags & FUSE_WRITE_CACHE) ||
        (inode = mount_inodes_use(&mount->inodes, header->nodeid)) == NULL)
        return;
    mount_refused_note(mount, inode, REPLICA_E_IO);
    mount_inodes_leave(&mount->inodes, inode);
}

static bool take_turn(struct node_mount *mount)
{
    for (; node_now_ms() < mount->resumed_ms + TURNS_MS; usleep(POLL_US))
        if (!atomic_exchange(&mount->mounts->is_retrying, true))
            return true;
    return false;
}

static void end_turn(struct node_mount *mount, uint64_t id)
{
    const uint64_t deadline_ms = node_now_ms() + TURN_MS;
    while (mount_requests_strikes(mount, id) > 0 && node_now_ms() < deadline_ms)
        usleep(POLL_US);
    atomic_store(&mount->mounts->is_retrying, false);
}

bool mount_crash_retry(struct node_mount *mount, const struct fuse_buf *request,
                       void (*dispatch)(struct node_mount *mount, const struct fuse_buf *request))
{
    const struct fuse_in_header *header = request->mem;
    const uint64_t id = mount_requests_id(header->unique), strikes = mount_requests_strikes(mount, id);
    bool has_turn;
    if (strikes >= STRIKES_MAX) {
        report_failure(mount, header);
        return false;
    }
    has_turn = strikes > 0 && take_turn(mount);
    mount_requests_set_strikes(mount, id, strikes + 1);
    dispatch(mount, request);
    if (header->opcode == FUSE_SETLKW) /* It now only waits, possibly through many crashes. */
        mount_requests_set_strikes(mount, id, 0);
    if (has_turn)
        end_turn(mount, id);
    return true;
}
