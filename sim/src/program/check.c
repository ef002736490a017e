/* check: many seeds; those that violate what is promised are named. */
#include "program/check.h"

#include "program/clock.h"
#include "program/pages.h"
#include "program/plans.h"
#include "program/pool.h"
#include "program/verbs.h"

#include "replica/buffer.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PROGRESS_S 0.2
#define SEEDS_MAX  100000000 /* their hashes are kept */

static uint64_t seeds_n(const struct check *check)
{
    return check->seeds.last - check->seeds.first + 1;
}

static void show_progress(struct check *check, bool last)
{
    double now_s = clock_real_s();
    if (!isatty(STDERR_FILENO) || (!last && now_s < check->shown_s + PROGRESS_S))
        return;
    check->shown_s = now_s;
    fprintf(stderr, "\r\033[K"); /* to the line's begin, and clear it */
    if (!last)
        fprintf(stderr, "%" PRIu64 " of %" PRIu64 " seeds, %zu failed", check->done, seeds_n(check),
                check->failures_n);
}

static void add_failure(struct check *check, uint64_t seed, const char *text)
{
    struct check_failure *failure;
    if (replica_grow(&check->failures, check->failures_n, &check->failures_capacity,
                     sizeof *check->failures) != 0)
        abort();
    failure = &check->failures[check->failures_n++];
    failure->seed = seed;
    strcpy(failure->text, text);
    show_progress(check, true);
    printf("seed %" PRIu64 ": %s\n", seed, text);
}

static void count(struct check *check, uint64_t seed, const struct plan_result *result)
{
    assert(seed >= check->seeds.first);
    assert(seed <= check->seeds.last);
    check->done++;
    check->acknowledged += result->acknowledged;
    check->steps_run += result->steps;
    check->hashes[seed - check->seeds.first] = result->hash;
    for (int i = 0; i < WORLD_MARKS; i++)
        check->marks[i] += result->marks[i] > 0;
    for (int i = 0; i < WORLD_EXCUSES; i++)
        if (result->excuses[i] > 0 && (check->excuses[i]++ == 0 || seed < check->excused_seeds[i]))
            check->excused_seeds[i] = seed;
    if (result->failure[0] != '\0')
        add_failure(check, seed, result->failure);
}

static void start(struct check *check, struct pool *pool, uint64_t seed)
{
    struct plan plan;
    plan_draw(seed, &check->size, &plan);
    for (size_t i = 0; i < plan.n; i++)
        check->steps[plan.steps[i].kind]++;
    pool_start(pool, &plan, seed);
    plan_close(&plan);
}

static void run_all(struct check *check)
{
    struct pool *pool = pool_new(check->jobs);
    uint64_t next = check->seeds.first, seed;
    struct plan_result result;
    for (;;) {
        while (next <= check->seeds.last && !pool_is_full(pool))
            start(check, pool, next++);
        if (!pool_next(pool, &seed, &result))
            break;
        count(check, seed, &result);
        show_progress(check, false);
    }
    show_progress(check, true);
    pool_destroy(&pool);
}

static void print_summary(const struct check *check, double seconds)
{
    puts("seeds that reached");
    for (int i = 0; i < WORLD_MARKS; i++)
        printf("%8" PRIu64 "  %s\n", check->marks[i], world_mark_text((enum world_mark)i));
    puts("seeds that needed an excuse");
    for (int i = 0; i < WORLD_EXCUSES; i++)
        if (check->excuses[i] > 0)
            printf("%8" PRIu64 "  %s (first: seed %" PRIu64 ")\n", check->excuses[i],
                   world_excuse_text((enum world_excuse)i), check->excused_seeds[i]);
    printf("%" PRIu64 " seeds, %" PRIu64 " steps of nodes, %" PRIu64
           " commits acknowledged, %.1f s, %.1f seeds/s\n%zu failed\n",
           check->done, check->steps_run, check->acknowledged, seconds, (double)check->done / seconds,
           check->failures_n);
}

