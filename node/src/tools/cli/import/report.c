#include "tools/cli/import/report.h"

#include "replica/plural.h"
#include "tools/cli/output/json.h"

#include <inttypes.h>
#include <stdarg.h>

static void pack_text_or_nil(struct replica_buffer *out, const char *key, const char *text)
{
    replica_pack_cstr(out, key);
    if (text[0] == '\0')
        replica_pack_nil(out);
    else
        replica_pack_cstr(out, text);
}

static void pack_count(struct replica_buffer *out, const char *key, uint64_t count)
{
    replica_pack_cstr(out, key);
    replica_pack_uint(out, count);
}

/* This map is also the output of --json. */
void import_report_pack(struct replica_buffer *note, const struct import_result *result)
{
    replica_pack_map(note, 9);
    pack_text_or_nil(note, "source", result->source);
    pack_text_or_nil(note, "commit", result->commit);
    pack_count(note, "files", result->files);
    pack_count(note, "bytes", result->bytes);
    pack_count(note, "changed", result->changed);
    pack_count(note, "removed", result->removed);
    pack_count(note, "unverified", result->unverified);
    pack_count(note, "downloaded", result->downloaded);
    pack_text_or_nil(note, "waited_for", result->node);
}

bool import_report_unpack(const struct replica_pack_reader *note, const char *node,
                          struct import_result *ret_result)
{
    struct import_result result = {.files = cli_result_number(note, "files"),
                                   .bytes = cli_result_number(note, "bytes"),
                                   .changed = cli_result_number(note, "changed"),
                                   .removed = cli_result_number(note, "removed"),
                                   .unverified = cli_result_number(note, "unverified")};
    cli_result_label(note, "source", result.source, sizeof result.source);
    cli_result_label(note, "commit", result.commit, sizeof result.commit);
    snprintf(result.node, sizeof result.node, "%s", node);
    if (result.source[0] == '\0' || node[0] == '\0')
        return false;
    *ret_result = result;
    return true;
}

static void print_result_json(const struct import_result *result)
{
    struct replica_buffer packed = {0};
    struct replica_pack_reader reader;
    struct cli_json json;
    import_report_pack(&packed, result);
    replica_pack_reader_init(&reader, packed.data, packed.size);
    cli_json_init(&json, stdout);
    cli_json_item(&json, &reader);
    cli_json_close(&json);
    replica_buffer_close(&packed);
}

void import_report_print(const struct cli *cli, const struct import_result *result)
{
    char count[CLI_COUNT_TEXT], downloaded[CLI_SIZE_TEXT];
    cli_format_count(&(struct cli_count){.files = result->files, .bytes = result->bytes}, count);
    cli_format_size(result->downloaded, downloaded);
    if (cli->json)
        print_result_json(result);
    else if (result->commit[0] == '\0')
        cli_say(cli, "the volume is up to date with %s: %s", result->source, count);
    else if (result->node[0] != '\0')
        cli_say(cli, "node %s imported %s: %s; commit %s", result->node, result->source, count,
                result->commit);
    else
        cli_say(cli, "imported %s: %s; %" PRIu64 " changed, %" PRIu64 " removed, %s downloaded; commit %s",
                result->source, count, result->changed, result->removed, downloaded, result->commit);
    if (result->unverified > 0 && !cli_flag(cli, "no-checksum"))
        cli_say(cli, "the source has no usable checksum for %" PRIu64 " %s", result->unverified,
                replica_plural(result->unverified, "file", "files"));
}

int import_report_fail(struct cli *cli, int code, const char *format, ...)
{
    char text[REPLICA_PATH_MAX + CLI_MESSAGE_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    cli_format_tame(text);
    cli_progress_hide(&cli->progress);
    return cli_fail(code, "%s", text);
}

int import_report_interrupt(struct cli *cli)
{
    return cli_interrupted() ? import_report_fail(cli, CLI_INTERRUPTED, "interrupted") : 0;
}
