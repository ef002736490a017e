/* Names and what lies behind them: all that the kernel asks without opening anything. */
#include "fs/mount/calls/operations.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/interrupt.h"
#include "fs/mount/kernel/size.h"
#include "fs/mount/shared/shared_follow.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/versions.h"

#include "fs/mount/snapshot/partial.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* What is shown where an inode is, or under `name` in it; ret_at gets that path. version may be NULL. Errors: those
 * of mount_picture_read_at and replica_view_lookup. */
static int look_up(struct node_mount *mount, const struct mount_inode *inode, const char *name, bool is_ahead,
                   struct replica_version *version, struct mount_reader *ret_at,
                   struct mount_found *ret_found)
{
    struct replica_version own;
    int rv = mount_picture_read_at(mount, inode, name, is_ahead, ret_at);
    if (rv != 0)
        return rv;
    replica_version_init(&own);
    if (version == NULL)
        version = &own;
    rv = mount_versions_lookup(mount, ret_at, version);
    if (rv == 0)
        mount_attributes_of_version(mount, ret_at->path, version, ret_found);
    if (rv == 0 && mount->options.shared)
        mount_shared_recent_note_file(mount, ret_found->bytes, &version->entry);
    ret_found->seen = ret_at->picture->number;
    mount_picture_read_end(ret_at);
    replica_version_close(&own);
    return rv;
}

/* After many commits at once, closed files follow only here (shared_follow.c). A file with hard links is found by its object. */
void mount_lookup_follow_rename(struct node_mount *mount, const struct mount_inode *parent, const char *name,
                                const struct mount_found *found)
{
    struct mount_inode *inode =
        found->identity == 0 ? NULL : mount_inodes_use(&mount->inodes, found->identity);
    bool may_have_moved;
    if (inode == NULL)
        return;
    pthread_mutex_lock(&mount->inodes.lock);
    may_have_moved = inode->found.kind == REPLICA_KIND_FILE && !inode->may_merge &&
                     (found->object == 0 || inode->found.object == 0);
    pthread_mutex_unlock(&mount->inodes.lock);
    if (may_have_moved && !mount_inodes_names_denotes(&mount->inodes, parent, name, found) &&
        mount_lookup_at(mount, inode, NULL) == REPLICA_E_STALE)
        mount_inodes_names_drop(&mount->inodes, inode);
    mount_inodes_leave(&mount->inodes, inode);
}

static int look_in(struct node_mount *mount, struct mount_inode *parent, const char *name,
                   struct mount_inode **ret_inode)
{
    struct mount_reader at;
    struct mount_found found;
    const int rv = look_up(mount, parent, name, false, NULL, &at, &found);
    struct mount_inode *anchor;
    if (rv == 0) {
        mount_lookup_follow_rename(mount, parent, name, &found);
        return mount_inodes_bind(&mount->inodes, parent, name, strlen(name), &found, ret_inode);
    }
    anchor = mount_inodes_cached_find_anchor(&mount->inodes, parent, name);
    if (anchor == NULL)
        return rv;
    *ret_inode = anchor;
    return 0;
}

int mount_lookup_in(struct node_mount *mount, struct mount_inode *parent, const char *name,
                    struct mount_inode **ret_inode)
{
    int rv = strlen(name) > REPLICA_NAME_MAX ? REPLICA_E_TOOBIG : REPLICA_E_AGAIN;
    while (rv == REPLICA_E_AGAIN)
        rv = look_in(mount, parent, name, ret_inode);
    if (rv == REPLICA_E_TOOBIG)
        return ENAMETOOLONG;
    if (rv != 0 && mount_lookup_is_gone(mount, parent))
        return ESTALE;
    /* The parent has been removed or replaced. */
    return rv == REPLICA_E_NOTDIR || rv == REPLICA_E_STALE ? ENOENT : mount_attributes_errno(rv);
}

/* Locks pass to a new version when its name is bound, and only if it is not open yet (inodes_lineage.c). A file with hard links
 * could be opened under another name first, so its name is bound without waiting for the kernel's lookup. */
