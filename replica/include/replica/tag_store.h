/* tag_store: the entries that the shared tags of a volume have in common (docs/internals/storage-format.md, "Shared tags").
 *
 * The tree of a shared tag is a *generation*. Generations are numbered in the order of their creation, and the number is
 * a part of the tree's id. A *record* is an ordinary entry of the map that stands for one path from one generation on.
 * For each path, a generation shows the newest record that is not newer than itself, unless that is a *whiteout*.
 *
 * Readers do not see any of this: replica/tag_kv.h presents a generation as REPLICA_TAG_TREES/ID, like a copied tree.
 * Pure. */
#ifndef REPLICA_TAG_STORE_H
#define REPLICA_TAG_STORE_H

#include "replica/tag.h"

#define REPLICA_TAG_STORE_MARK "5f0c9ae1b7d3" /* The id of each generation ends with these digits. */
/* Older releases take the store for a tree, so they apply purges to it. It has no root, so they never remove it. */
#define REPLICA_TAG_STORE             REPLICA_TAG_TREES "/00000000000000000000" REPLICA_TAG_STORE_MARK
#define REPLICA_TAG_STORE_STATE       REPLICA_TAG_STORE "/state"
#define REPLICA_TAG_STORE_ROLLBACK    REPLICA_TAG_STORE "/rollback"
#define REPLICA_TAG_STORE_ROOTS       REPLICA_TAG_STORE "/roots"
#define REPLICA_TAG_STORE_GENERATIONS REPLICA_TAG_STORE "/generations"
/* The paths of records, and of their index by generation, begin with these. */
#define REPLICA_TAG_STORE_RECORDS REPLICA_TAG_STORE "/="
#define REPLICA_TAG_STORE_INDEX   REPLICA_TAG_STORE "/+"

#define REPLICA_TAG_STORE_DIGITS 8          /* of a generation's number in a path */
#define REPLICA_TAG_STORE_NEVER  UINT32_MAX /* above the number of every generation */

/* The id of the tree of a generation. seed is random. */
struct replica_id replica_tag_store_tree(uint32_t generation, const struct replica_id *seed);
/* The reverse. 0: the tree is a copy. */
uint32_t replica_tag_store_generation(const struct replica_id *tree);
/* Whether a path is the root of a generation or lies below it. No commit may write such a path. */
bool replica_tag_store_is_virtual(struct replica_path path);

/* The path of a generation's entry in REPLICA_TAG_STORE_ROOTS or REPLICA_TAG_STORE_GENERATIONS. */
struct replica_tag_path replica_tag_store_path_in(const char *dir, const struct replica_id *tree);
/* Visits the live entries of such a directory in order, from the generation `first` up to but excluding `end`. A non-zero
 * result of visit ends the walk and is returned. Errors: CORRUPT, IO, NOMEM. */
typedef int replica_tag_store_visit_fn(void *context, const struct replica_id *tree,
                                       const struct replica_version *version);
int replica_tag_store_each_in(const struct replica_map *map, uint64_t apply_seq, const char *dir,
                              uint32_t first, uint32_t end, replica_tag_store_visit_fn *visit, void *context);

/* What the path of a record says, or that of its entry in the index. */
struct replica_tag_record {
    struct replica_path path; /* within the tags; not the root */
    uint32_t generation;
    bool is_index;
};
/* In the following functions, ret_text has REPLICA_PATH_MAX + 1 bytes, and backs the returned path. Errors: TOOBIG. */
int replica_tag_store_record_path(const struct replica_tag_record *record, char *ret_text,
                                  struct replica_path *ret_path);
/* The reverse, for any path. A record has only one spelling. */
bool replica_tag_store_record_of(struct replica_path path, char *ret_text,
                                 struct replica_tag_record *ret_record);
/* Whether a path lies among the records or in the index. */
bool replica_tag_store_has_path(struct replica_path path);
/* Turns the path of a record into the path that it has in a tree. Other paths are returned as they are. */
void replica_tag_store_name_in(const struct replica_id *tree, struct replica_path path, char *ret_text,
                               struct replica_path *ret_path);
/* The path that users know an entry by: in the volume, in a tree, or as a record. False: the entry is bookkeeping. */
bool replica_tag_store_shown_path(struct replica_path path, char *ret_text, struct replica_path *ret_path);

struct replica_entry replica_tag_store_whiteout(void);
bool replica_tag_store_is_whiteout(const struct replica_entry *entry);

/* Visits the live records of a path, the newest first. A non-zero result of visit ends the walk and is returned.
 * Errors: CORRUPT, IO, NOMEM. */
typedef int replica_tag_store_record_fn(void *context, uint32_t generation,
                                        const struct replica_version *version);
int replica_tag_store_each_record(const struct replica_map *map, uint64_t apply_seq, struct replica_path path,
                                  replica_tag_store_record_fn *visit, void *context);
/* Finds the first generation, from the record's own on, that does not show it. Errors: CORRUPT, IO, NOMEM. */
int replica_tag_store_find_end(const struct replica_map *map, uint64_t apply_seq,
                               const struct replica_tag_record *record, uint32_t *ret_end);
/* Visits the path of a record in each generation that shows it, or else in a tree that no tag has. Any other path is
 * visited as it is. Errors: those of visit, CORRUPT, IO, NOMEM. */
int replica_tag_store_each_name(const struct replica_map *map, uint64_t apply_seq, struct replica_path path,
                                replica_map_name_fn visit, void *context);

#endif
