#include "replica/tag.h"

#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define ID_DIGITS     (2 * (size_t)REPLICA_ID_SIZE)
#define TARGET_PREFIX "../trees"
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

/* Pointers */

struct replica_entry replica_tag_pointer_entry(const struct replica_id *tree,
                                               struct replica_tag_path *ret_target)
{
    *ret_target = path_of_id(TARGET_PREFIX, tree);
    return (struct replica_entry){.kind = REPLICA_KIND_SYMLINK,
                                  .mode = 0777,
                                  .target = ret_target->text,
                                  .target_size = ret_target->size};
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
