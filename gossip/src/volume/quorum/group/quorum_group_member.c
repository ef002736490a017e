/* A view's side of a group commit. Each round goes through these standings:
 *
 *   WAITING ─▶ OVERDUE
 *      └──────────┴─ STARTED ─▶ WORKING ─ a majority holds the part ─▶ READY ─ ENDED ─▶ committed, or thawed
 *
 * The view is frozen only once all ranks have arrived, because ranks that share it may still be writing. Its frozen
 * changes carry the id of the attempt, while its part is proposed under an id of its own that is never minted.
 *
 * Until it is READY a member may leave at any time. From then on the attempt may be committed without it, so the
 * journal names the attempt, and only a voter's word ends the round, after a restart too. */
#include "volume/quorum/group/quorum_group.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/view_group.h"
#include "replica/view_unfinished.h"
#include "volume/quorum/quorum_progress.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEPT "nothing was committed, and the changes are kept"

static struct group_view *find_member(const struct gossip_quorum *quorum, const struct replica_id *view)
{
    for (size_t i = 0; i < quorum->group_members_n; i++)
        if (replica_id_equal(&quorum->group_members[i]->view, view))
            return quorum->group_members[i];
    return NULL;
}

/* There is at most one for each view, which bounds the table. */
static struct group_view *add_member(struct gossip_quorum *quorum, const struct replica_view_info *info)
{
    struct group_view *member;
    if (replica_grow(&quorum->group_members, quorum->group_members_n, &quorum->group_members_capacity,
                     sizeof(struct group_view *)) != 0)
        return NULL;
    member = calloc(1, sizeof *member);
    if (member == NULL)
        return NULL;
    member->view = info->options.id;
    member->volume = info->options.volume;
    quorum->group_members[quorum->group_members_n++] = member;
    return member;
}

bool quorum_group_member_is_waiting(const struct gossip_quorum *quorum, const struct replica_id *view)
{
    const struct group_view *member = find_member(quorum, view);
    return member != NULL && (member->callers_n > 0 || member->standing == GROUP_WORKING);
}

/* Of a member that is READY. */
static bool has_changes(const struct gossip_quorum *quorum, const struct group_view *member)
{
    const struct replica_view *view = replica_view_find(quorum->views, &member->view);
    return view != NULL && replica_view_info(view)->commit == REPLICA_COMMIT_JOINED;
}

/* Whether the member no longer counts on its gatherer. */
static bool is_orphan(const struct gossip_quorum *quorum, const struct group_view *member)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &member->volume);
    return (volume != NULL && volume->configuration.minting > member->attempt.minting) ||
           quorum_group_is_silent(quorum, &member->attempt.gatherer, member->heard_ms, quorum->time);
}

/* Speaking */

static int compare_ranks(const void *a, const void *b)
{
    const uint32_t left = *(const uint32_t *)a, right = *(const uint32_t *)b;
    return (left > right) - (left < right);
}

static void send_to_seats(const struct gossip_quorum *quorum, const struct group_join *join,
                          struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &join->volume);
    struct gossip_seats seats;
    if (volume == NULL)
        return;
    gossip_configuration_seats(&volume->configuration, &seats);
    quorum_group_wire_send_join(join, seats.stores, seats.n,
                                join->standing == GROUP_READY && !REPLICA_MUTANT(GROUP_READY_BEFORE_SYNC),
                                update);
}

static void describe(const struct gossip_quorum *quorum, const struct group_view *member,
                     struct group_join *ret_join)
{
    *ret_join = (struct group_join){.volume = member->volume,
                                    .view = member->view,
                                    .round = member->round,
                                    .standing = member->standing,
                                    .size = member->size,
                                    .attempt = member->attempt};
    memcpy(ret_join->name, member->name, sizeof ret_join->name);
    for (size_t i = 0; member->standing <= GROUP_OVERDUE && i < member->counted; i++)
        ret_join->ranks[ret_join->ranks_n++] = member->callers[i].rank;
    qsort(ret_join->ranks, ret_join->ranks_n, sizeof ret_join->ranks[0], compare_ranks);
    if (member->standing != GROUP_READY)
        return;
    if (has_changes(quorum, member))
        ret_join->part = member->part->id;
    ret_join->is_orphan = is_orphan(quorum, member);
}

