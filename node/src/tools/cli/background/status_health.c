#include "tools/cli/background/status_health.h"

#include <string.h>

/* After an upgrade, a node of release 0.7 runs until its restart. It judges itself only in node.doctor. */
static int gather_findings(struct cli *cli, struct background_summary *summary)
{
    struct cli_value *answer = NULL;

    if (cli_call_try(cli, "node.doctor", NULL, &answer) != 0)
        background_summary_add(&summary->warnings, "the node's problems are unknown: %s",
                               remora_error(cli->remora));

    CLI_EACH (finding, answer, "findings")
        if (strcmp(cli_value_text(finding, "state"), "wrong") == 0)
            background_summary_add(&summary->problems, "%s; %s", cli_value_label(finding, "text"),
                                   cli_value_label(finding, "advice"));
    cli_value_destroy(&answer);
    return 0;
}

int background_status_health_gather(struct cli *cli, struct background_summary *summary)
{
    /* This command examines the mount points itself, because it can also read those that are covered (beneath.h). */
    const int error =
        cli_call_try(cli, "node.health", FIELDS(field_bool("skip_mount_points", true)), &summary->health);
    if (error == REPLICA_E_INVALID)
        return gather_findings(cli, summary);
    if (error != 0)
        return cli_call_fail(cli, error, NULL);

    CLI_EACH (problem, summary->health, "problems") {
        const bool is_error = strcmp(cli_value_text(problem, "severity"), "error") == 0;

        background_summary_add(is_error ? &summary->problems : &summary->warnings, "%s; %s",
                               cli_value_label(problem, "text"), cli_value_label(problem, "remedy"));
    }
    return 0;
}
