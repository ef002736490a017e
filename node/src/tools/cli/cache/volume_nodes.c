/* remora volume nodes */
#include "replica/plural.h"
#include "tools/cli/cache/warm.h"
#include "tools/cli/output/fleet.h"

#include <string.h>

#define ROWS_MAX   20 /* A larger fleet gets only the summary, unless --all is given. */
#define GROUPS_MAX 8  /* lines about the fleet's pins, and about its mounts */
#define ID_DIGITS  12 /* of a commit. Commands accept only the whole id of a release. */
#define LABEL_TEXT 512

/* Writes what a pin keeps, or what a mount shows. */
typedef void describe_fn(const struct cli_value *answer, const struct cli_value *item,
                         char ret_text[LABEL_TEXT]);

static void describe_pin(const struct cli_value *answer, const struct cli_value *pin,
                         char ret_text[LABEL_TEXT])
{
    const char *at = cli_value_label(pin, "at");

    (void)answer;
    snprintf(ret_text, LABEL_TEXT, "%s%s%s:/%s", cli_value_label(pin, "volume"), at[0] != '\0' ? "@" : "", at,
             cli_value_label(pin, "path"));
}

static void describe_mount(const struct cli_value *answer, const struct cli_value *mount,
                           char ret_text[LABEL_TEXT])
{
    const char *at = cli_value_label(mount, "at");
    const char *verdict = "";
    char id[LABEL_TEXT / 4] = "";

    if (cli_value_has(mount, "release"))
        snprintf(id, sizeof id, ", release %s", cli_value_label(mount, "release"));
    else if (cli_value_has(mount, "commit"))
        snprintf(id, sizeof id, ", commit %.*s", ID_DIGITS, cli_value_label(mount, "commit"));

    /* Tags that were made separately have different ids even with the same files, so a mount of another name gets no verdict. */
    if (cli_value_bool(mount, "current"))
        verdict = " (this version)";
    else if (strcmp(at, cli_value_label(answer, "at")) == 0)
        verdict = " (another version)";

    snprintf(ret_text, LABEL_TEXT, "%s%s%s%s%s", cli_value_label(mount, "volume"), at[0] != '\0' ? "@" : "",
             at, id, verdict);
}

/* The summary */

static void print_version(const struct cli_value *answer)
{
    const unsigned long long files = cli_value_number(answer, "files");
    const char *at = cli_value_label(answer, "at");
    const char *heading = "version";

    cli_fleet_begin_line(&heading);
    printf("%s%s%s", cli_value_label(answer, "volume"), at[0] != '\0' ? "@" : "", at);
    if (cli_value_has(answer, "release"))
        printf(", release %s", cli_value_label(answer, "release"));
    printf(": %llu %s, %s to cache\n", files, replica_plural(files, "file", "files"),
           CLI_SIZE(cli_value_number(answer, "bytes")));
}

/* The key of "cached" under which a node that has answered is counted. */
static const char *classify_share(const struct cli_value *answer, const struct cli_value *node)
{
    const uint64_t cached_bytes = cli_value_number(node, "cached_bytes");

    if (cached_bytes == cli_value_number(answer, "bytes"))
        return "all";
    return cached_bytes > 0 ? "part" : "none";
}

static void print_shares(const struct cli_value *answer)
{
    static const char *const SHARES[] = {"all", "part", "none"};
    const char *heading = "cached";

    for (size_t i = 0; i < sizeof SHARES / sizeof *SHARES; i++) {
        struct cli_fleet_names names = {0};

        CLI_EACH (node, answer, "nodes")
            if (cli_value_has(node, "cached_bytes") && strcmp(classify_share(answer, node), SHARES[i]) == 0)
                cli_fleet_names_add(&names, cli_value_label(node, "name"));
        names.n = cli_value_number(cli_value_get(answer, "cached"), SHARES[i]);
        if (names.n == 0)
            continue;

        cli_fleet_begin_line(&heading);
        printf("%s of it on %llu %s: ", SHARES[i], names.n, replica_plural(names.n, "node", "nodes"));
        cli_fleet_names_print(&names);
        putchar('\n');
    }

    if (cli_value_bool(answer, "estimated")) {
        cli_fleet_begin_line(&heading);
        printf("estimated from a sample, so even \"all\" may lack a few small files\n");
    }
}

/* The nodes with an equal pin or mount. */
struct group {
    char text[LABEL_TEXT];
    const struct cli_value *last_node; /* A node with several of them counts once. */
    struct cli_fleet_names names;
};

/* key: "pins" or "mounts". */
static void print_groups(const struct cli_value *answer, const char *key, describe_fn *describe)
{
    struct group groups[GROUPS_MAX + 1] = {[GROUPS_MAX] = {.text = "others"}};
    const char *heading = key;

    CLI_EACH (node, answer, "nodes") {
        CLI_EACH (item, node, key) {
            struct group *group = groups;
            char text[LABEL_TEXT];

            describe(answer, item, text);
            while (group < groups + GROUPS_MAX && group->names.n > 0 && strcmp(group->text, text) != 0)
                group++;
            if (group < groups + GROUPS_MAX)
                memcpy(group->text, text, sizeof text);
            if (group->last_node != node)
                cli_fleet_names_add(&group->names, cli_value_label(node, "name"));
            group->last_node = node;
        }
    }

    for (const struct group *group = groups; group <= groups + GROUPS_MAX && group->names.n > 0; group++) {
        cli_fleet_begin_line(&heading);
        printf("%s on %llu %s: ", group->text, group->names.n,
               replica_plural(group->names.n, "node", "nodes"));
        cli_fleet_names_print(&group->names);
        putchar('\n');
    }
}

