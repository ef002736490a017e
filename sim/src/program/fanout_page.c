#include "program/fanout_page.h"

#include "program/pages.h"

#include <stdio.h>
#include <stdlib.h>

#define FEEDERS_SHOWN 6

static void *room_for(size_t n, size_t size)
{
    void *room = calloc(n, size);
    if (room == NULL)
        abort();
    return room;
}

static void show_figures(struct report *report, const struct fanout_summary *summary)
{
    struct report_figure figures[] = {{"last reader over the bound", "none"},
                                      {"median reader", "none"},
                                      {"the seed sent, of the size", ""},
                                      {"duplicates, of the size", ""},
                                      {"complete", ""}};
    if (summary->complete > 0) {
        snprintf(figures[0].value, sizeof figures[0].value, "%.2f", summary->last);
        snprintf(figures[1].value, sizeof figures[1].value, "%.2f", summary->median);
    }
    snprintf(figures[2].value, sizeof figures[2].value, "%.2f", summary->seed);
    snprintf(figures[3].value, sizeof figures[3].value, "%.3f", summary->duplicate);
    snprintf(figures[4].value, sizeof figures[4].value, "%zu of %zu", summary->complete, summary->expected);
    report_figures(report, figures, sizeof figures / sizeof figures[0]);
}

/* How much each node had, and when; above them all who were through. */
static void show_curves(struct report *report, const struct fanout_result *result)
{
    size_t n = result->nodes_n - 1 < FANOUT_PAIRS_MAX ? result->nodes_n - 1 : FANOUT_PAIRS_MAX;
    struct report_series *series = room_for(n, sizeof *series);
    double *x = room_for(n * (FANOUT_STEPS + 1), sizeof *x), *y = room_for(n * (FANOUT_STEPS + 1), sizeof *y);
    for (size_t i = 0; i < n; i++) {
        const struct fanout_node *node = &result->nodes[i + 1];
        double *at_x = x + i * (FANOUT_STEPS + 1), *at_y = y + i * (FANOUT_STEPS + 1);
        series[i] = (struct report_series){.style = REPORT_FAINT, .x = at_x, .y = at_y};
        at_x[series[i].n++] = node->joined_s;
        for (size_t step = 1; step <= FANOUT_STEPS && node->progress_s[step] > 0; step++) {
            at_x[series[i].n] = (double)node->progress_s[step];
            at_y[series[i].n++] = 100.0 * (double)step / FANOUT_STEPS;
        }
    }
    report_lines(report, &(struct report_lines){.title = "How much each node has",
                                                .caption = "A line for each node. Lines that stay together "
                                                           "are nodes that feed each other.",
                                                .x = {.label = "seconds"},
                                                .y = {.label = "% of the chunks"},
                                                .series = series,
                                                .series_n = n});
    free(series);
    free(x);
    free(y);
}

/* The largest share that is smaller than all those shown before. */
static size_t next_feeder(const struct fanout_result *result, size_t node, const bool *shown)
{
    size_t best = result->nodes_n;
    for (size_t i = 0; i < result->nodes_n; i++)
        if (!shown[i] && result->pairs[i * result->nodes_n + node] > 0 &&
            (best == result->nodes_n ||
             result->pairs[i * result->nodes_n + node] > result->pairs[best * result->nodes_n + node]))
            best = i;
    return best;
}

static void name_feeders(const struct fanout_options *options, const struct fanout_result *result,
                         size_t node, char *text, size_t size)
{
    bool *shown = room_for(result->nodes_n, sizeof *shown);
    char name[24];
    size_t n = 0;
    text[0] = '\0';
    for (size_t i = 0; i < FEEDERS_SHOWN && n < size; i++) {
        size_t feeder = next_feeder(result, node, shown);
        if (feeder == result->nodes_n)
            break;
        shown[feeder] = true;
        if (feeder == 0)
            snprintf(name, sizeof name, "the seed");
        else
            snprintf(name, sizeof name, "%zu", feeder);
        n += (size_t)snprintf(text + n, size - n, "%s%s %.0f %%", i == 0 ? "" : ", ", name,
                              100.0 * (double)result->pairs[feeder * result->nodes_n + node] /
                                  (double)options->size);
    }
    free(shown);
}

static void show_feeders(struct report *report, const struct fanout_options *options,
                         const struct fanout_result *result)
{
    enum { COLUMNS = 5, TEXT = 160 };
    const char **cells = room_for(result->nodes_n * COLUMNS, sizeof *cells);
    char(*texts)[TEXT] = room_for(result->nodes_n * COLUMNS, sizeof *texts);
    static const char *const head[COLUMNS] = {"node", "complete after", "sent", "received twice", "fed by"};
    for (size_t i = 0; i < COLUMNS; i++)
        cells[i] = head[i];
    for (size_t i = 1; i < result->nodes_n; i++) {
        const struct fanout_node *node = &result->nodes[i];
        char(*row)[TEXT] = texts + i * COLUMNS;
        for (size_t j = 0; j < COLUMNS; j++)
            cells[i * COLUMNS + j] = row[j];
        snprintf(row[0], TEXT, "%zu%s%s", i, node->slow ? " (slow)" : "", node->crashed ? " (ended)" : "");
        if (node->complete)
            snprintf(row[1], TEXT, "%.2f s", node->done_s - node->joined_s);
        snprintf(row[2], TEXT, "%.0f %%", 100.0 * (double)node->sent / (double)options->size);
        snprintf(row[3], TEXT, "%.1f %%", 100.0 * (double)node->duplicate / (double)options->size);
        name_feeders(options, result, i, row[4], TEXT);
    }
    report_table(report, "Data sent between nodes, as a share of the file size", cells, COLUMNS,
                 result->nodes_n);
    free(texts);
    free(cells);
}

void fanout_page(const struct fanout_options *options, const struct fanout_result *result, const char *file)
{
    struct fanout_summary summary;
    struct report *report;
    char subtitle[128];
    fanout_result_summarize(options, result, &summary);
    snprintf(subtitle, sizeof subtitle, "%.0f MiB from one node to %zu, over links of %.0f Mbit/s%s",
             (double)options->size / (1 << 20), options->nodes, (double)options->rate / 125000,
             options->sequential ? ", read in order" : "");
    report = pages_open(file, "Fan-out", subtitle);
    show_figures(report, &summary);
    show_curves(report, result);
    if (result->pairs != NULL)
        show_feeders(report, options, result);
    pages_close(&report, file);
}
