#include "tools/cli/overview/glyph.h"

#include "client/json.h"

#include <string.h>
#include <wchar.h>

/* The code point that begins at text, and its bytes; 0: it is no UTF-8 (overlong forms and surrogates are none). */
static size_t decode(const unsigned char *text, wchar_t *ret_point)
{
    const size_t n = json_utf8_length(text, text[0] == 0 ? 1 : strnlen((const char *)text, 4));
    unsigned long point = n < 2 ? text[0] : text[0] & (0x7fu >> n);
    for (size_t i = 1; i < n; i++)
        point = point << 6 | (text[i] & 0x3f);
    *ret_point = (wchar_t)point;
    return n;
}

size_t glyph_take(const char *text, struct glyph *ret_glyph)
{
    wchar_t point = 0;
    size_t n = decode((const unsigned char *)text, &point);
    int width = n == 0 ? -1 : wcwidth(point);
    *ret_glyph = (struct glyph){.text = "?", .width = 1};
    if (width < 0)
        return n == 0 ? 1 : n;
    memset(ret_glyph->text, 0, sizeof ret_glyph->text);
    memcpy(ret_glyph->text, text, n);
    ret_glyph->width = (size_t)width;
    return n;
}
