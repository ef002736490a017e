#include "tools/cli/output/print.h"

#include "client/json.h"
#include "tools/cli/cli.h"

#include <string.h>

/* The state of standard output, of which a process has only one. */
static struct {
    const char *list; /* the key of the open list, or NULL */
    bool has_items, has_failed;
} output;

/* Writes an item as JSON, without `trim` characters at either end. */
static void write_json(const struct replica_buffer *packed, size_t trim)
{
    struct replica_pack_reader reader;
    struct replica_buffer json = {0};
    replica_pack_reader_init(&reader, packed->data, packed->size);
    json_add_item(&json, &reader);
    if (packed->failed || json.failed)
        output.has_failed = true;
    else
        fwrite(json.data + trim, 1, json.size - 2 * trim, stdout);
    replica_buffer_close(&json);
}

void cli_print_packed(const struct cli *cli, const struct replica_buffer *packed)
{
    if (!cli->json)
        return;
    if (output.list != NULL && output.has_items)
        fputs(", ", stdout);
    output.has_items = true;
    write_json(packed, 0);
    if (output.list == NULL)
        putchar('\n');
}

void cli_print_json(const struct cli *cli, const struct field *fields)
{
    struct replica_buffer packed = {0};
    field_pack(&packed, fields);
    cli_print_packed(cli, &packed);
    replica_buffer_close(&packed);
}

void cli_print_answer(const struct cli *cli, const struct cli_value *answer)
{
    if (answer != NULL)
        cli_print_packed(cli, &answer->packed);
}

void cli_print_string(const struct cli *cli, const char *text)
{
    struct replica_buffer packed = {0};
    replica_pack_cstr(&packed, text);
    cli_print_packed(cli, &packed);
    replica_buffer_close(&packed);
}

/* Lists */

static void write_pairs(const char *before, const struct field *fields, const char *after)
{
    struct replica_buffer packed = {0};
    field_pack(&packed, fields);
    if (packed.size != 1) { /* An empty map is one byte. */
        fputs(before, stdout);
        write_json(&packed, 1);
        fputs(after, stdout);
    }
    replica_buffer_close(&packed);
}

void cli_print_list(const struct cli *cli, const struct field *head, const char *key)
{
    if (!cli->json || (output.list != NULL && strcmp(output.list, key) == 0))
        return;
    fputs(output.list == NULL ? "{" : "], ", stdout);
    write_pairs("", head, ", ");
    printf("\"%s\": [", key);
    output.list = key;
    output.has_items = false;
}

void cli_print_list_end(const struct field *tail)
{
    if (output.list == NULL)
        return;
    putchar(']');
    write_pairs(", ", tail, "");
    puts("}");
    output.list = NULL;
}

void cli_print_items(const struct cli *cli, const struct cli_value *page, const char *key,
                     void (*print)(const struct cli *cli, const struct cli_value *item))
{
    cli_print_list(cli, NULL, key);
    CLI_EACH (item, page, key)
        (cli->json ? cli_print_answer : print)(cli, item);
}

bool cli_print_has_failed(void)
{
    return output.has_failed;
}

/* Text */

size_t cli_print_names(const struct cli_value *map, const char *key, const char *prefix,
                       const char *separator)
{
    size_t n = 0;
    CLI_EACH (name, map, key)
        printf("%s%s", n++ == 0 ? prefix : separator, cli_value_label(name, NULL));
    return n;
}

void cli_print_warn_more(const struct cli_value *answer, const char *what)
{
    if (cli_value_bool(answer, "more"))
        cli_warn("there are more %s than the node can list at once; some are not shown", what);
}
