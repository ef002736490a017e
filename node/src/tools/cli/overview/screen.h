/* screen: a terminal as a grid of characters, of which only those that changed are written; and its modes, taken and
 * given back. What is put on it is tame: nothing in a text can steer the terminal. */
#ifndef CLI_OVERVIEW_SCREEN_H
#define CLI_OVERVIEW_SCREEN_H

#include "replica/buffer.h"

#include <stdio.h>
#include <termios.h>

#define SCREEN_COLUMNS_MAX 500 /* more of a terminal stays empty */
#define SCREEN_ROWS_MAX    300

enum screen_style {
    SCREEN_PLAIN,
    SCREEN_TITLE, /* of a table */
    SCREEN_FAINT,
    SCREEN_GOOD,
    SCREEN_ALARM,
    SCREEN_STYLES_N
};

struct screen_cell {
    char glyph[5]; /* UTF-8, NUL-terminated; "" behind a wide one, which takes two cells */
    uint8_t style;
};

struct screen {
    size_t columns, rows;
    struct screen_cell *cells; /* as it is to be: rows × columns */
    struct screen_cell *shown; /* as it is; its glyphs are "?" + "?" where that is not known */
    bool colours;
    bool taken; /* the terminal is in our modes */
    struct termios before;
};

/* Errors: NOMEM. Whatever was shown is written anew. */
int screen_resize(struct screen *screen, size_t columns, size_t rows);
void screen_clear(struct screen *screen);
void screen_close(struct screen *screen);

/* Columns that text takes. */
size_t screen_width(const char *text);

enum screen_fit {
    SCREEN_LEFT,
    SCREEN_RIGHT,
    SCREEN_END
}; /* END: left, and what is too long loses its beginning */
/* Text into so many cells from there on. What does not fit is cut, and shows that by dots; what lies outside the
 * screen is left out. */
void screen_put(struct screen *screen, size_t row, size_t column, size_t width, enum screen_fit fit,
                enum screen_style style, const char *text);

/* What makes the terminal show the cells; they count as shown. */
void screen_update(struct screen *screen, struct replica_buffer *out);
/* The same as lines of text, without any escape. */
void screen_print(const struct screen *screen, FILE *out);

/* The terminal of descriptors 0 and 1: other modes, other page, no cursor; and back, as it was. Either is harmless if
 * it is so already. Errors: IO. */
int screen_take(struct screen *screen, struct replica_buffer *out);
void screen_give_back(struct screen *screen, struct replica_buffer *out);

/* Characters as this process's locale says. Once, before anything is put. */
void screen_use_locale(void);

#endif
