/* A node's notifier (mount/kernel/notifier.h) can be blocked in the kernel, unkillably, until the next node replies. In the node's own
 * container or service it would keep that next node from starting. The helper therefore runs it, without any privilege. */
#include "fs/mountd/server.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

/* A reserved id. Any other process with the same id, such as the node's or nobody's, could take over the notifier. */
#define NOTIFIER_USER 65533

/* Opens the node's program that was installed with this one, or returns -1. */
static int open_program(void)
{
    static const char *const PLACES[] = {"remora-node", "../libexec/remora/remora-node"};
    char path[PATH_MAX + 64] = "";
    char *name = readlink("/proc/self/exe", path, PATH_MAX) > 0 ? basename(path) : NULL;
    int fd = -1;
    for (size_t i = 0; name != NULL && fd < 0 && i < sizeof PLACES / sizeof PLACES[0]; i++) {
        strcpy(name, PLACES[i]);
        fd = open(path, O_PATH | O_CLOEXEC);
    }
    return fd;
}

static _Noreturn void become_notifier(int program, int socket)
{
    char name[] = MOUNTD_NOTIFIER_NAME, flag[] = "--announce", *arguments[] = {name, flag, NULL},
         *environment[] = {NULL};
    const struct timeval unlimited = {0};
    if (setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &unlimited, sizeof unlimited) == 0 &&
        dup2(socket, STDIN_FILENO) == 0 && setsid() > 0 && setgroups(0, NULL) == 0 &&
        setgid(NOTIFIER_USER) == 0 && setuid(NOTIFIER_USER) == 0 &&
        prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0)
        fexecve(program, arguments, environment);
    _exit(EXIT_FAILURE);
}

void mountd_spawn_notifier(int socket)
{
    const int program = open_program();
    const pid_t child = program < 0 ? -1 : fork();
    if (child == 0)
        become_notifier(program, socket);
    if (child < 0)
        mountd_message_refuse(socket, errno, "it cannot run remora-node");
    if (program >= 0)
        close(program);
    if (child > 0)
        (void)waitpid(child, NULL, 0);
}
