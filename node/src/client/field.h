/* field: describes a MessagePack map as a list of keys and values, for the parameters of a call and for JSON output.
 *
 *     FIELDS(field_text("name", name), field_if(limit > 0, field_uint("limit", limit)))
 *
 * A field borrows its key and its value. A list lasts until the end of the enclosing block; NULL is an empty list. */
#ifndef CLIENT_FIELD_H
#define CLIENT_FIELD_H

#include "replica/pack.h"

struct field {
    const char *key; /* NULL: a group, whose data is a list of fields. So a zeroed field adds nothing. */
    void (*pack)(struct replica_buffer *out, const struct field *field); /* It appends the value. */
    const void *data;
    uint64_t n;
    bool is_end;
};

#define FIELDS(...) ((const struct field[]){__VA_ARGS__, {.is_end = true}})

struct field field_bool(const char *key, bool value);
struct field field_uint(const char *key, uint64_t value);
struct field field_int(const char *key, int64_t value);
struct field field_text(const char *key, const char *text); /* The key is left out if text is NULL. */
struct field field_chars(const char *key, const char *text, size_t n); /* likewise, for n bytes of text */
struct field field_texts(const char *key, char *const *texts, size_t n);
struct field field_bytes(const char *key, const void *bytes, size_t n);
struct field field_id(const char *key, const uint8_t id[REPLICA_ID_SIZE]);
struct field field_map(const char *key, const struct field *fields);

/* Values that are packed already: one item, an array of n items, and a map of n pairs. */
struct field field_packed(const char *key, const struct replica_buffer *item);
struct field field_items(const char *key, const struct replica_buffer *items, size_t n);
struct field field_pairs(const char *key, const struct replica_buffer *pairs, size_t n);

/* Stands for all fields of another list. */
struct field field_group(const struct field *fields);

/* Unless the condition holds, the key is left out, or its value is nil. The field is evaluated in either case. */
struct field field_if(bool condition, struct field field);
struct field field_or_nil(bool condition, struct field field);

/* Appends the map, in the order of the list. If a buffer in the list has failed, `out` fails too. */
void field_pack(struct replica_buffer *out, const struct field *fields);

#endif
