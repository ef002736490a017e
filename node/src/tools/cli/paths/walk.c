#include "tools/cli/paths/walk.h"

#include "tools/cli/paths/entry.h"

#include <stdlib.h>
#include <string.h>

#define PAGE 1000 /* entries a call, as the API gives at most */

/* A directory that a walk with links is in. */
struct level {
    const char *real; /* its path without links */
    const struct level *above;
};

struct walk {
    struct cli *cli;
    bool deep;
    cli_walk_fn visit;
    struct cli_walk_hooks hooks;
    size_t ahead_max;          /* The hook may open each of these entries. */
    const struct level *level; /* the innermost; NULL unless links are followed */
    void *context;
    char path[REPLICA_PATH_MAX + 1];
};

/* Names come from the node, and become names of local files: one that could lead elsewhere is never used. */
static bool is_name(const char *name)
{
    return name[0] != '\0' && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
           strchr(name, '/') == NULL && strlen(name) <= REPLICA_NAME_MAX;
}

static int walk_directory(struct walk *walk, size_t size);

/* Appends a name to walk->path, of that size; false: it cannot be one. */
static bool enter(struct walk *walk, size_t size, const char *name)
{
    size_t n = strlen(name), gap = size > 0;
    if (!is_name(name) || size + gap + n > REPLICA_PATH_MAX)
        return false;
    if (gap)
        walk->path[size] = '/';
    memcpy(walk->path + size + gap, name, n + 1);
    return true;
}

static int walk_entry(struct walk *walk, size_t size, const struct remora_entry *entry)
{
    int code;
    if (!enter(walk, size, entry->path))
        return cli_fail(CLI_FAILED, "the node returned an invalid entry in %s", cli_path_shown(walk->path));
    code = walk->visit(walk->context, CLI_WALK_ENTRY, walk->path, entry);
    if (code == CLI_WALK_PAST) {
        code = 0;
    } else if (code == 0 && walk->deep && entry->kind == REMORA_DIRECTORY) {
        size_t end = strlen(walk->path);
        code = walk_directory(walk, end);
        walk->path[end] = '\0';
        if (code == 0)
            code = walk->visit(walk->context, CLI_WALK_LEAVE, walk->path, entry);
    }
    walk->path[size] = '\0';
    if (code == 0 && cli_interrupted())
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    return code;
}

/* Tells of entries from *next on, up to walk->ahead_max of them beyond the one that is visited now, and never
 * beyond a directory: what is in it comes first. */
static void look_ahead(struct walk *walk, size_t size, const struct remora_entry *entries, size_t now,
                       size_t n, size_t *next)
{
    if (*next < now)
        *next = now;
    for (; *next < n && *next < now + walk->ahead_max && entries[*next].kind != REMORA_DIRECTORY; ++*next)
        if (enter(walk, size, entries[*next].path))
            walk->hooks.ahead(walk->context, walk->path, &entries[*next]);
    walk->path[size] = '\0';
}

/* Replaces a link by the entry that it leads to, which gets the link's name. */
static int follow_link(struct walk *walk, size_t size, struct remora_entry *link)
{
    struct remora_entry target;
    int code = 0;
    if (enter(walk, size, link->path) && walk->hooks.follows(walk->context, walk->path, link) &&
        (code = cli_entry_resolve(walk->cli, walk->path, &target)) == 0) {
        char *real = target.path;
        target.path = link->path;
        link->path = real;
        remora_entry_free(link);
        *link = target;
    }
    walk->path[size] = '\0';
    return code;
}

static int walk_page(struct walk *walk, size_t size, char **after, bool *ret_more)
{
    struct remora_entry *entries;
    size_t n, next = 0;
    int code = 0, error;
    error =
        remora_list(walk->cli->remora, &walk->cli->view, walk->level != NULL ? walk->level->real : walk->path,
                    *after, PAGE, &entries, &n, ret_more);
    if (error != 0)
        return cli_call_fail(walk->cli, error, cli_path_shown(walk->path));
    if (n == 0)
        *ret_more = false;
    free(*after);
    *after = *ret_more ? strdup(entries[n - 1].path) : NULL;
    if (*ret_more && *after == NULL)
        code = cli_no_memory();
    for (size_t i = 0; i < n && code == 0 && walk->hooks.follows != NULL; i++)
        if (entries[i].kind == REMORA_SYMLINK)
            code = follow_link(walk, size, &entries[i]);
    for (size_t i = 0; i < n; i++) {
        if (code == 0 && walk->hooks.ahead != NULL)
            look_ahead(walk, size, entries, i, n, &next);
        if (code == 0)
            code = walk_entry(walk, size, &entries[i]);
        remora_entry_free(&entries[i]);
    }
    free(entries);
    return code;
}

static int walk_pages(struct walk *walk, size_t size)
{
    char *after = NULL;
    bool more = true;
    int code = 0;
    while (code == 0 && more)
        code = walk_page(walk, size, &after, &more);
    free(after);
    return code;
}

static int check_cycle(const struct walk *walk, const char *real)
{
    for (const struct level *level = walk->level; level != NULL; level = level->above)
        if (cli_path_is_within(level->real, real))
            return cli_fail(
                CLI_REFUSED,
                "%s: this symbolic link leads to %s, a directory above it, so the copy would never end; "
                "skip the link with --exclude",
                walk->path, cli_path_shown(real));
    return 0;
}

/* walk->path, of that size, is the directory. Recursion is as deep as a path has parts: at most 2048. */
static int walk_directory(struct walk *walk, size_t size)
{
    struct remora_entry directory;
    struct level level = {.above = walk->level};
    int code;
    if (walk->hooks.follows == NULL)
        return walk_pages(walk, size);
    code = cli_entry_resolve(walk->cli, walk->path, &directory);
    if (code != 0)
        return code;
    level.real = directory.path;
    code = check_cycle(walk, level.real);
    walk->level = &level;
    if (code == 0)
        code = walk_pages(walk, size);
    walk->level = level.above;
    remora_entry_free(&directory);
    return code;
}

static int walk_from(struct walk *walk, const char *path)
{
    memcpy(walk->path, path, strlen(path) + 1);
    return walk_directory(walk, strlen(path));
}

int cli_walk(struct cli *cli, const char *path, bool deep, cli_walk_fn visit, void *context)
{
    struct walk walk = {.cli = cli, .deep = deep, .visit = visit, .context = context};
    return walk_from(&walk, path);
}

int cli_walk_with(struct cli *cli, const char *path, cli_walk_fn visit, struct cli_walk_hooks hooks,
                  void *context)
{
    struct walk walk = {.cli = cli,
                        .deep = true,
                        .visit = visit,
                        .hooks = hooks,
                        .ahead_max = cli_batch_descriptors(CLI_WALK_AHEAD),
                        .context = context};
    return walk_from(&walk, path);
}
