/* remora mounts: the mounts that the node serves. */
#include "tools/cli/cli.h"
#include "tools/cli/output/json.h"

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
static void read_follow(const struct replica_pack_reader *mount, char cell[CELL_TEXT])
{
    char state[32];
    cli_result_label(mount, "follow", cell, CELL_TEXT);
    if (cell[0] == '\0')
        strcpy(cell, "off");
    cli_result_label(mount, "follow_state", state, sizeof state);
    append(cell, ", ", state);
}

static void read_row(const struct replica_pack_reader *mount, struct row *row)
{
    const uint64_t behind = cli_result_number(mount, "behind");
    char text[REPLICA_PATH_MAX + 1];
    cli_result_label(mount, "path", row->cells[DIRECTORY], CELL_TEXT);
    cli_result_label(mount, "volume", row->cells[VOLUME], CELL_TEXT);
    cli_result_label(mount, "sub", text, sizeof text);
    append(row->cells[VOLUME], ":/", text);
    cli_result_label(mount, "at", text, sizeof text);
    if (text[0] != '\0')
        snprintf(row->cells[VERSION], CELL_TEXT, "@%s%s", text,
                 cli_result_bool(mount, "tag_moved") ? " (moved)" : "");
    else if (behind > 0)
        snprintf(row->cells[VERSION], CELL_TEXT, "%llu behind", (unsigned long long)behind);
    else
        strcpy(row->cells[VERSION], "latest");
    strcpy(row->cells[MODE], cli_result_bool(mount, "read_only") ? "ro" : "rw");
    cli_result_label(mount, "commit", text, sizeof text);
    if (!cli_result_bool(mount, "read_only"))
        append(row->cells[MODE], ", ", cli_result_bool(mount, "held") ? "held" : text);
    append(row->cells[MODE], ", ", cli_result_bool(mount, "verify") ? "verify" : "");
    read_follow(mount, row->cells[FOLLOW]);
    snprintf(
        row->cells[UNCOMMITTED], CELL_TEXT, "%llu",
        (unsigned long long)(cli_result_number(mount, "dirty") + cli_result_number(mount, "committing")));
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

static void print_table(struct replica_pack_reader mounts, size_t n)
{
    struct replica_pack_reader reader = mounts;
    int widths[COLUMNS] = {0};
    char problem[CLI_MESSAGE_MAX];
    struct row row;
    widen(&HEADING, widths);
    for (size_t i = 0; i < n; i++, replica_pack_skip(&reader)) {
        read_row(&reader, &row);
        widen(&row, widths);
    }
    print_row(&HEADING, widths);
    for (size_t i = 0; i < n; i++, replica_pack_skip(&mounts)) {
        read_row(&mounts, &row);
        print_row(&row, widths);
        cli_result_label(&mounts, "follow_problem", problem, sizeof problem);
        if (problem[0] != '\0')
            printf("  not following: %s\n", problem);
    }
}

int cli_verb_mounts(struct cli *cli)
{
    struct replica_pack_reader map, mounts;
    struct replica_buffer params;
    struct cli_result result;
    struct cli_json json;
    size_t n;
    int code = cli_connect(cli);
    if (code != 0)
        return code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    code = cli_call(cli, "mount.list", &params, NULL, &result);
    cli_result_reader(&result, &map);
    n = code == 0 ? cli_result_array(&map, "mounts", &mounts) : 0;
    if (code == 0 && cli->json) {
        cli_json_init(&json, stdout);
        cli_json_begin(&json, '{');
        cli_json_key(&json, "mounts");
        cli_json_begin(&json, '[');
        for (size_t i = 0; i < n; i++)
            cli_json_item(&json, &mounts);
        cli_json_end(&json, ']');
        cli_json_end(&json, '}');
        cli_json_close(&json);
    } else if (n > 0) {
        print_table(mounts, n);
    } else if (code == 0) {
        cli_say(cli, "nothing is mounted; `remora mount VOL DIR` mounts a volume");
    }
    cli_result_close(&result);
    return code;
}
