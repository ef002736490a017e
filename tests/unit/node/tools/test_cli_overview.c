/* What `remora top` shows where not all fits, and that any change of a screen is written so that a terminal shows it. */
#include "tools/cli/overview/layout.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define ROWS_MAX 400

/* A page as lines, each NUL-terminated. */
struct page {
    char *text;
    const char *lines[ROWS_MAX];
    size_t n;
};

static struct model make_model(size_t volumes, size_t nodes, size_t transfers)
{
    struct model model = {.volumes = calloc(volumes + 1, sizeof *model.volumes),
                          .nodes = calloc(nodes + 1, sizeof *model.nodes),
                          .transfers = calloc(transfers + 1, sizeof *model.transfers),
                          .volumes_n = volumes,
                          .nodes_n = nodes,
                          .transfers_n = transfers};
    assert_true(model.volumes != NULL && model.nodes != NULL && model.transfers != NULL);
    for (size_t i = 0; i < volumes; i++)
        snprintf(model.volumes[i].name, MODEL_NAME, "volume-%03zu", i);
    for (size_t i = 0; i < nodes; i++) {
        snprintf(model.nodes[i].name, MODEL_NAME, "node-%03zu", i);
        snprintf(model.nodes[i].state, MODEL_NAME, "alive");
        model.nodes[i].answered = true;
    }
    for (size_t i = 0; i < transfers; i++) {
        snprintf(model.transfers[i].volume, MODEL_NAME, "transfer-%03zu", i);
        model.transfers[i].path = strdup("f");
    }
    return model;
}

static struct page draw(struct layout *layout, const struct model *model, size_t columns, size_t rows)
{
    struct screen screen = {0};
    struct page page = {0};
    size_t size;
    FILE *out = open_memstream(&page.text, &size);
    assert_non_null(out);
    assert_int_equal(screen_resize(&screen, columns, rows), 0);
    layout_draw(layout, model, &screen);
    screen_print(&screen, out);
    fclose(out);
    screen_close(&screen);
    for (char *line = strtok(page.text, "\n"); line != NULL && page.n < ROWS_MAX; line = strtok(NULL, "\n"))
        page.lines[page.n++] = line; /* without empty ones */
    return page;
}

static size_t count(const struct page *page, const char *beginning)
{
    size_t n = 0;
    for (size_t i = 0; i < page->n; i++)
        n += strncmp(page->lines[i], beginning, strlen(beginning)) == 0;
    return n;
}

static struct layout all_tables(void)
{
    return (struct layout){.table = LAYOUT_TABLES_N, .notice = "", .keys = true};
}

/* 24 rows: two of the head, one of the keys, seven for each table, of which the last says what is missing. */
static void tables_share_what_there_is(void **state)
{
    struct model model = make_model(50, 300, 100);
    struct layout layout = all_tables();
    struct page page = draw(&layout, &model, 80, 24);
    (void)state;
    assert_int_equal(count(&page, "volume-"), 5);
    assert_int_equal(count(&page, "node-"), 5);
    assert_int_equal(count(&page, "transfer-"), 5);
    assert_int_equal(count(&page, "... and 45 more"), 1);
    assert_int_equal(count(&page, "... and 295 more"), 1);
    assert_int_equal(count(&page, "... and 95 more"), 1);
    free(page.text);
    model_close(&model);
}

/* One that needs little leaves the rest to the others. */
static void small_tables_leave_room(void **state)
{
    struct model model = make_model(1, 300, 0);
    struct layout layout = all_tables();
    struct page page = draw(&layout, &model, 80, 24);
    (void)state;
    assert_int_equal(count(&page, "volume-"), 1);
    assert_int_equal(count(&page, "node-"),
                     24 - 3 - 2 - 1 - 2); /* head and keys, volumes, transfers, title and last row */
    free(page.text);
    model_close(&model);
}

