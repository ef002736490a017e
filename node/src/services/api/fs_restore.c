/* fs.restore: a directory that was removed comes back with all that was in it, read from the volume as it was
 * right before. No bytes move. */
#include "replica/identity.h"
#include "services/api/fs.h"

#include "replica/history.h"
#include "replica/map_time.h"

#include <stdlib.h>

struct restoring {
    struct api_call *call;
    struct api_path path;
    struct api_at at; /* the commit that removed it */
    struct api_walk walk;
    uint64_t count, kept;
    size_t
        made_size; /* of the path of the topmost directory in the walk that was put back; 0: there is none */
    /* of a step */
    struct replica_view *in;
    struct replica_kv_batch *log;
};

static int put_as_new_object(struct restoring *restoring, struct replica_path path,
                             struct replica_version version)
{
    struct replica_buffer xattrs = {0};
    struct replica_id seed;
    api_random_id(&seed);
    int rv = replica_identity_renew(&version.entry, &seed, path, &xattrs);
    if (rv == 0)
        rv = replica_view_put_back(restoring->in, path, &version, restoring->log);
    replica_buffer_close(&xattrs);
    return rv;
}

/* What is there now stays, with all that is below it. */
static int put_back(void *context, struct replica_path path, const struct replica_version *version)
{
    struct restoring *restoring = context;
    struct replica_version now;
    bool merges;
    int rv;
    if (api_call_is_gone(restoring->call))
        return REPLICA_E_CANCELLED;
    replica_version_init(&now);
    rv = replica_view_lookup(restoring->in, path, &now);
    merges =
        rv == 0 && now.entry.kind == REPLICA_KIND_DIRECTORY && version->entry.kind == REPLICA_KIND_DIRECTORY;
    replica_version_close(&now);
    if (rv == 0 || rv == REPLICA_E_NOTDIR) {
        restoring->kept += !merges;
        return 0;
    }
    if (rv == REPLICA_E_NOTFOUND)
        rv = put_as_new_object(restoring, path, *version);
    if (rv != 0)
        return rv;
    restoring->count++;
    if (version->entry.kind == REPLICA_KIND_DIRECTORY && restoring->made_size == 0)
        restoring->made_size = path.size;
    return !replica_id_is_zero(&version->object) || restoring->log->bytes.size > EDIT_BYTES_MAX ? WALK_STOP
                                                                                                : 0;
}

/* A directory that was put back gets its old mtime after its last name, which would change it. */
static int put_time_back(void *context, struct replica_path path)
{
    struct restoring *restoring = context;
    const struct replica_view_options *options = &replica_view_info(restoring->in)->options;
    const struct replica_volume *volume = gossip_peer_volume(api_peer(restoring->call), &options->volume);
    struct replica_version version = {0};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;

    if (restoring->made_size == 0 || volume == NULL)
        return 0;
    if (path.size == restoring->made_size)
        restoring->made_size = 0;

    int rv = replica_path_join(options->sub, path, text, &full);
    if (rv == 0)
        rv = replica_view_lookup(restoring->in, path, &version);
    if (rv == 0)
        rv = replica_map_time_get(replica_volume_map(volume), full, restoring->walk.apply_seq, &version.time);
    if (rv == 0 && version.entry.kind == REPLICA_KIND_DIRECTORY) {
        version.entry.mtime_ns = replica_version_mtime_ns(&version);
        rv = replica_view_put(restoring->in, path, &version.entry, restoring->log);
    }

    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv; /* Another caller has removed it again. */
}

/* Removals between which the path showed nothing else were made at the same time, by writers that did not see
 * each other. They are visited as a group. */
struct removals {
    const struct replica_id *asked; /* the commit that the caller names */
    bool found;                     /* it is in this group */
    struct replica_id first;        /* the commit of the group that was applied first … */
    uint64_t first_seq;             /* … and its place in that order; 0: the group has none yet */
};

/* The newest version comes first. One that was shown ends the group in hand: if that has the removal asked
 * for, so does the search. */
