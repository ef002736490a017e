#include "platform/process/text.h"

#include <string.h>

#define BOM "\xef\xbb\xbf"

static const struct quote {
    const char *open, *close;
} QUOTES[] = {{"\"", "\""}, {"'", "'"}, {"\u201c", "\u201d"}, {"\u2018", "\u2019"}};

static const char *const SPACES[] = {" ", "\t", "\r", "\n", "\u00a0", "\u200b", "\u202f"};

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

const char *node_text_check(const char *text, size_t n)
{
    /* Without a byte order mark, UTF-16 shows in the zero byte of each ASCII character. */
    if ((n >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0)) ||
        (n >= 4 && (text[0] == '\0') != (text[1] == '\0') && (text[0] == '\0') == (text[2] == '\0') &&
         (text[1] == '\0') == (text[3] == '\0')))
        return "is encoded as UTF-16; save it as UTF-8, or convert it with `iconv -f UTF-16 -t UTF-8`";
    return n > 0 && memchr(text, '\0', n) != NULL ? "is not text: it contains a NUL byte" : NULL;
}

size_t node_text_bom_size(const char *text)
{
    return starts_with(text, BOM) ? strlen(BOM) : 0;
}

char *node_text_next_line(char **rest)
{
    char *line = *rest, *end;
    if (line == NULL)
        return NULL;
    end = line + strcspn(line, "\r\n");
    *rest = *end == '\0' ? NULL : end + (starts_with(end, "\r\n") ? 2 : 1);
    *end = '\0';
    return line + node_text_bom_size(line);
}

/* The length of the white space character at the start of text, or 0. */
static size_t space_size(const char *text)
{
    for (size_t i = 0; i < sizeof SPACES / sizeof SPACES[0]; i++)
        if (starts_with(text, SPACES[i]))
            return strlen(SPACES[i]);
    return 0;
}

char *node_text_trim(char *text)
{
    char *end;
    while (space_size(text) > 0)
        text += space_size(text);
    end = text;
    for (char *at = text; *at != '\0';) {
        if (space_size(at) > 0)
            at += space_size(at);
        else
            end = ++at;
    }
    *end = '\0';
    return text;
}

void node_text_replace_spaces(char *text)
{
    for (; *text != '\0'; text++)
        memset(text, ' ', space_size(text));
}

static const struct quote *find_quote(const char *text)
{
    for (size_t i = 0; i < sizeof QUOTES / sizeof QUOTES[0]; i++)
        if (starts_with(text, QUOTES[i].open))
            return &QUOTES[i];
    return NULL;
}

/* Where the quote that text starts with is closed; NULL if there is no such pair. */
static char *find_closing(char *text, const struct quote *quote)
{
    return quote == NULL ? NULL : strstr(text + strlen(quote->open), quote->close);
}

void node_text_cut_comment(char *line)
{
    for (char *at = line; *at != '\0'; at++) {
        const bool follows_blank = at == line || at[-1] == ' ' || at[-1] == '\t';
        /* An apostrophe within a word, as in /home/o'brien, opens nothing. */
        char *closing =
            follows_blank || at[-1] == '=' || at[-1] == ',' ? find_closing(at, find_quote(at)) : NULL;
        if (closing != NULL) {
            at = closing;
        } else if (follows_blank && (*at == '#' || *at == ';')) {
            *at = '\0';
            return;
        }
    }
}

char *node_text_unquote(char *text)
{
    const struct quote *quote = find_quote(text);
    char *closing = find_closing(text, quote);
    if (closing == NULL || strcmp(closing, quote->close) != 0)
        return text;
    *closing = '\0';
    return text + strlen(quote->open);
}

bool node_text_starts_with_quote(const char *text)
{
    return find_quote(text) != NULL;
}
