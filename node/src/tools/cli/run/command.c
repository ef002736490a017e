#include "tools/cli/run/command.h"

#include "fs/mount/life/point.h"
#include "tools/cli/cli.h"
#include "tools/cli/run/enclosure.h"
#include "tools/cli/run/reaper.h"
#include "tools/cli/run/user_namespace.h"
#include "tools/cli/run/witness.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* As shells have it */
#define EXIT_CANNOT_RUN 126
#define EXIT_NOT_FOUND  127
#define EXIT_SIGNAL     128

/* What somebody may send to this process and mean for the program. */
static const int FORWARDED[] = {SIGINT,  SIGTERM, SIGHUP,   SIGQUIT, SIGUSR1,
                                SIGUSR2, SIGALRM, SIGWINCH, SIGCONT};
#define FORWARDED_N (sizeof FORWARDED / sizeof FORWARDED[0])

bool command_place_is_inner(const struct command_place *places, size_t place)
{
    for (size_t i = 0; i < place; i++) {
        size_t n = strlen(places[i].path);
        if (strncmp(places[place].path, places[i].path, n) == 0 && places[place].path[n] == '/')
            return true;
    }
    return false;
}

/* The channel between the two: a byte each way for each place, with the descriptor and the device on the way
 * up, and then the mount's root. A last byte from the parent starts the program. */

enum { WORD_ALONE = 'a', WORD_SHARED = 's', WORD_PROCEED = 'p' };

/* One word and a device, with room for one descriptor. It points into itself: it stays where it was
 * prepared. */
