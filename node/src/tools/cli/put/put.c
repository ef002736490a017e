/* remora put. Found out first: what goes, and that nothing is in its way. Then the entries go into a private
 * view, and one commit publishes them; until that, nobody has seen anything. Contents stay on the node when a
 * put is interrupted, so that the next one has less to do. */
#include "tools/cli/put/put.h"

#include "replica/plural.h"
#include "tools/cli/files/make.h"
#include "tools/cli/output/format.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/path.h"
#include "tools/cli/put/put_batch.h"
#include "tools/cli/put/put_plan.h"
#include "tools/cli/put/put_words.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define ENTRY_MAX (64u << 10) /* that a path, a target and attributes take */

struct put {
    struct cli *cli;
    struct cli_source source;
    struct cli_put_plan plan;
    char target[REPLICA_PATH_MAX + 1];
    struct remora_commit done; /* all commits together; several with --in-parts */
    size_t parts;              /* their number */
};

/* Hard links */

/* What has the name already goes, unless it is the same file. */
static int replace_link(struct put *put, const char *from, const char *to)
{
    struct remora_entry a, b;
    bool same;
    int code = cli_entry_stat(put->cli, from, &a), error;
    if (code != 0)
        return code;
    code = cli_entry_stat(put->cli, to, &b);
    same = code == 0 && a.has_object && b.has_object && memcmp(a.object, b.object, sizeof a.object) == 0;
    remora_entry_free(&a);
    if (code == 0)
        remora_entry_free(&b);
    if (code != 0 || same)
        return code;
    error = remora_remove(put->cli->remora, &put->cli->view, to, false);
    if (error == 0)
        error = remora_link(put->cli->remora, &put->cli->view, from, to);
    return error == 0 ? 0 : cli_call_fail(put->cli, error, to);
}

/* *separate: this volume has no hard links; the file goes under each name by itself. */
static int put_link(struct put *put, const struct cli_source_item *item, bool *separate)
{
    char from[REPLICA_PATH_MAX + 1], to[REPLICA_PATH_MAX + 1];
    int error;
    if (cli_path_join(put->target, item->link, from, sizeof from) != 0 ||
        cli_path_join(put->target, item->path, to, sizeof to) != 0)
        return cli_fail(CLI_REFUSED, "%s/%s: the path is too long for a volume", put->target, item->path);
    error = remora_link(put->cli->remora, &put->cli->view, from, to);
    *separate = error == REPLICA_E_PERM;
    if (error == REPLICA_E_EXISTS)
        return replace_link(put, from, to);
    return error == 0 || *separate ? 0 : cli_call_fail(put->cli, error, to);
}

/* Parts */

/* What is in the view becomes a commit. */
static int commit(struct put *put)
{
    struct remora_commit part;
    int code = cli_commit_part(put->cli, &part);
    if (code != 0)
        return code;
    code = cli_commit_join(&put->done, &part);
    remora_commit_free(&part);
    put->parts++;
    return code;
}

/* Makes sure that the commit has room for one more entry. Without --in-parts it was found to have room for all. */
static int make_room(struct put *put, struct cli_batch *batch)
{
    int code;
    if (batch->changes + ENTRY_MAX <= put->plan.limits.changes_size || !cli_flag(put->cli, "in-parts"))
        return 0;
    code = cli_put_batch_send(batch);
    batch->changes = 0;
    return code == 0 ? commit(put) : code;
}

/* Entries */

static int put_links(struct put *put, struct cli_batch *batch)
{
    bool separate = false, warned = false;
    int code = 0;
    for (size_t i = 0; code == 0 && i < put->source.n; i++) {
        const struct cli_source_item *item = &put->source.items[i];
        if (item->link == NULL)
            continue;
        code = make_room(put, batch);
        if (code == 0 && !separate) {
            code = put_link(put, item, &separate);
            batch->changes += cli_put_limits_estimate(&put->plan.limits, item, strlen(put->target));
        }
        if (code == 0 && separate)
            code = cli_put_batch_add(batch, item);
        if (separate && !warned)
            cli_warn("a version 1 volume has no hard links: each name becomes a separate file");
        warned = separate;
        if (code == 0 && cli_interrupted())
            code = cli_fail(CLI_INTERRUPTED, "interrupted");
    }
    return code == 0 ? cli_put_batch_send(batch) : code;
}

/* Each new name has changed its directory's mtime, so the directories are put once more, as tar does. */
static int restore_mtimes(struct put *put, struct cli_batch *batch)
{
    const size_t first = put->target[0] == '\0' ? 1 : 0; /* The volume's root keeps its attributes. */

    for (size_t i = first; i < put->source.n; i++) {
        const struct cli_source_item *item = &put->source.items[i];
        if (!S_ISDIR(item->mode) || item->children_n == 0)
            continue;

        int code = make_room(put, batch);
        if (code == 0)
            code = cli_put_batch_add(batch, item);
        if (code != 0)
            return code;
    }
    return cli_put_batch_send(batch);
}

