/* tag.followers, volume.followers: one poll of the mounts that follow a tag or a volume, on all nodes. */
#include "services/api/methods.h"

#include "gossip/followers.h"
#include "replica/slice.h"
#include "replica/tag.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#define CHECK_MS  10  /* whether the poll has ended */
#define NODES_MAX 256 /* that an answer names; the totals cover all */

static const char *const STATES[] = {"switched", "warming", "behind", "held", "stalled"};
_Static_assert(sizeof STATES / sizeof *STATES == FOLLOWERS_STALLED + 1, "every state has a name");

struct polling {
    struct followers_poll poll;
    char tag[REPLICA_TAG_NAME_MAX + 1]; /* "": the volume */
    size_t commits_n;                   /* bytes of the parameter `commits` */
};

static void free_polling(void *state)
{
    struct polling *polling = state;
    gossip_rpc_close(&polling->poll.call);
    free(polling);
}

/* 0, or the call is answered. */
static int read_polling(struct api_call *call, struct polling *polling)
{
    const uint8_t *commits = NULL;
    if (strcmp(call->method->name, "tag.followers") == 0)
        return API_PARAMS(call, API_NAME("tag", polling->tag, sizeof polling->tag, API_REQUIRED));
    const int rv = API_PARAMS(call, API_BIN("commits", &commits, &polling->commits_n, .max = FRAME_SIZE_MAX));
    if (rv == 0 && polling->commits_n > 0 &&
        REPLICA_DECODE(commits, polling->commits_n, replica_codec_vector, &polling->poll.question.commits) !=
            0)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "volume.followers: `commits` must come from an earlier answer");
    return rv;
}

/* 0, or the call is answered. */
static int start_poll(struct api_call *call, struct polling *polling)
{
    struct replica_id id, tree = {{0}};
    int rv = api_need_map(call, &call->volume_id);
    if (rv != 0)
        return rv;
    const struct replica_volume *volume = api_call_replica(call);
    if (polling->tag[0] != '\0')
        rv = replica_slice_find_tree(replica_volume_map(volume), replica_volume_state(volume)->applied_seq,
                                     polling->tag, &tree);
    else if (polling->commits_n == 0)
        polling->poll.question.commits = replica_volume_state(volume)->applied;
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

static void pack_node(struct api_call *call, const struct gossip_rpc_target *target, const char *state)
{
    const struct followers_report *report = target->answer;
    api_pack_map(&call->result, NULL);
    api_pack_store_name(&call->result, "node", gossip_peer_member(api_peer(call)), &target->store);
    api_pack_cstr(&call->result, "state", state);
    api_pack_cstr(&call->result, "path", report == NULL ? "" : report->path);
    api_pack_cstr(&call->result, "problem", report == NULL ? "" : report->problem);
    api_pack_end(&call->result);
}

static void pack_not_following(struct api_call *call, const struct followers_poll *poll)
{
    api_pack_list(&call->result, "not_following");
    for (size_t i = 0, named = 0; i < poll->call.n; i++) {
        const struct followers_report *report = poll->call.targets[i].answer;
        if (report == NULL || report->fixed == 0 || named++ >= NODES_MAX)
            continue;
        api_pack_map(&call->result, NULL);
        api_pack_store_name(&call->result, "node", gossip_peer_member(api_peer(call)),
                            &poll->call.targets[i].store);
        api_pack_cstr(&call->result, "path", report->fixed_path);
        api_pack_uint(&call->result, "mounts", report->fixed);
        api_pack_end(&call->result);
    }
    api_pack_end(&call->result);
}

static void pack_goal(struct api_call *call, const struct followers_question *question)
{
    struct replica_buffer commits = {0};
    REPLICA_ENCODE(&commits, replica_codec_vector, &question->commits);
    if (replica_id_is_zero(&question->tree))
        api_pack_bin(&call->result, "commits", commits.data, commits.size);
    else
        api_pack_hex(&call->result, "tree", question->tree.bytes, REPLICA_ID_SIZE);
    replica_buffer_close(&commits);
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
            pack_node(call, target, state_of(target));
    }
    api_pack_end(&call->result);
    api_pack_uint(&call->result, "switched", switched);
    api_pack_uint(&call->result, "pending", pending);
    api_pack_uint(&call->result, "offline", offline);
    pack_not_following(call, poll);
    pack_goal(call, &poll->question);
    api_call_reply(call);
}

void api_tag_followers(struct api_call *call)
{
    struct polling *polling = api_call_state(call, sizeof *polling, free_polling);
    API_TASK (call) {
        if (api_params_await_map(call, &call->volume_id) != 0 || read_polling(call, polling) != 0)
            return;
        API_AWAIT(call, api_volume_refresh_newest(call));
        if (start_poll(call, polling) != 0)
            return;
        while (gossip_rpc_is_running(&polling->poll.call))
            API_AWAIT(call, api_task_sleep(call, CHECK_MS));
        reply(call, &polling->poll);
    }
}
