/* Group commits, as a call. */
#include "client/client.h"

#define LEAVE_MS 5000 /* for the node to confirm that a rank has left */

#define RANK(view, group)                                                                                    \
    CLIENT_VIEW(view), field_text("group", (group)->name), field_uint("rank", (group)->rank)

/* The connection may stay open, so the node must be told that the rank no longer waits. */
static int leave_group(struct remora *remora, const struct remora_view *view,
                       const struct remora_group *group, int code)
{
    int (*progress)(void *context, uint64_t bytes, uint64_t total) = remora->progress;
    remora->progress = NULL;
    remora->timeout_ms = LEAVE_MS;
    (void)client_result_of_call(remora, "view.group_leave", FIELDS(RANK(view, group)), NULL);
    remora->progress = progress;
    if (code == REPLICA_E_CANCELLED)
        return client_fail(
            remora, REPLICA_E_INDETERMINATE,
            "rank %u has left group %s and keeps its changes; the commit is published only if all "
            "ranks had arrived",
            (unsigned)group->rank, group->name);
    return client_fail(remora, REPLICA_E_INDETERMINATE,
                       "the node at %s did not answer, so it is not known whether group %s was published",
                       remora->path, group->name);
}

int client_group_commit(struct remora *remora, const struct remora_view *view,
                        const struct remora_group *group, const struct field *more,
                        struct remora_commit *ret_commit)
{
    const uint32_t usual_ms = remora->timeout_ms;
    const uint32_t timeout_ms = group->timeout_ms > 0 ? group->timeout_ms : CLIENT_GROUP_TIMEOUT_MS;
    struct client_result result;
    int code;
    if (group->name == NULL)
        return client_fail(remora, REPLICA_E_INVALID, "a group commit needs the name of its group");
    /* After the timeout the node still needs time to end the attempt. */
    remora->timeout_ms = usual_ms == 0 || usual_ms > UINT32_MAX - timeout_ms ? 0 : usual_ms + timeout_ms;
    remora->arrived = 0;
    code = client_result_of_call(remora, "view.group_commit",
                                 FIELDS(RANK(view, group), client_message_field(remora),
                                        field_uint("size", group->size), field_uint("timeout_ms", timeout_ms),
                                        field_group(more)),
                                 &result);
    if (code != 0 && remora->unanswered)
        code = leave_group(remora, view, group, code);
    remora->timeout_ms = usual_ms;
    if (code == 0)
        code = client_view_read_commit(remora, &result, ret_commit);
    client_result_close(&result);
    return code;
}

int remora_group_commit(struct remora *remora, const struct remora_view *view,
                        const struct remora_group *group, struct remora_commit *ret_commit)
{
    return client_group_commit(remora, view, group, NULL, ret_commit);
}

uint32_t remora_group_arrived(const struct remora *remora)
{
    return remora->arrived;
}
