/* An edit's way: a thread of the mount makes it, for the kernel's request, and hands it to the loop (mount_edit_begin). The
 * peer calls `run` in a step, which changes the view. Once all readers see that, `done` answers the kernel, and the edit is
 * freed. Until it was handed over, whoever gives up answers and frees it. */
#include "fs/mount/edits/edit.h"
#include "fs/mount/calls/audited.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/snapshot/shown.h"

#include "platform/process/loop_borrow.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

int mount_edit_errno(int code)
{
    return code > 0 ? code : mount_attributes_errno(code);
}

void mount_edit_free(struct mount_edit *edit)
{
    struct mount_inode *held[] = {edit->parent, edit->inode, edit->target};
    if (edit->is_write)
        mount_shared_files_end_write(edit->mount, edit->inode);
    for (size_t i = 0; i < sizeof held / sizeof held[0]; i++)
        if (held[i] != NULL)
            mount_inodes_leave(&edit->mount->inodes, held[i]);
    if (edit->file != NULL)
        node_files_release(&edit->file);
    replica_buffer_close(&edit->bytes);
    replica_buffer_close(&edit->xattrs);
    mounts_let_go(edit->mount);
    free(edit);
}

static int take(struct mount_edit *edit, fuse_ino_t number, const char *name, struct mount_inode **ret_inode,
                char ret_name[REPLICA_NAME_MAX + 1])
{
    if (name != NULL && strlen(name) > REPLICA_NAME_MAX)
        return ENAMETOOLONG;
    if (name != NULL)
        strcpy(ret_name, name);
    *ret_inode = mount_inodes_use(&edit->mount->inodes, number);
    return *ret_inode == NULL ? ESTALE : 0;
}

int mount_edit_make(fuse_req_t req, fuse_ino_t number, const char *name, struct mount_edit **ret_edit)
{
    struct mount_edit *edit = calloc(1, sizeof *edit);
    int error;
    if (edit == NULL)
        return ENOMEM;
    edit->mount = fuse_req_userdata(req);
    edit->req = req;
    edit->request = mount_request;
    mounts_keep(edit->mount);
    replica_buffer_init(&edit->bytes);
    replica_buffer_init(&edit->xattrs);
    error = take(edit, number, name, name == NULL ? &edit->inode : &edit->parent, edit->name);
    if (error == 0)
        *ret_edit = edit;
    else
        mount_edit_free(edit);
    return error;
}

struct mount_edit *mount_edit_new(fuse_req_t req, fuse_ino_t number, const char *name)
{
    struct mount_edit *edit = NULL;
    int error = mount_edit_make(req, number, name, &edit);
    if (error != 0)
        fuse_reply_err(req, error);
    return edit;
}

bool mount_edit_target(struct mount_edit *edit, fuse_ino_t number, const char *name)
{
    int error;
    assert(edit->target == NULL);
    error = take(edit, number, name, &edit->target, edit->new_name);
    if (error == 0)
        return true;
    fuse_reply_err(edit->req, error);
    mount_edit_free(edit);
    return false;
}

static uint64_t number_or_zero(const struct mount_inode *inode)
{
    return inode == NULL ? 0 : inode->number;
}

struct record_intent mount_edit_intent(const struct mount_edit *edit)
{
    return (struct record_intent){.kind = edit->intent,
                                  .argument = edit->argument,
                                  .request = edit->request,
                                  .inode = number_or_zero(edit->inode),
                                  .parent = number_or_zero(edit->parent),
                                  .target = number_or_zero(edit->target)};
}

static int run(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct mount_edit *edit = context;
    const int rv = edit->run(edit, view, log);
    const struct record_intent intent = mount_edit_intent(edit);
    if (rv == 0 && edit->intent != MOUNT_INTENT_NONE)
        mount_intent_declare(edit->mount, &intent, edit->name, edit->new_name);
    return rv;
}

static void answered(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct mount_edit *edit = context;
    (void)result;
    (void)n;
    if (!final)
        return;
    edit->done(edit, code);
    mount_edit_free(edit);
}

