#include "tools/cli/background/status_cluster.h"

#include "replica/plural.h"
#include "tools/cli/output/fleet.h"

#include <string.h>

static void print_verdict(const struct cli_value *health)
{
    const unsigned long long answered = cli_value_number(cli_value_get(health, "counts"), "answered");
    const char *heading = "cluster";

    cli_fleet_begin_line(&heading);
    printf("%s; %llu %s answered\n", cli_value_bool(health, "working") ? "is working" : "has problems",
           answered, replica_plural(answered, "node", "nodes"));
}

/* The text and the remedy are those of the first node that is named. */
static void print_problems(const struct cli_value *health)
{
    const char *heading = "problems";

    CLI_EACH (problem, health, "problems") {
        struct cli_fleet_names names = {0};

        CLI_EACH (name, problem, "nodes")
            cli_fleet_names_add(&names, cli_value_label(name, NULL));
        names.n = cli_value_number(problem, "count");

        cli_fleet_begin_line(&heading);
        printf("%s on ", cli_value_label(problem, "severity"));
        cli_fleet_names_print(&names);
        printf(": %s\n", cli_value_label(problem, "text"));

        if (cli_value_label(problem, "remedy")[0] != '\0') {
            cli_fleet_begin_line(&heading);
            printf("  %s\n", cli_value_label(problem, "remedy"));
        }
    }
}

static bool is_alive(const struct cli_value *node)
{
    const char *state = cli_value_text(node, "state");

    return strcmp(state, "offline") != 0 && strcmp(state, "left") != 0;
}

static void print_releases(const struct cli_value *health)
{
    const char *heading = "releases";

    CLI_EACH (release, health, "releases") {
        const char *version = cli_value_label(release, "version");
        struct cli_fleet_names names = {0};

        CLI_EACH (node, health, "nodes")
            if (is_alive(node) && strcmp(cli_value_label(node, "version"), version) == 0)
                cli_fleet_names_add(&names, cli_value_label(node, "name"));
        names.n = cli_value_number(release, "nodes");

        cli_fleet_begin_line(&heading);
        printf("%s on ", version);
        cli_fleet_names_print(&names);
        putchar('\n');
    }
}

/* Data that was warmed and not read yet can make the downloads the larger figure. */
static void print_reads(const struct cli_value *health)
{
    const uint64_t read_bytes = cli_value_number(health, "read_bytes");
    const uint64_t bucket_bytes = cli_value_number(health, "bucket_bytes");
    const char *heading = "reads";

    cli_fleet_begin_line(&heading);
    printf("%s since the nodes started; %s", CLI_SIZE(read_bytes), CLI_SIZE(bucket_bytes));
    if (bucket_bytes > 0 && bucket_bytes <= read_bytes)
        printf(" (%.1f %%)", 100.0 * (double)bucket_bytes / (double)read_bytes);
    printf(" came from buckets and origins\n");
}

static void print_metrics(const struct cli_value *health)
{
    const char *const no_labels[] = {NULL};

    cli_fleet_begin_gauge("remora_fleet_nodes", "Nodes that have answered, or have not for that reason.");
    for (const struct cli_value *count = cli_fleet_first_count(health); count != NULL; count = count->next)
        cli_fleet_print_sample("remora_fleet_nodes", CLI_FLEET_LABELS("state", count->key), count->number);

    cli_fleet_begin_gauge("remora_fleet_problem_nodes", "Nodes that report a problem.");
    CLI_EACH (problem, health, "problems")
        cli_fleet_print_sample("remora_fleet_problem_nodes",
                               CLI_FLEET_LABELS("code", cli_value_text(problem, "code"), "severity",
                                                cli_value_text(problem, "severity")),
                               cli_value_number(problem, "count"));

    cli_fleet_begin_gauge("remora_fleet_release_nodes", "Live nodes by their release.");
    CLI_EACH (release, health, "releases")
        cli_fleet_print_sample("remora_fleet_release_nodes",
                               CLI_FLEET_LABELS("version", cli_value_text(release, "version")),
                               cli_value_number(release, "nodes"));

    /* These sums fall when a node goes, so they are no counters. */
    cli_fleet_begin_gauge("remora_fleet_read_bytes", "File data read on all nodes since their starts.");
    cli_fleet_print_sample("remora_fleet_read_bytes", no_labels, cli_value_number(health, "read_bytes"));
    cli_fleet_begin_gauge("remora_fleet_bucket_bytes", "Data that all nodes got from buckets and origins.");
    cli_fleet_print_sample("remora_fleet_bucket_bytes", no_labels, cli_value_number(health, "bucket_bytes"));
}

static void print_summary(const struct cli_value *health)
{
    print_verdict(health);
    print_problems(health);
    cli_fleet_print_absent(health);
    print_releases(health);
    print_reads(health);
}

int background_status_cluster(struct cli *cli)
{
    const bool is_for_metrics = cli_flag(cli, "metrics");
    struct cli_value *health = NULL;

    if (!cli_flag(cli, "cluster"))
        return cli_fail(CLI_REFUSED,
                        "--metrics needs --cluster; a node serves its own with `remora up --metrics`");
    if (is_for_metrics && cli->json)
        return cli_fail(CLI_REFUSED, "--metrics and --json exclude each other");

    const int code = cli_call_method(cli, "cluster.health", NULL, &health);
    if (code != 0)
        return code;

    if (cli->json)
        cli_print_answer(cli, health);
    else if (is_for_metrics)
        print_metrics(health);
    else
        print_summary(health);

    /* A job that collects metrics has succeeded, whatever they say. */
    const bool has_failed = !cli_value_bool(health, "working") && !is_for_metrics;
    cli_value_destroy(&health);
    return has_failed ? CLI_FAILED : CLI_DONE;
}
