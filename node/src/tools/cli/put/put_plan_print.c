/* What --dry-run says. */
#include "tools/cli/output/dry_run.h"
#include "tools/cli/paths/path.h"
#include "tools/cli/put/put_plan.h"

static void print_items(const struct cli_put_plan *plan, struct cli_dry_run *output, enum cli_put_state state,
                        const char *word)
{
    cli_dry_run_list(output, word);
    for (size_t i = 0; i < plan->source->n; i++) {
        char path[REPLICA_PATH_MAX + 1];
        if (plan->states[i] == state &&
            cli_path_join(plan->target, plan->source->items[i].path, path, sizeof path) == 0)
            cli_dry_run_path(output, path);
    }
}

void cli_put_plan_print(const struct cli_put_plan *plan)
{
    struct cli_dry_run output = {.cli = plan->cli};
    cli_dry_run_list(&output, "removed");
    for (size_t i = 0; i < plan->removed_n; i++)
        if (plan->removed[i] != NULL)
            cli_dry_run_path(&output, plan->removed[i]);
    print_items(plan, &output, CLI_PUT_REPLACED, "replaced");
    print_items(plan, &output, CLI_PUT_NEW, "new");
    cli_dry_run_end(&output, &plan->source->count);
}
