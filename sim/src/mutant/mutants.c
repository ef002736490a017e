/* mutants: removes one safeguard after the other, and tells what notices. */
#include "mutant/look.h"
#include "mutant/schedule.h"
#include "program/arguments.h"
#include "program/pages.h"
#include "program/pool.h"
#include "program/verbs.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SEEDS_MAX 1000 /* one that so many seeds miss needs a test that follows it */

struct mutants {
    struct mutant_search search;
    const char *only, *page;
    struct mutant_catch catches[REPLICA_MUTANT_N]; /* of those that were looked for */
    bool looked_for[REPLICA_MUTANT_N];
    unsigned n, missed, wrong;
    double seconds;
};

static bool is_canary(int mutant)
{
    return mutant == REPLICA_MUTANT_CANARY;
}

/* "after 7 seeds", or the test. */
static void describe_search(const struct mutant_catch *catch, char *ret_text, size_t n)
{
    if (catch->test != NULL)
        snprintf(ret_text, n, "by %s", catch->test);
    else
        snprintf(ret_text, n, "%s %" PRIu64 " seed%s", catch->caught ? "after" : "in", catch->seeds,
                 catch->seeds == 1 ? "" : "s");
}

static const char *describe_verdict(int mutant, const struct mutant_catch *catch)
{
    if (is_canary(mutant))
        return catch->caught ? "CAUGHT, though there is nothing to catch," : "missed, as it must be,";
    return catch->caught ? "caught" : "MISSED";
}

static void look_at(struct mutants *mutants, int mutant)
{
    const struct mutant_catch *catch = &mutants->catches[mutant];
    char name[MUTANT_NAME_MAX], how[128];
    mutant_look_name((enum replica_mutant)mutant, name);
    if (mutants->only != NULL && strcmp(mutants->only, name) != 0)
        return;
    mutant_look((enum replica_mutant)mutant, &mutants->search, mutants->catches);
    mutants->looked_for[mutant] = true;
    mutants->n++;
    mutants->missed += !catch->caught;
    mutants->wrong += catch->caught == is_canary(mutant);
    mutants->seconds += catch->seconds;
    describe_search(catch, how, sizeof how);
    printf("%-28s %s\n  %s %s, %.1f s%s%s\n", name, mutant_look_safeguard((enum replica_mutant)mutant),
           describe_verdict(mutant, catch), how, catch->seconds, catch->words[0] == '\0' ? "" : ": ",
           catch->words);
    fflush(stdout);
}

/* The canary shows that the seeds which caught mutants pass without one, so it comes last and needs only those. */
static void look_at_all(struct mutants *mutants)
{
    uint64_t seeds_used = 0;
    for (int mutant = REPLICA_MUTANT_NONE + 1; mutant < REPLICA_MUTANT_N; mutant++) {
        if (!is_canary(mutant))
            look_at(mutants, mutant);
        if (mutants->catches[mutant].seeds > seeds_used)
            seeds_used = mutants->catches[mutant].seeds;
    }
    if (seeds_used > 0)
        mutants->search.seeds = seeds_used;
    look_at(mutants, REPLICA_MUTANT_CANARY);
}

/* The page */

#define COLUMNS 3

struct page_row {
    char name[MUTANT_NAME_MAX], how[128], seconds[16];
};

/* A test by its sentence of intent, which its name is. */
static void fill_row(int mutant, const struct mutant_catch *catch, struct page_row *row, const char **cells)
{
    mutant_look_name((enum replica_mutant)mutant, row->name);
    if (!catch->caught)
        snprintf(row->how, sizeof row->how, is_canary(mutant) ? "never, as it must be" : "NEVER");
    else if (catch->test != NULL)
        snprintf(row->how, sizeof row->how, "test: %s", strchr(catch->test, '/') + 1);
    else
        snprintf(row->how, sizeof row->how, "seed %" PRIu64, catch->seeds);
    for (char *at = row->how; *at != '\0'; at++)
        *at = *at == '_' ? ' ' : *at;
    snprintf(row->seconds, sizeof row->seconds, "%.1f", catch->seconds);
    cells[0] = mutant_look_safeguard((enum replica_mutant)mutant);
    cells[1] = row->how;
    cells[2] = row->seconds;
}

