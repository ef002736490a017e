/* tag: named, immutable copies of a volume's tree, stored in a reserved part of the volume's own map.
 *
 *   REPLICA_TAG_HOME/trees/ID/…     a copy of the entries of a tree; ID is random, and is never used again
 *   REPLICA_TAG_HOME/tags/NAME      the pointer: a symbolic link to ../trees/ID
 *   REPLICA_TAG_HOME/pending/ID     present while a tree that takes several commits is being written
 *
 * REPLICA_TAG_HOME and its three directories have no entries of their own, so no listing shows them (replica/map.h).
 * Only pointers are ever overwritten, so concurrent moves of a tag never mix two trees. Pure. */
#ifndef REPLICA_TAG_H
#define REPLICA_TAG_H

#include "replica/map.h"

/* The digits are random, so that no existing volume has this name. */
#define REPLICA_TAG_HOME     ".remora~5f0c9ae1b7d3"
#define REPLICA_TAG_POINTERS REPLICA_TAG_HOME "/tags"
#define REPLICA_TAG_TREES    REPLICA_TAG_HOME "/trees"
#define REPLICA_TAG_PENDING  REPLICA_TAG_HOME "/pending"

/* The length of REPLICA_TAG_TREES "/ID". */
#define REPLICA_TAG_ROOT_SIZE (sizeof REPLICA_TAG_TREES + 2 * (size_t)REPLICA_ID_SIZE)

/* Whether a path of the volume is REPLICA_TAG_HOME or lies below it. Such paths are never shown to users. */
bool replica_tag_is_reserved(struct replica_path path);
/* Whether any component of a path is REPLICA_TAG_HOME. Users cannot create that name at any depth, because a copy of a
 * directory can become the root of a volume. */
bool replica_tag_has_reserved_name(struct replica_path path);

/* Whether a name has 1 to REPLICA_TAG_NAME_MAX letters, digits and "._+-", and starts with a letter or a digit. */
bool replica_tag_name_is_valid(struct replica_path name);

/* A path below REPLICA_TAG_HOME, NUL-terminated. */
struct replica_tag_path {
    char text[sizeof REPLICA_TAG_POINTERS + REPLICA_TAG_NAME_MAX + 1];
    size_t size;
};
static inline struct replica_path replica_tag_path_of(const struct replica_tag_path *path)
{
    return (struct replica_path){path->text, path->size};
}
struct replica_tag_path replica_tag_pointer_path(const char *name);
struct replica_tag_path replica_tag_tree_path(const struct replica_id *tree);
struct replica_tag_path replica_tag_pending_path(const struct replica_id *tree);

/* What a tree holds, counted by name: entries that are not directories, and the sizes of the files. */
struct replica_tag_totals {
    uint64_t files, bytes;
};

/* The entry of a pointer to a tree. It borrows from `bytes`, which is empty at first. Errors: NOMEM. */
int replica_tag_pointer_entry(const struct replica_id *tree, struct replica_tag_totals totals,
                              struct replica_buffer *bytes, struct replica_entry *ret_entry);
/* The reverse. False: the entry is not a pointer. */
bool replica_tag_pointer_read(const struct replica_entry *entry, struct replica_id *ret_tree);
/* Zero if the entry has none. */
struct replica_tag_totals replica_tag_pointer_totals(const struct replica_entry *entry);

/* The id that the copy of a link object has in a tree. Such ids share a prefix, because objects have no path. */
struct replica_id replica_tag_object(const struct replica_id *tree, const struct replica_id *source);
bool replica_tag_is_object(const struct replica_id *object);
/* Whether a target is a reserved path or such an object. */
bool replica_tag_is_target(const struct replica_target_name *name);

/* Whether path is the pointer of a tag. ret_name is borrowed from path. */
bool replica_tag_of_pointer(struct replica_path path, struct replica_path *ret_name);
/* Whether path is the root of a tree or lies below it. ret_below is the path within the tree, borrowed from path. */
bool replica_tag_of_tree(struct replica_path path, struct replica_id *ret_tree,
                         struct replica_path *ret_below);

/* Finds the tree that a tag names at apply_seq. Errors: NOTFOUND (there is no such tag, or its tree was removed), CORRUPT,
 * IO, NOMEM. */
int replica_tag_find(const struct replica_map *map, uint64_t apply_seq, const char *name,
                     struct replica_id *ret_tree);
/* The reverse, in the latest state; it reads all pointers. Errors: the same. */
int replica_tag_find_name(const struct replica_map *map, const struct replica_id *tree,
                          char ret_name[REPLICA_TAG_NAME_MAX + 1]);

#endif
