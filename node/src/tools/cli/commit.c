/* The one commit at the end of a verb that writes, and what is told of it. */
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/files/lost.h"
#include "tools/cli/killed.h"
#include "tools/cli/mount/mount.h"
#include "tools/cli/patience.h"
#include "tools/cli/view.h"
#include "tools/cli/volume/deploy.h"

#include <stdlib.h>
#include <string.h>

#define MOUNT_LABEL "mount:" /* how the labels of mounts begin */

/* Nothing was to be committed: there is no id. */
static bool is_nothing(const struct remora_commit *commit)
{
    return strspn(commit->commit, "0") == strlen(commit->commit);
}

static bool is_awaited(const struct cli *cli)
{
    return cli->args.verb->run == cli_views_commit && cli_deploy_is_awaited(cli);
}

static void print_commit(const struct cli *cli, const struct remora_commit *commit,
                         const struct cli_count *count, const struct field *mounts)
{
    const struct field *counts = count == NULL ? NULL
                                               : FIELDS(field_uint("files", count->files),
                                                        field_uint("directories", count->directories),
                                                        field_uint("excluded", count->excluded));
    cli_print_json(cli, FIELDS(field_text("token", commit->token),
                               field_or_nil(!is_nothing(commit), field_text("commit", commit->commit)),
                               field_uint("paths", commit->paths), field_uint("bytes", commit->bytes),
                               field_uint("saved_bytes", commit->saved_bytes),
                               field_uint("whole_files", commit->whole_files),
                               field_text("whole_reason", commit->whole_reason), field_group(counts),
                               field_texts("lost", commit->lost, commit->lost_n),
                               field_texts("unseen", commit->unseen, commit->unseen_n), field_group(mounts)));
}

static const char *describe_whole(const char *reason)
{
    static const char *const TEXTS[][2] = {
        {"sender_lacks_base", "this node lacks the earlier version; give its cache room for two versions"},
        {"receiver_lacks_base", "a storage node lacks the earlier version"},
        {"too_different", "too much of the data has changed"},
        {"fast_link", "the network is faster than the comparison"},
        {"bucket", "the data went straight to the bucket"}};
    for (size_t i = 0; i < sizeof TEXTS / sizeof *TEXTS; i++)
        if (strcmp(reason, TEXTS[i][0]) == 0)
            return TEXTS[i][1];
    return reason;
}

static void say_commit(const struct cli *cli, const char *what, const struct cli_count *count,
                       const struct remora_commit *commit)
{
    char counted[CLI_COUNT_TEXT + 1] = "", excluded[48] = "";
    if (count != NULL) {
        counted[0] = ' ';
        cli_format_count(count, counted + 1);
    }
    if (count != NULL && count->excluded > 0)
        snprintf(excluded, sizeof excluded, "; %llu excluded", (unsigned long long)count->excluded);
    if (is_nothing(commit))
        cli_say(cli, "%s%s: nothing to commit, already up to date%s", what, counted, excluded);
    else
        cli_say(cli, "%s%s: %llu %s, commit %s%s", what, counted, (unsigned long long)commit->paths,
                replica_plural(commit->paths, "path", "paths"), commit->commit, excluded);
    if (commit->saved_bytes > 0)
        cli_say(cli, "differences saved %s of network traffic", CLI_SIZE(commit->saved_bytes));
    if (commit->whole_files > 0)
        cli_say(cli, "%llu %s sent whole, not as differences: %s", (unsigned long long)commit->whole_files,
                replica_plural(commit->whole_files, "file was", "files were"),
                describe_whole(commit->whole_reason));
}

int cli_commit_part(struct cli *cli, struct remora_commit *ret_commit)
{
    int error;
    if (cli_interrupted()) /* at whatever moment it was */
        return cli_fail(CLI_INTERRUPTED, "interrupted before the commit");
    cli_progress_begin(&cli->progress, "commit", 0,
                       cli->progress.shown); /* copies on their way to the voters */
    cli_patience_begin(cli);
    error = cli_flag(cli, "if-unchanged") ? remora_commit_if_unchanged(cli->remora, &cli->view, ret_commit)
                                          : remora_commit(cli->remora, &cli->view, ret_commit);
    cli_patience_end(cli);
    cli_progress_hide(&cli->progress);
    if (error == REPLICA_E_CANCELLED)
        return cli_fail(CLI_INTERRUPTED, "interrupted; nothing was committed");
    if (error == REPLICA_E_INDETERMINATE && cli_interrupted())
        return cli_fail(
            CLI_INTERRUPTED,
            "interrupted during the commit, which the node continues; see `remora log` for the outcome");
    if (error == REPLICA_E_INDETERMINATE)
        return cli_fail(CLI_INDETERMINATE, "%s; see `remora log` for the outcome", remora_error(cli->remora));
    if (error == REPLICA_E_CONFLICT) {
        cli_print_json(cli, FIELDS(field_text("conflict", remora_error(cli->remora))));
        if (!cli_flag(cli, "if-unchanged"))
            return cli_fail(CLI_BUSY, "%s", remora_error(cli->remora));
        return cli_fail(CLI_BUSY,
                        "%s: drop them with `remora discard` (unmount first), or overwrite that commit with "
                        "a plain `remora commit`",
                        remora_error(cli->remora));
    }
    return error == 0 ? 0 : cli_call_fail(cli, error, NULL);
}

