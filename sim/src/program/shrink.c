/* shrink: the smallest plan that still fails as a seed does. */
#include "program/arguments.h"
#include "program/clock.h"
#include "program/pages.h"
#include "program/plans.h"
#include "program/pool.h"
#include "program/verbs.h"

#include "plan/shrink.h"
#include "plan/text.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LIMIT_S_MIN 5 /* of a candidate's run … */
#define LIMIT_TIMES 3 /* … and so many times what the whole plan took */

struct shrink {
    struct pool *pool;
    char failure[PLAN_FAILURE_MAX];
    uint64_t runs;
};

/* All before a candidate that fails have been started before it: the first one is the same however they end. */
static size_t find_failing(void *context, const struct plan *candidates, size_t n)
{
    struct shrink *shrink = context;
    struct plan_result result;
    size_t found = n, next = 0;
    uint64_t tag;
    for (;;) {
        while (next < n && found == n && !pool_is_full(shrink->pool)) {
            pool_start(shrink->pool, &candidates[next], next);
            next++;
        }
        if (!pool_next(shrink->pool, &tag, &result))
            return found;
        shrink->runs++;
        if (isatty(STDERR_FILENO))
            fprintf(stderr, "\r\033[K%zu steps, %" PRIu64 " runs", candidates[0].n, shrink->runs);
        if (tag < found && plan_same_failure(result.failure, shrink->failure))
            found = (size_t)tag;
    }
}

static void write_plan(const struct plan *plan, const struct shrink *shrink, const char *name)
{
    FILE *out = name == NULL ? stdout : fopen(name, "w");
    if (out == NULL)
        arguments_refuse("%s: %s", name, strerror(errno));
    fprintf(out, "# %s\n", shrink->failure);
    plan_write(plan, out);
    if (name != NULL && fclose(out) != 0)
        arguments_refuse("%s: %s", name, strerror(errno));
}

/* What the whole plan fails with; false: it does not. Candidates that take much longer fail in another way,
 * if at all. */
static bool fails(struct shrink *shrink, const struct plan *plan)
{
    double began_s = clock_real_s();
    struct plan_result result;
    uint64_t tag;
    pool_start(shrink->pool, plan, 0);
    (void)pool_next(shrink->pool, &tag, &result);
    pool_limit(shrink->pool, (unsigned)(LIMIT_S_MIN + LIMIT_TIMES * (clock_real_s() - began_s)));
    strcpy(shrink->failure, result.failure);
    return result.failure[0] != '\0';
}

static void find_smallest(struct shrink *shrink, struct plan *plan, const char *out, const char *page)
{
    struct plan_result result;
    size_t steps = plan->n;
    plan_shrink(plan, find_failing, shrink);
    if (isatty(STDERR_FILENO))
        fputs("\r\033[K", stderr);
    fprintf(stderr, "%zu steps of %zu are left after %" PRIu64 " runs\n", plan->n, steps, shrink->runs);
    write_plan(plan, shrink, out);
    if (page != NULL) /* after the plan: the run may end this process */
        plans_run(plan, false, page, &result);
}

int verb_shrink(int argc, char **argv)
{
    struct shrink shrink = {0};
    struct plan_size size = {0};
    struct plan plan;
    uint64_t seed = ARGUMENT_ABSENT, jobs = 0;
    const char *file = NULL, *out = NULL, *settings = NULL, *page = NULL;
    const struct argument arguments[] = {
        {.name = "FILE", .help = "a plan that fails, instead of a seed", .text = &file},
        {.name = "--seed", .value = "S", .help = "a failing seed", .number = &seed},
        PLAN_ARGUMENTS(size, settings),
        {.name = "--jobs",
         .value = "N",
         .help = "number of parallel runs; 0: one per CPU",
         .number = &jobs,
         .max = POOL_JOBS_MAX},
        {.name = "--out",
         .value = "FILE",
         .help = "where to write the plan, if not to standard output",
         .text = &out,
         .written = true},
        REPORT_ARGUMENT(page),
        {0},
    };
    arguments_read(argc, argv,
                   "Removes and simplifies the steps of a failing plan while it still fails in the same way, "
                   "and writes the result for\n"
                   "replay. Pass the same --nodes, --ops and --set as to check.",
                   arguments);
    if ((file == NULL) == (seed == ARGUMENT_ABSENT))
        arguments_refuse("shrink needs either a FILE or a --seed; see remora-sim shrink --help");
    plans_fix_settings(settings, &size);
    if (file != NULL)
        plans_load(file, &plan);
    else
        plan_draw(seed, &size, &plan);
    shrink.pool = pool_new(jobs);
    if (fails(&shrink, &plan))
        find_smallest(&shrink, &plan, out, page);
    else
        fprintf(stderr, "the plan does not fail: there is nothing to shrink\n");
    pool_destroy(&shrink.pool);
    plan_close(&plan);
    return shrink.failure[0] == '\0' ? 0 : EXIT_VIOLATED;
}
