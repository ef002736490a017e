/* remora rm */
#include "tools/cli/files/edit.h"
#include "tools/cli/paths/entry.h"

#include <string.h>

static int remove_path(struct cli *cli, const char *word)
{
    bool recursive = cli_flag(cli, "recursive"), directory;
    struct remora_entry entry;
    struct cli_path path;
    int code = cli_path(word, &path), error;
    if (code == 0 && path.size == 0)
        return cli_fail(CLI_REFUSED,
                        "the root of a volume cannot be removed; `remora volume delete` removes the volume");
    if (code == 0)
        code = cli_entry_stat_written(cli, &path, &entry);
    if (code != 0)
        return code;
    directory = entry.kind == REMORA_DIRECTORY;
    remora_entry_free(&entry);
    if (directory && !recursive)
        return cli_fail(CLI_FAILED, "%s: Is a directory; -r removes it recursively", path.text);
    error = remora_remove(cli->remora, &cli->view, path.text, recursive);
    return error == 0 ? 0 : cli_call_fail(cli, error, path.text);
}

/* Whether a word before this one names a directory above it, which has taken it along: `ls -r` lists both. */
static bool is_removed(const struct cli *cli, size_t word)
{
    struct cli_path path, above;
    if (!cli_flag(cli, "recursive") || cli_path(cli->args.words[word], &path) != 0)
        return false;
    for (size_t i = 1; i < word; i++)
        if (cli_path(cli->args.words[i], &above) == 0 && above.size > 0 && path.size > above.size &&
            path.text[above.size] == '/' && memcmp(path.text, above.text, above.size) == 0)
            return true;
    return false;
}

int cli_verb_rm(struct cli *cli)
{
    int code;
    if (cli->args.words_n < 2)
        return cli_fail(CLI_REFUSED,
                        "usage: remora rm VOL PATH...; `remora volume delete %s` deletes the volume itself",
                        cli->args.words[0]);
    code = cli_edit_begin(cli);
    for (size_t i = 1; code == 0 && i < cli->args.words_n; i++)
        if (!is_removed(cli, i))
            code = remove_path(cli, cli->args.words[i]);
    return code == 0 ? cli_commit(cli, "removed", NULL) : code;
}
