#include "fs/mount/snapshot/partial.h"

#include "fs/mount/calls/operations.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/interrupt.h"
#include "fs/mount/snapshot/versions.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct deferred {
    struct mount_wait wait;
    struct mount_partial_request request;
    char path[REPLICA_PATH_MAX + 1];
    fuse_req_t req; /* which a worker answers */
    struct node_job job;
};

static void end_deferred(struct deferred *deferred, int error)
{
    mount_wait_end(&deferred->wait, error);
    free(deferred);
}

static void run_again(struct node_job *job)
{
    struct deferred *deferred = REPLICA_ITEM(job, struct deferred, job);
    struct mount_partial_request *request = &deferred->request;
    if (request->names_max == 0)
        mount_lookup_reply(deferred->req, request->directory, request->name, !request->is_release);
    else
        (request->is_plus ? mount_directory_on_readdirplus : mount_directory_on_readdir)(
            deferred->req, request->directory, request->size, request->offset, &request->info);
}

static void end_again(struct node_job *job)
{
    end_deferred(REPLICA_ITEM(job, struct deferred, job), 0);
}

/* The kernel would answer ESTALE with another lookup, so an expired snapshot gives EIO. */
static void on_names(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct deferred *deferred = context;
    struct node_mount *mount = deferred->wait.mount;
    struct node_workers *movers = node_get_movers(mount->node);
    (void)result;
    (void)n;
    if (!final)
        return;
    if (code != 0 || deferred->wait.req == NULL || movers == NULL || mount->mounts->is_stopped ||
        mount->picture == NULL || mount_picture_publish(mount) != 0) {
        end_deferred(deferred, code == REPLICA_E_UNAVAILABLE ? ETIMEDOUT : EIO);
        return;
    }
    deferred->req = mount_wait_take(&deferred->wait);
    deferred->job = (struct node_job){.run = run_again, .done = end_again};
    node_workers_submit(movers, &deferred->job);
}

static void request_names(struct mount_wait *wait)
{
    struct deferred *deferred = (struct deferred *)wait;
    const struct mount_partial_request *asked = &deferred->request;
    struct node_mount *mount = wait->mount;
    struct mount_inode *directory = mount_inodes_use(&mount->inodes, asked->directory);
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_NAMES,
        .timeout_ms = mounts_read_timeout_ms(mount),
        .read = {.after = {asked->name, strlen(asked->name)}, .names_max = asked->names_max}};
    int rv = REPLICA_E_STALE;
    if (directory != NULL) {
        rv = mount_inodes_path(&mount->inodes, directory, asked->names_max == 0 ? asked->name : NULL,
                               deferred->path, &request.read.path);
        mount_inodes_leave(&mount->inodes, directory);
    }
    if (rv != 0 || mount->mounts->is_stopped) {
        end_deferred(deferred, rv != 0 ? ESTALE : EIO);
        return;
    }
    request.view = mount_versions_find_view(mount, &request.read.path);
    node_request(mount->node, &request, on_names, deferred);
}

static void on_release(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    if (final && (code == REPLICA_E_NOTFOUND || code == REPLICA_E_DELETED))
        end_deferred(context, ENOENT);
    else
        on_names(context, code == REPLICA_E_EXISTS ? 0 : code, result, n, final);
}

static void request_release(struct mount_wait *wait)
{
    struct deferred *deferred = (struct deferred *)wait;
    if (wait->mount->mounts->is_stopped)
        end_deferred(deferred, EIO);
    else
        mount_versions_open(wait->mount, deferred->request.name, on_release, deferred);
}

void mount_partial_defer(fuse_req_t req, const struct mount_partial_request *request)
{
    struct deferred *deferred = malloc(sizeof *deferred);
    if (deferred == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    deferred->request = *request;
    mount_wait_begin(&deferred->wait, req, request->is_release ? request_release : request_names);
}

const struct replica_view_options *mount_partial_view(const struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    return view != NULL && replica_view_is_partial(&replica_view_info(view)->options)
               ? &replica_view_info(view)->options
               : NULL;
}

bool mount_partial_is_ahead(const struct node_mount *mount)
{
    const struct replica_view_options *view = mount_partial_view(mount);
    const struct replica_volume *volume =
        gossip_peer_volume(node_get_peer(mount->node), &mount->origin.volume);
    return view != NULL && volume != NULL &&
           !replica_vector_covers(&replica_volume_state(volume)->applied, &view->vector);
}

bool mount_partial_has_settled(const struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    return mount->snapshot == 0 && mount->inodes.reloads_n == 1 && !mount_reload_is_prepared(mount) &&
           !mount->options.shared && view != NULL &&
           !replica_id_is_zero(&replica_view_info(view)->options.partial);
}
