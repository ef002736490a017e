#include "tools/cli/get/tree.h"

#include "tools/cli/get/get.h"
#include "tools/cli/get/metadata.h"
#include "tools/cli/get/remove.h"
#include "tools/cli/get/replace.h"
#include "tools/cli/paths/path.h"
#include "tools/cli/paths/walk.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PRIVATE_MODE 0700 /* of a directory until it is complete */

static int failed(const struct cli_tree *tree, const char *path)
{
    int error = errno;
    return cli_fail(cli_exit_of_errno(error), "%s (%s): %s", tree->shown, path,
                    error == EMFILE ? "too many levels of directories for this process's limit of open files"
                                    : strerror(error));
}

/* Relative to the tree's root. */
static const char *below(const struct cli_tree *tree, const char *path)
{
    size_t n = strlen(tree->from);
    return n == 0 ? path : path + n + 1;
}

/* The directories that the walk is in */

struct cli_tree_level {
    struct cli_lent dir; /* its descriptor is -1 if there is none (when checking) */
    /* What the ignore files say that were in the local directory before. */
    const struct cli_ignore_list *ignored;
};

static bool is_excluded(const struct cli_tree *tree, const char *path, const struct remora_entry *entry)
{
    const struct cli_ignore_list *ignored = tree->depth > 0 ? tree->levels[tree->depth - 1].ignored : NULL;
    return tree->ignore != NULL &&
           cli_ignore_matches(tree->ignore, ignored, below(tree, path), entry->kind == REMORA_DIRECTORY);
}

/* What the ignore file of a local directory says of the entries to come: those that it keeps out of a put are
 * not replaced by a get either. path: below the root. */
static int read_ignored(struct cli_tree *tree, const char *path, struct cli_tree_level *level)
{
    const struct cli_ignore_list *above = tree->depth > 0 ? tree->levels[tree->depth - 1].ignored : NULL;
    char local[PATH_MAX];
    level->ignored = above;
    if (tree->ignore == NULL || !tree->merge || level->dir.fd < 0 ||
        cli_path_join(tree->shown, path, local, sizeof local) != 0)
        return 0;
    return cli_ignore_enter(tree->ignore, path, local, above, &level->ignored);
}

/* Takes dir. path: below the root. */
static int push(struct cli_tree *tree, struct cli_lent *dir, const char *path)
{
    struct cli_tree_level level = {.dir = *dir};
    int code = read_ignored(tree, path, &level);
    if (code == 0 && replica_grow(&tree->levels, tree->depth, &tree->capacity, sizeof tree->levels[0]) != 0)
        code = cli_no_memory();
    if (code == 0)
        tree->levels[tree->depth++] = level;
    else if (tree->depth > 0) /* the root is borrowed */
        cli_lend_close(dir);
    return code;
}

static int push_root(struct cli_tree *tree, int root)
{
    struct cli_lent lent = {.fd = root};
    tree->excluded = 0;
    return push(tree, &lent, "");
}

static int top(const struct cli_tree *tree)
{
    assert(tree->depth > 0);
    return tree->levels[tree->depth - 1].dir.fd;
}

static void pop(struct cli_tree *tree)
{
    struct cli_lent *dir = &tree->levels[--tree->depth].dir;
    if (tree->depth > 0)
        cli_lend_close(dir);
}

static void close_tree(struct cli_tree *tree)
{
    /* First, as its items need the directories that are closed next. */
    cli_renames_close(&tree->renames);
    while (tree->depth > 0)
        pop(tree);
    free(tree->levels);
    tree->levels = NULL;
    tree->capacity = 0;
    cli_ids_close(&tree->links);
}

static bool follows_link(void *context, const char *path, const struct remora_entry *entry)
{
    return !is_excluded(context, path, entry);
}

static int walk_tree(struct cli_tree *tree, cli_walk_fn visit, struct cli_walk_hooks hooks)
{
    hooks.follows = tree->follows_links ? follows_link : NULL;
    return cli_walk_with(tree->cli, tree->from, visit, hooks, tree);
}

/* Writing */

/* The copy of a Hugging Face snapshot, for example, would silently consist of dangling links. */
static void warn_of_link(struct cli_tree *tree, const char *path, const char *target)
{
    if (tree->has_warned || target[0] == '/' || !cli_path_leads_out(below(tree, path), target) ||
        cli_path_leads_out(path, target))
        return;
    tree->has_warned = true;
    cli_progress_hide(&tree->cli->progress);
    cli_warn("the symbolic link %s -> %s leads out of the copied directory; -L copies the targets of links",
             path, target);
}

static int enter(struct cli_tree *tree, const char *path, const char *name)
{
    struct cli_lent dir;
    tree->count.directories++;
    if (mkdirat(top(tree), name, PRIVATE_MODE) != 0 && (errno != EEXIST || !tree->merge))
        return failed(tree, path);
    return cli_lend_open(top(tree), name, &dir) != 0 ? failed(tree, path)
                                                     : push(tree, &dir, below(tree, path));
}

