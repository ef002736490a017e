/* text: the files that people write with an editor (settings, keys, ignore patterns), as editors on any system save
 * them. Text is changed in place. Any thread. */
#ifndef NODE_TEXT_H
#define NODE_TEXT_H

#include <stdbool.h>
#include <stddef.h>

/* NULL if the n bytes can be read as text. Otherwise a static phrase to follow the file's name, which gives the cause
 * and the remedy: "is encoded as UTF-16 ...". */
const char *node_text_check(const char *text, size_t n);

/* The length of the UTF-8 byte order mark at the start of text (NUL-terminated), or 0. */
size_t node_text_bom_size(const char *text);

/* Cuts the next line off *rest, as strsep(3) does; NULL after the last one. A line ends with LF, CR LF or CR. A byte
 * order mark is skipped on every line, because files get concatenated. */
char *node_text_next_line(char **rest);

/* Removes white space at both ends, including the no-break and zero-width spaces that come with pasted text. */
char *node_text_trim(char *text);

/* Overwrites each of those special spaces within text with ASCII spaces. Not for paths, which may contain them. */
void node_text_replace_spaces(char *text);

/* Ends line at its comment: a "#" or ";" that is outside quotes, and at the start or after a blank. */
void node_text_cut_comment(char *line);

/* If text is one quoted string ('a', "a", or with typographic quotes), returns its inside; otherwise text. There are
 * no escape sequences. */
char *node_text_unquote(char *text);
bool node_text_starts_with_quote(const char *text);

#endif