/* The table */

/* It is rounded down, so that 100 % means all of it. */
static unsigned percent_cached(const struct cli_value *answer, const struct cli_value *node)
{
    const uint64_t bytes = cli_value_number(answer, "bytes");
    const uint64_t cached_bytes = cli_value_number(node, "cached_bytes");

    if (cached_bytes >= bytes)
        return 100;
    return (unsigned)(100 * cached_bytes / bytes);
}

static void print_node(const struct cli_value *answer, const struct cli_value *node, int name_width)
{
    const char *separator = "  ";
    char text[LABEL_TEXT];

    printf("%-*s  ", name_width, cli_value_label(node, "name"));
    if (!cli_value_has(node, "cached_bytes")) {
        printf("%s\n", cli_value_label(node, "state"));
        return;
    }
    printf("%c%3u %%", cli_value_bool(answer, "estimated") ? '~' : ' ', percent_cached(answer, node));

    CLI_EACH (pin, node, "pins") {
        describe_pin(answer, pin, text);
        printf("%spin %s", separator, text);
        separator = "; ";
    }
    CLI_EACH (mount, node, "mounts") {
        const char *path = cli_value_label(mount, "path");
        const char *follow_state = cli_value_label(mount, "follow_state");

        describe_mount(answer, mount, text);
        printf("%s%s shows %s", separator, path[0] != '\0' ? path : "a mount", text);
        if (follow_state[0] != '\0' && strcmp(follow_state, "current") != 0)
            printf(", %s", follow_state);
        separator = "; ";
    }
    printf("%s\n", cli_value_bool(node, "more") ? "; and more" : "");
}

static void print_table(const struct cli_value *answer)
{
    size_t name_width = strlen("NODE");

    CLI_EACH (node, answer, "nodes")
        if (strlen(cli_value_label(node, "name")) > name_width)
            name_width = strlen(cli_value_label(node, "name"));

    printf("\n%-*s  CACHED  PINS AND MOUNTS\n", (int)name_width, "NODE");
    CLI_EACH (node, answer, "nodes")
        print_node(answer, node, (int)name_width);
}

/* Metrics */

static unsigned long long count_pins(const struct cli_value *node)
{
    return cli_value_count(node, "pins");
}

static unsigned long long count_current_mounts(const struct cli_value *node)
{
    unsigned long long n = 0;

    CLI_EACH (mount, node, "mounts")
        if (cli_value_bool(mount, "current"))
            n++;
    return n;
}

static unsigned long long count_other_mounts(const struct cli_value *node)
{
    return cli_value_count(node, "mounts") - count_current_mounts(node);
}

static unsigned long long count_cached_bytes(const struct cli_value *node)
{
    return cli_value_number(node, "cached_bytes");
}

static const struct node_gauge {
    const char *name, *help;
    unsigned long long (*count)(const struct cli_value *node);
} NODE_GAUGES[] = {
    {"remora_version_cached_bytes", "Data of the version that a node has.", count_cached_bytes},
    {"remora_version_pins", "A node's pins of the volume.", count_pins},
    {"remora_version_mounts", "A node's mounts that show the version.", count_current_mounts},
    {"remora_version_other_mounts", "A node's other mounts of the volume.", count_other_mounts},
};

static void print_metrics(const struct cli_value *answer)
{
    const char *volume = cli_value_text(answer, "volume"), *at = cli_value_text(answer, "at");

    cli_fleet_begin_gauge("remora_version_bytes", "Data of the version.");
    cli_fleet_print_sample("remora_version_bytes", CLI_FLEET_LABELS("volume", volume, "at", at),
                           cli_value_number(answer, "bytes"));

    cli_fleet_begin_gauge("remora_version_nodes", "Nodes that have answered, or have not for that reason.");
    for (const struct cli_value *count = cli_fleet_first_count(answer); count != NULL; count = count->next)
        cli_fleet_print_sample("remora_version_nodes",
                               CLI_FLEET_LABELS("volume", volume, "at", at, "state", count->key),
                               count->number);

    /* Two nodes can have the same name, so the store tells their series apart. */
    for (size_t i = 0; i < sizeof NODE_GAUGES / sizeof *NODE_GAUGES; i++) {
        const struct node_gauge *gauge = &NODE_GAUGES[i];

        cli_fleet_begin_gauge(gauge->name, gauge->help);
        CLI_EACH (node, answer, "nodes")
            if (cli_value_has(node, "cached_bytes"))
                cli_fleet_print_sample(gauge->name,
                                       CLI_FLEET_LABELS("volume", volume, "at", at, "node",
                                                        cli_value_text(node, "name"), "store",
                                                        cli_value_label(node, "store")),
                                       gauge->count(node));
    }
}

static void print_nodes(const struct cli *cli, const struct cli_value *answer)
{
    if (cli->json)
        return;
    cli_print_warn_more(answer, "nodes");
    if (cli_flag(cli, "metrics")) {
        print_metrics(answer);
        return;
    }

    print_version(answer);
    print_shares(answer);
    print_groups(answer, "pins", describe_pin);
    print_groups(answer, "mounts", describe_mount);
    cli_fleet_print_absent(answer);

    if (cli_value_count(answer, "nodes") <= ROWS_MAX || cli_flag(cli, "all"))
        print_table(answer);
    else
        cli_say(cli, "--all lists each node");
}

int cli_verb_volume_nodes(struct cli *cli)
{
    if (cli_flag(cli, "metrics") && cli->json)
        return cli_fail(CLI_REFUSED, "--metrics and --json exclude each other");
    return cli_warm_call(cli, "volume.nodes", NULL, print_nodes);
}
