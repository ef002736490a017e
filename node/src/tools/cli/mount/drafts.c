#include "tools/cli/mount/drafts.h"

#include "replica/plural.h"
#include "tools/cli/output/format.h"
#include "tools/cli/output/json.h"
#include "tools/cli/patience.h"
#include "tools/cli/view.h"

#include <time.h>

#define TEXT 256

/* Views that others can name, and in which something was written. */
static bool holds_drafts(const struct replica_pack_reader *view)
{
    char label[TEXT];
    cli_result_text(view, "label", label, sizeof label);
    return label[0] != '\0' && (cli_result_number(view, "dirty") > 0 || cli_result_bool(view, "pending"));
}

/* Those of a commit that is under way, too: it may wait for the voters for long. */
static uint64_t count_paths(const struct replica_pack_reader *view)
{
    return cli_result_number(view, "dirty") + cli_result_number(view, "committing");
}

static void print_json(struct cli_json *json, const struct replica_pack_reader *view)
{
    char volume[TEXT], label[TEXT];
    cli_result_text(view, "volume", volume, sizeof volume);
    cli_result_text(view, "label", label, sizeof label);
    cli_json_begin(json, '{');
    cli_json_pair_text(json, "volume", volume);
    cli_json_pair_text(json, "label", label);
    cli_json_pair_uint(json, "paths", count_paths(view));
    cli_json_pair_uint(json, "bytes", cli_result_number(view, "bytes"));
    cli_json_pair_uint(json, "written_ms", cli_result_number(view, "written_ms"));
    cli_json_end(json, '}');
}

static void print_row(const struct replica_pack_reader *view)
{
    const uint64_t paths = count_paths(view), written_ms = cli_result_number(view, "written_ms");
    char volume[TEXT], label[TEXT], size[CLI_SIZE_TEXT], written[CLI_TIME_TEXT] = "";
    cli_result_text(view, "volume", volume, sizeof volume);
    cli_result_text(view, "label", label, sizeof label);
    cli_format_tame(label);
    cli_format_size(cli_result_number(view, "bytes"), size);
    if (written_ms > 0)
        cli_format_time((int64_t)(written_ms / 1000), written);
    printf("%-19s  %10s  %8llu %-5s  %s --label %s\n", written, size, (unsigned long long)paths,
           replica_plural(paths, "path", "paths"), volume, label);
}

struct drafts {
    const struct cli *cli;
    struct cli_json json;
    size_t shown;
};

static void begin_json(struct drafts *drafts)
{
    cli_json_init(&drafts->json, stdout);
    cli_json_begin(&drafts->json, '{');
    cli_json_key(&drafts->json, "drafts");
    cli_json_begin(&drafts->json, '[');
}

static void show(void *context, const struct replica_pack_reader *view)
{
    struct drafts *drafts = context;
    if (!holds_drafts(view))
        return;
    if (drafts->cli->json && drafts->shown == 0) /* not before there is an answer */
        begin_json(drafts);
    drafts->shown++;
    if (drafts->cli->json)
        print_json(&drafts->json, view);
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
    cli_patience_begin(cli);
    error = cli_view_each(cli->remora, &query, show, &drafts);
    cli_patience_end(cli);
    if (error != 0)
        return cli_call_fail(cli, error, NULL);
    if (cli->json) {
        if (drafts.shown == 0)
            begin_json(&drafts);
        cli_json_end(&drafts.json, ']');
        cli_json_end(&drafts.json, '}');
        cli_json_close(&drafts.json);
    } else if (drafts.shown == 0) {
        cli_say(cli, "this node has no uncommitted changes");
    }
    return 0;
}
