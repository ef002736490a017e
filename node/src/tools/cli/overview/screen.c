#include "tools/cli/overview/screen.h"

#include "replica/error.h"
#include "tools/cli/overview/glyph.h"

#include <langinfo.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DOTS   "..."
#define DOTS_N 3
#define JUMP_MIN                                                                                             \
    8 /* cells that stayed the same are written again if moving the cursor past them takes as many bytes */

/* The page that programs have for themselves; no cursor; a last column that does not wrap. And back. */
#define ENTER "\x1b[?1049h\x1b[?25l\x1b[?7l\x1b[0m\x1b[2J"
#define LEAVE "\x1b[0m\x1b[?7h\x1b[?25h\x1b[?1049l"

void screen_use_locale(void)
{
    if (setlocale(LC_CTYPE, "") == NULL || strcmp(nl_langinfo(CODESET), "UTF-8") != 0) {
        const char *name = getenv("LC_ALL");
        if (name == NULL || name[0] == '\0')
            name = getenv("LC_CTYPE");
        if (name == NULL || name[0] == '\0')
            name = getenv("LANG");
        /* A locale that is named and not installed: the terminal speaks UTF-8 all the same */
        if (name != NULL && (strstr(name, "UTF-8") != NULL || strstr(name, "utf8") != NULL))
            (void)setlocale(LC_CTYPE, "C.UTF-8");
    }
}

static const struct screen_cell BLANK = {" ", SCREEN_PLAIN};

static struct screen_cell *new_cells(size_t n, struct screen_cell cell)
{
    struct screen_cell *cells = calloc(n, sizeof *cells);
    for (size_t i = 0; cells != NULL && i < n; i++)
        cells[i] = cell;
    return cells;
}

int screen_resize(struct screen *screen, size_t columns, size_t rows)
{
    size_t n;
    columns = columns < SCREEN_COLUMNS_MAX ? columns : SCREEN_COLUMNS_MAX;
    rows = rows < SCREEN_ROWS_MAX ? rows : SCREEN_ROWS_MAX;
    n = columns * rows + 1;
    free(screen->cells);
    free(screen->shown);
    screen->cells = new_cells(n, BLANK);
    screen->shown = new_cells(n, (struct screen_cell){"??", SCREEN_PLAIN});
    if (screen->cells == NULL || screen->shown == NULL) {
        screen->columns = screen->rows = 0;
        return REPLICA_E_NOMEM;
    }
    screen->columns = columns;
    screen->rows = rows;
    return 0;
}

void screen_clear(struct screen *screen)
{
    for (size_t i = 0; i < screen->columns * screen->rows; i++)
        screen->cells[i] = BLANK;
}

void screen_close(struct screen *screen)
{
    free(screen->cells);
    free(screen->shown);
    screen->cells = screen->shown = NULL;
    screen->columns = screen->rows = 0;
}

/* Putting */

size_t screen_width(const char *text)
{
    struct glyph glyph;
    size_t width = 0;
    while (*text != '\0') {
        text += glyph_take(text, &glyph);
        width += glyph.width;
    }
    return width;
}

/* As many of the text's characters as fit into width cells. Returns the cells. */
static size_t put_glyphs(struct screen_cell *cells, size_t width, enum screen_style style, const char *text)
{
    struct glyph glyph;
    size_t used = 0;
    while (*text != '\0') {
        text += glyph_take(text, &glyph);
        if (used + glyph.width > width)
            break;
        if (glyph.width == 0)
            continue;
        memcpy(cells[used].glyph, glyph.text, sizeof glyph.text);
        cells[used].style = (uint8_t)style;
        if (glyph.width == 2)
            cells[used + 1] = (struct screen_cell){"", (uint8_t)style};
        used += glyph.width;
    }
    return used;
}

/* Where the last characters of text begin that fit into width cells. */
static const char *find_end(const char *text, size_t width)
{
    size_t left = screen_width(text);
    struct glyph glyph;
    while (left > width) {
        text += glyph_take(text, &glyph);
        left -= glyph.width;
    }
    return text;
}

void screen_put(struct screen *screen, size_t row, size_t column, size_t width, enum screen_fit fit,
                enum screen_style style, const char *text)
{
    struct screen_cell *cells;
    size_t needed = screen_width(text), used;
    if (row >= screen->rows || column >= screen->columns)
        return;
    if (width > screen->columns - column)
        width = screen->columns - column;
    cells = screen->cells + row * screen->columns + column;
    for (size_t i = 0; i < width; i++)
        cells[i] = (struct screen_cell){" ", (uint8_t)style};
    if (needed <= width) {
        put_glyphs(cells + (fit == SCREEN_RIGHT ? width - needed : 0), needed, style, text);
    } else if (width <= DOTS_N) {
        put_glyphs(cells, width, style, text);
    } else if (fit == SCREEN_END) {
        used = put_glyphs(cells, DOTS_N, style, DOTS);
        put_glyphs(cells + used, width - used, style, find_end(text, width - DOTS_N));
    } else {
        used = put_glyphs(cells, width - DOTS_N, style, text);
        put_glyphs(cells + used, DOTS_N, style, DOTS);
    }
}

/* Showing */

