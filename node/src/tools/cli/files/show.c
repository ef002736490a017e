#include "tools/cli/files/show.h"

#include "client/client.h"

/* In the order of enum remora_kind. */
static const char *const KIND_NAMES[] = {"",     "file",   "directory", "symlink",
                                         "fifo", "socket", "char",      "block"};
static const char KIND_LETTERS[] = "?-dlpscb";

const char *cli_show_kind(const struct remora_entry *entry)
{
    return KIND_NAMES[entry->kind];
}

void cli_show_mode(const struct remora_entry *entry, char ret_text[CLI_MODE_TEXT])
{
    cli_format_mode(KIND_LETTERS[entry->kind], entry->mode, ret_text);
}

/* Rounds towards the past, also before 1970. */
void cli_show_time(const struct remora_entry *entry, char ret_text[CLI_TIME_TEXT])
{
    cli_format_time(entry->mtime_ns / 1000000000 - (entry->mtime_ns % 1000000000 < 0), ret_text);
}

void cli_show_entry(const struct cli *cli, const char *path, const struct remora_entry *entry)
{
    const bool is_device = entry->kind == REMORA_CHAR || entry->kind == REMORA_BLOCK;
    cli_print_json(cli,
                   FIELDS(field_text("path", path), field_text("kind", cli_show_kind(entry)),
                          field_uint("mode", entry->mode), field_uint("uid", entry->uid),
                          field_uint("gid", entry->gid), field_uint("size", entry->size),
                          field_int("mtime_ns", entry->mtime_ns), field_uint("links", entry->links),
                          field_text("target", entry->target),
                          field_if(is_device, field_uint("major", entry->major)),
                          field_if(is_device, field_uint("minor", entry->minor)), client_entry_xattrs(entry),
                          field_or_nil(entry->has_object, field_id("object", entry->object)),
                          field_or_nil(entry->content[0] != '\0', field_text("content", entry->content)),
                          field_text("stamp", entry->stamp), field_bool("complete", entry->complete)));
}

void cli_show_name(const struct cli *cli, const char *name)
{
    char text[REPLICA_PATH_MAX + 1];
    snprintf(text, sizeof text, "%s", name);
    if (cli->terminal)
        cli_format_tame(text);
    fputs(text, stdout);
}

void cli_show_end(const struct cli *cli)
{
    putchar(cli_flag(cli, "null") ? '\0' : '\n');
}

int cli_show_open(struct cli *cli, struct cli_path *ret_path)
{
    int code = cli_path(cli->args.words_n > 1 ? cli->args.words[1] : "/", ret_path);
    return code != 0 ? code : cli_connect_view(cli, cli->args.words[0], REMORA_READ_ONLY);
}
