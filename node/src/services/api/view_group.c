/* view.group_commit: one rank's part in a commit that publishes the views of all ranks (struct gossip_group_call).
 *
 *   the volume gets the feature ──▸ the peer gathers the ranks and commits ──▸ the view is reloaded ──▸ answered
 *
 * It is a method of its own because an older node would ignore new parameters of view.commit, and would publish one
 * rank's files. Unlike view.commit it does not retry for lack of space: only all ranks together can try again.
 *
 * A rank whose node has restarted repeats the call with `resume`. Its group may have been published meanwhile, and the name may
 * be in use again, so the rank arrives again only if the view still has its unpublished changes. */
#include "services/api/api_internal.h"
#include "services/api/feature.h"
#include "services/api/message.h"
#include "services/api/methods.h"

#include "replica/view_group.h"
#include "replica/view_leftover.h"
#include "replica/volume.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS                                                                                           \
    600000 /* Ranks write large shards at different speeds, and torch.distributed waits as long. */

#define DECIDED_POLL_MS 100 /* A resumed rank checks this often whether the interrupted attempt has ended. */

struct rank {
    char group[GOSSIP_GROUP_COMMIT_NAME_MAX + 1];
    uint64_t size, rank;
    bool reloads;
    bool is_resumable, resumes;
    uint64_t published; /* The view had completed this many group commits before the rank's first call. */
    uint64_t waited_ms;
    struct replica_message message;
    struct replica_buffer result; /* The peer's answer, once the commit has succeeded. */
};

static void free_rank(void *state)
{
    struct rank *rank = state;
    replica_buffer_close(&rank->result);
    free(rank);
}

static struct gossip_committed committed_of(const struct rank *rank)
{
    return GOSSIP_ANSWER(struct gossip_committed, rank->result.data, rank->result.size);
}

static void reply_reloaded(struct api_call *call)
{
    const struct rank *rank = call->state;
    const struct gossip_committed committed = committed_of(rank);
    char reason[512], commit[33];
    if (call->code == 0) {
        api_view_tell_mounts(call, call->answer, call->answer_n);
        api_view_commit_reply(call, 0, rank->result.data, rank->result.size);
        return;
    }
    /* The reload's own code would say that nothing has happened. */
    node_request_reason(call->code, call->answer, call->answer_n, reason, sizeof reason);
    replica_id_format(&committed.commit, commit);
    api_call_fail(
        call, REPLICA_E_STALE,
        "group %s was published as commit %s, but this view does not show it yet (%s); reload the view, "
        "and do not repeat the commit",
        rank->group, commit, reason);
}

/* Usually this node has applied the commit by now, and then no voter is asked. */
static void reload_committed(struct api_call *call)
{
    const struct rank *rank = call->state;
    const struct replica_volume *volume = api_call_replica(call);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD,
                                          .view = call->view_id,
                                          .volume = call->volume_id,
                                          .mode = GOSSIP_RELOAD_AT_LEAST};
    request.at_least = committed_of(rank).token;
    if (volume != NULL &&
        replica_vector_covers_dot(&replica_volume_state(volume)->applied, &request.at_least.dot))
        request.mode = GOSSIP_RELOAD_LOCAL;
    api_request_await(call, &request);
}

static void arrive(struct api_call *call)
{
    struct rank *rank = call->state;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT,
        .view = call->view_id,
        .message = rank->message,
        .group = {.name = rank->group, .size = (uint32_t)rank->size, .rank = (uint32_t)rank->rank}};
    if (api_is_stopping(call->api)) {
        api_call_fail(call, REPLICA_E_CANCELLED, NULL);
        return;
    }
    api_view_commit_tell_settling(call);
    api_request_await(call, &request);
}

/* Finds the outcome of a call that a restart has interrupted. If the group was published, rank->result is set. AGAIN: the
 * voters have not decided yet. After other errors, the call is answered. */
