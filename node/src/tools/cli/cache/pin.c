/* remora pin, unpin. */
#include "replica/plural.h"
#include "tools/cli/cache/pool.h"
#include "tools/cli/cache/warm.h"
#include "tools/cli/output/format.h"

static void print_pin(const struct cli *cli, const struct cli_value *pin)
{
    uint64_t files = cli_value_number(pin, "files"), bytes = cli_value_number(pin, "bytes"),
             present = cli_value_number(pin, "present");
    const char *at = cli_value_label(pin, "at");
    const char *problem = cli_value_text(pin, "problem");
    const char *volume = cli_value_text(pin, "volume");
    const char *path = (cli->terminal ? cli_value_label : cli_value_text)(pin, "path");
    printf("%10s  %10s local  %8llu %-5s  %s%s%s:/%s\n", CLI_SIZE(bytes),
           present < bytes ? CLI_SIZE(present) : "all", (unsigned long long)files,
           replica_plural(files, "file", "files"), volume, at[0] != '\0' ? "@" : "", at, path);
    if (problem[0] == '\0')
        return;
    fflush(stdout);
    cli_say(cli, "the pinned files of %s do not fit: %s", volume, problem);
}

static void print_pool_pin(const struct cli *cli, const struct cli_value *pin)
{
    const struct cli_value *here = cli_value_get(pin, "here");
    const char *at = cli_value_label(pin, "at");
    const char *path = (cli->terminal ? cli_value_label : cli_value_text)(pin, "path");

    printf("pool %s  %s%s%s:/%s", cli_value_label(pin, "pool"), cli_value_text(pin, "volume"),
           at[0] != '\0' ? "@" : "", at, path);
    if (cli_value_has(here, "state"))
        printf("  (this node: %s, %s of %s)", cli_value_label(here, "state"),
               CLI_SIZE(cli_value_number(here, "present")), CLI_SIZE(cli_value_number(here, "bytes")));
    putchar('\n');

    if (cli_value_text(here, "problem")[0] != '\0') {
        fflush(stdout);
        cli_say(cli, "%s", cli_value_label(here, "problem"));
    }
}

static void print_pins(const struct cli *cli, const struct cli_value *answer)
{
    cli_print_items(cli, answer, "pins", print_pin);
    cli_print_items(cli, answer, "pool_pins", print_pool_pin);
    cli_print_warn_more(answer, "pins");
    if (cli_value_count(answer, "pins") + cli_value_count(answer, "pool_pins") == 0)
        cli_say(cli, "nothing is pinned on this node");
}

int cli_verb_pin(struct cli *cli)
{
    if (cli_flag(cli, "min-nodes") && !cli_flag(cli, "pool"))
        return cli_fail(CLI_REFUSED, "--min-nodes needs --pool");
    if (cli_flag(cli, "pool") && cli->args.words_n == 0)
        return cli_fail(CLI_REFUSED,
                        "--pool needs a volume to pin; `remora pin` alone lists the pins of all pools");
    if (cli_flag(cli, "pool"))
        return cli_pool_pin(cli);

    if (cli->args.words_n > 0)
        return cli_warm_run(cli, "volume.pin");
    if (cli_flag(cli, "wait"))
        return cli_fail(CLI_REFUSED, "--wait needs a volume to pin: `remora pin VOL [PATH...] --wait`");
    return cli_call_print(cli, "volume.pins", NULL, print_pins);
}

static void tell_unpinned(const struct cli *cli, const struct cli_value *answer)
{
    const unsigned long long count = cli_value_number(answer, "count");
    cli_say(cli, "%llu %s removed; the data stays cached until its space is needed, or until `remora evict`",
            count, replica_plural(count, "pin", "pins"));
}

int cli_verb_unpin(struct cli *cli)
{
    if (cli_flag(cli, "pool"))
        return cli_warm_call(cli, "pool.unpin", FIELDS(field_text("pool", cli_text(cli, "pool"))),
                             tell_unpinned);
    return cli_warm_call(cli, "volume.unpin", NULL, tell_unpinned);
}
