#include "tools/cli/mount/notes.h"

#include "platform/process/quote.h"
#include "replica/path.h"
#include "replica/plural.h"
#include "tools/cli/output/format.h"

#include <stdarg.h>
#include <string.h>

#define NOTE_MAX (2 * REPLICA_PATH_MAX + 512)

__attribute__((format(printf, 2, 3))) static void add_note(const struct cli_notes *notes, const char *format,
                                                           ...)
{
    char note[NOTE_MAX];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(note, sizeof note, format, arguments);
    va_end(arguments);

    cli_format_tame(note);
    notes->add(notes->context, note);
}

void cli_notes_behind(const struct cli_notes *notes, const struct cli_value *mount)
{
    const unsigned long long behind = cli_value_number(mount, "behind");
    const char *version = cli_value_text(mount, "at");
    const char *follow_state = cli_value_text(mount, "follow_state");

    /* The next call in a shared mount catches up. A following mount does so by itself, or says why it cannot. */
    const bool follows = follow_state[0] != '\0' && strcmp(follow_state, "held") != 0;
    if (cli_value_bool(mount, "shared") || follows)
        return;

    /* Commits do not change a version, so its mount is old only if its tag has moved. */
    if (cli_value_bool(mount, "tag_moved"))
        add_note(notes, "the tag %s has moved; `remora reload` shows its new files", version);
    else if (version[0] == '\0' && behind > 0)
        add_note(notes, "%llu %s behind; `remora reload` shows the newer files", behind,
                 replica_plural(behind, "commit", "commits"));
}

void cli_notes_outdated(const struct cli_notes *notes, const struct cli_value *mount)
{
    const unsigned long long n = cli_value_number(mount, "outdated_files");
    const char *path = cli_value_text(mount, "outdated_path");

    if (n == 1)
        add_note(notes, "%s is open in a version that has been replaced; its program must open it again",
                 path);
    else if (n > 1)
        add_note(notes,
                 "%llu files, such as %s, are open in versions that have been replaced; their programs must "
                 "open them again",
                 n, path);
}

void cli_notes_abandoned(const struct cli_notes *notes, const struct cli_value *mount)
{
    const unsigned long long n = cli_value_number(mount, "abandoned_files");
    const char *path = cli_value_text(mount, "abandoned_path");
    const char *refused = cli_value_text(mount, "refused_path");
    const char *directory = cli_value_text(mount, "unfinished");
    const size_t waiting_n = cli_value_count(mount, "waiting_removals");

    if (waiting_n > 0)
        add_note(notes,
                 "the removal of %s%s waits, because the quota has refused a save; `remora commit %s` "
                 "publishes it%s",
                 cli_value_text(cli_value_first(mount, "waiting_removals"), NULL),
                 waiting_n > 1 ? " and other files" : "", node_quote_path(cli_value_text(mount, "path")).text,
                 n > 0 ? ", together with the unfinished files" : "");

    if (refused[0] != '\0')
        add_note(
            notes,
            "%s is not published, because a write to it was refused for lack of space; save it again, or "
            "remove any part that was written",
            refused);
    else if (n == 1)
        add_note(notes,
                 "%s is not published, because its writer was killed; save it again, or unmount to keep its "
                 "previous version",
                 path);
    else if (n > 1)
        add_note(
            notes,
            "%llu files, such as %s, are not published, because their writers were killed; save them again, "
            "or unmount to keep their previous versions",
            n, path);

    if (directory[0] != '\0')
        add_note(notes, "%s has files that were not saved completely; delete it unless you need them",
                 directory);
}

void cli_notes_database(const struct cli_notes *notes, const struct cli_value *mount)
{
    const char *name = cli_value_text(mount, "database");

    if (name[0] != '\0')
        add_note(
            notes,
            "each transaction of the SQLite database %s makes a commit; move it to a subdirectory, or use "
            "journal_mode=WAL",
            name);
}

/* Conflicts */

struct cli_value *cli_notes_fetch_conflicts(struct cli *cli)
{
    struct cli_value *conflicts = NULL;

    (void)cli_call_bare(cli->remora, "node.conflicts", NULL, -1, &conflicts);
    return conflicts;
}

static bool is_in_scope(const struct cli_value *conflict, const struct cli_notes_scope *scope)
{
    const char *path = cli_value_text(conflict, "path");
    const uint64_t seq = cli_value_number(conflict, "seq");

    return strcmp(cli_value_text(conflict, "volume"), scope->volume) == 0 && seq > scope->after &&
           seq <= scope->up_to &&
           replica_path_is_below((struct replica_path){path, strlen(path)},
                                 (struct replica_path){scope->sub, strlen(scope->sub)});
}

void cli_notes_conflicts(const struct cli_notes *notes, const struct cli_value *conflicts,
                         const struct cli_notes_scope *scope)
{
    const struct cli_value *newest = NULL;
    char others[64] = "";
    size_t n = 0;

    CLI_EACH (conflict, conflicts, "conflicts")
        if (is_in_scope(conflict, scope) && n++ == 0)
            newest = conflict;
    if (newest == NULL)
        return;

    if (n > 1)
        snprintf(others, sizeof others, " (and %zu more)", n - 1);

    if (cli_value_bool(newest, "leftovers")) {
        add_note(notes, "conflict%s, %s: the uncommitted files of a mount that has ended were moved to %s",
                 others, CLI_TIME(cli_value_number(newest, "time_ms")), cli_value_text(newest, "copy"));
        return;
    }
    if (cli_value_text(newest, "copy")[0] != '\0') {
        add_note(notes, "conflict at %s%s, %s: another writer's version stays, and this node's is %s",
                 cli_value_text(newest, "path"), others, CLI_TIME(cli_value_number(newest, "time_ms")),
                 cli_value_text(newest, "copy"));
        return;
    }
    add_note(
        notes,
        "conflict at %s%s, %s: %s replaced a version by %s without seeing it; see `remora log %s --lost`",
        cli_value_text(newest, "path"), others, CLI_TIME(cli_value_number(newest, "time_ms")),
        cli_value_text(newest, "winner"), cli_value_text(newest, "loser"), scope->volume);
}
