#include "tools/cli/run/replaced.h"

#include "platform/process/quote.h"
#include "replica/path_set.h"
#include "tools/cli/mount/last_explicit.h"
#include "tools/cli/output/format.h"

#include <string.h>

#define COMMITS_MAX 100 /* of the volume's log. Other jobs may have committed since the failure. */
#define CHANGES_MAX 100 /* of each commit, because each replaced file costs a request */
#define NAMED_MAX   8   /* files, which the user has to read */

struct search {
    struct cli *cli;
    const struct mount_words *words;
    const struct remora_view *view;
    struct replica_path_set named;
};

static void introduce(const struct search *search)
{
    cli_say(search->cli, "%s: if the program has left a file half-written, restore its earlier version:",
            search->words->volume);
}

/* The log does not name the view of a commit. But a view shows its own changes without a stamp until it reloads,
 * and those of other runs only afterwards. The stamp of a version ends with the id of its commit. */
static bool is_own_change(const struct search *search, const char *path, const char *commit)
{
    const char *sub = search->words->sub;
    const size_t sub_n = strlen(sub);
    struct cli_value *entry = NULL;

    if (sub_n > 0 && (strncmp(path, sub, sub_n) != 0 || path[sub_n] != '/'))
        return false;

    const struct field *params = FIELDS(field_id("view", search->view->id), field_text("path", path + sub_n));
    if (cli_call_bare(search->cli->remora, "fs.stat", params, -1, &entry) != 0)
        return false;

    const char *stamp = cli_value_text(entry, "stamp");
    const bool is_own = stamp[strspn(stamp, "0")] == '\0' || strstr(stamp, commit) != NULL;
    cli_value_destroy(&entry);
    return is_own;
}

/* Names the files that the commit has replaced, and that the run has not changed since. `previous` is the id of the
 * commit before it. */
static void name_files(struct search *search, const struct cli_value *commit, const char *previous)
{
    const char *volume = search->words->volume;
    struct cli_value *page = NULL;

    (void)cli_call_bare(search->cli->remora, "volume.changes",
                        FIELDS(field_text("name", volume), field_uint("seq", cli_value_number(commit, "seq")),
                               field_uint("limit", CHANGES_MAX)),
                        -1, &page);

    CLI_EACH (change, page, "changes") {
        const char *path = cli_value_text(change, "path");
        const bool is_replaced_file = cli_value_bool(change, "replaced") &&
                                      !cli_value_bool(change, "deleted") &&
                                      strcmp(cli_value_label(change, "kind"), "file") == 0;
        const struct replica_path name = {path, strlen(path)};
        if (!is_replaced_file || search->named.n == NAMED_MAX ||
            replica_path_set_covers(&search->named, search->named.n, name))
            continue;
        if (!is_own_change(search, path, cli_value_text(commit, "commit")) ||
            replica_path_set_add(&search->named, name) != 0)
            continue;

        if (search->named.n == 1)
            introduce(search);
        cli_say(search->cli, "  `remora restore %s@%s /%s`", volume, previous, node_quote_path(path).text);
    }
    cli_value_destroy(&page);
}

/* The newest files come first. */
static void name_replaced(struct search *search, uint64_t began_ms)
{
    struct cli_value *node = NULL, *log = NULL;
    const struct cli_value *later =
        NULL; /* a commit of this node during the run, whose predecessor comes next */

    (void)cli_call_bare(search->cli->remora, "node.info", NULL, -1, &node);
    (void)cli_call_bare(search->cli->remora, "volume.log",
                        FIELDS(field_text("name", search->words->volume), field_bool("local", true),
                               field_uint("limit", COMMITS_MAX)),
                        -1, &log);

    CLI_EACH (commit, log, "commits") {
        if (later != NULL && search->named.n < NAMED_MAX)
            name_files(search, later, cli_value_text(commit, "commit"));

        const bool is_of_node = strcmp(cli_value_text(commit, "node"), cli_value_text(node, "name")) == 0;
        later = is_of_node && cli_value_number(commit, "time_ms") >= began_ms ? commit : NULL;
    }

    cli_value_destroy(&log);
    cli_value_destroy(&node);
}

/* A checkpoint of several files is consistent only at the job's own commit. One from before the run would undo all of
 * the run's saves. In the log of a shared mount, the commit of each closed file looks like an explicit one. */
static bool find_own_commit(const struct search *search, uint64_t began_ms, struct cli_last_explicit *last)
{
    if (search->words->options.shared ||
        cli_last_explicit_find(search->cli, search->words->volume, last) != 0)
        return false;
    return last->commit[0] != '\0' && last->time_ms >= began_ms && last->later_n > 0;
}

void replaced_suggest_restore(struct cli *cli, const struct mount_words *words,
                              const struct remora_view *view, uint64_t began_ms)
{
    struct search search = {.cli = cli, .words = words, .view = view};
    struct cli_last_explicit last = {.later_n = 0};
    const char *volume = words->volume;

    if (cli->quiet)
        return;
    name_replaced(&search, began_ms);

    if (find_own_commit(&search, began_ms, &last)) {
        if (search.named.n == 0)
            introduce(&search);
        cli_say(cli, "  `remora restore %s@%s PATH` returns PATH to the last explicit commit (%s)", volume,
                last.commit, CLI_TIME(last.time_ms));
    } else if (search.named.n > 0) {
        cli_say(cli,
                "  `remora log %s PATH` lists all versions of a file, and `remora restore %s@COMMIT PATH` "
                "restores one",
                volume, volume);
    }

    replica_path_set_close(&search.named);
}
