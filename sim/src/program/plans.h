/* plans: what the verbs that take a seed or a plan share. */
#ifndef SIM_PROGRAM_PLANS_H
#define SIM_PROGRAM_PLANS_H

#include "plan/run.h"

/* Of a verb that draws plans, for its table of arguments: what fixes some of each. size: a struct plan_size;
 * settings: the text of --set, for plans_fix_settings. */
#define PLAN_ARGUMENTS(size, settings)                                                                       \
    {.name = "--nodes",                                                                                      \
     .value = "N",                                                                                           \
     .help = "nodes in each cluster",                                                                        \
     .number = &(size).nodes,                                                                                \
     .max = PLAN_NODES_MAX},                                                                                 \
        {.name = "--ops",                                                                                    \
         .value = "N",                                                                                       \
         .help = "operations of each seed",                                                                  \
         .number = &(size).ops,                                                                              \
         .max = PLAN_OPS_MAX},                                                                               \
    {                                                                                                        \
        .name = "--set", .value = "NAME=N,...", .help = "settings of all plans; replay --help lists them",   \
        .text = &(settings)                                                                                  \
    }

/* --set LOG=N,…; ends the program if it cannot be understood. text may be NULL. */
void plans_fix_settings(const char *text, struct plan_size *size);
/* The plan that a file holds; ends the program if there is none, or if it cannot be understood. */
void plans_load(const char *file, struct plan *ret_plan);
/* Runs it in this process. page: a file for its report, or NULL. */
void plans_run(const struct plan *plan, bool trace, const char *page, struct plan_result *ret_result);
/* Runs it in this process, with its trace if asked for, and prints how it ended, the hash last. Returns
 * the program's exit code. */
int plans_run_and_tell(const struct plan *plan, bool trace, const char *page);
void run_page(const struct plan *plan, const struct plan_result *result, const struct plan_record *record,
              const char *file);

#endif
