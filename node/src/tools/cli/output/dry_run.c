#include "tools/cli/output/dry_run.h"

void cli_dry_run_list(struct cli_dry_run *output, const char *name)
{
    const bool is_first = output->list == NULL;
    output->list = name;
    if (!output->cli->json)
        return;
    if (is_first) {
        cli_json_init(&output->json, stdout);
        cli_json_begin(&output->json, '{');
    } else {
        cli_json_end(&output->json, ']');
    }
    cli_json_key(&output->json, name);
    cli_json_begin(&output->json, '[');
}

void cli_dry_run_path(struct cli_dry_run *output, const char *path)
{
    char text[REPLICA_PATH_MAX + 1];
    if (output->cli->json) {
        cli_json_text(&output->json, path, strlen(path));
        return;
    }
    snprintf(text, sizeof text, "%s", path);
    if (output->cli->terminal)
        cli_format_tame(text);
    printf("%s %s\n", output->list, text);
}

void cli_dry_run_end(struct cli_dry_run *output, const struct cli_count *count)
{
    if (!output->cli->json)
        return;
    cli_json_end(&output->json, ']');
    cli_json_count(&output->json, count);
    cli_json_end(&output->json, '}');
    cli_json_close(&output->json);
}
