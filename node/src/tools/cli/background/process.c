#include "tools/cli/background/process.h"

#include "client/client.h"
#include "client/clock.h"
#include "platform/config/settings.h"
#include "platform/process/log_file.h"
#include "tools/cli/cluster/become.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define BLOCK_SIZE     16384
#define PROC_PATH_SIZE 64
#define WORDS_MAX      (BACKGROUND_OPTIONS_MAX + 4) /* also the program, its role, --keep-mounts and NULL */

static char NODE_ROLE[] = "node", CHECK_ROLE[] = "check";

/* --keep-mounts comes last, because no option may switch it off. */
static void compose_command(char *role, const struct background_options *options, char *ret_words[WORDS_MAX])
{
    static char program[] = "remora", keep_mounts[] = "--keep-mounts";
    size_t n = 0;

    ret_words[n++] = program;
    ret_words[n++] = role;
    for (size_t i = 0; i < options->n; i++)
        ret_words[n++] = options->flags[i];
    ret_words[n++] = keep_mounts;
    ret_words[n] = NULL;
}

/* Examining */

/* A NUL follows the data, and does not count in its size. */
static bool read_to_end(int fd, struct replica_buffer *out)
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

static bool read_whole_file(const char *path, struct replica_buffer *out)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;

    const bool is_read = read_to_end(fd, out);
    close(fd);
    return is_read;
}

bool background_process_read(pid_t pid, const char *name, struct replica_buffer *out)
{
    char path[PROC_PATH_SIZE];

    snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
    return read_whole_file(path, out);
}

/* In many containers nothing reaps a zombie. Its files are closed once its other threads have exited. */
static bool has_exited(pid_t pid)
{
    struct replica_buffer status = {0};

    if (kill(pid, 0) != 0 && errno == ESRCH)
        return true;

    const bool is_zombie = background_process_read(pid, "status", &status) &&
                           strstr((const char *)status.data, "\nState:\tZ") != NULL &&
                           strstr((const char *)status.data, "\nThreads:\t1\n") != NULL;
    replica_buffer_close(&status);
    return is_zombie;
}

bool background_process_await_exit(pid_t pid, uint64_t timeout_ms)
{
    const int64_t start_ms = client_clock_now_ms();

    assert(pid > 0);

    while (!has_exited(pid)) {
        if ((uint64_t)(client_clock_now_ms() - start_ms) >= timeout_ms)
            return false;
        poll(NULL, 0, BACKGROUND_POLL_MS);
    }
    return true;
}

bool background_process_has_options(pid_t pid, const struct background_options *options)
{
    struct replica_buffer running = {0}, wanted = {0};
    char *words[WORDS_MAX];

    compose_command(NODE_ROLE, options, words);
    for (char **word = words; *word != NULL; word++)
        replica_buffer_append(&wanted, *word, strlen(*word) + 1);

    const bool is_same = background_process_read(pid, "cmdline", &running) &&
                         replica_bytes_compare(running.data, running.size, wanted.data, wanted.size) == 0;
    replica_buffer_close(&running);
    replica_buffer_close(&wanted);
    return is_same;
}

/* The bytes decide: builds share a version number, and two installations of a release share no file. A
 * program that cannot be examined, as from within `remora run`, is no reason for a restart. */
static bool has_other_program(pid_t pid)
{
    char running_path[PROC_PATH_SIZE], installed_path[PATH_MAX];
    struct stat first, second;

    snprintf(running_path, sizeof running_path, "/proc/%d/exe", (int)pid);
    if (!cli_become_find_node(installed_path) || stat(running_path, &first) != 0 ||
        stat(installed_path, &second) != 0)
        return false;
    if (first.st_dev == second.st_dev && first.st_ino == second.st_ino)
        return false;

    struct replica_buffer running = {0}, installed = {0};
    const bool differs =
        read_whole_file(running_path, &running) && read_whole_file(installed_path, &installed) &&
        replica_bytes_compare(running.data, running.size, installed.data, installed.size) != 0;
    replica_buffer_close(&running);
    replica_buffer_close(&installed);
    return differs;
}

