/* remora mount and umount, and how other verbs find the view behind a mounted path. */
#include "tools/cli/mount/mount.h"

#include "client/client.h"
#include "client/socket_path.h"
#include "fs/mount/life/hidden.h"
#include "fs/mount/life/point.h"
#include "fs/mount/life/seal.h"
#include "fs/mount/mount.h"
#include "fs/mountd/client.h"
#include "platform/process/mount_table.h"
#include "replica/plural.h"
#include "tools/cli/files/lost.h"
#include "tools/cli/killed.h"
#include "tools/cli/mount/covered.h"
#include "tools/cli/mount/dead.h"
#include "tools/cli/mount/fusermount.h"
#include "tools/cli/mount/options.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/mount/users.h"
#include "tools/cli/patience.h"
#include "tools/cli/view.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

/* Paths */

/* Its last part is not looked at: a mount there may be dead, or never answer. */
static int resolve_parent(const char *written, char ret_path[PATH_MAX])
{
    char parent[PATH_MAX], name[PATH_MAX], directory[PATH_MAX];
    const char *last;
    snprintf(parent, sizeof parent, "%s", written);
    snprintf(name, sizeof name, "%s", written);
    last = basename(name);
    if (realpath(dirname(parent), directory) == NULL)
        return errno;
    if (strlen(directory) + 1 + strlen(last) >= PATH_MAX)
        return ENAMETOOLONG;
    strcpy(ret_path, directory);
    if (strcmp(directory, "/") != 0)
        strcat(ret_path, "/");
    strcat(ret_path, last);
    return 0;
}

/* As the node is to know it. */
static int resolve(const char *written, char ret_path[PATH_MAX])
{
    if (realpath(written, ret_path) != NULL)
        return 0;
    return errno == ENOTCONN || errno == ECONNABORTED || errno == EIO ? resolve_parent(written, ret_path)
                                                                      : errno;
}

/* The attribute cannot be used here: reading it blocks if the node is stalled. gVisor reports every FUSE
 * mount with the type "fuse" and the source "none". */
static bool may_be_volume(const struct mount_table_entry *mount)
{
    if (strcmp(mount->type, "fuse") == 0)
        return strcmp(mount->source, "none") == 0 ||
               strncmp(mount->source, "remora:", strlen("remora:")) == 0;
    return mount_table_is_volume(mount);
}

static bool is_mounted(const char *path)
{
    struct mount_table table;
    bool is_found = false;

    (void)mount_table_read(0, &table);
    MOUNT_TABLE_EACH (mount, &table)
        is_found |= strcmp(mount->path, path) == 0 && may_be_volume(mount);

    mount_table_close(&table);
    return is_found;
}

bool cli_mount_is_path(const char *word)
{
    return strchr(word, '/') != NULL || strcmp(word, ".") == 0 || strcmp(word, "..") == 0;
}

bool cli_mount_warn(const struct cli_value *result)
{
    const char *text = cli_value_label(result, "warning");
    if (text[0] != '\0')
        cli_warn("%s", text);
    return text[0] != '\0';
}

static int try_view(struct cli *cli, const char *volume, unsigned flags)
{
    struct remora_view view;
    int error = remora_view_open(cli->remora, volume, NULL, NULL, REMORA_LOCAL | flags, &view);
    if (error == 0)
        (void)remora_view_close(cli->remora, &view);
    return error;
}

int cli_mount_fail_denied(struct cli *cli, const char *volume, const char *advice)
{
    char text[CLI_MESSAGE_MAX];
    bool would_do;
    snprintf(text, sizeof text, "%s", remora_error(cli->remora));
    /* It may have been denied for another reason, such as the path. */
    would_do = try_view(cli, volume, 0) == REPLICA_E_DENIED && try_view(cli, volume, REMORA_READ_ONLY) == 0;
    return cli_fail(CLI_DENIED, "%s%s%s", text, would_do ? "; " : "", would_do ? advice : "");
}

/* mount */

struct target {
    char volume[PATH_MAX]; /* "VOL[:SUB]", cut at the colon */
    const char *sub;
    char path[PATH_MAX];
    struct node_mount_options options;
    size_t made_n; /* directories that were missing */
};

