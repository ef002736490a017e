#include "tools/cli/output/fleet.h"

#include <stdio.h>
#include <string.h>

static const struct absence {
    const char *state, *text;
} ABSENCES[] = {
    {"silent", "did not answer in time"}, {"unreachable", "cannot be reached from this node"},
    {"too_old", "too old to answer"},     {"offline", "offline"},
    {"refused", "without access"},        {"left", "stopped"},
};

void cli_fleet_names_add(struct cli_fleet_names *names, const char *name)
{
    if (names->named_n < CLI_FLEET_NAMES_MAX)
        names->names[names->named_n++] = name;
    names->n++;
}

void cli_fleet_names_print(const struct cli_fleet_names *names)
{
    for (size_t i = 0; i < names->named_n; i++)
        printf("%s%s", i > 0 ? ", " : "", names->names[i]);
    if (names->n > names->named_n)
        printf("%s%llu more", names->named_n > 0 ? " and " : "", names->n - names->named_n);
}

const struct cli_value *cli_fleet_first_count(const struct cli_value *answer)
{
    const struct cli_value *counts = cli_value_get(answer, "counts");

    return counts != NULL && counts->type == REPLICA_PACK_MAP ? counts->first : NULL;
}

void cli_fleet_begin_line(const char **heading)
{
    printf("%-11s", *heading);
    *heading = "";
}

void cli_fleet_print_absent(const struct cli_value *answer)
{
    const char *heading = "no answer";

    for (size_t i = 0; i < sizeof ABSENCES / sizeof *ABSENCES; i++) {
        const struct absence *absence = &ABSENCES[i];
        struct cli_fleet_names names = {0};

        CLI_EACH (node, answer, "nodes")
            if (strcmp(cli_value_text(node, "state"), absence->state) == 0)
                cli_fleet_names_add(&names, cli_value_label(node, "name"));

        /* The list of nodes may have been cut. */
        names.n = cli_value_number(cli_value_get(answer, "counts"), absence->state);
        if (names.n == 0)
            continue;

        cli_fleet_begin_line(&heading);
        printf("%llu %s: ", names.n, absence->text);
        cli_fleet_names_print(&names);
        putchar('\n');
    }
}

void cli_fleet_begin_gauge(const char *name, const char *help)
{
    printf("# HELP %s %s\n# TYPE %s gauge\n", name, help, name);
}

/* Other nodes choose these values, and Prometheus drops a whole page for one that is not UTF-8. */
static void print_label_value(const char *value)
{
    for (const unsigned char *at = (const unsigned char *)value; *at != '\0'; at++) {
        if (*at == '"' || *at == '\\')
            printf("\\%c", *at);
        else if (*at < ' ' || *at > '~')
            printf("%%%02X", *at);
        else
            putchar(*at);
    }
}

void cli_fleet_print_sample(const char *name, const char *const *labels, unsigned long long value)
{
    printf("%s", name);
    for (size_t i = 0; labels[i] != NULL; i += 2) {
        printf("%c%s=\"", i == 0 ? '{' : ',', labels[i]);
        print_label_value(labels[i + 1]);
        putchar('"');
    }
    printf("%s %llu\n", labels[0] != NULL ? "}" : "", value);
}
