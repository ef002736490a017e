#include "tools/cli/overview/layout.h"
#include "replica/plural.h"

#include <stdlib.h>
#include <string.h>

#define GAP        2 /* between columns */
#define HEAD_ROWS  2 /* what the cluster does; what is wrong */
#define FIELDS_MAX 9

/* Tables */

struct column {
    const char *title;
    size_t width, most; /* at least and at most */
    size_t weight;      /* of what is left over it gets so many parts */
    size_t from;        /* only on a screen of so many columns */
    enum screen_fit fit;
};

static const struct column VOLUMES[FIELDS_MAX] = {
    {"VOLUME", 16, 40, 2, 0, SCREEN_LEFT},  {"FILES", 9, 9, 0, 0, SCREEN_RIGHT},
    {"SIZE", 10, 10, 0, 0, SCREEN_RIGHT},   {"COMMIT", 8, 8, 0, 0, SCREEN_RIGHT},
    {"TO APPLY", 8, 8, 0, 0, SCREEN_RIGHT}, {"VOTERS", 14, 120, 1, 0, SCREEN_LEFT},
};
static const struct column NODES[FIELDS_MAX] = {
    {"NODE", 14, 40, 2, 0, SCREEN_LEFT},      {"STATE", 7, 7, 0, 0, SCREEN_LEFT},
    {"RECEIVES", 12, 12, 0, 0, SCREEN_RIGHT}, {"SENDS", 12, 12, 0, 0, SCREEN_RIGHT},
    {"FETCHES", 7, 7, 0, 0, SCREEN_RIGHT},    {"ZONE", 6, 30, 1, 0, SCREEN_LEFT},
    {"VERSION", 10, 10, 0, 100, SCREEN_LEFT}, {"SAVED", 10, 10, 0, 104, SCREEN_RIGHT},
    {"LIMIT", 10, 10, 0, 0, SCREEN_LEFT},
};
static const struct column TRANSFERS[FIELDS_MAX] = {
    {"TRANSFER", 22, 80, 2, 0, SCREEN_END}, {"TO", 10, 20, 1, 0, SCREEN_LEFT},
    {"SIZE", 10, 10, 0, 100, SCREEN_RIGHT}, {"DONE", 5, 5, 0, 0, SCREEN_RIGHT},
    {"RATE", 12, 12, 0, 0, SCREEN_RIGHT},   {"COPIES", 6, 6, 0, 100, SCREEN_RIGHT},
    {"FROM", 18, 200, 6, 0, SCREEN_LEFT},
};

#define TEXT_MAX (REPLICA_PATH_MAX + MODEL_NAME + 2)
struct row {
    char texts[FIELDS_MAX][TEXT_MAX];
    enum screen_style style;
};

static void give_widths(const struct column columns[FIELDS_MAX], size_t total, size_t ret_widths[FIELDS_MAX])
{
    size_t used = 0, weights = 0, left;
    for (size_t i = 0; i < FIELDS_MAX; i++) {
        bool shown = columns[i].title != NULL && total >= columns[i].from;
        ret_widths[i] = shown ? columns[i].width : 0;
        used += shown ? columns[i].width + GAP : 0;
        weights += shown ? columns[i].weight : 0;
    }
    used -= GAP;
    left = total > used ? total - used : 0;
    for (size_t i = 0; i < FIELDS_MAX; i++) {
        size_t more = ret_widths[i] > 0 && columns[i].weight > 0 ? left * columns[i].weight / weights : 0;
        if (ret_widths[i] + more > columns[i].most && ret_widths[i] > 0)
            more = columns[i].most - ret_widths[i]; /* those behind it get the rest */
        weights -= ret_widths[i] > 0 ? columns[i].weight : 0;
        left -= more;
        ret_widths[i] += more;
    }
}

/* Fields */