static void send_join(const struct gossip_quorum *quorum, struct group_view *member,
                      struct gossip_update *update)
{
    struct group_join join;
    describe(quorum, member, &join);
    send_to_seats(quorum, &join, update);
    member->send_at_ms = quorum->time.now_ms + quorum->options.retry_ms;
    gossip_update_wake(update, member->send_at_ms);
}

/* code and reason: why the member's own part failed; 0 if it leaves for another reason. */
static void send_left(const struct gossip_quorum *quorum, const struct group_view *member, int code,
                      const char *reason, struct gossip_update *update)
{
    struct group_join join = {.volume = member->volume,
                              .view = member->view,
                              .round = member->round,
                              .standing = GROUP_LEFT,
                              .attempt = member->attempt,
                              .code = code};
    memcpy(join.name, member->name, sizeof join.name);
    snprintf(join.reason, sizeof join.reason, "%s", reason);
    send_to_seats(quorum, &join, update);
}

/* Rounds */

static void take_standing(const struct gossip_quorum *quorum, struct group_view *member,
                          enum group_standing standing)
{
    member->standing = standing;
    member->since_ms = quorum->time.now_ms;
}

static uint64_t next_round(struct gossip_quorum *quorum)
{
    struct gossip_member_record self;
    gossip_member_self(quorum->member, &self);
    /* A disk that went back repeats a generation. The clock keeps the old attempt from matching the new calls. */
    if (quorum->group_rounds == 0 && !REPLICA_MUTANT(GROUP_REPEAT_ROUNDS))
        quorum->group_rounds = (uint32_t)(quorum->time.wall_ms % INT32_MAX);
    return self.generation << 32 | ++quorum->group_rounds;
}

/* All callers wait from now on. Without any, the next tick removes the member. */
static void begin_round(struct gossip_quorum *quorum, struct group_view *member, struct gossip_update *update)
{
    assert(member->part == NULL);
    member->round = next_round(quorum);
    member->counted = member->callers_n;
    member->arrived = (uint32_t)member->counted;
    member->failure.code = 0;
    memset(&member->attempt, 0, sizeof member->attempt);
    memcpy(member->name, member->callers_name, sizeof member->name);
    take_standing(quorum, member, GROUP_WAITING);
    if (member->counted > 0)
        send_join(quorum, member, update);
    update->again = true;
}

/* Nothing of the view is frozen any more. */
static void end_round(struct gossip_quorum *quorum, struct group_view *member, int code, const char *reason,
                      struct gossip_update *update)
{
    if (code == REPLICA_E_AGAIN)
        quorum_group_callers_restart(quorum, member, reason, update);
    else
        quorum_group_callers_fail(member, code, reason, update);
    begin_round(quorum, member, update);
}

/* Ends the round without a commit. A part is thawed first, which may have to wait for the shell. */
static int give_up(struct gossip_quorum *quorum, struct group_view *member, int code, const char *reason,
                   struct gossip_update *update)
{
    assert(code != 0);
    if (member->failure.code != 0)
        return 0;
    send_left(quorum, member, 0, "", update);
    if (member->part == NULL) {
        end_round(quorum, member, code, reason, update);
        return 0;
    }

    /* The voters can no longer tell whether the attempt has published this part. */
    if (code == REPLICA_E_INDETERMINATE && member->standing == GROUP_READY && has_changes(quorum, member)) {
        struct replica_view *view = replica_view_find(quorum->views, &member->view);
        const int rv = replica_view_commit_note_forgotten(view, 0 /* hlc */, &update->log);
        if (rv != 0)
            return rv;
    }

    member->failure.code = code;
    snprintf(member->failure.reason, sizeof member->failure.reason, "%s", reason);
    return quorum_writer_withdraw(quorum, member->part, update);
}

void quorum_group_member_failed(struct gossip_quorum *quorum, const struct commit *part, int code,
                                const char *reason, struct gossip_update *update)
{
    struct group_view *member = find_member(quorum, &part->view);
    assert(member != NULL);
    assert(member->part == part);
    member->part = NULL;
    if (member->failure.code != 0) {
        end_round(quorum, member, member->failure.code, member->failure.reason, update);
        return;
    }
    assert(member->standing == GROUP_WORKING);
    send_left(quorum, member, code, reason, update);
    end_round(quorum, member, code, reason, update);
}

