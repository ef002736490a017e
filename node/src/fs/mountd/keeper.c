#include "fs/mountd/keeper.h"
#include "fs/mountd/server.h"
#include "platform/process/self.h"
#include "platform/process/syscalls.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define KEEPER_NAME "remora-keeper"

static bool can_start;

/* The listening socket is the standard input. The keeper leaves the node's session and process tree, so that what kills the
 * node does not reach it. It keeps no pipe open on which the node's parent may wait. */
static int run_keeper(void)
{
    const struct mountd_options options = {.is_keeper = true, .users = {geteuid()}, .users_n = 1};
    const int nowhere = open("/dev/null", O_WRONLY);
    sigset_t none;
    if (nowhere < 0 || dup2(nowhere, STDOUT_FILENO) < 0 || dup2(nowhere, STDERR_FILENO) < 0)
        return EXIT_FAILURE;
    syscalls_close_from(STDERR_FILENO + 1);
    prctl(PR_SET_NAME, KEEPER_NAME);
    if (daemon(0, 1 /* keep the standard streams */) != 0)
        return EXIT_FAILURE;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    mountd_server_run(&options, STDIN_FILENO);
    return EXIT_SUCCESS;
}

void mountd_keeper_enter(int argc, char **argv)
{
    if (argc == 1 && strcmp(argv[0], KEEPER_NAME) == 0)
        _exit(run_keeper());
    can_start = true;
}

static int spawn_keeper(int listener)
{
    char name[] = KEEPER_NAME;
    posix_spawn_file_actions_t actions;
    pid_t pid;
    int error;
    posix_spawn_file_actions_init(&actions);
    error = posix_spawn_file_actions_adddup2(&actions, listener, STDIN_FILENO);
    if (error == 0)
        error = node_self_spawn(name, &actions, NULL, &pid);
    posix_spawn_file_actions_destroy(&actions);
    if (error == 0)
        (void)waitpid(pid, NULL, 0);
    return error;
}

/* Connects fd first, so that the keeper never finds itself unneeded at its start. Returns an errno. */
static int start_keeper(int fd, const struct sockaddr *address, socklen_t size)
{
    const int listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    int error;
    if (listener < 0)
        return errno;
    if (bind(listener, address, size) != 0 || listen(listener, SOMAXCONN) != 0 ||
        connect(fd, address, size) != 0)
        error = errno;
    else
        error = spawn_keeper(listener);
    close(listener);
    return error;
}

int mountd_keeper_connect(int store, bool may_start)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = offsetof(struct sockaddr_un, sun_path) + 1;
    struct stat status;
    const int fd = fstat(store, &status) != 0 ? -1 : socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    int error;
    if (fd < 0)
        return -1;
    size += (socklen_t)snprintf(address.sun_path + 1, sizeof address.sun_path - 1, KEEPER_NAME "/%u/%ju/%ju",
                                (unsigned)geteuid(), (uintmax_t)status.st_dev, (uintmax_t)status.st_ino);
    mountd_message_limit_wait(fd);
    if (connect(fd, (struct sockaddr *)&address, size) == 0)
        error =
            mountd_message_peer(fd) == geteuid() ? 0 : EADDRINUSE; /* Any user can bind an abstract name. */
    else
        error = may_start && can_start ? start_keeper(fd, (struct sockaddr *)&address, size) : errno;
    if (error == 0)
        return fd;
    close(fd);
    errno = error;
    return -1;
}
