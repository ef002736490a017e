/* Every method of docs/reference/api.md, by file. */
#ifndef NODE_API_METHODS_H
#define NODE_API_METHODS_H

#include "services/api/call.h"

/* cluster.c */
void api_cluster_node_info(struct api_call *call);
void api_cluster_init(struct api_call *call);
void api_cluster_members(struct api_call *call);
void api_cluster_status(struct api_call *call);
void api_cluster_ready(struct api_call *call);
const char *api_cluster_member_state_name(enum gossip_member_state state);

/* cluster_transfers.c */
void api_cluster_transfers(struct api_call *call);

/* cluster_health.c, volume_nodes.c */
void api_cluster_health(struct api_call *call);
void api_volume_nodes(struct api_call *call);

/* volume_voters.c */
void api_cluster_recover(struct api_call *call);
void api_cluster_forget(struct api_call *call);
void api_cluster_leave(struct api_call *call);
void api_volume_voters(struct api_call *call);
void api_volume_voters_progress(struct api_call *call);

/* key_check.c, key_list.c, key_revoke.c */
void api_key_check(struct api_call *call);
void api_key_list(struct api_call *call);
void api_key_record(struct api_call *call);
void api_key_revoke(struct api_call *call);

/* dashboard.c */
void api_dashboard_link(struct api_call *call);

/* gc.c */
void api_gc(struct api_call *call);

/* background.c */
void api_background_commit_now(struct api_call *call);

/* conflicts.c */
void api_conflicts(struct api_call *call);

/* losses.c */
void api_losses(struct api_call *call);

/* lease.c */
void api_lease_acquire(struct api_call *call);
void api_lease_release(struct api_call *call);
void api_lease_query(struct api_call *call);

/* bench.c */
void api_bench(struct api_call *call);

/* doctor.c */
void api_doctor(struct api_call *call);

/* volume.c */
#define API_EPHEMERAL                                                                                        \
    "ephemeral-" /* how the names of volumes begin that end with the program that made them */
void api_volume_reply(struct api_call *call, const struct gossip_volume *volume); /* NULL: nil */
const char *api_volume_phase_name(enum gossip_phase phase);
void api_volume_create(struct api_call *call);
void api_volume_clone(struct api_call *call);
/* Answers the call with the rules for the name of a volume. */
void api_volume_fail_name(struct api_call *call, const char *name);
void api_volume_list(struct api_call *call);
void api_volume_info(struct api_call *call);
void api_volume_rename(struct api_call *call);
void api_volume_delete(struct api_call *call);
void api_volume_undelete(struct api_call *call);
void api_volume_free_deleted(struct api_call *call);

/* volume_recover.c */
void api_volume_recover(struct api_call *call);
void api_volume_recover_drill(struct api_call *call);

/* volume_settings.c */
void api_volume_settings_pack(struct api_pack *out, const struct gossip_volume *volume);
/* Reads the settings of a new volume into its CREATE request. Returns 0, or answers the call. */
int api_volume_settings_read_new(struct api_call *call, struct gossip_control_request *request);
void api_volume_set(struct api_call *call);

/* volume_check_bucket.c */
void api_volume_check_bucket(struct api_call *call);

/* volume_bucket_status.c */
void api_volume_bucket(struct api_call *call);

/* volume_history.c */
void api_volume_history_log(struct api_call *call);
void api_volume_history(struct api_call *call);

/* volume_changes.c */
void api_volume_changes(struct api_call *call);

/* volume_show.c */
void api_volume_show(struct api_call *call);

/* volume_warm.c */
void api_volume_warm(struct api_call *call); /* and volume.pin */

/* volume_pins.c */
void api_volume_pins_remove(struct api_call *call);
void api_volume_pins(struct api_call *call);

/* volume_evict.c */
void api_volume_evict(struct api_call *call);

/* volume_check.c */
void api_volume_check(struct api_call *call);

/* tag_edit.c */
void api_tag_edit(struct api_call *call); /* tag.create, tag.delete and tag.collect */

/* tag_list.c */
void api_tag_list(struct api_call *call);

/* tag_followers.c */
void api_tag_followers(struct api_call *call);

/* mount.c */
void api_mount_create(struct api_call *call);
void api_mount_remove(struct api_call *call);
void api_mount_list(struct api_call *call);
void api_mount_open_covered(struct api_call *call);
/* Whether this node knows that the view's tag now names another version, or was deleted. */
bool api_mount_has_tag_moved(const struct gossip_peer *peer, const struct replica_view *view);

/* mount_pending.c */
void api_mount_pending(struct api_call *call); /* also mount.publish */

