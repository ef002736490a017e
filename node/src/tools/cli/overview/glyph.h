/* glyph: one character of a text that somebody else wrote, as a terminal may get it. */
#ifndef CLI_OVERVIEW_GLYPH_H
#define CLI_OVERVIEW_GLYPH_H

#include <stddef.h>

struct glyph {
    char text[5]; /* UTF-8, NUL-terminated */
    size_t width; /* columns: 0, 1 or 2 */
};

/* The first character of text, which is not empty; returns how many bytes it takes. Control characters, bytes that are
 * no UTF-8, and all that the terminal's locale lacks are "?". What has no width of its own (accents that
 * combine, marks that turn the direction of a line) is left out: width 0. */
size_t glyph_take(const char *text, struct glyph *ret_glyph);

#endif
