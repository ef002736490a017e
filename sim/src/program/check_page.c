/* What many seeds look like: those that failed, which states they reached, and what their plans were made of. */
#include "program/check.h"
#include "program/pages.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define FAILURES_SHOWN 100

static void show_failures(struct report *report, const struct check *check)
{
    size_t n = check->failures_n < FAILURES_SHOWN ? check->failures_n : FAILURES_SHOWN;
    char seeds[FAILURES_SHOWN][24];
    const char *cells[2 * (FAILURES_SHOWN + 1)] = {"seed", "what was violated"};
    if (n == 0)
        return;
    for (size_t i = 0; i < n; i++) {
        snprintf(seeds[i], sizeof seeds[i], "%" PRIu64, check->failures[i].seed);
        cells[2 * i + 2] = seeds[i];
        cells[2 * i + 3] = check->failures[i].text;
    }
    report_table(report, "Failing seeds", cells, 2, n + 1);
    report_text(
        report,
        "remora-sim shrink --seed S minimises a failing seed; run --seed S --trace prints its events.");
}

static void show_marks(struct report *report, const struct check *check)
{
    const char *names[WORLD_MARKS];
    double shares[WORLD_MARKS];
    for (int i = 0; i < WORLD_MARKS; i++) {
        names[i] = world_mark_text((enum world_mark)i);
        shares[i] = 100.0 * (double)check->marks[i] / (double)check->done;
    }
    report_bars(
        report,
        &(struct report_bars){
            .title = "Interesting states",
            .caption =
                "How many of the seeds reached each state. A state that no seed reaches proves nothing.",
            .unit = "% of seeds",
            .rows = names,
            .rows_n = WORLD_MARKS,
            .parts_n = 1,
            .values = shares});
}

static void show_steps(struct report *report, const struct check *check, bool faults)
{
    const char *names[STEPS_N];
    double means[STEPS_N];
    size_t n = 0;
    for (int i = 0; i < STEPS_N; i++)
        if (check->steps[i] > 0 && plan_is_fault((enum plan_kind)i) == faults) {
            names[n] = PLAN_KIND_INFOS[i].meaning;
            means[n++] = (double)check->steps[i] / (double)check->done;
        }
    report_bars(
        report,
        &(struct report_bars){
            .title = faults ? "Faults" : "Work",
            .caption = "Each seed enables only some kinds of fault, so that those kinds interact more often.",
            .unit = "for each seed, on average",
            .rows = names,
            .rows_n = n,
            .parts_n = 1,
            .values = means});
}

void check_page(const struct check *check, double seconds, const char *file)
{
    char subtitle[128];
    struct report_figure figures[] = {
        {"seeds", ""}, {"failed", ""}, {"commits acknowledged", ""}, {"seeds per second", ""}};
    struct report *report;
    snprintf(subtitle, sizeof subtitle, "Seeds %" PRIu64 " to %" PRIu64 ": %s", check->seeds.first,
             check->seeds.last, check->failures_n == 0 ? "nothing was violated." : "something was violated.");
    snprintf(figures[0].value, sizeof figures[0].value, "%" PRIu64, check->done);
    snprintf(figures[1].value, sizeof figures[1].value, "%zu", check->failures_n);
    snprintf(figures[2].value, sizeof figures[2].value, "%" PRIu64, check->acknowledged);
    snprintf(figures[3].value, sizeof figures[3].value, "%.1f", (double)check->done / seconds);
    report = pages_open(file, "Random clusters under faults", subtitle);
    report_figures(report, figures, sizeof figures / sizeof figures[0]);
    show_failures(report, check);
    show_marks(report, check);
    show_steps(report, check, true);
    show_steps(report, check, false);
    pages_close(&report, file);
}
