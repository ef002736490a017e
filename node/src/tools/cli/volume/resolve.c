/* Before a command runs, each s3:// or hf:// URL that stands for a volume or a path becomes remora://VOLUME/PATH. */
#include "tools/cli/volume/origin.h"

#include "tools/cli/url.h"
#include "tools/cli/volume/refresh.h"
#include "tools/cli/volume/settings.h"

#include <stdlib.h>
#include <string.h>

/* The failed volume would block a second attempt with other options. */
int cli_resolve_list(struct cli *cli, const char *volume, bool is_new)
{
    const int code = cli_refresh_ensure(cli, volume);
    const bool may_continue =
        code == CLI_UNAVAILABLE || code == CLI_INDETERMINATE || code == CLI_BUSY || code == CLI_INTERRUPTED;
    if (code != 0 && is_new &&
        (may_continue ||
         cli_call_bare(cli->remora, "volume.delete", FIELDS(field_text("name", volume)), -1, NULL) != 0))
        cli_warn(
            "volume %s was created, but has no listing yet; use `remora refresh` or `remora volume delete`",
            volume);
    return code;
}

static int resolve_url(struct cli *cli, const char *url, bool creates, struct cli_value **answer)
{
    creates = creates && !cli_flag(cli, "local");
    int code = cli_settings_require_feature(cli, "origins", "s3:// and hf:// URLs");
    if (code == 0)
        code = cli_call_method(cli, "volume.resolve",
                               FIELDS(field_text("url", url), field_bool("create", creates)), answer);
    const char *volume = cli_value_text(*answer, "name");
    if (code == 0 && cli_value_count(cli_value_get(*answer, "origin"), "include") > 0)
        cli_say(cli, "volume %s has only the files that match its --include patterns", volume);
    if (code == 0 && creates)
        code = cli_resolve_list(cli, volume, cli_value_bool(*answer, "created"));
    return code;
}

/* A command without paths applies to the whole volume. A longer URL must not select that for a change or a comparison. */
static int replace_word(struct cli *cli, size_t at, const struct cli_value *volume)
{
    const struct cli_verb *verb = cli->args.verb;
    const char *name = cli_value_text(volume, "name"), *path = cli_value_text(volume, "path");
    const bool has_path = cli_url_takes_path(&cli->args, at);
    char *word;
    if (!has_path && path[0] != '\0' && verb->run != cli_verb_volume_info &&
        strcmp(verb->name, "refresh") != 0)
        return cli_fail(CLI_REFUSED, "%s is a part of volume %s, but `remora %s` takes a whole volume",
                        cli->args.words[at], name, verb->name);
    if ((has_path ? asprintf(&word, MOUNT_WORDS_SCHEME "%s%s%s", name, path[0] != '\0' ? "/" : "", path)
                  : asprintf(&word, "%s", name)) < 0)
        return cli_no_memory();
    if (at == 0)
        cli->args.origin = cli->args.words[0];
    cli->args.words[at] = cli->args.resolved[cli->args.resolved_n++] = word;
    return 0;
}

int cli_resolve_args(struct cli *cli)
{
    struct cli_args *args = &cli->args;
    const bool creates = args->verb->run == cli_verb_mount && args->words_n == 2;
    struct cli_value *volume = NULL;
    char message[CLI_MESSAGE_MAX];
    args->resolved = calloc(args->words_n, sizeof *args->resolved);
    int code = args->resolved == NULL ? cli_no_memory() : 0;
    for (size_t i = 0; i < args->words_n && code == 0; i++)
        if (cli_url_is_origin(args, i) && (code = resolve_url(cli, args->words[i], creates, &volume)) == 0)
            code = replace_word(cli, i, volume);
    cli_value_destroy(&volume);
    return code != 0 || cli_args_check(args, message) == 0 ? code : cli_fail(CLI_REFUSED, "%s", message);
}

int cli_resolve_mount(struct cli *cli, struct mount_words *words)
{
    struct cli_value *volume = NULL;
    char sub[sizeof words->sub];
    int code = resolve_url(cli, words->url, true, &volume);
    strcpy(sub, words->sub);
    if (code == 0 && cli_path_join(cli_value_text(volume, "path"), sub, words->sub, sizeof words->sub) != 0)
        code = cli_fail(CLI_REFUSED, "%s: the path in sub= is too long", words->url);
    snprintf(words->name, sizeof words->name, "%s", cli_value_text(volume, "name"));
    strcpy(words->volume, words->name);
    cli_value_destroy(&volume);
    return code;
}