static void on_space(struct replica_space_waiter *waiter, int code)
{
    struct mount_edit *edit = waiter->context;
    if (code == 0) /* This may be inside a step. */
        node_loop_post(node_get_loop(edit->mount->node), &edit->post);
    else
        answered(edit, code, NULL, 0, true);
}

static void begin(void *context)
{
    struct mount_edit *edit = context;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_EDIT,
                                                .view = edit->mount->origin.view,
                                                .edit = run,
                                                .context = edit,
                                                .durable = edit->durable};
    char text[256];
    int code = node_space_refuses(edit->mount->node, edit->grows, text, sizeof text);
    const int unrecorded = code == 0 && !edit->is_repeated ? mount_audited_edit(edit) : 0;
    if (edit->is_repeated || unrecorded != 0)
        answered(edit, unrecorded, NULL, 0, true);
    else if (code == 0 && edit->mount->options.shared && !edit->is_data)
        mount_shared_change_begin(edit);
    else if (code == 0)
        node_request_now(edit->mount->node, &request, answered, edit);
    else if (code != REPLICA_E_NOSPACE || !node_make_space(edit->mount->node, &edit->space_waiter))
        answered(edit, code, NULL, 0, true);
}

/* A step that fails the store also answers the last commit of a detached mount, which may join that mount's threads. */
static bool begin_here(struct mount_edit *edit, struct node_loop *loop)
{
    bool is_live;
    if (!node_loop_borrow(loop))
        return false;
    is_live = edit->mount->state == MOUNT_LIVE;
    if (is_live)
        begin(edit);
    node_loop_return(loop);
    return is_live;
}

void mount_edit_begin(struct mount_edit *edit)
{
    struct node_loop *loop = node_get_loop(edit->mount->node);
    assert(edit->run != NULL && edit->done != NULL);
    assert(edit->post.call == NULL); /* once: it is freed with its answer */
    if (edit->req != NULL)
        mount_writers_note(&edit->mount->writers, fuse_req_ctx(edit->req)->uid);
    edit->is_repeated =
        edit->intent != MOUNT_INTENT_NONE && mount_requests_is_applied(edit->mount, edit->request);
    if (edit->mount->options.shared && edit->inode != NULL && edit->target == NULL) {
        edit->is_write =
            mount_shared_files_begin_write(edit->mount, edit->inode, MOUNT_WRITE_ATTRIBUTES) == 0;
        edit->is_data |= edit->is_write || edit->inode->standing == MOUNT_UNLINKED;
    }
    edit->space_waiter = (struct replica_space_waiter){.done = on_space, .context = edit};
    edit->post = (struct node_post){.call = begin, .context = edit};
    if (!begin_here(edit, loop))
        node_loop_post(loop, &edit->post);
}

int mount_edit_locate(struct mount_edit *edit, struct replica_version *version, struct replica_path *ret_path)
{
    assert(edit->inode != NULL);
    return mount_lookup_locate(edit->mount, edit->inode, version, edit->text, ret_path);
}

/* Nothing can be made in a directory that has been removed. */
static int path_in(const struct mount_edit *edit, const struct mount_inode *directory, const char *name,
                   char *ret_text, struct replica_path *ret_path)
{
    const int rv = mount_inodes_path(&edit->mount->inodes, directory, name, ret_text, ret_path);
    return rv == REPLICA_E_STALE && !mount_lookup_is_gone(edit->mount, directory) ? REPLICA_E_NOTFOUND : rv;
}

int mount_edit_path(struct mount_edit *edit, struct replica_path *ret_path)
{
    assert(edit->parent != NULL);
    return path_in(edit, edit->parent, edit->name, edit->text, ret_path);
}

int mount_edit_target_path(struct mount_edit *edit, struct replica_path *ret_path)
{
    assert(edit->target != NULL);
    return path_in(edit, edit->target, edit->new_name, edit->new_text, ret_path);
}
