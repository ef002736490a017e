/* remora stat */
#include "replica/plural.h"
#include "tools/cli/files/show.h"
#include "tools/cli/paths/entry.h"

static void print_stat(struct cli *cli, const char *path, const struct remora_entry *entry)
{
    char mode[CLI_MODE_TEXT], time[CLI_TIME_TEXT];
    cli_show_mode(entry, mode);
    cli_show_time(entry, time);
    fputs("path      ", stdout);
    cli_show_name(cli, cli_path_shown(path));
    printf("\nkind      %s\nmode      %s (%04o)\nowner     %u:%u\nmodified  %s\nlinks     %u\n",
           cli_show_kind(entry), mode, entry->mode, entry->uid, entry->gid, time, entry->links);
    if (entry->kind == REMORA_FILE)
        printf("size      %llu\ncontent   %s\nhere      %s\n", (unsigned long long)entry->size,
               entry->content[0] != '\0' ? entry->content : "inline",
               entry->complete ? "complete" : "incomplete");
    if (entry->target != NULL) {
        fputs("target    ", stdout);
        cli_show_name(cli, entry->target);
        putchar('\n');
    }
    if (entry->kind == REMORA_CHAR || entry->kind == REMORA_BLOCK)
        printf("device    %u, %u\n", entry->major, entry->minor);
    for (size_t i = 0; i < entry->xattrs_n; i++)
        printf("xattr     %s (%zu %s)\n", entry->xattrs[i].name, entry->xattrs[i].size,
               replica_plural(entry->xattrs[i].size, "byte", "bytes"));
    printf("stamp     %s\n", entry->stamp);
}

int cli_verb_stat(struct cli *cli)
{
    int code = cli_connect_view(cli, cli->args.words[0], REMORA_READ_ONLY);
    for (size_t i = 1; code == 0 && i < cli->args.words_n; i++) {
        struct remora_entry entry;
        struct cli_path path;
        code = cli_path(cli->args.words[i], &path);
        if (code == 0)
            code = cli_entry_stat_written(cli, &path, &entry);
        if (code != 0)
            break;
        if (cli->json)
            cli_show_entry(cli, path.text, &entry);
        else
            print_stat(cli, path.text, &entry);
        remora_entry_free(&entry);
    }
    return code;
}