static int resume(struct api_call *call)
{
    struct rank *rank = call->state;
    const struct replica_view *view = api_call_view(call);
    struct replica_view_group last;
    const int rv = view == NULL ? REPLICA_E_NOTFOUND : replica_view_group_read(view, &last);
    if (rv != 0)
        return api_call_fail(call, rv, NULL);
    if (last.published == rank->published + 1) {
        const struct gossip_committed committed = {
            .token = {.volume = call->volume_id, .epoch = last.dot.actor.epoch, .dot = last.dot},
            .commit = last.commit,
            .ops = last.ops,
            .bytes = last.bytes};
        return replica_buffer_append(&rank->result, &committed, sizeof committed) == 0
                   ? 0
                   : api_call_fail(call, REPLICA_E_NOMEM, NULL);
    }
    const struct replica_view_info *info = replica_view_info(view);
    if (info->commit != REPLICA_COMMIT_NONE && rank->waited_ms < call->timeout_ms)
        return REPLICA_E_AGAIN;
    if (last.published == rank->published && info->commit == REPLICA_COMMIT_NONE &&
        (info->options.flags & REPLICA_VIEW_FRAGMENT))
        return 0;
    return api_call_fail(call, REPLICA_E_INDETERMINATE,
                         "the node has restarted, and does not know whether group %s was published",
                         rank->group);
}

static bool is_group_name(const char *name)
{
    for (const char *c = name; *c != '\0'; c++)
        if (*c < ' ' || *c > '~')
            return false;
    return name[0] != '\0';
}

/* The peer checks the same, but a call that is refused must not switch the feature on. 0, or the call is answered. */
static int check_rank(struct api_call *call, const struct rank *rank, const struct replica_view_info *view)
{
    if (!is_group_name(rank->group))
        api_call_fail(call, REPLICA_E_INVALID,
                      "the name of a group must have 1 to %d printable ASCII characters",
                      GOSSIP_GROUP_COMMIT_NAME_MAX);
    else if (rank->size == 0 || rank->size > GOSSIP_GROUP_COMMIT_SIZE_MAX)
        api_call_fail(call, REPLICA_E_INVALID, "the size of a group must be from 1 to %d, not %llu",
                      GOSSIP_GROUP_COMMIT_SIZE_MAX, (unsigned long long)rank->size);
    else if (rank->rank >= rank->size)
        api_call_fail(call, REPLICA_E_INVALID, "a group of size %llu has the ranks 0 to %llu, not %llu",
                      (unsigned long long)rank->size, (unsigned long long)rank->size - 1,
                      (unsigned long long)rank->rank);
    else if (view->options.flags & REPLICA_VIEW_READ_ONLY)
        api_call_fail(call, REPLICA_E_READONLY,
                      "a read-only view or mount cannot take part in a group commit");
    else if (view->options.flags & REPLICA_VIEW_SHARED)
        api_call_fail(
            call, REPLICA_E_REFUSED,
            "a shared mount commits each closed file, so it cannot take part in a group commit; mount "
            "it with `--commit manual` instead, or give `remora run` `:commit=success` in place of "
            "`:shared`");
    else if ((view->options.flags & (REPLICA_VIEW_AUTO | REPLICA_VIEW_HELD)) == REPLICA_VIEW_AUTO)
        api_call_fail(
            call, REPLICA_E_REFUSED,
            "the background commit publishes this view, so it cannot take part in a group commit; mount "
            "it with `--commit manual`, add `:commit=success` to the -v option of `remora run`, or hold it "
            "before you write");
    else
        return 0;
    return REPLICA_E_INVALID;
}

void api_view_group_commit(struct api_call *call)
{
    struct rank *rank = api_call_state(call, sizeof *rank, free_rank);
    API_TASK (call) {
        rank->reloads = true;
        if (API_PARAMS(call, API_NAME("group", rank->group, sizeof rank->group, API_REQUIRED),
                       API_UINT("size", &rank->size, UINT64_MAX, API_REQUIRED),
                       API_UINT("rank", &rank->rank, UINT64_MAX, API_REQUIRED),
                       API_BOOL("reload", &rank->reloads),
                       API_UINT("published", &rank->published, UINT64_MAX),
                       API_BOOL("resume", &rank->resumes)) != 0 ||
            api_message_read(call, &rank->message) != 0 ||
            check_rank(call, rank, replica_view_info(api_call_view(call))) != 0)
            return;
        rank->is_resumable = api_params_has(call, "published");
        if (rank->resumes && !rank->is_resumable) {
            api_call_fail(call, REPLICA_E_INVALID, "view.group_commit: `resume` needs `published`");
            return;
        }
        if (call->timeout_ms == 0)
            call->timeout_ms = TIMEOUT_MS;
        for (; rank->resumes && resume(call) == REPLICA_E_AGAIN; rank->waited_ms += DECIDED_POLL_MS)
            API_AWAIT(call, api_task_sleep(call, DECIDED_POLL_MS));
        if (call->answered)
            return;
        if (rank->result.size == 0) {
            API_AWAIT(call, api_feature_require(call, GOSSIP_FEATURE_VERSIONS));
            API_AWAIT(call, arrive(call));
            if (call->code == 0)
                call->code = replica_buffer_append(&rank->result, call->answer, call->answer_n);
            if (call->code != 0) {
                api_view_commit_reply(call, call->code, call->answer, call->answer_n);
                return;
            }
        }
        if (!rank->reloads) {
            api_view_commit_reply(call, 0, rank->result.data, rank->result.size);
            return;
        }
        API_AWAIT(call, reload_committed(call));
        reply_reloaded(call);
    }
}

