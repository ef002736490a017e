#include "tools/cli/mount/pending.h"

#include <assert.h>

#define MOUNTS_NAMED_MAX 3 /* A machine may run dozens of jobs on one volume. */

static void warn_of_mounts(const struct cli_value *answer, const char *what)
{
    const size_t n = cli_value_count(answer, "mounts");
    size_t named = 0;

    CLI_EACH (mount, answer, "mounts")
        if (named++ < MOUNTS_NAMED_MAX)
            cli_warn("%s lacks %s", what, cli_value_label(mount, "text"));
    if (n > MOUNTS_NAMED_MAX)
        cli_warn("%s also lacks the changes in %zu more; `remora mounts` lists them", what,
                 n - MOUNTS_NAMED_MAX);
}

int cli_pending_publish(struct cli *cli, const char *volume, const char *path, const char *what)
{
    const bool commits = !cli_flag(cli, "local") && !cli_flag(cli, "dry-run");
    struct cli_value *answer = NULL;

    const int code = cli_connect(cli);
    if (code != 0)
        return code;

    const int error = cli_call_try(cli, commits ? "mount.publish" : "mount.pending",
                                   FIELDS(field_text("volume", volume), field_text("path", path)), &answer);
    if (error != 0)
        return cli_call_fail(cli, error, volume);

    warn_of_mounts(answer, what);
    cli_value_destroy(&answer);
    return 0;
}

int cli_pending_publish_paths(struct cli *cli, const char *volume, size_t paths_n, const char *what)
{
    int code = 0;
    assert(paths_n < cli->args.words_n);

    for (size_t i = 1; code == 0 && i <= paths_n; i++) {
        struct cli_path path;

        code = cli_path(cli->args.words[i], &path);
        if (code == 0)
            code = cli_pending_publish(cli, volume, path.text, what);
    }
    return code;
}

void cli_pending_mention(struct cli *cli, const char *volume, const char *path, const uint8_t *except)
{
    static const uint8_t NO_VIEW[REPLICA_ID_SIZE];
    struct cli_value *answer = NULL;
    char what[CLI_MESSAGE_MAX];
    assert(cli->remora != NULL);

    if (cli->quiet)
        return;

    const struct field *params = FIELDS(field_text("volume", volume), field_text("path", path),
                                        field_id("except", except != NULL ? except : NO_VIEW));
    (void)cli_call_bare(cli->remora, "mount.pending", params, -1, &answer);

    snprintf(what, sizeof what, "the latest commit of %s", volume);
    warn_of_mounts(answer, what);
    cli_value_destroy(&answer);
}
