#include "tools/cli/output/dry_run.h"

void cli_dry_run_list(struct cli_dry_run *output, const char *name)
{
    output->list = name;
    cli_print_list(output->cli, NULL, name);
}

void cli_dry_run_path(struct cli_dry_run *output, const char *path)
{
    char text[REPLICA_PATH_MAX + 1];
    if (output->cli->json) {
        cli_print_string(output->cli, path);
        return;
    }
    snprintf(text, sizeof text, "%s", path);
    if (output->cli->terminal)
        cli_format_tame(text);
    printf("%s %s\n", output->list, text);
}

void cli_dry_run_end(struct cli_dry_run *output, const struct cli_count *count)
{
    output->list = NULL;
    cli_print_list_end(FIELDS(CLI_COUNT_FIELDS(count)));
}
