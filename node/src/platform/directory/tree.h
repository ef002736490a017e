/* tree: finds the files of an origin's directory without leaving what the node may offer. The functions block
 * on the share, so they run in the pool.
 *
 * The kernel is only asked for one name in one open directory, and never follows a link or "..". This module
 * expands those as text, so it always knows the real path of what it has opened, whatever is renamed
 * meanwhile. That needs no openat2, which older kernels lack and some containers refuse.
 *
 *   a link in the path of       may lead to
 *   the root                    anywhere, if it belongs to root or to the node's user
 *   the origin's directory      any root; but beneath a prefix that caches may open, only such a prefix
 *   a file in that directory    that directory, the Hugging Face repository that has it as a snapshot, or a
 *                               file that this repository shares with the others of its cache */
#ifndef DIRECTORY_TREE_H
#define DIRECTORY_TREE_H

#include "platform/directory/access.h"
#include "platform/s3/error.h"

#include <limits.h>
#include <sys/stat.h>

enum directory_outcome {
    DIRECTORY_FOUND,
    DIRECTORY_MISSING,
    DIRECTORY_NOT_ALLOWED,  /* No root covers the origin. */
    DIRECTORY_NO_ROOT,      /* The root does not exist on this machine. */
    DIRECTORY_FOREIGN_LINK, /* Another user's link is in the path of the root. */
    DIRECTORY_OUTSIDE_ROOTS,
    DIRECTORY_OUTSIDE_PREFIXES,
    DIRECTORY_OUTSIDE_ORIGIN,
    DIRECTORY_LOOP, /* or a path that links have made too long */
    DIRECTORY_PRIVATE,
    DIRECTORY_DENIED, /* by the file system */
    DIRECTORY_FAILED, /* `error` has the reason. */
};

/* Where a search has ended: at a directory, or at a name in it. It must be closed after any outcome. */
struct directory_place {
    int fd;                  /* of the last directory that was reached, with O_PATH; or -1 */
    char path[PATH_MAX];     /* the real path of that directory */
    char name[NAME_MAX + 1]; /* what was found or refused in it; empty: the directory itself */
    struct stat status;      /* of what was found; never that of a link */
    int error;               /* an errno */
};

struct directory_tree {
    const struct directory_access *access;
    struct directory_place top; /* the origin's directory */
    char root[PATH_MAX];        /* the real path of its root */
    bool has_root;              /* `root` is known. */
    size_t bounds_n;            /* Links must stay beneath so many bytes of top.path. */
};

/* Sets the directories in which caches may add origins. They are the roots of `prefixes`, which is copied. Call it once, before
 * threads start. */
void directory_tree_configure(const struct directory_access *prefixes);

/* `access` is borrowed. A path that names a file counts as MISSING. tree->top must be closed in any case. */
enum directory_outcome directory_tree_open(struct directory_tree *tree, const struct directory_access *access,
                                           const char *path);

/* Follows a relative path from a directory of the tree. It opens nothing but directories. */
enum directory_outcome directory_tree_find(const struct directory_tree *tree,
                                           const struct directory_place *from, const char *path,
                                           struct directory_place *ret_place);

/* Opens the directory or the regular file that was found, for reading, and updates place->status. */
enum directory_outcome directory_tree_open_found(const struct directory_tree *tree,
                                                 struct directory_place *place, int *ret_fd);

void directory_tree_close_place(struct directory_place *place);

/* The outcome of a system call that has just failed at that place. */
enum directory_outcome directory_tree_fail(struct directory_place *place);

/* Says why the path, for which a search has ended at that place, cannot be read, and what to do. */
void directory_tree_explain(enum directory_outcome outcome, const char *path,
                            const struct directory_place *place, struct s3_error *ret_error);

#endif