struct parcel {
    char word;
    uint64_t device;
    struct iovec data[2];
    struct msghdr message;
    union {
        struct cmsghdr align;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control;
};

#define PARCEL_SIZE ((ssize_t)(1 + sizeof(uint64_t)))

static void prepare(struct parcel *parcel, char word)
{
    memset(parcel, 0, sizeof *parcel);
    parcel->word = word;
    parcel->data[0] = (struct iovec){.iov_base = &parcel->word, .iov_len = 1};
    parcel->data[1] = (struct iovec){.iov_base = &parcel->device, .iov_len = sizeof parcel->device};
    parcel->message = (struct msghdr){.msg_iov = parcel->data,
                                      .msg_iovlen = 2,
                                      .msg_control = parcel->control.bytes,
                                      .msg_controllen = sizeof parcel->control.bytes};
}

/* 0, or -1 with errno. */
static int send_mount(int channel, int fd, uint64_t device, bool is_alone)
{
    struct parcel parcel;
    struct cmsghdr *header;
    prepare(&parcel, is_alone ? WORD_ALONE : WORD_SHARED);
    parcel.device = device;
    header = CMSG_FIRSTHDR(&parcel.message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(sizeof fd);
    memcpy(CMSG_DATA(header), &fd, sizeof fd);
    return sendmsg(channel, &parcel.message, MSG_NOSIGNAL) == PARCEL_SIZE ? 0 : -1;
}

/* False: the other one is gone, or has become the program. */
static bool receive_mount(int channel, int *ret_fd, uint64_t *ret_device, bool *ret_is_alone)
{
    struct parcel parcel;
    struct cmsghdr *header;
    ssize_t n;
    prepare(&parcel, 0);
    do
        n = recvmsg(channel, &parcel.message, MSG_CMSG_CLOEXEC);
    while (n < 0 && errno == EINTR && !cli_interrupted());
    header = n == PARCEL_SIZE ? CMSG_FIRSTHDR(&parcel.message) : NULL;
    if (header == NULL || header->cmsg_type != SCM_RIGHTS)
        return false;
    memcpy(ret_fd, CMSG_DATA(header), sizeof *ret_fd);
    *ret_device = parcel.device;
    *ret_is_alone = parcel.word == WORD_ALONE;
    return true;
}

static bool release_child(int channel)
{
    const char word = WORD_PROCEED;
    return send(channel, &word, 1, MSG_NOSIGNAL) == 1;
}

static bool wait_for_parent(int channel)
{
    char word;
    ssize_t n;
    do
        n = recv(channel, &word, 1, 0);
    while (n < 0 && errno == EINTR);
    return n == 1;
}

/* The child */

/* The parent is in another mount namespace, so it cannot open the root itself. 0 or an exit code. */
static int send_root(int channel, const char *path)
{
    const int root = open(path, O_PATH | O_CLOEXEC);
    if (root < 0)
        return cli_fail(CLI_FAILED, "%s: cannot open the new mount: %s", path, strerror(errno));

    const int rv = send_mount(channel, root, 0 /* device */, false /* is_alone */);
    close(root);
    return rv == 0 ? 0 : CLI_FAILED;
}

/* 0 or an exit code. */
static int mount_places(const struct command *command, int channel, bool is_alone)
{
    for (size_t i = 0; i < command->places_n; i++) {
        const struct command_place *place = &command->places[i];
        int fd, code = enclosure_mount(place->path, place->source, place->read_only, is_alone, &fd);
        if (code != 0)
            return code;
        code = send_mount(channel, fd, mount_point_find_device(place->path), is_alone);
        /* Only the node and its holder may have it open: else calls would wait for ever once both are
         * gone. */
        close(fd);
        if (code != 0 || !wait_for_parent(channel))
            return CLI_FAILED; /* the parent has said why */

        code = send_root(channel, place->path);
        if (code != 0)
            return code;
    }
    return 0;
}

static int become_program(const struct command *command)
{
    char **words = calloc(command->words_n + 1, sizeof *words);
    int error;
    if (words == NULL)
        return cli_no_memory();
    for (size_t i = 0; i < command->words_n; i++)
        words[i] = strdup(command->words[i]);
    cli_restore_limits();
    execvp(words[0], words);
    error = errno;
    return cli_fail(error == ENOENT ? EXIT_NOT_FOUND : EXIT_CANNOT_RUN, "%s: %s", command->words[0],
                    error == ENOENT ? "no such program" : strerror(error));
}

/* Does not return. */
static void be_child(const struct command *command, int channel, int users, const char *directory,
                     const sigset_t *mask)
{
    bool is_alone = false;
    int code = 0;
    for (size_t i = 0; i < FORWARDED_N; i++)
        if (FORWARDED[i] != SIGHUP) /* under nohup it stays ignored */
            signal(FORWARDED[i], SIG_DFL);
    sigprocmask(SIG_SETMASK, mask, NULL);
    /* A program without mounts must also run where namespaces are forbidden. */
    if (command->places_n > 0)
        code = enclosure_enter(users, &is_alone);
    if (code == 0)
        code = mount_places(command, channel, is_alone);
    /* The same path may lead elsewhere now: into a volume. */
    if (code == 0 && command->places_n > 0 && chdir(directory) != 0)
        code = cli_fail(CLI_FAILED,
                        "%s: cannot enter the working directory in the program's mount namespace: %s",
                        directory, strerror(errno));
    /* Whoever kills remora means the program. Set only now, because entering the enclosure clears it. */
    if (code == 0)
        prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (code == 0)
        code = wait_for_parent(channel) ? become_program(command) : CLI_FAILED;
    _exit(code);
}

/* The parent */

static int serve_places(const struct command *command, int channel, bool *ret_all)
{
    int code = 0;
    size_t i = 0;
    for (; i < command->places_n && code == 0; i++) {
        bool is_alone;
        uint64_t device;
        int fd;
        if (!receive_mount(channel, &fd, &device, &is_alone))
            break;
        code = command->serve(command->context, i, fd, device, is_alone);
        close(fd);
        if (code != 0 || !release_child(channel) || !receive_mount(channel, &fd, &device, &is_alone))
            break;
        command->keep(command->context, i, fd);
    }
    *ret_all = code == 0 && i == command->places_n;
    return code;
}

static int exit_code_of(int status)
{
    return WIFSIGNALED(status) ? EXIT_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status);
}

/* In a process of its own: it enters the enclosure of the program. Does not return. */
static void mount_again(const struct command *command, int channel, pid_t program)
{
    struct enclosure_stage stage;
    bool is_alone;
    int code = enclosure_join(program, &is_alone);
    if (code == 0)
        code = enclosure_stage_enter(&stage);
    if (code == 0)
        code = mount_places(command, channel, is_alone);
    for (size_t i = 0; i < command->places_n && code == 0; i++)
        if (!command_place_is_inner(command->places, i))
            code = enclosure_stage_show(&stage, command->places[i].path);
    _exit(code);
}

void command_serve_again(const struct command *command, pid_t process)
{
    int channel[2], status;
    bool all = false;
    pid_t helper;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, channel) != 0)
        return; /* asked for again in a second */
    fflush(NULL);
    helper = fork();
    if (helper == 0) {
        close(channel[0]);
        mount_again(command, channel[1], process);
    }
    close(channel[1]);
    if (helper > 0)
        (void)serve_places(command, channel[0], &all);
    close(channel[0]);
    if (helper > 0 && waitpid(helper, &status, 0) == helper && all && status == 0)
        command->has_served_again(command->context);
}