static bool judge_excuses(const struct check *check)
{
    bool is_sound = true;
    for (enum world_excuse excuse = 0; excuse < WORLD_EXCUSES; excuse++) {
        const uint64_t limit = world_excuse_limit(excuse, check->done);
        if (check->excuses[excuse] > limit)
            printf("excused in %" PRIu64 " seeds, where the limit is %" PRIu64 ": %s\n",
                   check->excuses[excuse], limit, world_excuse_text(excuse));
        is_sound &= check->excuses[excuse] <= limit;
    }
    return is_sound;
}

static bool judge_marks(const struct check *check)
{
    const bool has_bucket = check->size.settings[SETTING_BUCKET] != 0;
    bool is_covered = true;
    for (enum world_mark mark = 0; mark < WORLD_MARKS; mark++)
        if (check->marks[mark] == 0 && world_mark_is_due(mark, check->done, has_bucket)) {
            printf("never reached: %s\n", world_mark_text(mark));
            is_covered = false;
        }
    return is_covered;
}

/* Other settings make faults and states more or less likely, so the limits do not hold for them. */
static bool has_usual_mix(const struct plan_size *size)
{
    return size->ops == 0 && size->nodes == 0 && (size->fixed & ~((uint64_t)1 << SETTING_BUCKET)) == 0;
}

static void write_hashes(const struct check *check, const char *name)
{
    FILE *out = fopen(name, "w");
    if (out == NULL)
        arguments_refuse("%s: %s", name, strerror(errno));
    for (uint64_t i = 0; i < seeds_n(check); i++)
        fprintf(out, "%" PRIu64 " %016" PRIx64 "\n", check->seeds.first + i, check->hashes[i]);
    if (fclose(out) != 0)
        arguments_refuse("%s: %s", name, strerror(errno));
}

int verb_check(int argc, char **argv)
{
    struct check check = {.seeds = {1, 100}, .began_s = clock_real_s()};
    const char *settings = NULL, *hashes = NULL, *page = NULL;
    bool judges_rates = false;
    double seconds;
    const struct argument arguments[] = {
        {.name = "--seeds", .value = "A..B", .help = "the seeds to run", .range = &check.seeds},
        PLAN_ARGUMENTS(check.size, settings),
        {.name = "--jobs",
         .value = "N",
         .help = "number of seeds to run in parallel",
         .number = &check.jobs,
         .max = POOL_JOBS_MAX},
        {.name = "--rates",
         .help = "also fail if too many seeds need an excuse, or none reaches a coverage mark",
         .flag = &judges_rates},
        {.name = "--hashes",
         .value = "FILE",
         .help = "write each seed's trace hash, to compare with another build's",
         .text = &hashes,
         .written = true},
        REPORT_ARGUMENT(page),
        {0},
    };
    arguments_read(argc, argv,
                   "Simulates one random cluster per seed, and lists the seeds that violate an invariant. An "
                   "option that is 0 is chosen\n"
                   "by each seed; --jobs 0 runs one job per CPU.",
                   arguments);
    plans_fix_settings(settings, &check.size);
    if (seeds_n(&check) > SEEDS_MAX)
        arguments_refuse("more than %d seeds at once", SEEDS_MAX);
    if (judges_rates && !has_usual_mix(&check.size))
        arguments_refuse("the limits of --rates hold only without settings other than bucket");
    check.hashes = calloc(seeds_n(&check), sizeof *check.hashes);
    if (check.hashes == NULL)
        abort();
    run_all(&check);
    seconds = clock_real_s() - check.began_s;
    print_summary(&check, seconds);
    const bool excuses_are_rare = !judges_rates || judge_excuses(&check);
    const bool is_covered = !judges_rates || judge_marks(&check);
    if (hashes != NULL)
        write_hashes(&check, hashes);
    if (page != NULL)
        check_page(&check, seconds, page);
    free(check.hashes);
    free(check.failures);
    return check.failures_n == 0 && excuses_are_rare && is_covered ? 0 : EXIT_VIOLATED;
}
