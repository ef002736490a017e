/* Entries, both ways. */
#include "client/client.h"

#include <stdlib.h>
#include <string.h>

/* More than any node allows: a guard against an answer that claims more than it holds. */
#define XATTRS_MAX 1024
#define FIELDS_MAX 64 /* of an entry; some 17 are known */

static const char *const KINDS[] = {
    [REMORA_FILE] = "file",   [REMORA_DIRECTORY] = "directory", [REMORA_SYMLINK] = "symlink",
    [REMORA_FIFO] = "fifo",   [REMORA_SOCKET] = "socket",       [REMORA_CHAR] = "char",
    [REMORA_BLOCK] = "block",
};
#define KINDS_N (sizeof KINDS / sizeof KINDS[0])

void remora_entry_free(struct remora_entry *entry)
{
    for (size_t i = 0; i < entry->xattrs_n; i++) {
        free(entry->xattrs[i].name);
        free(entry->xattrs[i].value);
    }
    free(entry->xattrs);
    free(entry->path);
    free(entry->target);
    memset(entry, 0, sizeof *entry);
    entry->fd = -1;
}

/* To the node */

static struct field bytes_field(const struct remora_entry *entry, size_t fd_index)
{
    if (entry->data != NULL)
        return field_bytes("data", entry->data, (size_t)entry->size);
    return entry->fd >= 0 && entry->size > 0 ? field_uint("fd", fd_index) : field_uint("size", 0);
}

static void pack_xattrs(struct replica_buffer *out, const struct field *field)
{
    const struct remora_entry *entry = field->data;
    replica_pack_map(out, entry->xattrs_n);
    for (size_t i = 0; i < entry->xattrs_n; i++) {
        replica_pack_cstr(out, entry->xattrs[i].name);
        replica_pack_bin(out, entry->xattrs[i].value, entry->xattrs[i].size);
    }
}

struct field client_entry_xattrs(const struct remora_entry *entry)
{
    return (struct field){.key = "xattrs", .pack = pack_xattrs, .data = entry};
}

void client_entry_pack(struct replica_buffer *out, const struct remora_entry *entry, size_t fd_index)
{
    const bool device = entry->kind == REMORA_CHAR || entry->kind == REMORA_BLOCK;
    const char *kind = entry->kind < KINDS_N && KINDS[entry->kind] != NULL ? KINDS[entry->kind] : "";
    field_pack(out, FIELDS(field_text("path", entry->path), field_text("kind", kind),
                           field_uint("mode", entry->mode), field_uint("uid", entry->uid),
                           field_uint("gid", entry->gid), field_int("mtime_ns", entry->mtime_ns),
                           client_entry_xattrs(entry),
                           field_if(entry->kind == REMORA_FILE, bytes_field(entry, fd_index)),
                           field_text("target", entry->target),
                           field_if(device, field_uint("major", entry->major)),
                           field_if(device, field_uint("minor", entry->minor))));
}

/* From the node. Missing keys leave zero. */

/* A map read once: a listing has a thousand of them, and some twenty keys are looked up in each. */
struct fields {
    size_t n;
    struct {
        const char *key;
        size_t key_n;
        struct replica_pack_reader value;
    } items[FIELDS_MAX];
};

static int read_fields(struct replica_pack_reader *reader, struct fields *fields)
{
    size_t n;
    fields->n = 0;
    if (replica_pack_read_map(reader, FIELDS_MAX, &n) != 0)
        return REPLICA_E_MALFORMED;
    for (size_t i = 0; i < n; i++) {
        replica_pack_read_str(reader, FRAME_SIZE_MAX, &fields->items[i].key, &fields->items[i].key_n);
        fields->items[i].value = *reader;
        if (replica_pack_skip(reader) != 0)
            return REPLICA_E_MALFORMED;
    }
    fields->n = n;
    return 0;
}

static bool find_field(const struct fields *fields, const char *key, struct replica_pack_reader *ret_value)
{
    size_t n = strlen(key), i = 0;
    while (i < fields->n && (fields->items[i].key_n != n || memcmp(fields->items[i].key, key, n) != 0))
        i++;
    if (i == fields->n || replica_pack_peek(&fields->items[i].value) == REPLICA_PACK_NIL)
        return false;
    *ret_value = fields->items[i].value;
    return true;
}

static int read_text(const struct fields *fields, const char *key, char **ret_text)
{
    struct replica_pack_reader value;
    const char *text;
    size_t n;
    if (!find_field(fields, key, &value))
        return 0;
    if (replica_pack_read_str(&value, FRAME_SIZE_MAX, &text, &n) != 0)
        return REPLICA_E_MALFORMED;
    free(*ret_text);
    *ret_text = strndup(text, n);
    return *ret_text == NULL ? REPLICA_E_NOMEM : 0;
}

