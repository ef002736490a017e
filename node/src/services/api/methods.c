#include "services/api/methods.h"
#include "services/api/audit.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

static const struct api_method METHODS[] = {
    {"node.info", api_cluster_node_info, NODE_RIGHT_NONE, false, API_READS},
    {"node.doctor", api_doctor, NODE_RIGHT_ALL, false, API_READS},
    {"node.bench", api_bench, NODE_RIGHT_ALL, false, API_READS},
    {"node.gc", api_gc, NODE_RIGHT_ALL, false, API_READS},
    {"cluster.init", api_cluster_init, NODE_RIGHT_ALL, false, API_CHANGES},
    {"cluster.members", api_cluster_members, NODE_RIGHT_NONE, false, API_READS},
    {"cluster.status", api_cluster_status, NODE_RIGHT_NONE, false, API_READS},
    {"cluster.ready", api_cluster_ready, NODE_RIGHT_ALL, false, API_READS},
    {"cluster.transfers", api_cluster_transfers, NODE_RIGHT_READ, false, API_READS},
    {"cluster.recover", api_cluster_recover, NODE_RIGHT_ALL, false, API_CHANGES},
    {"cluster.leave", api_cluster_leave, NODE_RIGHT_ALL, false, API_CHANGES},
    {"key.list", api_key_list, NODE_RIGHT_ALL, false, API_READS},
    {"key.revoke", api_key_revoke, NODE_RIGHT_ALL, false, API_READS}, /* It must work on a full disk. */
    {"audit.info", api_audit_info, NODE_RIGHT_ALL, false, API_READS},
    {"audit.heads", api_audit_heads, NODE_RIGHT_ALL, false, API_READS},
    {"audit.nodes", api_audit_nodes, NODE_RIGHT_ALL, false, API_READS},
    {"dashboard.link", api_dashboard_link, NODE_RIGHT_NONE, false, API_READS},
    {"volume.create", api_volume_create, NODE_RIGHT_NONE, false, API_GROWS},
    {"volume.clone", api_volume_clone, NODE_RIGHT_NONE, false, API_GROWS},
    {"volume.recover", api_volume_recover, NODE_RIGHT_ALL, false, API_GROWS},
    {"volume.list", api_volume_list, NODE_RIGHT_NONE, false, API_READS},
    {"volume.info", api_volume_info, NODE_RIGHT_READ, false, API_READS},
    {"volume.check", api_volume_check, NODE_RIGHT_READ, false, API_READS},
    {"volume.check_bucket", api_volume_check_bucket, NODE_RIGHT_READ, false, API_READS},
    {"volume.voters", api_volume_voters, NODE_RIGHT_READ, false, API_READS},
    {"volume.set", api_volume_set, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.bucket", api_volume_bucket, NODE_RIGHT_READ, false, API_READS},
    {"volume.gc", api_volume_collect, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.free_history", api_volume_free_history, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.purge", api_volume_purge, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.purge_status", api_volume_purge_status, NODE_RIGHT_READ, false, API_READS},
    {"volume.rename", api_volume_rename, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.delete", api_volume_delete, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.undelete", api_volume_undelete, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.log", api_volume_history_log, NODE_RIGHT_READ, false, API_READS},
    {"volume.changes", api_volume_changes, NODE_RIGHT_READ, false, API_READS},
    {"volume.show", api_volume_show, NODE_RIGHT_READ, false, API_READS},
    {"volume.watch", api_watch, NODE_RIGHT_READ, false, API_READS},
    {"volume.history", api_volume_history, NODE_RIGHT_READ, false, API_READS},
    {"volume.warm", api_volume_warm, NODE_RIGHT_READ, false, API_READS},
    {"volume.pin", api_volume_warm, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.unpin", api_volume_pins_remove, NODE_RIGHT_ALL, false, API_CHANGES},
    {"volume.pins", api_volume_pins, NODE_RIGHT_NONE, false, API_READS},
    {"volume.evict", api_volume_evict, NODE_RIGHT_ALL, false, API_READS},
    {"tag.create", api_tag_edit_create, NODE_RIGHT_WRITE, false, API_GROWS},
    {"tag.delete", api_tag_edit_delete, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"tag.collect", api_tag_edit_collect, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"tag.list", api_tag_list, NODE_RIGHT_READ, false, API_READS},
    {"lease.acquire", api_lease_acquire, NODE_RIGHT_WRITE, false, API_READS},
    {"lease.release", api_lease_release, NODE_RIGHT_WRITE, false, API_READS},
    {"lease.query", api_lease_query, NODE_RIGHT_READ, false, API_READS},
    {"view.open", api_view_open, NODE_RIGHT_READ, false, API_READS},
    {"view.close", api_view_close, NODE_RIGHT_READ, false, API_READS},
    {"view.list", api_view_list, NODE_RIGHT_READ, false, API_READS},
    {"view.commit", api_view_commit, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"view.copy", api_view_copy, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"view.cancel", api_view_cancel, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"view.group_commit", api_view_group_commit, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"view.group_leave", api_view_group_leave, NODE_RIGHT_WRITE, false, API_READS},
    {"view.reload", api_view_reload, NODE_RIGHT_READ, false, API_READS},
    {"view.hold", api_view_hold, NODE_RIGHT_READ, false, API_READS},
    {"view.limits", api_view_limits, NODE_RIGHT_READ, false, API_READS},
    {"mount.create", api_mount_create, NODE_RIGHT_READ, true, API_READS},
    {"mount.remove", api_mount_remove, NODE_RIGHT_NONE, false, API_READS},
    {"mount.list", api_mount_list, NODE_RIGHT_NONE, false, API_READS},
    {"fs.stat", api_fs_read_stat, NODE_RIGHT_READ, false, API_READS},
    {"fs.list", api_fs_read_list, NODE_RIGHT_READ, false, API_READS},
    {"fs.diff", api_fs_diff, NODE_RIGHT_READ, false, API_READS},
    {"fs.put", api_fs_put, NODE_RIGHT_WRITE, true, API_GROWS},
    {"fs.mkdir", api_fs_edit_mkdir, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.remove", api_fs_edit_remove, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"fs.rename", api_fs_edit_rename, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"fs.link", api_fs_edit_link, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.copy", api_fs_edit_copy, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.restore", api_fs_restore, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.set", api_fs_write_set, NODE_RIGHT_WRITE, false, API_CHANGES},
    {"fs.read", api_fs_read, NODE_RIGHT_READ, false, API_READS},
    {"fs.write", api_fs_write, NODE_RIGHT_WRITE, false, API_GROWS},
    {"fs.open", api_fs_read_open, NODE_RIGHT_READ, false, API_READS},
    {"fs.verify", api_fs_read_verify, NODE_RIGHT_READ, false, API_READS},
    {"fs.fetch", api_fs_fetch, NODE_RIGHT_READ, false, API_READS},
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
