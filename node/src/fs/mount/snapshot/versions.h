/* versions: paths in the mount of a tag that keep their version when the tag moves.
 *
 *   DIR/@current   a symbolic link to the version that the mount shows now
 *   DIR/@TREE/…    the files of one tree of the tag (replica/tag.h); TREE is its id in hex
 *
 * A scratch mount has no such paths, because it never moves.
 *
 * Listings show neither name. A server resolves the link once, and then reads all files of a model from one tree.
 *
 * Before a reload moves the mount to another tree, the node opens a fixed view of the old one. That view protects the tree
 * like any other view, and survives a restart. It is closed once nothing in it has been open for --deploy-grace, or at once if
 * no program has ever used these paths in the mount. The view records since when it is unused (idle.h), so a restart does not extend that time.
 *
 * The lookup of any other @TREE asks the voters for that release of the tag (gossip/releases.h), and opens such a view too.
 *
 * Invariant: a path below @TREE shows the files of that tree, or does not exist. */
#ifndef NODE_MOUNT_VERSIONS_H
#define NODE_MOUNT_VERSIONS_H

#include "fs/mount/snapshot/shown.h"

/* Loop only. Takes pictures of the trees that a mount of `view` shows. *ret_trees is returned to the caller, and stays NULL
 * unless the view shows a tag. Errors: NOMEM. */
int mount_versions_take(struct node_mount *mount, const struct replica_view *view,
                        struct mount_trees **ret_trees);
void mount_versions_release(struct mount_trees **trees);

/* Any thread. These are replica_view_lookup and replica_view_list at the reader's path, including the paths above. */
int mount_versions_lookup(struct node_mount *mount, const struct mount_reader *reader,
                          struct replica_version *ret_version);
typedef int mount_versions_visit_fn(void *context, struct replica_path name,
                                    const struct replica_version *version);
int mount_versions_list(const struct mount_reader *reader, struct replica_path after, size_t max,
                        bool *ret_more, mount_versions_visit_fn *visit, void *context);
/* Any thread. Returns a path of the mount without its leading @TREE, if it has one. */
struct replica_path mount_versions_strip(const struct node_mount *mount, struct replica_path path);
/* Loop only. Returns the view that shows a path of the mount, and makes the path relative to that view. */
struct replica_id mount_versions_find_view(const struct node_mount *mount, struct replica_path *path);
/* Any thread; the lock of inodes is held. These find the @TREE above an inode, and record that something in a tree is open. */
bool mount_versions_find_tree(const struct node_mount *mount, const struct mount_inode *inode,
                              struct replica_id *ret_tree);
void mount_versions_note_use(struct node_mount *mount, const struct replica_id *tree);

/* Loop only. Keeps the tree that the mount shows, which a reload is about to replace. `answer` gets the peer's answer. */
void mount_versions_keep(struct node_mount *mount, node_answer_fn answer, void *context);
/* Any thread. Whether a name in the mount's root can be that of a release. */
bool mount_versions_is_name(const struct node_mount *mount, const char *name);
/* Loop only. Opens the release with such a name. `answer` gets 0 or EXISTS if the lookup can be repeated, and NOTFOUND if the tag
 * has no such release. */
void mount_versions_open(struct node_mount *mount, const char *name, node_answer_fn answer, void *context);
/* Loop only, about once a second. Closes the views of the trees that have expired. */
void mount_versions_expire(struct node_mounts *mounts);

#endif
