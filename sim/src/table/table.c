/* The verb `table`. */
#include "table/table.h"

#include "program/arguments.h"
#include "program/pages.h"
#include "program/verbs.h"

#include <stdio.h>
#include <string.h>

#define TRIALS_MAX 100000

static const struct {
    const char *name, *subtitle;
    uint64_t trials; /* if none are asked for */
    void (*run)(struct table *table);
} TABLES[] = {
    {"demers", "Rumour mongering (Demers et al. 1987), by a toy peer", 100, table_demers},
    {"swim", "SWIM (Das, Gupta, Motivala 2002), by the shipped membership", 100, table_swim},
    {"lifeguard", "Lifeguard (Dadgar, Phillips, Currey 2017), by the shipped membership", 8, table_lifeguard},
    {"dissemination", "How soon news reaches everybody, by the shipped membership", 10, table_dissemination},
};
#define TABLES_N (sizeof TABLES / sizeof TABLES[0])

const char *table_verdict(struct table *table, bool reproduced)
{
    table->differs = table->differs || !reproduced;
    return reproduced ? "yes" : "NO";
}

int verb_table(int argc, char **argv)
{
    struct table table = {.seed = 1};
    const char *name = NULL, *page = NULL;
    size_t which = 0;
    const struct argument arguments[] = {
        {.name = "TABLE", .help = "demers, swim, lifeguard or dissemination", .text = &name, .needed = true},
        {.name = "--trials",
         .value = "N",
         .help = "trials per row; 0: enough for a stable result",
         .number = &table.trials,
         .max = TRIALS_MAX},
        {.name = "--members",
         .value = "N",
         .help = "dissemination: skip rows with more members; 0: none, which takes minutes",
         .number = &table.members,
         .max = UINT32_MAX},
        {.name = "--seed",
         .value = "S",
         .help = "the seed of the first trial",
         .number = &table.seed,
         .max = UINT32_MAX},
        REPORT_ARGUMENT(page),
        {0},
    };
    arguments_read(argc, argv,
                   "Shows published results side by side with what the simulation gives. Exit status 1: "
                   "something was not reproduced.",
                   arguments);
    while (which < TABLES_N && strcmp(TABLES[which].name, name) != 0)
        which++;
    if (which == TABLES_N)
        arguments_refuse("there is no table \"%s\"; there are demers, swim, lifeguard and dissemination",
                         name);
    if (table.trials == 0)
        table.trials = TABLES[which].trials;
    if (page != NULL)
        table.report = pages_open(page, "remora-sim table", TABLES[which].subtitle);
    puts(TABLES[which].subtitle);
    TABLES[which].run(&table);
    if (page != NULL)
        pages_close(&table.report, page);
    return table.differs ? EXIT_VIOLATED : 0;
}
