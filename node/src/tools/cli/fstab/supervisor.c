#include "tools/cli/fstab/supervisor.h"

#include "client/socket_path.h"
#include "fs/mount/life/point.h"
#include "fs/mountd/kernel.h"
#include "platform/process/mount_table.h"
#include "platform/process/syscalls.h"
#include "tools/cli/fstab/programs.h"
#include "tools/cli/mount/mount.h"
#include "tools/cli/mount/options.h"
#include "tools/cli/volume/origin.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <syslog.h>

#define ATTEMPT_MS 5000  /* for the node to reach the voters; a boot without them is delayed by this */
#define VERDICT_MS 30000 /* for a first attempt that makes progress; systemd gives a mount 90 s */
#define CHECK_MS   250   /* between checks of the node's socket */
#define RETRY_MS   2000  /* after a node has refused the mount */

#define MOUNT_ID_UNIQUE 0x4000u /* STATX_MNT_ID_UNIQUE of Linux 6.8 */

struct supervisor {
    const struct fstab_request *request;
    const char *path, *socket;
    struct cli cli;

    int fuse; /* while WAITING; -1 while SERVED */
    dev_t device;
    uint64_t mount_id;
    struct stat node; /* the socket of the node that was asked last */
};

/* The mount */

/* A later mount at the path can get the same device. On older kernels, it can also get the same id. */
static uint64_t find_mount_id(const char *path)
{
    struct statx status = {0};

    (void)statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, MOUNT_ID_UNIQUE, &status);
    return status.stx_mnt_id;
}

/* Returns false with errno set. */
static bool attach_mount(struct supervisor *supervisor)
{
    const struct fstab_request *request = supervisor->request;

    assert(supervisor->fuse < 0);

    /* `mount -a` recognizes a line that is mounted by its source. */
    supervisor->fuse =
        mountd_kernel_mount_source(supervisor->path, request->source, request->flags, request->labels, 0);
    if (supervisor->fuse < 0)
        return false;

    supervisor->device = mount_table_find_device(supervisor->path);
    supervisor->mount_id = find_mount_id(supervisor->path);
    return true;
}

static bool is_attached(const struct supervisor *supervisor)
{
    return mount_table_find_device(supervisor->path) == supervisor->device;
}

/* Returns false if the mount at the path is no longer the supervisor's. */
static bool detach_mount(const struct supervisor *supervisor)
{
    return is_attached(supervisor) && find_mount_id(supervisor->path) == supervisor->mount_id &&
           mount_point_detach(supervisor->path, true) == 0;
}

/* Talking to the node */

/* Each node binds a new socket. A lasting connection would tell as much, but it would count as a program, and so
 * delay the node's stop when the machine shuts down. */
static bool has_new_node(const struct supervisor *supervisor)
{
    const struct stat *known = &supervisor->node;
    struct stat socket;

    if (stat(supervisor->socket, &socket) != 0)
        return false;
    return socket.st_ino != known->st_ino || socket.st_ctim.tv_sec != known->st_ctim.tv_sec ||
           socket.st_ctim.tv_nsec != known->st_ctim.tv_nsec;
}

static bool connect_node(struct supervisor *supervisor)
{
    struct stat socket;

    /* In this order, a node that starts in between is noticed as a new one. */
    if (stat(supervisor->socket, &socket) != 0 || !cli_connect_again(&supervisor->cli))
        return false;

    supervisor->node = socket;
    remora_set_timeout(supervisor->cli.remora, ATTEMPT_MS);
    return true;
}

/* Returns an error of remora.h. */
static int create_mount(struct supervisor *supervisor, const struct mount_words *words)
{
    struct cli_options_fields options;
    struct cli_value *result = NULL;
    const struct field *params =
        FIELDS(field_uint("timeout_ms", ATTEMPT_MS), field_text("volume", words->volume),
               field_text("path", supervisor->path), field_text("sub", words->sub),
               cli_options_field(&words->options, &options), field_uint("fd", 0),
               field_uint("device", supervisor->device));

    const int error =
        cli_call_bare(supervisor->cli.remora, "mount.create", params, supervisor->fuse, &result);
    if (error == 0)
        (void)cli_mount_warn(result);
    cli_value_destroy(&result);
    return error;
}

/* A job or a container may have kept the directory's previous mount, which then has made no last commit. The new
 * mount must show the files that were written before the unmount. After a failure, the node commits them later. */