void cli_commit_tell(struct cli *cli, const char *what, const struct cli_count *count,
                     const struct remora_commit *commit)
{
    if (!is_awaited(cli))
        print_commit(cli, commit, count, NULL);
    say_commit(cli, what, count, commit);
    if (is_nothing(commit) && cli_flag(cli, "message"))
        cli_warn("the message was not recorded, because there was nothing to commit%s",
                 cli->args.verb->run == cli_views_commit
                     ? "; if a background commit came first, mount with `--commit manual`"
                     : "");
    cli_lost_tell(cli, commit);
    cli_killed_tell_commit(cli, commit);
}

/* `remora commit VOL` takes the only view that there is, and that may be what a failed `remora run` has left: whoever
 * did not mean that one learns which it was. A mount is no surprise. */
static void tell_origin(struct cli *cli)
{
    struct cli_view_state state;
    if (cli->quiet || cli->json || cli->args.verb->run != cli_views_commit || cli_flag(cli, "label") ||
        cli_mount_is_path(cli->args.words[0]))
        return;
    if (cli_view_find(cli, &cli->view, &state) == 0 && state.label[0] != '\0' &&
        strncmp(state.label, MOUNT_LABEL, strlen(MOUNT_LABEL)) != 0)
        cli_say(cli, "it was written under the label %s, by `remora run` or another program", state.label);
}

struct committed {
    const struct cli *cli;
    char volume[CLI_VIEW_TEXT];
};

static void note_volume(void *context, const struct cli_value *view)
{
    struct committed *committed = context;
    const struct replica_id id = cli_value_id(view, "view");
    if (memcmp(id.bytes, committed->cli->view.id, sizeof id.bytes) == 0)
        snprintf(committed->volume, sizeof committed->volume, "%s", cli_value_text(view, "volume"));
}

int cli_commit_await(struct cli *cli, const struct remora_commit *commit)
{
    if (!is_awaited(cli))
        return 0;
    struct committed committed = {.cli = cli};
    struct cli_value *poll = NULL;
    const int error = cli_view_each(cli, &(struct cli_view_query){0}, note_volume, &committed);
    const int code =
        error != 0 ? cli_call_fail(cli, error, NULL) : cli_deploy_wait(cli, committed.volume, NULL, &poll);
    print_commit(cli, commit, NULL, poll == NULL ? NULL : CLI_DEPLOY_FIELDS(poll));
    cli_value_destroy(&poll);
    return code;
}

int cli_commit(struct cli *cli, const char *what, const struct cli_count *count)
{
    struct remora_commit commit;
    int code = cli_commit_part(cli, &commit);
    if (code != 0)
        return code;
    cli_commit_tell(cli, what, count, &commit);
    if (!is_nothing(&commit))
        tell_origin(cli);
    code = cli_commit_await(cli, &commit);
    remora_commit_free(&commit);
    return code;
}

/* Moves the paths of `next` behind those of `all`. False: out of memory. */
static bool move_paths(char ***all, size_t *all_n, char **next, size_t *next_n)
{
    char **paths = realloc(*all, (*all_n + *next_n + 1) * sizeof *paths);
    if (paths == NULL)
        return false;
    *all = paths;
    if (*next_n > 0)
        memcpy(paths + *all_n, next, *next_n * sizeof *paths);
    *all_n += *next_n;
    *next_n = 0;
    return true;
}

int cli_commit_join(struct remora_commit *all, struct remora_commit *next)
{
    if (!move_paths(&all->lost, &all->lost_n, next->lost, &next->lost_n) ||
        !move_paths(&all->unseen, &all->unseen_n, next->unseen, &next->unseen_n))
        return cli_no_memory();
    if (all->token[0] == '\0' || !is_nothing(next)) {
        memcpy(all->token, next->token, sizeof all->token);
        memcpy(all->commit, next->commit, sizeof all->commit);
    }
    all->paths += next->paths;
    all->bytes += next->bytes;
    all->saved_bytes += next->saved_bytes;
    if (next->whole_files > all->whole_files)
        memcpy(all->whole_reason, next->whole_reason, sizeof all->whole_reason);
    all->whole_files += next->whole_files;
    return 0;
}
