/* Entries as apps see them, both ways. */
#include "replica/origin.h"
#include "services/api/call.h"

#include <stdlib.h>
#include <string.h>

static const struct {
    enum replica_kind kind;
    const char *name;
} KINDS[] = {
    {REPLICA_KIND_FILE, "file"},          {REPLICA_KIND_DIRECTORY, "directory"},
    {REPLICA_KIND_SYMLINK, "symlink"},    {REPLICA_KIND_FIFO, "fifo"},
    {REPLICA_KIND_SOCKET, "socket"},      {REPLICA_KIND_CHARACTER_DEVICE, "char"},
    {REPLICA_KIND_BLOCK_DEVICE, "block"},
};
#define KINDS_N (sizeof KINDS / sizeof KINDS[0])

const char *api_entry_kind_name(enum replica_kind kind)
{
    for (size_t i = 0; i < KINDS_N; i++)
        if (KINDS[i].kind == kind)
            return KINDS[i].name;
    return "file";
}

static int pack_xattr(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    if (node_mounts_is_inode_xattr(name, name_n) || replica_origin_is_hidden(name, name_n))
        return 0;
    struct replica_buffer *pair = api_pack_values(context, 1);
    replica_pack_str(pair, name, name_n);
    replica_pack_bin(pair, value, n);
    return 0;
}

static void pack_bytes(struct api_pack *out, struct replica_contents *contents,
                       const struct replica_entry *entry)
{
    bool is_content = entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT;
    if (api_pack_has(out, "content", is_content))
        api_pack_hex(out, "content", entry->blob.content.root, REPLICA_HASH_SIZE);
    api_pack_bool(out, "complete",
                  !is_content ||
                      replica_contents_state(contents, &entry->blob.content) >= REPLICA_CONTENTS_FILLED);
}

static void pack_kind_specific(struct api_pack *out, const struct replica_entry *entry)
{
    if (entry->kind == REPLICA_KIND_SYMLINK) {
        api_pack_str(out, "target", entry->target, entry->target_size);
    } else if (entry->kind == REPLICA_KIND_CHARACTER_DEVICE || entry->kind == REPLICA_KIND_BLOCK_DEVICE) {
        api_pack_uint(out, "major", entry->major);
        api_pack_uint(out, "minor", entry->minor);
    }
}

void api_entry_pack(struct api_pack *out, struct replica_contents *contents, const char *key,
                    struct replica_path path, const struct replica_version *version)
{
    const struct replica_entry *entry = &version->entry;
    uint8_t stamp[REPLICA_STAMP_SIZE];
    api_pack_str(out, key, path.text, path.size);
    api_pack_cstr(out, "kind", api_entry_kind_name(entry->kind));
    api_pack_uint(out, "mode", entry->mode);
    api_pack_uint(out, "uid", entry->uid);
    api_pack_uint(out, "gid", entry->gid);
    api_pack_int(out, "mtime_ns", replica_version_mtime_ns(version));
    api_pack_uint(out, "size",
                  entry->kind == REPLICA_KIND_FILE      ? entry->size
                  : entry->kind == REPLICA_KIND_SYMLINK ? entry->target_size
                                                        : 0);
    api_pack_uint(out, "links", version->links > 0 ? version->links : 1);
    if (api_pack_has(out, "object", !replica_id_is_zero(&version->object)))
        api_pack_id(out, "object", &version->object);
    replica_stamp_encode(&version->stamp, stamp);
    api_pack_hex(out, "stamp", stamp, sizeof stamp);
    pack_bytes(out, contents, entry);
    api_pack_map(out, "xattrs");
    (void)replica_entry_each_xattr(entry, pack_xattr, out);
    api_pack_end(out);
    pack_kind_specific(out, entry);
}

static int refuse(struct api_call *call, const char *path, const char *key, const char *what)
{
    return api_call_fail(call, REPLICA_E_INVALID, "%s: %s: `%s` must be %s", call->method->name, path, key,
                         what);
}