/* Scrolling ends where the last row is in sight. */
static void one_table_scrolls(void **state)
{
    struct model model = make_model(1, 300, 0);
    struct layout layout = {.table = LAYOUT_NODES, .notice = "", .keys = true, .scroll = 100000};
    struct page page = draw(&layout, &model, 80, 24);
    (void)state;
    assert_int_equal(count(&page, "node-"), 20);
    assert_int_equal(count(&page, "node-299"), 1);
    assert_int_equal(count(&page, "..."), 0);
    assert_int_equal(layout.scroll, 280);
    free(page.text);
    layout.scroll = 0;
    page = draw(&layout, &model, 80, 24);
    assert_int_equal(count(&page, "node-000"), 1);
    assert_int_equal(count(&page, "... and 281 more"), 1);
    free(page.text);
    model_close(&model);
}

static void every_size_is_drawn(void **state)
{
    struct model model = make_model(5, 5, 5);
    struct layout layout = all_tables();
    (void)state;
    for (size_t columns = 1; columns < 210; columns += columns < 20 ? 1 : 13)
        for (size_t rows = 1; rows < 70; rows += rows < 30 ? 1 : 7) {
            struct page page = draw(&layout, &model, columns, rows);
            for (size_t i = 0; i < page.n; i++)
                assert_true(screen_width(page.lines[i]) <= columns);
            free(page.text);
        }
    model_close(&model);
}

/* What a terminal of one row shows after bytes that move to a column, write, or clear to the end. */
static void follow(char *line, size_t columns, const struct replica_buffer *bytes)
{
    size_t at = 0;
    for (size_t i = 0; i < bytes->size; i++) {
        unsigned row, column;
        int n = 0;
        char sequence[32] = "";
        if (bytes->data[i] != '\x1b') {
            assert_true(at < columns);
            line[at++] = (char)bytes->data[i];
            continue;
        }
        for (size_t j = 0; j + 1 < sizeof sequence && i + j < bytes->size; j++)
            sequence[j] = (char)bytes->data[i + j];
        if (sscanf(sequence, "\x1b[%u;%uH%n", &row, &column, &n) == 2 && n > 0) {
            assert_int_equal(row, 1);
            at = column - 1;
        } else if (strncmp(sequence, "\x1b[K", 3) == 0) {
            memset(line + at, ' ', columns - at);
            n = 3;
        } else {
            n = (int)strcspn(sequence, "m") + 1; /* a style */
        }
        i += (size_t)n - 1;
    }
}

/* A thousand changes at random places: the terminal always shows what was put. */
static void changes_arrive(void **state)
{
    enum { COLUMNS = 60 };
    struct screen screen = {0};
    struct replica_buffer bytes;
    char line[COLUMNS];
    unsigned random = 1;
    (void)state;
    replica_buffer_init(&bytes);
    memset(line, '?', sizeof line);
    assert_int_equal(screen_resize(&screen, COLUMNS, 1), 0);
    for (int i = 0; i < 1000; i++) {
        char text[16] = "";
        size_t width;
        random = random * 1103515245 + 12345;
        width = random >> 16 & 15;
        memset(text, "ab  "[random >> 20 & 3], width > 0 ? width - 1 : 0);
        screen_put(&screen, 0, (random >> 24) % COLUMNS, width, SCREEN_LEFT, (random >> 22) % SCREEN_STYLES_N,
                   text);
        if (i % 3 != 0)
            continue;
        replica_buffer_clear(&bytes);
        screen_update(&screen, &bytes);
        follow(line, COLUMNS, &bytes);
        for (size_t j = 0; j < COLUMNS; j++)
            assert_int_equal(line[j], screen.cells[j].glyph[0]);
    }
    replica_buffer_clear(&bytes);
    screen_update(&screen, &bytes);
    assert_int_equal(bytes.size, 0); /* nothing has changed */
    replica_buffer_close(&bytes);
    screen_close(&screen);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tables_share_what_there_is),
        cmocka_unit_test(small_tables_leave_room),
        cmocka_unit_test(one_table_scrolls),
        cmocka_unit_test(every_size_is_drawn),
        cmocka_unit_test(changes_arrive),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