bool background_process_is_current(pid_t pid, const struct background_options *options)
{
    return background_process_has_options(pid, options) && !has_other_program(pid);
}

pid_t background_process_connect(struct cli *cli, const char *socket, int wait_ms)
{
    struct ucred peer = {0};
    socklen_t size = sizeof peer;

    /* Unlike NULL, an empty path ignores REMORA_SOCKET. */
    cli_disconnect(cli);
    if (remora_connect(socket != NULL ? socket : "", wait_ms, &cli->remora, NULL) != 0)
        return 0;

    cli_connect_prepare(cli);
    (void)getsockopt(cli->remora->fd, SOL_SOCKET, SO_PEERCRED, &peer, &size);
    return peer.pid;
}

pid_t background_process_probe(struct cli *cli, const char *socket)
{
    const pid_t pid = background_process_connect(cli, socket, 0);
    if (cli->remora == NULL)
        return 0;

    (void)cli_call_bare(cli->remora, "node.info", NULL, -1, NULL);
    if (!remora_is_lost(cli->remora))
        return pid;

    cli_disconnect(cli);
    return 0;
}

/* Returns 0 if there is none. */
static pid_t find_parent_process(pid_t pid)
{
    static const char KEY[] = "\nPPid:";
    struct replica_buffer status = {0};
    const char *line = NULL;

    if (background_process_read(pid, "status", &status))
        line = strstr((const char *)status.data, KEY);

    const long parent = line != NULL ? strtol(line + strlen(KEY), NULL, 10) : 0;
    replica_buffer_close(&status);
    return (pid_t)parent;
}

static bool is_remora_run(pid_t pid)
{
    static const char WORD[] = "\0run";
    struct replica_buffer words = {0};

    const bool is_run = background_process_read(pid, "cmdline", &words) &&
                        strcmp(basename((const char *)words.data), "remora") == 0 &&
                        memmem(words.data, words.size, WORD, sizeof WORD) != NULL;
    replica_buffer_close(&words);
    return is_run;
}

bool background_process_is_under_run(void)
{
    for (pid_t pid = getppid(); pid > 0; pid = find_parent_process(pid))
        if (is_remora_run(pid))
            return true;
    return false;
}

/* Starting */

static void *close_in_thread(void *fd)
{
    close((int)(intptr_t)fd);
    return NULL;
}

/* Closing a file in a mount waits for the node that is yet to be started. The kernel frees the descriptor
 * before it waits, so a thread can do the waiting. */
static void close_without_waiting(int fd)
{
    pthread_t thread;

    if (pthread_create(&thread, NULL, close_in_thread, (void *)(intptr_t)fd) != 0) {
        close(fd);
        return;
    }

    pthread_detach(thread);
    while (fcntl(fd, F_GETFD) >= 0)
        poll(NULL, 0, 1);
}

/* The node must not hold the caller's pipes, locks and files. All of our own descriptors close on exec. */
static void close_inherited(void)
{
    DIR *listing = opendir("/proc/self/fd");
    if (listing == NULL)
        return;

    for (const struct dirent *entry = readdir(listing); entry != NULL; entry = readdir(listing)) {
        const int fd = (int)strtol(entry->d_name, NULL, 10);
        if (fd > STDERR_FILENO && fcntl(fd, F_GETFD) == 0)
            close_without_waiting(fd);
    }
    closedir(listing);
}

static pid_t fork_cleanly(void)
{
    close_inherited();
    signal(SIGCHLD, SIG_DFL); /* If the caller ignores it, a child leaves no exit status. */
    fflush(NULL);
    return fork();
}

/* The options contain the settings of the environment already, and may have rewritten them. */
static int exec_node(char *role, const struct background_options *options)
{
    char *words[WORDS_MAX];

    for (size_t i = 0; i < node_settings_count(); i++)
        unsetenv(node_settings_at(i).variable);
    unsetenv("NOTIFY_SOCKET");
    cli_restore_limits();

    compose_command(role, options, words);
    return cli_become_node(words);
}

