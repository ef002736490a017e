#include "tools/cli/run/replaced.h"

#include "platform/process/quote.h"
#include "tools/cli/output/format.h"
#include "tools/cli/view.h"

#include <stdio.h>
#include <string.h>

struct search {
    struct cli *cli;
    const struct mount_words *words;
    const struct remora_view *view;
    uint64_t began_ms;
    size_t named_n;
};

static void introduce(const struct search *search)
{
    cli_say(search->cli, "%s: if the program has left a file half-written, restore its earlier version:",
            search->words->volume);
}

/* The history does not name the view of a version. But a view shows its own changes without a stamp until it reloads,
 * and those of other runs only afterwards. The stamp of a version ends with the id of its commit. */
static bool is_of_run(const struct search *search, const char *path, const struct cli_value *version)
{
    struct cli_value *entry = NULL;

    if (cli_value_number(version, "time_ms") < search->began_ms || cli_value_bool(version, "deleted"))
        return false;

    const struct field *params = FIELDS(field_id("view", search->view->id), field_text("path", path));
    if (cli_call_bare(search->cli->remora, "fs.stat", params, -1, &entry) != 0)
        return false;

    const char *stamp = cli_value_text(entry, "stamp");
    const bool is_shown =
        stamp[strspn(stamp, "0")] == '\0' || strstr(stamp, cli_value_text(version, "commit")) != NULL;
    const bool has_same_size = cli_value_number(entry, "size") == cli_value_number(version, "size");
    cli_value_destroy(&entry);
    return is_shown && has_same_size;
}

/* A shared mount commits an empty file for a shell's `>`, which is no version to return to. */
static bool is_worth_restoring(const struct cli_value *version)
{
    return !cli_value_bool(version, "lost") && !cli_value_bool(version, "deleted") &&
           cli_value_number(version, "size") > 0;
}

/* `path` is as the view shows it. Nothing is printed if another writer has replaced the file since. */
static void name_file(struct search *search, const char *path)
{
    const char *volume = search->words->volume, *sub = search->words->sub;
    char whole[2 * REPLICA_PATH_MAX + 2];
    const struct cli_value *current = NULL;
    struct cli_value *history = NULL;

    snprintf(whole, sizeof whole, "%s%s%s", sub, sub[0] == '\0' ? "" : "/", path);
    (void)cli_call_bare(
        search->cli->remora, "volume.history",
        FIELDS(field_text("name", volume), field_text("path", whole), field_bool("local", true)), -1,
        &history);

    CLI_EACH (version, history, "versions") {
        if (current == NULL) {
            if (!is_of_run(search, path, version))
                break;
            current = version;
        } else if (is_worth_restoring(version)) {
            if (search->named_n++ == 0)
                introduce(search);
            cli_say(search->cli, "  `remora restore %s@%s /%s` (%s instead of %s)", volume,
                    cli_value_text(version, "commit"), node_quote_path(whole).text,
                    CLI_SIZE(cli_value_number(version, "size")), CLI_SIZE(cli_value_number(current, "size")));
            break;
        }
    }
    cli_value_destroy(&history);
}

/* A checkpoint of several files is consistent only at the job's own commit. One from before the run would undo all of
 * the run's saves. In a shared mount, the commit of each closed file looks like an explicit one. */
static bool is_own_restore_point(const struct search *search, const struct cli_value *point)
{
    return !search->words->options.shared && cli_value_number(point, "time_ms") >= search->began_ms;
}

static void suggest_for_view(void *context, const struct cli_value *view)
{
    struct search *search = context;
    const char *volume = search->words->volume;
    const struct replica_id id = cli_value_id(view, "view");
    if (memcmp(id.bytes, search->view->id, sizeof id.bytes) != 0)
        return;

    CLI_EACH (path, view, "overwritten")
        name_file(search, cli_value_text(path, NULL));

    const struct cli_value *point = cli_value_get(view, "restore_point");
    if (point != NULL && is_own_restore_point(search, point)) {
        if (search->named_n == 0)
            introduce(search);
        cli_say(search->cli,
                "  `remora restore %s@%s PATH` returns PATH to the job's last explicit commit (%s)", volume,
                cli_value_text(point, "commit"), CLI_TIME(cli_value_number(point, "time_ms")));
    } else if (search->named_n > 0) {
        cli_say(search->cli,
                "  `remora log %s PATH` lists all versions of a file, and `remora restore %s@COMMIT PATH` "
                "restores one; go further back if an earlier run has failed too",
                volume, volume);
    }
}

void replaced_suggest_restore(struct cli *cli, const struct mount_words *words,
                              const struct remora_view *view, uint64_t began_ms)
{
    struct search search = {.cli = cli, .words = words, .view = view, .began_ms = began_ms};

    if (!cli->quiet)
        (void)cli_view_each(cli, &(struct cli_view_query){0}, suggest_for_view, &search);
}
