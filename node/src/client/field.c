#include "client/field.h"

static void pack_bool(struct replica_buffer *out, const struct field *field)
{
    replica_pack_bool(out, field->n != 0);
}

struct field field_bool(const char *key, bool value)
{
    return (struct field){.key = key, .pack = pack_bool, .n = value};
}

static void pack_uint(struct replica_buffer *out, const struct field *field)
{
    replica_pack_uint(out, field->n);
}

struct field field_uint(const char *key, uint64_t value)
{
    return (struct field){.key = key, .pack = pack_uint, .n = value};
}

static void pack_int(struct replica_buffer *out, const struct field *field)
{
    replica_pack_int(out, (int64_t)field->n);
}

struct field field_int(const char *key, int64_t value)
{
    return (struct field){.key = key, .pack = pack_int, .n = (uint64_t)value};
}

static void pack_text(struct replica_buffer *out, const struct field *field)
{
    replica_pack_cstr(out, field->data);
}

struct field field_text(const char *key, const char *text)
{
    return field_if(text != NULL, (struct field){.key = key, .pack = pack_text, .data = text});
}

static void pack_chars(struct replica_buffer *out, const struct field *field)
{
    replica_pack_str(out, field->data, (size_t)field->n);
}

struct field field_chars(const char *key, const char *text, size_t n)
{
    return field_if(text != NULL, (struct field){.key = key, .pack = pack_chars, .data = text, .n = n});
}

static void pack_texts(struct replica_buffer *out, const struct field *field)
{
    char *const *texts = field->data;
    replica_pack_array(out, (size_t)field->n);
    for (size_t i = 0; i < field->n; i++)
        replica_pack_cstr(out, texts[i]);
}

struct field field_texts(const char *key, char *const *texts, size_t n)
{
    return (struct field){.key = key, .pack = pack_texts, .data = texts, .n = n};
}

static void pack_bytes(struct replica_buffer *out, const struct field *field)
{
    replica_pack_bin(out, field->n > 0 ? field->data : "", (size_t)field->n);
}

struct field field_bytes(const char *key, const void *bytes, size_t n)
{
    return (struct field){.key = key, .pack = pack_bytes, .data = bytes, .n = n};
}

struct field field_id(const char *key, const uint8_t id[REPLICA_ID_SIZE])
{
    return field_bytes(key, id, REPLICA_ID_SIZE);
}

static void pack_map(struct replica_buffer *out, const struct field *field)
{
    field_pack(out, field->data);
}

struct field field_map(const char *key, const struct field *fields)
{
    return (struct field){.key = key, .pack = pack_map, .data = fields};
}

static void pack_packed(struct replica_buffer *out, const struct field *field)
{
    const struct replica_buffer *packed = field->data;
    replica_buffer_append(out, packed->data, packed->size);
    out->failed = out->failed || packed->failed;
}

struct field field_packed(const char *key, const struct replica_buffer *item)
{
    return (struct field){.key = key, .pack = pack_packed, .data = item};
}

static void pack_items(struct replica_buffer *out, const struct field *field)
{
    replica_pack_array(out, (size_t)field->n);
    pack_packed(out, field);
}

struct field field_items(const char *key, const struct replica_buffer *items, size_t n)
{
    return (struct field){.key = key, .pack = pack_items, .data = items, .n = n};
}

static void pack_pairs(struct replica_buffer *out, const struct field *field)
{
    replica_pack_map(out, (size_t)field->n);
    pack_packed(out, field);
}

struct field field_pairs(const char *key, const struct replica_buffer *pairs, size_t n)
{
    return (struct field){.key = key, .pack = pack_pairs, .data = pairs, .n = n};
}

struct field field_group(const struct field *fields)
{
    return (struct field){.data = fields};
}

struct field field_if(bool condition, struct field field)
{
    return condition ? field : field_group(NULL);
}

static void pack_nil(struct replica_buffer *out, const struct field *field)
{
    (void)field;
    replica_pack_nil(out);
}

struct field field_or_nil(bool condition, struct field field)
{
    return condition ? field : (struct field){.key = field.key, .pack = pack_nil};
}

static size_t count_fields(const struct field *field)
{
    size_t n = 0;
    for (; field != NULL && !field->is_end; field++)
        n += field->key != NULL ? 1 : count_fields(field->data);
    return n;
}

static void pack_fields(struct replica_buffer *out, const struct field *field)
{
    for (; field != NULL && !field->is_end; field++) {
        if (field->key == NULL) {
            pack_fields(out, field->data);
        } else {
            replica_pack_cstr(out, field->key);
            field->pack(out, field);
        }
    }
}

void field_pack(struct replica_buffer *out, const struct field *fields)
{
    replica_pack_map(out, count_fields(fields));
    pack_fields(out, fields);
}
