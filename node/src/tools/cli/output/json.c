#include "tools/cli/output/json.h"

#include "client/json.h"

#include <inttypes.h>
#include <string.h>

void cli_json_init(struct cli_json *json, FILE *out)
{
    *json = (struct cli_json){.out = out};
}

static void separate(struct cli_json *json)
{
    if (json->after_key)
        json->after_key = false;
    else if (json->some[json->depth])
        fputs(", ", json->out);
    json->some[json->depth] = true;
}

void cli_json_begin(struct cli_json *json, char bracket)
{
    separate(json);
    fputc(bracket, json->out);
    if (json->depth + 1 < CLI_JSON_DEPTH)
        json->depth++;
    json->some[json->depth] = false;
}

void cli_json_end(struct cli_json *json, char bracket)
{
    if (json->depth > 0)
        json->depth--;
    fputc(bracket, json->out);
}

/* What client/json.h has made. */
static void write_made(struct cli_json *json, struct replica_buffer *made)
{
    separate(json);
    fwrite(made->data, 1, made->size, json->out);
    replica_buffer_close(made);
}

void cli_json_text(struct cli_json *json, const char *text, size_t n)
{
    struct replica_buffer made;
    replica_buffer_init(&made);
    json_add_text(&made, text, n);
    write_made(json, &made);
}

void cli_json_key(struct cli_json *json, const char *key)
{
    cli_json_text(json, key, strlen(key));
    fputs(": ", json->out);
    json->after_key = true;
}

void cli_json_hex(struct cli_json *json, const uint8_t *bytes, size_t n)
{
    struct replica_buffer made;
    replica_buffer_init(&made);
    json_add_hex(&made, bytes, n);
    write_made(json, &made);
}

void cli_json_uint(struct cli_json *json, uint64_t value)
{
    separate(json);
    fprintf(json->out, "%" PRIu64, value);
}

void cli_json_int(struct cli_json *json, int64_t value)
{
    separate(json);
    fprintf(json->out, "%" PRId64, value);
}

void cli_json_bool(struct cli_json *json, bool value)
{
    separate(json);
    fputs(value ? "true" : "false", json->out);
}

void cli_json_null(struct cli_json *json)
{
    separate(json);
    fputs("null", json->out);
}

void cli_json_item(struct cli_json *json, struct replica_pack_reader *reader)
{
    struct replica_buffer made;
    replica_buffer_init(&made);
    json_add_item(&made, reader);
    write_made(json, &made);
}

void cli_json_pair_text(struct cli_json *json, const char *key, const char *text)
{
    cli_json_key(json, key);
    cli_json_text(json, text, strlen(text));
}

void cli_json_pair_uint(struct cli_json *json, const char *key, uint64_t value)
{
    cli_json_key(json, key);
    cli_json_uint(json, value);
}

void cli_json_pair_bool(struct cli_json *json, const char *key, bool value)
{
    cli_json_key(json, key);
    cli_json_bool(json, value);
}

void cli_json_count(struct cli_json *json, const struct cli_count *count)
{
    cli_json_pair_uint(json, "files", count->files);
    cli_json_pair_uint(json, "directories", count->directories);
    cli_json_pair_uint(json, "bytes", count->bytes);
}

void cli_json_close(struct cli_json *json)
{
    fputc('\n', json->out);
}
