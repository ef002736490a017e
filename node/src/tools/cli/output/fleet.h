/* fleet: prints the answers of the methods that survey all nodes. The length of the text does not depend on the number of nodes. */
#ifndef CLI_OUTPUT_FLEET_H
#define CLI_OUTPUT_FLEET_H

#include "tools/cli/value.h"

#define CLI_FLEET_NAMES_MAX 3

/* Some nodes, of which only the first are named. A zeroed list is empty. */
struct cli_fleet_names {
    unsigned long long n;
    size_t named_n;
    const char *names[CLI_FLEET_NAMES_MAX]; /* borrowed */
};
void cli_fleet_names_add(struct cli_fleet_names *names, const char *name);
/* Prints "a, b, c and 97 more". */
void cli_fleet_names_print(const struct cli_fleet_names *names);

/* The first entry of "counts", whose key is a state, or NULL. */
const struct cli_value *cli_fleet_first_count(const struct cli_value *answer);

/* Begins a line of a topic. Only its first line has the heading, so *heading is "" afterwards. */
void cli_fleet_begin_line(const char **heading);
/* Prints a line for each reason why nodes have not answered. */
void cli_fleet_print_absent(const struct cli_value *answer);

/* Prometheus' text format. `labels` has names and values in turn, and ends with NULL. */
#define CLI_FLEET_LABELS(...) ((const char *const[]){__VA_ARGS__, NULL})
void cli_fleet_begin_gauge(const char *name, const char *help);
void cli_fleet_print_sample(const char *name, const char *const *labels, unsigned long long value);

#endif
