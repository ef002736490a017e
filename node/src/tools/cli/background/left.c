#include "tools/cli/background/left.h"

#include "client/client.h"
#include "client/socket_path.h"
#include "fs/mount/life/seal.h"
#include "platform/process/quote.h"
#include "tools/cli/fstab/lines.h"
#include "tools/cli/mount/dead.h"
#include "tools/cli/mount/users.h"

#include <string.h>
#include <unistd.h>

#define RETURN_MS 5000 /* A supervisor needs a fraction of a second, unless it has been killed. */
#define POLL_MS   50

typedef void left_fn(const struct mount_table_entry *mount, enum mount_point_state state);

/* Visits inner mounts first, because the table lists them last. */
static void visit_mounts(left_fn *visit)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    for (size_t i = table.n; i-- > 0;) {
        const struct mount_table_entry *mount = &table.entries[i];

        if (mount_table_is_volume(mount))
            visit(mount, cli_dead_probe(mount));
    }
    mount_table_close(&table);
}

/* After a stop */

static void name_dead(const struct mount_table_entry *mount, enum mount_point_state state)
{
    const char *path = mount->path;
    struct fstab_line line;

    if (state != MOUNT_POINT_DEAD)
        return;

    if (fstab_lines_find(path, &line))
        cli_warn("the mount at %s is disconnected until `remora up`", path);
    else
        cli_warn("the mount at %s is disconnected; mount it again after `remora up`, or remove it with "
                 "`remora umount %s`",
                 path, node_quote_path(path).text);
}

void background_left_name_dead(void)
{
    visit_mounts(name_dead);
}

static void name_waiting(const struct mount_table_entry *mount, enum mount_point_state state)
{
    if (state == MOUNT_POINT_SILENT)
        cli_warn("the mount at %s waits until `remora up`; `remora umount %s` removes it", mount->path,
                 node_quote_path(mount->path).text);
}

void background_left_name_waiting(void)
{
    visit_mounts(name_waiting);
}

/* After the removal */

static bool is_line_of_service(const char *path)
{
    struct fstab_line line;

    return fstab_lines_find(path, &line) && strcmp(line.socket, SOCKET_PATH_SYSTEM) == 0;
}

static void remove_mount(const struct mount_table_entry *mount, enum mount_point_state state)
{
    const char *path = mount->path;

    if (state == MOUNT_POINT_ANSWERS)
        return;

    /* It may belong to a user's node that is only slow. The command `remora` has gone with the service. */
    const bool is_unserved = state == MOUNT_POINT_DEAD || is_line_of_service(path);
    if (!is_unserved || mount_point_detach(path, true) != 0) {
        cli_warn("the mount at %s does not answer; `umount --lazy %s` removes it", path,
                 node_quote_path(path).text);
        return;
    }

    mount_seal_lift_at(path);
    cli_warn("%s was unmounted, because its node has stopped", path);
}

void background_left_remove(void)
{
    struct fstab_line line = {0};

    visit_mounts(remove_mount);

    while (fstab_lines_next(&line))
        cli_warn("remove the line of %s from " FSTAB_FILE ", because it would fail at the next boot",
                 line.path);
}

/* The lines of a running node */

static bool is_of_node(const struct fstab_line *line, const struct cli *cli)
{
    return cli->remora != NULL && strcmp(line->socket, cli->remora->path) == 0;
}

/* A mount that is absent or dead fails calls, whereas one that waits for the node holds them. */
static bool takes_calls(const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const struct mount_table_entry *mount = mount_table_find_volume(&table, path);
    const bool takes = mount != NULL && cli_dead_probe(mount) != MOUNT_POINT_DEAD;

    mount_table_close(&table);
    return takes;
}

void background_left_await_lines(const struct cli *cli)
{
    struct fstab_line line = {0};
    unsigned waited_ms = 0;

    while (fstab_lines_next(&line)) {
        if (!is_of_node(&line, cli) || mount_table_find_device(line.path) == 0)
            continue;

        while (!takes_calls(line.path)) {
            if (waited_ms >= RETURN_MS || cli_interrupted()) {
                cli_warn("the mount at %s is disconnected; `mount %s` replaces it", line.path,
                         node_quote_path(line.path).text);
                break;
            }
            usleep(POLL_MS * 1000);
            waited_ms += POLL_MS;
        }
    }
}

/* The node may also serve a previous mount of that path, which a job or a container has kept. */
static bool is_served(const struct background_summary *summary, const char *path)
{
    const dev_t device = mount_table_find_device(path);

    CLI_EACH (mount, summary->mounts, "mounts")
        if (device != 0 && cli_value_number(mount, "device") == device)
            return true;
    return false;
}

/* The supervisor replaces a dead mount only on the host, and in the namespaces that follow it. */
static void add_stranded(const struct fstab_line *line, struct background_summary *summary)
{
    char user[CLI_USER_SIZE];

    if (cli_users_find_stranded(line->source, mount_table_find_device(line->path), user))
        background_summary_add(&summary->problems,
                               "%s has a disconnected copy of %s; restart its job or container", user,
                               line->path);
}

void background_left_add_lines(const struct cli *cli, struct background_summary *summary)
{
    struct fstab_line line = {0};

    /* The node does not list the mounts of volumes that a user may not read through its API. */
    if (geteuid() != 0)
        return;

    while (fstab_lines_next(&line)) {
        if (!is_of_node(&line, cli))
            continue;
        if (is_served(summary, line.path)) {
            add_stranded(&line, summary);
            continue;
        }

        if (takes_calls(line.path))
            background_summary_add(
                &summary->problems,
                "calls in %s wait until the node serves %s; `remora ls %s` shows the obstacle", line.path,
                line.source, node_quote_path(line.source).text);
        else if (line.is_at_boot && !mount_point_is_idle_automount(line.path))
            background_summary_add(&summary->problems,
                                   "%s is in " FSTAB_FILE ", but is not mounted; run `mount %s`", line.path,
                                   node_quote_path(line.path).text);
    }
}