/* 0 or an exit code. */
static int read_volume(const struct cli *cli, struct target *target)
{
    char *colon;
    snprintf(target->volume, sizeof target->volume, "%s", cli->args.words[0]);
    colon = strchr(target->volume, ':');
    target->sub = colon == NULL ? "" : colon + 1;
    if (colon != NULL)
        *colon = '\0';
    return cli_path_check_target("mount", cli->args.words[0], cli->args.words[1]);
}

/* The flag has been given. 0 or an exit code. */
static int read_flag(const struct cli *cli, const struct mount_option *option,
                     struct node_mount_options *options)
{
    const char *text = cli_text(cli, option->name);

    if (text != NULL && text[0] == '\0')
        text = NULL;
    if (mount_options_parse(options, option, text))
        return 0;

    return cli_fail(CLI_REFUSED, "--%s takes %s%s, not \"%.200s\"", option->name,
                    mount_options_is_switch(option) ? "no value, or " : "", option->expected, text);
}

/* The node checks whether the options suit each other and the volume. 0 or an exit code. */
static int read_options(const struct cli *cli, struct node_mount_options *options)
{
    options->read_only = cli_flag(cli, "ro");
    if (cli_flag(cli, "timeout"))
        options->read_timeout_ms = cli->timeout_ms;

    MOUNT_OPTIONS_EACH (option) {
        if (!(option->traits & MOUNT_OPTION_IS_FLAG) || !cli_flag(cli, option->name))
            continue;

        const int code = read_flag(cli, option, options);
        if (code != 0)
            return code;
    }
    return 0;
}

/* Creates the directory and its missing parents, and counts them in *made_n. Returns 0 or an errno. */
static int make_missing(const char *directory, size_t *made_n)
{
    char prefix[PATH_MAX];
    const size_t size = strlen(directory);

    if (size >= sizeof prefix)
        return ENAMETOOLONG;

    for (size_t n = 1; n <= size; n++) {
        if (directory[n] != '/' && directory[n] != '\0')
            continue;

        snprintf(prefix, sizeof prefix, "%.*s", (int)n, directory);
        if (mkdir(prefix, 0755) == 0)
            ++*made_n;
        else if (errno != EEXIST && errno != ENOTCONN)
            return errno;
    }
    return 0;
}

/* Removes the directory and its parents, made_n in all. */
static void remove_made(const char *directory, size_t made_n)
{
    char copy[PATH_MAX];
    char *path = copy;

    snprintf(copy, sizeof copy, "%s", directory);
    for (size_t i = 0; i < made_n && rmdir(path) == 0; i++)
        path = dirname(path);
}

/* `remora run` takes options after a colon, but here they are a part of the directory's name, which scripts
 * may rely on. */
static void warn_of_option(const char *directory)
{
    for (const char *colon = strchr(directory, ':'); colon != NULL; colon = strchr(colon + 1, ':')) {
        const char *word = colon + 1;
        const size_t n = strcspn(word, ":=");
        bool is_flag = n == strlen("ro") && strncmp(word, "ro", n) == 0;

        MOUNT_OPTIONS_EACH (option)
            if ((option->traits & MOUNT_OPTION_IS_FLAG) && strlen(option->name) == n &&
                strncmp(word, option->name, n) == 0)
                is_flag = true;

        const int word_n = (int)strcspn(word, ":");
        if (is_flag)
            cli_warn(
                "\":%.*s\" is a part of the directory's name, and not an option; `remora mount` takes --%.*s",
                word_n, word, word_n, word);
    }
}

/* 0 or an exit code. */
static int make_directory(const struct cli *cli, struct target *target)
{
    const char *directory = cli->args.words[1];
    int error = make_missing(directory, &target->made_n);
    if (error != 0) {
        const char *advice =
            error == EACCES
                ? "; choose a directory that you own, or use `remora run -v`, which needs no privileges"
                : "";
        return cli_fail(cli_exit_of_errno(error), "%s: %s%s", directory, strerror(error), advice);
    }
    error = resolve(directory, target->path);
    return error == 0 ? 0 : cli_fail(cli_exit_of_errno(error), "%s: %s", directory, strerror(error));
}

