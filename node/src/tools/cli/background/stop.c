#include "tools/cli/background/stop.h"

#include "fs/mount/mount.h"
#include "platform/process/quote.h"
#include "replica/plural.h"
#include "tools/cli/background/left.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/stranded.h"
#include "tools/cli/killed.h"
#include "tools/cli/mount/users.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#define ABSENT_MS 2000 /* A node has no socket while it reopens its store. */

struct stop {
    struct cli *cli;
    pid_t pid;
    struct cli_value *mounts;
    struct cli_users_mount *users; /* one for each mount */
    struct background_stranded stranded;
};

/* Visits all views, also after one has failed, so that the user learns of all obstacles at once. */
static int visit_views(struct stop *stop, int (*visit)(struct stop *stop, const struct cli_value *view))
{
    struct cli_pages pages = {.method = "view.list", .param = "after", .list = "views", .cursor = "view"};
    int first_code = 0;

    while (cli_call_page(stop->cli, &pages, FIELDS(field_bool("sizes", true))))
        CLI_EACH (view, pages.page, "views") {
            const int code = visit(stop, view);
            if (first_code == 0)
                first_code = code;
        }

    const int code = cli_call_pages_end(stop->cli, &pages);
    return code != 0 ? code : first_code;
}

/* Returns NULL if the view is not mounted. */
static const struct cli_value *find_mount_of(const struct stop *stop, const struct cli_value *view)
{
    const struct replica_id id = cli_value_id(view, "view");

    CLI_EACH (mount, stop->mounts, "mounts") {
        const struct replica_id mounted = cli_value_id(mount, "view");
        if (replica_id_equal(&mounted, &id))
            return mount;
    }
    return NULL;
}

static int find_users(struct stop *stop)
{
    size_t n = 0;

    stop->users = calloc(cli_value_count(stop->mounts, "mounts") + 1, sizeof *stop->users);
    if (stop->users == NULL)
        return cli_no_memory();

    CLI_EACH (mount, stop->mounts, "mounts")
        stop->users[n++] = cli_users_describe(mount);
    cli_users_find_all(stop->users, n, stop->pid);
    return 0;
}

/* Names a process that uses the mount. Returns "" if none was found. */
static const char *name_process(const struct stop *stop, const struct cli_value *mount)
{
    size_t i = 0;

    for (const struct cli_value *other = cli_value_first(stop->mounts, "mounts"); other != mount;
         other = other->next)
        i++;
    return stop->users[i].user;
}

static int check_unused(struct stop *stop, const struct cli_value *view)
{
    const struct cli_value *mount = find_mount_of(stop, view);
    if (mount == NULL)
        return 0;

    /* A program that has mounted its own view, as `remora run` does, removes the mount when it ends. */
    const char *label = cli_value_text(view, "label");
    const bool is_of_program = strncmp(label, NODE_MOUNT_LABEL, strlen(NODE_MOUNT_LABEL)) != 0 ||
                               cli_value_bool(mount, "referenced");

    const char *path = cli_value_text(mount, "path");
    const char *process = name_process(stop, mount);
    if (process[0] == '\0' && !is_of_program)
        return 0;
    return cli_fail(CLI_BUSY, "the mount of %s at %s is in use by %s", cli_value_text(mount, "volume"), path,
                    process[0] != '\0' ? process : "a running program");
}

static unsigned long long count_changes(const struct cli_value *view)
{
    return cli_value_number(view, "dirty") + cli_value_number(view, "committing");
}

static bool commits_by_itself(const struct cli_value *view)
{
    return cli_value_bool(view, "auto") && !cli_value_bool(view, "held");
}

/* An automatic commit keeps leftovers from overwriting newer files. */
static int commit_view(struct stop *stop, const struct cli_value *view)
{
    const int error = cli_call_try(stop->cli, "view.commit",
                                   FIELDS(cli_value_pick(view, "view"), field_bool("automatic", true)), NULL);
    if (error == 0)
        return 0;
    return cli_fail(cli_exit_of(error), "the changes to %s could not be committed: %s",
                    cli_value_text(view, "volume"), remora_error(stop->cli->remora));
}

