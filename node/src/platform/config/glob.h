/* glob: a pattern of gitignore(5) against a path. Pure.
 *
 * "?" is any character, "*" any number of them, "[a-z]", "[!a-z]" and "[[:digit:]]" are one out of a set; none
 * of these matches a slash. "**" that stands for a whole part of the path is any number of parts, none
 * included. A backslash takes the special meaning from what follows it. Characters are bytes. */
#ifndef NODE_GLOB_H
#define NODE_GLOB_H

#include <stdbool.h>
#include <stddef.h>

/* The whole path must match. A pattern that is malformed (a set without end, a backslash at the end) matches
 * nothing. Takes at most (parts of the path) × (its length) × (the pattern's length) steps. */
bool node_glob(const char *pattern, const char *path);

/* A line of gitignore(5). */
struct node_glob_rule {
    char *text;     /* without "!", and without a slash at either end */
    size_t literal; /* bytes of it that are compared as they are, before the first special one */
    bool negative, directory, anywhere; /* anywhere: compared with the last part of a path */
};

/* The caller frees the rule's text. False: out of memory. */
bool node_glob_parse_rule(const char *pattern, struct node_glob_rule *ret_rule);
/* The last rule that matches, or NULL. */
const struct node_glob_rule *node_glob_find_rule(const struct node_glob_rule *rules, size_t n,
                                                 const char *path, bool directory);
/* Whether the rules of --include select a path or one of its parents. Without rules, everything is selected. */
bool node_glob_includes(const struct node_glob_rule *rules, size_t n, const char *path, bool directory);

#endif