static void pass_locks_on(struct node_mount *mount, struct mount_inode *parent, const char *name)
{
    struct mount_inode *inode;
    if (mount_lookup_in(mount, parent, name, &inode) == 0)
        mount_inodes_forget(&mount->inodes, inode->number, 1);
}

/* A name that cannot be read is dropped too. Below a directory without a name there is nothing to drop: the kernel loses
 * all of that with the directory. */
bool mount_lookup_is_outdated(struct node_mount *mount, struct mount_inode *parent, const char *name,
                              bool is_ahead)
{
    struct mount_reader at;
    int rv;
    do {
        struct mount_found found = {.kind = 0};
        rv = look_up(mount, parent, name, is_ahead, NULL, &at, &found);
        if (rv == REPLICA_E_CANCELLED || rv == REPLICA_E_STALE)
            return false;
        if (rv == 0 || rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR)
            rv = mount_inodes_cached_check(&mount->inodes, parent, name, &found, is_ahead);
        if (rv == REPLICA_E_STALE && !is_ahead && found.object != 0)
            pass_locks_on(mount, parent, name);
    } while (rv == REPLICA_E_AGAIN);
    return rv != 0;
}

bool mount_lookup_has_come(struct node_mount *mount, struct mount_inode *parent, const char *name,
                           bool is_ahead)
{
    struct mount_reader at;
    struct mount_found found;

    const int rv = look_up(mount, parent, name, is_ahead, NULL, &at, &found);
    return rv != REPLICA_E_NOTFOUND && rv != REPLICA_E_NOTDIR && rv != REPLICA_E_CANCELLED;
}

/* An entry without an inode tells the kernel that the name is missing, and for how long it may remember that. */
static void reply_missing(fuse_req_t req, const struct mount_inode *parent, const char *name, uint64_t term)
{
    const struct fuse_entry_param entry = {
        .entry_timeout = mount_cache_missing_s(fuse_req_userdata(req), term, parent, name)};

    if (entry.entry_timeout > 0)
        fuse_reply_entry(req, &entry);
    else
        fuse_reply_err(req, ENOENT);
}

static void defer_lookup(fuse_req_t req, fuse_ino_t parent, const char *name, bool is_release)
{
    struct mount_partial_request request = {.directory = parent, .is_release = is_release};
    memcpy(request.name, name, strnlen(name, REPLICA_NAME_MAX));
    mount_partial_defer(req, &request);
}

void mount_lookup_on_lookup(fuse_req_t req, fuse_ino_t parent_number, const char *name)
{
    mount_lookup_reply(req, parent_number, name, true);
}

void mount_lookup_reply(fuse_req_t req, fuse_ino_t parent_number, const char *name, bool opens_release)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *parent = mount_inodes_use(&mount->inodes, parent_number), *inode = NULL;
    const uint64_t term = mount_cache_term(mount);
    struct fuse_entry_param entry;
    int error;
    if (parent == NULL) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    if (mount->options.shared)
        mount_shared_walk_note_parent(req, parent_number);
    error = mount_lookup_in(mount, parent, name, &inode);
    if (error == 0) {
        mount_attributes_entry(mount, inode, name, term, &entry);
        atomic_store(&inode->told, term);
        if (mount->options.shared) {
            mount_shared_recent_note_lookup(req, inode);
            mount_shared_walk_note_lookup(req, inode);
        }
    }
    if (error == ETIMEDOUT)
        defer_lookup(req, parent_number, name, false);
    else if (error == ENOENT && opens_release && parent_number == MOUNT_ROOT &&
             mount_versions_is_name(mount, name))
        defer_lookup(req, parent_number, name, true);
    else if (error == ENOENT)
        reply_missing(req, parent, name, term);
    else if (error != 0)
        fuse_reply_err(req, error);
    else if (fuse_reply_entry(req, &entry) != 0) /* interrupted: it will not be forgotten */
        mount_inodes_forget(&mount->inodes, entry.ino, 1);
    mount_inodes_leave(&mount->inodes, parent);
}