/* Room for one more rename. */
static int make_room(struct cli_tree *tree)
{
    return cli_renames_is_full(&tree->renames) ? cli_renames_settle(&tree->renames, tree->levels[0].dir.fd)
                                               : 0;
}

static int leave(struct cli_tree *tree, const char *path, const struct remora_entry *entry)
{
    struct cli_lent *dir = &tree->levels[tree->depth - 1].dir;
    int code =
        tree->merge ? make_room(tree) : cli_metadata_set_directory(&tree->restore, dir->fd, entry, path);
    if (tree->merge && code == 0)
        code = cli_renames_leave(&tree->renames, dir, path, entry);
    pop(tree);
    return code;
}

/* Makes the entry as name, and removes nothing. */
static int make_new(struct cli_tree *tree, const char *path, const struct remora_entry *entry)
{
    unsigned left_out = tree->restore.left_out;
    int code;
    if (tree->reuse != NULL && entry->kind == REMORA_FILE &&
        tree->reuse(tree->context, top(tree), entry->path, path, entry))
        return 0;
    code = cli_restore(&tree->restore, top(tree), entry->path, path, entry, path);
    if (code == 0 && tree->made != NULL && entry->kind == REMORA_FILE && tree->restore.left_out == left_out)
        tree->made(tree->context, path, entry);
    return code;
}

/* Where there may be something already. It takes its place later, with others. */
static int make_over(struct cli_tree *tree, const char *path, const struct remora_entry *entry)
{
    struct cli_temporary temporary;
    int code = make_room(tree);
    if (code == 0)
        code = cli_replace_aside(&tree->restore, top(tree), entry->path, path, entry, path, &temporary);
    if (code != 0 || tree->restore.skipped)
        return code;
    return cli_renames_add(&tree->renames, top(tree), &temporary, entry->path, path, entry, false);
}

/* Whether a link was refused because the file system has none, or not so many to one file. */
static bool lacks_links(int error)
{
    return error == EPERM || error == ENOTSUP || error == EMLINK || error == ENOSYS;
}

/* Another name of an entry that was made before, or a copy of it where that cannot be; what could not be made
 * is left out under every name. */
static int make_link(struct cli_tree *tree, const char *first, const char *name, const char *path,
                     const struct remora_entry *entry)
{
    bool may_be_left_out = entry->kind != REMORA_FILE;
    const char *from_name = below(tree, first);
    int from = tree->levels[0].dir.fd;
    /* The first name may still wait to be renamed: then it has its temporary name. */
    (void)cli_renames_find(&tree->renames, first, &from, &from_name);
    if (linkat(from, from_name, top(tree), name, 0) == 0)
        return 0;
    if (lacks_links(errno)) {
        cli_metadata_leave_out(&tree->restore, path, "the hard link to its other name", strerror(errno));
        return cli_restore(&tree->restore, top(tree), name, path, entry, path);
    }
    tree->restore.skipped = may_be_left_out && errno == ENOENT;
    return tree->restore.skipped ? 0 : failed(tree, path);
}

/* Puts a link where there may be something already. */
static int link_over(struct cli_tree *tree, const char *first, const char *path,
                     const struct remora_entry *entry)
{
    struct cli_temporary temporary = {.fd = -1};
    int code = make_room(tree);
    cli_temporary_name(entry->path, temporary.name);
    (void)cli_remove(top(tree), temporary.name); /* what stays makes the next line fail */
    if (code == 0)
        code = make_link(tree, first, temporary.name, path, entry);
    if (code != 0 || tree->restore.skipped)
        return code;
    return cli_renames_add(&tree->renames, top(tree), &temporary, entry->path, path, entry, true);
}

static int make(struct cli_tree *tree, const char *path, const struct remora_entry *entry)
{
    const char *first = NULL;
    int code = 0;
    tree->restore.skipped = false;
    if (entry->has_object)
        code = cli_ids_first(&tree->links, entry->object, path, &first);
    if (code != 0)
        return code;
    if (first != NULL)
        return tree->merge ? link_over(tree, first, path, entry)
                           : make_link(tree, first, entry->path, path, entry);
    if (tree->merge)
        return make_over(tree, path, entry); /* counted once it is in its place */
    code = make_new(tree, path, entry);
    if (code == 0 && !tree->restore.skipped)
        cli_count_file(&tree->count, entry->kind == REMORA_FILE ? entry->size : 0);
    return code;
}

/* Other errors of the fetch are reported when the file is read. */
static bool leave_out_unavailable(struct cli_tree *tree, const char *path, const struct remora_entry *entry)
{
    if (!tree->skips_unavailable || entry->kind != REMORA_FILE ||
        cli_get_try_fetch(tree->cli, path, false) != REPLICA_E_ABSENT)
        return false;
    cli_progress_hide(&tree->cli->progress);
    cli_warn("%s: skipped, because no reachable node has its data; --exclude skips it", cli_path_shown(path));
    tree->restore.left_out++;
    return true;
}

