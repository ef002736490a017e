/* print: writes answers and JSON (client/json.h) to standard output. The functions that take a struct cli print only with --json. */
#ifndef CLI_PRINT_H
#define CLI_PRINT_H

#include "tools/cli/value.h"

struct cli;

/* The keys of a struct cli_count. */
#define CLI_COUNT_FIELDS(count)                                                                              \
    field_group(FIELDS(field_uint("files", (count)->files), field_uint("directories", (count)->directories), \
                       field_uint("bytes", (count)->bytes)))

/* Each prints one value: as the next item of the open list, or else on its own line. A NULL answer prints nothing. */
void cli_print_json(const struct cli *cli, const struct field *fields);
void cli_print_answer(const struct cli *cli, const struct cli_value *answer);
void cli_print_packed(const struct cli *cli, const struct replica_buffer *packed);
void cli_print_string(const struct cli *cli, const char *text);

/* An object with lists of any length, which are printed item by item: {HEAD, "key": [ITEMS], TAIL}. If a list is open, the same key
 * continues it, and another key begins the next list. Without an open list, cli_print_list_end does nothing. */
void cli_print_list(const struct cli *cli, const struct field *head, const char *key);
void cli_print_list_end(const struct field *tail);

/* Prints the array `key` of a page: in the list of that name with --json, and otherwise through `print`. */
void cli_print_items(const struct cli *cli, const struct cli_value *page, const char *key,
                     void (*print)(const struct cli *cli, const struct cli_value *item));

/* Prints an array of strings as text, after the prefix unless it is empty. Returns its length. */
size_t cli_print_names(const struct cli_value *map, const char *key, const char *prefix,
                       const char *separator);
/* Warns if a listing did not fit into the answer. what: "volumes". */
void cli_print_warn_more(const struct cli_value *answer, const char *what);

/* Whether output was dropped for lack of memory. */
bool cli_print_has_failed(void);

#endif