/* fd: of a mount that is there already, or -1. An error of remora.h. */
static int create(struct cli *cli, const struct target *target, int fd)
{
    struct cli_options_fields options;
    struct cli_value *result = NULL;
    const uint64_t device = fd >= 0 ? mount_point_find_device(target->path) : 0;
    const struct field *params =
        FIELDS(field_uint("timeout_ms", cli->timeout_ms), field_text("volume", target->volume),
               field_text("path", target->path), field_text("sub", target->sub),
               cli_options_field(&target->options, &options), field_if(fd >= 0, field_uint("fd", 0)),
               field_if(fd >= 0, field_uint("device", device)));
    int error;
    cli_patience_begin(cli);
    error = cli_call_bare(cli->remora, "mount.create", params, fd, &result);
    cli_patience_end(cli);

    /* Other users would get only "Permission denied". Without root, a mount has rarely been open to them. */
    if (error == 0 && cli_value_bool(result, "private") && geteuid() == 0)
        cli_say(cli, "the source is private, so other users cannot enter %s; --all-users admits them",
                target->path);
    if (error == 0 && cli_mount_warn(result) && strcmp(target->sub, "ro") == 0 && !target->options.read_only)
        cli_warn("this mount is writable, and \"ro\" is a directory in the volume; for a read-only mount: "
                 "remora mount --read-only %s %s",
                 target->volume, target->path);
    if (error == 0) {
        const struct replica_id view = cli_value_id(result, "view");
        cli_pending_mention(cli, target->volume, target->sub, view.bytes);
    }
    cli_value_destroy(&result);
    return error;
}

/* Root can mount where the node may not, and hand it the session. An error of remora.h. */
static int create_as_root(struct cli *cli, const struct target *target)
{
    int fd, error;
    mount_point_clear_dead(target->path);
    if (mount_point_attach(target->path, target->volume, target->options.read_only, &fd) != 0)
        return REPLICA_E_DENIED;
    error = create(cli, target, fd);
    close(fd);
    if (error != 0)
        (void)mount_point_detach(target->path, true);
    return error;
}

/* The node knows no such volume: perhaps the two words are in the wrong order. */
static int fail_missing(struct cli *cli)
{
    const char *first = cli->args.words[0], *second = cli->args.words[1];
    char text[CLI_MESSAGE_MAX];
    struct stat status;
    snprintf(text, sizeof text, "%s", remora_error(cli->remora));
    if (stat(first, &status) == 0 && S_ISDIR(status.st_mode) && try_view(cli, second, REMORA_READ_ONLY) == 0)
        return cli_fail(CLI_FAILED, "%s; the volume comes first: `remora mount %s %s`", text, second, first);
    return cli_fail(CLI_FAILED, "%s", text);
}

/* Whether the node runs in another mount namespace, as in a container or with systemd's PrivateTmp. A path
 * may then be missing for the node, or name another directory. */
static bool node_sees_other_paths(struct cli *cli)
{
    struct cli_value *info = NULL;
    struct stat own;
    uint64_t other;
    (void)cli_call_try(cli, "node.info", NULL, &info);
    other = cli_value_number(info, "mount_namespace");
    cli_value_destroy(&info);
    return other != 0 && stat("/proc/self/ns/mnt", &own) == 0 && own.st_ino != other;
}

static bool is_visible(const struct cli *cli, const char *path)
{
    char text[CLI_MESSAGE_MAX];
    struct replica_id view;
    return is_mounted(path) || cli_mount_probe(path, cli->timeout_ms, &view, text, sizeof text) == 0;
}

/* device: 0 for any mount at the path. ret_report, unless NULL, gets the unreported conflicts. Returns 0 or an exit code. */
static int remove_mount(struct cli *cli, const char *path, dev_t device, struct cli_value **ret_report)
{
    return cli_call_method(cli, "mount.remove",
                           FIELDS(field_text("path", path),
                                  field_if(device != 0, field_uint("device", device)),
                                  field_bool("report", ret_report != NULL)),
                           ret_report);
}

