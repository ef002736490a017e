#include "tools/cli/value.h"

#include "tools/cli/output/format.h"

#include <stdlib.h>
#include <string.h>

/* Parsing. The input has passed replica_pack_skip, which checks its lengths and limits its depth. These functions return false if
 * there is no memory. */

static bool parse_value(struct replica_pack_reader *reader, struct cli_value *value);

static bool parse_text(struct replica_pack_reader reader, struct cli_value *value)
{
    const bool is_string = value->type == REPLICA_PACK_STR;
    const char *text = NULL;
    const uint8_t *bytes = NULL;
    if (is_string)
        replica_pack_read_str(&reader, SIZE_MAX, &text, &value->size);
    else
        replica_pack_read_bin(&reader, SIZE_MAX, &bytes, &value->size);
    value->text = calloc(value->size + 1 + (is_string ? value->size : 2 * REPLICA_ID_SIZE) + 1, 1);
    if (value->text == NULL)
        return false;
    memcpy(value->text, is_string ? text : (const char *)bytes, value->size);
    value->label = value->text + value->size + 1;
    if (is_string)
        cli_format_tame(memcpy(value->label, text, value->size));
    else if (value->size == REPLICA_ID_SIZE)
        replica_id_format((const struct replica_id *)value->text, value->label);
    return true;
}

static bool parse_key(struct replica_pack_reader *reader, struct cli_value *item)
{
    struct replica_pack_reader key = *reader;
    const char *text;
    size_t n;
    replica_pack_skip(reader);
    item->key = replica_pack_read_str(&key, SIZE_MAX, &text, &n) == 0 ? strndup(text, n) : strdup("");
    return item->key != NULL;
}

static bool parse_items(struct replica_pack_reader reader, struct cli_value *value)
{
    const bool is_map = value->type == REPLICA_PACK_MAP;
    struct cli_value **item = &value->first;
    (is_map ? replica_pack_read_map : replica_pack_read_array)(&reader, SIZE_MAX, &value->size);
    for (size_t i = 0; i < value->size; i++, item = &(*item)->next) {
        *item = calloc(1, sizeof **item);
        if (*item == NULL || (is_map && !parse_key(&reader, *item)) || !parse_value(&reader, *item))
            return false;
    }
    return true;
}

static bool parse_value(struct replica_pack_reader *reader, struct cli_value *value)
{
    struct replica_pack_reader start = *reader;
    bool truth;
    value->type = replica_pack_skip(reader) == 0 ? replica_pack_peek(&start) : REPLICA_PACK_NIL;
    value->packed.data = (uint8_t *)(uintptr_t)start.data + start.offset;
    value->packed.size = reader->offset - start.offset;
    if (value->type == REPLICA_PACK_STR || value->type == REPLICA_PACK_BIN)
        return parse_text(start, value);
    if (value->type == REPLICA_PACK_ARRAY || value->type == REPLICA_PACK_MAP)
        return parse_items(start, value);
    if (value->type == REPLICA_PACK_INT)
        replica_pack_read_uint(&start, UINT64_MAX, &value->number);
    else if (replica_pack_read_bool(&start, &truth) == 0)
        value->number = truth;
    return true;
}

struct cli_value *cli_value_new(const void *bytes, size_t n)
{
    struct cli_value *root = calloc(1, sizeof *root + n);
    struct replica_pack_reader reader;
    if (root == NULL)
        return NULL;
    if (n > 0)
        memcpy(root + 1, bytes, n);
    replica_pack_reader_init(&reader, root + 1, n);
    if (!parse_value(&reader, root))
        cli_value_destroy(&root);
    return root;
}

void cli_value_destroy(struct cli_value **root)
{
    while (*root != NULL) {
        struct cli_value *value = *root;
        *root = value->next;
        cli_value_destroy(&value->first);
        free(value->key);
        free(value->text);
        free(value);
    }
}

/* Lookups */

const struct cli_value *cli_value_get(const struct cli_value *map, const char *key)
{
    const struct cli_value *value = map;
    if (key != NULL) {
        value = map != NULL && map->type == REPLICA_PACK_MAP ? map->first : NULL;
        while (value != NULL && strcmp(value->key, key) != 0)
            value = value->next;
    }
    return value != NULL && value->type != REPLICA_PACK_NIL ? value : NULL;
}

static const struct cli_value *get_typed(const struct cli_value *map, const char *key,
                                         enum replica_pack_type type)
{
    static const struct cli_value EMPTY = {.text = ""};
    const struct cli_value *value = cli_value_get(map, key);
    return value != NULL && value->type == type ? value : &EMPTY;
}

bool cli_value_has(const struct cli_value *map, const char *key)
{
    return cli_value_get(map, key) != NULL;
}

const char *cli_value_text(const struct cli_value *map, const char *key)
{
    return get_typed(map, key, REPLICA_PACK_STR)->text;
}

const char *cli_value_label(const struct cli_value *map, const char *key)
{
    const struct cli_value *value = cli_value_get(map, key);
    return value != NULL && value->label != NULL ? value->label : "";
}

unsigned long long cli_value_number(const struct cli_value *map, const char *key)
{
    return get_typed(map, key, REPLICA_PACK_INT)->number;
}

bool cli_value_bool(const struct cli_value *map, const char *key)
{
    return get_typed(map, key, REPLICA_PACK_BOOL)->number != 0;
}

const uint8_t *cli_value_bytes(const struct cli_value *map, const char *key, size_t *ret_n)
{
    const struct cli_value *value = get_typed(map, key, REPLICA_PACK_BIN);
    *ret_n = value->size;
    return (const uint8_t *)value->text;
}

struct replica_id cli_value_id(const struct cli_value *map, const char *key)
{
    const struct cli_value *value = get_typed(map, key, REPLICA_PACK_BIN);
    struct replica_id id = {{0}};
    if (value->size == sizeof id.bytes)
        memcpy(id.bytes, value->text, sizeof id.bytes);
    return id;
}

size_t cli_value_count(const struct cli_value *map, const char *key)
{
    return get_typed(map, key, REPLICA_PACK_ARRAY)->size;
}

const struct cli_value *cli_value_first(const struct cli_value *map, const char *key)
{
    return get_typed(map, key, REPLICA_PACK_ARRAY)->first;
}

struct field cli_value_field(const char *key, const struct cli_value *value)
{
    return value != NULL ? field_packed(key, &value->packed) : field_group(NULL);
}

struct field cli_value_pick(const struct cli_value *map, const char *key)
{
    return cli_value_field(key, cli_value_get(map, key));
}