void mount_lookup_on_forget(fuse_req_t req, fuse_ino_t number, uint64_t lookups)
{
    struct node_mount *mount = fuse_req_userdata(req);
    mount_inodes_forget(&mount->inodes, number, lookups);
    fuse_reply_none(req);
}

void mount_lookup_on_forget_multi(fuse_req_t req, size_t n, struct fuse_forget_data *forgets)
{
    struct node_mount *mount = fuse_req_userdata(req);
    for (size_t i = 0; i < n; i++)
        mount_inodes_forget(&mount->inodes, forgets[i].ino, forgets[i].nlookup);
    fuse_reply_none(req);
}

static int look_at(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version,
                   struct mount_reader *ret_at)
{
    struct mount_found found;
    const int rv = look_up(mount, inode, NULL, false, version, ret_at, &found);
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR)
        return REPLICA_E_STALE;
    return rv == 0 ? mount_inodes_bind_anew(&mount->inodes, inode, &found) : rv;
}

/* Of a linked file; a few are enough, since lookups put the names that are there first */
#define NAMES_TRIED_MAX 100

static int look_at_first(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version,
                         struct mount_reader *ret_at)
{
    int rv;
    do /* the next picture is there already */
        rv = look_at(mount, inode, version, ret_at);
    while (rv == REPLICA_E_AGAIN);
    return rv;
}

static int look_at_each(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version,
                        struct mount_reader *ret_at)
{
    size_t tried = 1;
    int rv = look_at_first(mount, inode, version, ret_at);
    while (rv == REPLICA_E_STALE && tried <= NAMES_TRIED_MAX &&
           mount_inodes_names_next(&mount->inodes, inode, tried)) {
        rv = look_at_first(mount, inode, version, ret_at);
        tried++;
    }
    return rv;
}

struct mount_inode *mount_lookup_path(struct node_mount *mount, struct replica_path path)
{
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, MOUNT_ROOT);
    for (struct replica_path text; inode != NULL && replica_path_shift(&path, &text);) {
        struct mount_inode *parent = inode, *found = NULL;
        char name[REPLICA_NAME_MAX + 1];
        assert(text.size <= REPLICA_NAME_MAX);
        memcpy(name, text.text, text.size);
        name[text.size] = '\0';
        inode = NULL;
        if (mount_lookup_in(mount, parent, name, &found) == 0) {
            inode = mount_inodes_use(&mount->inodes, found->number);
            mount_inodes_forget(&mount->inodes, found->number, 1);
        }
        mount_inodes_leave(&mount->inodes, parent);
    }
    return inode;
}

/* A file with hard links may have lost every name that was looked up, and still have others. Returns true if the
 * inode has been given one of those. */
static bool find_other_name(struct node_mount *mount, struct mount_inode *inode)
{
    struct mount_inode *found = NULL;
    struct mount_reader reader;
    struct replica_id object;
    int rv;
    pthread_mutex_lock(&mount->inodes.lock);
    object = inode->found.object_id;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (replica_id_is_zero(&object) || inode->standing != MOUNT_LINKED ||
        mount_picture_read_at(mount, &mount->inodes.root, NULL, false, &reader) != 0)
        return false;
    rv = replica_view_links_find(reader.view, &object, reader.text, &reader.path);
    mount_picture_read_end(&reader);
    if (rv == 0)
        found = mount_lookup_path(mount, reader.path);
    if (found != NULL)
        mount_inodes_leave(&mount->inodes, found);
    return found == inode;
}

static int find_inode(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version,
                      struct mount_reader *ret_at)
{
    const int rv = look_at_each(mount, inode, version, ret_at);
    return rv == REPLICA_E_STALE && find_other_name(mount, inode)
               ? look_at_each(mount, inode, version, ret_at)
               : rv;
}

int mount_lookup_at(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version)
{
    struct mount_reader at;
    return find_inode(mount, inode, version, &at);
}

