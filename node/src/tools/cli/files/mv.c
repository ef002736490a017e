/* remora mv, and cp, which asks the same of its arguments. */
#include "replica/merkle.h"
#include "replica/set.h"
#include "tools/cli/files/copy.h"
#include "tools/cli/files/edit.h"
#include "tools/cli/files/merge.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/paths/entry.h"

#include <string.h>

struct target {
    struct cli_path path;
    bool is_directory;
};

/* The last word: where to. Several sources, or a slash at its end, need a directory there. 0 or an exit code.
 */
static int find_target(struct cli *cli, struct target *target)
{
    size_t last = cli->args.words_n - 1;
    struct remora_entry entry;
    bool exists;
    int code = cli_path(cli->args.words[last], &target->path);
    if (code == 0)
        code = cli_entry_exists(cli, target->path.text, &exists, &entry);
    if (code != 0)
        return code;
    target->is_directory = exists && entry.kind == REMORA_DIRECTORY;
    if (exists && entry.kind == REMORA_SYMLINK) /* into what it leads to, or in its place? */
        code = cli_fail(CLI_REFUSED, "%s is a symbolic link to %s: use that path, or remove the link first",
                        target->path.text, entry.target);
    if (exists)
        remora_entry_free(&entry);
    if (code != 0)
        return code;
    if (target->is_directory)
        return 0;
    if (last == 2 && !target->path.slash)
        return cli_edit_check_parent(cli, target->path.text);
    return cli_fail(CLI_FAILED, "%s: %s", cli_path_shown(target->path.text),
                    exists ? "Not a directory" : "No such directory");
}

/* Where source ends up: inside the target if that is a directory. */
static int resolve(const struct target *target, const struct cli_path *source,
                   char ret_path[REPLICA_PATH_MAX + 1])
{
    const char *name = target->is_directory ? cli_path_last(source->text) : "";
    if (cli_path_join(target->path.text, name, ret_path, REPLICA_PATH_MAX + 1) != 0)
        return cli_fail(CLI_REFUSED, "%s/%s: the path is too long", target->path.text, name);
    return 0;
}

/* What both verbs refuse. *ret_directory: whether source is one. 0 or an exit code. */
static int check_source(struct cli *cli, const struct cli_path *path, const char *to, bool *ret_directory)
{
    const char *source = path->text;
    struct remora_entry entry;
    int code = cli_entry_stat_written(cli, path, &entry);
    if (code != 0)
        return code;
    *ret_directory = entry.kind == REMORA_DIRECTORY;
    remora_entry_free(&entry);
    if (source[0] == '\0')
        return cli_fail(CLI_REFUSED, "/: the root of a volume cannot be moved");
    if (strcmp(source, to) == 0)
        return cli_fail(CLI_FAILED, "%s: source and target are the same", source);
    if (*ret_directory && cli_path_is_within(to, source))
        return cli_fail(CLI_FAILED, "%s: a directory cannot be moved or copied into itself (%s)", source, to);
    return 0;
}

/* The hashes of two paths. */
struct pair {
    struct replica_content_id to, from;
};

/* Refuses a source that would overwrite an earlier one. 0 or an exit code. */
static int add_pair(struct replica_set *pairs, const char *from, const char *to)
{
    struct pair pair;
    replica_merkle_content(to, strlen(to), &pair.to);
    replica_merkle_content(from, strlen(from), &pair.from);
    struct pair *first = REPLICA_SET_ADD(pairs, struct pair, &pair.to);
    if (first == NULL)
        return cli_no_memory();
    if (first->from.length > 0 && !replica_content_id_equal(&first->from, &pair.from))
        return cli_fail(CLI_REFUSED, "%s would overwrite another source at %s, so nothing was committed",
                        from, to);
    *first = pair;
    return 0;
}

/* Whether a path was written as DIR/., which means the contents of DIR. */
static bool means_contents(const char *word)
{
    size_t n = strlen(word);
    while (n > 0 && word[n - 1] == '/')
        n--;
    return n > 0 && word[n - 1] == '.' && (n == 1 || word[n - 2] == '/');
}

/* Sets *ret_overlaps if two sources have one name, or if the entries of one go straight into the target. */
static int find_overlap(const struct cli *cli, bool *ret_overlaps)
{
    struct replica_set names = {.n = 0};
    const size_t n = cli->args.words_n - 2;
    int code = 0;
    for (size_t i = 1; code == 0 && i <= n; i++) {
        struct replica_content_id hash;
        struct cli_path source;
        if ((code = cli_path(cli->args.words[i], &source)) != 0)
            break;
        if (means_contents(cli->args.words[i]) || source.text[0] == '\0')
            continue;
        replica_merkle_content(cli_path_last(source.text), strlen(cli_path_last(source.text)), &hash);
        code = REPLICA_SET_ADD(&names, struct replica_content_id, &hash) == NULL ? cli_no_memory() : 0;
    }
    *ret_overlaps = n > 1 && names.n < n;
    replica_set_close(&names);
    return code;
}

