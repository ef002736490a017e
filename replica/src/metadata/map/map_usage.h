/* map_usage: the difference between the live entries of a map and the files that users see, as a quota counts them.
 *
 * Applying an op adds its entry to the totals, and subtracts the entry that it replaces. That is all as long as writers
 * see each other. Concurrent commits can merge into states in which a target needs a *correction*:
 *
 *   - A link object is live, but has no name, because each writer removed one and saw the others.
 *   - A link object is removed, but has a name that its remover had not seen.
 *   - A directory is not live, but is shown because something below it is.
 *   - A link is live, but is not shown, because a sweep or a purge has taken its object's entry.
 *
 * A correction depends on other targets, so it is known only once the whole commit is in the map. A *review* collects
 * the targets whose correction the commit may change, and then compares the states before and after it. Pure. */
#ifndef REPLICA_SRC_MAP_USAGE_H
#define REPLICA_SRC_MAP_USAGE_H

#include "metadata/map/map.h"
#include "replica/table.h"

/* Targets without repetitions. Zero it at first, and set the seed of its hashes. */
struct map_usage_targets {
    uint64_t seed;
    struct replica_table table;
    struct replica_list waiting; /* those that have not been looked at */
};
void map_usage_targets_close(struct map_usage_targets *targets);

/* Sums the usage of a state, from all its versions in the order of their keys. Zero it at first. */
struct map_usage_sum {
    struct map_usage_targets parents; /* the directories that are shown without being live */
    struct map_key last_parent;
    uint64_t usage;
};
/* Errors: CORRUPT, IO, NOMEM. */
int map_usage_sum_add(struct map_usage_sum *sum, const struct replica_map *map,
                      const struct replica_target_name *name, const struct replica_version *version,
                      uint64_t seq, size_t *reads);

/* A path below which nothing lives in one state. Its subdirectories then need no search of their own. */
struct map_usage_bare {
    uint64_t seq;
    struct map_key path; /* of size 0: none is known */
};

/* Zero it at first. It holds at most the objects and directories of one op list, and their parents. */
struct map_usage_review {
    struct map_usage_targets targets;
    struct map_usage_bare bare_before, bare_after;
    bool skips_directories; /* Set by a caller that does not need the usage. */
    bool has_nameless;      /* A live object has no name after the commit. */
    bool needs_count;       /* The commit concerns links that are not shown. Only a new sum is right. */
};
/* Notes an op of the commit. before: the version that it meets, or NULL. Errors: NOMEM. */
int map_usage_review_note(struct map_usage_review *review, const struct replica_op *op,
                          const struct replica_version *before);
/* map_apply.c: as replica_map_apply, and it notes the op in the review, unless that is NULL. The filter is NULL, or has all
 * targets of the map and receives the op's (map/map_filter.h). */
struct map_filter;
int map_apply_reviewed(const struct replica_map *map, struct map_filter *filter,
                       struct map_usage_review *review, const struct replica_apply *apply,
                       const struct replica_op *op, struct replica_kv_batch *pending,
                       struct replica_totals *totals, struct replica_map_run *run, size_t *reads);
/* Once the map has the whole commit at seq, adds the change of the corrections to *usage. AGAIN until 0.
 * Errors: CORRUPT, IO, NOMEM. */
int map_usage_review_some(struct map_usage_review *review, const struct replica_map *map, uint64_t seq,
                          size_t *reads, uint64_t *usage);

#endif
