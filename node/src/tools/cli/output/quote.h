/* quote: paths in commands that a message suggests. Another user may have chosen the name, and the reader pastes it into a shell. */
#ifndef CLI_QUOTE_H
#define CLI_QUOTE_H

#include <limits.h>

struct cli_quoted {
    char text[4 * PATH_MAX + sizeof "''"];
};

/* The path as one word for a POSIX shell, with quotes only if it needs them. Bytes beyond PATH_MAX are dropped. */
struct cli_quoted cli_quote_path(const char *path);

#endif
