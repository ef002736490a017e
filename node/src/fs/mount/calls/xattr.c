/* Extended attributes, and access control lists among them: reading and changing them. */
#include "fs/mount/calls/acl.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/edits/edit.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mountd/wire.h"

#include "replica/error.h"
#include "replica/identity.h"
#include "replica/origin.h"

#include <errno.h>
#include <string.h>
#include <sys/xattr.h>

struct attribute {
    const char *name;
    const uint8_t *value; /* NULL: it is to go */
    size_t n;
};

/* Finding */

struct search {
    const char *name;
    const uint8_t *value; /* NULL: there is none */
    size_t n;
};

static int compare(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    struct search *search = context;
    if (strlen(search->name) != name_n || memcmp(search->name, name, name_n) != 0 ||
        replica_origin_is_hidden(name, name_n))
        return 0;
    search->value = value;
    search->n = n;
    return 1;
}

static struct search find(const struct replica_entry *entry, const char *name)
{
    struct search search = {.name = name};
    (void)replica_entry_each_xattr(entry, compare, &search);
    return search;
}

/* Reading */

/* size 0: only how much there is. */
static void reply_bytes(fuse_req_t req, const void *data, size_t n, size_t size)
{
    if (size == 0)
        fuse_reply_xattr(req, n);
    else if (n > size)
        fuse_reply_err(req, ERANGE);
    else
        fuse_reply_buf(req, data, n);
}

/* The kernel asks for file capabilities before each write: most files have no attributes at all. It asks for the
 * access control list at a permission check, also of a file that has no name any more. */
static bool may_have(struct node_mount *mount, fuse_ino_t number, const char *name)
{
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);
    bool has = true;
    if (inode == NULL)
        return true;
    pthread_mutex_lock(&mount->inodes.lock);
    if (inode != &mount->inodes.root) /* that is never looked up */
        has = strcmp(name, MOUNT_ACL_ACCESS) == 0 && inode->standing != MOUNT_LINKED
                  ? inode->found.has_acl
                  : inode->found.xattrs != 0;
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_inodes_leave(&mount->inodes, inode);
    return has;
}

/* A volume has no labels of this machine's security policy. `ls -l` asks for them with each file, unless it is told that there are
 * none here at all. */
#define SELINUX_LABEL "security.selinux"

static int missing(const char *name)
{
    return strcmp(name, SELINUX_LABEL) == 0 ? EOPNOTSUPP : ENODATA;
}

void mount_xattr_on_getxattr(fuse_req_t req, fuse_ino_t number, const char *name, size_t size)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct search found;
    struct replica_version version;
    char view[2 * REPLICA_ID_SIZE + 1];
    if (strcmp(name, NODE_MOUNT_VIEW_XATTR) == 0) {
        replica_id_format(&mount->origin.view, view);
        reply_bytes(req, view, sizeof view - 1, size);
        return;
    }
    if (strcmp(name, NODE_MOUNT_INODE_XATTR) == 0 || !may_have(mount, number, name)) {
        fuse_reply_err(req, missing(name));
        return;
    }
    replica_version_init(&version);
    if (mount_lookup_for(req, number, &version) == 0) {
        found = find(&version.entry, name);
        if (found.value != NULL)
            reply_bytes(req, found.value, found.n, size);
        else
            fuse_reply_err(req, missing(name));
    }
    replica_version_close(&version);
}

static int list_xattr(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    (void)value;
    (void)n;
    if (node_mounts_is_inode_xattr(name, name_n) || replica_origin_is_hidden(name, name_n))
        return 0;
    replica_buffer_append(context, name, name_n);
    replica_buffer_append(context, "", 1);
    return 0;
}

void mount_xattr_on_listxattr(fuse_req_t req, fuse_ino_t number, size_t size)
{
    struct replica_version version;
    struct replica_buffer names;
    replica_version_init(&version);
    replica_buffer_init(&names);
    if (mount_lookup_for(req, number, &version) == 0) {
        (void)replica_entry_each_xattr(&version.entry, list_xattr, &names);
        if (names.failed)
            fuse_reply_err(req, ENOMEM);
        else
            reply_bytes(req, names.data, names.size, size);
    }
    replica_buffer_close(&names);
    replica_version_close(&version);
}

/* Rebuilding: all others stay, in their order */

struct rebuild {
    const char *but;
    struct replica_buffer *out; /* NULL: they are only counted */
    size_t n;
};

static int keep(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    struct rebuild *rebuild = context;
    if (strlen(rebuild->but) == name_n && memcmp(rebuild->but, name, name_n) == 0)
        return 0;
    rebuild->n++;
    if (rebuild->out != NULL) {
        replica_pack_str(rebuild->out, name, name_n);
        replica_pack_bin(rebuild->out, value, n);
    }
    return 0;
}