static int read_kind(struct api_call *call, const char *path, const struct replica_pack_reader *map,
                     struct replica_entry *entry)
{
    struct replica_pack_reader reader;
    const char *text;
    size_t n;
    if (!replica_pack_find(map, "kind", &reader))
        return 0;
    if (replica_pack_read_str(&reader, 32, &text, &n) == 0)
        for (size_t i = 0; i < KINDS_N; i++)
            if (n == strlen(KINDS[i].name) && memcmp(text, KINDS[i].name, n) == 0) {
                entry->kind = KINDS[i].kind;
                return 0;
            }
    return refuse(call, path, "kind", "one of file, directory, symlink, fifo, socket, char, block");
}

static int compare_names(const void *a, const void *b)
{
    const struct {
        const char *text;
        size_t n;
    } *x = a, *y = b;
    int order = memcmp(x->text, y->text, x->n < y->n ? x->n : y->n);
    return order != 0 ? order : (x->n > y->n) - (x->n < y->n);
}

/* Sorted by name, so that the same attributes are the same entry in whatever order they came. */
static int read_xattrs(struct api_call *call, const char *path, const struct replica_pack_reader *map,
                       struct replica_entry *entry, struct replica_buffer *xattrs)
{
    struct {
        const char *text;
        size_t n;
        const uint8_t *value;
        size_t value_n;
    } items[REPLICA_XATTRS_MAX];
    struct replica_pack_reader reader;
    size_t n;
    if (!replica_pack_find(map, "xattrs", &reader))
        return 0;
    replica_pack_read_map(&reader, REPLICA_XATTRS_MAX, &n);
    for (size_t i = 0; i < n; i++) {
        replica_pack_read_str(&reader, REPLICA_XATTR_NAME_MAX, &items[i].text, &items[i].n);
        replica_pack_read_bin(&reader, REPLICA_XATTR_VALUE_MAX, &items[i].value, &items[i].value_n);
    }
    if (reader.failed)
        return refuse(call, path, "xattrs",
                      "a map of at most 64 names (255 bytes each) to binary values (16 KiB each)");
    qsort(items, n, sizeof items[0], compare_names);
    replica_buffer_clear(xattrs);
    replica_pack_array(xattrs, 2 * n);
    for (size_t i = 0; i < n; i++) {
        replica_pack_str(xattrs, items[i].text, items[i].n);
        replica_pack_bin(xattrs, items[i].value, items[i].value_n);
    }
    if (xattrs->failed || xattrs->size > REPLICA_XATTRS_SIZE_MAX)
        return api_call_fail(call, REPLICA_E_TOOBIG,
                             "%s: the extended attributes of one file have at most %d KiB", path,
                             REPLICA_XATTRS_SIZE_MAX / 1024);
    entry->xattrs = n > 0 ? xattrs->data : NULL;
    entry->xattrs_size = n > 0 ? xattrs->size : 0;
    return 0;
}

int api_entry_read(struct api_call *call, const char *path, const struct replica_pack_reader *map,
                   struct replica_entry *entry, struct replica_buffer *xattrs)
{
    const struct api_field fields[] = {
        API_UINT("mode", &entry->mode, 07777),
        API_UINT("uid", &entry->uid, UINT32_MAX),
        API_UINT("gid", &entry->gid, UINT32_MAX),
        API_UINT("major", &entry->major, UINT32_MAX),
        API_UINT("minor", &entry->minor, UINT32_MAX),
        API_INT("mtime_ns", &entry->mtime_ns),
        API_TEXT("target", &entry->target, &entry->target_size, .max = REPLICA_SYMLINK_MAX,
                 .must_be = "a string of at most 4096 bytes"),
        {0},
    };
    int code = read_kind(call, path, map, entry);
    if (code == 0)
        code = api_fields_read(call, map, path, fields);
    return code == 0 ? read_xattrs(call, path, map, entry, xattrs) : code;
}
