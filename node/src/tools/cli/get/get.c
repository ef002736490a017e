/* remora get. The node first fetches whatever it lacks; then everything is written under a temporary name
 * beside its target, verified, and renamed (replace.h). A get that was interrupted leaves nothing half-done,
 * one that was killed a temporary that the next one replaces; either way the next one finds on the node what
 * was fetched. */
#include "tools/cli/get/get.h"

#include "replica/plural.h"
#include "tools/cli/files/cat.h"
#include "tools/cli/get/remove.h"
#include "tools/cli/get/replace.h"
#include "tools/cli/get/tree.h"
#include "tools/cli/mount/choice.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/output/format.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/path.h"
#include "tools/cli/reopening.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct get {
    struct cli *cli;
    struct cli_path remote;
    struct remora_entry entry; /* Its path is `remote` with the symbolic links resolved. */
    struct cli_ignore ignore;
    char target[PATH_MAX]; /* local */
    char name[REPLICA_NAME_MAX + 1];
    int parent;                /* the open directory that the target goes into */
    bool exists, is_directory; /* the target */
    struct cli_count count;    /* of what was got */
    /* Entries that were left out because of --exclude and the like. */
    uint64_t excluded;
    unsigned left_out; /* things that the file system there cannot hold */
};

/* Where it goes */

static bool local_is_directory(const char *path)
{
    struct stat info;
    return stat(path, &info) == 0 && S_ISDIR(info.st_mode);
}

/* LOCAL, or LOCAL/name if that is a directory. */
static int choose_target(struct get *get, const char *local)
{
    const struct cli_args *args = &get->cli->args;
    char root[REPLICA_NAME_MAX + 1] = "";
    (void)cli_path_base(args->origin != NULL ? args->origin : args->words[0], root, sizeof root);
    const char *name = get->remote.size == 0 ? root : cli_path_last(get->remote.text);
    size_t n = strlen(local);
    bool slash = n > 1 && local[n - 1] == '/', into = local_is_directory(local);
    if (slash && !into && get->entry.kind != REMORA_DIRECTORY)
        return cli_fail(CLI_FAILED, "%s: No such directory", local);
    while (n > 1 && local[n - 1] == '/')
        n--;
    if (into && n + 1 + strlen(name) < sizeof get->target)
        snprintf(get->target, sizeof get->target, "%.*s%s%.*s", (int)n, local, local[n - 1] == '/' ? "" : "/",
                 REPLICA_NAME_MAX, name);
    else if (!into && n < sizeof get->target)
        snprintf(get->target, sizeof get->target, "%.*s", (int)n, local);
    else
        return cli_fail(CLI_FAILED, "%s: the path is too long", local);
    if (cli_path_base(get->target, get->name, sizeof get->name) != 0)
        return cli_fail(CLI_REFUSED, "%s: the file name is too long", local);
    if (get->name[0] == '\0')
        return cli_fail(CLI_REFUSED, "%s: the destination needs a file name", local);
    return 0;
}

int cli_get_open_parent(const char *path, int *ret_dir)
{
    char parent[PATH_MAX];
    const char *slash = strrchr(path, '/');
    size_t n = slash == NULL ? 0 : (size_t)(slash - path);
    if (slash == NULL) {
        strcpy(parent, ".");
    } else {
        memcpy(parent, path, n);
        parent[n] = '\0';
        if (n == 0)
            strcpy(parent, "/");
    }
    *ret_dir = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return *ret_dir >= 0 ? 0 : cli_fail(CLI_FAILED, "%s: %s", parent, strerror(errno));
}

/* What stands for a file of another place, a terminal's or a pipe's among them: nothing is made or replaced
 * there. */
static bool is_of_the_system(const char *path)
{
    return strcmp(path, "/dev") == 0 || cli_path_is_within(path, "/dev/fd") ||
           cli_path_is_within(path, "/proc");
}

