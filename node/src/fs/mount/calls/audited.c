#include "fs/mount/calls/audited.h"
#include "fs/mount/snapshot/versions.h"

#include "daemon/audit/audit.h"

#include <fcntl.h>

/* Returns false if the volume is not audited. */
static bool begin_record(fuse_req_t req, const char *event, struct audit_record *ret_record)
{
    const struct node_mount *mount = fuse_req_userdata(req);
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    if (!audit_volumes_has(node_get_audit(mount->node), &mount->origin.volume))
        return false;
    *ret_record = (struct audit_record){.route = AUDIT_ROUTE_MOUNT,
                                        .event = event,
                                        .volume = &mount->origin.volume,
                                        .has_user = caller->uid != WIRE_UNKNOWN_ID,
                                        .uid = caller->uid,
                                        .pid = (uint32_t)caller->pid};
    audit_record_begin(node_get_audit(mount->node), ret_record);
    /* A user who has mounted in a namespace of their own chooses the uids that the kernel reports. */
    if (mount->options.user != caller->uid)
        audit_line_number(&ret_record->fields, "mounted_by", mount->options.user);
    audit_line_string(&ret_record->fields, "version", mount->options.version.text);
    return true;
}

/* A deleted file has no path, but can be opened again through /proc. */
static void add_path(struct audit_record *record, struct node_mount *mount, const char *key,
                     const struct mount_inode *inode, const char *name)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if (mount_inodes_path(&mount->inodes, inode, name, text, &path) == 0)
        audit_record_path(record, key, mount->options.sub, mount_versions_strip(mount, path));
}

int mount_audited_inode(fuse_req_t req, const struct mount_inode *inode, const char *event,
                        const char *access)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct audit_record record;
    if (!begin_record(req, event, &record))
        return 0;
    add_path(&record, mount, "path", inode, NULL);
    audit_line_string(&record.fields, "access", access);
    return audit_record_end(node_get_audit(mount->node), &record);
}

int mount_audited_edit(const struct mount_edit *edit)
{
    struct audit_record record;
    if (edit->event == NULL || !begin_record(edit->req, edit->event, &record))
        return 0;
    if (edit->parent != NULL)
        add_path(&record, edit->mount, "path", edit->parent, edit->name);
    else
        add_path(&record, edit->mount, "path", edit->inode, NULL);
    if (edit->target != NULL)
        add_path(&record, edit->mount, "to", edit->target, edit->new_name);
    return audit_record_end(node_get_audit(edit->mount->node), &record);
}

const char *mount_audited_access(const struct fuse_file_info *info)
{
    const int mode = info->flags & O_ACCMODE;
    return mode == O_RDONLY && !(info->flags & O_TRUNC) ? "read" : mode == O_WRONLY ? "write" : "read-write";
}
