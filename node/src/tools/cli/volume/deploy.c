#include "tools/cli/volume/deploy.h"

#include "platform/process/loop.h"
#include "replica/plural.h"

#include <string.h>
#include <unistd.h>

#define POLL_MS     50 /* The delay doubles up to the next value, because each poll asks all members. */
#define POLL_MS_MAX 1000
#define STALL_MS                                                                                             \
    5000 /* A stall can date from the previous version, and then ends at the mount's next attempt. */
#define NAME_TEXT 256

struct deploy {
    char volume[NAME_TEXT], tree[NAME_TEXT];
    const char *tag;
    uint64_t switched;
    uint64_t progress_ms; /* when a mount last switched, or was warming */
    uint64_t hope_ms;     /* when a node was last in a state that can end by itself */
};

static size_t count_nodes(const struct cli_value *poll, const char *state)
{
    size_t n = 0;
    CLI_EACH (node, poll, "nodes")
        n += strcmp(cli_value_text(node, "state"), state) == 0;
    return n;
}

static const char *explain(const struct cli_value *node)
{
    static const char *const REASONS[][2] = {
        {"warming", "is still fetching the new files"},
        {"behind", "has not switched yet"},
        {"held", "is held; `remora hold DIR --release` lets it switch"},
        {"stalled", "is stalled: "},
        {"silent", "does not answer"},
        {"older", "runs an older release, which does not report its mounts"}};
    for (size_t i = 0; i < sizeof REASONS / sizeof *REASONS; i++)
        if (strcmp(cli_value_text(node, "state"), REASONS[i][0]) == 0)
            return REASONS[i][1];
    return "is in an unknown state";
}

static int report_failure(const struct deploy *deploy, const struct cli_value *poll, int code)
{
    const unsigned long long pending = cli_value_number(poll, "pending");
    CLI_EACH (node, poll, "nodes") {
        const char *path = cli_value_label(node, "path");
        cli_warn("%s%s%s %s%s", cli_value_label(node, "node"), path[0] != '\0' ? ":" : "", path,
                 explain(node), cli_value_label(node, "problem"));
    }
    if (pending == 0)
        return cli_fail(code, "%s@%s is tagged, but not all nodes have reported their mounts", deploy->volume,
                        deploy->tag);
    return cli_fail(code, "%s@%s is tagged, but %llu of %llu following mounts %s not switched",
                    deploy->volume, deploy->tag, pending, pending + (unsigned long long)deploy->switched,
                    replica_plural(pending, "has", "have"));
}

/* Returns the exit code, or -1 if waiting can still help. */
static int judge(struct cli *cli, struct deploy *deploy, const struct cli_value *poll)
{
    const uint64_t now_ms = node_now_ms();
    const size_t all = cli_value_count(poll, "nodes"), older = count_nodes(poll, "older"),
                 stalled = count_nodes(poll, "stalled");
    if (deploy->tree[0] == '\0')
        snprintf(deploy->tree, sizeof deploy->tree, "%s", cli_value_text(poll, "tree"));
    if (strcmp(deploy->tree, cli_value_text(poll, "tree")) != 0)
        return cli_fail(CLI_BUSY, "%s@%s was moved again while this command was waiting", deploy->volume,
                        deploy->tag);
    if (cli_value_number(poll, "switched") > deploy->switched || count_nodes(poll, "warming") > 0)
        deploy->progress_ms = now_ms;
    if (all > older + stalled)
        deploy->hope_ms = now_ms;
    deploy->switched = cli_value_number(poll, "switched");
    if (all == 0)
        return 0;
    if (all == older)
        return report_failure(deploy, poll, CLI_INDETERMINATE);
    if (cli_interrupted())
        return report_failure(deploy, poll, CLI_INTERRUPTED);
    if (now_ms >= deploy->hope_ms + STALL_MS || now_ms >= deploy->progress_ms + cli->timeout_ms)
        return report_failure(deploy, poll, stalled > 0 ? CLI_FAILED : CLI_UNAVAILABLE);
    return -1;
}

int cli_deploy_wait(struct cli *cli, const char *volume, const char *tag, struct cli_value **ret_poll)
{
    struct deploy deploy = {.tag = tag, .progress_ms = node_now_ms(), .hope_ms = node_now_ms()};
    snprintf(deploy.volume, sizeof deploy.volume, "%.*s", (int)strcspn(volume, "@"), volume);
    cli_progress_begin(&cli->progress, "switching", 0, cli->errors_on_terminal && !cli->quiet);
    for (uint32_t delay_ms = POLL_MS;; delay_ms = 2 * delay_ms < POLL_MS_MAX ? 2 * delay_ms : POLL_MS_MAX) {
        int code =
            cli_call_method(cli, "tag.followers",
                            FIELDS(field_text("name", deploy.volume), field_text("tag", tag)), ret_poll);
        cli_progress_hide(&cli->progress);
        if (code == 0)
            code = judge(cli, &deploy, *ret_poll);
        if (code >= 0)
            return code;
        cli_progress_count(&cli->progress, deploy.switched,
                           deploy.switched + cli_value_number(*ret_poll, "pending"), "mounts");
        usleep(delay_ms * 1000);
    }
}
