#include "replica/tag.h"

#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define ID_DIGITS     (2 * (size_t)REPLICA_ID_SIZE)
#define TARGET_PREFIX "../trees"
#define TOTALS_XATTR  "user.totals"
#define TOTALS_SIZE   16
#define PATH_OF(text) ((struct replica_path){text, sizeof(text) - 1})

static bool is_home(struct replica_path name)
{
    return name.size == sizeof REPLICA_TAG_HOME - 1 && memcmp(name.text, REPLICA_TAG_HOME, name.size) == 0;
}

bool replica_tag_is_reserved(struct replica_path path)
{
    return is_home(path) || replica_path_is_below(path, PATH_OF(REPLICA_TAG_HOME));
}

bool replica_tag_has_reserved_name(struct replica_path path)
{
    struct replica_path name;
    while (replica_path_shift(&path, &name))
        if (is_home(name))
            return true;
    return false;
}

bool replica_tag_name_is_valid(struct replica_path name)
{
    for (size_t i = 0; i < name.size; i++) {
        const char c = name.text[i];
        const bool is_alphanumeric =
            (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!is_alphanumeric && (i == 0 || (c != '.' && c != '_' && c != '+' && c != '-')))
            return false;
    }
    return name.size > 0 && name.size <= REPLICA_TAG_NAME_MAX;
}

/* Paths */

static struct replica_tag_path path_in(const char *dir, const char *name)
{
    struct replica_tag_path path;
    path.size = (size_t)snprintf(path.text, sizeof path.text, "%s/%s", dir, name);
    assert(path.size < sizeof path.text);
    return path;
}

static struct replica_tag_path path_of_id(const char *dir, const struct replica_id *id)
{
    char digits[ID_DIGITS + 1];
    replica_id_format(id, digits);
    return path_in(dir, digits);
}

struct replica_tag_path replica_tag_pointer_path(const char *name)
{
    return path_in(REPLICA_TAG_POINTERS, name);
}

struct replica_tag_path replica_tag_tree_path(const struct replica_id *tree)
{
    return path_of_id(REPLICA_TAG_TREES, tree);
}

struct replica_tag_path replica_tag_pending_path(const struct replica_id *tree)
{
    return path_of_id(REPLICA_TAG_PENDING, tree);
}

/* Splits "DIR/NAME/BELOW". False: path is not below dir. */
static bool split_below(struct replica_path path, struct replica_path dir, struct replica_path *ret_name,
                        struct replica_path *ret_below)
{
    if (!replica_path_is_below(path, dir))
        return false;
    *ret_below = (struct replica_path){path.text + dir.size + 1, path.size - dir.size - 1};
    return replica_path_shift(ret_below, ret_name);
}

/* Only the spelling of replica_id_format counts, so that an id has one path. */
static bool read_id(struct replica_path name, struct replica_id *ret_id)
{
    char digits[ID_DIGITS + 1] = "";
    if (name.size != ID_DIGITS)
        return false;
    memcpy(digits, name.text, ID_DIGITS);
    if (replica_id_parse(digits, ret_id) != 0)
        return false;
    replica_id_format(ret_id, digits);
    return memcmp(digits, name.text, ID_DIGITS) == 0;
}

bool replica_tag_of_pointer(struct replica_path path, struct replica_path *ret_name)
{
    struct replica_path below;
    return split_below(path, PATH_OF(REPLICA_TAG_POINTERS), ret_name, &below) && below.size == 0 &&
           replica_tag_name_is_valid(*ret_name);
}

bool replica_tag_of_tree(struct replica_path path, struct replica_id *ret_tree,
                         struct replica_path *ret_below)
{
    struct replica_path name;
    return split_below(path, PATH_OF(REPLICA_TAG_TREES), &name, ret_below) && read_id(name, ret_tree);
}

/* Link objects */

/* The other 80 bits of the id keep collisions among a billion objects below one in a million. */
static const uint8_t OBJECT_PREFIX[] = {0x5f, 0x0c, 0x9a, 0xe1, 0xb7, 0xd3};

struct replica_id replica_tag_object(const struct replica_id *tree, const struct replica_id *source)
{
    const struct replica_id both[] = {*tree, *source};
    struct replica_hash hash;
    struct replica_id object;
    replica_merkle_hash_bytes(both, sizeof both, &hash);
    memcpy(object.bytes, hash.bytes, sizeof object.bytes);
    memcpy(object.bytes, OBJECT_PREFIX, sizeof OBJECT_PREFIX);
    return object;
}

