#include "tools/cli/import/report.h"

#include "replica/plural.h"

#include <inttypes.h>
#include <stdarg.h>

static struct field text_or_nil(const char *key, const char *text)
{
    return field_or_nil(text[0] != '\0', field_text(key, text));
}

/* This map is also the output of --json. */
void import_report_pack(struct replica_buffer *note, const struct import_result *result)
{
    field_pack(note,
               FIELDS(text_or_nil("source", result->source), text_or_nil("commit", result->commit),
                      field_uint("files", result->files), field_uint("bytes", result->bytes),
                      field_uint("changed", result->changed), field_uint("removed", result->removed),
                      field_uint("unverified", result->unverified),
                      field_uint("downloaded", result->downloaded), text_or_nil("waited_for", result->node)));
}

bool import_report_unpack(const struct cli_value *note, const char *node, struct import_result *ret_result)
{
    struct import_result result = {.files = cli_value_number(note, "files"),
                                   .bytes = cli_value_number(note, "bytes"),
                                   .changed = cli_value_number(note, "changed"),
                                   .removed = cli_value_number(note, "removed"),
                                   .unverified = cli_value_number(note, "unverified")};
    snprintf(result.source, sizeof result.source, "%s", cli_value_label(note, "source"));
    snprintf(result.commit, sizeof result.commit, "%s", cli_value_label(note, "commit"));
    snprintf(result.node, sizeof result.node, "%s", node);
    if (result.source[0] == '\0' || node[0] == '\0')
        return false;
    *ret_result = result;
    return true;
}

static void print_result_json(const struct cli *cli, const struct import_result *result)
{
    struct replica_buffer packed = {0};
    import_report_pack(&packed, result);
    cli_print_packed(cli, &packed);
    replica_buffer_close(&packed);
}

void import_report_print(const struct cli *cli, const struct import_result *result)
{
    char count[CLI_COUNT_TEXT], downloaded[CLI_SIZE_TEXT];
    cli_format_count(&(struct cli_count){.files = result->files, .bytes = result->bytes}, count);
    cli_format_size(result->downloaded, downloaded);
    if (cli->json)
        print_result_json(cli, result);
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
