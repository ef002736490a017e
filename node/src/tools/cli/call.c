#include "tools/cli/call.h"

#include "client/client.h"
#include "tools/cli/cli.h"
#include "tools/cli/patience.h"
#include "tools/cli/reopening.h"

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
    if (cli->reopening.is_quiet && cli_reopening_has_begun(cli))
        return CLI_NO_SPACE;
    if (error == REPLICA_E_CONFLICT)
        cli_print_json(cli, FIELDS(field_text("conflict", text)));
    if (error == REPLICA_E_INVALID && unknown != NULL)
        return cli_fail(cli_exit_of(error),
                        "the running node is older than this program and does not support %.*s; restart the "
                        "node with the installed version",
                        (int)(unknown - text), text);
    if (error == REPLICA_E_CANCELLED || (cli_reopening_has_begun(cli) && cli_interrupted()))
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

int cli_call_bare(struct remora *remora, const char *method, const struct field *params, int fd,
                  struct cli_value **answer)
{
    struct client_result result;
    int error = client_result_of_call_with(remora, method, params, fd, &result, NULL);
    if (answer != NULL) {
        cli_value_destroy(answer);
        if (error == 0 && (*answer = cli_value_new(result.bytes, result.n)) == NULL)
            error = client_fail(remora, REPLICA_E_NOMEM, "out of memory");
    }
    client_result_close(&result);
    return error;
}

static bool has_timeout(const struct field *field)
{
    for (; field != NULL && !field->is_end; field++)
        if (field->key == NULL ? has_timeout(field->data) : strcmp(field->key, "timeout_ms") == 0)
            return true;
    return false;
}

int cli_call_try(struct cli *cli, const char *method, const struct field *params, struct cli_value **answer)
{
    int error;
    if (answer != NULL)
        cli_value_destroy(answer);
    if (cli_interrupted())
        return REPLICA_E_CANCELLED;
    cli_patience_begin(cli);
    error = cli_call_bare(cli->remora, method,
                          FIELDS(field_group(params),
                                 field_if(!has_timeout(params), field_uint("timeout_ms", cli->timeout_ms))),
                          -1, answer);
    cli_patience_end(cli);
    return error;
}

int cli_call_method(struct cli *cli, const char *method, const struct field *params,
                    struct cli_value **answer)
{
    const int code = cli_connect(cli);
    const int error = code == 0 ? cli_call_try(cli, method, params, answer) : 0;
    return error == 0 ? code : cli_call_fail(cli, error, NULL);
}

int cli_call_print(struct cli *cli, const char *method, const struct field *params,
                   void (*print)(const struct cli *cli, const struct cli_value *answer))
{
    struct cli_value *answer = NULL;
    const int code = cli_call_method(cli, method, params, &answer);
    cli_progress_hide(&cli->progress);
    cli_print_answer(cli, answer);
    if (code == 0 && !cli->json && print != NULL)
        print(cli, answer);
    cli_value_destroy(&answer);
    return code;
}

/* Pages */

/* Returns NULL if no page follows. */
static const struct cli_value *find_cursor(const struct cli_pages *pages)
{
    const struct cli_value *cursor = NULL;
    if (pages->list == NULL) {
        cursor = cli_value_get(pages->page, pages->cursor);
        return cursor != NULL && cursor->size > 0 ? cursor : NULL;
    }
    CLI_EACH (item, pages->page, pages->list)
        cursor = cli_value_get(item, pages->cursor);
    return cli_value_bool(pages->page, "more") ? cursor : NULL;
}

bool cli_call_page(struct cli *cli, struct cli_pages *pages, const struct field *params)
{
    const struct cli_value *cursor = find_cursor(pages);
    struct cli_value *previous = pages->page;
    if (pages->n > 0 && cursor == NULL)
        return false;
    pages->page = NULL;
    pages->error = cli_call_try(
        cli, pages->method, FIELDS(field_group(params), cli_value_field(pages->param, cursor)), &pages->page);
    pages->n++;
    cli_value_destroy(&previous);
    return pages->error == 0;
}

int cli_call_pages_end(struct cli *cli, struct cli_pages *pages)
{
    cli_value_destroy(&pages->page);
    return pages->error == 0 ? 0 : cli_call_fail(cli, pages->error, NULL);
}
