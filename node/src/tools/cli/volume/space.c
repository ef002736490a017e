#include "tools/cli/volume/space.h"

#include "fs/mount/mount.h"
#include "tools/cli/output/format.h"

#include <stdio.h>
#include <string.h>

static const struct {
    const char *key, *title;
} REASONS[] = {
    {"files", "current files"},
    {"tags", "tags"},
    {"views", "open views"},
    {"pending", "pending commits"},
    {"drafts", "drafts"},
    {"history", "history"},
    {"pins", "pins"},
    {"cache", "cache"},
    {"other_volumes", "other volumes"},
    {"unreferenced", "unreferenced"},
    {"overhead", "overhead"},
};

static bool has_text(const struct cli_value *holder, const char *key)
{
    return cli_value_text(holder, key)[0] != '\0';
}

static void print_holder(const struct cli_value *holder)
{
    const char *reason = cli_value_text(holder, "reason");
    printf("%-16s %10s  ", "", CLI_SIZE(cli_value_number(holder, "bytes")));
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

static void print_space(const struct cli *cli, const struct cli_value *space)
{
    (void)cli;
    for (size_t i = 0; i < sizeof REASONS / sizeof REASONS[0]; i++) {
        printf("%-16s %10s\n", REASONS[i].title,
               CLI_SIZE(cli_value_number(cli_value_get(space, "reasons"), REASONS[i].key)));
        CLI_EACH (holder, space, "holders")
            if (strcmp(cli_value_text(holder, "reason"), REASONS[i].key) == 0)
                print_holder(holder);
    }
    printf("%-16s %10s  on node %s\n", "total", CLI_SIZE(cli_value_number(space, "total")),
           cli_value_label(space, "node"));
    CLI_EACH (warning, space, "warnings")
        printf("warning: %s\n", cli_value_text(warning, NULL));
}

int cli_space_run(struct cli *cli)
{
    cli_progress_begin(&cli->progress, "scan", 0, cli->terminal && !cli->quiet);
    return cli_call_print(cli, "volume.space", FIELDS(field_text("name", cli->args.words[0])), print_space);
}