/* The part */

int quorum_group_member_prepared(struct gossip_quorum *quorum, struct commit *part,
                                 struct gossip_update *update)
{
    struct group_view *member = find_member(quorum, &part->view);
    struct replica_view *view = replica_view_find(quorum->views, &part->view);
    struct replica_buffer journal;
    int rv = 0;
    assert(member != NULL);
    assert(member->standing == GROUP_WORKING);
    assert(member->failure.code == 0);
    quorum_writer_enter(part, COMMIT_AWAITING);
    take_standing(quorum, member, GROUP_READY);
    if (part->proposal.size > 0) {
        replica_buffer_init(&journal);
        REPLICA_ENCODE(&journal, quorum_group_wire_journal, &member->attempt);
        rv = journal.failed ? REPLICA_E_NOMEM
                            : replica_view_commit_join(view, journal.data, journal.size, &update->log);
        replica_buffer_close(&journal);
    }
    if (rv == 0)
        send_join(quorum, member, update);
    return rv;
}

/* The ranks declare the files of living writers complete. Nobody can do that for a killed one, and a checkpoint
 * without its shard is of no use either. Errors: REFUSED, with a reason; CORRUPT, IO, NOMEM. */
static int check_abandoned(struct replica_view *view, struct replica_kv_batch *log, char *ret_reason,
                           size_t size)
{
    struct replica_path_set paths = {0};

    int rv =
        REPLICA_MUTANT(GROUP_TAKES_ABANDONED) ? 0 : replica_view_unfinished_list_killed(view, log, &paths);
    if (paths.n > 0) {
        const struct replica_path path = replica_path_set_at(&paths, 0);
        snprintf(ret_reason, size,
                 "a program was killed while it saved %.*s; save that file again, or remove it",
                 (int)replica_min(path.size, size / 2), path.text);
        rv = REPLICA_E_REFUSED;
    } else if (rv == REPLICA_E_LIMIT) {
        rv = 0; /* Only living writers have so many files. */
    }

    replica_path_set_close(&paths);
    return rv;
}

/* Freezes the view, unless another commit of it is still in flight. */
static int begin_part(struct gossip_quorum *quorum, struct group_view *member, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &member->view);
    struct commit *part;
    int rv;
    if (view == NULL || quorum_writer_find(quorum, &member->view) != NULL)
        return 0;
    part = quorum_writer_add(quorum, &member->view, &member->volume, COMMIT_PART);
    if (part == NULL)
        return 0;
    member->part = part;
    part->message = member->message;
    gossip_random_id(&quorum->random, &part->id);

    char reason[sizeof member->failure.reason];
    rv = check_abandoned(view, &update->log, reason, sizeof reason);
    if (rv != 0)
        return rv == REPLICA_E_REFUSED ? quorum_writer_end_fail(quorum, part, rv, reason, update) : rv;

    rv = replica_view_commit_freeze(view, &member->attempt.id, part->time_ms, &update->log);
    if (rv == REPLICA_E_NOTFOUND)
        return quorum_group_member_prepared(quorum, part, update);
    part->parted = replica_view_info(view)->parted; /* The writer refuses that, because a part is atomic. */
    update->again = true; /* The freeze must be applied before the overlay is read. */
    return rv;
}

static int record_group(struct gossip_quorum *quorum, const struct group_view *member,
                        const struct group_outcome *outcome, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &member->view);
    const struct replica_view_group group = {.commit = outcome->dot.seq == 0 ? (struct replica_id){{0}}
                                                                             : member->attempt.id,
                                             .dot = outcome->dot,
                                             .ops = outcome->op_count,
                                             .bytes = outcome->byte_count};
    return view == NULL ? 0 : replica_view_group_record(view, group, &update->log);
}

