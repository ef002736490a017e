/* What one run looks like. */
#include "program/pages.h"
#include "program/plans.h"

#include "plan/text.h"

#include "replica/buffer.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { SPAN_DOWN, SPAN_CUT, SPAN_NOISE, SPAN_PAUSED, SPAN_DISK, SPAN_CLOCK, SPANS_N };
static const char *const span_names[SPANS_N] = {"down",   "cut off",           "messages lost or late",
                                                "paused", "slow or full disk", "wrong clock"};

struct page {
    const struct plan *plan;
    const struct plan_record *record;
    struct report *report;
    const char *rows[PLAN_NODES_MAX]; /* the nodes' names */
    char names[PLAN_NODES_MAX][32];
    struct report_moment moments[3];
    struct report_span *spans;
    size_t spans_n, spans_capacity;
};

static void show_figures(const struct page *page, const struct plan_result *result)
{
    struct report_figure figures[] = {{"virtual seconds", ""},
                                      {"steps of nodes", ""},
                                      {"commits acknowledged", ""},
                                      {"s until all agreed", ""}};
    snprintf(figures[0].value, sizeof figures[0].value, "%.1f", (double)result->ended_ms / 1000);
    snprintf(figures[1].value, sizeof figures[1].value, "%" PRIu64, result->steps);
    snprintf(figures[2].value, sizeof figures[2].value, "%" PRIu64, result->acknowledged);
    snprintf(figures[3].value, sizeof figures[3].value, "%.1f",
             page->record->rested_s > page->record->healed_s ? page->record->rested_s - page->record->healed_s
                                                             : 0);
    report_figures(page->report, figures, sizeof figures / sizeof figures[0]);
}

/* Faults */

static void add_span(struct page *page, size_t node, size_t kind, double from, double to, const char *text)
{
    assert(node < page->record->nodes);
    assert(kind < SPANS_N);
    if (replica_grow(&page->spans, page->spans_n, &page->spans_capacity, sizeof *page->spans) != 0)
        abort();
    page->spans[page->spans_n++] = (struct report_span){node, kind, from, to, text};
}

/* As it was, not as it was planned: a node may die at a write. */
static void add_down_times(struct page *page)
{
    for (size_t node = 0; node < page->record->nodes; node++) {
        const struct plan_curve *up = &page->record->up[node];
        for (size_t i = 0; i + 1 < up->n; i++)
            if (up->values[i] == 0 && up->at_s[i] >= page->record->stood_s)
                add_span(page, node, SPAN_DOWN, up->at_s[i], up->at_s[i + 1], "down");
    }
}

static size_t span_of(enum plan_kind kind)
{
    switch (kind) {
    case STEP_CUT:
        return SPAN_CUT;
    case STEP_NOISE:
    case STEP_CLOG:
    case STEP_FAR:
    case STEP_NARROW:
        return SPAN_NOISE;
    case STEP_PAUSE:
    case STEP_BLOCK:
        return SPAN_PAUSED;
    case STEP_SLOW:
    case STEP_CROWDED:
    case STEP_CACHE:
        return SPAN_DISK;
    case STEP_CLOCK:
    case STEP_DRIFT:
        return SPAN_CLOCK;
    default:
        return SPANS_N;
    }
}

static bool strikes(const struct plan_step *step, size_t node)
{
    if (plan_is_between(step->kind))
        return (step->values[FIELD_FROM] >> node & 1) != 0;
    return step->kind == STEP_NOISE || plan_strikes(step, node);
}

static void add_faults(struct page *page, char *const *texts)
{
    for (size_t i = 0; i < page->plan->n; i++) {
        const struct plan_step *step = &page->plan->steps[i];
        double from = page->record->stood_s + (double)step->at_ms / 1000;
        for (size_t node = 0; node < page->record->nodes && span_of(step->kind) != SPANS_N; node++)
            if (strikes(step, node))
                add_span(page, node, span_of(step->kind), from, from + (double)step->values[FIELD_FOR] / 1000,
                         texts[i]);
    }
}

