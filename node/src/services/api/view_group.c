/* view.group_commit: one rank's part in a commit that publishes the views of all ranks (struct gossip_group_call).
 *
 *   the volume gets the feature ──▸ the peer gathers the ranks and commits ──▸ the view is reloaded ──▸ answered
 *
 * It is a method of its own because an older node would ignore new parameters of view.commit, and would publish one
 * rank's files. Unlike view.commit it does not retry for lack of space: only all ranks together can try again. */
#include "services/api/api_internal.h"
#include "services/api/feature.h"
#include "services/api/message.h"
#include "services/api/methods.h"

#include "replica/volume.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS                                                                                           \
    600000 /* Ranks write large shards at different speeds, and torch.distributed waits as long. */

struct rank {
    char group[GOSSIP_GROUP_COMMIT_NAME_MAX + 1];
    uint64_t size, rank;
    bool reloads;
    struct replica_message message;
    struct replica_buffer result; /* The peer's answer, once the commit has succeeded. */
    struct replica_id commit;
};

static void free_rank(void *state)
{
    struct rank *rank = state;
    replica_buffer_close(&rank->result);
    free(rank);
}

static void reply_reloaded(struct api_call *call)
{
    const struct rank *rank = call->state;
    char reason[512], commit[33];
    if (call->code == 0) {
        api_view_tell_mounts(call, call->answer, call->answer_n);
        api_view_commit_reply(call, 0, rank->result.data, rank->result.size);
        return;
    }
    /* The reload's own code would say that nothing has happened. */
    node_request_reason(call->code, call->answer, call->answer_n, reason, sizeof reason);
    replica_id_format(&rank->commit, commit);
    api_call_fail(
        call, REPLICA_E_STALE,
        "group %s was published as commit %s, but this view does not show it yet (%s); reload the view, "
        "and do not repeat the commit",
        rank->group, commit, reason);
}

/* Usually this node has applied the commit by now, and then no voter is asked. */
static void reload_committed(struct api_call *call)
{
    struct rank *rank = call->state;
    const struct replica_volume *volume = api_call_replica(call);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD,
                                          .view = call->view_id,
                                          .volume = call->volume_id,
                                          .mode = GOSSIP_RELOAD_AT_LEAST};
    request.at_least = API_ANSWER(call, struct gossip_committed).token;
    rank->commit = API_ANSWER(call, struct gossip_committed).commit;
    call->code = replica_buffer_append(&rank->result, call->answer, call->answer_n);
    if (call->code != 0)
        return;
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
    if (call->timeout_ms == 0)
        call->timeout_ms = TIMEOUT_MS;
    api_view_commit_tell_settling(call);
    api_request_await(call, &request);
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
    else if ((view->options.flags & (REPLICA_VIEW_AUTO | REPLICA_VIEW_HELD)) == REPLICA_VIEW_AUTO)
        api_call_fail(
            call, REPLICA_E_REFUSED,
            "the background commit publishes this view, so it cannot take part in a group commit; mount "
            "it with `--commit manual`, use `remora run`, or hold it before you write");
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
                       API_BOOL("reload", &rank->reloads)) != 0 ||
            api_message_read(call, &rank->message) != 0 ||
            check_rank(call, rank, replica_view_info(api_call_view(call))) != 0)
            return;
        API_AWAIT(call, api_feature_require(call, GOSSIP_FEATURE_VERSIONS));
        API_AWAIT(call, arrive(call));
        if (call->code != 0 || !rank->reloads) {
            api_view_commit_reply(call, call->code, call->answer, call->answer_n);
            return;
        }
        API_AWAIT(call, reload_committed(call));
        reply_reloaded(call);
    }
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
        if (view != NULL && replica_view_info(view)->commit == REPLICA_COMMIT_NONE)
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
