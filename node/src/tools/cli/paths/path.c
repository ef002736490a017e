#include "tools/cli/paths/path.h"

#include "platform/config/version_word.h"
#include "tools/cli/cli.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

int cli_path(const char *written, struct cli_path *ret_path)
{
    size_t n = strlen(written);
    int code = replica_path_canonicalize(written, n, ret_path->text, &ret_path->size);
    ret_path->slash = n > 0 && written[n - 1] == '/';
    if (code == REPLICA_E_TOOBIG)
        return cli_fail(CLI_REFUSED, "%.300s%s: too long: a path has at most %d bytes, and each component %d",
                        written, n > 300 ? "..." : "", REPLICA_PATH_MAX, REPLICA_NAME_MAX);
    if (code != 0)
        return cli_fail(CLI_REFUSED, "%.300s: not a path inside a volume: \"..\" is not allowed", written);
    return 0;
}

const char *cli_path_shown(const char *path)
{
    return path[0] == '\0' ? "/" : path;
}

int cli_path_base(const char *path, char *ret_name, size_t size)
{
    size_t end = strlen(path), begin;
    while (end > 0 && path[end - 1] == '/')
        end--;
    begin = end;
    while (begin > 0 && path[begin - 1] != '/')
        begin--;
    if (end - begin >= size)
        return -1;
    memcpy(ret_name, path + begin, end - begin);
    ret_name[end - begin] = '\0';
    if (strcmp(ret_name, ".") == 0 || strcmp(ret_name, "..") == 0)
        ret_name[0] = '\0';
    return 0;
}

int cli_path_join(const char *dir, const char *name, char *ret_path, size_t size)
{
    const char *gap = dir[0] != '\0' && name[0] != '\0' ? "/" : "";
    int n = snprintf(ret_path, size, "%s%s%s", dir, gap, name);
    return n >= 0 && (size_t)n < size ? 0 : -1;
}

int cli_path_put_target(const char *remote, bool slash, const char *local, char *ret_path, size_t size)
{
    char name[256] = "";
    if (slash && cli_path_base(local, name, sizeof name) != 0)
        return -1;
    return cli_path_join(remote, name, ret_path, size);
}

const char *cli_path_last(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash == NULL ? path : slash + 1;
}

bool cli_path_is_within(const char *path, const char *dir)
{
    size_t n = strlen(dir);
    return n == 0 || (strncmp(path, dir, n) == 0 && (path[n] == '\0' || path[n] == '/'));
}

bool cli_path_leads_out(const char *link, const char *target)
{
    long depth = 0;
    if (target[0] == '/')
        return true;
    for (const char *c = link; *c != '\0'; c++)
        depth += *c == '/';
    while (depth >= 0 && *target != '\0') {
        size_t n = strcspn(target, "/");
        if (n == 2 && memcmp(target, "..", 2) == 0)
            depth--;
        else if (n > 1 || (n == 1 && target[0] != '.'))
            depth++;
        target += n + (target[n] == '/');
    }
    return depth < 0;
}

int cli_path_split(const char *text, char *ret_volume, size_t size, const char **ret_sub)
{
    const char *colon = strchr(text, ':');
    size_t n = colon == NULL ? strlen(text) : (size_t)(colon - text);
    if (n >= size)
        return -1;
    memcpy(ret_volume, text, n);
    ret_volume[n] = '\0';
    *ret_sub = colon == NULL ? "" : colon + 1;
    return 0;
}

int cli_path_check_target(const char *verb, const char *text, const char *directory)
{
    const char *path;
    struct stat status;
    size_t n = cli_path_after_volume(text, &path);
    if (memchr(text, '/', strcspn(text, ":")) == NULL) /* the name of a volume has none */
        return 0;
    if (version_word_is_valid(directory, strlen(directory)) && (n == 0 || stat(text, &status) == 0))
        return cli_fail(CLI_FAILED, "%s is not a volume: the volume comes first, `remora %s %s %s`", text,
                        verb, directory, text);
    if (n == 0)
        return 0;
    return cli_fail(CLI_FAILED, "%s is not a volume: write a path in a volume as %.*s:%s", text, (int)n, text,
                    path);
}

size_t cli_path_after_volume(const char *word, const char **ret_path)
{
    size_t n = strcspn(word, ":/");
    const char *path = word[n] == ':' ? word + n + 1 : word + n;
    if (word[n] == '\0' || !version_word_is_valid(word, n))
        return 0;
    *ret_path = path[0] != '\0' ? path : "/";
    return n;
}