static const char *sequence(const struct screen *screen, uint8_t style)
{
    static const char *const PLAIN[SCREEN_STYLES_N] = {
        [SCREEN_PLAIN] = "\x1b[0m", [SCREEN_TITLE] = "\x1b[0;7m", [SCREEN_FAINT] = "\x1b[0;2m",
        [SCREEN_GOOD] = "\x1b[0m",  [SCREEN_ALARM] = "\x1b[0;1m",
    };
    static const char *const COLOURED[SCREEN_STYLES_N] = {
        [SCREEN_PLAIN] = "\x1b[0m",   [SCREEN_TITLE] = "\x1b[0;7m",    [SCREEN_FAINT] = "\x1b[0;2m",
        [SCREEN_GOOD] = "\x1b[0;32m", [SCREEN_ALARM] = "\x1b[0;1;31m",
    };
    return (screen->colours ? COLOURED : PLAIN)[style];
}

static void write_text(struct replica_buffer *out, const char *text)
{
    replica_buffer_append(out, text, strlen(text));
}

static bool same(const struct screen_cell *a, const struct screen_cell *b)
{
    return a->style == b->style && strcmp(a->glyph, b->glyph) == 0;
}

/* From there to the end of the row there is nothing. */
static bool is_blank(const struct screen_cell *cells, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (!same(&cells[i], &BLANK))
            return false;
    return true;
}

struct pen {
    size_t column; /* where the terminal will write next; SIZE_MAX: not sure */
    uint8_t style; /* SCREEN_STYLES_N: not known */
};

static void move_to(struct replica_buffer *out, struct pen *pen, size_t row, size_t column)
{
    char text[48];
    if (pen->column == column)
        return;
    snprintf(text, sizeof text, "\x1b[%zu;%zuH", row + 1, column + 1);
    write_text(out, text);
    pen->column = column;
}

static void use_style(const struct screen *screen, struct replica_buffer *out, struct pen *pen, uint8_t style)
{
    if (pen->style != style)
        write_text(out, sequence(screen, style));
    pen->style = style;
}

/* Returns how many cells the character takes. Terminals do not agree on how wide some are: behind those that are not
 * ASCII the next one that is gets its place named. */
static size_t write_cell(const struct screen *screen, struct replica_buffer *out, struct pen *pen, size_t row,
                         size_t column)
{
    const struct screen_cell *cell = &screen->cells[row * screen->columns + column];
    size_t left = screen->columns - column, width = left > 1 && cell[1].glyph[0] == '\0' ? 2 : 1;
    bool sure =
        (unsigned char)cell->glyph[0] < 0x80 || (left > width && (unsigned char)cell[width].glyph[0] >= 0x80);
    move_to(out, pen, row, column);
    use_style(screen, out, pen, cell->style);
    write_text(out, cell->glyph);
    pen->column = sure ? column + width : SIZE_MAX;
    return width;
}

static void update_row(struct screen *screen, struct replica_buffer *out, struct pen *pen, size_t row)
{
    const struct screen_cell *cells = screen->cells + row * screen->columns,
                             *shown = screen->shown + row * screen->columns;
    size_t at = 0, n = screen->columns;
    pen->column = SIZE_MAX;
    while (at < n) {
        size_t from = at;
        if (same(&cells[at], &shown[at])) {
            at++;
            continue;
        }
        if (n - at > JUMP_MIN && is_blank(cells + at, n - at)) {
            move_to(out, pen, row, at);
            use_style(screen, out, pen, SCREEN_PLAIN);
            write_text(out, "\x1b[K");
            return;
        }
        if (pen->column <= at && at - pen->column < JUMP_MIN)
            from = pen->column; /* what stayed the same in between costs less than a jump */
        while (from > 0 && cells[from].glyph[0] == '\0')
            from--;
        while (from <= at)
            from += write_cell(screen, out, pen, row, from);
        at = from;
    }
}

void screen_update(struct screen *screen, struct replica_buffer *out)
{
    struct pen pen = {SIZE_MAX, SCREEN_STYLES_N};
    for (size_t row = 0; row < screen->rows; row++)
        update_row(screen, out, &pen, row);
    if (pen.style != SCREEN_STYLES_N && pen.style != SCREEN_PLAIN)
        write_text(out, sequence(screen, SCREEN_PLAIN));
    memcpy(screen->shown, screen->cells, screen->columns * screen->rows * sizeof *screen->cells);
}

void screen_print(const struct screen *screen, FILE *out)
{
    for (size_t row = 0; row < screen->rows; row++) {
        const struct screen_cell *cells = screen->cells + row * screen->columns;
        size_t n = screen->columns;
        while (n > 0 && strcmp(cells[n - 1].glyph, " ") == 0)
            n--;
        for (size_t i = 0; i < n; i++)
            fputs(cells[i].glyph, out);
        fputc('\n', out);
    }
}

/* The terminal */

int screen_take(struct screen *screen, struct replica_buffer *out)
{
    struct termios modes;
    if (screen->taken)
        return 0;
    if (tcgetattr(STDOUT_FILENO, &screen->before) != 0)
        return REPLICA_E_IO;
    modes = screen->before;
    modes.c_lflag &=
        ~(tcflag_t)(ICANON | ECHO); /* signals stay: Ctrl-C and Ctrl-Z mean what they always do */
    modes.c_cc[VMIN] = 0;
    modes.c_cc[VTIME] = 0;
    modes.c_cc[VQUIT] = _POSIX_VDISABLE; /* it would end us without a chance to tidy up */
    if (tcsetattr(STDOUT_FILENO, TCSANOW, &modes) != 0)
        return REPLICA_E_IO;
    screen->taken = true;
    write_text(out, ENTER);
    return 0;
}

void screen_give_back(struct screen *screen, struct replica_buffer *out)
{
    if (!screen->taken)
        return;
    write_text(out, LEAVE);
    (void)tcsetattr(STDOUT_FILENO, TCSANOW, &screen->before); /* not once all is written: that may never be */
    screen->taken = false;
}