static void write_words(const struct mutants *mutants, struct report *report)
{
    struct replica_buffer text;
    replica_buffer_init(&text);
    for (int i = REPLICA_MUTANT_NONE + 1; i < REPLICA_MUTANT_N; i++) {
        char name[MUTANT_NAME_MAX];
        mutant_look_name((enum replica_mutant)i, name);
        if (mutants->catches[i].words[0] == '\0')
            continue;
        replica_buffer_append(&text, name, strlen(name));
        replica_buffer_append(&text, ": ", 2);
        replica_buffer_append(&text, mutants->catches[i].words, strlen(mutants->catches[i].words));
        replica_buffer_append(&text, "\n", 1);
    }
    replica_buffer_append(&text, "", 1);
    report_listing(report, "Output", (const char *)text.data);
    replica_buffer_close(&text);
}

static void write_page(const struct mutants *mutants)
{
    static struct page_row rows[REPLICA_MUTANT_N];
    const char *cells[(REPLICA_MUTANT_N + 1) * COLUMNS] = {"what was missing", "noticed by", "seconds"};
    const char *names[REPLICA_MUTANT_N], *part = "seeds";
    double seeds[REPLICA_MUTANT_N];
    struct report_bars bars = {.title = "Seeds until detection",
                               .caption = "Mutants without a targeted test.",
                               .unit = "seeds",
                               .rows = names,
                               .parts_n = 1,
                               .parts = &part,
                               .values = seeds};
    struct report *report =
        pages_open(mutants->page, "remora-sim mutants", "Safeguards removed one by one, and what noticed");
    size_t n = 1;
    for (int i = REPLICA_MUTANT_NONE + 1; i < REPLICA_MUTANT_N; i++) {
        if (!mutants->looked_for[i])
            continue;
        fill_row(i, &mutants->catches[i], &rows[i], &cells[n++ * COLUMNS]);
        if (mutants->catches[i].test != NULL || !mutants->catches[i].caught)
            continue;
        names[bars.rows_n] = rows[i].name;
        seeds[bars.rows_n++] = (double)mutants->catches[i].seeds;
    }
    report_text(report, "%u safeguards, %u missed, %.0f s.", mutants->n, mutants->missed, mutants->seconds);
    report_table(report, "Safeguards", cells, COLUMNS, n);
    if (bars.rows_n > 0)
        report_bars(report, &bars);
    write_words(mutants, report);
    pages_close(&report, mutants->page);
}

/* The program that has the switches lies beside this one. */
static int run_beside(char **argv)
{
    char own[4096], path[4200];
    ssize_t n = readlink("/proc/self/exe", own, sizeof own - 1);
    own[n > 0 ? n : 0] = '\0';
    snprintf(path, sizeof path, "%s/remora-sim-mutants", dirname(own));
    execv(path, argv);
    arguments_refuse("%s: %s; `cmake --build` makes it, as target remora-sim-mutants", path, strerror(errno));
}

int verb_mutants(int argc, char **argv)
{
    static struct mutants mutants = {.search = {.seeds = SEEDS_MAX}};
    const struct argument arguments[] = {
        {.name = "--only", .value = "NAME", .help = "run only this mutant", .text = &mutants.only},
        {.name = "--test",
         .value = "FILE/NAME",
         .help = "the test in tests/sim or tests/unit that must catch it; NAME may contain *",
         .text = &mutants.search.test},
        {.name = "--seeds",
         .value = "N",
         .help = "seeds to try before a mutant counts as missed",
         .number = &mutants.search.seeds,
         .min = 1,
         .max = INT64_MAX},
        {.name = "--jobs",
         .value = "N",
         .help = "number of seeds to run in parallel; 0: one per CPU",
         .number = &mutants.search.jobs,
         .max = POOL_JOBS_MAX},
        REPORT_ARGUMENT(mutants.page),
        {0},
    };
    if (SCHEDULES == NULL)
        return run_beside(argv - 1);
    arguments_read(
        argc, argv,
        "Disables each safeguard in turn (replica/mutant.h) and reports what detects it: a targeted "
        "test, or plans\n"
        "generated from seeds. All mutants must be caught, except a canary that disables nothing.",
        arguments);
    if (mutants.search.test != NULL && !schedule_is_known(mutants.search.test))
        arguments_refuse("--test takes FILE/NAME of tests/sim or tests/unit, not \"%s\"",
                         mutants.search.test);
    look_at_all(&mutants);
    if (mutants.n == 0)
        arguments_refuse("there is no mutant \"%s\"", mutants.only);
    printf("%u mutants, %u missed, %.0f s\n", mutants.n, mutants.missed, mutants.seconds);
    if (mutants.page != NULL)
        write_page(&mutants);
    return mutants.wrong == 0 ? 0 : EXIT_VIOLATED;
}
