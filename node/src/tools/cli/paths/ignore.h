/* ignore: which entries of a tree are left out, by the rules of gitignore(5): the last pattern that matches
 * decides, "!" takes back, "/" at the end means directories only, a pattern with another "/" is relative to
 * where it was written. What lies in a directory that is left out is never asked for.
 *
 * Patterns come from three places. Those of --exclude decide first, then the ignore files of the directories,
 * the innermost first, then --exclude-from. */
#ifndef CLI_IGNORE_H
#define CLI_IGNORE_H

#include <stdbool.h>
#include <stddef.h>

#define CLI_IGNORE_NAME ".remoraignore"
#define CLI_IGNORE_FILE_SIZE                                                                                 \
    ((size_t)16 << 20) /* each pattern is tried on each path: more would take for ever */

struct cli;
struct node_glob_rule;

/* Patterns of one origin. {0}: none. */
struct cli_ignore_list {
    struct node_glob_rule *patterns;
    size_t n, capacity;
    size_t base;                         /* bytes of a path before the part that they are compared with */
    const struct cli_ignore_list *above; /* of a directory: what the directories above it say */
};

struct cli_ignore {
    struct cli_ignore_list options, files; /* --exclude, --exclude-from */
    struct cli_ignore_list **directories;
    size_t n, capacity;
};

/* The patterns that the verb's options give. 0 or an exit code, after saying why; closed by cli_ignore_close
 * either way. */
int cli_ignore_init(const struct cli *cli, struct cli_ignore *ret_ignore);
void cli_ignore_close(struct cli_ignore *ignore);

/* Reads the ignore file of a directory, `path` of the tree, whose local path is `local`. above: what holds in
 * the directory that it lies in, or NULL. *ret_list: what holds in this one; the ignore's. 0 or an exit code.
 */
int cli_ignore_enter(struct cli_ignore *ignore, const char *path, const char *local,
                     const struct cli_ignore_list *above, const struct cli_ignore_list **ret_list);

/* Whether an entry is left out. path: relative to the root of the tree, without a slash at either end; list:
 * what holds in the directory that it lies in, or NULL. */
bool cli_ignore_matches(const struct cli_ignore *ignore, const struct cli_ignore_list *list, const char *path,
                        bool directory);

/* Whether there is no pattern at all, as far as was entered. */
bool cli_ignore_is_empty(const struct cli_ignore *ignore);

/* A pattern as it is written, and all that a file has. 0 or an exit code. */
int cli_ignore_add(struct cli_ignore_list *list, const char *pattern);
/* text is changed, and has room for one byte behind its size. */
int cli_ignore_add_lines(struct cli_ignore_list *list, char *text, size_t size);
void cli_ignore_list_close(struct cli_ignore_list *list);

#endif
