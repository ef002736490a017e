/* The ranks that wait on one view for a group commit. */
#include "volume/quorum/group/quorum_group.h"

#include "gossip/answer.h"
#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* A fault that aborts every attempt must end in an error, although all ranks keep arriving. */
#define RESTARTS_MAX 8

static void remove_callers(struct group_view *member, size_t first, size_t n)
{
    assert(first + n <= member->callers_n);
    if (n == 0)
        return;
    memmove(&member->callers[first], &member->callers[first + n],
            (member->callers_n - first - n) * sizeof *member->callers);
    member->callers_n -= n;
    if (first < member->counted)
        member->counted -= n;
}

/* Why the rank cannot wait beside those that do: a code and its reason, or 0. */
static int find_conflict(const struct group_view *member, const struct gossip_group_call *call,
                         char ret_reason[GROUP_REASON_MAX])
{
    if (member->callers_n == 0)
        return 0;
    if (strcmp(member->callers_name, call->name) != 0) {
        snprintf(ret_reason, GROUP_REASON_MAX,
                 "this view already waits in group \"%s\"; a view takes part in one group commit at a time",
                 member->callers_name);
        return REPLICA_E_BUSY;
    }
    if (member->size != call->size) {
        snprintf(ret_reason, GROUP_REASON_MAX,
                 "group \"%s\" has size %u on this view, not %u; all ranks must give the same size",
                 call->name, member->size, call->size);
        return REPLICA_E_INVALID;
    }
    for (size_t i = 0; i < member->callers_n; i++)
        if (member->callers[i].rank == call->rank) {
            snprintf(ret_reason, GROUP_REASON_MAX,
                     "rank %u of group \"%s\" has already arrived on this view; each rank commits once",
                     call->rank, call->name);
            return REPLICA_E_EXISTS;
        }
    snprintf(ret_reason, GROUP_REASON_MAX, "at most %d ranks of a group may share a view", CALLERS_MAX);
    return member->callers_n == CALLERS_MAX ? REPLICA_E_BUSY : 0;
}

bool quorum_group_callers_add(const struct gossip_quorum *quorum, struct group_view *member,
                              const struct gossip_quorum_event *event, struct gossip_update *update)
{
    const struct gossip_group_call *call = event->group;
    char reason[GROUP_REASON_MAX];
    const int code = find_conflict(member, call, reason);
    if (code != 0) {
        quorum_answer_code(update, event->token, code, reason, false);
        return false;
    }
    if (replica_grow(&member->callers, member->callers_n, &member->callers_capacity,
                     sizeof *member->callers) != 0) {
        quorum_answer_code(update, event->token, REPLICA_E_NOMEM, "out of memory", false);
        return false;
    }
    if (member->callers_n == 0)
        member->message = (struct replica_message){.text = ""};
    replica_delta_merge_message(&member->message, event->commit_message);
    snprintf(member->callers_name, sizeof member->callers_name, "%s", call->name);
    member->size = call->size;
    member->callers[member->callers_n++] = (struct group_caller){
        .token = event->token,
        .rank = call->rank,
        .deadline_ms =
            event->time.now_ms + (event->timeout_ms > 0 ? event->timeout_ms : quorum->options.deadline_ms)};
    return true;
}

bool quorum_group_callers_cancel(struct group_view *member, uint64_t token)
{
    for (size_t i = 0; i < member->callers_n; i++)
        if (member->callers[i].token == token) {
            remove_callers(member, i, 1);
            return true;
        }
    return false;
}

void quorum_group_callers_fail(struct group_view *member, int code, const char *reason,
                               struct gossip_update *update)
{
    for (size_t i = 0; i < member->counted; i++)
        quorum_answer_code(update, member->callers[i].token, code, reason, true);
    remove_callers(member, 0, member->counted);
}

void quorum_group_callers_hand_over(struct group_view *member, struct commit *commit)
{
    assert(member->counted <= CALLERS_MAX);
    for (size_t i = 0; i < member->counted; i++)
        commit->callers[i] = (struct commit_caller){.token = member->callers[i].token};
    commit->callers_n = member->counted;
    remove_callers(member, 0, member->counted);
}

void quorum_group_callers_restart(const struct gossip_quorum *quorum, struct group_view *member,
                                  const char *reason, struct gossip_update *update)
{
    /* The timeout may have passed while data was sent, so the ranks get time to meet again. */
    const uint64_t earliest_ms = quorum->time.now_ms + quorum_group_silence_ms(quorum);
    char text[GROUP_REASON_MAX + 256];
    bool is_hopeless = false;
    for (size_t i = 0; i < member->counted; i++) {
        struct group_caller *caller = &member->callers[i];
        is_hopeless |= ++caller->restarts > RESTARTS_MAX;
        if (caller->deadline_ms < earliest_ms)
            caller->deadline_ms = earliest_ms;
    }
    if (!is_hopeless)
        return;
    snprintf(
        text, sizeof text,
        "group \"%s\" was interrupted %d times, the last time because %s; nothing was committed, and the "
        "changes are kept",
        member->name, RESTARTS_MAX + 1, reason);
    quorum_group_callers_fail(member, REPLICA_E_UNAVAILABLE, text, update);
}

uint64_t quorum_group_callers_expire(struct group_view *member, struct gossip_time time,
                                     struct gossip_update *update)
{
    const size_t first = member->standing == GROUP_WAITING ? 0 : member->counted;
    uint64_t earliest_ms = UINT64_MAX;
    for (size_t i = member->callers_n; i > first; i--) {
        const struct group_caller caller = member->callers[i - 1];
        if (i > member->counted && time.now_ms >= caller.deadline_ms) {
            quorum_answer_code(
                update, caller.token, REPLICA_E_UNAVAILABLE,
                "an earlier group commit of this view is not decided yet; the changes are kept", false);
            remove_callers(member, i - 1, 1);
        } else if (caller.deadline_ms < earliest_ms) {
            earliest_ms = caller.deadline_ms;
        }
    }
    return earliest_ms;
}

void quorum_group_callers_report(const struct gossip_quorum *quorum, const struct group_view *member,
                                 struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &member->volume);
    struct gossip_progress progress = {.arrived = member->arrived};
    if (volume != NULL && member->part != NULL)
        quorum_writer_prepare_progress(member->part, &volume->configuration, &progress.bytes,
                                       &progress.total);
    for (size_t i = 0; i < member->callers_n; i++)
        gossip_answer_progress(update, member->callers[i].token, progress);
}
