#include "tools/cli/paths/ignore.h"

#include "platform/config/glob.h"
#include "platform/process/text.h"
#include "tools/cli/cli.h"
#include "tools/cli/paths/path.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Patterns */

int cli_ignore_add(struct cli_ignore_list *list, const char *pattern)
{
    if (replica_grow(&list->patterns, list->n, &list->capacity, sizeof list->patterns[0]) != 0 ||
        !node_glob_parse_rule(pattern, &list->patterns[list->n]))
        return cli_no_memory();
    list->n++;
    return 0;
}

/* Spaces at the end are not meant, unless there is a backslash before them. */
static void trim(char *line)
{
    char *end = line;
    for (char *at = line; *at != '\0'; at++) {
        if (*at == '\\' && at[1] != '\0')
            at++;
        else if (*at == ' ')
            continue;
        end = at + 1;
    }
    *end = '\0';
}

/* CR ends lines only in a file without LF between lines. Elsewhere it belongs to a pattern, as in git: macOS has files
 * named "Icon\r". */
static void convert_line_ends(char *text, const char *end)
{
    const char *newline = strchr(text, '\n');
    if (newline != NULL && newline + 1 != end)
        return;
    while ((text = strchr(text, '\r')) != NULL)
        *text = '\n';
}

int cli_ignore_add_lines(struct cli_ignore_list *list, char *text, size_t size)
{
    char *end = text + size;
    int code = 0;
    *end = '\0';
    text += node_text_bom_size(text);
    convert_line_ends(text, end);
    while (code == 0 && text < end) {
        char *line = text, *newline = memchr(text, '\n', (size_t)(end - text));
        if (newline == NULL)
            newline = end;
        text = newline + 1;
        if (newline > line && newline[-1] == '\r')
            newline--;
        *newline = '\0'; /* the caller has room for one more byte */
        trim(line);
        if (line[0] != '\0' && line[0] != '#')
            code = cli_ignore_add(list, line);
    }
    return code;
}

/* The pattern that decides, or NULL. */
static const struct node_glob_rule *find_pattern(const struct cli_ignore_list *list, const char *path,
                                                 bool directory)
{
    return node_glob_find_rule(list->patterns, list->n, path + list->base, directory);
}

bool cli_ignore_matches(const struct cli_ignore *ignore, const struct cli_ignore_list *list, const char *path,
                        bool directory)
{
    const struct node_glob_rule *found = find_pattern(&ignore->options, path, directory);
    for (; found == NULL && list != NULL; list = list->above)
        found = find_pattern(list, path, directory);
    if (found == NULL)
        found = find_pattern(&ignore->files, path, directory);
    return found != NULL && !found->negative;
}

bool cli_ignore_is_empty(const struct cli_ignore *ignore)
{
    return ignore->options.n == 0 && ignore->files.n == 0 && ignore->n == 0;
}

/* Files of patterns */

/* All of it, with room for one byte more. 0, an exit code, or -1: errno. */
static int read_file(int fd, const char *path, char **ret_text, size_t *ret_size)
{
    char *text = NULL;
    size_t size = 0, capacity = 0;
    ssize_t n;
    do {
        if (size == capacity) {
            char *grown = realloc(text, (capacity = capacity == 0 ? 4096 : 2 * capacity) + 1);
            if (grown == NULL) {
                free(text);
                return cli_no_memory();
            }
            text = grown;
        }
        n = read(fd, text + size, capacity - size);
        size += n > 0 ? (size_t)n : 0;
    } while ((n > 0 && size <= CLI_IGNORE_FILE_SIZE) || (n < 0 && errno == EINTR && !cli_interrupted()));
    if (n == 0) {
        *ret_text = text;
        *ret_size = size;
        return 0;
    }
    free(text);
    return n < 0 ? -1
                 : cli_fail(CLI_NO_SPACE, "%s: more than %zu MiB of patterns", path,
                            CLI_IGNORE_FILE_SIZE >> 20);
}

/* The rules of gitignore make a trailing comment or tab a part of the pattern, which then excludes nothing. */
static void warn_of_tails(const struct cli_ignore_list *list, size_t from, const char *path)
{
    for (size_t i = from; i < list->n; i++) {
        const char *text = list->patterns[i].text;
        if (strstr(text, " # ") != NULL || strstr(text, "\t#") != NULL)
            cli_warn("%s: \"%s\" is one pattern, as in gitignore; put the comment on a line of its own", path,
                     text);
        else if (text[0] != '\0' && text[strlen(text) - 1] == '\t')
            cli_warn("%s: the tab at the end of \"%s\" is part of the pattern, as in gitignore; remove it",
                     path, text);
    }
}