static void show_faults(struct page *page)
{
    char **texts = calloc(page->plan->n + 1, sizeof *texts);
    size_t n;
    if (texts == NULL)
        abort();
    for (size_t i = 0; i < page->plan->n; i++) {
        FILE *out = open_memstream(&texts[i], &n);
        if (out == NULL)
            abort();
        plan_step_write(&page->plan->steps[i], out);
        fclose(out);
    }
    add_faults(page, texts);
    add_down_times(page);
    report_timeline(
        page->report,
        &(struct report_timeline){
            .title = "Faults and recoveries",
            .caption = "A row for each node; the founders come first. Point at a bar to see its step.",
            .unit = "virtual seconds",
            .rows = page->rows,
            .rows_n = page->record->nodes,
            .kinds = span_names,
            .kinds_n = SPANS_N,
            .spans = page->spans,
            .spans_n = page->spans_n,
            .moments = page->moments,
            .moments_n = 3});
    for (size_t i = 0; i < page->plan->n; i++)
        free(texts[i]);
    free(texts);
    free(page->spans);
}

static void show_convergence(const struct page *page)
{
    const struct plan_record *record = page->record;
    struct report_series series[PLAN_NODES_MAX + 1] = {{"commits acknowledged", REPORT_STAIRS,
                                                        record->acknowledged.at_s,
                                                        record->acknowledged.values, record->acknowledged.n}};
    for (size_t i = 0; i < record->nodes; i++)
        series[i + 1] = (struct report_series){page->rows[i], REPORT_FAINT, record->shown[i].at_s,
                                               record->shown[i].values, record->shown[i].n};
    report_lines(
        page->report,
        &(struct report_lines){
            .title = "Convergence",
            .caption =
                "Each pale line counts the commits that one node shows; the lines converge at the end. They "
                "lie above the blue line if a commit succeeded without being acknowledged in time.",
            .x = {"virtual seconds", false},
            .y = {"commits", false},
            .series = series,
            .series_n = record->nodes + 1,
            .moments = page->moments,
            .moments_n = 3});
}

static void show_traffic(const struct page *page)
{
    static const char *const modules[GOSSIP_MODULE_N] = {
        "membership", "control log", "spreading", "commit and reload", "file data (requests)", "buckets"};
    double bytes[PLAN_NODES_MAX * GOSSIP_MODULE_N];
    for (size_t i = 0; i < page->record->nodes; i++)
        for (size_t module = 0; module < GOSSIP_MODULE_N; module++)
            bytes[i * GOSSIP_MODULE_N + module] = (double)page->record->traffic[i].sent[module].bytes;
    report_bars(page->report, &(struct report_bars){.title = "Bytes sent by each node",
                                                    .caption = "Messages only, without file data.",
                                                    .unit = "bytes",
                                                    .rows = page->rows,
                                                    .rows_n = page->record->nodes,
                                                    .parts = modules,
                                                    .parts_n = GOSSIP_MODULE_N,
                                                    .values = bytes});
}

static void show_plan(const struct page *page)
{
    char *text = NULL;
    size_t n;
    FILE *out = open_memstream(&text, &n);
    if (out == NULL)
        abort();
    plan_write(page->plan, out);
    fclose(out);
    report_listing(page->report, "The plan, for remora-sim replay", text);
    free(text);
}

void run_page(const struct plan *plan, const struct plan_result *result, const struct plan_record *record,
              const char *file)
{
    struct page page = {
        .plan = plan,
        .record = record,
        .moments = {
            {record->stood_s, "steps begin"},
            {record->healed_s, "faults end"},
            {record->rested_s > record->healed_s ? record->rested_s : record->healed_s, "all agree"}}};
    char title[64];
    snprintf(title, sizeof title, "Seed %" PRId64 ": %" PRId64 " nodes, %zu steps",
             plan->settings[SETTING_SEED], plan->settings[SETTING_NODES], plan->n);
    for (size_t i = 0; i < record->nodes; i++) {
        snprintf(page.names[i], sizeof page.names[i], "node %u", (unsigned)i);
        page.rows[i] = page.names[i];
    }
    page.report =
        pages_open(file, title, result->failure[0] == '\0' ? "Nothing was violated." : result->failure);
    show_figures(&page, result);
    show_faults(&page);
    show_convergence(&page);
    show_traffic(&page);
    show_plan(&page);
    pages_close(&page.report, file);
}
