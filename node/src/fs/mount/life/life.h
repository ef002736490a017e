/* life: how mounts begin and end. Loop only, where nothing else is said. */
#ifndef NODE_MOUNT_LIFE_H
#define NODE_MOUNT_LIFE_H

#include "fs/mount/inside.h"
#include "fs/mount/life/stored.h"

/* begin.c */
/* As node_mounts_add, with the view that an earlier mount there left. It needs no quorum, and without
 * one it shows that view's snapshot. */
void mount_begin_again(struct node_mounts *mounts, const struct replica_view *view, const char *path,
                       node_mount_done_fn done, void *context);

/* end.c */
/* The kernel has closed the session: it was unmounted, by whomever. Or there is nothing to be shown any more. */
void mount_end_noticed(struct node_mount *mount);
/* Unmounts one that nobody wants any more. */
void mount_end(struct node_mount *mount);
/* Makes way for a new mount at the former path of a displaced one. */
void mount_end_displaced(struct node_mount *mount);

/* carry.c */
/* Whether the next node is to resume the mount: it is LIVE, or it outlives its path. */
bool mount_carry_is_due(const struct node_mount *mount);
/* Any thread. From `hold` until `drop`, the mount outlives this process. */
void mount_carry_hold(struct node_mount *mount);
void mount_carry_drop(struct node_mount *mount);
/* After the loop has stopped: leaves the mount to the next node, so that ending its session here does not disconnect it.
 * False: it cannot be left. */
bool mount_carry(struct node_mount *mount);
/* Between these two calls, the node's own calls into the mounts that it has left fail (mountd/stuck.h). */
void mount_carry_guard_begin(void);
void mount_carry_guard_end(void);
/* Lists the mounts that the last node has left. They are LIVE or DETACHED, but have no picture and no threads. */
void mount_carry_restore(struct node_mounts *mounts);
/* Every second: starts to serve those whose views can be read. */
void mount_carry_resume(struct node_mounts *mounts);

/* remembered.c */
/* As the node begins to end: what is mounted, and what it was still to mount again. A failure is logged. */
void mount_remembered_write(const struct node_mounts *mounts);
/* For mount_remembered_has; malloc'ed. NULL: nothing. */
char *mount_remembered_read(const struct node_mounts *mounts, size_t *ret_n);
bool mount_remembered_has(const char *paths, size_t n, const char *path);
void mount_remembered_forget(const struct node_mounts *mounts);
/* Updates the list of served.h. Call it when a mount becomes LIVE or ceases to be, unless it is left to the next node. */
void mount_remembered_note_served(const struct node_mounts *mounts);

/* wanted.c */
/* Errors: NOMEM. */
int mount_wanted_new(struct node_mounts *mounts, struct mount_wanted **ret_wanted);
void mount_wanted_destroy(struct mount_wanted **wanted); /* after the workers have ended */
/* Every second. */
void mount_wanted_look(struct mount_wanted *wanted);
/* The paths of an earlier life that are not mounted again yet; NULL: there are no more. */
const char *mount_wanted_left_at(const struct mount_wanted *wanted, size_t index);
/* Whether this node has the setting that an earlier one had (node_mount_request.setting). */
bool mount_wanted_has_setting(const struct mount_wanted *wanted, uint64_t setting);
/* Whether the mount of a setting waits at the path (waiting.h). */
bool mount_wanted_waits_at(const struct mount_wanted *wanted, const char *path);
/* Whether a view that no mount shows may have one soon. */
bool mount_wanted_is_looking(const struct mount_wanted *wanted);

#endif
