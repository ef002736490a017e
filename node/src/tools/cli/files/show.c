#include "tools/cli/files/show.h"

#include <string.h>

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

static void print_xattrs(struct cli_json *json, const struct remora_entry *entry)
{
    cli_json_key(json, "xattrs");
    cli_json_begin(json, '{');
    for (size_t i = 0; i < entry->xattrs_n; i++) {
        cli_json_key(json, entry->xattrs[i].name);
        cli_json_hex(json, entry->xattrs[i].value, entry->xattrs[i].size);
    }
    cli_json_end(json, '}');
}

void cli_show_entry(struct cli_json *json, const char *path, const struct remora_entry *entry)
{
    cli_json_begin(json, '{');
    cli_json_pair_text(json, "path", path);
    cli_json_pair_text(json, "kind", cli_show_kind(entry));
    cli_json_pair_uint(json, "mode", entry->mode);
    cli_json_pair_uint(json, "uid", entry->uid);
    cli_json_pair_uint(json, "gid", entry->gid);
    cli_json_pair_uint(json, "size", entry->size);
    cli_json_key(json, "mtime_ns");
    cli_json_int(json, entry->mtime_ns);
    cli_json_pair_uint(json, "links", entry->links);
    if (entry->target != NULL)
        cli_json_pair_text(json, "target", entry->target);
    if (entry->kind == REMORA_CHAR || entry->kind == REMORA_BLOCK) {
        cli_json_pair_uint(json, "major", entry->major);
        cli_json_pair_uint(json, "minor", entry->minor);
    }
    print_xattrs(json, entry);
    cli_json_key(json, "object");
    if (entry->has_object)
        cli_json_hex(json, entry->object, sizeof entry->object);
    else
        cli_json_null(json);
    cli_json_key(json, "content");
    if (entry->content[0] != '\0')
        cli_json_text(json, entry->content, strlen(entry->content));
    else
        cli_json_null(json);
    cli_json_pair_text(json, "stamp", entry->stamp);
    cli_json_pair_bool(json, "complete", entry->complete);
    cli_json_end(json, '}');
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