int mount_lookup_locate(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version,
                        char *ret_text, struct replica_path *ret_path)
{
    struct mount_reader at;
    int rv;
    assert(mounts_is_on_loop(mount)); /* Elsewhere the path could be outdated when this returns. */
    rv = inode->standing == MOUNT_UNLINKED ? REPLICA_E_NOTFOUND : find_inode(mount, inode, version, &at);
    if (rv != 0)
        return rv;
    memcpy(ret_text, at.path.text, at.path.size + 1);
    *ret_path = (struct replica_path){ret_text, at.path.size};
    return 0;
}

/* A GETATTR of a file that has grown. */
struct growing_getattr {
    struct mount_wait wait;
    struct mount_size_telling telling; /* Its inode is held. */
};

/* The kernel discards these attributes after the extension, but gives them to the program. */
static void end_growing_getattr(struct mount_size_telling *telling)
{
    struct growing_getattr *call = REPLICA_ITEM(telling, struct growing_getattr, telling);
    fuse_req_t req = mount_wait_take(&call->wait);
    struct stat status;

    if (req != NULL) {
        mount_attributes_stat(telling->mount, telling->inode, &status);
        fuse_reply_attr(req, &status, 0);
    }

    mount_inodes_leave(&telling->mount->inodes, telling->inode);
    mount_wait_end(&call->wait, 0);
    free(call);
}

static void start_growing_getattr(struct mount_wait *wait)
{
    mount_size_tell(&((struct growing_getattr *)wait)->telling);
}

static void begin_growing_getattr(fuse_req_t req, const struct mount_inode *inode)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct growing_getattr *call = calloc(1, sizeof *call);
    if (call == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }

    call->telling = (struct mount_size_telling){.mount = mount,
                                                .inode = mount_inodes_use(&mount->inodes, inode->number),
                                                .done = end_growing_getattr};
    mount_wait_begin(&call->wait, req, start_growing_getattr);
}

/* One that has no name any more, or another version under it, is as it was last seen. */
void mount_lookup_on_getattr(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);
    const uint64_t term = mount_cache_term(mount);
    struct stat status;
    if (inode == NULL) {
        fuse_reply_err(req, ESTALE);
        return;
    }

    const int rv = mount_lookup_at(mount, inode, NULL);
    if (info == NULL)
        mount_size_note_check(mount, inode);

    if (rv != 0 && rv != REPLICA_E_STALE && rv != REPLICA_E_EXPIRED /* The snapshot is lost. */) {
        fuse_reply_err(req, mount_attributes_errno(rv));
    } else if (mount_size_is_due(mount, inode, false)) {
        begin_growing_getattr(req, inode);
    } else {
        mount_attributes_stat(mount, inode, &status);
        fuse_reply_attr(req, &status, mount_cache_attributes_s(mount, term, inode));
    }
    mount_inodes_leave(&mount->inodes, inode);
}

int mount_lookup_for(fuse_req_t req, fuse_ino_t number, struct replica_version *version)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);
    int rv = REPLICA_E_STALE;
    if (inode != NULL) {
        rv = mount_lookup_at(mount, inode, version);
        mount_inodes_leave(&mount->inodes, inode);
    }
    if (rv != 0)
        fuse_reply_err(req, mount_attributes_errno(rv));
    return rv;
}

void mount_lookup_on_readlink(fuse_req_t req, fuse_ino_t number)
{
    struct replica_version version;
    char target[REPLICA_SYMLINK_MAX + 1];
    replica_version_init(&version);
    if (mount_lookup_for(req, number, &version) == 0) {
        memcpy(target, version.entry.target, version.entry.target_size);
        target[version.entry.target_size] = '\0';
        fuse_reply_readlink(req, target);
    }
    replica_version_close(&version);
}

void mount_lookup_on_statfs(fuse_req_t req, fuse_ino_t number)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct statvfs figures;
    (void)number;
    pthread_mutex_lock(&mount->lock);
    figures = mount->figures;
    pthread_mutex_unlock(&mount->lock);
    fuse_reply_statfs(req, &figures);
}