/* cli->view is the source. */
static int check_merges(struct cli *cli, const struct target *target)
{
    struct replica_set targets = {.n = 0};
    bool overlaps;
    int code = find_overlap(cli, &overlaps);
    for (size_t i = 1; code == 0 && overlaps && i + 1 < cli->args.words_n; i++) {
        char to[REPLICA_PATH_MAX + 1];
        struct cli_path source;
        code = cli_path(cli->args.words[i], &source);
        if (code == 0)
            code = resolve(target, &source, to);
        if (code == 0)
            code = cli_merge_add(cli, &targets, source.text,
                                 means_contents(cli->args.words[i]) ? target->path.text : to);
    }
    replica_set_close(&targets);
    return code;
}

typedef int (*transfer_fn)(struct cli *cli, const char *from, const char *to, bool directory);

static int transfer_all(struct cli *cli, transfer_fn transfer, bool merges)
{
    struct replica_set pairs = {.n = 0};
    struct target target;
    int code = cli_edit_begin(cli);
    if (code == 0)
        code = find_target(cli, &target);
    if (code == 0 && merges)
        code = check_merges(cli, &target);
    for (size_t i = 1; code == 0 && i + 1 < cli->args.words_n; i++) {
        char to[REPLICA_PATH_MAX + 1];
        struct cli_path source;
        bool directory;
        code = cli_path(cli->args.words[i], &source);
        if (code == 0)
            code = resolve(&target, &source, to);
        if (code == 0)
            code = check_source(cli, &source, to, &directory);
        if (code == 0 && !directory) /* Copied directories merge, as with cp(1). */
            code = add_pair(&pairs, source.text, to);
        if (code == 0)
            code = transfer(cli, source.text, to, directory);
    }
    replica_set_close(&pairs);
    return code;
}

static int move(struct cli *cli, const char *from, const char *to, bool directory)
{
    int error = remora_rename(cli->remora, &cli->view, from, to);
    (void)directory;
    return error == 0 ? 0 : cli_call_fail(cli, error, from);
}

int cli_verb_mv(struct cli *cli)
{
    int code = transfer_all(cli, move, false);
    return code == 0 ? cli_commit(cli, "moved", NULL) : code;
}

static int refuse_directory(const char *path)
{
    return cli_fail(CLI_FAILED, "%s: Is a directory; -r copies it recursively", cli_path_shown(path));
}

static int copy(struct cli *cli, const char *from, const char *to, bool directory)
{
    int error;
    if (directory && !cli_flag(cli, "recursive"))
        return refuse_directory(from);
    error = remora_copy(cli->remora, &cli->view, from, to, directory);
    return error == 0 ? 0 : cli_call_fail(cli, error, from);
}

/* cli->view is the source. */
static int add_source(struct cli *cli, const char *word, const struct target *target, struct cli_copy *copies)
{
    char to[REPLICA_PATH_MAX + 1];
    struct remora_entry entry;
    struct cli_path source;
    bool directory;
    int code = cli_path(word, &source);
    if (code != 0)
        return code;
    /* With --delete the target is the copy itself, unless it ends in a slash, as for `put`. */
    if (means_contents(word) || (cli_flag(cli, "delete") && !target->path.slash))
        memcpy(to, target->path.text, target->path.size + 1);
    else
        code = resolve(target, &source, to);
    source.slash = source.slash || means_contents(word);
    if (code == 0 && cli->args.target_volume == NULL)
        code = check_source(cli, &source, to, &directory);
    if (code == 0)
        code = cli_entry_stat_written(cli, &source, &entry);
    if (code != 0)
        return code;
    if (entry.kind == REMORA_DIRECTORY && !cli_flag(cli, "recursive"))
        code = refuse_directory(source.text);
    else
        cli_copy_add(copies, source.text, to);
    remora_entry_free(&entry);
    return code;
}

/* Copies with view.copy, which can read another volume, merge into a directory and delete. */
static int copy_trees(struct cli *cli)
{
    const char *volume = cli->args.target_volume != NULL ? cli->args.target_volume : cli->args.words[0];
    struct cli_copy copies = {.merges = !cli_flag(cli, "delete")};
    struct remora_view target_view;
    struct target target;
    int code = cli_copy_open_source(cli, cli->args.words[0], &copies.source);
    if (code == 0)
        code = cli_connect_view(cli, volume, 0);
    if (code == 0)
        code = find_target(cli, &target);
    target_view = cli->view;
    cli->view = copies.source;
    if (code == 0)
        code = check_merges(cli, &target);
    for (size_t i = 1; code == 0 && i + 1 < cli->args.words_n; i++)
        code = add_source(cli, cli->args.words[i], &target, &copies);
    cli->view = target_view;
    if (code == 0)
        return cli_copy_commit(cli, &copies, "copied");
    replica_buffer_close(&copies.paths);
    return code;
}

int cli_verb_cp(struct cli *cli)
{
    bool needs_trees = cli->args.target_volume != NULL || cli_flag(cli, "delete");
    int code;
    if (cli_flag(cli, "delete") && cli->args.words_n > 3)
        return cli_fail(CLI_REFUSED, "--delete makes DST equal to one source, but several were given");

    code = cli_pending_publish_paths(cli, cli->args.words[0], cli->args.words_n - 2, "the copy");
    if (code != 0)
        return code;

    for (size_t i = 1; i + 1 < cli->args.words_n; i++)
        needs_trees = needs_trees || means_contents(cli->args.words[i]);
    if (needs_trees)
        return copy_trees(cli);
    code = transfer_all(cli, copy, cli_flag(cli, "recursive"));
    return code == 0 ? cli_commit(cli, "copied", NULL) : code;
}