static int read_short(const struct fields *fields, const char *key, char *ret_text, size_t size)
{
    struct replica_pack_reader value;
    const char *text;
    size_t n;
    if (!find_field(fields, key, &value))
        return 0;
    if (replica_pack_read_str(&value, size - 1, &text, &n) != 0)
        return REPLICA_E_MALFORMED;
    memcpy(ret_text, text, n);
    ret_text[n] = '\0';
    return 0;
}

static int read_number(const struct fields *fields, const char *key, uint32_t *ret_value)
{
    struct replica_pack_reader value;
    uint64_t number;
    if (!find_field(fields, key, &value))
        return 0;
    if (replica_pack_read_uint(&value, UINT32_MAX, &number) != 0)
        return REPLICA_E_MALFORMED;
    *ret_value = (uint32_t)number;
    return 0;
}

static int read_kind(const struct fields *fields, enum remora_kind *ret_kind)
{
    char text[16] = "";
    int code = read_short(fields, "kind", text, sizeof text);
    for (size_t i = 1; code == 0 && i < KINDS_N; i++)
        if (strcmp(KINDS[i], text) == 0) {
            *ret_kind = (enum remora_kind)i;
            return 0;
        }
    return REPLICA_E_MALFORMED;
}

static int read_xattrs(const struct fields *fields, struct remora_entry *entry)
{
    struct replica_pack_reader reader;
    size_t n;
    if (!find_field(fields, "xattrs", &reader))
        return 0;
    if (replica_pack_read_map(&reader, XATTRS_MAX, &n) != 0)
        return REPLICA_E_MALFORMED;
    entry->xattrs = n == 0 ? NULL : calloc(n, sizeof *entry->xattrs);
    if (n > 0 && entry->xattrs == NULL)
        return REPLICA_E_NOMEM;
    for (; entry->xattrs_n < n; entry->xattrs_n++) {
        struct remora_xattr *xattr = &entry->xattrs[entry->xattrs_n];
        const uint8_t *data;
        const char *name;
        size_t name_n, data_n;
        replica_pack_read_str(&reader, FRAME_SIZE_MAX, &name, &name_n);
        if (replica_pack_read_bin(&reader, FRAME_SIZE_MAX, &data, &data_n) != 0)
            return REPLICA_E_MALFORMED;
        xattr->name = strndup(name, name_n);
        xattr->value = malloc(data_n > 0 ? data_n : 1);
        if (xattr->name == NULL || xattr->value == NULL) {
            free(xattr->name);
            free(xattr->value);
            return REPLICA_E_NOMEM;
        }
        if (data_n > 0)
            memcpy(xattr->value, data, data_n);
        xattr->size = data_n;
    }
    return 0;
}

static int read_rest(const struct fields *fields, struct remora_entry *entry)
{
    struct replica_pack_reader value;
    struct replica_id object;
    if (find_field(fields, "mtime_ns", &value) && replica_pack_read_int(&value, &entry->mtime_ns) != 0)
        return REPLICA_E_MALFORMED;
    if (find_field(fields, "size", &value) && replica_pack_read_uint(&value, UINT64_MAX, &entry->size) != 0)
        return REPLICA_E_MALFORMED;
    if (find_field(fields, "complete", &value) && replica_pack_read_bool(&value, &entry->complete) != 0)
        return REPLICA_E_MALFORMED;
    if (find_field(fields, "object", &value)) {
        if (replica_pack_read_id(&value, &object) != 0)
            return REPLICA_E_MALFORMED;
        entry->has_object = true;
        memcpy(entry->object, object.bytes, sizeof entry->object);
    }
    return read_xattrs(fields, entry);
}

int client_entry_read(struct replica_pack_reader *reader, struct remora_entry *ret_entry)
{
    struct remora_entry entry;
    struct fields fields;
    int code;
    memset(&entry, 0, sizeof entry);
    entry.fd = -1;
    entry.links = 1;
    code = read_fields(reader, &fields);
    if (code == 0)
        code = read_text(&fields, "path", &entry.path);
    if (code == 0)
        code = read_text(&fields, "name", &entry.path);
    if (code == 0)
        code = read_text(&fields, "target", &entry.target);
    if (code == 0)
        code = read_kind(&fields, &entry.kind);
    if (code == 0)
        code = read_number(&fields, "mode", &entry.mode);
    if (code == 0)
        code = read_number(&fields, "uid", &entry.uid);
    if (code == 0)
        code = read_number(&fields, "gid", &entry.gid);
    if (code == 0)
        code = read_number(&fields, "major", &entry.major);
    if (code == 0)
        code = read_number(&fields, "minor", &entry.minor);
    if (code == 0)
        code = read_number(&fields, "links", &entry.links);
    if (code == 0)
        code = read_short(&fields, "content", entry.content, sizeof entry.content);
    if (code == 0)
        code = read_short(&fields, "stamp", entry.stamp, sizeof entry.stamp);
    if (code == 0)
        code = read_rest(&fields, &entry);
    if (code == 0 && entry.path == NULL)
        code = REPLICA_E_MALFORMED;
    if (code != 0) {
        remora_entry_free(&entry);
        return code;
    }
    *ret_entry = entry;
    return 0;
}
