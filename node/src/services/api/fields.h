/* fields: reads a call's parameters by a table.
 *
 *     if (API_PARAMS(call, API_PATH("path", &path, API_REQUIRED), API_UINT("mode", &mode, 07777)) != 0)
 *         return;
 *
 * The fields are read in order, and the first invalid one answers the call. A field that is missing or nil keeps its value, except
 * for a path, which becomes the root. Texts and binaries are borrowed from the message. */
#ifndef NODE_API_FIELDS_H
#define NODE_API_FIELDS_H

#include "replica/pack.h"

struct api_call;
struct api_path;

struct api_field {
    const char *key;
    enum {
        API_FIELD_BOOL,
        API_FIELD_UINT,
        API_FIELD_INT,
        API_FIELD_ID,
        API_FIELD_BIN,
        API_FIELD_TEXT,
        API_FIELD_NAME,
        API_FIELD_PATH
    } type;
    union {
        bool *flag;
        void *number; /* unsigned, of `size` bytes */
        int64_t *integer;
        struct replica_id *id;
        const uint8_t **data;
        const char **text;
        char *name; /* a C string of at most `size` bytes, with its NUL */
        struct api_path *path;
    };
    size_t size, *n;
    uint64_t max;
    /* Options, which may follow the arguments of each macro */
    bool is_required;
    bool *is_given;
    const char *must_be; /* replaces the description of the type in errors */
};

#define API_REQUIRED .is_required = true
// clang-format off
#define API_BOOL(key, at, ...)        {key, API_FIELD_BOOL, .flag = (at), __VA_ARGS__}
#define API_UINT(key, at, limit, ...) {key, API_FIELD_UINT, .number = (at), .size = sizeof *(at), .max = (limit), __VA_ARGS__}
#define API_INT(key, at, ...)         {key, API_FIELD_INT, .integer = (at), __VA_ARGS__}
#define API_ID(key, at, ...)          {key, API_FIELD_ID, .id = (at), __VA_ARGS__}
#define API_BIN(key, at, n_at, ...)   {key, API_FIELD_BIN, .data = (at), .n = (n_at), __VA_ARGS__}
#define API_TEXT(key, at, n_at, ...)  {key, API_FIELD_TEXT, .text = (at), .n = (n_at), __VA_ARGS__}
#define API_NAME(key, at, bytes, ...) {key, API_FIELD_NAME, .name = (at), .size = (bytes), __VA_ARGS__}
#define API_PATH(key, at, ...)        {key, API_FIELD_PATH, .path = (at), __VA_ARGS__}
// clang-format on

#define API_PARAMS(call, ...)                                                                                \
    api_fields_read(call, &(call)->params, NULL, (const struct api_field[]){__VA_ARGS__, {0}})

/* Reads the fields up to the first without a key. about names the map in errors, and may be NULL. Returns 0, or answers the
 * call and returns the code. */
int api_fields_read(struct api_call *call, const struct replica_pack_reader *map, const char *about,
                    const struct api_field *fields);

#endif
