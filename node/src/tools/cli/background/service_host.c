#include "tools/cli/background/service_host.h"

#include "tools/cli/cli.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* The PATH of `su` and cron lacks useradd. */
#define SYSTEM_PATH "/usr/sbin:/usr/bin:/sbin:/bin"

#define BLOCK_SIZE 65536

/* A NUL follows the data, and does not count in its size. */
static bool read_descriptor(int fd, struct replica_buffer *out)
{
    for (;;) {
        uint8_t *room = replica_buffer_reserve(out, BLOCK_SIZE);
        if (room == NULL)
            return false;

        const ssize_t n = TEMP_FAILURE_RETRY(read(fd, room, BLOCK_SIZE));
        if (n <= 0) {
            room[0] = '\0';
            return n == 0;
        }
        out->size += (size_t)n;
    }
}

/* Tools */

/* While root acts as a user (account.h), that user can inspect its tools. They must not reach root's variables or
 * terminal. They stay in the process group, so Ctrl-C still ends them. */
static bool hide_root(void)
{
    uid_t real, effective, saved;

    if (getresuid(&real, &effective, &saved) != 0)
        return false;
    if (effective == saved)
        return true;

    const int terminal = open("/dev/tty", O_RDONLY | O_CLOEXEC);
    if (terminal >= 0 && ioctl(terminal, TIOCNOTTY) != 0)
        return false;

    const int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
    return nothing >= 0 && dup2(nothing, STDIN_FILENO) >= 0 && clearenv() == 0;
}

static _Noreturn void become_tool(const char *const *words, int output)
{
    if (hide_root() && dup2(output, STDOUT_FILENO) >= 0 && dup2(output, STDERR_FILENO) >= 0 &&
        setenv("PATH", SYSTEM_PATH, 1) == 0)
        execvp(words[0], (char *const *)words);

    dprintf(output, "%s\n", strerror(errno));
    _exit(CLI_FAILED);
}

bool background_service_host_ask(const char *const *words, struct replica_buffer *output)
{
    int ends[2], status = 0;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return false;

    signal(SIGCHLD, SIG_DFL); /* If the caller ignores it, a child leaves no exit status. */
    const pid_t child = fork();
    if (child == 0)
        become_tool(words, ends[1]);

    close(ends[1]);
    const bool is_read = read_descriptor(ends[0], output);
    close(ends[0]);

    if (child < 0 || TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) < 0)
        return false;
    return is_read && status == 0;
}

int background_service_host_run(const char *const *words)
{
    struct replica_buffer output = {0};
    int code = 0;

    if (!background_service_host_ask(words, &output)) {
        const char *text = output.size > 0 ? (const char *)output.data : "";
        code = cli_fail(CLI_FAILED, "`%s %s` has failed: %.*s", words[0], words[1], (int)strcspn(text, "\n"),
                        text);
    }
    replica_buffer_close(&output);
    return code;
}

/* Files */

int background_service_host_make_directory(const char *path)
{
    const size_t size = strlen(path);
    char prefix[PATH_MAX];

    assert(path[0] == '/');

    for (size_t n = 1; n <= size; n++) {
        if (path[n] != '/' && path[n] != '\0')
            continue;

        snprintf(prefix, sizeof prefix, "%.*s", (int)n, path);
        if (access(prefix, F_OK) != 0 && (mkdir(prefix, 0755) != 0 || chmod(prefix, 0755) != 0))
            return cli_fail(cli_exit_of_errno(errno), "cannot create %s: %s", prefix, strerror(errno));
    }
    return 0;
}

bool background_service_host_read(const char *path, struct replica_buffer *out)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;

    const bool is_read = read_descriptor(fd, out);
    close(fd);
    return is_read;
}

static bool has_bytes(const char *path, const void *data, size_t n)
{
    struct replica_buffer present = {0};

    const bool is_same = background_service_host_read(path, &present) &&
                         replica_bytes_compare(present.data, present.size, data, n) == 0;
    replica_buffer_close(&present);
    return is_same;
}

/* Returns 0 or an errno. */
static int write_durably(const char *path, const uint8_t *data, size_t n, mode_t mode)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;

    int error = 0;
    for (size_t at = 0; at < n && error == 0;) {
        const ssize_t written = TEMP_FAILURE_RETRY(write(fd, data + at, n - at));
        if (written < 0)
            error = errno;
        else
            at += (size_t)written;
    }
    if (error == 0 && (fchmod(fd, mode) != 0 || fsync(fd) != 0))
        error = errno;

    close(fd);
    return error;
}

int background_service_host_write(const char *path, const void *data, size_t n, mode_t mode, bool *is_changed)
{
    char temporary[PATH_MAX + sizeof ".new"], copy[PATH_MAX];

    if (has_bytes(path, data, n))
        return 0;

    snprintf(copy, sizeof copy, "%s", path);
    const char *parent = dirname(copy);
    const int code = background_service_host_make_directory(parent);
    if (code != 0)
        return code;

    /* A running program keeps the file that it was started from. */
    snprintf(temporary, sizeof temporary, "%s.new", path);
    int error = write_durably(temporary, data, n, mode);
    if (error == 0 && rename(temporary, path) != 0)
        error = errno;
    if (error != 0) {
        (void)unlink(temporary);
        return cli_fail(cli_exit_of_errno(error), "cannot write %s: %s", path, strerror(error));
    }

    const int directory = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory >= 0) {
        (void)fsync(directory);
        close(directory);
    }
    *is_changed = true;
    return 0;
}

int background_service_host_copy(const char *source, const char *path, mode_t mode, bool *is_changed)
{
    struct replica_buffer bytes = {0};
    int code;

    if (background_service_host_read(source, &bytes))
        code = background_service_host_write(path, bytes.data, bytes.size, mode, is_changed);
    else
        code = cli_fail(cli_exit_of_errno(errno), "cannot read %s: %s", source, strerror(errno));

    replica_buffer_close(&bytes);
    return code;
}
