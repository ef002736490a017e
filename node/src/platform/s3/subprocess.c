#include "platform/s3/subprocess.h"

#include "platform/http/format.h"
#include "platform/process/loop.h"
#include "platform/s3/file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#define TIMEOUT_MS 60000 /* enough to type a one-time password */
#define POLL_MS    10

/* Returns 0 or an errno. */
static int spawn_shell(char *script, int output, pid_t *ret_pid)
{
    char *argv[] = {"sh", "-c", script, NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t none, all;
    int error;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none); /* this thread has all signals blocked */
    posix_spawnattr_setsigdefault(&attributes, &all);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    posix_spawn_file_actions_init(&actions);
    error = posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    if (error == 0 && !isatty(STDIN_FILENO))
        error = posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    if (error == 0 && !isatty(STDERR_FILENO))
        error = posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
    if (error == 0) /* not every library opens its files with O_CLOEXEC */
        error = posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    if (error == 0)
        error = posix_spawn(ret_pid, "/bin/sh", &actions, &attributes, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return error;
}

/* Reads until the command has exited and the pipe is empty. The end of the pipe is not awaited, because the command
 * may leave a daemon behind that holds it. The command is reaped in any case. Returns 0 or an errno. */
static int collect_output(pid_t pid, int input, const atomic_bool *stop, struct replica_buffer *out,
                          int *ret_status)
{
    const uint64_t deadline_ms = node_now_ms() + TIMEOUT_MS;
    bool ended = false, exited = false;
    int error = 0;
    while (error == 0) {
        struct pollfd watched = {.fd = ended ? -1 : input, .events = POLLIN};
        if (poll(&watched, 1, exited ? 0 : POLL_MS) > 0)
            error = s3_file_read_some(input, out, &ended);
        else if (exited)
            return 0;
        exited = exited || waitpid(pid, ret_status, WNOHANG) != 0;
        if (error == 0 && (atomic_load(stop) || node_now_ms() > deadline_ms))
            error = ETIME;
    }
    if (!exited) {
        kill(pid, SIGKILL);
        waitpid(pid, ret_status, 0);
    }
    return error;
}

int s3_subprocess_run(const char *command, const atomic_bool *stop, struct replica_buffer *out,
                      struct s3_error *ret_error)
{
    struct replica_buffer script = {0};
    int ends[2], status = 0, error;
    pid_t pid = 0;
    http_format(&script, "exec %s", command); /* so that a kill reaches the command itself */
    error = script.failed ? ENOMEM : pipe2(ends, O_CLOEXEC) != 0 ? errno : 0;
    if (error == 0) {
        error = spawn_shell((char *)script.data, ends[1], &pid);
        close(ends[1]);
        if (error == 0)
            error = collect_output(pid, ends[0], stop, out, &status);
        close(ends[0]);
    }
    http_format_wipe(&script);
    if (error == ETIME)
        return s3_error_set(ret_error, S3_E_NO_CREDENTIALS, "the command did not finish within %d s",
                            TIMEOUT_MS / 1000);
    if (error != 0)
        return s3_error_set(ret_error, S3_E_NO_CREDENTIALS, "%s",
                            error == EFBIG ? "the command printed too much" : strerror(error));
    if (status != 0)
        return s3_error_set(ret_error, S3_E_NO_CREDENTIALS, "the command %s %d; run it by hand to see why",
                            WIFEXITED(status) ? "exited with code" : "was killed by signal",
                            WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    return 0;
}
