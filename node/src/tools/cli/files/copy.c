#include "tools/cli/files/copy.h"
#include "tools/cli/volume/bucket.h"

#include "platform/config/version_word.h"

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

static int read_lost(const struct replica_pack_reader *map, struct remora_commit *commit)
{
    struct replica_pack_reader paths;
    const size_t n = cli_result_array(map, "lost", &paths);
    commit->lost = calloc(n + 1, sizeof *commit->lost);
    for (; commit->lost != NULL && commit->lost_n < n; commit->lost_n++) {
        const char *text;
        size_t size;
        if (replica_pack_read_str(&paths, REPLICA_PATH_MAX, &text, &size) != 0)
            return 0;
        commit->lost[commit->lost_n] = strndup(text, size);
        if (commit->lost[commit->lost_n] == NULL)
            return cli_no_memory();
    }
    return commit->lost == NULL ? cli_no_memory() : 0;
}

static int report_commit(struct cli *cli, const struct cli_result *result, const char *what)
{
    struct remora_commit commit = {.paths = 0};
    struct replica_pack_reader map;
    int code;
    cli_result_reader(result, &map);
    cli_result_text(&map, "token", commit.token, sizeof commit.token);
    cli_result_text(&map, "commit", commit.commit, sizeof commit.commit);
    commit.paths = cli_result_number(&map, "paths");
    commit.bytes = cli_result_number(&map, "bytes");
    code = read_lost(&map, &commit);
    if (code == 0)
        cli_commit_tell(cli, what, NULL, &commit);
    remora_commit_free(&commit);
    return code;
}

/* Starts the parameters that both methods have. The caller adds `more` keys. */
static void begin_params(const struct cli *cli, const struct remora_view *source, size_t more,
                         struct replica_buffer *ret_params)
{
    replica_buffer_init(ret_params);
    replica_pack_map(ret_params, 2 + more);
    replica_pack_cstr(ret_params, "source");
    replica_pack_bin(ret_params, source->id, sizeof source->id);
    replica_pack_cstr(ret_params, "timeout_ms");
    replica_pack_uint(ret_params, cli->timeout_ms);
}

/* Calls a method that commits, and takes params. aftermath: what the user must know if the outcome is unknown. */
static int call_commit(struct cli *cli, const char *method, struct replica_buffer *params, const char *what,
                       const char *aftermath)
{
    struct cli_result result = {0};
    int code;
    cli_progress_begin(&cli->progress, "commit", 0, cli->progress.shown);
    code = cli_call(cli, method, params, NULL, &result);
    cli_progress_hide(&cli->progress);
    if (code == CLI_INTERRUPTED || code == CLI_INDETERMINATE)
        cli_warn("%s", aftermath);
    if (code == 0)
        code = report_commit(cli, &result, what);
    cli_result_close(&result);
    return code;
}

int cli_copy_commit(struct cli *cli, struct cli_copy *copy, const char *what)
{
    struct replica_buffer params;
    begin_params(cli, &copy->source, 5, &params);
    replica_pack_cstr(&params, "default_message");
    replica_pack_cstr(&params, copy->default_message != NULL ? copy->default_message : "");
    replica_pack_cstr(&params, "message");
    replica_pack_cstr(&params, cli_flag(cli, "message") ? cli_text(cli, "message") : "");
    replica_pack_cstr(&params, "view");
    replica_pack_bin(&params, cli->view.id, sizeof cli->view.id);
    replica_pack_cstr(&params, "merge");
    replica_pack_bool(&params, copy->merges);
    replica_pack_cstr(&params, "paths");
    replica_pack_array(&params, copy->paths_n);
    replica_buffer_append(&params, copy->paths.data, copy->paths.size);
    params.failed = params.failed || copy->paths.failed;
    replica_buffer_close(&copy->paths);
    return call_commit(cli, "view.copy", &params, what,
                       "the commit may still be published, as a whole; `remora log` shows whether it was");
}

int cli_copy_restore(struct cli *cli)
{
    const char *word = cli->args.words[0];
    char volume[VERSION_WORD_MAX + 1], message[2 * REPLICA_PATH_MAX];
    struct cli_copy copy = {.default_message = message};
    struct cli_path path;
    int code;
    snprintf(volume, sizeof volume, "%.*s", (int)strcspn(word, "@"), word);
    if (cli_flag(cli, "at"))
        return cli_fail(CLI_REFUSED, "--at cannot be combined with a version; use either %s or --at", word);
    if (cli->args.words_n > 2)
        return cli_fail(CLI_REFUSED,
                        "a version is restored for one PATH at a time; usage: remora restore VOL@X [PATH]");
    code = cli_path(cli->args.words_n > 1 ? cli->args.words[1] : "/", &path);
    if (code == 0)
        code = cli_copy_open_source(cli, word, &copy.source);
    if (code == 0)
        code = cli_connect_view(cli, volume, 0);
    if (code != 0)
        return code;
    snprintf(message, sizeof message, "restore /%s from %s", path.text, word + strcspn(word, "@"));
    cli_copy_add(&copy, path.text, path.text);
    return cli_copy_commit(cli, &copy, "restored");
}

int cli_verb_volume_clone(struct cli *cli)
{
    struct replica_buffer params;
    struct remora_view source;
    int code = cli_bucket_check_options(cli);
    if (code == 0)
        code = cli_copy_open_source(cli, cli->args.words[0], &source);
    if (code != 0)
        return code;
    begin_params(cli, &source, 3, &params);
    cli_bucket_pack_options(cli, &params);
    replica_pack_cstr(&params, "name");
    replica_pack_cstr(&params, cli->args.words[1]);
    return call_commit(
        cli, "volume.clone", &params, "cloned",
        "the node deletes a clone that is not complete; `remora volume list` shows whether it exists");
}