void api_view_group_state(struct api_call *call)
{
    const struct replica_view *view = api_call_view(call);
    struct replica_view_group last;
    const int rv = replica_view_group_read(view, &last);
    if (rv != 0) {
        api_call_fail(call, rv, NULL);
        return;
    }
    api_pack_uint(&call->result, "published", last.published);
    api_pack_bool(&call->result, "fragment", replica_view_info(view)->options.flags & REPLICA_VIEW_FRAGMENT);
    if (replica_view_leftover_is_incomplete(view))
        api_pack_bool(&call->result, "sets_aside", true);
    api_call_reply(call);
}

/* Ranks that leave */

/* The rank of a call whose group commit has not ended, or NULL. */
static const struct rank *waiting_rank(const struct api_call *call)
{
    const struct rank *rank = call->state;
    return !call->answered && call->free_state == free_rank && rank->result.size == 0 ? rank : NULL;
}

/* Answering the call cancels its request. The last rank may have arrived without this node knowing it yet. */
static void withdraw_rank(struct api_call *call, const char *why)
{
    const struct rank *rank = call->state;
    api_call_fail(
        call, REPLICA_E_INDETERMINATE,
        "%s, so rank %llu has left group %s and keeps its changes; the commit is published only if all "
        "ranks had arrived",
        why, (unsigned long long)rank->rank, rank->group);
}

void api_view_group_leave(struct api_call *call)
{
    char group[GOSSIP_GROUP_COMMIT_NAME_MAX + 1];
    uint64_t number;
    if (API_PARAMS(call, API_NAME("group", group, sizeof group, API_REQUIRED),
                   API_UINT("rank", &number, UINT64_MAX, API_REQUIRED)) != 0)
        return;
    REPLICA_LIST_EACH (struct api_call, other, &call->api->calls, link) {
        const struct rank *rank = waiting_rank(other);
        if (rank != NULL && other->session == call->session && rank->rank == number &&
            strcmp(rank->group, group) == 0 && replica_id_equal(&other->view_id, &call->view_id)) {
            withdraw_rank(other, "the call was cancelled");
            api_call_reply_nil(call);
            return;
        }
    }
    api_call_fail(call, REPLICA_E_NOTFOUND, "this connection has no such rank that waits in this view");
}

void api_view_group_stop(struct node_api *api)
{
    REPLICA_LIST_EACH (struct api_call, call, &api->calls, link) {
        const struct replica_view *view = waiting_rank(call) == NULL ? NULL : api_call_view(call);
        if (!call->answered && call->free_state == free_rank && ((struct rank *)call->state)->is_resumable)
            api_call_fail(call, REPLICA_E_AGAIN, "the node is stopping; repeat the call with `resume`");
        else if (view != NULL && replica_view_info(view)->commit == REPLICA_COMMIT_NONE)
            withdraw_rank(call, "the node is stopping");
    }
}

int api_view_group_check_unmount(struct api_call *call, const char *path)
{
    REPLICA_LIST_EACH (const struct api_call, other, &call->api->calls, link) {
        const struct rank *rank = waiting_rank(other);
        const char *mounted =
            rank == NULL ? NULL : node_mounts_path(node_get_mounts(api_node(call->api)), &other->view_id);
        if (mounted != NULL && strcmp(mounted, path) == 0)
            return api_call_fail(
                call, REPLICA_E_BUSY,
                "%s: rank %llu waits there for the commit of group %s; unmount when that has ended, or "
                "stop the rank",
                path, (unsigned long long)rank->rank, rank->group);
    }
    return 0;
}
