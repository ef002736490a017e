/* path_set: a set of canonical paths, each of which stands for itself and everything below it. It holds the targets of
 * the symbolic links in a tree that is warmed or pinned. A zeroed struct is an empty set. Pure. */
#ifndef REPLICA_PATH_SET_H
#define REPLICA_PATH_SET_H

#include "replica/pack.h"
#include "replica/path.h"

/* Memory of one set. This is enough for 100,000 paths into the blobs of a Hugging Face cache. */
#define REPLICA_PATH_SET_BYTES_MAX ((size_t)16 << 20)

struct replica_path_set_item {
    size_t position; /* how many paths were added before this one */
    size_t size;
    char text[];
};

struct replica_path_set {
    struct replica_path_set_item **added; /* in the order in which they were added */
    struct replica_path_set_item **sorted;
    size_t n, added_capacity, sorted_capacity;
    size_t bytes; /* memory in use */
};

void replica_path_set_close(struct replica_path_set *set);

/* Adds a copy of path, unless the set covers it already. Errors: LIMIT (REPLICA_PATH_SET_BYTES_MAX), NOMEM. */
int replica_path_set_add(struct replica_path_set *set, struct replica_path path);
/* The path that was added at that position (below set->n). Borrowed until the set is closed. */
struct replica_path replica_path_set_at(const struct replica_path_set *set, size_t position);
/* Whether path is, or lies below, one of the first n paths that were added. */
bool replica_path_set_covers(const struct replica_path_set *set, size_t n, struct replica_path path);

/* Appends the paths as MessagePack strings in sorted order; nothing for an empty set. */
void replica_path_set_pack(struct replica_buffer *out, const struct replica_path_set *set);
/* The reverse. Errors: MALFORMED, LIMIT, NOMEM. */
int replica_path_set_read(const uint8_t *data, size_t n, struct replica_path_set *ret_set);

#endif