static void replace_environment(const struct replica_buffer *environment)
{
    char *variables = (char *)environment->data;

    clearenv();
    for (size_t at = 0; at < environment->size; at += strlen(variables + at) + 1)
        putenv(variables + at);
}

/* Leaves the caller's terminal, signals and working directory. */
static bool detach_from_caller(int log)
{
    sigset_t none;

    setsid();
    for (int number = 1; number < NSIG; number++)
        signal(number, SIG_DFL);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);

    const int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
    return nothing >= 0 && dup2(nothing, STDIN_FILENO) >= 0 && dup2(log, STDOUT_FILENO) >= 0 &&
           dup2(log, STDERR_FILENO) >= 0 && chdir("/") == 0;
}

void background_process_hand_over(pid_t pid)
{
    assert(pid > 0);

    /* The node takes a SIGTERM from kill(2) for the shutdown of its machine (node_shutdown.c). */
    (void)sigqueue(pid, SIGTERM, (union sigval){0});
}

/* The child shares the lock of commands until its exec, so no command finds the machine between two nodes. */
static int become_successor(const struct background_state *state, const struct background_launch *launch,
                            int log)
{
    if (!detach_from_caller(log))
        return cli_fail(CLI_FAILED, "cannot run in the background: %s", strerror(errno));

    /* systemd removes a scope with its last process, so the previous node must still be in it. */
    background_session_move(launch->place);
    if (launch->previous != 0) {
        background_process_hand_over(launch->previous);
        if (!background_process_await_exit(launch->previous, launch->stop_ms))
            return CLI_UNAVAILABLE;
    }

    const int code = background_state_become_node(state);
    if (code != 0)
        return code;

    if (launch->environment != NULL)
        replace_environment(launch->environment);
    setenv(NODE_LOG_FILE_VARIABLE, background_state_path(state, BACKGROUND_LOG_FILE).text, 1);
    return exec_node(NODE_ROLE, launch->options);
}

int background_process_spawn(const struct background_state *state, const struct background_launch *launch,
                             pid_t *ret_pid)
{
    const struct background_path path = background_state_path(state, BACKGROUND_LOG_FILE);

    assert(state->lock >= 0);
    assert(launch->previous >= 0);

    const int log = node_log_file_open(path.text);
    if (log < 0)
        return cli_fail(cli_exit_of_errno(errno), "cannot write to %s: %s", path.text, strerror(errno));

    const pid_t child = fork_cleanly();
    if (child == 0)
        _exit(become_successor(state, launch, log));
    const int error = errno;
    close(log);
    if (child < 0)
        return cli_fail(CLI_FAILED, "cannot start a process: %s", strerror(error));

    *ret_pid = child;
    return 0;
}

static int run_check(const struct background_options *options, struct replica_buffer *output)
{
    int ends[2], status = 0;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return cli_fail(CLI_FAILED, "cannot start a process: %s", strerror(errno));

    const pid_t child = fork_cleanly();
    if (child == 0 && (dup2(ends[1], STDOUT_FILENO) < 0 || chdir("/") != 0))
        _exit(CLI_FAILED);
    if (child == 0)
        _exit(exec_node(CHECK_ROLE, options));

    close(ends[1]);
    const bool is_read = read_to_end(ends[0], output);
    close(ends[0]);

    if (child < 0 || TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) < 0 || !WIFEXITED(status) || !is_read)
        return cli_fail(CLI_FAILED, "cannot run remora-node; reinstall Remora");
    return WEXITSTATUS(status);
}

/* The parsers of the settings need libraries that would slow down the start of every command. */
int background_process_check(const struct background_options *options, struct cli_value **ret_settings)
{
    struct replica_buffer output = {0};

    int code = run_check(options, &output);
    if (code == 0 && (*ret_settings = cli_value_new(output.data, output.size)) == NULL)
        code = cli_no_memory();

    replica_buffer_close(&output);
    return code;
}
