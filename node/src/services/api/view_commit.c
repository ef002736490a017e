/* view.commit, view.commit_if, view.report, and view.cancel, which gives a commit up. view.commit_if is a method of its own,
 * because an older node would ignore new parameters of view.commit.
 *
 * The peer does all of it (quorum_writer.h). While drafts are being hashed it has nothing to tell; the
 * client is told for it that the call goes on. A commit that finds no space is tried a few more times, because
 * this node and the voters evict cached data in the background. */
#include "services/api/fs.h"

#include "daemon/shell/node_confirm.h"
#include "gossip/bases.h"
#include "replica/condition.h"
#include "replica/view_group.h"
#include "replica/view_leftover.h"
#include "replica/view_unfinished.h"
#include "replica/view_unseen.h"
#include "services/api/message.h"
#include "services/api/view_copies.h"
#include "services/api/view_killed.h"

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
    api_pack_uint(&call->result, "saved_bytes", committed.saved_bytes);
    api_pack_uint(&call->result, "whole_files", committed.whole_files);
    api_pack_cstr(&call->result, "whole_reason",
                  committed.whole_files == 0 ? "" : gossip_bases_reason_name(committed.whole_reason));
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
    struct replica_buffer conditions;
    bool is_automatic, has_succeeded;
    struct replica_view_aside_name former_aside, former_unfinished;
    struct replica_path_set abandoned; /* before the commit */
    int code;                          /* of a conditional commit that has failed, and its reason */
    struct replica_buffer reason;
    struct gossip_committed nothing; /* the answer, while its confirmation is committed */
    unsigned confirmations;          /* that were requested */
};

static void free_committing(void *state)
{
    struct committing *committing = state;
    replica_buffer_close(&committing->conditions);
    replica_buffer_close(&committing->reason);
    replica_path_set_close(&committing->abandoned);
    free(committing);
}

