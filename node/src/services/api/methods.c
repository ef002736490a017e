#include "services/api/methods.h"
#include "services/api/audit.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

static const struct api_method METHODS[] = {
    {"node.info", api_cluster_node_info, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"node.doctor", api_doctor, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"node.bench", api_bench, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"node.gc", api_gc, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"cluster.init", api_cluster_init, API_ON_NODE, NODE_RIGHT_ALL, false, API_CHANGES},
    {"cluster.members", api_cluster_members, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"cluster.status", api_cluster_status, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"cluster.ready", api_cluster_ready, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"cluster.transfers", api_cluster_transfers, API_ON_NODE, NODE_RIGHT_READ, false, API_READS},
    {"cluster.recover", api_cluster_recover, API_ON_NODE, NODE_RIGHT_ALL, false, API_CHANGES},
    {"cluster.leave", api_cluster_leave, API_ON_NODE, NODE_RIGHT_ALL, false, API_CHANGES},
    {"cluster.forget", api_cluster_forget, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"key.list", api_key_list, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"key.revoke", api_key_revoke, API_ON_NODE, NODE_RIGHT_ALL, false,
     API_READS}, /* It must work on a full disk. */
    {"audit.info", api_audit_info, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"audit.heads", api_audit_heads, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"audit.nodes", api_audit_nodes, API_ON_NODE, NODE_RIGHT_ALL, false, API_READS},
    {"dashboard.link", api_dashboard_link, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"volume.create", api_volume_create, API_ON_NODE, NODE_RIGHT_NONE, false, API_GROWS},
    {"volume.clone", api_volume_clone, API_ON_NODE, NODE_RIGHT_NONE, false, API_GROWS},
    {"volume.recover", api_volume_recover, API_ON_NODE, NODE_RIGHT_ALL, false, API_GROWS},
    {"volume.recover_drill", api_volume_recover_drill, API_ON_NODE, NODE_RIGHT_ALL, false, API_GROWS},
    {"volume.list", api_volume_list, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"volume.info", api_volume_info, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.space", api_volume_space, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.check", api_volume_check, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.check_bucket", api_volume_check_bucket, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.voters", api_volume_voters, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.voters_progress", api_volume_voters_progress, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.set", api_volume_set, API_ON_VOLUME, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.bucket", api_volume_bucket, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.gc", api_volume_collect, API_ON_VOLUME, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.free_history", api_volume_free_history, API_ON_VOLUME, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.break_lease", api_volume_free_history_break_lease, API_ON_VOLUME, NODE_RIGHT_ALL, false,
     API_READS}, /* It must work on a full disk. */
    {"volume.purge", api_volume_purge, API_ON_VOLUME, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.purge_status", api_volume_purge_status, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.rename", api_volume_rename, API_ON_NODE, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.delete", api_volume_delete, API_ON_NODE, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.undelete", api_volume_undelete, API_ON_NODE, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.log", api_volume_history_log, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.changes", api_volume_changes, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.show", api_volume_show, API_ON_VERSION, NODE_RIGHT_READ, false, API_READS},
    {"volume.watch", api_watch, API_ON_VERSION, NODE_RIGHT_READ, false, API_READS},
    {"volume.history", api_volume_history, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"volume.warm", api_volume_warm, API_ON_VERSION, NODE_RIGHT_READ, false, API_READS},
    {"volume.pin", api_volume_warm, API_ON_VERSION, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.unpin", api_volume_pins_remove, API_ON_VERSION, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.pins", api_volume_pins, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"volume.evict", api_volume_evict, API_ON_VOLUME, NODE_RIGHT_ALL, false, API_READS},
    {"tag.create", api_tag_edit, API_ON_VERSION, NODE_RIGHT_WRITE, false, API_GROWS},
    {"tag.delete", api_tag_edit, API_ON_VOLUME, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"tag.collect", api_tag_edit, API_ON_VOLUME, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"tag.followers", api_tag_followers, API_ON_VOLUME, NODE_RIGHT_WRITE, false, API_READS},
    {"tag.list", api_tag_list, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"lease.acquire", api_lease_acquire, API_ON_VOLUME, NODE_RIGHT_WRITE, false, API_READS},
    {"lease.release", api_lease_release, API_ON_VOLUME, NODE_RIGHT_WRITE, false, API_READS},
    {"lease.query", api_lease_query, API_ON_VOLUME, NODE_RIGHT_READ, false, API_READS},
    {"view.open", api_view_open, API_ON_NODE, NODE_RIGHT_READ, false, API_READS},
    {"view.close", api_view_close, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"view.list", api_view_list, API_ON_NODE, NODE_RIGHT_READ, false, API_READS},
    {"view.commit", api_view_commit, API_ON_VIEW, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"view.copy", api_view_copy, API_ON_NODE, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"view.cancel", api_view_cancel, API_ON_VIEW, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"view.group_commit", api_view_group_commit, API_ON_VIEW, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"view.group_state", api_view_group_state, API_ON_VIEW, NODE_RIGHT_WRITE, false, API_READS},
    {"view.group_leave", api_view_group_leave, API_ON_VIEW, NODE_RIGHT_WRITE, false, API_READS},
    {"view.reload", api_view_reload, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"view.hold", api_view_hold, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"view.limits", api_view_limits, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"mount.create", api_mount_create, API_ON_NODE, NODE_RIGHT_READ, true, API_READS},
    {"mount.remove", api_mount_remove, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"mount.list", api_mount_list, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"fs.stat", api_fs_read_stat, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"fs.list", api_fs_read_list, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"fs.diff", api_fs_diff, API_ON_NODE, NODE_RIGHT_READ, false, API_READS},
    {"fs.put", api_fs_put, API_ON_WRITABLE, NODE_RIGHT_WRITE, true, API_GROWS},
    {"fs.mkdir", api_fs_edit_mkdir, API_ON_WRITABLE, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.remove", api_fs_edit_remove, API_ON_WRITABLE, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"fs.rename", api_fs_edit_rename, API_ON_WRITABLE, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"fs.link", api_fs_edit_link, API_ON_WRITABLE, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.copy", api_fs_edit_copy, API_ON_WRITABLE, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.restore", api_fs_restore, API_ON_WRITABLE, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.set", api_fs_write, API_ON_WRITABLE, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"fs.read", api_fs_read, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"fs.write", api_fs_write, API_ON_WRITABLE, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.open", api_fs_read, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"fs.hold", api_fs_hold, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"fs.release", api_fs_hold_release, API_ON_NODE, NODE_RIGHT_NONE, false, API_READS},
    {"fs.verify", api_fs_read, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
    {"fs.fetch", api_fs_fetch, API_ON_VIEW, NODE_RIGHT_READ, false, API_READS},
};

const struct api_method *api_methods_find(const char *name, size_t n)
{
    for (size_t i = 0; i < sizeof METHODS / sizeof METHODS[0]; i++)
        if (strlen(METHODS[i].name) == n && memcmp(METHODS[i].name, name, n) == 0)
            return &METHODS[i];
    return NULL;
}

void api_random_id(struct replica_id *ret_id)
{
    if (getrandom(ret_id->bytes, sizeof ret_id->bytes, 0) != (ssize_t)sizeof ret_id->bytes)
        abort(); /* never short for so few bytes, and an id that is not random must not exist */
}
