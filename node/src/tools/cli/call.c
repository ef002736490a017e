/* Any method of the node, and what is said when one fails. */
#include "tools/cli/cli.h"
#include "tools/cli/patience.h"

#include <string.h>

/* "VOL VOL:PATH" is read as it is written: a directory may be called "VOL:". */
static const char *find_second_volume(const struct cli *cli)
{
    const char *volume = cli->args.words_n > 0 ? cli->args.words[0] : "";
    size_t n = strlen(volume);
    for (size_t i = 1; n > 0 && i < cli->args.words_n; i++)
        if (strncmp(cli->args.words[i], volume, n) == 0 && strncmp(cli->args.words[i] + n, ":/", 2) == 0)
            return cli->args.words[i] + n + 1;
    return NULL;
}

bool cli_call_blames_link(const struct cli *cli)
{
    return strstr(remora_error(cli->remora), " symbolic link ") != NULL;
}

/* "No such file or directory" is what people and scripts look for; the node's own words usually name the
 * thing already. */
int cli_call_fail(struct cli *cli, int error, const char *about)
{
    const char *text = remora_error(cli->remora);
    const char *unknown = strstr(text, ": no such method");
    const char *meant = error == REPLICA_E_NOTFOUND ? find_second_volume(cli) : NULL;
    cli_progress_hide(&cli->progress);
    if (error == REPLICA_E_INVALID && unknown != NULL)
        return cli_fail(cli_exit_of(error),
                        "the running node is older than this program and does not support %.*s; restart the "
                        "node with the installed version",
                        (int)(unknown - text), text);
    if (error == REPLICA_E_CANCELLED)
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    if (meant != NULL)
        return cli_fail(CLI_FAILED, "%s%s; the volume was already given: write %s",
                        about != NULL ? about : text, about != NULL ? ": No such file or directory" : "",
                        meant);
    if (error == REPLICA_E_NOTFOUND && about != NULL && cli->view.at[0] == '\0' && !cli_call_blames_link(cli))
        return cli_fail(CLI_FAILED, "%s: No such file or directory", about);
    if (about != NULL && strstr(text, about) == NULL)
        return cli_fail(cli_exit_of(error), "%s: %s", about, text);
    return cli_fail(cli_exit_of(error), "%s", text);
}

int cli_call(struct cli *cli, const char *method, struct replica_buffer *params, const char *about,
             struct cli_result *ret_result)
{
    int error;
    *ret_result = (struct cli_result){0};
    if (params->failed) {
        replica_buffer_close(params);
        return cli_no_memory();
    }
    if (cli_interrupted()) {
        replica_buffer_close(params);
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    }
    cli_patience_begin(cli);
    error = remora_call(cli->remora, method, params->data, params->size, NULL, 0, &ret_result->data,
                        &ret_result->size, NULL, NULL);
    cli_patience_end(cli);
    replica_buffer_close(params);
    return error == 0 ? 0 : cli_call_fail(cli, error, about);
}
