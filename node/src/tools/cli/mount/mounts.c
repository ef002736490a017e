/* remora mounts: the mounts that the node serves. */
#include "fs/mount/mount.h"
#include "tools/cli/cli.h"
#include "tools/cli/mount/notes.h"
#include "tools/cli/mount/options.h"
#include "tools/cli/output/format.h"
#include "tools/cli/volume/origin.h"

#include <string.h>

enum column { DIRECTORY, VOLUME, VERSION, MODE, FOLLOW, UNCOMMITTED, COLUMNS };

#define CELL_TEXT (REPLICA_PATH_MAX + 128)

struct row {
    char cells[COLUMNS][CELL_TEXT];
};

static const struct row HEADING = {{"DIRECTORY", "VOLUME", "VERSION", "MODE", "FOLLOW", "UNCOMMITTED"}};

static void append(char cell[CELL_TEXT], const char *separator, const char *text)
{
    const size_t n = strlen(cell);
    if (text[0] != '\0')
        snprintf(cell + n, CELL_TEXT - n, "%s%s", separator, text);
}

/* A node that cannot follow has none of these keys. */
static void read_follow(const struct cli_value *mount, char cell[CELL_TEXT])
{
    snprintf(cell, CELL_TEXT, "%s", cli_value_label(mount, "follow"));
    if (cell[0] == '\0')
        strcpy(cell, "off");
    append(cell, ", ", cli_value_label(mount, "follow_state"));
}

static bool lacks_quorum(const struct cli_value *mount)
{
    const uint64_t voters = cli_value_number(mount, "voters");
    return voters > 0 && 2 * cli_value_number(mount, "voters_alive") <= voters;
}

static const char *name_commit_mode(const struct cli_value *mount, const struct node_mount_options *options)
{
    if (cli_value_bool(mount, "held"))
        return "held";

    /* The node leaves the commit to `remora run`, and so calls it manual. But the run commits if its program succeeds. */
    if (options->manual && cli_value_bool(mount, "lent"))
        return "success";
    return cli_value_label(mount, "commit");
}

static void read_mode(const struct cli_value *mount, char cell[CELL_TEXT])
{
    const struct node_mount_options options = cli_options_of_mount(mount);
    char word[MOUNT_OPTIONS_TEXT_MAX];

    strcpy(cell, options.read_only ? "ro" : "rw");
    if (mount_options_publishes(&options) && !options.shared)
        append(cell, ", ", name_commit_mode(mount, &options));

    MOUNT_OPTIONS_EACH (option)
        if ((option->traits & MOUNT_OPTION_IS_SHOWN) && !mount_options_is_default(&options, option))
            append(cell, ", ", mount_options_format(&options, option, word));
}

static void read_row(const struct cli_value *mount, struct row *row)
{
    const uint64_t behind = cli_value_number(mount, "behind");
    const char *at = cli_value_label(mount, "at");
    snprintf(row->cells[DIRECTORY], CELL_TEXT, "%s", cli_value_label(mount, "path"));
    snprintf(row->cells[VOLUME], CELL_TEXT, "%s", cli_value_label(mount, "volume"));
    append(row->cells[VOLUME], ":/", cli_value_label(mount, "sub"));
    if (at[0] != '\0')
        snprintf(row->cells[VERSION], CELL_TEXT, "@%s%s", at,
                 cli_value_bool(mount, "tag_moved") ? " (moved)" : "");
    else if (behind > 0 && !cli_value_bool(mount, "shared")) /* Its next call catches up. */
        snprintf(row->cells[VERSION], CELL_TEXT, "%llu behind", (unsigned long long)behind);
    else
        strcpy(row->cells[VERSION], lacks_quorum(mount) ? "unknown" : "latest");
    read_mode(mount, row->cells[MODE]);
    read_follow(mount, row->cells[FOLLOW]);
    snprintf(row->cells[UNCOMMITTED], CELL_TEXT, "%llu",
             cli_value_number(mount, "dirty") + cli_value_number(mount, "committing"));
}

static void widen(const struct row *row, int widths[COLUMNS])
{
    for (int i = 0; i < COLUMNS; i++)
        if ((int)strlen(row->cells[i]) > widths[i])
            widths[i] = (int)strlen(row->cells[i]);
}

static void print_row(const struct row *row, const int widths[COLUMNS])
{
    for (int i = 0; i < UNCOMMITTED; i++)
        printf("%-*s  ", widths[i], row->cells[i]);
    printf("%*s\n", widths[UNCOMMITTED], row->cells[UNCOMMITTED]);
}

static void print_rewrite(const struct cli_value *mount)
{
    const uint64_t ms = cli_value_number(mount, "rewrite_ms");
    char duration[CLI_DURATION_TEXT];
    if (ms < NODE_MOUNT_LONG_HOLD_MS || cli_options_of_mount(mount).manual)
        return;

    cli_format_duration(ms / 1000, duration);
    printf("  waiting: %s has been open for %s, and is committed after its close or fsync\n",
           cli_value_label(mount, "rewrite_path"), duration);
}

static void print_note(void *context, const char *note)
{
    (void)context;
    printf("  %s\n", note);
}

/* The column VERSION says already whether the mount is behind. */
static void print_notes(const struct cli_value *mount, const struct cli_value *conflicts)
{
    const struct cli_notes notes = {.add = print_note};
    const struct cli_notes_scope scope = {cli_value_text(mount, "volume"), cli_value_text(mount, "sub"), 0,
                                          UINT64_MAX};

    /* No commit changes the files of a version. */
    if (cli_value_text(mount, "at")[0] == '\0')
        cli_notes_conflicts(&notes, conflicts, &scope);
    cli_notes_abandoned(&notes, mount);
    cli_notes_outdated(&notes, mount);
    cli_notes_database(&notes, mount);
}

static void print_table(struct cli *cli, const struct cli_value *list)
{
    struct cli_value *conflicts = cli_notes_fetch_conflicts(cli);
    int widths[COLUMNS] = {0};
    struct row row;
    widen(&HEADING, widths);
    CLI_EACH (mount, list, "mounts") {
        read_row(mount, &row);
        widen(&row, widths);
    }
    print_row(&HEADING, widths);
    CLI_EACH (mount, list, "mounts") {
        const char *problem = cli_value_label(mount, "follow_problem");
        read_row(mount, &row);
        print_row(&row, widths);
        cli_origin_print_mount(mount);
        if (lacks_quorum(mount))
            printf("  no quorum: this node reaches %llu of %llu storage nodes, so %s; see `remora doctor`\n",
                   cli_value_number(mount, "voters_alive"), cli_value_number(mount, "voters"),
                   cli_value_bool(mount, "shared") ? "calls wait and then fail" : "commits and reloads fail");
        print_rewrite(mount);
        if (problem[0] != '\0')
            printf("  not following: %s\n", problem);
        print_notes(mount, conflicts);
    }
    cli_value_destroy(&conflicts);
}

int cli_verb_mounts(struct cli *cli)
{
    struct cli_value *list = NULL;
    const int code = cli_call_method(cli, "mount.list", NULL, &list);
    if (code == 0 && cli->json)
        cli_print_json(cli, FIELDS(cli_value_pick(list, "mounts")));
    else if (cli_value_count(list, "mounts") > 0)
        print_table(cli, list);
    else if (code == 0)
        cli_say(cli, "nothing is mounted; `remora mount VOL DIR` mounts a volume");
    cli_value_destroy(&list);
    return code;
}
