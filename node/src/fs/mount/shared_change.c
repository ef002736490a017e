/* Changes of names and attributes in a shared mount. Each is committed before its reply. */
#include "fs/mount/edit.h"
#include "fs/mount/interrupt.h"
#include "fs/mount/shared.h"

#include "replica/error.h"

#include <errno.h>
#include <stdlib.h>

struct change {
    struct mount_wait wait;
    struct mount_edit *edit;
    int edit_code; /* of its last run */
};

static int run_change(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct change *change = context;
    change->edit_code = change->wait.req == NULL ? EINTR : change->edit->run(change->edit, view, log);
    if (change->edit_code == 0)
        mount_edit_declare_intent(change->edit);
    return change->edit_code;
}

static void on_changed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct change *change = context;
    struct mount_edit *edit = change->edit;
    if (!final)
        return;
    if (code != change->edit_code)
        mount_shared_report(edit->mount, edit->text, code, result, n);
    if (mount_wait_take(&change->wait) != NULL)
        edit->done(edit, code);
    mount_edit_free(edit);
    mount_wait_end(&change->wait, 0);
    free(change);
}

static void on_edited(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct change *change = context;
    struct node_mount *mount = change->wait.mount;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = mount->origin.view, .timeout_ms = mounts_read_timeout_ms(mount)};
    if (final && code == 0)
        node_request(mount->node, &request, on_changed, change);
    else
        on_changed(change, code, result, n, final);
}

static void start_change(struct mount_wait *wait)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_EDIT, .view = wait->mount->origin.view, .edit = run_change, .context = wait};
    node_request(wait->mount->node, &request, on_edited, wait);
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
    mount_wait_begin(&change->wait, edit->req, start_change);
}