/* A symbolic link to a file stands for that file, as for cp. */
static int follow_link(struct get *get)
{
    char *end;
    struct stat info;
    if (stat(get->target, &info) != 0)
        return cli_fail(CLI_REFUSED, "%s is a dangling symbolic link; remove it first", get->target);
    if (!S_ISREG(info.st_mode))
        return cli_replace_check(&info, get->entry.kind, get->target);
    end = realpath(get->target, NULL);
    if (end == NULL || strlen(end) >= sizeof get->target) {
        free(end);
        return cli_fail(CLI_FAILED, "%s: cannot resolve the symbolic link: %s", get->target, strerror(errno));
    }
    strcpy(get->target, end);
    free(end);
    close(get->parent);
    (void)cli_path_base(get->target, get->name, sizeof get->name); /* it fits: the file exists */
    return cli_get_open_parent(get->target, &get->parent);
}

static int check_place(const struct get *get)
{
    char parent[PATH_MAX], link[40];
    ssize_t n;
    snprintf(link, sizeof link, "/proc/self/fd/%d", get->parent);
    n = readlink(link, parent, sizeof parent - 1);
    if (n < 0)
        return 0;
    parent[n] = '\0';
    if (!is_of_the_system(parent))
        return 0;
    return cli_fail(CLI_REFUSED,
                    "%s: files cannot be created or replaced in %s; `-` writes to standard output",
                    get->target, parent);
}

static int check_target(struct get *get)
{
    struct stat info;
    int code = cli_get_open_parent(get->target, &get->parent);
    if (code == 0)
        code = check_place(get);
    if (code != 0)
        return code;
    get->exists = fstatat(get->parent, get->name, &info, AT_SYMLINK_NOFOLLOW) == 0;
    if (!get->exists)
        return 0;
    get->is_directory = S_ISDIR(info.st_mode);
    code = cli_replace_check(&info, get->entry.kind, get->target);
    if (code == 0 && !cli_flag(get->cli, "force"))
        code = cli_fail(CLI_REFUSED, "%s exists; --force replaces files%s, and removes nothing else",
                        get->target, get->is_directory ? " in it" : "");
    if (code == 0 && S_ISLNK(info.st_mode) && get->entry.kind == REMORA_FILE)
        code = follow_link(get);
    return code;
}

/* Fetching */

int cli_get_try_fetch(struct cli *cli, const char *path, bool recursive)
{
    /* With a timeout of 0, the node does not wait for sources that are unreachable. */
    const struct field *params =
        FIELDS(field_uint("timeout_ms", cli_flag(cli, "timeout") ? cli->timeout_ms : 0),
               field_id("view", cli->view.id), field_text("at", cli->view.at), field_text("path", path),
               field_bool("recursive", recursive), field_bool("follow", cli_flag(cli, "follow-links")));
    const int code = cli_call_bare(cli->remora, "fs.fetch", params, -1, NULL);
    if (code == REPLICA_E_NOSPACE && !remora_is_lost(cli->remora))
        return 0; /* not all fits into the node's cache at once: each file, or piece, is fetched when it is its turn */
    if (code == REPLICA_E_TOOBIG && cli_flag(cli, "follow-links"))
        return 0; /* The same happens if the links have more targets than the node keeps track of. */
    return code;
}

int cli_get_fetch(struct cli *cli, const char *path, bool recursive)
{
    const int error = cli_get_try_fetch(cli, path, recursive);
    return error == 0 ? 0 : cli_call_fail(cli, error, cli_path_shown(path));
}

static bool shows_progress(const struct cli *cli)
{
    return !cli->quiet && isatty(STDERR_FILENO) == 1;
}

static bool may_exclude(const struct get *get)
{
    return get->ignore.options.n > 0 || get->ignore.files.n > 0 || get->excluded > 0;
}

/* A rescued copy lacks the data that this node never fetched, and no other node may have it. */
static bool is_rescued(const struct get *get)
{
    return strstr(get->cli->args.words[0], ".rescued-") != NULL;
}

static int fetch(struct get *get, uint64_t bytes)
{
    bool directory = get->entry.kind == REMORA_DIRECTORY;
    int code = 0;
    cli_progress_begin(&get->cli->progress, "fetch", bytes, shows_progress(get->cli));
    cli_progress_file(&get->cli->progress, NULL, 0);
    /* With --exclude, files are fetched one by one, so that those left out are never fetched. */
    if (!directory || (!may_exclude(get) && !is_rescued(get)))
        code = cli_get_fetch(get->cli, get->entry.path, directory);
    cli_progress_begin(&get->cli->progress, "get", bytes, shows_progress(get->cli));
    return code;
}

