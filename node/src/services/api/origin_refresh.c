/* volume.refresh: asks a voter to list the origin. The listing continues if the client goes. */
#include "services/api/origin_refresh.h"

#include "gossip/origin.h"
#include "services/api/api_internal.h"

#include <stdlib.h>

struct refreshing {
    struct gossip_refresh_call ask;
    uint64_t told_keys, progress_ms;
};

static void free_refreshing(void *state)
{
    gossip_rpc_close(&((struct refreshing *)state)->ask.rpc);
    free(state);
}

static void reply_listed(struct api_call *call, struct gossip_refresh_result *result)
{
    struct api_pack *out = &call->result;
    api_pack_uint(out, "listed_ms", result->listing.time_ms);
    if (api_pack_has(out, "revision", result->listing.revision[0] != '\0'))
        api_pack_cstr(out, "revision", result->listing.revision);
    api_pack_uint(out, "commits", result->commits);
    api_pack_uint(out, "objects", result->counts.objects);
    api_pack_uint(out, "added", result->counts.added);
    api_pack_uint(out, "changed", result->counts.changed);
    api_pack_uint(out, "removed", result->counts.removed);
    api_pack_uint(out, "skipped", result->counts.skipped);
    api_pack_list(out, "examples");
    for (char *rest = result->text, *line; line = strsep(&rest, "\n"), rest != NULL;)
        api_pack_cstr(out, NULL, line);
    api_pack_end(out);
    api_call_reply(call);
}

static void fail_unlisted(struct api_call *call, const struct gossip_refresh_call *ask)
{
    const struct gossip_volume *volume = api_call_volume(call);
    const char *url = volume != NULL ? volume->origin.url : call->volume_name;
    const int code = ask->result.code;
    struct gossip_member_record voter;
    if (gossip_member_find(gossip_peer_member(api_peer(call)), &ask->voter, &voter))
        api_call_fail(call, code == REPLICA_E_MALFORMED ? REPLICA_E_ORIGIN : code,
                      "voter %s has not listed %s: %s", voter.name, url, ask->result.text);
    else
        api_call_fail(call, code,
                      "no voter of %s has answered in time; `remora cluster status` shows the voters", url);
}

/* Without an explicit timeout, the call waits for the voter's result, which names the cause. */
static int report_progress(struct api_call *call, struct refreshing *state)
{
    if (state->told_keys != state->ask.keys) {
        state->told_keys = state->ask.keys;
        state->progress_ms = node_now_ms();
        api_call_progress_now(call, state->ask.keys, 0);
    }
    api_call_step(call);
    if (call->timeout_ms == 0 || node_now_ms() <= state->progress_ms + call->timeout_ms)
        return 0;
    return api_call_fail(call, REPLICA_E_UNAVAILABLE,
                         "the listing of volume %s has made no progress in time, and may still finish; see "
                         "the voters' logs, or raise the timeout",
                         call->volume_name);
}

void api_origin_refresh(struct api_call *call)
{
    struct refreshing *state = api_call_state(call, sizeof *state, free_refreshing);
    bool if_missing = false;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("if_missing", &if_missing)) != 0 ||
            (!if_missing && api_need(call, call->volume_name, NODE_RIGHT_WRITE) != 0))
            return;
        if (!gossip_origin_is(api_call_volume(call))) {
            api_call_fail(
                call, REPLICA_E_REFUSED,
                "volume %s has no origin to list; `remora reload` shows its newest commits in a mount",
                call->volume_name);
            return;
        }
        gossip_refresh_ask(&call->api->refresh, &state->ask, &call->volume_id,
                           if_missing ? GOSSIP_REFRESH_ANY : GOSSIP_REFRESH_NEW, call->timeout_ms);
        state->progress_ms = node_now_ms();
        while (gossip_rpc_is_running(&state->ask.rpc)) {
            if (report_progress(call, state) != 0)
                return;
            API_AWAIT(call, api_task_sleep(call, API_ORIGIN_POLL_MS));
        }
        if (state->ask.result.code == 0)
            reply_listed(call, &state->ask.result);
        else
            fail_unlisted(call, &state->ask);
    }
}