/* How long ago, roughly: "7 s", "12 min", "3 h", "5 days". */
static void format_ago(int64_t ms, char ret_text[CLI_DURATION_TEXT])
{
    uint64_t s = ms > 0 ? (uint64_t)ms / 1000 : 0;
    if (s < 60)
        snprintf(ret_text, CLI_DURATION_TEXT, "%u s", (unsigned)s);
    else if (s < 3600)
        snprintf(ret_text, CLI_DURATION_TEXT, "%u min", (unsigned)(s / 60));
    else if (s < 48 * 3600)
        snprintf(ret_text, CLI_DURATION_TEXT, "%u h", (unsigned)(s / 3600));
    else
        snprintf(ret_text, CLI_DURATION_TEXT, "%llu days", (unsigned long long)(s / 86400));
}

static void format_rate(uint64_t rate, char ret_text[TEXT_MAX])
{
    if (rate == 0)
        ret_text[0] = '\0';
    else
        snprintf(ret_text, TEXT_MAX, "%s/s", CLI_SIZE(rate));
}

static void fill_volume(const struct layout *layout, const struct model *model, size_t i, struct row *row)
{
    const struct model_volume *volume = &model->volumes[i];
    snprintf(row->texts[0], TEXT_MAX, "%s", volume->name);
    if (volume->known) {
        snprintf(row->texts[1], TEXT_MAX, "%llu", (unsigned long long)volume->files);
        cli_format_size(volume->size, row->texts[2]);
    }
    if (volume->last_commit_ms != 0)
        format_ago(layout->now_ms - (int64_t)volume->last_commit_ms, row->texts[3]);
    if (volume->behind > 0)
        snprintf(row->texts[4], TEXT_MAX, "%llu", (unsigned long long)volume->behind);
    if (volume->missing == 0) {
        snprintf(row->texts[5], TEXT_MAX, "%zu", volume->voters);
    } else {
        snprintf(row->texts[5], TEXT_MAX, "%zu of %zu: %s", volume->voters - volume->missing, volume->voters,
                 volume->missing_names);
        row->style = SCREEN_ALARM;
    }
}

static void fill_node(const struct layout *layout, const struct model *model, size_t i, struct row *row)
{
    const struct model_node *node = &model->nodes[i];
    (void)layout;
    snprintf(row->texts[0], TEXT_MAX, "%s", node->name);
    snprintf(row->texts[1], TEXT_MAX, "%s", node->state);
    format_rate(node->receive_rate, row->texts[2]);
    format_rate(node->send_rate, row->texts[3]);
    if (node->fetching > 0)
        snprintf(row->texts[4], TEXT_MAX, "%llu", (unsigned long long)node->fetching);
    snprintf(row->texts[5], TEXT_MAX, "%s", node->zone);
    snprintf(row->texts[6], TEXT_MAX, "%s", node->version);
    if (node->saved_bytes > 0)
        cli_format_size(node->saved_bytes, row->texts[7]);
    snprintf(row->texts[8], TEXT_MAX, "%s", node->limit);
    if (strcmp(node->state, "alive") != 0)
        row->style = strcmp(node->state, "left") == 0 ? SCREEN_FAINT : SCREEN_ALARM;
    else if (!node->answered)
        row->style = SCREEN_FAINT;
}

static void fill_feeds(const struct model_transfer *transfer, char ret_text[TEXT_MAX])
{
    size_t used = 0;
    for (size_t i = 0; i < transfer->from_n && used < TEXT_MAX / 2; i++) {
        if (transfer->from[i].rate == 0)
            continue;
        used += (size_t)snprintf(ret_text + used, TEXT_MAX - used, "%s%s %s", used > 0 ? ", " : "",
                                 transfer->from[i].node, CLI_SIZE(transfer->from[i].rate));
    }
}

