#include "tools/cli/mount/group.h"

#include "tools/cli/mount/choice.h"

#include <stdlib.h>
#include <string.h>

#define DIGITS_MAX 9 /* of a size or rank: more than any group has, and less than overflows */

struct waiting {
    struct cli *cli;
    const struct remora_group *group;
};

bool cli_group_is_given(const struct cli *cli)
{
    return cli_flag(cli, "group") || cli_flag(cli, "size") || cli_flag(cli, "rank");
}

/* From the option, or else from the variable that launchers such as torchrun set. 0 or an exit code. */
static int read_option_or_variable(const struct cli *cli, const char *option, const char *variable,
                                   uint32_t *ret_number)
{
    const char *text = cli_flag(cli, option) ? cli_text(cli, option) : getenv(variable);
    if (text == NULL || text[0] == '\0')
        return cli_fail(CLI_REFUSED, "--group needs --%s, or the variable %s", option, variable);
    if (strlen(text) > DIGITS_MAX || strspn(text, "0123456789") != strlen(text))
        return cli_fail(CLI_REFUSED, "%s%s: %s is not the %s of a group commit; give a whole number",
                        cli_flag(cli, option) ? "--" : "", cli_flag(cli, option) ? option : variable, text,
                        option);
    *ret_number = (uint32_t)strtoul(text, NULL, 10);
    return 0;
}

static int read_group(const struct cli *cli, struct remora_group *ret_group)
{
    int code;
    *ret_group = (struct remora_group){.name = cli_text(cli, "group"),
                                       .timeout_ms = (uint32_t)cli_number(cli, "timeout", 0)};
    if (ret_group->name == NULL)
        return cli_fail(CLI_REFUSED, "--size and --rank need --group NAME");
    code = read_option_or_variable(cli, "size", "WORLD_SIZE", &ret_group->size);
    return code != 0 ? code : read_option_or_variable(cli, "rank", "RANK", &ret_group->rank);
}

static int show_arrivals(void *context, uint64_t bytes, uint64_t total)
{
    const struct waiting *waiting = context;
    struct cli *cli = waiting->cli;
    const uint32_t arrived = remora_group_arrived(cli->remora);
    if (arrived < waiting->group->size) {
        cli_progress_count(&cli->progress, arrived, waiting->group->size, "ranks");
    } else if (total > 0) {
        cli->progress.total = total;
        cli_progress_at(&cli->progress, bytes);
    }
    return cli_interrupted();
}

static int tell_failure(struct cli *cli, int error)
{
    if (error != REPLICA_E_INDETERMINATE)
        return cli_call_fail(cli, error, NULL);
    return cli_fail(cli_interrupted() ? CLI_INTERRUPTED : CLI_INDETERMINATE,
                    "%s%s; `remora log` shows the outcome", cli_interrupted() ? "interrupted: " : "",
                    remora_error(cli->remora));
}

int cli_group_commit(struct cli *cli)
{
    struct remora_group group;
    struct remora_commit commit;
    struct waiting waiting = {.cli = cli, .group = &group};
    int code = read_group(cli, &group), error;
    if (code == 0)
        code = cli_choice_view(cli, cli->args.words[0], NULL);
    if (code != 0)
        return code;
    if (cli_interrupted())
        return cli_fail(CLI_INTERRUPTED, "interrupted before the commit");
    cli_progress_begin(&cli->progress, "group commit", 0, cli->errors_on_terminal && !cli->quiet);
    remora_set_timeout(cli->remora, CLI_TIMEOUT_MS); /* --timeout is the group's. */
    remora_on_progress(cli->remora, show_arrivals, &waiting);
    error = remora_group_commit(cli->remora, &cli->view, &group, &commit);
    cli_connect_prepare(cli);
    cli_progress_hide(&cli->progress);
    if (error != 0)
        return tell_failure(cli, error);
    cli_commit_tell(cli, "group committed", NULL, &commit);
    remora_commit_free(&commit);
    return 0;
}
