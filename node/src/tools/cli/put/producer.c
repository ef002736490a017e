#include "tools/cli/put/producer.h"

#include "tools/cli/cli.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define PATIENCE_MS 5000 /* for a command that was asked to end; then it is killed */
#define POLL_MS     10

extern char **environ;

int cli_producer_start(const char *const command[], struct cli_producer *ret_producer)
{
    posix_spawn_file_actions_t actions;
    int ends[2], error;
    *ret_producer = (struct cli_producer){.name = command[0], .output = -1};
    if (pipe2(ends, O_CLOEXEC) != 0)
        return cli_fail(CLI_FAILED, "%s: %s", command[0], strerror(errno));
    cli_restore_limits();
    error = posix_spawn_file_actions_init(&actions);
    if (error == 0) {
        error = posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
        if (error == 0)
            error = posix_spawnp(&ret_producer->pid, command[0], &actions, NULL,
                                 (char *const *)(uintptr_t)command, environ);
        posix_spawn_file_actions_destroy(&actions);
    }
    close(ends[1]);
    if (error == 0) {
        ret_producer->output = ends[0];
        return 0;
    }
    ret_producer->pid = 0;
    close(ends[0]);
    return cli_fail(CLI_FAILED, "cannot run %s: %s", command[0], strerror(error));
}

int cli_producer_wait(struct cli_producer *producer)
{
    int status;
    while (waitpid(producer->pid, &status, 0) < 0) {
        if (errno != EINTR)
            return cli_fail(CLI_FAILED, "%s: %s", producer->name, strerror(errno));
        if (cli_interrupted())
            return cli_fail(CLI_INTERRUPTED, "interrupted");
    }
    producer->pid = 0;
    if (cli_interrupted()) /* the same signal may have ended it */
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    if (WIFSIGNALED(status))
        return cli_fail(CLI_FAILED, "%s was killed by signal %d (%s); nothing was put", producer->name,
                        WTERMSIG(status), strsignal(WTERMSIG(status)));
    if (WEXITSTATUS(status) != 0)
        return cli_fail(CLI_FAILED, "%s failed with exit code %d; nothing was put", producer->name,
                        WEXITSTATUS(status));
    return 0;
}

static void end(pid_t pid)
{
    kill(pid, SIGTERM);
    for (int waited_ms = 0; waited_ms < PATIENCE_MS; waited_ms += POLL_MS) {
        if (waitpid(pid, NULL, WNOHANG) != 0)
            return;
        poll(NULL, 0, POLL_MS);
    }
    kill(pid, SIGKILL);
    while (waitpid(pid, NULL, 0) < 0 && errno == EINTR)
        ;
}

void cli_producer_close(struct cli_producer *producer)
{
    if (producer->output >= 0)
        close(producer->output);
    if (producer->pid > 0)
        end(producer->pid);
    *producer = (struct cli_producer){.output = -1};
}