bool replica_tag_is_object(const struct replica_id *object)
{
    return memcmp(object->bytes, OBJECT_PREFIX, sizeof OBJECT_PREFIX) == 0;
}

bool replica_tag_is_target(const struct replica_target_name *name)
{
    return name->target == REPLICA_TARGET_OBJECT ? replica_tag_is_object(&name->object)
                                                 : replica_tag_is_reserved(name->path);
}

/* Pointers */

int replica_tag_pointer_entry(const struct replica_id *tree, struct replica_tag_totals totals,
                              struct replica_buffer *bytes, struct replica_entry *ret_entry)
{
    const struct replica_tag_path target = path_of_id(TARGET_PREFIX, tree);
    uint8_t value[TOTALS_SIZE];
    replica_u64_encode(totals.files, value);
    replica_u64_encode(totals.bytes, value + 8);
    replica_buffer_append(bytes, target.text, target.size);
    replica_pack_array(bytes, 2);
    replica_pack_cstr(bytes, TOTALS_XATTR);
    replica_pack_bin(bytes, value, sizeof value);
    if (bytes->failed)
        return REPLICA_E_NOMEM;
    *ret_entry = (struct replica_entry){.kind = REPLICA_KIND_SYMLINK,
                                        .mode = 0777,
                                        .target = (const char *)bytes->data,
                                        .target_size = target.size,
                                        .xattrs = bytes->data + target.size,
                                        .xattrs_size = bytes->size - target.size};
    return 0;
}

static int read_totals(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    if (n == TOTALS_SIZE && replica_bytes_compare(name, name_n, TOTALS_XATTR, strlen(TOTALS_XATTR)) == 0)
        *(struct replica_tag_totals *)context = (struct replica_tag_totals){
            .files = replica_u64_decode(value), .bytes = replica_u64_decode(value + 8)};
    return 0;
}

struct replica_tag_totals replica_tag_pointer_totals(const struct replica_entry *entry)
{
    struct replica_tag_totals totals = {0};
    (void)replica_entry_each_xattr(entry, read_totals, &totals);
    return totals;
}

bool replica_tag_pointer_read(const struct replica_entry *entry, struct replica_id *ret_tree)
{
    const struct replica_path target = {entry->target, entry->target_size};
    struct replica_path name, below;
    return entry->kind == REPLICA_KIND_SYMLINK &&
           split_below(target, PATH_OF(TARGET_PREFIX), &name, &below) && below.size == 0 &&
           read_id(name, ret_tree);
}

static int get_live(const struct replica_map *map, uint64_t apply_seq, struct replica_tag_path path,
                    struct replica_version *ret_version)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH,
                                             .path = replica_tag_path_of(&path)};
    const int rv = replica_map_get(map, &name, apply_seq, ret_version);
    return rv == 0 && ret_version->tombstone ? REPLICA_E_NOTFOUND : rv;
}

int replica_tag_find(const struct replica_map *map, uint64_t apply_seq, const char *name,
                     struct replica_id *ret_tree)
{
    struct replica_version version;
    struct replica_id tree;
    int rv;
    replica_version_init(&version);
    rv = get_live(map, apply_seq, replica_tag_pointer_path(name), &version);
    if (rv == 0 && !replica_tag_pointer_read(&version.entry, &tree))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0) /* The removal of a tree starts with its root, so a partial tree is never found. */
        rv = get_live(map, apply_seq, replica_tag_tree_path(&tree), &version);
    replica_version_close(&version);
    if (rv == 0)
        *ret_tree = tree;
    return rv;
}

struct tag_search {
    const struct replica_id *tree;
    char *name;
};

static int match_pointer(void *context, struct replica_path name, const struct replica_version *version)
{
    const struct tag_search *search = context;
    struct replica_id tree;
    if (!replica_tag_pointer_read(&version->entry, &tree) || !replica_id_equal(&tree, search->tree) ||
        !replica_tag_name_is_valid(name))
        return 0;
    memcpy(search->name, name.text, name.size);
    search->name[name.size] = '\0';
    return 1;
}

int replica_tag_find_name(const struct replica_map *map, const struct replica_id *tree,
                          char ret_name[REPLICA_TAG_NAME_MAX + 1])
{
    struct tag_search search = {tree, ret_name};
    size_t reads = 0;
    bool more;
    const int rv = replica_map_list(map, PATH_OF(REPLICA_TAG_POINTERS), PATH_OF(""), UINT64_MAX, SIZE_MAX,
                                    &reads, &more, match_pointer, &search);
    return rv > 0 ? 0 : rv == 0 ? REPLICA_E_NOTFOUND : rv;
}