/* Writing */

/* The target of a single link is never part of the copy. As in a tree, a target outside the volume gets no warning. */
static void warn_of_link(const struct get *get)
{
    const struct remora_entry *entry = &get->entry;
    if (entry->kind == REMORA_SYMLINK && entry->target != NULL &&
        !cli_path_leads_out(entry->path, entry->target))
        cli_warn("the symbolic link %s -> %s was copied without its target; -L copies the targets of links",
                 entry->path, entry->target);
}

static int get_file(struct get *get)
{
    struct cli_restore restore;
    int code = get->entry.kind == REMORA_FILE ? fetch(get, get->entry.size) : 0;
    if (code != 0)
        return code;
    cli_restore_init(&restore, get->cli);
    restore.verify = true;
    cli_progress_file(&get->cli->progress, get->name, get->entry.size);
    code = cli_replace_whole(&restore, get->parent, get->name, get->entry.path, &get->entry, get->exists,
                             get->target);
    get->left_out = restore.left_out;
    if (code == 0 && restore.skipped)
        return CLI_FAILED;
    cli_count_file(&get->count, get->entry.kind == REMORA_FILE ? get->entry.size : 0);
    return code;
}

static void tree_init(struct get *get, struct cli_tree *tree)
{
    *tree = (struct cli_tree){.cli = get->cli, .from = get->entry.path, .shown = get->target};
    cli_restore_init(&tree->restore, get->cli);
    tree->restore.verify = true;
    tree->ignore = &get->ignore;
    tree->skips_unavailable = is_rescued(get);
    tree->follows_links = cli_flag(get->cli, "follow-links");
}

static int merge_into(struct get *get, int root)
{
    struct cli_tree tree;
    uint64_t bytes;
    int code;
    tree_init(get, &tree);
    tree.merge = true;
    code = cli_tree_check(&tree, root, &bytes);
    get->excluded = tree.excluded;
    if (code == 0)
        code = fetch(get, bytes);
    if (code == 0)
        code = cli_tree_write(&tree, root, &get->entry);
    get->count = tree.count;
    get->left_out = tree.restore.left_out;
    if (code != 0 && tree.count.files > 0)
        cli_warn("%s: %llu %s already downloaded; the other files are unchanged", get->target,
                 (unsigned long long)tree.count.files,
                 replica_plural(tree.count.files, "file is", "files are"));
    return code;
}

static int merge_directory(struct get *get)
{
    struct cli_lent root;
    int code;
    if (cli_lend_open(get->parent, get->name, &root) != 0)
        return cli_fail(CLI_FAILED, "%s: %s", get->target, strerror(errno));
    code = merge_into(get, root.fd);
    if (code == 0)
        root.lent = false; /* it has its own mode now */
    cli_lend_close(&root);
    return code;
}

static int make_directory(struct get *get)
{
    struct cli_temporary temporary;
    struct cli_tree tree;
    uint64_t bytes = 0;
    int code = 0;
    tree_init(get, &tree);
    if (shows_progress(get->cli))
        code = cli_tree_bytes(&tree, &bytes);
    if (code == 0)
        code = fetch(get, bytes);
    if (code == 0)
        code = cli_temporary_directory(get->parent, get->name, get->target, &temporary);
    if (code != 0)
        return code;
    code = cli_tree_write(&tree, temporary.fd, &get->entry);
    get->excluded = tree.excluded;
    get->count = tree.count;
    get->left_out = tree.restore.left_out;
    if (code == 0)
        code = cli_replace_rename(get->parent, temporary.name, get->name, false, get->target);
    if (code == 0 && cli_durable_names(get->parent) != 0)
        code = cli_fail(cli_exit_of_errno(errno), "%s: %s", get->target, strerror(errno));
    else if (code != 0 && cli_remove(get->parent, temporary.name) != 0)
        cli_warn("%s, beside %s, could not be removed: %s", temporary.name, get->target, strerror(errno));
    close(temporary.fd);
    return code;
}

