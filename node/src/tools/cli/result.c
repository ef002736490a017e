/* What is in the answer to a call. */
#include "tools/cli/cli.h"

#include "tools/cli/output/format.h"

#include <stdlib.h>
#include <string.h>

#define KEYS_MAX  4096               /* of a map that is searched */
#define ITEMS_MAX (4u * 1024 * 1024) /* of an array: no more than bytes in a message */
#define TEXT_MAX  (4u * 1024 * 1024)

void cli_result_close(struct cli_result *result)
{
    free(result->data);
    *result = (struct cli_result){0};
}

void cli_result_reader(const struct cli_result *result, struct replica_pack_reader *ret_reader)
{
    replica_pack_reader_init(ret_reader, result->data, result->size);
}

bool cli_result_find(const struct replica_pack_reader *map, const char *key,
                     struct replica_pack_reader *ret_reader)
{
    struct replica_pack_reader reader = *map;
    size_t n, key_n = strlen(key);
    if (replica_pack_read_map(&reader, KEYS_MAX, &n) != 0)
        return false;
    for (size_t i = 0; i < n; i++) {
        const char *text;
        size_t size;
        if (replica_pack_read_str(&reader, TEXT_MAX, &text, &size) != 0)
            return false;
        if (size == key_n && memcmp(text, key, key_n) == 0) {
            *ret_reader = reader;
            return replica_pack_peek(&reader) != REPLICA_PACK_NIL;
        }
        replica_pack_skip(&reader);
    }
    return false;
}

void cli_result_text(const struct replica_pack_reader *map, const char *key, char *ret_text, size_t size)
{
    struct replica_pack_reader value;
    const char *text;
    size_t n = 0;
    ret_text[0] = '\0';
    if (!cli_result_find(map, key, &value) || replica_pack_read_str(&value, TEXT_MAX, &text, &n) != 0)
        return;
    if (n >= size)
        n = size - 1;
    memcpy(ret_text, text, n);
    ret_text[n] = '\0';
}

void cli_result_label(const struct replica_pack_reader *map, const char *key, char *ret_text, size_t size)
{
    cli_result_text(map, key, ret_text, size);
    cli_format_tame(ret_text);
}

uint64_t cli_result_number(const struct replica_pack_reader *map, const char *key)
{
    struct replica_pack_reader value;
    uint64_t number = 0;
    if (cli_result_find(map, key, &value))
        replica_pack_read_uint(&value, UINT64_MAX, &number);
    return number;
}

bool cli_result_bool(const struct replica_pack_reader *map, const char *key)
{
    struct replica_pack_reader value;
    bool truth = false;
    if (cli_result_find(map, key, &value))
        replica_pack_read_bool(&value, &truth);
    return truth;
}

void cli_result_warn_more(const struct replica_pack_reader *map, const char *what)
{
    if (cli_result_bool(map, "more"))
        cli_warn("there are more %s than the node can list at once; some are not shown", what);
}

size_t cli_result_array(const struct replica_pack_reader *map, const char *key,
                        struct replica_pack_reader *ret_reader)
{
    size_t n;
    if (!cli_result_find(map, key, ret_reader) || replica_pack_read_array(ret_reader, ITEMS_MAX, &n) != 0)
        return 0;
    return n;
}