/* view_open.c */
void api_view_open(struct api_call *call);

/* view.c */
void api_view_close(struct api_call *call);
void api_view_list(struct api_call *call);
void api_view_reload(struct api_call *call);
/* Keeps the tree that a reload replaces, if the map does not have it. False: the call is answered. */
bool api_view_reloaded_prepare(struct api_call *call);
/* A task that replies with the outcome of the reload of the call's view. */
void api_view_reloaded(struct api_call *call);
void api_watch(struct api_call *call);
/* Tells the mount of call->view_id, if there is one, what the peer has answered to a reload. */
void api_view_tell_mounts(struct api_call *call, const uint8_t *result, size_t n);
void api_view_hold(struct api_call *call);

/* view_commit.c */
void api_view_commit(struct api_call *call);
void api_view_commit_if(struct api_call *call);
/* Answers the call with the peer's answer to a commit of call->view_id, in the format of view.commit. */
void api_view_commit_reply(struct api_call *call, int code, const uint8_t *result, size_t n);
/* Until the call is answered, reports as progress how much of the view's drafts has been hashed. */
void api_view_commit_tell_settling(struct api_call *call);
void api_view_copy(struct api_call *call);
void api_view_cancel(struct api_call *call);
void api_view_report(struct api_call *call);

/* view_group.c */
void api_view_group_commit(struct api_call *call);
void api_view_group_state(struct api_call *call);
void api_view_group_leave(struct api_call *call);
/* The node is stopping: withdraws the ranks that still wait for others. Commits in progress continue. */
void api_view_group_stop(struct node_api *api);
/* 0, or the call is answered BUSY because a rank waits in the mount at that path. */
int api_view_group_check_unmount(struct api_call *call, const char *path);

/* view_limits.c */
void api_view_limits(struct api_call *call);
void api_view_attach(struct api_call *call);

/* fs_read.c */
void api_fs_read_stat(struct api_call *call);
void api_fs_read_list(struct api_call *call);
void api_fs_read(struct api_call *call); /* also fs.open and fs.verify */

/* fs_fetch.c */
void api_fs_fetch(struct api_call *call);

/* fs_edit.c */
void api_fs_edit_mkdir(struct api_call *call);
void api_fs_edit_remove(struct api_call *call);
void api_fs_edit_rename(struct api_call *call);
void api_fs_edit_link(struct api_call *call);
void api_fs_edit_copy(struct api_call *call);

/* fs_restore.c */
void api_fs_diff(struct api_call *call);
void api_fs_restore(struct api_call *call);

/* fs_write.c */
void api_fs_write(struct api_call *call); /* also fs.set */

/* fs_put.c */
void api_fs_intake_stage(struct api_call *call);
void api_fs_put(struct api_call *call);

/* volume_space.c */
void api_volume_space(struct api_call *call);
void api_volume_space_of_node(struct api_call *call);

/* volume_free_history.c */
void api_volume_collect(struct api_call *call);
void api_volume_free_history(struct api_call *call);
void api_volume_free_history_break_lease(struct api_call *call);

/* fs_hold.c */

void api_fs_hold(struct api_call *call);
void api_fs_hold_release(struct api_call *call);
/* The file behind the parameter `handle`, borrowed until the next await. Returns 0, or the call is answered. */
int api_fs_hold_find(struct api_call *call, const struct api_path *path, struct node_file **ret_file,
                     struct replica_blob *ret_blob);
/* Closes the session's files in that view (NULL: in all). */
void api_fs_hold_drop(struct api_session *session, const struct replica_id *view);

/* volume_purge.c, volume_purge_status.c */
void api_volume_purge(struct api_call *call);
void api_volume_purge_status(struct api_call *call);

/* volume_refresh.c */
/* Operation: brings this node's copy of the call's volume up to what a majority holds. LOCAL leaves it as it is. */
void api_volume_refresh(struct api_call *call, enum gossip_reload_mode mode);
/* Answers the call with the error of that operation. */
void api_volume_refresh_fail(struct api_call *call);
/* Operation: the same in the mode that the parameter `local` selects. Afterwards the replica and call->version exist, or the call
 * is answered. A commit or a time gets the view of replica/pin_path.h. */
void api_volume_refresh_newest(struct api_call *call);
/* Task: the same for a tag, but a cache gets only that tag's names, in a layer that outlives the call. */
void api_volume_refresh_tag(struct api_call *call);
/* Operation: asks the voters how far back they have the history (replica/horizon.h). If none answers within half a second, this
 * node's last knowledge stays. */
void api_volume_refresh_horizon(struct api_call *call);

/* methods.c */
void api_random_id(struct replica_id *ret_id);

#endif