static void commit_previous_mounts(struct supervisor *supervisor)
{
    struct remora *remora = supervisor->cli.remora;
    struct cli_value *list = NULL;

    (void)cli_call_bare(remora, "mount.list", NULL, -1, &list);
    CLI_EACH (mount, list, "mounts") {
        const bool is_previous = cli_value_bool(mount, "supervised") &&
                                 strcmp(cli_value_text(mount, "path"), supervisor->path) == 0;
        const bool is_automatic =
            strcmp(cli_value_text(mount, "commit"), "auto") == 0 && !cli_value_bool(mount, "held");

        if (is_previous && is_automatic &&
            cli_value_number(mount, "dirty") + cli_value_number(mount, "committing") > 0)
            (void)cli_call_bare(remora, "view.commit",
                                FIELDS(cli_value_pick(mount, "view"), field_bool("automatic", true),
                                       field_uint("timeout_ms", ATTEMPT_MS)),
                                -1, NULL);
    }
    cli_value_destroy(&list);
}

/* Offers the descriptor to the connected node. */
static enum fstab_outcome offer_mount(struct supervisor *supervisor)
{
    struct mount_words words = supervisor->request->words;
    struct cli *cli = &supervisor->cli;

    const int code = words.url[0] != '\0' ? cli_resolve_mount(cli, &words) : 0;
    if (code != 0)
        return code == CLI_UNAVAILABLE ? FSTAB_WAITING : FSTAB_FAILED;

    commit_previous_mounts(supervisor);

    /* The node learns of an unmount a moment after umount(8) has returned. */
    int error = create_mount(supervisor, &words);
    for (unsigned waited_ms = 0; error == REPLICA_E_EXISTS && waited_ms <= ATTEMPT_MS;
         waited_ms += CHECK_MS) {
        usleep(CHECK_MS * 1000);
        error = create_mount(supervisor, &words);
    }
    if (error == 0)
        return FSTAB_MOUNTED;

    if (cli_fail(cli_exit_of(error), "%s", remora_error(cli->remora)) == CLI_UNAVAILABLE)
        return FSTAB_WAITING;
    return error == REPLICA_E_NOTFOUND || error == REPLICA_E_DELETED ? FSTAB_NO_VOLUME : FSTAB_FAILED;
}

/* Returns an error of remora.h. */
static int ask_whether_served(struct supervisor *supervisor, bool *ret_is_served)
{
    struct cli_value *list = NULL;

    const int error = cli_call_bare(supervisor->cli.remora, "mount.list", NULL, -1, &list);
    *ret_is_served = false;
    CLI_EACH (mount, list, "mounts")
        if (cli_value_number(mount, "device") == supervisor->device)
            *ret_is_served = true;

    cli_value_destroy(&list);
    return error;
}

/* The transitions */

static void become_served(struct supervisor *supervisor)
{
    struct statfs status;

    assert(supervisor->fuse >= 0);

    close(supervisor->fuse);
    supervisor->fuse = -1;

    /* The answer to INIT lowers the read-ahead, and statfs(2) waits for that answer. If it fails, an earlier
     * node has ended after it had begun the session, or `umount -f` has aborted it. */
    if (statfs(supervisor->path, &status) == 0)
        (void)mountd_kernel_tune(supervisor->device);
    else
        supervisor->node = (struct stat){0};
}

static enum fstab_outcome try_serving(struct supervisor *supervisor)
{
    if (!connect_node(supervisor)) {
        cli_fail(CLI_UNAVAILABLE, "no node answers at %s", supervisor->socket);
        return FSTAB_WAITING;
    }

    const enum fstab_outcome outcome = offer_mount(supervisor);
    cli_disconnect(&supervisor->cli);
    if (outcome == FSTAB_MOUNTED)
        become_served(supervisor);
    return outcome;
}

/* A new node has either resumed the mount, or the mount is dead. Returns false if the supervisor has no mount
 * any more. */
static bool meet_new_node(struct supervisor *supervisor)
{
    bool is_served;

    if (!connect_node(supervisor))
        return true;
    const int error = ask_whether_served(supervisor, &is_served);
    cli_disconnect(&supervisor->cli);

    if (error != 0)
        supervisor->node = (struct stat){0};
    if (error != 0 || is_served)
        return true;

    syslog(LOG_NOTICE, "%s: the node has not resumed the mount, so it is mounted again", supervisor->path);
    supervisor->node = (struct stat){0};
    if (!detach_mount(supervisor))
        return false;
    if (attach_mount(supervisor))
        return true;

    syslog(LOG_ERR, "%s: cannot mount it again, so programs now see the plain directory: %m",
           supervisor->path);
    return false;
}

