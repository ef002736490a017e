#include "tools/cli/files/copy.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/volume/bucket.h"

#include "platform/config/version_word.h"
#include "platform/process/quote.h"

#include <stdlib.h>
#include <string.h>

int cli_copy_open_source(struct cli *cli, const char *word, struct remora_view *ret_source)
{
    const struct remora_view own = cli->view;
    const int code = cli_connect_view(cli, word, REMORA_READ_ONLY);
    *ret_source = cli->view;
    cli->view = own;
    return code;
}

void cli_copy_add(struct cli_copy *copy, const char *from, const char *to)
{
    replica_pack_array(&copy->paths, 2);
    replica_pack_cstr(&copy->paths, from);
    replica_pack_cstr(&copy->paths, to);
    copy->paths_n++;
}

static int read_lost(const struct cli_value *map, struct remora_commit *commit)
{
    commit->lost = calloc(cli_value_count(map, "lost") + 1, sizeof *commit->lost);
    if (commit->lost == NULL)
        return cli_no_memory();
    CLI_EACH (path, map, "lost")
        if ((commit->lost[commit->lost_n++] = strdup(cli_value_text(path, NULL))) == NULL)
            return cli_no_memory();
    return 0;
}

static int report_commit(struct cli *cli, const struct cli_value *result, const char *what)
{
    struct remora_commit commit = {.paths = 0};
    int code;
    snprintf(commit.token, sizeof commit.token, "%s", cli_value_text(result, "token"));
    snprintf(commit.commit, sizeof commit.commit, "%s", cli_value_text(result, "commit"));
    commit.paths = cli_value_number(result, "paths");
    commit.bytes = cli_value_number(result, "bytes");
    code = read_lost(result, &commit);
    if (code == 0)
        cli_commit_tell(cli, what, NULL, &commit);
    remora_commit_free(&commit);
    return code;
}

/* Calls a method that commits. aftermath: what the user must know if the outcome is unknown. */
static int call_commit(struct cli *cli, const char *method, const struct field *params, const char *what,
                       const char *aftermath)
{
    struct cli_value *result = NULL;
    int code;
    cli_progress_begin(&cli->progress, "commit", 0, cli->progress.shown);
    code = cli_call_method(cli, method, params, &result);
    cli_progress_hide(&cli->progress);
    if (code == CLI_INTERRUPTED || code == CLI_INDETERMINATE)
        cli_warn("%s", aftermath);
    if (code == 0)
        code = report_commit(cli, result, what);
    cli_value_destroy(&result);
    return code;
}

int cli_copy_commit(struct cli *cli, struct cli_copy *copy, const char *what)
{
    const struct field *params =
        FIELDS(field_id("source", copy->source.id),
               field_text("default_message", copy->default_message != NULL ? copy->default_message : ""),
               field_text("message", cli_flag(cli, "message") ? cli_text(cli, "message") : ""),
               field_id("view", cli->view.id), field_bool("merge", copy->merges),
               field_items("paths", &copy->paths, copy->paths_n));
    const int code =
        call_commit(cli, "view.copy", params, what,
                    "the commit may still be published, as a whole; `remora log` shows whether it was");
    replica_buffer_close(&copy->paths);
    return code;
}

static int view_has_path(struct cli *cli, struct remora_view view, const char *path, bool *ret_exists)
{
    const struct remora_view own = cli->view;
    struct remora_entry entry;
    cli->view = view;
    const int code = cli_entry_exists(cli, path, ret_exists, &entry);
    cli->view = own;
    if (code == 0 && *ret_exists)
        remora_entry_free(&entry);
    return code;
}

/* Restoring a path that the version lacks deletes it. Programs rely on that to roll back, but a user has probably
 * chosen the wrong version. 0 or an exit code. */
static int check_deletion(struct cli *cli, struct remora_view source, const char *path, bool *ret_deletes)
{
    bool is_in_version;
    int code = view_has_path(cli, source, path, &is_in_version);
    *ret_deletes = false;
    if (code == 0 && !is_in_version)
        code = view_has_path(cli, cli->view, path, ret_deletes);
    if (code == 0 && *ret_deletes)
        cli_warn("/%s does not exist in %s, so restoring that version deletes it", path, cli->args.words[0]);
    return code;
}

int cli_copy_restore(struct cli *cli)
{
    const char *word = cli->args.words[0];
    char volume[VERSION_WORD_MAX + 1], message[2 * REPLICA_PATH_MAX];
    struct cli_copy copy = {.default_message = message};
    struct cli_path path;
    bool deletes = false;
    int code;
    snprintf(volume, sizeof volume, "%.*s", (int)strcspn(word, "@"), word);
    if (cli_flag(cli, "at"))
        return cli_fail(CLI_REFUSED, "--at cannot be combined with a version; use either %s or --at", word);
    if (cli->args.words_n > 2)
        return cli_fail(CLI_REFUSED,
                        "a version is restored for one PATH at a time; usage: remora restore VOL@X [PATH]");
    code = cli_path(cli->args.words_n > 1 ? cli->args.words[1] : "/", &path);

    /* A mount's earlier change would otherwise be committed after the restore, and stay. */
    if (code == 0)
        code = cli_pending_publish(cli, volume, path.text, CLI_COPY_RESTORED_STATE);
    if (code == 0)
        code = cli_copy_open_source(cli, word, &copy.source);
    if (code == 0)
        code = cli_connect_view(cli, volume, 0);
    if (code == 0 && path.size > 0)
        code = check_deletion(cli, copy.source, path.text, &deletes);
    if (code != 0)
        return code;
    snprintf(message, sizeof message, "restore /%s from %s", path.text, word + strcspn(word, "@"));
    cli_copy_add(&copy, path.text, path.text);
    code = cli_copy_commit(cli, &copy, deletes ? "deleted" : "restored");
    if (code == 0 && deletes)
        cli_say(cli, "`remora restore %s /%s` brings it back while the history retains it", volume,
                node_quote_path(path.text).text);
    return code;
}

int cli_verb_volume_clone(struct cli *cli)
{
    struct remora_view source;
    int code = cli_bucket_check_options(cli);
    if (code == 0)
        code = cli_pending_publish(cli, cli->args.words[0], NULL, "the clone");
    if (code == 0)
        code = cli_copy_open_source(cli, cli->args.words[0], &source);
    if (code != 0)
        return code;
    return call_commit(
        cli, "volume.clone",
        FIELDS(field_id("source", source.id), field_bool("encrypt", cli_flag(cli, "encrypt")),
               cli_bucket_field(cli), field_text("name", cli->args.words[1])),
        "cloned",
        "the node deletes a clone that is not complete; `remora volume list` shows whether it exists");
}
