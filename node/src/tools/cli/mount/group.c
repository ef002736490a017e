#include "tools/cli/mount/group.h"

#include "client/client.h"
#include "platform/process/loop.h"
#include "tools/cli/mount/choice.h"
#include "tools/cli/volume/deploy.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DIGITS_MAX   9 /* of a size or rank: more than any group has, and less than overflows */
#define RECONNECT_MS 100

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

int cli_group_state(struct cli *cli, const struct remora_view *view, struct cli_group_state *ret_state)
{
    struct cli_value *state = NULL;
    const int error =
        cli_call_bare(cli->remora, "view.group_state", FIELDS(field_id("view", view->id)), -1, &state);
    *ret_state = (struct cli_group_state){.published = cli_value_number(state, "published"),
                                          .is_fragment = cli_value_bool(state, "fragment")};
    cli_value_destroy(&state);
    return error;
}

/* Returns an error of remora.h. */
static int arrive(struct cli *cli, const struct remora_group *group, const struct field *more,
                  struct remora_commit *ret_commit)
{
    struct waiting waiting = {.cli = cli, .group = group};
    cli_progress_begin(&cli->progress, "group commit", 0, cli->errors_on_terminal && !cli->quiet);
    remora_set_timeout(cli->remora, CLI_TIMEOUT_MS); /* --timeout is the group's. */
    remora_on_progress(cli->remora, show_arrivals, &waiting);
    const int error = client_group_commit(cli->remora, &cli->view, group, more, ret_commit);
    cli_connect_prepare(cli);
    cli_progress_hide(&cli->progress);
    return error;
}

/* Waits for the next node, and sets the group's timeout to the time that is left. 0 or an exit code. */
static int await_restart(struct cli *cli, struct remora_group *group, uint64_t deadline_ms)
{
    cli_warn("the node has stopped; rank %u waits for it to restart", (unsigned)group->rank);
    for (uint64_t now_ms = node_now_ms(); now_ms < deadline_ms && !cli_interrupted();
         now_ms = node_now_ms()) {
        group->timeout_ms = (uint32_t)(deadline_ms - now_ms);
        if (remora_is_lost(cli->remora) && cli_connect_again(cli))
            return 0;
        usleep(RECONNECT_MS * 1000);
    }
    return cli_fail(cli_interrupted() ? CLI_INTERRUPTED : CLI_INDETERMINATE,
                    "the node has not restarted, so it is not known whether group %s was published; `remora "
                    "log` shows the outcome",
                    group->name);
}

/* The rank outlasts restarts of its node. Returns 0 or an exit code. */
static int commit_rank(struct cli *cli, struct remora_group *group, struct remora_commit *ret_commit)
{
    const uint64_t deadline_ms =
        node_now_ms() + (group->timeout_ms > 0 ? group->timeout_ms : CLIENT_GROUP_TIMEOUT_MS);
    struct cli_group_state before;
    const int rv = cli_group_state(cli, &cli->view, &before);
    if (rv != 0)
        return cli_call_fail(cli, rv, NULL);

    for (bool resumes = false;; resumes = true) {
        const int error = arrive(
            cli, group, FIELDS(field_uint("published", before.published), field_bool("resume", resumes)),
            ret_commit);
        if (error == 0)
            return 0;
        if (cli_interrupted() || (error != REPLICA_E_AGAIN && !remora_is_lost(cli->remora)))
            return tell_failure(cli, error);
        const int code = await_restart(cli, group, deadline_ms);
        if (code != 0)
            return code;
    }
}

int cli_group_commit(struct cli *cli)
{
    struct remora_group group;
    struct remora_commit commit;
    int code = read_group(cli, &group);
    if (code == 0)
        code = cli_choice_view(cli, cli->args.words[0], NULL);
    if (code == 0 && cli_interrupted())
        code = cli_fail(CLI_INTERRUPTED, "interrupted before the commit");
    if (code == 0)
        code = commit_rank(cli, &group, &commit);
    if (code != 0)
        return code;
    cli_commit_tell(cli, "group committed", NULL, &commit);
    code = cli_commit_await(cli, &commit);
    remora_commit_free(&commit);
    return code;
}