/* Whether the node's last error says that it cannot find the mount point. */
static bool is_path_error(struct cli *cli, const struct target *target, int error)
{
    return (error == REPLICA_E_NOTFOUND || error == REPLICA_E_NOTDIR) &&
           strncmp(remora_error(cli->remora), target->path, strlen(target->path)) == 0;
}

/* Whether the node lacks the permission to mount, or its helper is down. */
static bool needs_root(struct cli *cli, int error)
{
    return error == REPLICA_E_DENIED ||
           (error == REPLICA_E_UNAVAILABLE && strstr(remora_error(cli->remora), MOUNTD_ABSENT) != NULL);
}

/* The node goes first, because it restores its own mounts after a restart, and they may propagate to other
 * containers. If the caller cannot see the result, root mounts in the caller's namespace instead. Returns an
 * error of remora.h. */
static int create_across_namespaces(struct cli *cli, const struct target *target)
{
    int error = create(cli, target, -1);
    bool is_hidden = error == 0 && !is_visible(cli, target->path);
    bool is_unreachable = needs_root(cli, error) || is_path_error(cli, target, error);
    if (geteuid() == 0 && (is_unreachable || (is_hidden && remove_mount(cli, target->path, 0, NULL) == 0))) {
        error = create_as_root(cli, target);
        if (error == REPLICA_E_DENIED) /* Root in a container may lack the capability. */
            error = create(cli, target, -1);
    }
    if (error == 0 && !is_visible(cli, target->path))
        cli_warn("%s is mounted only in the node's mount namespace, so files that you write there do not "
                 "reach the volume; mount as root, or use `remora run -v`",
                 target->path);
    return error;
}

static int fail_unreachable(struct cli *cli)
{
    return cli_fail(
        CLI_FAILED,
        "the node runs in another mount namespace (a container, or systemd's PrivateTmp), where it "
        "reports \"%s\"; mount as root, or use `remora run -v`",
        remora_error(cli->remora));
}

/* Whether a user of the machine's node mounts on a directory of their own, where that node may not. */
static bool is_for_user_to_mount(const struct cli *cli, const struct target *target)
{
    struct stat status;

    if (!socket_path_is_shared(cli->remora->path))
        return false;

    /* The node cannot unmount such a mount, so each of its stops leaves a dead one. */
    mount_point_clear_dead(target->path);
    return !is_mounted(target->path) && stat(target->path, &status) == 0 && status.st_uid == geteuid();
}

/* Returns an error of remora.h. It closes fd. */
static int create_as_user(struct cli *cli, struct target *target, int fd)
{
    /* The files would otherwise belong to the node's user, and the caller could not write. */
    if (target->options.uid == NODE_MOUNT_OWNER_ANY)
        target->options.uid = geteuid();
    if (target->options.gid == NODE_MOUNT_OWNER_ANY)
        target->options.gid = getegid();

    const int error = create(cli, target, fd);
    close(fd);
    if (error != 0)
        (void)mount_point_detach(target->path, true);
    return error;
}

/* Mounts with fusermount3, and then with the node. Returns 0 or an exit code, and an error of remora.h in *ret_error. */
static int cover_as_user(struct cli *cli, struct target *target, int *ret_error)
{
    int fd;

    /* fusermount3 refuses a directory that its user cannot write to. */
    const int beneath = mount_hidden_open(target->path);
    const bool was_sealed = mount_seal_read(beneath) == MOUNT_SEAL_SEALED;
    const bool is_empty = cli_covered_is_empty(target->path);
    mount_seal_lift(beneath);

    const int code = cli_fusermount_attach(target->path, target->volume, target->options.read_only, &fd);
    *ret_error = code == 0 ? create_as_user(cli, target, fd) : 0;
    const bool is_mounted_now = code == 0 && *ret_error == 0;

    /* No node can make this mount again after a stop or a reboot, and programs must not write to the plain directory
     * then. A directory that had entries before its first mount has another use. */
    if (was_sealed || (is_mounted_now && is_empty))
        mount_seal_apply(beneath, true);
    if (beneath >= 0)
        close(beneath);

    if (is_mounted_now)
        cli_say(
            cli,
            "the machine's node cannot restore this mount, so repeat this command after a stop or a reboot");
    return code;
}