static enum replica_commit_cause cause_of(const struct committing *committing)
{
    if (!committing->is_automatic || committing->conditions.size > 0)
        return REPLICA_COMMIT_REQUESTED;
    return committing->has_succeeded ? REPLICA_COMMIT_SUCCESS : REPLICA_COMMIT_END;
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

/* The end of `remora run` must not publish a loser's changes without their conditions. */
static int mark_unpublished(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    replica_view_group_wait(view, log);
    return 0;
}

/* If the leftovers have lost as well, their directory contains that of the unfinished files. */
static void report_omissions(struct api_call *call, const struct committing *committing)
{
    struct replica_view *view = api_call_view(call);
    if (call->code != 0 || view == NULL)
        return;

    const char *directory = replica_view_leftover_state(view)->directory.text;
    const char *unfinished = replica_view_unfinished_report(view)->directory.text;
    if (strcmp(unfinished, committing->former_unfinished.text) == 0)
        unfinished = "";

    const bool is_set_aside = strcmp(directory, committing->former_aside.text) != 0;
    const bool has_only_logs = replica_view_leftover_state(view)->has_only_logs;
    if (is_set_aside)
        api_pack_cstr(&call->result, has_only_logs ? "logs_set_aside" : "set_aside", directory);
    if ((!is_set_aside || has_only_logs) && unfinished[0] != '\0')
        api_pack_cstr(&call->result, "unfinished", unfinished);

    const bool may_take = cause_of(committing) != REPLICA_COMMIT_END;
    api_view_killed_pack_commit(&call->result, view, &committing->abandoned, may_take, unfinished);
}

/* The commit has just succeeded. Returns 0, or answers the call. */
static int report_copies(struct api_call *call, const struct committing *committing)
{
    struct replica_view *view = api_call_view(call);

    if (view == NULL)
        return 0;
    if (!committing->is_automatic)
        return api_view_copies_tell(call, view);

    api_view_copies_pack(&call->result, view, 0);
    return 0;
}

/* The commit has just been answered. */
static bool needs_confirmation(struct api_call *call)
{
    struct committing *committing = call->state;
    if (call->code != 0 || replica_commit_is_background(cause_of(committing)) ||
        committing->confirmations == NODE_CONFIRM_TRIES_MAX)
        return false;

    committing->nothing = GOSSIP_ANSWER(struct gossip_committed, call->answer, call->answer_n);
    return node_confirm_is_due(api_node(call->api), &call->view_id, &committing->nothing);
}

/* Operation: a request gets the timeout of its call, but this one must not keep the caller for long. */
static void request_confirmation(struct api_call *call)
{
    struct committing *committing = call->state;
    const struct gossip_peer_request request = node_confirm_request(&call->view_id);
    const uint32_t timeout_ms = call->timeout_ms;

    committing->confirmations++;
    if (timeout_ms == 0 || timeout_ms > request.timeout_ms)
        call->timeout_ms = request.timeout_ms;
    api_request_await(call, &request);
    call->timeout_ms = timeout_ms;
}

static void commit_view(struct api_call *call)
{
    struct committing *committing = call->state;
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = call->view_id, .conditions = &committing->conditions};
    const struct gossip_peer_request mark = {
        .kind = GOSSIP_PEER_VIEW_EDIT, .view = call->view_id, .edit = mark_unpublished};
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("automatic", &committing->is_automatic),
                       API_BOOL("succeeded", &committing->has_succeeded)) != 0 ||
            api_message_read(call, &committing->message) != 0)
            return;
        committing->former_aside = replica_view_leftover_state(api_call_view(call))->directory;
        committing->former_unfinished = replica_view_unfinished_report(api_call_view(call))->directory;
        (void)replica_view_unfinished_list_abandoned(api_call_view(call), &committing->abandoned);
        /* The peer refuses a read-only view, and a refused call must not enable a feature. */
        if (!(replica_view_info(api_call_view(call))->options.flags & REPLICA_VIEW_READ_ONLY))
            API_AWAIT(call, api_message_require(call));
        for (;;) {
            request.message = committing->message;
            request.cause = cause_of(committing);
            request.is_automatic = request.cause != REPLICA_COMMIT_REQUESTED;
            api_call_later(call, SETTLING_TOLD_MS, api_view_commit_tell_settling);
            API_AWAIT(call, api_request_await(call, &request));
            if (needs_confirmation(call)) {
                API_AWAIT(call, request_confirmation(call));
                if (call->code == REPLICA_E_BUSY)
                    continue;
                if (report_copies(call, committing) == 0)
                    api_view_commit_reply(call, 0, (const uint8_t *)&committing->nothing,
                                          sizeof committing->nothing);
                return;
            }
            if (call->code != REPLICA_E_NOSPACE ||
                !api_call_space_is_coming(call, &committing->wait, call->code))
                break;
            API_AWAIT(call, api_task_sleep(call, REPLICA_SPACE_AGAIN_MS));
        }
        if (call->code == 0 && report_copies(call, committing) != 0)
            return;
        if (call->code == 0 || committing->conditions.size == 0) {
            report_omissions(call, committing);
            api_view_commit_reply(call, call->code, call->answer, call->answer_n);
            return;
        }
        committing->code = call->code;
        if (call->answer_n > 0)
            (void)replica_buffer_append(&committing->reason, call->answer, call->answer_n);
        API_AWAIT(call, api_request_await(call, &mark));
        api_view_commit_reply(call, committing->code, committing->reason.data, committing->reason.size);
    }
}

void api_view_commit(struct api_call *call)
{
    (void)api_call_state(call, sizeof(struct committing), free_committing);
    API_TASK (call) {
        API_AWAIT(call, api_task_call(call, commit_view));
    }
}

/* view.commit_if */