static int put_entries(struct put *put)
{
    struct cli_batch *batch = malloc(sizeof *batch);
    int code = 0;
    if (batch == NULL)
        return cli_no_memory();
    cli_put_batch_init(batch, put->cli, &put->source, put->target, &put->plan.limits);
    for (size_t i = 0; code == 0 && i < put->source.n; i++) {
        bool is_root_of_volume = i == 0 && put->target[0] == '\0';
        if (put->source.items[i].link != NULL || is_root_of_volume)
            continue;
        code = make_room(put, batch);
        if (code == 0)
            code = cli_put_batch_add(batch, &put->source.items[i]);
    }
    if (code == 0)
        code = cli_put_batch_send(batch);
    if (code == 0)
        code = put_links(put, batch);
    if (code == 0)
        code = restore_mtimes(put, batch);
    cli_put_batch_close(batch);
    free(batch);
    return code;
}

static int scan(struct put *put, const char *local)
{
    int code = cli_source_open(local, &put->source);
    put->source.follow = cli_flag(put->cli, "follow-links");
    if (code == 0)
        code = cli_ignore_init(put->cli, &put->source.ignore);
    if (code == 0)
        code = cli_own_find(put->cli, &put->source.own);
    return code == 0 ? cli_source_scan(&put->source) : code;
}

/* What is to go, and what the volume has of it. 0 or an exit code. */
static int prepare(struct put *put, const struct cli_path *remote, const char *local)
{
    struct cli *cli = put->cli;
    bool directory;
    int code;
    if (cli_path_put_target(remote->text, remote->slash, local, put->target, sizeof put->target) != 0)
        return cli_fail(CLI_REFUSED, "%s/%s: the path is too long for a volume", remote->text, local);
    code = scan(put, local);
    if (code != 0)
        return code;
    directory = S_ISDIR(put->source.items[0].mode);
    if (put->target[0] == '\0' && !directory)
        return cli_fail(CLI_REFUSED, "%s: specify a file name in the volume", local);
    if (cli_flag(cli, "delete") && !directory)
        return cli_fail(CLI_REFUSED, "%s is not a directory, so --delete does not apply", local);
    code = cli_connect_view(cli, cli->args.words[0], 0);
    return code == 0 ? cli_put_plan(cli, &put->source, put->target, &put->plan) : code;
}

static void tell(struct put *put)
{
    char what[64] = "put";
    if (put->parts > 1)
        snprintf(what, sizeof what, "put in %zu commits:", put->parts);
    put->source.count.directories -= put->target[0] == '\0'; /* the volume's root is no entry of it */
    cli_commit_tell(put->cli, what, &put->source.count, &put->done);
}

static int carry_out(struct put *put)
{
    struct cli *cli = put->cli;
    int code = cli_put_plan_remove(&put->plan);
    if (code == 0 && put->plan.removed_n > 0 && cli_flag(cli, "in-parts"))
        code = commit(put);
    if (code == 0)
        code = cli_make_parents(cli, put->target);
    if (code == 0) {
        cli_progress_begin(&cli->progress, "put", put->source.count.bytes,
                           !cli->quiet && isatty(STDERR_FILENO));
        code = put_entries(put);
    }
    if (code == CLI_INTERRUPTED && put->parts == 0)
        cli_say(cli, "nothing was put; the nodes keep the uploaded data for a minute, so repeating the "
                     "command resumes the upload");
    if (code == 0)
        code = commit(put);
    if (code == 0)
        tell(put);
    else if (put->parts > 0)
        cli_warn("%zu %s already made; repeat the command with -f to upload the rest", put->parts,
                 replica_plural(put->parts, "commit was", "commits were"));
    return code;
}

static int put_tree(struct cli *cli, const struct cli_path *remote)
{
    struct put put = {.cli = cli};
    int code = prepare(&put, remote, cli->args.words[1]);
    if (code == 0 && cli_flag(cli, "dry-run"))
        cli_put_plan_print(&put.plan);
    else if (code == 0)
        code = carry_out(&put);
    remora_commit_free(&put.done);
    cli_put_plan_close(&put.plan);
    cli_source_close(&put.source);
    return code;
}

/* The verb */

static int put_output(struct cli *cli)
{
    struct cli_path remote;
    int code;
    if (cli->args.words_n < 3)
        return cli_fail(CLI_REFUSED, "usage: remora put VOL --from-command REMOTE -- COMMAND...");
    code = cli_path(cli->args.words[1], &remote);
    return code == 0 ? cli_put_stream_output(cli, cli->args.words + 2, &remote) : code;
}

int cli_verb_put(struct cli *cli)
{
    const char *local = cli->args.words[1];
    bool command = cli_flag(cli, "from-command"), stream = command || cli_put_is_stream(local);
    struct cli_path remote;
    int code;
    if (stream && (cli_flag(cli, "delete") || cli_flag(cli, "dry-run")))
        return cli_fail(CLI_REFUSED,
                        "--delete and --dry-run are for files and directories, not for a stream");
    if (command)
        return put_output(cli);
    if (cli->args.words_n > 3)
        return cli_fail(CLI_REFUSED,
                        "unexpected argument \"%.200s\": put takes one file or directory; usage: remora put "
                        "VOL LOCAL [REMOTE]",
                        cli->args.words[3]);
    code = cli_put_check_words(cli);
    if (code == 0)
        code = cli_path(cli_put_remote(cli), &remote);
    if (code != 0)
        return code;
    code = stream ? cli_put_stream(cli, local, &remote) : put_tree(cli, &remote);
    if (code == 0 && !stream)
        cli_put_tell_name(cli);
    return code;
}
