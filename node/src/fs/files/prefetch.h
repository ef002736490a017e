/* prefetch: fetches the other files of a directory that a program reads through. docs/reference/caching.md describes the rules.
 *
 * Only reads that miss drive it, so listings, stat and reads of cached data cost nothing here. It works on the newest
 * state of a volume, and ignores a miss whose content has no name there.
 *
 *   prefetch.c         finds the name of a missed content, and passes it to one of the two strategies
 *   prefetch_tree.c    small files, read in any order: the whole directory tree
 *   prefetch_series.c  large files, read in the order of their names: the next few
 *
 * Loop only. */
#ifndef NODE_PREFETCH_H
#define NODE_PREFETCH_H

#include "replica/map.h"

/* Above this size, a file's round trips matter little beside its transfer, and programs often read only a part. */
#define PREFETCH_SMALL_MAX ((uint64_t)4 << 20)

struct node;
struct prefetch;
struct prefetch_trees;
struct prefetch_series;

struct prefetch_miss {
    struct replica_id volume;
    struct replica_content_id content;
    struct replica_path path; /* borrowed for the call */
};

/* Errors: NOMEM. */
int prefetch_new(struct node *node, struct prefetch **ret_prefetch);
void prefetch_destroy(struct prefetch **prefetch);
/* A program waits for the bytes of a content from `offset` on. */
void prefetch_note_miss(struct prefetch *prefetch, const struct replica_id *volume,
                        const struct replica_content_id *content, uint64_t offset);

/* For the strategies */
/* NULL: the volume is not attached. */
const struct replica_map *prefetch_map(struct node *node, const struct replica_id *volume);
/* How many bytes count as fitting into the cache. */
uint64_t prefetch_capacity(struct node *node);

/* Errors: NOMEM. */
int prefetch_tree_new(struct node *node, struct prefetch_trees **ret_trees);
void prefetch_tree_destroy(struct prefetch_trees **trees);
void prefetch_tree_note_miss(struct prefetch_trees *trees, const struct prefetch_miss *miss);

/* Errors: NOMEM. */
int prefetch_series_new(struct node *node, struct prefetch_series **ret_series);
void prefetch_series_destroy(struct prefetch_series **series);
/* If the content is the current file of a series, notes that its reader is still there, and returns true. */
bool prefetch_series_touch(struct prefetch_series *series, const struct replica_content_id *content);
void prefetch_series_note_miss(struct prefetch_series *series, const struct prefetch_miss *miss);

#endif
