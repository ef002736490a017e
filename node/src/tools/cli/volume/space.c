#include "tools/cli/volume/space.h"

#include "fs/mount/mount.h"
#include "tools/cli/output/format.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

static const struct {
    const char *key, *title;
} REASONS[] = {
    {"files", "current files"},
    {"tags", "tags"},
    {"views", "open views"},
    {"pending", "pending commits"},
    {"drafts", "uncommitted"},
    {"history", "history"},
    {"pins", "pins"},
    {"cache", "cache"},
    {"other_volumes", "other volumes"},
    {"unreferenced", "unreferenced"},
    {"overhead", "overhead"},
};
#define REASONS_N (sizeof REASONS / sizeof REASONS[0])

/* Widths of the first column. */
#define REASON_WIDTH 16
#define VOLUME_WIDTH 24

static bool has_text(const struct cli_value *holder, const char *key)
{
    return cli_value_text(holder, key)[0] != '\0';
}

static void print_holder(const struct cli_value *holder, int width)
{
    const char *reason = cli_value_text(holder, "reason");
    printf("%-*s %10s  ", width, "", CLI_SIZE(cli_value_number(holder, "bytes")));
    if (has_text(holder, "tag"))
        printf("tag %s", cli_value_label(holder, "tag"));
    else if (strcmp(reason, "tags") == 0)
        printf("a tag that is being written or removed");
    else if (strcmp(reason, "pending") == 0)
        printf("written");
    else if (has_text(holder, "file"))
        printf("open file %s", cli_value_label(holder, "file"));
    else if (cli_value_has(holder, "file"))
        printf("open files");
    else if (has_text(holder, "mount"))
        printf("mount %s", cli_value_label(holder, "mount"));
    else if (strncmp(cli_value_text(holder, "view"), NODE_MOUNT_VERSION_LABEL,
                     strlen(NODE_MOUNT_VERSION_LABEL)) == 0)
        printf("the previous @current of a mounted tag");
    else if (has_text(holder, "view"))
        printf("view %s", cli_value_label(holder, "view"));
    else
        printf("a view");
    if (has_text(holder, "node"))
        printf(" on node %s", cli_value_label(holder, "node"));
    putchar('\n');
}

static uint64_t bytes_of(const struct cli_value *space, const char *reason)
{
    return cli_value_number(cli_value_get(space, "reasons"), reason);
}

static void print_holders(const struct cli_value *space, const char *reason, int width)
{
    CLI_EACH (holder, space, "holders")
        if (strcmp(cli_value_text(holder, "reason"), reason) == 0)
            print_holder(holder, width);
}

static void print_total(const struct cli_value *space, int width)
{
    printf("%-*s %10s  on node %s\n", width, "total", CLI_SIZE(cli_value_number(space, "total")),
           cli_value_label(space, "node"));
    CLI_EACH (warning, space, "warnings")
        printf("warning: %s\n", cli_value_text(warning, NULL));
}

/* Most reasons of a disk do not apply to a bucket, so empty rows are left out. */
static void print_bucket(const struct cli_value *bucket)
{
    printf("\nin the bucket %s\n", cli_value_label(bucket, "url"));
    for (size_t i = 0; i < REASONS_N; i++) {
        if (bytes_of(bucket, REASONS[i].key) == 0)
            continue;
        printf("%-*s %10s\n", REASON_WIDTH, REASONS[i].title, CLI_SIZE(bytes_of(bucket, REASONS[i].key)));
        print_holders(bucket, REASONS[i].key, REASON_WIDTH);
    }
    printf("%-*s %10s  in the bucket\n", REASON_WIDTH, "total", CLI_SIZE(cli_value_number(bucket, "total")));
}

static void print_space(const struct cli *cli, const struct cli_value *space)
{
    (void)cli;
    for (size_t i = 0; i < REASONS_N; i++) {
        printf("%-*s %10s\n", REASON_WIDTH, REASONS[i].title, CLI_SIZE(bytes_of(space, REASONS[i].key)));
        print_holders(space, REASONS[i].key, REASON_WIDTH);
    }
    print_total(space, REASON_WIDTH);

    if (cli_value_has(space, "bucket"))
        print_bucket(cli_value_get(space, "bucket"));
}

/* All volumes */

/* Each row names the command that frees it, unless that is a matter of the volume's own files. */
static void print_reasons(const struct cli_value *volume)
{
    const char *name = cli_value_label(volume, "name");

    for (size_t i = 0; i < REASONS_N; i++) {
        const char *reason = REASONS[i].key;
        if (bytes_of(volume, reason) == 0)
            continue;

        printf("  %-*s %10s", VOLUME_WIDTH - 2, REASONS[i].title, CLI_SIZE(bytes_of(volume, reason)));
        if (strcmp(reason, "history") == 0)
            printf("  `remora volume gc --history %s` frees it", name);
        else if (strcmp(reason, "tags") == 0)
            printf("  `remora tag %s --delete TAG` turns a tag into history", name);
        putchar('\n');
        print_holders(volume, reason, VOLUME_WIDTH);
    }
}

static void print_volume(const struct cli_value *volume)
{
    const char *name = cli_value_label(volume, "name");
    const bool is_gone = !cli_value_has(volume, "name");

    printf("%-*s %10s", VOLUME_WIDTH, is_gone ? "a former volume" : name,
           CLI_SIZE(cli_value_number(volume, "total")));
    if (is_gone) {
        printf("  the node evicts it, or deletes it once no view shows it; `remora discard` lists views\n");
    } else if (cli_value_bool(volume, "deleted")) {
        printf("  deleted; `remora volume gc --deleted %s` frees it\n", name);
    } else {
        putchar('\n');
        print_reasons(volume);
    }
}

/* Deleting a volume frees nothing in its bucket, so the advice for disks does not apply. */
static void print_buckets(const struct cli_value *space)
{
    CLI_EACH (volume, space, "buckets") {
        printf("\n%-*s %10s  in the bucket %s\n", VOLUME_WIDTH, cli_value_label(volume, "name"),
               CLI_SIZE(cli_value_number(volume, "total")), cli_value_label(volume, "url"));
        if (cli_value_bool(volume, "deleted"))
            printf("  the volume is deleted; its objects stay unless that was done with --erase\n");
        else
            print_reasons(volume);
    }
    if (cli_value_bool(space, "more_buckets"))
        printf("\nsmaller buckets are left out\n");
}

static void print_node(const struct cli *cli, const struct cli_value *space)
{
    uint64_t rest = cli_value_number(space, "total");
    (void)cli;

    CLI_EACH (volume, space, "volumes") {
        print_volume(volume);
        rest -= MIN(rest, cli_value_number(volume, "total"));
    }

    if (rest > 0)
        printf("%-*s %10s  %sdata that is being committed, or that nothing references\n", VOLUME_WIDTH,
               "the rest", CLI_SIZE(rest), cli_value_bool(space, "more") ? "smaller volumes, and " : "");
    print_total(space, VOLUME_WIDTH);
    print_buckets(space);
}

int cli_space_run(struct cli *cli)
{
    cli_progress_begin(&cli->progress, "scan", 0, cli->terminal && !cli->quiet);
    if (cli->args.words_n == 0)
        return cli_call_print(cli, "node.space", NULL, print_node);
    return cli_call_print(cli, "volume.space", FIELDS(field_text("name", cli->args.words[0])), print_space);
}
