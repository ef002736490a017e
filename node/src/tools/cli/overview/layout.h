/* layout: what `remora top` shows of a model, on a grid of any size. Pure. */
#ifndef CLI_OVERVIEW_LAYOUT_H
#define CLI_OVERVIEW_LAYOUT_H

#include "tools/cli/overview/model.h"
#include "tools/cli/overview/screen.h"

enum layout_sort { LAYOUT_BY_RATE, LAYOUT_BY_SIZE, LAYOUT_BY_NAME };
enum layout_table { LAYOUT_VOLUMES, LAYOUT_NODES, LAYOUT_TRANSFERS, LAYOUT_TABLES_N };

struct layout {
    enum layout_sort sort;
    size_t table;  /* the only one shown; LAYOUT_TABLES_N: all of them */
    size_t scroll; /* rows of that one above the first that is shown; kept within it by layout_draw */
    int64_t now_ms;
    const char *notice; /* "": all is well; else the node is away, and the model is an old one */
    bool keys;          /* a line tells them */
};

/* Those that stand still come first, then by what sort says. */
void layout_sort(const struct layout *layout, struct model *model);
/* Rows that all tables need. */
size_t layout_rows(const struct model *model);
void layout_draw(struct layout *layout, const struct model *model, struct screen *screen);

#endif