/* As at the end of a mount, that commit sets abandoned files aside, and undoes the removals that wait for a refused save. */
static int commit_and_tell(struct stop *stop, const struct cli_value *view)
{
    if (count_changes(view) == 0 || !commits_by_itself(view))
        return 0;

    const struct cli_value *mount = find_mount_of(stop, view);
    const char *place = mount != NULL ? cli_value_text(mount, "path") : cli_value_text(view, "volume");
    const struct replica_id id = cli_value_id(view, "view");
    struct remora_view handle = {0};
    memcpy(handle.id, id.bytes, sizeof handle.id);

    struct replica_path_set abandoned = {0}, refused = {0}, waiting = {0};
    cli_killed_list(stop->cli, &handle, CLI_KILLED_ABANDONED, &abandoned);
    cli_killed_list(stop->cli, &handle, CLI_KILLED_REFUSED, &refused);
    cli_killed_list(stop->cli, &handle, CLI_KILLED_WAITING, &waiting);

    const int code = commit_view(stop, view);
    if (code == 0)
        cli_killed_tell_omitted(place, &abandoned, &refused);
    cli_killed_tell_undone(stop->cli, &handle, place,
                           &waiting); /* A commit that fails has undone them too. */

    replica_path_set_close(&abandoned);
    replica_path_set_close(&refused);
    replica_path_set_close(&waiting);
    return code;
}

/* Only the user can decide that the changes of a manual mount or of a failed run are fit to publish. */
static int check_committed(struct stop *stop, const struct cli_value *view)
{
    const unsigned long long n = count_changes(view);
    if (n == 0 || commits_by_itself(view))
        return 0;

    const struct cli_value *mount = find_mount_of(stop, view);
    const char *volume = cli_value_text(view, "volume"), *label = cli_value_text(view, "label");
    const char *changes = replica_plural(n, "change", "changes");

    if (label[0] == '\0')
        return cli_fail(CLI_BUSY, "a running program has %llu uncommitted %s to %s", n, changes, volume);
    if (mount != NULL)
        return cli_fail(CLI_BUSY, "%s has %llu uncommitted %s; run `remora commit %s`", volume, n, changes,
                        node_quote_path(cli_value_text(mount, "path")).text);
    return cli_fail(CLI_BUSY,
                    "%s has %llu uncommitted %s; run `remora commit %s --label %s`, or the same "
                    "with `discard`",
                    volume, n, changes, volume, node_quote_path(label).text);
}

static int check_and_commit(struct stop *stop, const char *socket)
{
    if (background_process_connect(stop->cli, socket, ABSENT_MS) != stop->pid) {
        /* It was stopping already, as after `cluster leave`. */
        if (background_process_await_exit(stop->pid, 0))
            return 0;
        return cli_fail(CLI_UNAVAILABLE, "the node (process %d) does not answer", (int)stop->pid);
    }

    int code = cli_call_method(stop->cli, "mount.list", NULL, &stop->mounts);
    if (code != 0)
        return code;

    code = find_users(stop);
    if (code != 0)
        return code;

    code = visit_views(stop, check_unused);
    if (code != 0)
        return code;

    code = visit_views(stop, commit_and_tell);
    if (code != 0)
        return code;

    stop->stranded = background_stranded_find(stop->cli);
    return visit_views(stop, check_committed);
}

/* SIGINT unmounts, and commits what programs have written in the meantime. */
static int end_process(const struct cli *cli, pid_t pid, bool force)
{
    const uint64_t timeout_ms = cli_number(cli, "timeout", BACKGROUND_STOP_MS);

    if (kill(pid, SIGINT) != 0 && errno != ESRCH)
        return cli_fail(CLI_DENIED, "cannot stop the node (process %d): %s", (int)pid, strerror(errno));
    if (background_process_await_exit(pid, timeout_ms))
        return 0;
    if (!force)
        return cli_fail(CLI_UNAVAILABLE,
                        "the node (process %d) has not stopped yet; `remora down --force` "
                        "ends it",
                        (int)pid);

    cli_warn("the node has not stopped in time, and is killed");
    kill(pid, SIGKILL);
    if (!background_process_await_exit(pid, BACKGROUND_STOP_MS))
        return cli_fail(CLI_UNAVAILABLE, "the node (process %d) cannot be killed; its disk may hang",
                        (int)pid);

    background_left_name_waiting();
    return 0;
}

int background_stop(struct cli *cli, pid_t pid, const char *socket, bool force)
{
    struct stop stop = {.cli = cli, .pid = pid};

    assert(pid > 0);

    int code = force ? 0 : check_and_commit(&stop, socket);
    cli_progress_hide(&cli->progress);
    cli_value_destroy(&stop.mounts);
    free(stop.users);
    cli_disconnect(cli);
    if (code != 0)
        return cli_fail(code, "the node keeps running; `remora down --force` stops it anyway");

    code = end_process(cli, pid, force);
    if (code != 0)
        return code;

    background_stranded_warn(&stop.stranded);
    if (!cli_flag(cli, "uninstall")) /* That removes them. */
        background_left_name_dead();
    return 0;
}
