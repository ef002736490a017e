/* replay: a plan from a file. */
#include "program/arguments.h"
#include "program/pages.h"
#include "program/plans.h"
#include "program/verbs.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The format, from the tables that read and write it. Returned to the caller. */
static char *describe_format(void)
{
    char *text = NULL;
    size_t n;
    FILE *out = open_memstream(&text, &n);
    if (out == NULL)
        abort();
    fputs("Runs a plan file (-: standard input), as written by run and shrink: \"remora-plan 1\", then "
          "settings, then steps,\n"
          "one per line; # starts a comment. The last line of output is the trace hash.\n\n"
          "settings: NAME NUMBER\n",
          out);
#define X(symbol, name, min, max, usual, meaning)                                                            \
    fprintf(out, "  %-10s %s (%" PRId64 ")\n", name, meaning, (int64_t)usual);
    PLAN_SETTINGS(X)
#undef X
    fputs("\n"
          "steps: MILLISECOND KIND and its arguments; a fault ends after its \"for\"",
          out);
    for (int i = 0; i < STEPS_N; i++) {
        const struct plan_kind_info *info = &PLAN_KIND_INFOS[i];
        fprintf(out, "\n  %-9s %s:", info->name, info->meaning);
        for (size_t f = 0; f < info->n; f++)
            fprintf(out, " %s", PLAN_FIELD_RANGES[info->fields[f]].name);
    }
    fclose(out);
    return text;
}

int verb_replay(int argc, char **argv)
{
    const char *file = NULL, *page = NULL;
    bool trace = false;
    struct plan plan;
    char *details = describe_format();
    int code;
    const struct argument arguments[] = {
        {.name = "FILE", .help = "the plan", .text = &file, .needed = true},
        {.name = "--trace", .help = "print each event on a line", .flag = &trace},
        REPORT_ARGUMENT(page),
        {0},
    };
    arguments_read(argc, argv, details, arguments);
    free(details);
    plans_load(file, &plan);
    code = plans_run_and_tell(&plan, trace, page);
    plan_close(&plan);
    return code;
}
