/* The last thread of a dying process closes its files, after it has set its exit code and has given up its
 * memory. That code tells a kill from an exit. The flag PF_SIGNALED does not, because a process that exits
 * kills its other threads. */
#include "fs/mountd/closer.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* The fields of /proc/TID/stat, as proc(5) numbers them */
#define FIELD_NAME      2
#define FIELD_FLAGS     9
#define FIELD_EXIT_CODE 52 /* It is 0 for a caller that may not trace the process. */

#define PF_SIGNALED 0x400

#define FATE_SHIFT 8 /* in the reply, above the identity */

static void close_proc(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* Each read at offset 0 shows the present state. */
static bool read_text(int fd, char *ret_text, size_t size)
{
    const ssize_t n = fd < 0 ? -1 : pread(fd, ret_text, size - 1, 0);

    if (n > 0)
        ret_text[n] = '\0';
    return n > 0;
}

/* *fd is -1 or that file, which stays open. */
static bool read_proc(pid_t thread, const char *name, int *fd, char *ret_text, size_t size)
{
    char path[48];
    if (read_text(*fd, ret_text, size))
        return true;

    /* An open file fails with ESRCH once its thread has ended, even if a new thread has the same id. */
    close_proc(fd);
    snprintf(path, sizeof path, "/proc/%d/%s", (int)thread, name);
    *fd = open(path, O_RDONLY | O_CLOEXEC);
    return read_text(*fd, ret_text, size);
}

/* The name may contain spaces and parentheses, so the count begins at its end. Returns 0 for a missing field. */
static unsigned long read_field(const char *stat, int field)
{
    const char *at = strrchr(stat, ')');

    for (int i = FIELD_NAME; i < field && at != NULL; i++)
        at = strchr(at + 1, ' ');
    return at == NULL ? 0 : strtoul(at, NULL, 10);
}

static enum mountd_closer_fate find_cause_of_exit(pid_t thread)
{
    char stat[1024];
    int fd = -1;

    const bool is_read = read_proc(thread, "stat", &fd, stat, sizeof stat);
    close_proc(&fd);
    if (!is_read)
        return MOUNTD_CLOSER_HIDDEN;

    const int status = (int)read_field(stat, FIELD_EXIT_CODE);
    if (WIFSIGNALED(status))
        return MOUNTD_CLOSER_KILLED;

    /* Every killed thread has the flag, which anyone may read. Even root needs CAP_SYS_PTRACE for the code. */
    const bool is_signaled = (read_field(stat, FIELD_FLAGS) & PF_SIGNALED) != 0;
    return status == 0 && is_signaled ? MOUNTD_CLOSER_HIDDEN : MOUNTD_CLOSER_LIVES;
}

static enum mountd_closer_fate find_fate(pid_t thread, int *kept)
{
    char statm[128], *at = statm;
    unsigned long pages[4]; /* in total, resident, shared, of code */

    /* execve(2) closes descriptors while it holds a lock that `stat` would wait for. `statm` does not. */
    if (!read_proc(thread, "statm", kept, statm, sizeof statm))
        return MOUNTD_CLOSER_HIDDEN;
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++)
        pages[i] = strtoul(at, &at, 10);

    if (pages[0] == 0)
        return find_cause_of_exit(thread);

    /* At that point, the process has its new memory, but no code in it yet. */
    return pages[3] == 0 ? MOUNTD_CLOSER_EXECUTES : MOUNTD_CLOSER_LIVES;
}

enum mountd_closer_fate mountd_closer_find_fate(pid_t thread)
{
    int fd = -1;
    const enum mountd_closer_fate fate = find_fate(thread, &fd);

    close_proc(&fd);
    return fate;
}

static bool are_in_one_process(pid_t thread, pid_t other)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/task/%d", (int)thread, (int)other);
    return access(path, F_OK) == 0;
}

static enum mountd_closer_identity identify(pid_t closer, pid_t opener)
{
    if (opener == 0)
        return MOUNTD_CLOSER_UNKNOWN;
    if (closer == opener || are_in_one_process(closer, opener))
        return MOUNTD_CLOSER_OPENER;

    /* A thread that has exited may have belonged to any process. */
    if (are_in_one_process(closer, closer) && are_in_one_process(opener, opener))
        return MOUNTD_CLOSER_OTHER;
    return MOUNTD_CLOSER_UNKNOWN;
}

struct mountd_closer mountd_closer_examine_again(pid_t closer, pid_t opener, int *kept)
{
    struct mountd_closer result = {MOUNTD_CLOSER_UNKNOWN, MOUNTD_CLOSER_LIVES};
    if (closer == 0)
        return result;

    result.identity = identify(closer, opener);
    if (result.identity != MOUNTD_CLOSER_OTHER)
        result.fate = find_fate(closer, kept);
    return result;
}

struct mountd_closer mountd_closer_examine(pid_t closer, pid_t opener)
{
    int fd = -1;
    const struct mountd_closer result = mountd_closer_examine_again(closer, opener, &fd);

    close_proc(&fd);
    return result;
}

/* The request */

struct mountd_message mountd_closer_request(pid_t closer, pid_t opener)
{
    struct mountd_message request = {.packet = {.kind = MOUNTD_CLOSER, .value = closer}};

    memcpy(request.packet.id, &opener, sizeof opener);
    return request;
}

void mountd_closer_serve(int socket, const struct mountd_message *request)
{
    pid_t opener;
    memcpy(&opener, request->packet.id, sizeof opener);

    const struct mountd_closer closer = mountd_closer_examine(request->packet.value, opener);
    mountd_message_reply(socket, (int32_t)(closer.identity | closer.fate << FATE_SHIFT));
}

struct mountd_closer mountd_closer_read_reply(int32_t value)
{
    const int32_t identity = value & ((1 << FATE_SHIFT) - 1), fate = value >> FATE_SHIFT;

    if (value < 0 || identity > MOUNTD_CLOSER_OTHER || fate > MOUNTD_CLOSER_HIDDEN)
        return (struct mountd_closer){MOUNTD_CLOSER_UNKNOWN, MOUNTD_CLOSER_LIVES};
    return (struct mountd_closer){(enum mountd_closer_identity)identity, (enum mountd_closer_fate)fate};
}
