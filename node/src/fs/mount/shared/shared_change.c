/* Changes of names and attributes in a shared mount. Each is committed before its reply (GOSSIP_PEER_CHANGE).
 *
 * The core may run an edit several times, and undo it. No picture is taken meanwhile, so programs never see that, and the
 * inodes follow only with the picture that shows the committed change.
 *
 * If the node ends before the reply, the kernel sends the request to the next one. The journal has the id of the commit, by
 * which that node tells whether the change has happened. */
#include "fs/mount/edits/edit.h"
#include "fs/mount/kernel/interrupt.h"
#include "fs/mount/resume/requests.h"
#include "fs/mount/shared/shared.h"
#include "fs/mount/shared/shared_dentries.h"
#include "fs/mount/shared/shared_rest.h"

#include "replica/error.h"
#include "replica/view_shared.h"
#include "replica/volume.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* Times that a change starts again to merge the files that it moves. After that it fails. */
#define RESTARTS_MAX 16

struct change {
    struct mount_wait wait;
    struct replica_link link; /* among mount->shared.tentative */
    struct mount_edit *edit;
    struct record_commit earlier; /* of the last node */
    struct replica_id commit;     /* that was last saved */
    struct replica_id proposed;   /* the same, also if it needs no saving */
    int edit_code;                /* of the last run */
    unsigned restarts;
    bool is_committed;
};

static bool has_happened(const struct change *change)
{
    const struct node_mount *mount = change->wait.mount;
    const struct replica_volume *volume =
        change->earlier.id == 0 ? NULL
                                : gossip_peer_volume(node_get_peer(mount->node), &mount->origin.volume);
    struct replica_dot dot;
    return volume != NULL && replica_volume_find(volume, &change->earlier.commit,
                                                 &replica_volume_state(volume)->applied, &dot) == 0;
}

/* If the last node has proposed the change, it had committed these files. Their inodes may now have outdated names, under which a
 * lookup would take them for other files. */
static struct mount_shared_moved find_moved(const struct change *change)
{
    struct mount_edit *edit = change->edit;
    struct mount_shared_moved moved = {0};
    if (change->earlier.id != 0 || edit->mount->mounts->is_stopped)
        return moved;
    if ((edit->intent == MOUNT_INTENT_LINK && mount_edit_locate(edit, NULL, &moved.paths[0]) == 0) ||
        (edit->intent == MOUNT_INTENT_RENAME && mount_edit_path(edit, &moved.paths[0]) == 0))
        moved.n++;
    if (edit->intent == MOUNT_INTENT_RENAME && edit->flags & RENAME_EXCHANGE &&
        mount_edit_target_path(edit, &moved.paths[moved.n]) == 0)
        moved.n++;
    return moved;
}

/* Programs may have written again since start_change committed their files. */
static int check_moved(const struct change *change, struct replica_view *view)
{
    const struct mount_shared_moved moved = find_moved(change);
    return moved.n == 0 ? 0 : mount_shared_rest_check_moved(change->edit->mount, view, &moved);
}

/* An edit that has returned AGAIN is half done, so an interrupt does not end it. It does not use its request any more. */
static int run_change(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct change *change = context;
    struct mount_edit *edit = change->edit;
    replica_list_remove(&edit->mount->shared.tentative, &change->link);
    if (change->edit_code != REPLICA_E_AGAIN && has_happened(change)) {
        edit->argument = change->earlier.argument;
        change->edit_code = 0;
    } else if (change->edit_code != REPLICA_E_AGAIN && change->wait.req == NULL) {
        change->edit_code = EINTR;
    } else if (change->edit_code == REPLICA_E_AGAIN || (change->edit_code = check_moved(change, view)) == 0) {
        change->edit_code = edit->run(edit, view, log);
    }
    if (change->edit_code == 0)
        replica_list_append(&edit->mount->shared.tentative, &change->link);
    return change->edit_code;
}

static void save_commit(struct change *change, const struct replica_id *commit)
{
    const struct mount_edit *edit = change->edit;
    change->proposed = *commit;
    if (change->wait.req == NULL || edit->intent == MOUNT_INTENT_NONE ||
        replica_id_equal(&change->commit, commit) || has_happened(change))
        return;
    change->commit = *commit;
    mount_requests_set_commit(
        edit->mount,
        &(struct record_commit){.id = edit->request, .argument = edit->argument, .commit = *commit});
}

