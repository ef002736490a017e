#include "tools/cli/paths/entry.h"

#include <stdio.h>

int cli_entry_stat(struct cli *cli, const char *path, struct remora_entry *ret_entry)
{
    int error;
    if (cli_interrupted()) /* while what was asked before was written */
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    error = remora_stat(cli->remora, &cli->view, path, ret_entry);
    return error == 0 ? 0 : cli_call_fail(cli, error, cli_path_shown(path));
}

typedef int (*look_up_fn)(struct cli *cli, const char *path, struct remora_entry *ret_entry);

static int look_up_written(struct cli *cli, const struct cli_path *path, look_up_fn look_up,
                           struct remora_entry *ret_entry)
{
    struct remora_entry entry;
    int code = look_up(cli, path->text, &entry);
    if (code == 0 && path->slash && entry.kind != REMORA_DIRECTORY) {
        code = cli_fail(CLI_FAILED, "%s/: Not a directory%s%s", path->text,
                        entry.target != NULL ? "; it is a symbolic link to " : "",
                        entry.target != NULL ? entry.target : "");
        remora_entry_free(&entry);
    }
    if (code == 0)
        *ret_entry = entry;
    return code;
}

int cli_entry_stat_written(struct cli *cli, const struct cli_path *path, struct remora_entry *ret_entry)
{
    return look_up_written(cli, path, cli_entry_stat, ret_entry);
}

int cli_entry_resolve(struct cli *cli, const char *path, struct remora_entry *ret_entry)
{
    int error = remora_resolve(cli->remora, &cli->view, path, ret_entry);
    if (error != 0)
        return cli_call_fail(cli, error, cli_path_shown(path));
    return 0;
}

/* As lstat(2): follows the links in the parent of path. */
static int stat_in_parent(struct cli *cli, const char *path, struct remora_entry *ret_entry)
{
    const char *name = cli_path_last(path);
    char text[REPLICA_PATH_MAX + 1];
    struct remora_entry parent;
    int code;
    if (name == path || cli->view.at[0] != '\0')
        return cli_entry_stat(cli, path, ret_entry);
    snprintf(text, sizeof text, "%.*s", (int)(name - path), path);
    code = remora_resolve(cli->remora, &cli->view, text, &parent);
    if (code != 0)
        return cli_call_fail(cli, code, path);
    code = cli_path_join(parent.path, name, text, sizeof text) == 0
               ? cli_entry_stat(cli, text, ret_entry)
               : cli_fail(CLI_REFUSED, "%s: a symbolic link leads to a path that is too long", path);
    remora_entry_free(&parent);
    return code;
}

int cli_entry_find_source(struct cli *cli, const struct cli_path *path, bool follow,
                          struct remora_entry *ret_entry)
{
    return look_up_written(cli, path, follow || path->slash ? cli_entry_resolve : stat_in_parent, ret_entry);
}

int cli_entry_exists(struct cli *cli, const char *path, bool *ret_exists, struct remora_entry *ret_entry)
{
    int error = remora_stat(cli->remora, &cli->view, path, ret_entry);
    *ret_exists = error == 0;
    if (error == 0 || error == REPLICA_E_NOTFOUND || error == REPLICA_E_NOTDIR)
        return 0;
    return cli_call_fail(cli, error, cli_path_shown(path));
}
