#include "tools/cli/mount/drafts.h"

#include "replica/plural.h"
#include "tools/cli/output/format.h"
#include "tools/cli/view.h"

#include <time.h>

/* Views that others can name, and in which something was written. */
static bool holds_drafts(const struct cli_value *view)
{
    return cli_value_text(view, "label")[0] != '\0' &&
           (cli_value_number(view, "dirty") > 0 || cli_value_bool(view, "pending"));
}

/* Those of a commit that is under way, too: it may wait for the voters for long. */
static uint64_t count_paths(const struct cli_value *view)
{
    return cli_value_number(view, "dirty") + cli_value_number(view, "committing");
}

static void print_json(const struct cli *cli, const struct cli_value *view)
{
    cli_print_json(cli, FIELDS(field_text("volume", cli_value_text(view, "volume")),
                               field_text("label", cli_value_text(view, "label")),
                               field_uint("paths", count_paths(view)),
                               field_uint("bytes", cli_value_number(view, "bytes")),
                               field_uint("written_ms", cli_value_number(view, "written_ms"))));
}

static void print_row(const struct cli_value *view)
{
    const uint64_t paths = count_paths(view), written_ms = cli_value_number(view, "written_ms");
    printf("%-19s  %10s  %8llu %-5s  %s --label %s\n", written_ms > 0 ? CLI_TIME(written_ms) : "",
           CLI_SIZE(cli_value_number(view, "bytes")), (unsigned long long)paths,
           replica_plural(paths, "path", "paths"), cli_value_text(view, "volume"),
           cli_value_label(view, "label"));
}

struct drafts {
    const struct cli *cli;
    size_t shown;
};

static void show(void *context, const struct cli_value *view)
{
    struct drafts *drafts = context;
    if (!holds_drafts(view))
        return;
    cli_print_list(drafts->cli, NULL, "drafts"); /* not before there is an answer */
    drafts->shown++;
    if (drafts->cli->json)
        print_json(drafts->cli, view);
    else
        print_row(view);
}

int cli_drafts_list(struct cli *cli)
{
    const struct cli_view_query query = {.sizes = true};
    struct drafts drafts = {.cli = cli};
    int code = cli_connect(cli), error;
    if (code != 0)
        return code;
    error = cli_view_each(cli, &query, show, &drafts);
    if (error != 0)
        return cli_call_fail(cli, error, NULL);
    cli_print_list(cli, NULL, "drafts");
    cli_print_list_end(NULL);
    if (drafts.shown == 0)
        cli_say(cli, "this node has no uncommitted changes");
    return 0;
}
