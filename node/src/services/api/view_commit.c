/* view.commit, and view.cancel, which gives one up.
 *
 * The peer does all of it (gossip/quorum_writer.h). While drafts are being hashed it has nothing to tell; the
 * client is told for it that the call goes on. A commit that finds no space is tried a few more times, because
 * this node and the voters evict cached data in the background. */
#include "services/api/fs.h"

#include "replica/view_unseen.h"
#include "services/api/message.h"

#include <stdlib.h>

#define SETTLING_TOLD_MS 1000 /* as all progress of what moves no bytes */

static void pack_unseen(struct api_call *call, struct replica_buffer *reply)
{
    struct replica_view *view = api_view(call, &call->view_id);
    api_pack_key(reply, "unseen");
    if (view != NULL)
        replica_view_unseen_report(view, reply);
    else
        replica_pack_array(reply, 0);
}

void api_view_commit_reply(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct replica_pack_reader reader;
    struct replica_buffer reply;
    struct replica_id commit;
    char text[33];
    char refusal[1024];
    size_t items;
    (void)context;
    if (code == 0 && (code = node_mounts_refused(node_get_mounts(api_node(call->api)), &call->view_id,
                                                 refusal, sizeof refusal)) != 0) {
        api_call_fail(call, code, "%s", refusal);
        return;
    }
    if (!api_call_enter_answer(call, code, result, n, 16, &reader, &items))
        return;
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 6);
    api_pack_key(&reply, "token");
    api_pack_copy(&reply, &reader);
    api_pack_key(&reply, "commit");
    replica_pack_read_id(&reader, &commit);
    replica_id_format(&commit, text);
    replica_pack_cstr(&reply, text);
    api_pack_key(&reply, "paths");
    api_pack_copy(&reply, &reader);
    api_pack_key(&reply, "bytes");
    api_pack_copy(&reply, &reader);
    api_pack_key(&reply, "lost");
    if (!node_lost_report(api_node(call->api), &call->view_id, &reply)) /* with those of background commits */
        api_pack_copy(&reply, &reader);
    pack_unseen(call, &reply);
    api_call_reply(call, &reply);
}

struct committing {
    struct node_space_wait wait; /* what this call has seen of the free space */
    struct replica_message message;
};

static void commit(struct api_call *call);

static void on_commit_ended(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct committing *committing = call->state;
    if (code != REPLICA_E_NOSPACE || !api_call_wait_for_space(call, &committing->wait, code, commit))
        api_view_commit_reply(call, context, code, result, n);
}

/* Before the voters are asked, drafts are hashed, which the core hears of at its end only: the client's
 * patience needs to know before. */
void api_view_commit_tell_settling(struct api_call *call)
{
    uint64_t bytes = node_settle_bytes(api_node(call->api), &call->view_id);
    if (bytes > 0)
        api_call_progress_steps(call, bytes);
    api_call_later(call, SETTLING_TOLD_MS, api_view_commit_tell_settling);
}

static void commit(struct api_call *call)
{
    const struct committing *committing = call->state;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = call->view_id, .message = committing->message};
    api_call_later(call, SETTLING_TOLD_MS, api_view_commit_tell_settling);
    api_request(call, &request, on_commit_ended, NULL);
}

void api_view_commit(struct api_call *call)
{
    struct committing *committing;
    struct replica_view *view;
    bool skip_busy =
        false; /* only files that a mount has open can be busy: through this socket every write is whole */
    if (api_params_get_view(call, &view) != 0 || api_params_get_bool(call, "skip_busy", &skip_busy) != 0)
        return;
    call->view_id = replica_view_info(view)->options.id;
    committing = api_call_new_state(call, sizeof *committing, free);
    if (committing == NULL || api_message_read(call, &committing->message) != 0)
        return;
    if (replica_view_info(view)->options.flags & REPLICA_VIEW_READ_ONLY)
        commit(call); /* The peer refuses it, and a refused call must not enable a feature. */
    else
        api_message_require(call, &replica_view_info(view)->options.volume, &committing->message, commit);
}

/* view.cancel */

static void on_withdrawn(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code != 0)
        api_call_fail_answer(call, NULL, code, result, n);
    else
        api_call_reply_nil(call);
}

/* Others may wait for the commit of a view that has a name. */
void api_view_cancel(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_WITHDRAW};
    struct replica_view *view;
    if (api_params_get_view(call, &view) != 0)
        return;
    request.view = replica_view_info(view)->options.id;
    if (replica_view_info(view)->options.label[0] != '\0')
        api_call_fail(call, REPLICA_E_REFUSED, "only the commit of a private view can be cancelled");
    else
        api_request(call, &request, on_withdrawn, NULL);
}