static int mount_target(struct cli *cli, struct target *target)
{
    int error;
    if (cli_text(cli, "fuse-fd") != NULL) {
        error = create(cli, target, (int)cli_number(cli, "fuse-fd", 0));
    } else if (is_for_user_to_mount(cli, target)) {
        if (target->options.all_users)
            return cli_fail(CLI_DENIED, "only root can mount for all users; repeat this command with sudo");
        const int code = cover_as_user(cli, target, &error);
        if (code != 0)
            return code;
    } else if (node_sees_other_paths(cli)) {
        error = create_across_namespaces(cli, target);
        if (error == REPLICA_E_DENIED && socket_path_is_shared(cli->remora->path))
            return cli_fail(CLI_DENIED,
                            "%s: %s; choose a directory that you own, and on which nothing is mounted",
                            target->path, remora_error(cli->remora));
        if (is_path_error(cli, target, error))
            return fail_unreachable(cli);
    } else {
        error = create(cli, target, -1);
        if (needs_root(cli, error) && geteuid() == 0)
            error = create_as_root(cli, target);
    }
    if (error == REPLICA_E_DENIED && mount_options_publishes(&target->options))
        return cli_mount_fail_denied(cli, target->volume, "for read-only access, add --read-only");
    if (error == REPLICA_E_NOTFOUND)
        return fail_missing(cli);
    return error == 0 ? 0 : cli_call_fail(cli, error, NULL);
}

int cli_verb_mount(struct cli *cli)
{
    struct target target = {.options = MOUNT_OPTIONS_DEFAULT};
    int code = read_volume(cli, &target);
    if (code == 0)
        code = read_options(cli, &target.options);
    if (code == 0)
        code = cli_connect(cli);
    if (code == 0)
        code = make_directory(cli, &target);

    /* With --fuse-fd, the directory is already covered, and nobody answers there yet. */
    const bool hides_files = code == 0 && !cli_flag(cli, "fuse-fd") && cli_covered_has_files(target.path);
    if (code == 0)
        code = mount_target(cli, &target);
    if (code != 0) {
        remove_made(cli->args.words[1], target.made_n);
        return code;
    }

    if (hides_files)
        cli_warn("the mount hides the files in %s; " MOUNT_HIDDEN_ADVICE, target.path);
    warn_of_option(cli->args.words[1]);
    cli_say(cli, "%s is mounted at %s", cli->args.origin != NULL ? cli->args.origin : cli->args.words[0],
            target.path);
    cli_print_json(cli, FIELDS(field_text("volume", target.volume), field_text("sub", target.sub),
                               field_text("path", target.path)));
    return 0;
}

/* umount */

static int refuse_unmounting(const char *path)
{
    return cli_fail(CLI_DENIED, "%s: could not be unmounted; try as the user who mounted it, or as root",
                    path);
}

/* It goes from its path, and ends when the node goes on. */
static int unmount_silent(const char *path)
{
    if (mount_point_detach(path, true) != 0)
        return refuse_unmounting(path);
    cli_warn("%s: its node does not answer. The volume was unmounted anyway; its changes are kept, and "
             "programs that have files open there wait until the node resumes or exits",
             path);
    return 0;
}

/* This needs --force, because a silent mount may belong to a node that is merely slow or restarting. */
static int abort_silent(const char *path)
{
    const int rv = mount_point_abort(path);
    if (rv == REPLICA_E_BUSY) {
        cli_warn("%s: programs that have files open there now get errors", path);
        return refuse_unmounting(path);
    }
    if (rv != 0)
        return cli_fail(CLI_DENIED, "%s: could not be unmounted by force; try as root", path);

    cli_warn("%s: its node does not answer. The volume was unmounted by force; its changes are kept, and "
             "programs that have files open there get errors",
             path);
    return 0;
}

#define PROBE_MS 1000 /* Without a quorum, a shared mount does not answer a probe. The node is asked then. */

