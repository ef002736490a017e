/* remora mkdir */
#include "tools/cli/files/edit.h"
#include "tools/cli/files/make.h"
#include "tools/cli/paths/entry.h"

static int make_directory(struct cli *cli, const char *word)
{
    bool parents = cli_flag(cli, "parents"), exists = false;
    struct remora_entry entry;
    struct cli_path path;
    int code = cli_path(word, &path), error;
    if (code == 0)
        code = cli_entry_exists(cli, path.text, &exists, &entry);
    if (code != 0)
        return code;
    if (exists) {
        bool fine = parents && entry.kind == REMORA_DIRECTORY;
        remora_entry_free(&entry);
        return fine ? 0 : cli_fail(CLI_REFUSED, "%s: File exists", cli_path_shown(path.text));
    }
    code = parents ? cli_make_parents(cli, path.text) : cli_edit_check_parent(cli, path.text);
    if (code != 0)
        return code;
    error = remora_mkdir(cli->remora, &cli->view, path.text, cli_make_mode(0777), parents);
    return error == 0 ? 0 : cli_call_fail(cli, error, path.text);
}

int cli_verb_mkdir(struct cli *cli)
{
    int code = cli_edit_begin(cli);
    for (size_t i = 1; code == 0 && i < cli->args.words_n; i++)
        code = make_directory(cli, cli->args.words[i]);
    return code == 0 ? cli_commit(cli, "made", NULL) : code;
}
