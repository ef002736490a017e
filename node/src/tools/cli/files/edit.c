#include "tools/cli/files/edit.h"

#include "tools/cli/paths/entry.h"

#include <string.h>

/* Every word after the volume is a path, before anything else is done. 0 or an exit code. */
static int check_paths(const struct cli *cli)
{
    struct cli_path path;
    for (size_t i = 1; i < cli->args.words_n; i++) {
        int code = cli_path(cli->args.words[i], &path);
        if (code != 0)
            return code;
    }
    return 0;
}

int cli_edit_begin(struct cli *cli)
{
    int code = check_paths(cli);
    return code == 0 ? cli_connect_view(cli, cli->args.words[0], 0) : code;
}

int cli_edit_check_parent(struct cli *cli, const char *path)
{
    const char *slash = strrchr(path, '/');
    char parent[REPLICA_PATH_MAX + 1];
    struct remora_entry entry;
    bool exists, directory;
    int code;
    if (slash == NULL)
        return 0;
    snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
    code = cli_entry_exists(cli, parent, &exists, &entry);
    if (code != 0)
        return code;
    directory = exists && entry.kind == REMORA_DIRECTORY;
    if (exists)
        remora_entry_free(&entry);
    if (directory)
        return 0;
    return cli_fail(CLI_FAILED,
                    exists ? "%s: Not a directory"
                           : "%s: No such file or directory; `remora mkdir -p` creates it",
                    parent);
}