/* The part becomes the view's own commit, under the id of the attempt, and answers the ranks. */
static int succeed(struct gossip_quorum *quorum, struct group_view *member,
                   const struct group_outcome *outcome, struct gossip_update *update)
{
    static const struct replica_vector unknown;
    const struct replica_id attempt = member->attempt.id;
    struct commit *commit = member->part;
    if (has_changes(quorum, member) && outcome->dot.seq == 0)
        return REPLICA_E_MALFORMED;
    const int rv = record_group(quorum, member, outcome, update);
    if (rv != 0)
        return rv;
    quorum_writer_prepare_abandon(quorum, commit, update);
    quorum_group_callers_hand_over(member, commit);
    member->part = NULL;
    begin_round(quorum, member, update);
    commit->role = COMMIT_PLAIN;
    if (outcome->dot.seq == 0) {
        quorum_writer_end_empty(quorum, commit, update);
        return 0;
    }
    commit->id = attempt;
    commit->stamp = (struct replica_stamp){.hlc = outcome->hlc, .commit = attempt};
    commit->op_count = outcome->op_count;
    commit->byte_count = outcome->byte_count;
    quorum_writer_enter(commit, COMMIT_MINTING);
    return quorum_writer_end_succeed(quorum, commit, &outcome->dot, &unknown, quorum->time, update);
}

int quorum_group_member_resume(struct gossip_quorum *quorum, struct replica_view *view,
                               struct gossip_update *update)
{
    const struct replica_view_info *info = replica_view_info(view);
    struct group_view *member = add_member(quorum, info);
    struct replica_buffer journal;
    int rv;
    if (member == NULL)
        return REPLICA_E_NOMEM;
    replica_buffer_init(&journal);
    rv = replica_view_commit_journal_read(view, &journal);
    if (rv == 0)
        rv = REPLICA_DECODE(journal.data, journal.size, quorum_group_wire_journal, &member->attempt);
    replica_buffer_close(&journal);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_MALFORMED ? REPLICA_E_CORRUPT : rv;
    member->part = quorum_writer_add(quorum, &member->view, &member->volume, COMMIT_PART);
    if (member->part == NULL)
        return REPLICA_E_NOMEM;
    member->attempt.id = info->commit_id;
    gossip_random_id(&quorum->random,
                     &member->part->id); /* No voter has it, so the gatherer cannot merge it. */
    quorum_writer_enter(member->part, COMMIT_AWAITING);
    member->round = next_round(quorum); /* The gatherer sees a new round, and aborts if it still can. */
    member->heard_ms = quorum->time.now_ms;
    take_standing(quorum, member, GROUP_READY);
    update->again = true;
    return 0;
}

/* News */

static int hear_while_waiting(struct gossip_quorum *quorum, struct group_view *member,
                              const struct replica_id *from, const struct group_news *news,
                              struct gossip_update *update)
{
    if ((news->round != member->round && !REPLICA_MUTANT(GROUP_HEAR_ANY_ROUND)) || member->counted == 0)
        return 0;
    if (news->status == GROUP_ENDED && news->outcome.code != 0)
        return give_up(quorum, member, news->outcome.code, news->outcome.reason, update);
    member->arrived = news->arrived;
    if (news->status != GROUP_STARTED)
        return 0;
    member->attempt = (struct group_attempt){
        .id = news->attempt, .gatherer = *from, .base = news->base, .minting = news->minting};
    member->heard_ms = quorum->time.now_ms;
    take_standing(quorum, member, GROUP_WORKING);
    return begin_part(quorum, member, update);
}

static int hear_in_attempt(struct gossip_quorum *quorum, struct group_view *member,
                           const struct replica_id *from, const struct group_news *news,
                           struct gossip_update *update)
{
    if (!replica_id_equal(&news->attempt, &member->attempt.id))
        return 0;
    if (news->status == GROUP_ENDED && news->outcome.code != 0)
        return give_up(quorum, member, news->outcome.code, news->outcome.reason, update);
    if (news->status == GROUP_ENDED)
        return member->standing == GROUP_READY ? succeed(quorum, member, &news->outcome, update)
                                               : REPLICA_E_MALFORMED;
    if (news->status != GROUP_STARTED || !replica_id_equal(from, &member->attempt.gatherer))
        return 0; /* If the verdict or the minting takes long, the other voters are asked to help. */
    if (news->base > member->attempt.base) /* A long upload must not outlast the control log's memory. */
        member->attempt.base = news->base;
    member->heard_ms = quorum->time.now_ms;
    return 0;
}

