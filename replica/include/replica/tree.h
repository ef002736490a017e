/* tree: compares two directory trees as users see them, and computes the ops that make one equal to the other.
 *
 * The trees may belong to different views and volumes. The views are borrowed for as long as a comparison or a copy
 * exists, and must not change meanwhile. A node therefore uses readers (replica/view_reader.h) on a worker. A view
 * without an overlay is read sequentially from the map, which is several times faster than listing it. A comparison
 * skips the reserved name of replica/tag.h at any depth, but a tree itself may lie below it. Pure. */
#ifndef REPLICA_TREE_H
#define REPLICA_TREE_H

#include "replica/op_list.h"
#include "replica/view.h"

/* What a view shows at a path: a directory with everything below it, a single file, or nothing. */
struct replica_tree {
    struct replica_view *view; /* NULL: the tree does not exist */
    struct replica_path path;  /* relative to the root of the view; copied. Symbolic links are not followed */
    /* If not 0, the tree is read from the volume at this apply_seq instead of the view's snapshot and overlay. */
    uint64_t apply_seq;
};

/* A path at which the entries of two trees differ in more than their ids (replica/identity.h). All fields are borrowed for the visit. */
struct replica_tree_change {
    struct replica_path path; /* relative to the trees; empty for their roots */
    /* NULL: that tree has no such path. Only entry, stamp, object and links are set. */
    const struct replica_version *before, *after;
};

/* Returns 0, REPLICA_TREE_SKIP to leave out everything below the path, or an error that ends the comparison. */
typedef int (*replica_tree_visit_fn)(void *context, const struct replica_tree_change *change);
#define REPLICA_TREE_SKIP 1

struct replica_tree_compare;

/* Starts a comparison. Changes are visited depth first, a directory before its contents, and names in byte order
 * (except for aliases, which follow the name that they stand for). position is empty, or was returned by
 * replica_tree_compare_position for the same trees. Errors: TOOBIG (a path), CORRUPT, IO, NOMEM. */
int replica_tree_compare_new(const struct replica_tree *before, const struct replica_tree *after,
                             struct replica_path position, struct replica_tree_compare **ret_compare);
void replica_tree_compare_destroy(struct replica_tree_compare **compare);

/* Compares up to max (> 0) names, and so visits at most max changes. Returns AGAIN until the comparison is complete.
 * Errors: those of visit, CORRUPT, IO, NOMEM. */
int replica_tree_compare_step(struct replica_tree_compare *compare, size_t max, replica_tree_visit_fn visit,
                              void *context);

/* The path after which a new comparison continues this one, borrowed until the next step. Returns false if the
 * comparison cannot be continued from here; that changes within a few names. */
bool replica_tree_compare_position(const struct replica_tree_compare *compare,
                                   struct replica_path *ret_position);

/* Copying. Entries are copied with all their attributes, and file data is referenced, not read. Names that are hard
 * links of each other in the source become hard links of a new object. An alias becomes an ordinary file. */
struct replica_tree_copy_options {
    struct replica_tree source; /* If it does not exist, the target is removed. */
    /* The ops are based on the snapshot of this view, which has no overlay. apply_seq is 0. Without a view, the ops
     * are for a new, empty volume, and the path is empty. */
    struct replica_tree target;
    /* The entry for missing directories above the target (borrowed). NULL: the caller adds the ops for them. */
    const struct replica_entry *parent;
    /* Keeps the target's other names and existing directories, as cp does. A directory and a file at one path are
     * then an error. */
    bool merges;
    struct replica_id seed; /* random; the ids of copies and of new link objects are derived from it */
};

struct replica_tree_copy;

/* Starts adding the ops that make the target equal to the source to `ops` (borrowed). The caller may add its own ops
 * for other targets, and then finishes the list.
 * Errors: INVALID (the target has an overlay), NOTDIR (a parent of the target), TOOBIG, CORRUPT, IO, NOMEM. */
int replica_tree_copy_new(const struct replica_tree_copy_options *options, struct replica_op_list *ops,
                          struct replica_tree_copy **ret_copy);
void replica_tree_copy_destroy(struct replica_tree_copy **copy);

/* Compares up to max (> 0) names. Returns AGAIN until all ops have been added; the last step adds those of all hard
 * links. Errors:
 *   TOOBIG    the ops exceed one commit
 *   LIMIT     a path would be too long in the target
 *   BUSY      a source file has uncommitted data
 *   ISDIR     a file would replace a directory that must stay: the root of the volume, or any with `merges`
 *   NOTDIR    with `merges`, a directory would replace a file
 *   CORRUPT, IO, NOMEM */
int replica_tree_copy_step(struct replica_tree_copy *copy, size_t max);

/* The path, relative to the trees, at which the last step ended or failed. Borrowed until the next step. */
struct replica_path replica_tree_copy_path(const struct replica_tree_copy *copy);

#endif
