#include "tools/cli/files/lost.h"

#include "platform/process/quote.h"
#include "tools/cli/view.h"

#include <string.h>

#define TEXT         256
#define DETAILED_MAX 5 /* paths that get a warning of their own; `rm -r` can lose thousands */

/* The two versions that met, as items of the path's history. */
struct meeting {
    struct cli_value *history;
    const struct cli_value *won, *lost;
};

/* Returns false if the node does not know both versions. Versions are listed newest first. If the commit's own version lost, an
 * earlier one may have lost before. */
static bool find_meeting(struct cli *cli, const char *volume, const char *path, const char *commit,
                         struct meeting *meeting)
{
    meeting->won = meeting->lost = NULL;
    (void)cli_call_try(cli, "volume.history", FIELDS(CLI_VOLUME(cli, volume), field_text("path", path)),
                       &meeting->history);
    CLI_EACH (version, meeting->history, "versions") {
        const struct cli_value **place = cli_value_bool(version, "lost") ? &meeting->lost : &meeting->won;
        const char *id = cli_value_label(version, "commit");
        if (id[0] != '\0' && (*place == NULL || (place == &meeting->lost && strcmp(id, commit) == 0)))
            *place = version;
    }
    return meeting->won != NULL && meeting->lost != NULL;
}

#define VERSION_TEXT (TEXT + CLI_TIME_TEXT + 32)

static void describe(const struct cli_value *version, const char *commit, char ret_text[VERSION_TEXT])
{
    const char *what = cli_value_bool(version, "deleted") ? "the removal by" : "the version of";
    if (strcmp(cli_value_label(version, "commit"), commit) == 0)
        snprintf(ret_text, VERSION_TEXT, "%s this commit", what);
    else
        snprintf(ret_text, VERSION_TEXT, "%s %s from %s", what, cli_value_label(version, "node"),
                 CLI_TIME(cli_value_number(version, "time_ms")));
}

/* Warns of the path at `index` among n. volume: NULL if it is unknown. commit: the id of the caller's own commit, or "". */
static void tell_version(struct cli *cli, const char *volume, const char *commit, const char *path,
                         size_t index, size_t n)
{
    struct meeting meeting = {0};
    char won[VERSION_TEXT], lost[VERSION_TEXT];

    if (index == DETAILED_MAX)
        cli_warn("%zu paths in all were also written elsewhere; `remora log %s --lost` lists the versions "
                 "that lost",
                 n, volume != NULL ? volume : "VOL");
    if (index >= DETAILED_MAX)
        return;

    if (volume == NULL || !find_meeting(cli, volume, path, commit, &meeting)) {
        cli_warn("%s was also written elsewhere; the version that lost is in the volume's history: "
                 "`remora log VOL PATH`",
                 path);
        cli_value_destroy(&meeting.history);
        return;
    }

    describe(meeting.won, commit, won);
    describe(meeting.lost, commit, lost);

    /* A removal has no data to read. Otherwise both versions may have rows that the user needs, so reading comes first. */
    if (cli_value_bool(meeting.lost, "deleted"))
        cli_warn("%s was also written elsewhere: %s has replaced %s", path, won, lost);
    else
        cli_warn("%s was also written elsewhere: %s has replaced %s; `remora cat %s %s%s --at %s` reads that "
                 "version for merging, and `restore` instead of `cat` replaces the current one",
                 path, won, lost, volume, path[0] == '-' ? "/" : "", node_quote_path(path).text,
                 cli_value_label(meeting.lost, "commit"));
    cli_value_destroy(&meeting.history);
}

static void tell_split(const struct cli *cli, const char *directory)
{
    cli_warn(
        "%s was renamed or removed by a writer that had not seen another writer's files in it, and those "
        "stay there; %s",
        directory,
        cli_flag(cli, "group") ? "rename or remove a shared directory after the commit, not before it"
                               : "run `remora reload` before you rename or remove a shared directory, or "
                                 "do that after a group commit");
}

static void tell_copy(const char *copy)
{
    cli_warn("another writer's version of a file stays in place; yours is /%s", copy);
}

void cli_lost_tell(struct cli *cli, const struct remora_commit *commit)
{
    struct cli_view_state state;
    const bool is_known = commit->lost_n > 0 && cli_view_find(cli, &cli->view, &state) == 0;

    for (size_t i = 0; i < commit->lost_n; i++)
        tell_version(cli, is_known ? state.volume : NULL, commit->commit, commit->lost[i], i, commit->lost_n);
    for (size_t i = 0; i < commit->unseen_n; i++)
        tell_split(cli, commit->unseen[i]);

    /* A run names its copies once, after its last commit (run/conflicts.h). */
    if (cli->args.verb->run == cli_verb_run)
        return;
    for (size_t i = 0; i < commit->copies_n; i++)
        tell_copy(commit->copies[i]);
}

void cli_lost_tell_answer(struct cli *cli, const char *volume, const struct cli_value *answer)
{
    const size_t n = cli_value_count(answer, "lost");
    size_t i = 0;

    CLI_EACH (path, answer, "lost")
        tell_version(cli, volume, cli_value_text(answer, "commit"), cli_value_text(path, NULL), i++, n);
    CLI_EACH (directory, answer, "unseen")
        tell_split(cli, cli_value_text(directory, NULL));
}

void cli_lost_tell_copies(const struct cli_value *answer)
{
    CLI_EACH (conflict, answer, "conflicts")
        tell_copy(cli_value_label(conflict, "copy"));
}
