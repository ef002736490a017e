/* tag.followers: one poll of the mounts that follow a tag, on all nodes. */
#include "services/api/methods.h"

#include "gossip/followers.h"
#include "replica/slice.h"
#include "replica/tag.h"

#include <sodium.h>
#include <stdlib.h>

#define CHECK_MS  10  /* whether the poll has ended */
#define NODES_MAX 256 /* that an answer names; the totals cover all */

static const char *const STATES[] = {"switched", "warming", "behind", "held", "stalled"};
_Static_assert(sizeof STATES / sizeof *STATES == FOLLOWERS_STALLED + 1, "every state has a name");

struct polling {
    struct followers_poll poll;
    char tag[REPLICA_TAG_NAME_MAX + 1];
};

static void free_polling(void *state)
{
    struct polling *polling = state;
    gossip_rpc_close(&polling->poll.call);
    free(polling);
}

/* 0, or the call is answered. */
static int start_poll(struct api_call *call, struct polling *polling)
{
    struct replica_id id, tree;
    int rv = api_need_map(call, &call->volume_id);
    if (rv != 0)
        return rv;
    const struct replica_volume *volume = api_call_replica(call);
    rv = replica_slice_find_tree(replica_volume_map(volume), replica_volume_state(volume)->applied_seq,
                                 polling->tag, &tree);
    if (rv == REPLICA_E_NOTFOUND)
        return api_call_fail(call, rv, "the volume has no tag %s", polling->tag);
    randombytes_buf(&id, sizeof id);
    if (rv == 0)
        rv = gossip_followers_poll(gossip_peer_rpc(api_peer(call)), &polling->poll, &id, &call->volume_id,
                                   polling->tag, &tree);
    return rv == 0 ? 0 : api_call_fail(call, rv, NULL);
}

/* NULL: nobody has to wait for the node. */
static const char *state_of(const struct gossip_rpc_target *target)
{
    const struct followers_report *report = target->answer;
    if (report != NULL)
        return report->state == FOLLOWERS_SWITCHED ? NULL : STATES[report->state];
    return target->state == GOSSIP_RPC_OFFLINE ? NULL : "silent";
}

static void pack_node(struct api_call *call, const struct gossip_rpc_target *target)
{
    const struct followers_report *report = target->answer;
    api_pack_map(&call->result, NULL);
    api_pack_store_name(&call->result, "node", gossip_peer_member(api_peer(call)), &target->store);
    api_pack_cstr(&call->result, "state", state_of(target));
    api_pack_cstr(&call->result, "path", report == NULL ? "" : report->path);
    api_pack_cstr(&call->result, "problem", report == NULL ? "" : report->problem);
    api_pack_end(&call->result);
}

static void reply(struct api_call *call, const struct followers_poll *poll)
{
    uint64_t switched = 0, pending = 0, offline = 0, named = 0;
    api_pack_list(&call->result, "nodes");
    for (size_t i = 0; i < poll->call.n; i++) {
        const struct gossip_rpc_target *target = &poll->call.targets[i];
        const struct followers_report *report = target->answer;
        switched += report == NULL ? 0 : report->switched;
        pending += report == NULL ? 0 : report->pending;
        offline += target->state == GOSSIP_RPC_OFFLINE;
        if (state_of(target) != NULL && named++ < NODES_MAX)
            pack_node(call, target);
    }
    api_pack_end(&call->result);
    api_pack_uint(&call->result, "switched", switched);
    api_pack_uint(&call->result, "pending", pending);
    api_pack_uint(&call->result, "offline", offline);
    api_pack_hex(&call->result, "tree", poll->question.tree.bytes, REPLICA_ID_SIZE);
    api_call_reply(call);
}

void api_tag_followers(struct api_call *call)
{
    struct polling *polling = api_call_state(call, sizeof *polling, free_polling);
    API_TASK (call) {
        if (API_PARAMS(call, API_NAME("tag", polling->tag, sizeof polling->tag, API_REQUIRED)) != 0)
            return;
        API_AWAIT(call, api_volume_refresh_newest(call));
        if (start_poll(call, polling) != 0)
            return;
        while (gossip_rpc_is_running(&polling->poll.call))
            API_AWAIT(call, api_task_sleep(call, CHECK_MS));
        reply(call, &polling->poll);
    }
}
