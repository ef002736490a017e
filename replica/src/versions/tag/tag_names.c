/* Reads the stored names of a tree in the order of their keys. Most of them cost no seek. */
#include "versions/tag/tag.h"

#include <string.h>

/* Continues at the current name, followed by these bytes. */
static void seek_name(struct tag_names *names, const void *tail, size_t n)
{
    struct map_key key;
    map_key_set(&key, names->prefix.bytes, names->prefix.size);
    map_key_append(&key, "/", names->side->root.size > 0 && names->key.bytes[0] != 0);
    map_key_append(&key, names->key.bytes, names->key.size);
    map_key_append(&key, tail, n);
    replica_scan_seek(&names->scan, key.bytes, key.size);
}

int tag_names_open(struct tag_names *names, const struct map_key *after)
{
    tag_store_key_start(&names->prefix, &names->side->map.volume, names->side->root);
    names->scan = (struct replica_scan)MAP_SCAN(names->side->map.kv, names->prefix, 1 + MAP_VERSION_SIZE);
    map_key_set(&names->key, after->bytes, after->size);
    map_key_append(&names->key, "", after->size == 0); /* the volume's root, which is left out */
    seek_name(names, "\x01", 1);                       /* The versions of a name continue with 00. */
    const int rv = replica_kv_cursor_open(names->side->map.kv, &names->counts);
    return rv != 0 ? rv : tag_names_next(names);
}

static int read_name(struct tag_names *names)
{
    const struct replica_scan *scan = &names->scan;
    const size_t head = TAG_STORE_KEY_HEAD - 1,
                 skipped = names->side->root.size + (names->side->root.size > 0);
    struct replica_target_name name;
    const int rv =
        map_key_parse_target(scan->key + head, scan->key_n - head - MAP_VERSION_SIZE, names->text, &name);
    if (rv != 0)
        return rv;
    names->path = (struct replica_path){names->text + skipped, name.path.size - skipped};
    return map_version_decode(scan->value, scan->value_n, &names->version);
}

int tag_names_next(struct tag_names *names)
{
    static const char HOME[] = REPLICA_TAG_HOME "/";
    struct replica_scan *scan = &names->scan;
    bool is_read = true; /* the name in names->key */
    while (replica_scan_next(scan) && scan->key_n < sizeof names->key.bytes) {
        const size_t slash = scan->rest[0] == '/', n = scan->rest_n - MAP_VERSION_SIZE - slash;
        struct map_key place;
        if (names->side->root.size > 0 && scan->rest[0] != 0 && slash == 0)
            continue; /* a neighbour of the root */
        is_read =
            is_read && replica_bytes_compare(scan->rest + slash, n, names->key.bytes, names->key.size) == 0;
        map_key_set(&names->key, scan->rest + slash, n);
        if (is_read) {
            seek_name(names, "\x01", 1);
        } else if (n >= strlen(HOME) && memcmp(names->key.bytes, HOME, strlen(HOME)) == 0) {
            names->key.size = strlen(REPLICA_TAG_HOME);
            seek_name(names, "0" /* the byte after the slash */, 1);
        } else if (~map_key_number(scan) > names->side->seq) {
            place.size = 0;
            map_key_append_inverted(&place, names->side->seq);
            seek_name(names, place.bytes, place.size);
        } else {
            return read_name(names);
        }
    }
    names->key.size = 0;
    return scan->rv;
}

int tag_names_compare(const struct tag_names *a, const struct tag_names *b)
{
    return a->key.size == 0 || b->key.size == 0
               ? (a->key.size == 0) - (b->key.size == 0)
               : replica_bytes_compare(a->key.bytes, a->key.size, b->key.bytes, b->key.size);
}

int tag_names_is_plain(struct tag_names *names, bool *ret_is)
{
    const struct replica_path full = {names->text,
                                      (size_t)(names->path.text - names->text) + names->path.size};
    const enum replica_kind kind = names->version.entry.kind;
    bool has_below = false;
    int rv = 0;
    *ret_is = !names->version.tombstone && kind != REPLICA_KIND_LINK;
    if (!*ret_is || kind == REPLICA_KIND_DIRECTORY)
        return 0;
    /* The count serves only ascending paths, and the next directory may begin with a lower one. */
    if (replica_bytes_compare(full.text, full.size, names->counted.bytes, names->counted.size) < 0)
        names->count.size = 0;
    map_key_set(&names->counted, full.text, full.size);
    rv = map_below_has_next(&names->side->map, names->counts, full, names->side->seq, &names->count,
                            &has_below);
    *ret_is = !has_below;
    return rv;
}

int tag_names_close(struct tag_names *names, int rv)
{
    replica_version_close(&names->version);
    if (names->counts != NULL)
        rv = replica_kv_cursor_end(&names->counts, rv);
    return replica_scan_end(&names->scan) != 0 ? names->scan.rv : rv;
}
