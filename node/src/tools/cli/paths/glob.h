/* glob: a pattern of gitignore(5) against a path. Pure.
 *
 * "?" is any character, "*" any number of them, "[a-z]", "[!a-z]" and "[[:digit:]]" are one out of a set; none
 * of these matches a slash. "**" that stands for a whole part of the path is any number of parts, none
 * included. A backslash takes the special meaning from what follows it. Characters are bytes. */
#ifndef CLI_GLOB_H
#define CLI_GLOB_H

#include <stdbool.h>

/* The whole path must match. A pattern that is malformed (a set without end, a backslash at the end) matches
 * nothing. Takes at most (parts of the path) × (its length) × (the pattern's length) steps. */
bool cli_glob(const char *pattern, const char *path);

#endif
