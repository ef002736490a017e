/* A node for test_mount_resume.py. If the file $REMORA_CRASH-POINT exists when a mount reaches that point, the node deletes the
 * file and kills itself. With $REMORA_OLD_KERNEL, it behaves as on a kernel that cannot send requests again.
 * With $REMORA_SLOW_RELEASE, it handles each release late, as on a busy machine. With $REMORA_SLOW_MOUNT, it mounts only after
 * the node has begun to end. Creating the name "abort" always crashes it, and so does opening a file of FAULTING_SIZE bytes.
 * The point "holding" delays one write, and "delaying" one drop of pages, until the file of the point "releasing" exists. */
#include "fs/mount/calls/handles.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/resume/state.h"
#include "fs/mount/shared/shared_pages.h"
#include "fs/mountd/kernel.h"
#include "fs/mountd/stuck.h"
#include "platform/process/syscalls.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define FAULTING_SIZE     66666
#define INTERRUPT_WAIT_US 50000

__typeof__(mount_draft_change) __real_mount_draft_change;
__typeof__(mount_intent_declare) __real_mount_intent_declare;
__typeof__(mount_intent_resolve) __real_mount_intent_resolve;
__typeof__(mount_intent_apply) __real_mount_intent_apply;
__typeof__(mount_requests_begin) __real_mount_requests_begin;
__typeof__(mount_requests_set_commit) __real_mount_requests_set_commit;
__typeof__(mount_handles_open) __real_mount_handles_open;
__typeof__(mount_handles_close) __real_mount_handles_close;
__typeof__(mount_requests_can_resend) __real_mount_requests_can_resend;
__typeof__(mount_session_begin) __real_mount_session_begin;
__typeof__(mount_shared_pages_begin_drop) __real_mount_shared_pages_begin_drop;
__typeof__(mountd_kernel_resend) __real_mountd_kernel_resend;

static bool is_armed(const char *point)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s-%s", getenv("REMORA_CRASH"), point);
    return unlink(path) == 0;
}

static void crash_at(const char *point)
{
    if (is_armed(point))
        raise(SIGKILL);
}

static void wait_at(const char *point)
{
    if (is_armed(point))
        while (!is_armed("releasing"))
            usleep(1000);
}

/* The kill makes the kernel queue an interrupt for the node's own request. A child takes it, as a dying thread sometimes does. */
static void crash_without_an_interrupt(const struct node_mount *mount)
{
    static char request[MOUNTD_REQUEST_MAX];
    const int fuse = fuse_session_fd(mount->session);
    const pid_t node = getpid();
    if (fork() != 0)
        for (;;)
            pause();
    dup2(fuse, STDIN_FILENO);
    syscalls_close_from(
        STDIN_FILENO + 1); /* Closing a file of the mount needs the node, so it cannot wait until the exit. */
    sigprocmask(SIG_SETMASK, &(sigset_t){0}, NULL);
    ualarm(INTERRUPT_WAIT_US, 0);
    kill(node, SIGKILL);
    _exit(read(STDIN_FILENO, request, sizeof request) < 0);
}

void __wrap_mount_intent_declare(struct node_mount *mount, const struct record_intent *record,
                                 const char *name, const char *new_name)
{
    __real_mount_intent_declare(mount, record, name, new_name);
    crash_at("declared");
    if (strcmp(name, "abort") == 0)
        abort();
}

void __wrap_mount_requests_begin(struct node_mount *mount, const struct fuse_in_header *request)
{
    if (request->opcode == FUSE_RELEASE)
        crash_at("received");
    if (request->opcode == FUSE_FLUSH && tgkill(getpid(), (pid_t)request->pid, 0) == 0 && is_armed("own"))
        crash_without_an_interrupt(mount);
    __real_mount_requests_begin(mount, request);
}

void __wrap_mount_requests_set_commit(struct node_mount *mount, const struct record_commit *commit)
{
    __real_mount_requests_set_commit(mount, commit);
    crash_at("proposed");
}

void __wrap_mount_intent_apply(struct node_mount *mount, const struct record_intent *record, const char *name,
                               const char *new_name)
{
    crash_at("committed");
    __real_mount_intent_apply(mount, record, name, new_name);
}

void __wrap_mount_intent_resolve(struct node_mount *mount, bool is_written)
{
    if (mount->intent.record.kind == MOUNT_INTENT_NONE)
        return;
    crash_at("written");
    __real_mount_intent_resolve(mount, is_written);
    crash_at("applied");
}

int __wrap_mount_handles_open(struct node_mount *mount, uint64_t id, struct mount_inode *inode,
                              bool is_writer, struct mount_opening opening)
{
    const int rv = __real_mount_handles_open(mount, id, inode, is_writer, opening);
    mount_state_commit(mount);
    crash_at("opened");
    if (inode->found.size == FAULTING_SIZE)
        *(volatile char *)mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) = 0;
    return rv;
}

void __wrap_mount_handles_close(struct node_mount *mount, uint64_t id)
{
    struct timespec delay = {.tv_nsec = 300000000};
    while (getenv("REMORA_SLOW_RELEASE") != NULL && nanosleep(&delay, &delay) != 0)
        continue;
    crash_at("closing");
    __real_mount_handles_close(mount, id);
    crash_at("closed");
}

void __wrap_mount_draft_change(const struct mount_change *change)
{
    wait_at("holding");
    __real_mount_draft_change(change);
}

uint64_t __wrap_mount_shared_pages_begin_drop(struct node_mount *mount)
{
    mount_state_commit(mount);
    crash_at("dropping");
    wait_at("delaying");
    return __real_mount_shared_pages_begin_drop(mount);
}

bool __wrap_mount_requests_can_resend(const struct wire_init_request *init)
{
    return getenv("REMORA_OLD_KERNEL") == NULL && __real_mount_requests_can_resend(init);
}

int __wrap_mountd_kernel_resend(int fuse)
{
    return getenv("REMORA_OLD_KERNEL") == NULL ? __real_mountd_kernel_resend(fuse) : -1;
}

int __wrap_mount_session_begin(struct node_mount *mount)
{
    while (getenv("REMORA_SLOW_MOUNT") != NULL &&
           !__atomic_load_n(&mount->mounts->is_stopped, __ATOMIC_RELAXED))
        usleep(1000);
    return __real_mount_session_begin(mount);
}
