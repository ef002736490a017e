#include "tools/cli/cache/warm.h"

#include "replica/plural.h"

int cli_warm_ask(struct cli *cli, const char *method, const struct field *options, struct cli_value **answer)
{
    const size_t n = cli->args.words_n - 1;
    struct replica_buffer paths = {0};
    struct cli_path path;
    int code = cli_connect(cli);
    for (size_t i = 0; code == 0 && i < n && (code = cli_path(cli->args.words[1 + i], &path)) == 0; i++)
        replica_pack_str(&paths, path.text, path.size);
    if (code == 0)
        code = cli_call_method(cli, method,
                               FIELDS(CLI_VOLUME(cli, cli->args.words[0]), field_group(options),
                                      field_if(n > 0, field_items("paths", &paths, n))),
                               answer);
    cli_progress_hide(&cli->progress);
    replica_buffer_close(&paths);
    return code;
}

int cli_warm_call(struct cli *cli, const char *method, const struct field *options,
                  void (*tell)(const struct cli *cli, const struct cli_value *answer))
{
    struct cli_value *answer = NULL;
    const int code = cli_warm_ask(cli, method, options, &answer);

    if (code == 0)
        tell(cli, answer);
    cli_print_answer(cli, answer);
    cli_value_destroy(&answer);
    return code;
}

static void warn_of_links(const struct cli_value *result)
{
    const uint64_t links = cli_value_number(result, "broken_links");
    const char *reason = cli_value_label(result, "warning");
    if (links == 1)
        cli_warn("1 link was skipped: %s", reason);
    else if (links > 1)
        cli_warn("%llu links were skipped; the first: %s", (unsigned long long)links, reason);
}

static void tell_warm(const struct cli *cli, const struct cli_value *answer)
{
    const bool pins = cli->args.verb->run == cli_verb_pin;
    const uint64_t files = cli_value_number(answer, "files"),
                   missing_bytes = cli_value_number(answer, "missing");
    const char *all = CLI_SIZE(cli_value_number(answer, "bytes")), *missing = CLI_SIZE(missing_bytes);
    const char *fetched = CLI_SIZE(cli_value_number(answer, "fetched"));
    warn_of_links(answer);
    if (missing_bytes == 0)
        cli_say(cli, "%llu %s, %s: already local%s", (unsigned long long)files,
                replica_plural(files, "file", "files"), all, pins ? ", and pinned" : "");
    else if (cli_flag(cli, "wait"))
        cli_say(cli, "%llu %s, %s: all local%s; %s fetched", (unsigned long long)files,
                replica_plural(files, "file", "files"), all, pins ? ", and pinned" : "", fetched);
    else
        cli_say(cli,
                "%llu %s, %s%s: the node is fetching the missing %s in the background; --wait waits for it",
                (unsigned long long)files, replica_plural(files, "file", "files"), all,
                pins ? ", pinned" : "", missing);
}

int cli_warm_run(struct cli *cli, const char *method)
{
    const bool waits = cli_flag(cli, "wait");
    cli_progress_begin(&cli->progress, cli->args.verb->name, 0, waits && cli->terminal && !cli->quiet);

    /* With a timeout of 0 the node chooses one, which is longer while the origin has to be waited for. */
    const struct field timeout = field_uint("timeout_ms", cli_flag(cli, "timeout") ? cli->timeout_ms : 0);
    return cli_warm_call(cli, method, FIELDS(field_bool("wait", waits), timeout), tell_warm);
}

int cli_verb_warm(struct cli *cli)
{
    return cli_warm_run(cli, "volume.warm");
}