/* Returns whether the node has a mount at the path. */
static bool note_listed_view(struct cli *cli, const char *path)
{
    struct cli_value *list = NULL;
    bool is_listed = false;
    (void)cli_call_try(cli, "mount.list", NULL, &list);
    CLI_EACH (mount, list, "mounts")
        if (strcmp(cli_value_label(mount, "path"), path) == 0) {
            const struct replica_id view = cli_value_id(mount, "view");
            memcpy(cli->view.id, view.bytes, sizeof cli->view.id);
            is_listed = true;
        }
    cli_value_destroy(&list);
    return is_listed;
}

/* The view behind the path, so that it can be said whose majority the last commit waits for. Without it
 * unmounting goes on all the same. */
static void note_view(struct cli *cli, const char *path)
{
    char text[CLI_MESSAGE_MAX];
    struct replica_id view;
    const int code = cli_mount_probe(path, PROBE_MS, &view, text, sizeof text);
    if (code == 0)
        memcpy(cli->view.id, view.bytes, sizeof cli->view.id);
    else if (code == CLI_UNAVAILABLE)
        (void)note_listed_view(cli, path);
}

#define NO_NODE_MS 2000 /* for a mount to answer if no node listens on the socket; it may be another node's */

static bool has_node(const struct cli *cli)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const char *given = cli_text(cli, "socket") != NULL ? cli_text(cli, "socket") : getenv("REMORA_SOCKET");
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    bool is_absent;
    if (given != NULL && given[0] != '\0')
        snprintf(address.sun_path, sizeof address.sun_path, "%s", given);
    else
        socket_path_find(address.sun_path, sizeof address.sun_path);
    is_absent = connect(fd, (struct sockaddr *)&address, sizeof address) != 0 &&
                (errno == ENOENT || errno == ECONNREFUSED);
    close(fd);
    return !is_absent;
}

/* Whether the directory waits for a mount that no node has made again yet. A node in another namespace may have
 * a mount there that this process does not see. */
static bool is_only_sealed(struct cli *cli, const char *path)
{
    if (mount_seal_read_at(path) != MOUNT_SEAL_SEALED)
        return false;
    if (!has_node(cli))
        return true;
    return cli_connect(cli) == 0 && !note_listed_view(cli, path);
}

/* A job or a container may have kept an earlier mount of the line, so the caller's own mount comes first. Returns NULL
 * if the node has no mount of /etc/fstab at the path. */
static const struct cli_value *find_supervised(const struct cli_value *list, const char *path)
{
    const dev_t device = mount_table_find_device(path);
    const struct cli_value *found = NULL;

    CLI_EACH (mount, list, "mounts")
        if (cli_value_bool(mount, "supervised") && strcmp(cli_value_text(mount, "path"), path) == 0 &&
            (found == NULL || cli_value_number(mount, "device") == device))
            found = mount;
    return found;
}

/* The node ends the session of such a mount at once, whereas the programs of its own mounts keep their open files.
 * *ret_device is 0 for those. */
static int check_supervised(struct cli *cli, const char *path, dev_t *ret_device)
{
    struct cli_value *list = NULL;
    char user[CLI_USER_SIZE];
    int code = 0;

    (void)cli_call_try(cli, "mount.list", NULL, &list);
    const struct cli_value *mount = find_supervised(list, path);
    *ret_device = mount != NULL ? (dev_t)cli_value_number(mount, "device") : 0;
    if (mount != NULL && !cli_flag(cli, "force") && cli_users_find(mount, 0, user))
        code = cli_fail(CLI_BUSY, "%s is in use by %s; --force unmounts it anyway", path, user);

    cli_value_destroy(&list);
    return code;
}