/* A witness would say the same of the next signal of that number, so another one takes its place. What the
 * group was sent until then is in *told, and the number itself is taken once more: to the child these were
 * one signal, too, or it has had both by itself. */
static void renew_witness(pid_t *witness, uint64_t *told, int number)
{
    const struct timespec at_once = {0};
    sigset_t same;
    sigemptyset(&same);
    sigaddset(&same, number);
    do {
        pid_t next = witness_begin();
        *told = (*told | witness_signals(*witness)) & ~(UINT64_C(1) << (number - 1));
        witness_end(witness);
        *witness = next;
    } while (sigtimedwait(&same, NULL, &at_once) == number);
}

/* report is that of the child's reaper, or -1. */
static bool has_ended(pid_t child, int report, int *ret_status)
{
    if (report >= 0)
        return reaper_poll(report, ret_status);
    return waitpid(child, ret_status, WNOHANG) != 0;
}

/* Waits for the child's end with `waited` signals blocked. What a terminal sends, or somebody to the whole
 * group, the child gets by itself. This function ends `witness`. */
static int wait_for(const struct command *command, pid_t child, int report, pid_t witness,
                    const sigset_t *waited)
{
    const struct timespec second = {.tv_sec = 1};
    uint64_t told = 0; /* signals that the group was sent before this witness began */
    int status;
    while (!has_ended(child, report, &status)) {
        siginfo_t info;
        int number = sigtimedwait(waited, &info, &second);
        if (number < 0 && command->is_to_serve_again(command->context))
            command_serve_again(command, child);
        if (number <= 0 || number == SIGCHLD || info.si_code == SI_KERNEL)
            continue;
        if (number == SIGTERM) /* A second one could interrupt the save that the first has begun. */
            witness_await(witness, number);
        if (getpgid(child) == getpgrp() && ((told | witness_signals(witness)) >> (number - 1) & 1) != 0)
            renew_witness(&witness, &told, number);
        else
            kill(child, number);
    }
    witness_end(&witness);
    return exit_code_of(status);
}

int command_run(const struct command *command, bool *ret_has_run)
{
    char directory[PATH_MAX];
    sigset_t waited, before;
    int channel[2], code, served, report = -1;
    pid_t child, witness;
    *ret_has_run = false;
    if (getcwd(directory, sizeof directory) == NULL)
        return cli_fail(CLI_FAILED, "the working directory: %s", strerror(errno));
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, channel) != 0)
        return cli_fail(cli_exit_of_errno(errno), "cannot start %s: %s", command->words[0], strerror(errno));
    const int users = command->places_n > 0 && user_namespace_is_needed() ? user_namespace_share() : -1;
    sigemptyset(&waited);
    sigaddset(&waited, SIGCHLD);
    for (size_t i = 0; i < FORWARDED_N; i++)
        sigaddset(&waited, FORWARDED[i]);
    signal(SIGCHLD, SIG_DFL); /* if it was ignored, nobody would learn how the child ended */
    sigprocmask(SIG_BLOCK, &waited, &before);
    fflush(NULL);
    child = command->kept != 0 ? reaper_fork(command->kept, &report) : fork();
    if (child == 0) {
        close(channel[0]);
        be_child(command, channel[1], users, directory, &before);
    }
    close(channel[1]);
    if (child < 0) {
        sigprocmask(SIG_SETMASK, &before, NULL);
        close(channel[0]);
        return cli_fail(cli_exit_of_errno(errno), "cannot start %s: %s", command->words[0], strerror(errno));
    }
    sigprocmask(SIG_SETMASK, &before, NULL); /* an interrupt ends the waiting for the node */
    served = serve_places(command, channel[0], ret_has_run);
    if (*ret_has_run)
        command->is_starting(command->context, command, child);
    /* The program starts only when signals can be forwarded. An earlier one could kill this process, or
     * reach the program twice. */
    sigprocmask(SIG_BLOCK, &waited, NULL);
    witness = witness_begin();
    if (*ret_has_run && cli_interrupted())
        kill(child, SIGTERM);
    else if (*ret_has_run)
        (void)release_child(channel[0]); /* if the child has failed, its exit code says so */
    /* A child that still waits gives up. close() alone does not tell it while the witness has a copy. */
    shutdown(channel[0], SHUT_RDWR);
    close(channel[0]);
    code = wait_for(command, child, report, witness, &waited);
    if (report >= 0)
        close(report);
    sigprocmask(SIG_SETMASK, &before, NULL);
    return served != 0 ? served : code;
}
