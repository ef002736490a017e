/* age: an ageing run (sim/age.h), and its table. */
#include "sim/age.h"
#include "program/arguments.h"
#include "program/verbs.h"

#include <inttypes.h>
#include <stdio.h>

#define SIDECARS_MIN 50 /* Fewer are no turnover, and membership would remember them for a day. */
#define SIDECARS_MAX 1000000

static void print_event(void *context, const char *line)
{
    (void)context;
    puts(line);
}

static void print_rows(const struct age_result *result)
{
    printf("%-*s %10s %10s   on each voter\n", AGE_NAME_SIZE, "", "at least", "at most");
    for (const struct age_row *row = result->rows; row < result->rows + result->rows_n; row++) {
        bool is_within = true;
        printf("%-*s %10" PRIu64 " %10" PRIu64, AGE_NAME_SIZE, row->name, row->min, row->max);
        for (size_t voter = 0; voter < AGE_VOTERS; voter++) {
            printf(" %10" PRIu64, row->found[voter]);
            is_within = is_within && row->found[voter] >= row->min && row->found[voter] <= row->max;
        }
        puts(is_within ? "" : "  violated");
    }
}

int verb_age(int argc, char **argv)
{
    static struct age_result result;
    struct age_options options = {.seed = 1, .sidecars = 10000};
    bool trace = false;
    const struct argument arguments[] = {
        {.name = "--sidecars",
         .value = "N",
         .help = "number of sidecars that come and go",
         .number = &options.sidecars,
         .min = SIDECARS_MIN,
         .max = SIDECARS_MAX},
        {.name = "--seed", .value = "S", .help = "the random seed", .number = &options.seed},
        {.name = "--trace", .help = "print each event on a line", .flag = &trace},
        {0},
    };
    arguments_read(
        argc, argv,
        "Simulates three voters and a fleet of sidecars that never return; a third of them are killed. Then "
        "compares each\n"
        "voter's bytes, records and tables with a model of what is reachable.",
        arguments);
    options.trace = trace ? print_event : NULL;
    age_run(&options, &result);
    print_rows(&result);
    printf("%" PRIu64 " sidecars, %" PRIu64 " killed; %" PRIu64 " commits, %" PRIu64
           " group commits, %" PRIu64 " tag moves, %" PRIu64 " purges, %" PRIu64 " key rotations, %" PRIu64
           " revocations\n",
           result.sidecars, result.killed, result.commits, result.group_commits, result.tags, result.purges,
           result.rotations, result.revocations);
    printf("%" PRIu64 " steps of nodes in %" PRIu64 " virtual minutes; counted %" PRIu64
           " minutes after the last sidecar\n",
           result.steps, result.ended_ms / 60000, result.drained_ms / 60000);
    if (result.failure[0] == '\0')
        return 0;
    printf("violated: %s\n", result.failure);
    return EXIT_VIOLATED;
}