static int set(struct replica_buffer *xattrs, struct replica_entry *entry, const struct attribute *attribute)
{
    struct rebuild rebuild = {.but = attribute->name};
    struct replica_buffer out;
    size_t n;
    (void)replica_entry_each_xattr(entry, keep, &rebuild);
    n = rebuild.n + (attribute->value != NULL);
    if (n > REPLICA_XATTRS_MAX)
        return ENOSPC;
    replica_buffer_init(&out);
    replica_pack_array(&out, 2 * n);
    rebuild.out = &out;
    (void)replica_entry_each_xattr(entry, keep, &rebuild);
    if (attribute->value != NULL) {
        replica_pack_str(&out, attribute->name, strlen(attribute->name));
        replica_pack_bin(&out, attribute->value, attribute->n);
    }
    if (out.failed || out.size > REPLICA_XATTRS_SIZE_MAX) {
        int rv = out.failed ? REPLICA_E_NOMEM : ENOSPC;
        replica_buffer_close(&out);
        return rv;
    }
    replica_buffer_close(xattrs);
    *xattrs = out;
    entry->xattrs = n == 0 ? NULL : xattrs->data;
    entry->xattrs_size = n == 0 ? 0 : xattrs->size;
    return 0;
}

/* The identity of a file */

bool mount_xattr_has_any(const struct replica_entry *entry)
{
    struct rebuild others = {.but = NODE_MOUNT_INODE_XATTR};
    if (entry->xattrs != NULL)
        (void)replica_entry_each_xattr(entry, keep, &others);
    return others.n > 0;
}

uint64_t mount_xattr_identity(const struct replica_entry *entry)
{
    return replica_identity_of(entry);
}

void mount_xattr_set_identity(struct replica_entry *entry, uint64_t identity, struct replica_buffer *xattrs)
{
    uint8_t value[sizeof identity];
    replica_u64_encode(identity, value);
    (void)set(xattrs, entry,
              &(struct attribute){.name = NODE_MOUNT_INODE_XATTR, .value = value, .n = sizeof value});
}

/* File capabilities. The kernel removes them before a write, unless the write is direct. */

#define CAPABILITIES "security.capability"

bool mount_xattr_has_capabilities(struct node_mount *mount, struct mount_inode *inode)
{
    struct replica_version version;
    replica_version_init(&version);
    const bool has = may_have(mount, inode->number, CAPABILITIES) &&
                     mount_lookup_at(mount, inode, &version) == 0 &&
                     find(&version.entry, CAPABILITIES).value != NULL;
    replica_version_close(&version);
    return has;
}

int mount_xattr_remove_capabilities(struct mount_edit *edit, struct replica_entry *entry)
{
    return find(entry, CAPABILITIES).value == NULL
               ? 0
               : set(&edit->xattrs, entry, &(struct attribute){.name = CAPABILITIES});
}

/* Access control lists */

int mount_xattr_follow_mode(struct mount_edit *edit, struct replica_entry *entry)
{
    const struct search acl = find(entry, MOUNT_ACL_ACCESS);
    struct attribute attribute = {.name = MOUNT_ACL_ACCESS};
    uint32_t mode;
    bool is_mode;
    if (acl.value == NULL || mount_acl_read(acl.value, acl.n, &mode, &is_mode) != 0)
        return 0;
    replica_buffer_clear(&edit->bytes);
    if (replica_buffer_append(&edit->bytes, acl.value, acl.n) != 0)
        return REPLICA_E_NOMEM;
    mount_acl_set_mode(edit->bytes.data, edit->bytes.size, entry->mode);
    attribute.value = edit->bytes.data;
    attribute.n = edit->bytes.size;
    return set(&edit->xattrs, entry, &attribute);
}

bool mount_xattr_has_acl(const struct replica_entry *entry)
{
    return entry->xattrs != NULL && find(entry, MOUNT_ACL_ACCESS).value != NULL;
}

bool mount_xattr_gives_acl(const struct replica_entry *directory)
{
    return directory->xattrs != NULL && find(directory, MOUNT_ACL_DEFAULT).value != NULL;
}

int mount_xattr_inherit_acl(struct mount_edit *edit, const struct replica_entry *directory)
{
    const struct search acl = find(directory, MOUNT_ACL_DEFAULT);
    const struct attribute same = {.name = MOUNT_ACL_DEFAULT, .value = acl.value, .n = acl.n};
    struct attribute own = {.name = MOUNT_ACL_ACCESS};
    uint32_t mode;
    bool is_mode;
    int rv = 0;
    if (acl.value == NULL || mount_acl_read(acl.value, acl.n, &mode, &is_mode) != 0)
        return 0;
    replica_buffer_clear(&edit->bytes);
    if (replica_buffer_append(&edit->bytes, acl.value, acl.n) != 0)
        return REPLICA_E_NOMEM;
    mount_acl_inherit(edit->bytes.data, edit->bytes.size, &edit->entry.mode);
    own.value = edit->bytes.data;
    own.n = edit->bytes.size;
    if (!is_mode)
        rv = set(&edit->xattrs, &edit->entry, &own);
    return rv == 0 && edit->entry.kind == REPLICA_KIND_DIRECTORY ? set(&edit->xattrs, &edit->entry, &same)
                                                                 : rv;
}

