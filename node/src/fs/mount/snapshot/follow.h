/* follow: a mount that reloads by itself.
 *
 *   CURRENT ──a commit──▸ WARMING (only with `warm`) ──▸ RELOADING ──▸ CURRENT
 *      ▴                     └───────── an error ───────────┴──▸ STALLED ──after a delay──▸ WARMING or RELOADING
 *      └──released── HELD
 *
 * The node subscribes to the volume (GOSSIP_PEER_FOLLOW), so the reloads are local and ask no voter. One round runs at a time,
 * and commits that arrive meanwhile share the next one. A round of warming keeps the target that it started with, so a steady
 * stream of commits cannot starve it.
 *
 * With `warm`, a current mount that lacks files of its own version is FILLING. A commit interrupts that.
 *
 * Loop only. */
#ifndef NODE_MOUNT_FOLLOW_H
#define NODE_MOUNT_FOLLOW_H

#include "fs/mount/inside.h"

/* follow.c */
/* Makes the mount check soon whether it has to reload. This may be called within a step. */
void mount_follow_wake(struct node_mount *mount);
/* The callback of mounts->follow_timer. */
void mount_follow_run(void *mounts);
/* Cancels the subscription and any warming. The mount is gone, or its node is stopping. */
void mount_follow_stop(struct node_mount *mount);
void mount_follow_describe(const struct node_mount *mount, struct node_mount_info *info);

/* follow_warm.c */
/* Fetches the files that a move to the snapshot `target` makes visible, and protects them from eviction until
 * mount_follow_warm_end. `done` is called once, never from within this call; its reason is borrowed. Errors: NOMEM. */
typedef void (*mount_follow_warm_fn)(struct node_mount *mount, int code, const char *reason);
int mount_follow_warm_begin(struct node_mount *mount, uint64_t target, mount_follow_warm_fn done);
/* The same for all files of the snapshot that the mount shows. */
int mount_follow_warm_fill(struct node_mount *mount, mount_follow_warm_fn done);
/* May be called at any time, also from `done`, which is not called afterwards. */
void mount_follow_warm_end(struct node_mount *mount);

/* reload.c */
/* Whether the view has lost its snapshot (replica/view_snapshot.h). */
bool mount_reload_is_needed(const struct node_mount *mount);
/* Moves the view to `target` (copied), or with NULL to the newest state that this node has applied. `answer` gets the peer's
 * answer to the reload, perhaps from within this call. Errors: NOMEM. */
int mount_reload_local(struct node_mount *mount, const struct gossip_snapshot *target, node_answer_fn answer);

#endif