void mount_shared_change_stepped(struct node_mount *mount, const struct replica_view *view)
{
    const struct replica_view_info *info = replica_view_info(view);
    const bool is_kept = replica_view_shared_kept(view) != mount->shared.kept;
    mount->shared.kept = replica_view_shared_kept(view);
    REPLICA_LIST_EACH (struct change, change, &mount->shared.tentative, link) {
        change->is_committed |= is_kept;
        if (!replica_view_shared_is_tentative(view) && !change->is_committed)
            replica_list_remove(&mount->shared.tentative, &change->link);
        else if (info->commit != REPLICA_COMMIT_NONE && !change->is_committed)
            save_commit(change, &info->commit_id);
    }
}

void mount_shared_change_show(struct node_mount *mount)
{
    REPLICA_LIST_EACH (struct change, change, &mount->shared.tentative, link) {
        struct record_intent intent = mount_edit_intent(change->edit);
        if (!change->is_committed)
            continue;
        replica_list_remove(&mount->shared.tentative, &change->link);
        if (change->wait.req == NULL) /* It has had its reply. */
            intent.request = 0;
        else if (mount->shared.dentries != NULL)
            mount_shared_dentries_apply(mount, &intent, change->edit->name, change->edit->new_name);
        if (intent.kind != MOUNT_INTENT_NONE)
            mount_intent_apply(mount, &intent, change->edit->name, change->edit->new_name);
    }
}

/* It is empty if the inode has no name any more. */
static struct replica_path path_of(struct mount_edit *edit)
{
    struct replica_path path;
    const int rv = edit->parent != NULL
                       ? mount_edit_path(edit, &path)
                       : mount_inodes_path(&edit->mount->inodes, edit->inode, NULL, edit->text, &path);
    return rv == 0 ? path : (struct replica_path){"", 0};
}

static void start_change(struct mount_wait *wait);

/* After an unknown outcome, the inodes learn of the change as of another node's. */
static void on_changed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct change *change = context;
    struct mount_edit *edit = change->edit;
    if (!final)
        return;
    replica_list_remove(&edit->mount->shared.tentative, &change->link);
    if (code == REPLICA_E_INDETERMINATE)
        edit->mount->shared.unfollowed = change->proposed;
    if (code == REPLICA_E_CONFLICT && change->restarts++ < RESTARTS_MAX) {
        start_change(&change->wait);
        return;
    }
    if (code != change->edit_code || code == REPLICA_E_CONFLICT)
        mount_shared_report(edit->mount, path_of(edit), code, result, n);
    if (mount_wait_take(&change->wait) != NULL)
        edit->done(edit, code == REPLICA_E_CONFLICT ? REPLICA_E_IO : code);
    mount_edit_free(edit);
    mount_wait_end(&change->wait, 0);
    free(change);
}

static void request_change(void *context, int code)
{
    struct mount_wait *wait = context;
    struct node_mount *mount = wait->mount;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_CHANGE,
                                                .view = mount->origin.view,
                                                .timeout_ms = mounts_read_timeout_ms(mount),
                                                .edit = run_change,
                                                .context = wait};
    if (code != 0 || mount->mounts->is_stopped)
        on_changed(wait, mount->mounts->is_stopped ? REPLICA_E_CANCELLED : code, NULL, 0, true);
    else
        node_request(mount->node, &request, on_changed, wait);
}

/* If the commit of a file has an unknown outcome, the rename has still not happened. */
static void on_files_committed(void *context, int code)
{
    request_change(context, code == REPLICA_E_INDETERMINATE ? REPLICA_E_UNAVAILABLE : code);
}

static void start_change(struct mount_wait *wait)
{
    const struct mount_shared_moved moved = find_moved((struct change *)wait);
    if (moved.n > 0)
        mount_shared_rest_commit_moved(wait->mount, &moved, on_files_committed, wait);
    else
        request_change(wait, 0);
}

void mount_shared_change_begin(struct mount_edit *edit)
{
    struct change *change = malloc(sizeof *change);
    if (change == NULL) {
        edit->done(edit, REPLICA_E_NOMEM);
        mount_edit_free(edit);
        return;
    }
    *change = (struct change){.edit = edit};
    if (edit->intent != MOUNT_INTENT_NONE)
        change->earlier = mount_requests_commit(edit->mount, edit->request);
    mount_wait_begin(&change->wait, edit->req, start_change);
}
