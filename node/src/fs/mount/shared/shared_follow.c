#include "fs/mount/shared/shared_follow.h"

#include "fs/mount/calls/opened.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/view_select.h"
#include "replica/view_shared.h"

#include <stdlib.h>
#include <string.h>

static uint64_t identity_of(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const uint64_t identity = mount_shared_follow_identity(inode);
    pthread_mutex_unlock(&mount->inodes.lock);
    return identity;
}

static struct replica_view *view_of(struct node_mount *mount)
{
    return mount->mounts->is_stopped ? NULL
                                     : replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
}

bool mount_shared_follow_is_due(struct node_mount *mount, const struct mount_inode *inode,
                                struct replica_path path)
{
    struct replica_view *view = view_of(mount);
    struct replica_view_displaced displaced;
    return view != NULL && path.size > 0 && replica_view_select_displaced(view, path, &displaced) == 0 &&
           displaced.identity == identity_of(mount, inode);
}

struct search {
    struct node_mount *mount;
    const struct mount_inode *inode;
    char *text;
};

static int visit_dirty(void *context, const struct replica_target_name *name)
{
    const struct search *search = context;
    if (!mount_shared_follow_is_due(search->mount, search->inode, name->path))
        return 0;
    memcpy(search->text, name->path.text, name->path.size);
    search->text[name->path.size] = '\0';
    return REPLICA_E_EXISTS;
}

int mount_shared_follow_find(struct node_mount *mount, const struct mount_inode *inode, char *ret_text,
                             struct replica_path *ret_path)
{
    struct replica_view *view = view_of(mount);
    struct search search = {mount, inode, ret_text};
    if (view == NULL ||
        replica_view_shared_each_dirty(view, REPLICA_TARGET_PATH, visit_dirty, &search) != REPLICA_E_EXISTS)
        return REPLICA_E_STALE;
    *ret_path = (struct replica_path){ret_text, strlen(ret_text)};
    return 0;
}

/* The edit */

/* While may_merge is set, the inode would stand for any file at its name. */
static void set_may_merge(struct node_mount *mount, struct mount_inode *inode, bool may_merge)
{
    pthread_mutex_lock(&mount->inodes.lock);
    inode->may_merge = may_merge;
    pthread_mutex_unlock(&mount->inodes.lock);
}

/* An empty file has no data to lose, unless its creation is the loss. Lock files are truncated and removed all the time. */
static int discard(struct mount_shared_follow *follow, const struct replica_view_displaced *displaced,
                   struct replica_view *view, struct replica_kv_batch *log)
{
    struct node_mount *mount = follow->waiter->mount;
    struct mount_inode *inode = follow->waiter->inode;
    const bool is_open = mount_file_is_open(mount, inode) && mount_file_open(mount, inode, false) == 0;
    struct stat status;
    if (is_open)
        node_file_pause(inode->file);
    mount_attributes_stat(mount, inode, &status);
    follow->has_data = status.st_size > 0 || displaced->is_creation;
    const int rv = replica_view_shared_revert(view, follow->path, log);
    if (rv == 0)
        mount_inodes_names_make_stale(&mount->inodes, inode, false);
    if (is_open)
        mount_file_close(mount, inode, false);
    return rv;
}

/* Displaced writes, each of which belongs at the path of the next. */
struct chain {
    size_t n;
    struct mount_shared_follow *files[MOUNT_SHARED_CYCLE_MAX];
    struct replica_view_displaced displaced[MOUNT_SHARED_CYCLE_MAX];
    struct replica_path paths[MOUNT_SHARED_CYCLE_MAX + 1];
};

static bool extend_chain(struct chain *chain, struct mount_shared_follow *file)
{
    if (file == NULL || file->last_path == NULL)
        return false;
    chain->files[chain->n++] = file;
    chain->paths[chain->n] = (struct replica_path){file->last_path, strlen(file->last_path)};
    return true;
}

/* Files that have exchanged their names are in each other's way, so they can only move together. */
static bool close_cycle(struct node_mount *mount, struct replica_view *view, struct chain *chain)
{
    for (;;) {
        const struct replica_path first = chain->paths[0], last = chain->paths[chain->n];
        if (replica_bytes_compare(first.text, first.size, last.text, last.size) == 0)
            return true;
        if (chain->n == MOUNT_SHARED_CYCLE_MAX ||
            replica_view_select_displaced(view, last, &chain->displaced[chain->n]) != 0 ||
            !extend_chain(chain, mount_shared_files_find_follow(mount, chain->displaced[chain->n].identity)))
            return false;
    }
}