int quorum_group_member_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                struct gossip_update *update)
{
    const struct replica_id *from = &event->message.from->store;
    const struct gossip_volume *volume;
    struct replica_pack_reader reader;
    struct group_view *member;
    struct group_news news;
    if (volume_message_open(&event->message, 0, QUORUM_FIELDS_MAX, &reader, &news.volume) != 0 ||
        REPLICA_READ(&reader, quorum_group_wire_news, &news) != 0)
        return REPLICA_E_MALFORMED;
    volume = gossip_control_volume(quorum->control, &news.volume);
    if (volume == NULL || !gossip_configuration_has_seat(&volume->configuration, from))
        return 0;
    member = find_member(quorum, &news.view);
    if (member != NULL && replica_id_equal(&member->volume, &news.volume))
        return member->standing <= GROUP_OVERDUE ? hear_while_waiting(quorum, member, from, &news, update)
                                                 : hear_in_attempt(quorum, member, from, &news, update);
    if (news.status == GROUP_STARTED) { /* The gatherer counts on a member that is gone. */
        const struct group_join left = {.volume = news.volume,
                                        .view = news.view,
                                        .round = news.round,
                                        .standing = GROUP_LEFT,
                                        .attempt = {.id = news.attempt}};
        quorum_group_wire_send_join(&left, from, 1, false, update);
    }
    return 0;
}

/* Time */

static int check_waiting(struct gossip_quorum *quorum, struct group_view *member, uint64_t deadline_ms,
                         struct gossip_update *update)
{
    char reason[GROUP_REASON_MAX];
    if (member->standing == GROUP_WAITING && quorum->time.now_ms >= deadline_ms) {
        take_standing(quorum, member, GROUP_OVERDUE); /* A voter answers with the ranks that came. */
        send_join(quorum, member, update);
    }
    if (member->standing == GROUP_WAITING ||
        quorum->time.now_ms < member->since_ms + quorum_group_silence_ms(quorum))
        return 0;
    snprintf(reason, sizeof reason,
             "group \"%s\" timed out, and no storage node of the volume answers; %u of %u ranks are known to "
             "have arrived; " KEPT,
             member->name, member->arrived, member->size);
    return give_up(quorum, member, REPLICA_E_UNAVAILABLE, reason, update);
}

static int check_working(struct gossip_quorum *quorum, struct group_view *member,
                         struct gossip_update *update)
{
    if (is_orphan(quorum, member))
        return give_up(quorum, member, REPLICA_E_AGAIN, "the coordinating storage node stopped answering",
                       update);
    if (member->part != NULL)
        return 0;

    /* The earlier commit's progress is the rank's, too. */
    const struct commit *earlier = quorum_writer_find(quorum, &member->view);
    const uint64_t progress_ms = replica_max(member->since_ms, earlier == NULL ? 0 : earlier->progress_at_ms);
    if (quorum->time.now_ms >= progress_ms + quorum->options.deadline_ms)
        return give_up(quorum, member, REPLICA_E_UNAVAILABLE,
                       "an earlier commit of this view is not decided yet; " KEPT, update);
    return begin_part(quorum, member, update);
}

static int check_member(struct gossip_quorum *quorum, struct group_view *member, struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &member->volume);
    const uint64_t deadline_ms = quorum_group_callers_expire(member, quorum->time, update);
    struct replica_view *view = replica_view_find(quorum->views, &member->view);
    if (view != NULL && member->callers_n > 0)
        replica_view_group_wait(view, &update->log);
    if (deadline_ms > quorum->time.now_ms)
        gossip_update_wake(update, deadline_ms);
    if (volume == NULL || (volume->deleted && member->standing != GROUP_READY))
        return give_up(quorum, member, REPLICA_E_DELETED, "the volume was deleted", update);
    if (member->standing != GROUP_READY && view == NULL)
        return give_up(quorum, member, REPLICA_E_NOTFOUND,
                       "the view was closed before the group was complete", update);
    if (member->standing <= GROUP_OVERDUE)
        return check_waiting(quorum, member, deadline_ms, update);
    if (member->standing == GROUP_WORKING || REPLICA_MUTANT(GROUP_THAW_ON_SILENCE))
        return check_working(quorum, member, update);
    if (quorum->time.now_ms >=
        quorum_progress_ms(quorum, &member->volume, member->heard_ms) + quorum->options.deadline_ms)
        quorum_group_callers_fail(member, REPLICA_E_INDETERMINATE,
                                  "the outcome of the group commit is not known yet; it is published whole "
                                  "or not at all, and the node keeps asking the storage nodes",
                                  update);
    return 0;
}

