#include "fs/mount/shared/shared_rest.h"

#include "fs/mount/edits/saves.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/snapshot/shown.h"

#include "replica/error.h"
#include "replica/view_select.h"
#include "replica/view_shared.h"

#include <stdlib.h>
#include <string.h>

#define MOVED_NAMES_MAX                                                                                      \
    16000 /* A directory without an unfinished file moves name by name up to this size too. */

struct rest {
    struct node_mounts *mounts;
    struct replica_id view;
    struct node_mount *mount; /* kept; NULL: it has ended meanwhile */
    struct mount_writable files;
    size_t left;
    int code;
    void (*done)(void *context, int code);
    void *context;
};

/* The commit of one file. */
struct part {
    struct rest *rest;
    struct mount_shared_waiter waiter;
    size_t size;
    char path[];
};

struct node_mount *mount_shared_rest_find(const struct node_mounts *mounts, const struct replica_id *view)
{
    struct node_mount *mount = mounts->is_stopped ? NULL : mounts_find_view(mounts, view);
    return mount != NULL && mount->options.shared && mount->picture != NULL ? mount : NULL;
}

static void count_down(struct rest *rest, int code)
{
    rest->code = rest->code != 0 ? rest->code : code;
    if (--rest->left > 0)
        return;
    if (rest->mount != NULL)
        mount_inodes_leave_writable(&rest->mount->inodes, &rest->files);
    rest->done(rest->context, rest->code);
    if (rest->mount != NULL)
        mounts_let_go(rest->mount);
    free(rest);
}

static void end_part(struct part *part, int code)
{
    struct rest *rest = part->rest;
    free(part);
    count_down(rest, code);
}

static void on_file_committed(struct mount_shared_waiter *waiter, int code)
{
    end_part(waiter->context, code);
}

static void on_path_committed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct part *part = context;
    if (!final)
        return;
    if (part->rest->mount != NULL)
        mount_shared_report(part->rest->mount, (struct replica_path){part->path, part->size}, code, result,
                            n);
    end_part(part, code);
}

/* Without an inode, the last writer wins. Errors: NOMEM. */
static int begin_part(struct rest *rest, struct mount_inode *inode, struct replica_path path)
{
    struct part *part = malloc(sizeof *part + path.size + 1);
    if (part == NULL)
        return REPLICA_E_NOMEM;
    *part = (struct part){
        .rest = rest, .waiter = {.done = on_file_committed, .context = part}, .size = path.size};
    memcpy(part->path, path.text, path.size);
    part->path[path.size] = '\0';
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_PUBLISH, .view = rest->view, .path = {part->path, part->size}};
    rest->left++;
    if (inode != NULL)
        mount_shared_files_publish(rest->mount, inode, &part->waiter);
    else
        node_request(rest->mounts->node, &request, on_path_committed, part);
    return 0;
}

static bool locate(struct node_mount *mount, struct mount_inode *inode, char *ret_text,
                   struct replica_path *ret_path)
{
    return mount_lookup_locate(mount, inode, NULL, ret_text, ret_path) == 0;
}

static bool has_inode(const struct rest *rest, struct replica_view *view, struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version version = {0}, other = {0};
    struct replica_path own;
    const bool is_linked =
        replica_view_lookup(view, path, &version) == 0 && !replica_id_is_zero(&version.object);
    bool has = false;
    for (size_t i = 0; !has && i < rest->files.n; i++)
        if (locate(rest->mount, rest->files.inodes[i], text, &own))
            has = (own.size == path.size && memcmp(own.text, path.text, path.size) == 0) ||
                  (is_linked && replica_view_lookup(view, own, &other) == 0 &&
                   replica_id_equal(&other.object, &version.object));
    replica_version_close(&version);
    replica_version_close(&other);
    return has;
}

/* Finds files that were written through the API, or by an earlier mount. */
static int visit_dirty(void *context, const struct replica_target_name *name)
{
    struct rest *rest = context;
    struct replica_view *view = replica_view_find(mounts_views(rest->mounts), &rest->view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path = name->path;
    if (name->target == REPLICA_TARGET_OBJECT &&
        replica_view_links_find(view, &name->object, text, &path) != 0)
        return 0;
    const int rv = replica_view_select_base(view, path, NULL);
    return (rv == 0 || rv == REPLICA_E_BUSY) && !has_inode(rest, view, path) ? begin_part(rest, NULL, path)
                                                                             : 0;
}

static int begin_parts(struct rest *rest, struct replica_view *view, bool spares_saves)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    int rv = mount_shared_files_hold(rest->mount, &rest->files);
    if (rv == 0 && replica_view_info(view)->dirty > 0)
        rv = replica_view_shared_each_dirty(view, REPLICA_TARGET_PATH, visit_dirty, rest);
    if (rv == 0 && replica_view_info(view)->dirty > 0)
        rv = replica_view_shared_each_dirty(view, REPLICA_TARGET_OBJECT, visit_dirty, rest);
    for (size_t i = 0; rv == 0 && i < rest->files.n; i++) {
        struct mount_inode *inode = rest->files.inodes[i];
        if (spares_saves && mount_saves_is_spared(rest->mount, inode))
            continue;
        if (locate(rest->mount, inode, text, &path))
            rv = begin_part(rest, inode, path);
    }
    return rv;
}