/* Returns false once the mount has gone. table: /proc/self/mountinfo, which signals each change (proc(5)). */
static bool pause_while_attached(const struct supervisor *supervisor, int table)
{
    struct pollfd change = {.fd = table, .events = POLLPRI};

    return poll(&change, 1, CHECK_MS) == 0 || is_attached(supervisor);
}

static void supervise(struct supervisor *supervisor)
{
    const int table = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
    unsigned waited_ms = 0;

    if (!is_attached(supervisor))
        return;

    while (pause_while_attached(supervisor, table) && !cli_interrupted()) {
        if (supervisor->fuse < 0 && has_new_node(supervisor) && !meet_new_node(supervisor))
            return;

        waited_ms += CHECK_MS;
        if (supervisor->fuse < 0 || (waited_ms < RETRY_MS && !has_new_node(supervisor)))
            continue;

        waited_ms = 0;
        if (try_serving(supervisor) == FSTAB_MOUNTED)
            syslog(LOG_INFO, "%s: the node serves %s", supervisor->path, supervisor->request->source);
    }
}

/* The process */

/* Whoever reads the output of mount(8) waits until all copies of it are closed. */
static void leave_caller(void)
{
    const int nowhere = open("/dev/null", O_RDWR);

    for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; stream++)
        (void)dup2(nowhere, stream);
    close(nowhere);
}

/* verdict: a pipe, which takes the outcome of the first attempt. */
static _Noreturn void run_supervisor(struct supervisor *supervisor, int verdict)
{
    (void)setsid();
    (void)!chdir("/");
    signal(SIGPIPE, SIG_IGN);
    openlog(FSTAB_HELPER_NAME, LOG_PID, LOG_DAEMON);

    const uint8_t outcome = (uint8_t)try_serving(supervisor);
    leave_caller();

    /* If the caller has stopped waiting, it has reported a mount, which must therefore stay. */
    const bool is_heard = write(verdict, &outcome, sizeof outcome) == sizeof outcome;
    close(verdict);
    if (outcome == FSTAB_MOUNTED || outcome == FSTAB_WAITING || !is_heard)
        supervise(supervisor);
    _exit(0);
}

/* A first attempt that is still under way counts as FSTAB_WAITING. */
static enum fstab_outcome await_verdict(int verdict)
{
    struct pollfd answer = {.fd = verdict, .events = POLLIN};
    uint8_t outcome;

    if (poll(&answer, 1, VERDICT_MS) != 1)
        return FSTAB_WAITING;
    if (read(verdict, &outcome, sizeof outcome) == sizeof outcome)
        return (enum fstab_outcome)outcome;

    cli_fail(CLI_FAILED, "the process that supervises the mount has ended");
    return FSTAB_FAILED;
}

static enum fstab_outcome fork_supervisor(struct supervisor *supervisor)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0) {
        cli_fail(CLI_FAILED, "cannot create a pipe: %s", strerror(errno));
        return FSTAB_FAILED;
    }

    const pid_t child = fork();
    if (child == 0) {
        close(ends[0]);
        run_supervisor(supervisor, ends[1]);
    }
    if (child < 0)
        cli_fail(CLI_FAILED, "cannot start a process: %s", strerror(errno));

    close(ends[1]);
    close(supervisor->fuse);
    const enum fstab_outcome outcome = child > 0 ? await_verdict(ends[0]) : FSTAB_FAILED;
    close(ends[0]);
    return outcome;
}

enum fstab_outcome fstab_supervisor_start(const struct fstab_request *request)
{
    struct supervisor supervisor = {.request = request,
                                    .path = request->words.directory,
                                    .socket = request->socket != NULL ? request->socket : SOCKET_PATH_SYSTEM,
                                    .cli = {.quiet = true, .timeout_ms = ATTEMPT_MS},
                                    .fuse = -1};

    /* A line must mean the same node at a boot as in root's shell. */
    setenv("REMORA_SOCKET", supervisor.socket, 1);
    syscalls_close_from(STDERR_FILENO + 1);

    if (!attach_mount(&supervisor)) {
        cli_fail(CLI_FAILED, "cannot mount at %s through /dev/fuse: %s", supervisor.path, strerror(errno));
        return FSTAB_FAILED;
    }

    const enum fstab_outcome outcome = fork_supervisor(&supervisor);
    if (outcome != FSTAB_MOUNTED && outcome != FSTAB_WAITING)
        (void)detach_mount(&supervisor);
    return outcome;
}
