/* view.commit, and view.cancel, which gives one up.
 *
 * The peer does all of it (gossip/quorum_writer.h). While drafts are being hashed it has nothing to tell; the
 * client is told for it that the call goes on. A commit that finds no space is tried a few more times, because
 * this node and the voters evict cached data in the background. */
#include "services/api/fs.h"

#include "replica/view_unseen.h"
#include "services/api/message.h"

#include <assert.h>
#include <stdlib.h>

#define SETTLING_TOLD_MS 1000 /* as all progress of what moves no bytes */

void api_view_commit_reply(struct api_call *call, int code, const uint8_t *result, size_t n)
{
    struct replica_view *view = api_call_view(call);
    const struct gossip_committed committed = GOSSIP_ANSWER(struct gossip_committed, result, n);
    char refusal[1024], token[GOSSIP_TOKEN_TEXT_MAX];
    struct replica_buffer *list;
    if (code != 0)
        api_call_fail_answer(call, NULL, code, result, n);
    else if ((code = node_mounts_refused(node_get_mounts(api_node(call->api)), &call->view_id, refusal,
                                         sizeof refusal)) != 0)
        api_call_fail(call, code, "%s", refusal);
    if (code != 0)
        return;
    assert(n >= sizeof committed);
    gossip_token_format(&committed.token, token);
    api_pack_cstr(&call->result, "token", token);
    api_pack_hex(&call->result, "commit", committed.commit.bytes, REPLICA_ID_SIZE);
    api_pack_uint(&call->result, "paths", committed.ops);
    api_pack_uint(&call->result, "bytes", committed.bytes);
    list = api_pack_value(&call->result, "lost");
    if (!node_lost_report(api_node(call->api), &call->view_id, list)) { /* with those of background commits */
        replica_pack_array(list, committed.lost_n);
        replica_buffer_append(list, result + sizeof committed, n - sizeof committed);
    }
    list = api_pack_value(&call->result, "unseen");
    if (view != NULL)
        replica_view_unseen_report(view, list);
    else
        replica_pack_array(list, 0);
    api_call_reply(call);
}

struct committing {
    struct replica_space_wait wait; /* what this call has seen of the free space */
    struct replica_message message;
};

/* Before the voters are asked, drafts are hashed, which the core hears of at its end only: the client's
 * patience needs to know before. */
void api_view_commit_tell_settling(struct api_call *call)
{
    uint64_t bytes = node_settle_bytes(api_node(call->api), &call->view_id);
    if (bytes > 0)
        api_call_progress_steps(call, bytes);
    api_call_later(call, SETTLING_TOLD_MS, api_view_commit_tell_settling);
}

void api_view_commit(struct api_call *call)
{
    struct committing *committing = api_call_state(call, sizeof *committing, free);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT, .view = call->view_id};
    bool skip_busy; /* It has no effect: through this socket, every write is whole. */
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("skip_busy", &skip_busy)) != 0 ||
            api_message_read(call, &committing->message) != 0)
            return;
        /* The peer refuses a read-only view, and a refused call must not enable a feature. */
        if (!(replica_view_info(api_call_view(call))->options.flags & REPLICA_VIEW_READ_ONLY))
            API_AWAIT(call, api_message_require(call));
        for (;;) {
            request.message = committing->message;
            api_call_later(call, SETTLING_TOLD_MS, api_view_commit_tell_settling);
            API_AWAIT(call, api_request_await(call, &request));
            if (call->code != REPLICA_E_NOSPACE ||
                !api_call_space_is_coming(call, &committing->wait, call->code))
                break;
            API_AWAIT(call, api_task_sleep(call, REPLICA_SPACE_AGAIN_MS));
        }
        api_view_commit_reply(call, call->code, call->answer, call->answer_n);
    }
}

/* view.cancel */

/* Others may wait for the commit of a view that has a name. */
void api_view_cancel(struct api_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_WITHDRAW, .view = call->view_id};
    API_TASK (call) {
        if (replica_view_info(api_call_view(call))->options.label[0] != '\0') {
            api_call_fail(call, REPLICA_E_REFUSED, "only the commit of a private view can be cancelled");
            return;
        }
        API_AWAIT(call, api_request_need(call, &request, NULL));
        api_call_reply_nil(call);
    }
}