static int visit_removal(void *context, const struct replica_version *version)
{
    struct removals *removals = context;
    if (!version->tombstone) {
        if (!version->lost && !removals->found)
            removals->first_seq = 0;
        return !version->lost && removals->found;
    }
    removals->found = removals->found || replica_id_equal(&version->stamp.commit, removals->asked);
    if (version->entry.kind == REPLICA_KIND_DIRECTORY &&
        (removals->first_seq == 0 || version->apply_seq < removals->first_seq)) {
        removals->first = version->stamp.commit;
        removals->first_seq = version->apply_seq;
    }
    return 0;
}

/* Of several removals at the same time only the first one to be applied found something there, so what comes
 * back is what was there before that. */
static int find_removal(struct restoring *restoring, struct replica_version *ret_removal)
{
    struct removals removals = {.asked = &restoring->at.commit};
    int rv = replica_view_lookup_history(restoring->in, restoring->path.path, visit_removal, &removals);
    if (rv < 0)
        return rv;
    return !removals.found || removals.first_seq == 0
               ? REPLICA_E_NOTFOUND
               : replica_view_lookup_by_commit(restoring->in, restoring->path.path, &removals.first,
                                               ret_removal);
}

/* A removed directory's last version still has its entry. */
static int begin_restoring(struct restoring *restoring)
{
    struct replica_version removal;
    int rv;
    replica_version_init(&removal);
    rv = find_removal(restoring, &removal);
    if (rv == 0)
        rv = put_back(restoring, restoring->path.path, &removal);
    if (rv >= 0) {
        api_fs_walk_init(&restoring->walk, &restoring->path);
        restoring->walk.apply_seq = removal.apply_seq - 1;
        restoring->walk.context = restoring;
        restoring->walk.enter = put_back;
        restoring->walk.leave = put_time_back;
        rv = restoring->kept > 0 ? REPLICA_E_EXISTS : REPLICA_E_AGAIN;
    }
    replica_version_close(&removal);
    return rv;
}

static int edit_restore(void *state, struct replica_view *view, struct replica_kv_batch *log)
{
    struct restoring *restoring = state;
    const struct replica_id *id = &replica_view_info(view)->options.volume;
    const struct replica_volume *volume = gossip_peer_volume(api_peer(restoring->call), id);
    int rv;
    restoring->in = view;
    restoring->log = log;
    rv =
        restoring->walk.enter == NULL ? begin_restoring(restoring) : api_fs_walk_step(&restoring->walk, view);
    if (rv != 0 && rv != REPLICA_E_AGAIN)
        return rv;
    return volume == NULL || replica_volume_whole_from(volume) > restoring->walk.apply_seq ? REPLICA_E_STALE
                                                                                           : rv;
}

static void reply_restored(struct api_call *call)
{
    const struct restoring *restoring = call->state;
    const struct api_path *path = &restoring->path;
    if (call->code == REPLICA_E_STALE)
        api_call_fail(call, call->code,
                      "/%s: this node no longer retains the whole directory; restore its files by name",
                      path->text);
    else if (call->code == REPLICA_E_EXISTS)
        api_call_fail(call, call->code, "/%s: another entry now exists at this path", path->text);
    else if (call->code == REPLICA_E_NOTFOUND)
        api_call_fail(call, call->code, "/%s: that commit did not remove a directory there", path->text);
    else if (call->code != 0)
        api_fs_fail_path(call, path->path, call->code, call->answer, call->answer_n);
    if (call->code != 0)
        return;
    api_pack_uint(&call->result, "count", restoring->count);
    api_pack_uint(&call->result, "kept", restoring->kept);
    api_call_reply(call);
}

void api_fs_restore(struct api_call *call)
{
    struct restoring *restoring = api_call_state(call, sizeof *restoring, free);
    API_TASK (call) {
        restoring->call = call;
        if (API_PARAMS(call, API_PATH("path", &restoring->path, API_REQUIRED)) != 0 ||
            api_fs_get_at(call, &restoring->at) != 0)
            return;
        API_AWAIT(call, api_fs_run_edit(call, edit_restore));
        reply_restored(call);
    }
}