static void fill_transfer(const struct layout *layout, const struct model *model, size_t i, struct row *row)
{
    const struct model_transfer *transfer = &model->transfers[i];
    const size_t volume_n = strlen(transfer->volume);
    double done = transfer->size == 0 ? 1 : (double)transfer->present / (double)transfer->size;
    (void)layout;
    if (strncmp(transfer->path, transfer->volume, volume_n) == 0 && transfer->path[volume_n] == '@')
        snprintf(row->texts[0], TEXT_MAX, "%s", transfer->path); /* VOL@TAG:/PATH */
    else if (transfer->path[0] != '\0')
        snprintf(row->texts[0], TEXT_MAX, "%s/%s", transfer->volume, transfer->path);
    else
        snprintf(row->texts[0], TEXT_MAX, "%s %.12s", transfer->volume, transfer->content);
    snprintf(row->texts[1], TEXT_MAX, "%s", transfer->to);
    cli_format_size(transfer->size, row->texts[2]);
    snprintf(row->texts[3], TEXT_MAX, "%d %%", (int)(done * 100));
    format_rate(transfer->rate, row->texts[4]);
    if (transfer->copies_known)
        snprintf(row->texts[5], TEXT_MAX, "%llu", (unsigned long long)transfer->copies);
    fill_feeds(transfer, row->texts[6]);
    if (transfer->stall[0] != '\0') {
        snprintf(row->texts[6], TEXT_MAX, "%s: %s", transfer->stall, model_stall_text(transfer->stall));
        row->style = SCREEN_ALARM;
    }
}

static const struct table {
    const struct column *columns;
    void (*fill)(const struct layout *layout, const struct model *model, size_t i, struct row *row);
} TABLES[LAYOUT_TABLES_N] = {
    [LAYOUT_VOLUMES] = {VOLUMES, fill_volume},
    [LAYOUT_NODES] = {NODES, fill_node},
    [LAYOUT_TRANSFERS] = {TRANSFERS, fill_transfer},
};

static size_t count_items(const struct model *model, size_t table)
{
    return table == LAYOUT_VOLUMES ? model->volumes_n
           : table == LAYOUT_NODES ? model->nodes_n
                                   : model->transfers_n;
}

/* Order */

static int compare_numbers(uint64_t a, uint64_t b) /* the larger first */
{
    return (a < b) - (a > b);
}

static int volumes_by_name(const void *a, const void *b)
{
    return strcmp(((const struct model_volume *)a)->name, ((const struct model_volume *)b)->name);
}
static int volumes_by_size(const void *a, const void *b)
{
    int rv = compare_numbers(((const struct model_volume *)a)->size, ((const struct model_volume *)b)->size);
    return rv != 0 ? rv : volumes_by_name(a, b);
}
static int volumes_by_commit(const void *a, const void *b)
{
    int rv = compare_numbers(((const struct model_volume *)a)->last_commit_ms,
                             ((const struct model_volume *)b)->last_commit_ms);
    return rv != 0 ? rv : volumes_by_name(a, b);
}

static int nodes_by_name(const void *a, const void *b)
{
    return strcmp(((const struct model_node *)a)->name, ((const struct model_node *)b)->name);
}
static int nodes_by_fetches(const void *a, const void *b)
{
    int rv =
        compare_numbers(((const struct model_node *)a)->fetching, ((const struct model_node *)b)->fetching);
    return rv != 0 ? rv : nodes_by_name(a, b);
}
static int nodes_by_rate(const void *a, const void *b)
{
    const struct model_node *x = a, *y = b;
    int rv = compare_numbers(x->receive_rate + x->send_rate, y->receive_rate + y->send_rate);
    return rv != 0 ? rv : nodes_by_name(a, b);
}

static int transfers_by_name(const void *a, const void *b)
{
    const struct model_transfer *x = a, *y = b;
    int rv = compare_numbers(x->stall[0] != '\0', y->stall[0] != '\0');
    if (rv == 0)
        rv = strcmp(x->volume, y->volume);
    if (rv == 0)
        rv = strcmp(x->path, y->path);
    return rv != 0 ? rv : strcmp(x->to, y->to);
}
static int transfers_by_size(const void *a, const void *b)
{
    const struct model_transfer *x = a, *y = b;
    int rv = compare_numbers(x->stall[0] != '\0', y->stall[0] != '\0');
    if (rv == 0)
        rv = compare_numbers(x->size, y->size);
    return rv != 0 ? rv : transfers_by_name(a, b);
}
static int transfers_by_rate(const void *a, const void *b)
{
    const struct model_transfer *x = a, *y = b;
    int rv = compare_numbers(x->stall[0] != '\0', y->stall[0] != '\0');
    if (rv == 0)
        rv = compare_numbers(x->rate, y->rate);
    return rv != 0 ? rv : transfers_by_name(a, b);
}

