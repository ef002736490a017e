#include "platform/process/quote.h"

#include <stdbool.h>
#include <string.h>

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+,:@"

struct node_quoted node_quote_path(const char *path)
{
    const bool is_plain = path[0] != '\0' && path[strspn(path, PLAIN)] == '\0';
    const char *quote = is_plain ? "" : "'";
    struct node_quoted quoted;
    char *end = stpcpy(quoted.text, quote);
    for (size_t i = 0; i < PATH_MAX && path[i] != '\0'; i++)
        if (path[i] == '\'')
            end = stpcpy(end, "'\\''");
        else
            *end++ = path[i];
    (void)stpcpy(end, quote);
    return quoted;
}
