#include "tools/cli/import/plan.h"

#include "tools/cli/output/dry_run.h"

static void list_files(struct cli_dry_run *output, const struct import_listing *listing,
                       enum import_state state)
{
    char path[REPLICA_PATH_MAX + 1];
    for (const struct import_item *item = listing->items; item < listing->items + listing->n; item++) {
        if (item->state == state && item->kind != IMPORT_DIRECTORY) {
            import_listing_locate(listing, item, path);
            cli_dry_run_path(output, path);
        }
    }
}

void import_plan_print(const struct cli *cli, const struct import_listing *listing,
                       const struct import_plan *plan, const char *source)
{
    struct cli_dry_run output = {.cli = cli};
    char downloads[CLI_COUNT_TEXT];
    cli_dry_run_list(&output, "removed");
    for (size_t i = 0; i < plan->removals_n; i++)
        cli_dry_run_path(&output, plan->removals[i].path);
    cli_dry_run_list(&output, "replaced");
    list_files(&output, listing, IMPORT_REPLACED);
    cli_dry_run_list(&output, "new");
    list_files(&output, listing, IMPORT_NEW);
    cli_dry_run_end(&output, &plan->downloads);
    fflush(stdout);
    cli_format_count(&plan->downloads, downloads);
    cli_say(cli, "would download from %s: %s", source, downloads);
}