static uint64_t identity_at(struct replica_view *view, struct replica_path path)
{
    struct replica_version version = {0};
    const uint64_t identity =
        replica_view_lookup(view, path, &version) == 0 ? mount_xattr_identity(&version.entry) : 0;
    replica_version_close(&version);
    return identity;
}

static int move_chain(struct node_mount *mount, struct replica_view *view, struct chain *chain,
                      struct replica_kv_batch *log)
{
    int rv = replica_view_select_follow(view, chain->paths, chain->n, log);
    if (rv == REPLICA_E_BUSY) {
        chain->files[0]->blocker = identity_at(view, chain->paths[1]);
        if (close_cycle(mount, view, chain))
            rv = replica_view_select_follow(view, chain->paths, chain->n, log);
        rv = rv == REPLICA_E_MISMATCH ? REPLICA_E_BUSY : rv; /* It is another file that is gone. */
    }
    for (size_t i = 0; rv == 0 && i < chain->n; i++) {
        struct mount_shared_follow *file = chain->files[i];
        file->new_path = file->last_path;
        file->last_path = NULL;
        file->next_moved = chain->files[(i + 1) % chain->n];
        if (chain->displaced[i].base.entry.kind != 0)
            file->base = chain->displaced[i].base;
        set_may_merge(mount, file->inode, false);
    }
    return rv;
}

static int run_edit(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct mount_shared_follow *follow = context;
    struct node_mount *mount = follow->waiter->mount;
    struct chain chain = {.paths = {follow->path}};
    int rv = follow->has_moved || follow->new_path != NULL
                 ? REPLICA_E_NOTFOUND
                 : replica_view_select_displaced(view, follow->path, &chain.displaced[0]);
    if (rv != 0) /* AGAIN would repeat the edit. */
        return rv == REPLICA_E_BUSY ? REPLICA_E_NOTFOUND : rv;
    rv = extend_chain(&chain, follow) ? move_chain(mount, view, &chain, log) : REPLICA_E_MISMATCH;
    if (rv == REPLICA_E_MISMATCH && (rv = discard(follow, &chain.displaced[0], view, log)) == 0)
        set_may_merge(mount, follow->inode, false);
    return rv;
}

/* A lookup may have given the new name to another inode meanwhile. */
static void rename_inode(struct node_mount *mount, struct mount_inode *inode, const char *text)
{
    struct mount_inodes *inodes = &mount->inodes;
    struct replica_path dir, last;
    replica_path_split((struct replica_path){text, strlen(text)}, &dir, &last);
    struct mount_inode *parent = mount_lookup_path(mount, dir);
    if (parent == NULL)
        return;
    mount_inodes_names_drop(inodes, inode);
    mount_inodes_names_link(inodes, inode, parent, last.text);
    mount_inodes_leave(inodes, parent);
}

void mount_shared_follow_finish_move(struct node_mount *mount, struct mount_shared_follow *follow)
{
    for (; follow->new_path != NULL; follow = follow->next_moved) {
        rename_inode(mount, follow->inode, follow->new_path);
        set_may_merge(mount, follow->inode, true);
        follow->has_moved = true;
        free(follow->new_path);
        follow->new_path = NULL;
    }
}

static void on_edited(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct mount_shared_follow *follow = context;
    struct mount_shared_waiter *waiter = follow->waiter;
    (void)result;
    (void)n;
    if (!final)
        return;
    mount_shared_follow_finish_move(waiter->mount, follow);
    if (code == 0 && follow->has_data && !follow->has_moved) {
        follow->is_lost = true;
        code = REPLICA_E_STALE;
    }
    waiter->done(waiter, code == REPLICA_E_NOTFOUND ? REPLICA_E_AGAIN : code);
}

void mount_shared_follow_begin(struct mount_shared_follow *follow, struct node_mount *mount,
                               struct mount_inode *inode, struct replica_path path,
                               struct mount_shared_waiter *waiter)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_EDIT, .view = mount->origin.view, .edit = run_edit, .context = follow};
    waiter->mount = mount;
    waiter->inode = inode;
    follow->waiter = waiter;
    follow->path = path;
    node_request(mount->node, &request, on_edited, follow);
}
