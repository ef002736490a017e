/* remora ls */
#include "tools/cli/files/ls.h"

#include "tools/cli/files/show.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/walk.h"

struct ls {
    struct cli *cli;
    bool details;
};

static void print_long(const struct ls *ls, const struct remora_entry *entry)
{
    char mode[CLI_MODE_TEXT], size[CLI_SIZE_TEXT], time[CLI_TIME_TEXT];
    cli_show_mode(entry, mode);
    cli_show_time(entry, time);
    if (entry->kind == REMORA_CHAR || entry->kind == REMORA_BLOCK)
        snprintf(size, sizeof size, "%u, %u", entry->major & 0xffff, entry->minor & 0xffff);
    else if (cli_flag(ls->cli, "human-readable"))
        cli_format_size_short(entry->size, size);
    else if (ls->cli->terminal)
        cli_format_size(entry->size, size);
    else
        snprintf(size, sizeof size, "%llu", (unsigned long long)entry->size % 1000000000000000ull);
    printf("%s %3u %5u %5u %12s  %s  ", mode, entry->links, entry->uid, entry->gid, size, time);
}

static int list_entry(void *context, enum cli_walk_when when, const char *path,
                      const struct remora_entry *entry)
{
    struct ls *ls = context;
    if (when == CLI_WALK_LEAVE)
        return 0;
    if (ls->cli->json) {
        cli_show_entry(ls->cli, path, entry);
        return 0;
    }
    if (ls->details)
        print_long(ls, entry);
    cli_show_name(ls->cli, path);
    if (ls->cli->terminal && entry->kind == REMORA_DIRECTORY)
        putchar('/');
    if ((ls->details || ls->cli->terminal) && entry->kind == REMORA_SYMLINK && entry->target != NULL) {
        fputs(" -> ", stdout);
        cli_show_name(ls->cli, entry->target);
    }
    cli_show_end(ls->cli);
    return 0;
}

static int list(struct ls *ls, const struct cli_path *path)
{
    struct remora_entry entry;
    int code = cli_entry_stat_written(ls->cli, path, &entry);
    if (code != 0)
        return code;
    cli_print_list(ls->cli, NULL, "entries");
    if (entry.kind == REMORA_DIRECTORY)
        code = cli_walk(ls->cli, path->text, cli_flag(ls->cli, "recursive"), list_entry, ls);
    else
        code = list_entry(ls, CLI_WALK_ENTRY, path->text, &entry);
    cli_print_list_end(NULL);
    remora_entry_free(&entry);
    return code;
}

int cli_verb_ls(struct cli *cli)
{
    struct ls ls = {.cli = cli, .details = cli_flag(cli, "long")};
    struct cli_path path;
    int code = cli_show_open(cli, &path);
    if (code != 0)
        return code;
    return list(&ls, &path);
}

/* The modes are those that a volume would show. */
void cli_ls_print_top(struct cli *cli, const struct cli_value *answer)
{
    struct ls ls = {.cli = cli, .details = cli_flag(cli, "long")};

    cli_print_list(cli, NULL, "entries");
    CLI_EACH (item, answer, "entries") {
        struct remora_entry entry = {.kind = REMORA_FILE,
                                     .mode = 0644,
                                     .links = 1,
                                     .size = cli_value_number(item, "size"),
                                     .mtime_ns = (int64_t)(cli_value_number(item, "modified_ms") * 1000000)};

        if (cli_value_bool(item, "directory")) {
            entry.kind = REMORA_DIRECTORY;
            entry.mode = 0755;
        }
        (void)list_entry(&ls, CLI_WALK_ENTRY, cli_value_text(item, "name"), &entry);
    }
    cli_print_list_end(NULL);
}