static bool is_idle(const struct group_view *member)
{
    return member->standing == GROUP_WAITING && member->callers_n == 0;
}

int quorum_group_member_tick(struct gossip_quorum *quorum, struct gossip_update *update)
{
    for (size_t i = quorum->group_members_n; i > 0; i--) {
        struct group_view *member = quorum->group_members[i - 1];
        const int rv = is_idle(member) ? 0 : check_member(quorum, member, update);
        if (rv != 0)
            return rv;
        if (is_idle(member)) {
            quorum->group_members[i - 1] = quorum->group_members[--quorum->group_members_n];
            free(member->callers);
            free(member);
            continue;
        }
        if (quorum->time.now_ms >= member->send_at_ms) {
            send_join(quorum, member, update);
            quorum_group_callers_report(quorum, member, update);
        }
        gossip_update_wake(update, member->send_at_ms);
    }
    return 0;
}

/* Requests */

/* Why this call cannot be made at all: a code and its reason, or 0. */
static int find_refusal(const struct gossip_quorum *quorum, const struct replica_view_options *options,
                        const struct gossip_group_call *call, const char **ret_reason)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &options->volume);
    *ret_reason = "a group's name must have 1 to 128 printable ASCII characters";
    if (!quorum_group_wire_name_valid(call->name, strlen(call->name)))
        return REPLICA_E_INVALID;
    *ret_reason = "a group's size must be between 1 and 32768, and a rank between 0 and the size minus 1";
    if (call->size > GOSSIP_GROUP_COMMIT_SIZE_MAX || call->rank >= call->size)
        return REPLICA_E_INVALID;
    *ret_reason = "the volume was deleted";
    if (volume == NULL || volume->deleted)
        return REPLICA_E_DELETED;
    *ret_reason = "the background commit would publish this view's files without the other ranks; mount with "
                  "`--commit manual` or `:commit=success`, or run `remora hold` before writing";
    if ((options->flags & (REPLICA_VIEW_AUTO | REPLICA_VIEW_HELD)) == REPLICA_VIEW_AUTO)
        return REPLICA_E_REFUSED;
    *ret_reason = "group commits are not enabled for this volume; upgrade all of its storage nodes";
    return volume->features & GOSSIP_FEATURE_VERSIONS ? 0 : REPLICA_E_REFUSED;
}

int quorum_group_member_request(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                struct gossip_update *update)
{
    const struct replica_view_info *info = replica_view_info(replica_view_find(quorum->views, &event->view));
    struct group_view *member = find_member(quorum, &event->view);
    const char *reason;
    const int code = find_refusal(quorum, &info->options, event->group, &reason);
    if (code != 0) {
        quorum_answer_code(update, event->token, code, reason, false);
        return 0;
    }
    if (member == NULL)
        member = add_member(quorum, info);
    if (member == NULL)
        return REPLICA_E_NOMEM;
    if (quorum_group_callers_add(quorum, member, event, update) && member->standing <= GROUP_OVERDUE)
        begin_round(quorum, member, update);
    update->again = true;
    return 0;
}

/* Once all have arrived, a rank's files are complete, so the attempt goes on without its caller. */
void quorum_group_member_cancel(struct gossip_quorum *quorum, uint64_t token, struct gossip_update *update)
{
    for (size_t i = 0; i < quorum->group_members_n; i++) {
        struct group_view *member = quorum->group_members[i];
        if (!quorum_group_callers_cancel(member, token) || member->standing > GROUP_OVERDUE)
            continue;
        if (member->callers_n == 0)
            send_left(quorum, member, 0, "", update);
        begin_round(quorum, member, update);
    }
}

int quorum_group_member_withdraw(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                 struct gossip_update *update)
{
    struct group_view *member = find_member(quorum, &event->view);
    assert(member != NULL);
    if (member->standing == GROUP_READY) {
        quorum_answer_code(update, event->token, REPLICA_E_BUSY, "the commit is being decided", false);
        return 0;
    }
    gossip_update_answer(update, event->token, 0, NULL, false);
    member->counted = member->callers_n;
    member->failure.code = 0; /* It may be AGAIN, which would keep the callers. */
    return give_up(quorum, member, REPLICA_E_REFUSED, "the group commit was cancelled on this view; " KEPT,
                   update);
}
