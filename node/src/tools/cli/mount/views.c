/* remora commit, reload, hold and discard: what is done to a view that some program works in. */
#include "tools/cli/cli.h"
#include "tools/cli/mount/choice.h"
#include "tools/cli/mount/drafts.h"
#include "tools/cli/mount/group.h"
#include "tools/cli/output/json.h"
#include "tools/cli/view.h"

#include <string.h>

int cli_views_commit(struct cli *cli)
{
    int code;
    if (cli_group_is_given(cli))
        return cli_group_commit(cli);
    code = cli_choice_view(cli, cli->args.words[0], NULL);
    return code == 0 ? cli_commit(cli, "committed", NULL) : code;
}

static void print_reload(struct cli *cli, const struct remora_reload *reload)
{
    struct cli_json json;
    if (!cli->json) {
        for (size_t i = 0; i < reload->changed_n; i++)
            printf("%s\n", reload->changed[i]);
        if (reload->more)
            cli_say(cli, "and more");
        else if (reload->changed_n == 0)
            cli_say(cli, "nothing changed");
        return;
    }
    cli_json_init(&json, stdout);
    cli_json_begin(&json, '{');
    cli_json_key(&json, "before");
    cli_json_uint(&json, reload->before);
    cli_json_key(&json, "after");
    cli_json_uint(&json, reload->after);
    cli_json_key(&json, "changed");
    cli_json_begin(&json, '[');
    for (size_t i = 0; i < reload->changed_n; i++)
        cli_json_text(&json, reload->changed[i], strlen(reload->changed[i]));
    cli_json_end(&json, ']');
    cli_json_key(&json, "more");
    cli_json_bool(&json, reload->more);
    cli_json_end(&json, '}');
    cli_json_close(&json);
}

int cli_views_reload(struct cli *cli)
{
    struct remora_reload reload;
    int code = cli_choice_view(cli, cli->args.words[0], NULL), error;
    if (code != 0)
        return code;
    error = cli_view_reload(cli, &reload);
    if (error != 0)
        return cli_call_fail(cli, error, NULL);
    print_reload(cli, &reload);
    remora_reload_free(&reload);
    return 0;
}

/* Of the view that a verb was about; more keys may follow. */
static void begin_view(struct cli_json *json, const char *volume, const char *label)
{
    cli_json_init(json, stdout);
    cli_json_begin(json, '{');
    cli_json_pair_text(json, "volume", volume);
    cli_json_pair_text(json, "label", label);
}

static void tell_hold(const struct cli *cli, const char *label, bool hold)
{
    const char *volume = cli->args.words[0], *given = cli_text(cli, "label");
    struct cli_json json;
    if (hold)
        cli_say(
            cli,
            "background commits are held, and so is following if it is on; `remora hold %s%s%s --release` "
            "resumes them",
            volume, given != NULL ? " --label " : "", given != NULL ? given : "");
    else
        cli_say(cli, "background commits of %s have resumed, and so has following if it is on", volume);
    if (!cli->json)
        return;
    begin_view(&json, volume, label);
    cli_json_pair_bool(&json, "held", hold);
    cli_json_end(&json, '}');
    cli_json_close(&json);
}

int cli_views_hold(struct cli *cli)
{
    bool hold = !cli_flag(cli, "release");
    struct replica_buffer params;
    struct replica_id id;
    struct cli_result result;
    char label[CLI_VIEW_TEXT];
    int code = cli_choice_view(cli, cli->args.words[0], label);
    if (code != 0)
        return code;
    memcpy(id.bytes, cli->view.id, sizeof id.bytes);
    replica_buffer_init(&params);
    replica_pack_map(&params, 2);
    replica_pack_cstr(&params, "view");
    replica_pack_id(&params, &id);
    replica_pack_cstr(&params, "hold");
    replica_pack_bool(&params, hold);
    code = cli_call(cli, "view.hold", &params, NULL, &result);
    cli_result_close(&result);
    if (code == 0)
        tell_hold(cli, label, hold);
    return code;
}

int cli_views_discard(struct cli *cli)
{
    const char *volume = cli->args.words[0];
    char label[CLI_VIEW_TEXT], shown[2 * CLI_VIEW_TEXT];
    struct cli_json json;
    int code, error;
    if (cli->args.words_n == 0)
        return cli_drafts_list(cli);
    code = cli_choice_view(cli, volume, label);
    if (code != 0)
        return code;
    snprintf(shown, sizeof shown, "%s%s%s", volume, label[0] != '\0' ? ", view " : "", label);
    code = cli_confirm(cli, "Discard the uncommitted changes in", shown);
    if (code != 0)
        return code;
    error = remora_view_close(cli->remora, &cli->view);
    if (error != 0)
        return cli_call_fail(cli, error, volume);
    if (cli->json) {
        begin_view(&json, volume, label);
        cli_json_end(&json, '}');
        cli_json_close(&json);
    }
    return 0;
}