static int write_entry(void *context, enum cli_walk_when when, const char *path,
                       const struct remora_entry *entry)
{
    struct cli_tree *tree = context;
    int code;
    if (when == CLI_WALK_LEAVE)
        return leave(tree, path, entry);
    if (is_excluded(tree, path, entry)) {
        tree->excluded++;
        return CLI_WALK_PAST;
    }
    if (entry->kind == REMORA_DIRECTORY)
        return enter(tree, path, entry->path);
    if (entry->kind == REMORA_SYMLINK && entry->target != NULL)
        warn_of_link(tree, path, entry->target);
    cli_progress_file(&tree->cli->progress, path, entry->size);
    code = leave_out_unavailable(tree, path, entry) ? 0 : make(tree, path, entry);
    cli_progress_add(&tree->cli->progress, entry->size);
    return code;
}

/* What cannot be taken from elsewhere will be asked for: many small requests travel together. */
static void ask_ahead(void *context, const char *path, const struct remora_entry *entry)
{
    const struct cli_tree *tree = context;
    if (!tree->updates && !tree->skips_unavailable && (!entry->has_object || entry->links < 2) &&
        !is_excluded(tree, path, entry))
        cli_restore_ahead(&tree->restore, path, entry);
}

int cli_tree_write(struct cli_tree *tree, int root, const struct remora_entry *entry)
{
    int code = push_root(tree, root);
    tree->renames = (struct cli_renames){.restore = &tree->restore, .count = &tree->count};
    tree->count.directories += tree->from[0] != '\0'; /* a volume's root is no entry of it */
    if (code == 0)
        code = walk_tree(tree, write_entry, (struct cli_walk_hooks){.ahead = ask_ahead});
    if (code == 0)
        code = cli_renames_settle(&tree->renames, root);
    if (code == 0)
        code = cli_metadata_set_directory(&tree->restore, root, entry, tree->shown);
    if (code == 0 && cli_durable_all(&tree->restore.durable, root) != 0)
        code = failed(tree, cli_path_shown(tree->from));
    close_tree(tree);
    return code;
}

/* Checking */

static int check_entry(void *context, enum cli_walk_when when, const char *path,
                       const struct remora_entry *entry)
{
    struct cli_tree *tree = context;
    bool directory = entry->kind == REMORA_DIRECTORY;
    struct cli_lent below_dir = {.fd = -1};
    struct stat info;
    int dir = top(tree);
    bool exists;
    if (when == CLI_WALK_LEAVE) {
        pop(tree);
        return 0;
    }
    if (is_excluded(tree, path, entry)) {
        tree->excluded++;
        return CLI_WALK_PAST;
    }
    exists = dir >= 0 && fstatat(dir, entry->path, &info, AT_SYMLINK_NOFOLLOW) == 0;
    tree->bytes += entry->kind == REMORA_FILE ? entry->size : 0;
    if (exists) {
        char shown[2 * PATH_MAX];
        int code;
        snprintf(shown, sizeof shown, "%s/%s", tree->shown, below(tree, path));
        code = cli_replace_check(&info, entry->kind, shown);
        if (code != 0)
            return code;
    }
    if (dir >= 0 && !(exists && directory) && faccessat(dir, ".", W_OK | X_OK, AT_EACCESS) != 0)
        return failed(tree, path); /* before anything is replaced */
    if (!directory)
        return 0;
    if (exists && cli_lend_open(dir, entry->path, &below_dir) != 0)
        return failed(tree, path);
    return push(tree, &below_dir, below(tree, path));
}

int cli_tree_check(struct cli_tree *tree, int root, uint64_t *ret_bytes)
{
    int code = push_root(tree, root);
    tree->bytes = 0;
    if (code == 0)
        code = walk_tree(tree, check_entry, (struct cli_walk_hooks){0});
    close_tree(tree);
    *ret_bytes = tree->bytes;
    return code;
}

static int add_bytes(void *context, enum cli_walk_when when, const char *path,
                     const struct remora_entry *entry)
{
    struct cli_tree *tree = context;
    if (when == CLI_WALK_LEAVE)
        return 0;
    if (is_excluded(tree, path, entry))
        return CLI_WALK_PAST;
    tree->bytes += entry->kind == REMORA_FILE ? entry->size : 0;
    return 0;
}

int cli_tree_bytes(struct cli_tree *tree, uint64_t *ret_bytes)
{
    int code;
    tree->bytes = 0;
    code = walk_tree(tree, add_bytes, (struct cli_walk_hooks){0});
    *ret_bytes = tree->bytes;
    return code;
}
