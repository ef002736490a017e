#include "tools/cli/background/beneath.h"

#include "client/client.h"
#include "fs/mount/life/hidden.h"
#include "tools/cli/fstab/lines.h"
#include "tools/cli/mount/covered.h"

#include <errno.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#define ADVICE "; " MOUNT_HIDDEN_ADVICE

/* The topic shows only its first lines, and no other command of everyday use mentions these files. */
static void add_first(struct background_topic *topic, const char *text)
{
    memmove(topic->lines[1], topic->lines[0], sizeof topic->lines - sizeof topic->lines[0]);
    snprintf(topic->lines[0], sizeof topic->lines[0], "%s", text);
    topic->n++;
}

struct survey {
    struct cli *cli;
    struct background_summary *summary;
    const char *data;
    struct mount_table table;
    struct replica_buffer examined; /* paths, each with its NUL */
};

static bool is_examined(const struct survey *survey, const char *path)
{
    const char *paths = (const char *)survey->examined.data;

    for (size_t at = 0; at < survey->examined.size; at += strlen(paths + at) + 1)
        if (strcmp(paths + at, path) == 0)
            return true;
    return false;
}

static void add_finding(void *context, const char *path, const char *text, bool is_misplaced)
{
    struct survey *survey = context;
    char line[BACKGROUND_SUMMARY_TEXT];

    if (is_examined(survey, path))
        return;

    snprintf(line, sizeof line, "%.*s%s", (int)(sizeof line - sizeof ADVICE), text,
             is_misplaced ? ADVICE : "");
    cli_format_tame(line);

    /* Files that were there before the first mount, such as .gitkeep, must not make `status` fail. */
    add_first(is_misplaced ? &survey->summary->problems : &survey->summary->only_here, line);
}

/* beneath: taken; -1 if it cannot be read. Files that were changed since `since_ms` are misplaced in any case. */
static void examine(struct survey *survey, const char *path, int beneath, int64_t since_ms)
{
    char text[MOUNT_HIDDEN_TEXT];

    if (beneath < 0)
        return;

    if (mount_hidden_find(path, beneath, since_ms, text))
        add_finding(survey, path, text, true);
    else if (mount_hidden_find(path, beneath, MOUNT_HIDDEN_ALL, text))
        add_finding(survey, path, text, mount_hidden_is_misplaced(survey->data, path, beneath));

    close(beneath);
    (void)replica_buffer_append(&survey->examined, path, strlen(path) + 1);
}

/* The path of a lent view may be that of another container, whereas a run locks its directory (run/enclosure.c). */
static int open_place_of_run(const struct survey *survey, const char *path)
{
    const int directory = cli_covered_open_plain_in(&survey->table, path);

    if (directory < 0 || (flock(directory, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK))
        return directory;
    close(directory);
    return -1;
}

static void examine_mount(struct survey *survey, const struct cli_value *mount)
{
    const char *path = cli_value_text(mount, "path");
    int64_t since_ms = (int64_t)cli_value_number(mount, "since_ms");

    /* Nobody meant to save to a volume that is read-only. */
    if (cli_value_bool(mount, "read_only"))
        since_ms = INT64_MAX;

    if (cli_value_bool(mount, "lent"))
        examine(survey, path, open_place_of_run(survey, path), since_ms);
    else
        examine(survey, path, cli_covered_open(survey->cli, &survey->table, path), since_ms);
}

/* The node does not list the mounts that are absent, or that wait for it. */
static void examine_lines(struct survey *survey)
{
    struct fstab_line line = {0};

    while (fstab_lines_next(&line)) {
        if (is_examined(survey, line.path) || strcmp(line.socket, survey->cli->remora->path) != 0)
            continue;

        const int plain = cli_covered_open_plain_in(&survey->table, line.path);
        examine(survey, line.path,
                plain >= 0 ? plain : cli_covered_open(survey->cli, &survey->table, line.path), INT64_MAX);
    }
}

void background_beneath_add(struct cli *cli, struct background_summary *summary)
{
    struct survey survey = {.cli = cli, .summary = summary, .data = cli_value_text(summary->info, "data")};

    (void)mount_table_read(0, &survey.table);
    CLI_EACH (mount, summary->mounts, "mounts")
        examine_mount(&survey, mount);
    examine_lines(&survey);
    mount_table_close(&survey.table);

    if (survey.data[0] != '\0')
        mount_hidden_each(survey.data, add_finding, &survey);
    replica_buffer_close(&survey.examined);
}

static void warn_of_finding(void *context, const char *path, const char *text, bool is_misplaced)
{
    (void)context;
    (void)path;
    (void)is_misplaced;

    cli_warn("%s; " MOUNT_HIDDEN_ADVICE, text);
}

void background_beneath_warn(const struct background_options *remembered)
{
    const char *data = background_options_get(remembered, "data");

    if (data != NULL)
        mount_hidden_each(data, warn_of_finding, NULL);
}
