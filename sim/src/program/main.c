/* remora-sim: clusters of the shipped code on a virtual clock, network and disk. This only routes; see
 * verbs.h. */
#include "program/arguments.h"
#include "program/verbs.h"

#include <stdio.h>
#include <string.h>

static int print_overview(void)
{
    puts("usage: remora-sim COMMAND [ARGUMENT ...]\n\n"
         "Runs whole Remora clusters in one process, on a virtual clock, network and disk. A seed determines "
         "the\n"
         "whole run, and the invariants are checked after every step.\n");
    for (const struct verb *verb = VERBS; verb->name != NULL; verb++)
        printf("  %-8s %s\n", verb->name, verb->summary);
    puts("\n"
         "Run remora-sim COMMAND --help for details. Exit status: 0 success, 1 an invariant was violated, 2 "
         "invalid\n"
         "usage or input file.");
    return 0;
}

int main(int argc, char **argv)
{
    if (argc < 2)
        arguments_refuse("a command is needed; see remora-sim --help");
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)
        return print_overview();
    for (const struct verb *verb = VERBS; verb->name != NULL; verb++)
        if (strcmp(argv[1], verb->name) == 0)
            return verb->run(argc - 1, argv + 1);
    arguments_refuse("unknown command \"%s\"; see remora-sim --help", argv[1]);
}