#define GROUPS_MAX 256 /* that are looked through, of one caller */

static bool is_in_group(fuse_req_t req, gid_t group)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    gid_t groups[GROUPS_MAX];
    int n;
    if (caller->uid == 0 || caller->gid == group)
        return true;
    n = fuse_req_getgroups(req, GROUPS_MAX, groups);
    for (int i = 0; i < n && i < GROUPS_MAX; i++)
        if (groups[i] == group)
            return true;
    return n > GROUPS_MAX;
}

/* A list that says no more than a mode becomes one. As with chmod(2), the set-group-id bit goes if its group is not the
 * caller's. A mount that can be idmapped does not know the caller, and keeps the bit of a directory. */
static int set_access(struct mount_edit *edit, struct replica_entry *entry, struct attribute *attribute)
{
    uint32_t mode;
    bool is_mode;
    if (mount_acl_read(attribute->value, attribute->n, &mode, &is_mode) != 0)
        return EINVAL;
    entry->mode = (entry->mode & ~0777u) | mode;
    const bool is_exempt =
        entry->kind == REPLICA_KIND_DIRECTORY && fuse_req_ctx(edit->req)->uid == WIRE_UNKNOWN_ID;
    if (entry->mode & S_ISGID && !is_exempt && !is_in_group(edit->req, entry->gid))
        entry->mode &= ~(uint32_t)S_ISGID;
    if (is_mode)
        attribute->value = NULL;
    return set(&edit->xattrs, entry, attribute);
}

/* The kernel's requests: edit->name changes; its value is in edit->bytes */

static int add(struct mount_edit *edit, struct replica_entry *entry)
{
    struct attribute attribute = {.name = edit->name, .value = edit->bytes.data, .n = edit->bytes.size};
    bool exists = find(entry, edit->name).value != NULL;
    if (attribute.value == NULL)
        attribute.value = (const uint8_t *)""; /* an empty one */
    if (exists ? edit->flags & XATTR_CREATE : edit->flags & XATTR_REPLACE)
        return exists ? EEXIST : ENODATA;
    return strcmp(edit->name, MOUNT_ACL_ACCESS) == 0 ? set_access(edit, entry, &attribute)
                                                     : set(&edit->xattrs, entry, &attribute);
}

static int take_away(struct mount_edit *edit, struct replica_entry *entry)
{
    const struct attribute attribute = {.name = edit->name};
    return find(entry, edit->name).value == NULL ? ENODATA : set(&edit->xattrs, entry, &attribute);
}

static int run_add(struct mount_edit *edit, struct replica_view *view, struct replica_kv_batch *log)
{
    return mount_change_entry(edit, view, log, add);
}

static int run_take_away(struct mount_edit *edit, struct replica_view *view, struct replica_kv_batch *log)
{
    return mount_change_entry(edit, view, log, take_away);
}

static void changed(struct mount_edit *edit, int code)
{
    if (code == 0) {
        mount_change_remember(edit->mount, edit->inode, 0, &edit->status);
        (void)mount_lookup_at(edit->mount, edit->inode, NULL); /* whether it has any */
    }
    fuse_reply_err(edit->req, mount_edit_errno(code));
}

/* NULL: the kernel was told why not. */
static struct mount_edit *new_edit(fuse_req_t req, fuse_ino_t number, const char *name)
{
    struct mount_edit *edit = mount_edit_new(req, number, NULL);
    const bool is_reserved =
        strcmp(name, NODE_MOUNT_VIEW_XATTR) == 0 || strcmp(name, NODE_MOUNT_INODE_XATTR) == 0;
    if (edit == NULL)
        return NULL;
    if (is_reserved || strlen(name) > REPLICA_XATTR_NAME_MAX) {
        fuse_reply_err(req, is_reserved ? EPERM : ERANGE);
        mount_edit_free(edit);
        return NULL;
    }
    strcpy(edit->name, name);
    edit->intent = MOUNT_INTENT_ONCE;
    edit->done = changed;
    return edit;
}

void mount_xattr_on_setxattr(fuse_req_t req, fuse_ino_t number, const char *name, const char *value, size_t n,
                             int flags)
{
    struct mount_edit *edit = new_edit(req, number, name);
    if (edit == NULL)
        return;
    if (n > REPLICA_XATTR_VALUE_MAX || replica_buffer_append(&edit->bytes, value, n) != 0) {
        fuse_reply_err(req, n > REPLICA_XATTR_VALUE_MAX ? ENOSPC : ENOMEM);
        mount_edit_free(edit);
        return;
    }
    edit->flags = (unsigned)flags;
    edit->event = "set";
    edit->run = run_add;
    mount_edit_begin(edit);
}

void mount_xattr_on_removexattr(fuse_req_t req, fuse_ino_t number, const char *name)
{
    struct mount_edit *edit = new_edit(req, number, name);
    if (edit == NULL)
        return;
    edit->event = "set";
    edit->run = run_take_away;
    mount_edit_begin(edit);
}