static int add_open_file(struct cli_ignore_list *list, int fd, const char *path)
{
    char *text = NULL;
    const size_t before = list->n;
    const char *problem;
    size_t size = 0;
    int code = read_file(fd, path, &text, &size);
    if (code < 0)
        return cli_fail(CLI_FAILED, "%s: %s", path, strerror(errno));
    if (code != 0)
        return code;
    problem = node_text_check(text, size);
    code = problem != NULL ? cli_fail(CLI_REFUSED, "%s %s", path, problem)
                           : cli_ignore_add_lines(list, text, size);
    warn_of_tails(list, before, path);
    free(text);
    return code;
}

/* It may be a pipe: --exclude-from <(command). */
static int add_file(struct cli_ignore_list *list, const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC), code;
    if (fd < 0)
        return cli_fail(CLI_FAILED, "--exclude-from: %s: %s", path, strerror(errno));
    code = add_open_file(list, fd, path);
    close(fd);
    return code;
}

int cli_ignore_init(const struct cli *cli, struct cli_ignore *ret_ignore)
{
    int code = 0;
    *ret_ignore = (struct cli_ignore){0};
    for (size_t i = 0; code == 0 && i < cli->args.given_n; i++) {
        const struct cli_given *given = &cli->args.given[i];
        if (strcmp(given->option->name, "exclude") == 0)
            code = cli_ignore_add(&ret_ignore->options, given->text);
        else if (strcmp(given->option->name, "exclude-from") == 0)
            code = add_file(&ret_ignore->files, given->text);
    }
    return code;
}

/* -1: there is none; a link, a fifo or a directory of that name is none. 0 or an exit code. */
static int open_file_of(const char *directory, const char *name, int *ret_fd)
{
    struct stat info;
    *ret_fd = open(name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (*ret_fd < 0 && errno == EACCES && lstat(name, &info) != 0)
        return cli_fail(CLI_FAILED, "%s: %s", directory, strerror(EACCES));
    if (*ret_fd < 0)
        return errno == ENOENT || errno == ELOOP || errno == ENXIO
                   ? 0
                   : cli_fail(CLI_FAILED, "%s: %s", name, strerror(errno));
    if (fstat(*ret_fd, &info) != 0 || !S_ISREG(info.st_mode)) {
        close(*ret_fd);
        *ret_fd = -1;
    }
    return 0;
}

static int new_list(struct cli_ignore *ignore, struct cli_ignore_list **ret_list)
{
    struct cli_ignore_list *list = calloc(1, sizeof *list);
    if (list == NULL || replica_grow(&ignore->directories, ignore->n, &ignore->capacity,
                                     sizeof ignore->directories[0]) != 0) {
        free(list);
        return cli_no_memory();
    }
    *ret_list = ignore->directories[ignore->n++] = list;
    return 0;
}

/* A directory that has no such file of its own shares the list of the one above it. */
int cli_ignore_enter(struct cli_ignore *ignore, const char *path, const char *local,
                     const struct cli_ignore_list *above, const struct cli_ignore_list **ret_list)
{
    char name[REPLICA_PATH_MAX + sizeof CLI_IGNORE_NAME + 1];
    struct cli_ignore_list *list = NULL;
    int fd, code;
    *ret_list = above;
    if (cli_path_join(local, CLI_IGNORE_NAME, name, sizeof name) != 0)
        return 0; /* no file can lie there */
    code = open_file_of(local, name, &fd);
    if (code != 0 || fd < 0)
        return code;
    code = new_list(ignore, &list);
    if (code == 0) {
        list->base = strlen(path) + (path[0] != '\0');
        list->above = above;
        *ret_list = list;
        code = add_open_file(list, fd, name);
    }
    close(fd);
    return code;
}

void cli_ignore_list_close(struct cli_ignore_list *list)
{
    for (size_t i = 0; i < list->n; i++)
        free(list->patterns[i].text);
    free(list->patterns);
    *list = (struct cli_ignore_list){0};
}

void cli_ignore_close(struct cli_ignore *ignore)
{
    cli_ignore_list_close(&ignore->options);
    cli_ignore_list_close(&ignore->files);
    for (size_t i = 0; i < ignore->n; i++) {
        cli_ignore_list_close(ignore->directories[i]);
        free(ignore->directories[i]);
    }
    free(ignore->directories);
    *ignore = (struct cli_ignore){0};
}
