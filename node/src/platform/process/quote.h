/* quote: paths in commands that a message suggests. Another user may have chosen the name, and the reader pastes it into a shell. */
#ifndef NODE_QUOTE_H
#define NODE_QUOTE_H

#include <limits.h>

struct node_quoted {
    char text[4 * PATH_MAX + sizeof "''"];
};

/* The path as one word for a POSIX shell, with quotes only if it needs them. Bytes beyond PATH_MAX are dropped. */
struct node_quoted node_quote_path(const char *path);

#endif