void mount_shared_rest_commit(struct node_mounts *mounts, const struct replica_id *view, bool spares_saves,
                              void (*done)(void *context, int code), void *context)
{
    struct replica_views *views = mounts_views(mounts);
    struct replica_view *found = views == NULL ? NULL : replica_view_find(views, view);
    if (found == NULL || mounts_view_is_idle(replica_view_info(found))) {
        done(context, 0);
        return;
    }
    struct rest *rest = malloc(sizeof *rest);
    if (rest == NULL) {
        done(context, REPLICA_E_NOMEM);
        return;
    }
    *rest = (struct rest){.mounts = mounts,
                          .view = *view,
                          .mount = mount_shared_rest_find(mounts, view),
                          .left = 1,
                          .done = done,
                          .context = context};
    if (rest->mount != NULL)
        mounts_keep(rest->mount);
    count_down(rest, rest->mount != NULL  ? begin_parts(rest, found, spares_saves)
                     : mounts->is_stopped ? REPLICA_E_CANCELLED
                                          : begin_part(rest, NULL, (struct replica_path){"", 0}));
}

static bool is_moved(struct node_mount *mount, struct mount_inode *inode,
                     const struct mount_shared_moved *moved, char *ret_text, struct replica_path *ret_path)
{
    if (!locate(mount, inode, ret_text, ret_path))
        return false;
    for (const struct replica_path *path = moved->paths; path < moved->paths + moved->n; path++)
        if (replica_path_is_below(*ret_path, *path) ||
            replica_bytes_compare(ret_path->text, ret_path->size, path->text, path->size) == 0)
            return true;
    return false;
}

int mount_shared_rest_check_moved(struct node_mount *mount, struct replica_view *view,
                                  const struct mount_shared_moved *moved)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    struct mount_writable files;
    int rv = mount_shared_files_hold(mount, &files);
    for (size_t i = 0; rv == 0 && i < files.n; i++)
        if (is_moved(mount, files.inodes[i], moved, text, &path)) {
            rv = replica_view_select_base(view, path, NULL);
            rv = rv == 0 ? REPLICA_E_CONFLICT : rv == REPLICA_E_NOTFOUND ? 0 : rv;
        }
    mount_inodes_leave_writable(&mount->inodes, &files);
    return rv;
}

/* The change then commits the file's previous version under its new name. If another node has changed the file too,
 * the two must be merged first, and only a commit does that. */
static bool moves_unfinished(struct node_mount *mount, const struct mount_inode *inode,
                             struct replica_path path)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);

    return view != NULL && mount_saves_is_movable(mount, inode) &&
           replica_view_select_base(view, path, NULL) == REPLICA_E_NOTFOUND;
}

/* A directory with an unfinished file moves name by name, and all of that must fit into one commit. */
static bool is_too_large(struct node_mount *mount, const struct mount_shared_moved *moved)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    bool is_large = false;

    for (size_t i = 0; i < moved->n && view != NULL && !is_large; i++)
        (void)replica_view_holds_more(view, moved->paths[i], MOVED_NAMES_MAX, &is_large);
    return is_large;
}

void mount_shared_rest_commit_moved(struct node_mount *mount, const struct mount_shared_moved *moved,
                                    void (*done)(void *context, int code), void *context)
{
    struct rest *rest = malloc(sizeof *rest);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path own;
    if (rest == NULL) {
        done(context, REPLICA_E_NOMEM);
        return;
    }
    *rest = (struct rest){.mounts = mount->mounts,
                          .view = mount->origin.view,
                          .mount = mount,
                          .left = 1,
                          .done = done,
                          .context = context};
    mounts_keep(mount);
    int rv = mount_shared_files_hold(mount, &rest->files);
    for (size_t i = 0; rv == 0 && i < rest->files.n; i++)
        if (is_moved(mount, rest->files.inodes[i], moved, text, &own) &&
            (!moves_unfinished(mount, rest->files.inodes[i], own) || is_too_large(mount, moved)))
            rv = begin_part(rest, rest->files.inodes[i], own);
    count_down(rest, rv);
}