/* Each function returns 0, or answers the call. */
static int add_condition(struct api_call *call, const struct replica_condition *condition)
{
    struct committing *committing = call->state;
    const int rv = replica_condition_add(&committing->conditions, condition);
    if (rv == REPLICA_E_TOOBIG)
        return api_call_fail(call, rv, "view.commit_if: the paths in `absent` exceed %d KiB; use `unchanged`",
                             REPLICA_CONDITIONS_SIZE_MAX / 1024);
    return rv == 0 ? 0 : api_call_fail(call, rv, NULL);
}

static int add_absent(struct api_call *call, struct replica_path sub)
{
    struct replica_pack_reader reader;
    size_t n = 0;
    int rv = 0;
    if (api_params_find(call, "absent", &reader))
        replica_pack_read_array(&reader, SIZE_MAX, &n);
    else
        return 0;
    for (size_t i = 0; i < n && rv == 0; i++) {
        struct replica_condition absent = {.kind = REPLICA_CONDITION_ABSENT};
        char whole[REPLICA_PATH_MAX + 1];
        struct api_path path;
        const char *text;
        size_t size;
        if (replica_pack_read_str(&reader, SIZE_MAX, &text, &size) != 0)
            break;
        rv = api_params_parse_path(call, text, size, &path);
        if (rv == 0 && (rv = replica_path_join(sub, path.path, whole, &absent.name.path)) != 0)
            return api_call_fail(call, rv, "view.commit_if: a path in `absent` is too long");
        if (rv == 0)
            rv = add_condition(call, &absent);
    }
    return rv == 0 && reader.failed ? api_call_fail(call, REPLICA_E_INVALID,
                                                    "view.commit_if: `absent` must be an array of strings")
                                    : rv;
}

static int read_conditions(struct api_call *call)
{
    const struct committing *committing = call->state;
    const struct replica_view_options *view = &replica_view_info(api_call_view(call))->options;
    bool unchanged = false;
    if (API_PARAMS(call, API_BOOL("unchanged", &unchanged)) != 0 || add_absent(call, view->sub) != 0 ||
        (unchanged &&
         add_condition(call, &(struct replica_condition){.kind = REPLICA_CONDITION_UNCHANGED}) != 0))
        return REPLICA_E_INVALID;
    if (committing->conditions.size == 0)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "view.commit_if needs `unchanged`, or a path in `absent`");
    if (view->flags & REPLICA_VIEW_SHARED)
        return api_call_fail(
            call, REPLICA_E_REFUSED,
            "a shared mount commits each closed file, so a commit cannot have conditions; use "
            "a file lock, or mount with `--commit manual`");
    if ((view->flags & (REPLICA_VIEW_AUTO | REPLICA_VIEW_HELD)) == REPLICA_VIEW_AUTO)
        return api_call_fail(call, REPLICA_E_REFUSED,
                             "the background commit publishes this view without conditions; mount it with "
                             "`--commit manual`, add `:commit=success` to the -v option of `remora run`, or "
                             "hold it before you write");
    return 0;
}

void api_view_commit_if(struct api_call *call)
{
    (void)api_call_state(call, sizeof(struct committing), free_committing);
    API_TASK (call) {
        if (read_conditions(call) == 0)
            API_AWAIT(call, api_task_call(call, commit_view));
    }
}

/* view.report */

void api_view_report(struct api_call *call)
{
    api_view_copies_tell_losses(call, &call->view_id);
    api_call_reply(call);
}

/* view.cancel */

/* Others may wait for the commit of a view that has a name. */
void api_view_cancel(struct api_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_WITHDRAW, .view = call->view_id};
    API_TASK (call) {
        if (!(replica_view_info(api_call_view(call))->options.flags & REPLICA_VIEW_PRIVATE)) {
            api_call_fail(call, REPLICA_E_REFUSED, "only a view without a label can cancel its commit");
            return;
        }
        API_AWAIT(call, api_request_need(call, &request, NULL));
        api_call_reply_nil(call);
    }
}