void layout_sort(const struct layout *layout, struct model *model)
{
    typedef int (*order)(const void *a, const void *b);
    static const order VOLUME_ORDERS[] = {volumes_by_commit, volumes_by_size, volumes_by_name};
    static const order NODE_ORDERS[] = {nodes_by_rate, nodes_by_fetches, nodes_by_name};
    static const order TRANSFER_ORDERS[] = {transfers_by_rate, transfers_by_size, transfers_by_name};
    if (model->volumes_n > 0)
        qsort(model->volumes, model->volumes_n, sizeof *model->volumes, VOLUME_ORDERS[layout->sort]);
    if (model->nodes_n > 0)
        qsort(model->nodes, model->nodes_n, sizeof *model->nodes, NODE_ORDERS[layout->sort]);
    if (model->transfers_n > 0)
        qsort(model->transfers, model->transfers_n, sizeof *model->transfers, TRANSFER_ORDERS[layout->sort]);
}

/* Drawing */

/* Its title, and as many items as there are rows for; the last row says how many are not shown. Returns the rows. */
static size_t draw_table(const struct layout *layout, const struct model *model, size_t which, size_t first,
                         size_t at, size_t rows, struct screen *screen)
{
    const struct table *table = &TABLES[which];
    size_t n = count_items(model, which), widths[FIELDS_MAX], shown = 0;
    struct row *row = malloc(sizeof *row);
    if (row == NULL || rows == 0) {
        free(row);
        return 0;
    }
    give_widths(table->columns, screen->columns, widths);
    screen_put(screen, at, 0, screen->columns, SCREEN_LEFT, SCREEN_TITLE, "");
    for (size_t i = 0, column = 0; i<FIELDS_MAX; column += widths[i]> 0 ? widths[i] + GAP : 0, i++)
        if (widths[i] > 0)
            screen_put(screen, at, column, widths[i],
                       table->columns[i].fit == SCREEN_END ? SCREEN_LEFT : table->columns[i].fit,
                       SCREEN_TITLE, table->columns[i].title);
    for (; shown + 1 < rows && first + shown < n; shown++) {
        if (shown + 2 == rows && first + shown + 1 < n) { /* the last row, and there are more */
            snprintf(row->texts[0], TEXT_MAX, "... and %zu more", n - first - shown);
            screen_put(screen, at + 1 + shown++, 0, screen->columns, SCREEN_LEFT, SCREEN_FAINT,
                       row->texts[0]);
            break;
        }
        for (size_t i = 0; i < FIELDS_MAX; i++)
            row->texts[i][0] = '\0';
        row->style = SCREEN_PLAIN;
        table->fill(layout, model, first + shown, row);
        for (size_t i = 0, column = 0; i<FIELDS_MAX; column += widths[i]> 0 ? widths[i] + GAP : 0, i++)
            if (widths[i] > 0)
                screen_put(screen, at + 1 + shown, column, widths[i], table->columns[i].fit, row->style,
                           row->texts[i]);
    }
    free(row);
    return 1 + shown;
}

/* What each table gets of the rows: all that it needs, or its share of what the others leave. */
static void share_rows(const struct model *model, size_t rows, size_t ret_rows[LAYOUT_TABLES_N])
{
    size_t open = LAYOUT_TABLES_N;
    bool given[LAYOUT_TABLES_N] = {false};
    for (bool changed = true; changed;) {
        changed = false;
        for (size_t i = 0; i < LAYOUT_TABLES_N; i++) {
            size_t needs = count_items(model, i) + 1;
            if (given[i] || needs > rows / open)
                continue;
            ret_rows[i] = needs;
            rows -= needs;
            given[i] = changed = true;
            if (--open == 0)
                return;
        }
    }
    for (size_t i = 0; i < LAYOUT_TABLES_N; i++)
        if (!given[i]) {
            ret_rows[i] = rows / open;
            rows -= rows / open;
            open--;
        }
}

