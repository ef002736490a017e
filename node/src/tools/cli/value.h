/* value: the node's answer to a call, as a tree.
 *
 * The node may be older or newer than this program, so no lookup fails: a key that is missing, is nil or has another type reads as
 * NULL, "", 0 or false, and so does every key of a NULL map. All results are borrowed from the tree. */
#ifndef CLI_VALUE_H
#define CLI_VALUE_H

#include "client/field.h"

struct cli_value {
    enum replica_pack_type type;
    char *key;               /* in a map */
    char *text;              /* of a string or a binary, with a NUL after its `size` bytes */
    char *label;             /* a string without control characters, or an id in hex */
    size_t size;             /* The bytes of text, or the number of items. */
    uint64_t number;         /* of a boolean, or an integer that is not negative */
    struct cli_value *first; /* item of an array or a map */
    struct cli_value *next;
    struct replica_buffer packed; /* The root owns the bytes. */
};

/* Copies and parses one item; a malformed item reads as nil. Returns NULL if there is no memory. */
struct cli_value *cli_value_new(const void *bytes, size_t n);
void cli_value_destroy(struct cli_value **root);

/* In all lookups, a NULL key means the value itself, as for the items of an array of strings. */
const struct cli_value *cli_value_get(const struct cli_value *map, const char *key);
bool cli_value_has(const struct cli_value *map, const char *key);
const char *cli_value_text(const struct cli_value *map, const char *key);
/* For what is printed, such as the names that other nodes gave themselves, and ids. */
const char *cli_value_label(const struct cli_value *map, const char *key);
unsigned long long cli_value_number(const struct cli_value *map, const char *key);
bool cli_value_bool(const struct cli_value *map, const char *key);
const uint8_t *cli_value_bytes(const struct cli_value *map, const char *key, size_t *ret_n);
struct replica_id cli_value_id(const struct cli_value *map, const char *key);

/* Arrays. CLI_EACH declares `item` and visits all items in order. */
size_t cli_value_count(const struct cli_value *map, const char *key);
const struct cli_value *cli_value_first(const struct cli_value *map, const char *key);
#define CLI_EACH(item, map, key)                                                                             \
    for (const struct cli_value *item = cli_value_first(map, key); item != NULL; item = item->next)

/* Passes a value on, to a call or to the JSON output. The key is left out if value is NULL. */
struct field cli_value_field(const char *key, const struct cli_value *value);
/* The same for a key of a map, under its own name. */
struct field cli_value_pick(const struct cli_value *map, const char *key);

#endif
