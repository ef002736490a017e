/* run: one seed, with a trace to read. */
#include "program/arguments.h"
#include "program/pages.h"
#include "program/plans.h"
#include "program/verbs.h"

#include "plan/text.h"

int verb_run(int argc, char **argv)
{
    struct plan_size size = {0};
    struct plan plan;
    const char *page = NULL, *settings = NULL;
    uint64_t seed = 0;
    bool trace = false, show = false;
    int code = 0;
    const struct argument arguments[] = {
        {.name = "--seed", .value = "S", .help = "the random seed", .number = &seed, .needed = true},
        PLAN_ARGUMENTS(size, settings),
        {.name = "--plan", .help = "only print the plan that the seed generates", .flag = &show},
        {.name = "--trace", .help = "print each event on a line", .flag = &trace},
        REPORT_ARGUMENT(page),
        {0},
    };
    arguments_read(argc, argv,
                   "Simulates the cluster that a seed generates; the seed also chooses options that are 0. "
                   "The last line is the trace\n"
                   "hash, which is the same in any build and on any machine.",
                   arguments);
    plans_fix_settings(settings, &size);
    plan_draw(seed, &size, &plan);
    if (show)
        plan_write(&plan, stdout);
    else
        code = plans_run_and_tell(&plan, trace, page);
    plan_close(&plan);
    return code;
}
