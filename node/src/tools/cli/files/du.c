/* remora du */
#include "tools/cli/files/show.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/walk.h"

#include <stdlib.h>

struct du {
    struct cli *cli;
    bool summary;
    struct cli_ids seen; /* files with several names, counted already */
    /* Sums for the directories that the walk is in, from the outermost on. */
    struct {
        uint64_t bytes, files;
    } * levels;
    size_t depth, capacity;
};

static int enter(struct du *du)
{
    if (replica_grow(&du->levels, du->depth, &du->capacity, sizeof *du->levels) != 0)
        return cli_no_memory();
    du->levels[du->depth].bytes = du->levels[du->depth].files = 0;
    du->depth++;
    return 0;
}

static void print_usage(struct du *du, const char *path, uint64_t bytes, uint64_t files)
{
    char size[CLI_SIZE_TEXT];
    if (du->cli->json) {
        cli_print_json(du->cli, FIELDS(field_text("path", path), field_uint("bytes", bytes),
                                       field_uint("files", files)));
        return;
    }
    if (cli_flag(du->cli, "human-readable")) {
        cli_format_size_short(bytes, size);
        printf("%s\t", size);
    } else if (du->cli->terminal) {
        cli_format_size(bytes, size);
        printf("%10s  ", size);
    } else {
        printf("%llu\t", (unsigned long long)bytes);
    }
    cli_show_name(du->cli, cli_path_shown(path));
    cli_show_end(du->cli);
}

static void leave(struct du *du, const char *path)
{
    size_t at = --du->depth;
    if (!du->summary || at == 0)
        print_usage(du, path, du->levels[at].bytes, du->levels[at].files);
    if (at > 0) {
        du->levels[at - 1].bytes += du->levels[at].bytes;
        du->levels[at - 1].files += du->levels[at].files;
    }
}

static int count(void *context, enum cli_walk_when when, const char *path, const struct remora_entry *entry)
{
    struct du *du = context;
    const char *first;
    if (when == CLI_WALK_LEAVE) {
        leave(du, path);
        return 0;
    }
    if (entry->kind == REMORA_DIRECTORY)
        return enter(du);
    if (entry->has_object) {
        int code = cli_ids_first(&du->seen, entry->object, path, &first);
        if (code != 0 || first != NULL)
            return code;
    }
    du->levels[du->depth - 1].bytes += entry->kind == REMORA_FILE ? entry->size : 0;
    du->levels[du->depth - 1].files++;
    return 0;
}

static int sum(struct du *du, const struct cli_path *path)
{
    struct remora_entry entry;
    int code = cli_entry_stat_written(du->cli, path, &entry);
    if (code != 0)
        return code;
    cli_print_list(du->cli, NULL, "directories");
    if (entry.kind != REMORA_DIRECTORY) {
        print_usage(du, path->text, entry.kind == REMORA_FILE ? entry.size : 0, 1);
    } else {
        code = enter(du);
        if (code == 0)
            code = cli_walk(du->cli, path->text, true, count, du);
        if (code == 0)
            leave(du, path->text);
    }
    cli_print_list_end(NULL);
    remora_entry_free(&entry);
    return code;
}

int cli_verb_du(struct cli *cli)
{
    struct du du = {.cli = cli, .summary = cli_flag(cli, "summary")};
    struct cli_path path;
    int code = cli_show_open(cli, &path);
    if (code != 0)
        return code;
    code = sum(&du, &path);
    cli_ids_close(&du.seen);
    free(du.levels);
    return code;
}