static void tell_got(const struct get *get)
{
    char count[CLI_COUNT_TEXT];
    cli_format_count(&get->count, count);
    if (get->excluded > 0)
        cli_say(get->cli, "got %s: %s; %llu excluded", get->target, count, (unsigned long long)get->excluded);
    else
        cli_say(get->cli, "got %s: %s", get->target, count);
    cli_print_json(get->cli, FIELDS(field_text("path", get->remote.text), field_text("local", get->target),
                                    CLI_COUNT_FIELDS(&get->count), field_uint("excluded", get->excluded),
                                    field_uint("left_out", get->left_out)));
}

static int get_entry(struct get *get)
{
    int code = choose_target(get, get->cli->args.words_n > 2 ? get->cli->args.words[2] : ".");
    if (code == 0)
        code = check_target(get);
    if (code != 0)
        return code;
    if (get->entry.kind != REMORA_DIRECTORY)
        code = get_file(get);
    else
        code = get->exists ? merge_directory(get) : make_directory(get);
    cli_progress_hide(&get->cli->progress);
    if (code != 0)
        return code;
    warn_of_link(get);
    tell_got(get);
    return get->left_out > 0 ? CLI_FAILED : CLI_DONE;
}

static int get_remote(struct get *get, bool stream)
{
    struct cli *cli = get->cli;
    int code = cli_entry_find_source(cli, &get->remote, stream || cli_flag(cli, "follow-links"), &get->entry);
    if (code != 0)
        return code;
    if (cli->view.at[0] != '\0' && get->entry.kind == REMORA_DIRECTORY)
        code =
            cli_fail(CLI_REFUSED, "%s: is a directory; --at gets one file", cli_path_shown(get->remote.text));
    else if (stream && get->entry.kind != REMORA_FILE)
        code = cli_fail(CLI_REFUSED, "%s is not a regular file, so it cannot be written to standard output",
                        cli_path_shown(get->remote.text));
    else if (stream)
        code = cli_cat(cli, get->remote.text, 0, UINT64_MAX);
    else
        code = get_entry(get);
    remora_entry_free(&get->entry);
    return code;
}

/* An attempt that fails leaves no partial file, so the next one starts over with the newest commit. */
static int get_patiently(struct get *get)
{
    struct cli *cli = get->cli;

    for (;;) {
        *get = (struct get){.cli = cli, .remote = get->remote, .ignore = get->ignore, .parent = -1};
        cli->reopening.is_quiet = true;
        int code = get_remote(get, false);
        cli->reopening.is_quiet = false;
        if (get->parent >= 0)
            close(get->parent);
        if (code == 0 || !cli_reopening_has_begun(cli))
            return code;

        if (!cli_reopening_await(cli))
            return cli_call_fail(cli, REPLICA_E_NOSPACE, NULL);
        code = cli_reopening_restore_view(cli);
        if (code != 0)
            return code;
    }
}

int cli_verb_get(struct cli *cli)
{
    struct get get = {.cli = cli, .parent = -1};
    bool stream = cli->args.words_n > 2 && strcmp(cli->args.words[2], "-") == 0;
    int code = cli_path(cli->args.words[1], &get.remote);
    if (code == 0 && stream)
        code = cli_refuse_json(cli);
    if (code == 0)
        code = cli_ignore_init(cli, &get.ignore);
    if (code == 0 &&
        cli_text(cli, "label") != NULL) /* The view is borrowed: closing it would drop its changes. */
        code = cli_choice_view(cli, cli->args.words[0], NULL);
    else if (code == 0)
        code = cli_connect_view(cli, cli->args.words[0], REMORA_READ_ONLY);
    if (code == 0 && cli_text(cli, "label") == NULL && cli_text(cli, "at") == NULL)
        cli_pending_mention(cli, cli->args.words[0], get.remote.text, NULL);
    if (code == 0)
        code = stream ? get_remote(&get, true) : get_patiently(&get);
    cli_ignore_close(&get.ignore);
    return code;
}
