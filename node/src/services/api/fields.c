#include "services/api/call.h"

#include "replica/codec.h"

#include <stdio.h>

static const char *const TYPES[] = {
    [API_FIELD_BOOL] = "true or false", [API_FIELD_UINT] = "a number",   [API_FIELD_INT] = "a whole number",
    [API_FIELD_ID] = "an id",           [API_FIELD_BIN] = "binary data", [API_FIELD_TEXT] = "a string",
    [API_FIELD_NAME] = "a string",      [API_FIELD_PATH] = "a string"};

static int fail_type(struct api_call *call, const char *about, const struct api_field *field)
{
    const char *what = field->must_be != NULL ? field->must_be : TYPES[field->type];
    char range[64];
    snprintf(range, sizeof range, "a whole number from 0 to %llu", (unsigned long long)field->max);
    return api_call_fail(call, REPLICA_E_INVALID, "%s: %s%s`%s` must be %s", call->method->name,
                         about != NULL ? about : "", about != NULL ? ": " : "", field->key,
                         field->type == API_FIELD_UINT ? range : what);
}

static int copy_name(struct api_call *call, const struct api_field *field, const char *text, size_t n)
{
    if (n >= field->size || memchr(text, '\0', n) != NULL)
        return api_call_fail(call, REPLICA_E_INVALID, "%s: `%s` is longer than %zu bytes, or has a NUL in it",
                             call->method->name, field->key, field->size - 1);
    memcpy(field->name, text, n);
    field->name[n] = '\0';
    return 0;
}

/* A value of the wrong type fails the reader. Other errors answer the call. */
static int read_field(struct api_call *call, const struct api_field *field, struct replica_pack_reader *value)
{
    const size_t max = field->max > 0 ? field->max : SIZE_MAX;
    const char *text;
    size_t n;
    switch (field->type) {
    case API_FIELD_BOOL:
        return replica_pack_read_bool(value, field->flag);
    case API_FIELD_UINT:
        replica_codec_unsigned(&(struct replica_codec){.reader = value}, field->number, field->size,
                               field->max);
        return 0;
    case API_FIELD_INT:
        return replica_pack_read_int(value, field->integer);
    case API_FIELD_ID:
        return replica_pack_read_id(value, field->id);
    case API_FIELD_BIN:
        return replica_pack_read_bin(value, max, field->data, field->n);
    case API_FIELD_TEXT:
        return replica_pack_read_str(value, max, field->text, field->n);
    default:
        if (replica_pack_read_str(value, max, &text, &n) != 0)
            return REPLICA_E_MALFORMED;
        return field->type == API_FIELD_NAME ? copy_name(call, field, text, n)
                                             : api_params_parse_path(call, text, n, field->path);
    }
}

int api_fields_read(struct api_call *call, const struct replica_pack_reader *map, const char *about,
                    const struct api_field *fields)
{
    int rv = 0;
    for (const struct api_field *field = fields; rv == 0 && field->key != NULL; field++) {
        struct replica_pack_reader value;
        const bool is_given = replica_pack_find(map, field->key, &value);
        if (field->is_given != NULL)
            *field->is_given = is_given;
        if (is_given)
            rv = read_field(call, field, &value);
        else if (field->is_required)
            rv = api_call_fail(call, REPLICA_E_INVALID, "%s: `%s` is missing; it is %s", call->method->name,
                               field->key, TYPES[field->type]);
        else if (field->type == API_FIELD_PATH)
            rv = api_params_parse_path(call, "", 0, field->path);
        if (is_given && value.failed)
            rv = fail_type(call, about, field);
    }
    return rv;
}