/* The view may be gone afterwards, so the files that its last commit will leave out are listed first. */
static int remove_mount_and_tell(struct cli *cli, const char *path, dev_t device)
{
    struct replica_path_set abandoned = {0}, refused = {0}, waiting = {0};
    struct cli_value *report = NULL;
    struct cli_view_state state;

    const bool is_known = cli_view_find(cli, &cli->view, &state) == 0;
    cli_killed_list(cli, &cli->view, CLI_KILLED_ABANDONED, &abandoned);
    cli_killed_list(cli, &cli->view, CLI_KILLED_REFUSED, &refused);
    cli_killed_list(cli, &cli->view, CLI_KILLED_WAITING, &waiting);
    const int code = remove_mount(cli, path, device, &report);
    if (code == 0)
        cli_killed_tell_omitted(path, &abandoned, &refused);
    cli_killed_tell_undone(cli, &cli->view, path, &waiting); /* A commit that fails has undone them too. */
    cli_lost_tell_answer(cli, is_known ? state.volume : NULL, report);
    cli_lost_tell_copies(report);

    cli_value_destroy(&report);
    replica_path_set_close(&abandoned);
    replica_path_set_close(&refused);
    replica_path_set_close(&waiting);
    return code;
}

/* The node may stall at any moment, so only child processes make calls into the mount. */
static int unmount(struct cli *cli, char path[PATH_MAX], bool *ret_is_by_node)
{
    const char *written = cli->args.words[0];
    enum mount_point_state state;
    dev_t device = 0;
    int code, error = 0;
    if (resolve_parent(written, path) != 0 || !is_mounted(path))
        error = resolve(written, path);
    if (error != 0) /* it may be the volume's name */
        return cli_fail(cli_exit_of_errno(error), "%s: %s%s", written, strerror(error),
                        error == ENOENT && !cli_mount_is_path(written)
                            ? "; name the directory that the volume is mounted at"
                            : "");
    if (is_only_sealed(cli, path))
        return 0;
    state = is_mounted(path) ? mount_point_settle(path, has_node(cli) ? cli->timeout_ms : NO_NODE_MS)
                             : MOUNT_POINT_ANSWERS;
    if (state == MOUNT_POINT_SILENT && cli_flag(cli, "force"))
        return abort_silent(path);
    if (state == MOUNT_POINT_SILENT)
        return unmount_silent(path);

    /* To root, the dead mount of another user seems to answer. */
    if (state == MOUNT_POINT_ANSWERS && geteuid() == 0 && cli_dead_remove(path))
        return 0;
    if (state != MOUNT_POINT_ANSWERS) /* No node knows of it any more. */
        return state == MOUNT_POINT_DEAD ? refuse_unmounting(path) : 0;
    code = cli_connect(cli);
    if (code == 0)
        code = check_supervised(cli, path, &device);
    if (code != 0)
        return code;
    note_view(cli, path);
    code = remove_mount_and_tell(cli, path, device);
    *ret_is_by_node = !is_mounted(path);
    if (*ret_is_by_node)
        return code;
    state = mount_point_settle(path, cli->timeout_ms); /* Root may have mounted it in the node's place. */
    return code == 0 && state == MOUNT_POINT_DEAD ? refuse_unmounting(path) : code;
}

/* After `--commit manual`, or if the cluster has lost the volume, the only copy of the changes is on this
 * node. */
static void tell_uncommitted(struct cli *cli, const char *path, bool failed)
{
    struct cli_view_state state;
    if (cli->remora == NULL || cli_view_find(cli, &cli->view, &state) != 0 || state.changes == 0)
        return;
    if (state.is_rescued)
        cli_warn("the cluster has lost the volume, so the changes cannot be committed. `remora get %s / DIR "
                 "--label \"%s\"` copies the files, and `remora discard %s --label \"%s\"` drops them",
                 state.volume, state.label, state.volume, state.label);
    else if (!failed)
        cli_warn("%llu %s changed but not committed. The changes are kept on this node, and reappear with "
                 "the next mount of %s at %s; `remora commit %s --label %s` publishes them",
                 (unsigned long long)state.changes, replica_plural(state.changes, "path was", "paths were"),
                 state.volume, path, state.volume, state.label);
}

int cli_verb_umount(struct cli *cli)
{
    char path[PATH_MAX];
    bool is_by_node = false;
    int code = unmount(cli, path, &is_by_node);
    if (code == 0 && !is_by_node) /* A node lifts the seal of what it unmounts. */
        mount_seal_release_at(path);
    if (code == 0 || code == CLI_FAILED)
        tell_uncommitted(cli, path, code != 0);
    if (code == 0)
        cli_print_json(cli, FIELDS(field_text("path", path)));
    return code;
}