static void draw_head(const struct layout *layout, const struct model *model, struct screen *screen)
{
    char text[CLI_MESSAGE_MAX + 64], time[CLI_TIME_TEXT];
    uint64_t receive_rate = 0;
    size_t alive = 0, still = 0, silent = 0;
    for (size_t i = 0; i < model->nodes_n; i++) {
        bool here =
            strcmp(model->nodes[i].state, "alive") == 0 || strcmp(model->nodes[i].state, "suspect") == 0;
        alive += here;
        silent += here && !model->nodes[i].answered;
        receive_rate += model->nodes[i].receive_rate;
    }
    for (size_t i = 0; i < model->transfers_n; i++)
        still += model->transfers[i].stall[0] != '\0';
    cli_format_time(layout->now_ms / 1000, time);
    snprintf(text, sizeof text, "%zu %s, %zu %s, %zu %s%s at %s/s", alive,
             replica_plural(alive, "node", "nodes"), model->volumes_n,
             replica_plural(model->volumes_n, "volume", "volumes"), model->transfers_n,
             replica_plural(model->transfers_n, "transfer", "transfers"),
             model->more_transfers ? " and more" : "", CLI_SIZE(receive_rate));
    screen_put(screen, 0, 0, screen->columns, SCREEN_LEFT, SCREEN_PLAIN, text);
    if (screen->columns > screen_width(text) + GAP + 8)
        screen_put(screen, 0, screen->columns - 8, 8, SCREEN_LEFT, SCREEN_PLAIN, time + 11);
    if (layout->notice[0] != '\0')
        snprintf(text, sizeof text, "%s", layout->notice);
    else if (model->problem[0] != '\0')
        snprintf(text, sizeof text, "%s", model->problem);
    else if (still > 0)
        snprintf(text, sizeof text, "%zu %s stalled; `remora cluster transfers` says what to do", still,
                 replica_plural(still, "transfer is", "transfers are"));
    else if (silent > 0)
        snprintf(text, sizeof text, "%zu %s not reported transfers yet", silent,
                 replica_plural(silent, "node has", "nodes have"));
    else
        return;

    const bool is_alarm = layout->notice[0] != '\0' || model->problem[0] != '\0' || still > 0;
    screen_put(screen, 1, 0, screen->columns, SCREEN_LEFT, is_alarm ? SCREEN_ALARM : SCREEN_FAINT, text);
}

/* A notice in the same row overwrites it. */
static void draw_prefetch(const struct model *model, struct screen *screen)
{
    char text[128];
    if (model->prefetched_bytes == 0)
        return;

    snprintf(text, sizeof text, "this node has prefetched %s, of which %s was never read",
             CLI_SIZE(model->prefetched_bytes), CLI_SIZE(model->unread_bytes));
    screen_put(screen, 1, 0, screen->columns, SCREEN_LEFT, SCREEN_PLAIN, text);
}

static void draw_keys(const struct layout *layout, struct screen *screen)
{
    static const char *const SORTS[] = {"rate", "size", "name"};
    char text[128];
    snprintf(text, sizeof text, "q quit  r s n by rate, size, name (%s)  tab one table  up down scroll",
             SORTS[layout->sort]);
    screen_put(screen, screen->rows - 1, 0, screen->columns, SCREEN_LEFT, SCREEN_FAINT, text);
}

size_t layout_rows(const struct model *model)
{
    return HEAD_ROWS + LAYOUT_TABLES_N + model->volumes_n + model->nodes_n + model->transfers_n;
}

void layout_draw(struct layout *layout, const struct model *model, struct screen *screen)
{
    size_t at = HEAD_ROWS, rows[LAYOUT_TABLES_N] = {0}, left = HEAD_ROWS + (layout->keys ? 1 : 0);
    left = screen->rows > left ? screen->rows - left : 0;
    screen_clear(screen);
    draw_prefetch(model, screen);
    draw_head(layout, model, screen);
    if (layout->table < LAYOUT_TABLES_N) {
        size_t n = count_items(model, layout->table);
        if (layout->scroll + left > n + 1)
            layout->scroll = n + 1 > left ? n + 1 - left : 0;
        draw_table(layout, model, layout->table, layout->scroll, at, left, screen);
    } else {
        share_rows(model, left, rows);
        for (size_t i = 0; i < LAYOUT_TABLES_N; i++)
            at += draw_table(layout, model, i, 0, at, rows[i], screen);
    }
    if (layout->keys && screen->rows > 0)
        draw_keys(layout, screen);
}
