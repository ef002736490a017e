/* A commit's round of prepares: voters are asked to hold the closure, and what they answer is weighed. */
#include "volume/quorum/group/quorum_group.h"

#include "gossip/origin.h"
#include "gossip/space.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/view_refused.h"
#include "volume/quorum/quorum_purge.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define REASON_MAX     (512 + GOSSIP_SPACE_ADVICE_SIZE)
#define PROGRESS_SHARE 2 /* how often the bytes of a commit may come to one voter and still be progress */
/* The first retry of a copy between volumes. The voters of a clone ignore its PREPARE until they know the new volume. */
#define NEW_VOLUME_RETRY_MS 20

void quorum_writer_prepare_send(const struct gossip_quorum *quorum, struct commit *commit,
                                const struct gossip_configuration *configuration,
                                struct gossip_update *update)
{
    struct quorum_prepare prepare = {.epoch = commit->epoch,
                                     .phase = commit->config_phase,
                                     .role = commit->role,
                                     .record = commit->proposal.data,
                                     .record_n = commit->proposal.size,
                                     .has_stamp = !replica_stamp_is_zero(&commit->stamp),
                                     .origin = commit->origin};
    gossip_seat_set unready = 0;
    struct gossip_seats seats;
    size_t asked = quorum_asked(configuration, &seats);
    assert(commit->proposal.size > 0);
    assert(commit->epoch == configuration->epoch); /* `answers` are those of these seats */
    assert(commit->config_phase == configuration->phase);
    quorum_purge_set_count(quorum, commit, &prepare);
    for (size_t i = 0; i < asked; i++)
        unready |= (gossip_seat_set)!commit->answers[i].ready << i;
    QUORUM_SEND_EACH(update, seats.stores, unready, QUORUM_PREPARE, &commit->volume, quorum_wire_prepare,
                     &prepare, false);
}

void quorum_writer_prepare_send_abandon(const struct replica_id *volume, const struct replica_id *commit,
                                        const struct replica_id *voters, size_t n,
                                        struct gossip_update *update)
{
    QUORUM_SEND_EACH(update, voters, QUORUM_FIRST_SEATS(n), QUORUM_ABANDON, volume, replica_codec_id, commit,
                     false);
}

void quorum_writer_prepare_abandon(const struct gossip_quorum *quorum, const struct commit *commit,
                                   struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    struct gossip_seats seats;
    if (volume == NULL || commit->proposal.size == 0)
        return;
    gossip_configuration_seats(&volume->configuration, &seats);
    quorum_writer_prepare_send_abandon(&volume->id, &commit->id, seats.stores, seats.n, update);
}

bool quorum_writer_prepare_is_current(const struct commit *commit, const struct gossip_volume *volume)
{
    return volume->configuration.epoch == commit->epoch &&
           volume->configuration.phase == commit->config_phase;
}

int quorum_writer_prepare_start(struct gossip_quorum *quorum, struct commit *commit,
                                const struct gossip_quorum_event *event, struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    const char *reason;
    assert(!commit->again);
    assert(commit->phase >= COMMIT_BUILDING);
    assert(commit->phase <= COMMIT_MINTING);
    if (volume == NULL || volume->deleted) {
        if (replica_stamp_is_zero(&commit->stamp))
            return quorum_writer_end_fail(quorum, commit, REPLICA_E_DELETED, "the volume was deleted",
                                          update);
        return 0; /* its fate stays open: it can be undeleted */
    }
    if (replica_stamp_is_zero(&commit->stamp) && quorum_writer_upload_refusal(volume, &reason) != 0)
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_READONLY, reason, update);
    if (commit->role == COMMIT_MERGED && commit->minting != volume->configuration.minting &&
        !REPLICA_MUTANT(GROUP_MINT_BY_NEW_VOTERS))
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_AGAIN, GROUP_VOTERS_CHANGED, update);
    /* A first round is progress, and one with other voters. One that a voter has sent back to be prepared
     * again is none: that voter alone could keep the commit from its deadline for ever. */
    if (!quorum_writer_prepare_is_current(commit, volume) || commit->phase < COMMIT_PREPARING ||
        REPLICA_MUTANT(REPEATED_ROUND_IS_PROGRESS)) {
        commit->progress_at_ms = event->time.now_ms;
        memset(commit->answers, 0, sizeof commit->answers);
    }
    for (struct commit_answer *answer = commit->answers; answer < commit->answers + GOSSIP_SEATS_MAX;
         answer++)
        *answer = (struct commit_answer){.has_answered = answer->has_answered,
                                         .was_ready = answer->was_ready,
                                         .arrived = answer->arrived,
                                         .progress = answer->progress};
    quorum_writer_enter(commit, COMMIT_PREPARING);
    commit->epoch = volume->configuration.epoch;
    commit->config_phase = volume->configuration.phase;
    commit->lacking_n = 0;
    commit->clock_until_ms = 0;
    replica_vector_clear(&commit->sequence.seen);
    commit->sequence.has_majority = false;
    quorum_writer_prepare_send(quorum, commit, &volume->configuration, update);
    quorum_writer_set_retry(quorum, commit, event->time, update);
    if (commit->is_given && !replica_id_is_zero(&commit->origin) && commit->retry_ms > NEW_VOLUME_RETRY_MS) {
        commit->retry_ms = NEW_VOLUME_RETRY_MS;
        commit->retry_at_ms = event->time.now_ms + commit->retry_ms;
        gossip_update_wake(update, commit->retry_at_ms);
    }
    return 0;
}

/* Answers of voters */

static uint64_t closure_bytes(const struct commit *commit)
{
    return commit->byte_count + commit->ops_content.length;
}

/* The seats that named a code which stands in the way, and the code that most of them name. definite: only
 * seats that refused for good, and not those that may still come round. */
static gossip_seat_set collect_codes(const struct commit *commit, bool definite, int *ret_code)
{
    gossip_seat_set all = 0;
    size_t most = 0;
    for (size_t i = 0; i < GOSSIP_SEATS_MAX; i++) {
        const struct commit_answer *answer = &commit->answers[i];
        size_t same = 0;
        if (answer->code == 0 || (definite && !answer->refused))
            continue;
        all |= (gossip_seat_set)1 << i;
        for (size_t k = 0; k < GOSSIP_SEATS_MAX; k++)
            same += commit->answers[k].code == answer->code;
        if (same > most) {
            most = same;
            *ret_code = answer->code;
        }
    }
    return all;
}

/* A private view ends with its connection, so the user of a command such as `remora put` is left with no drafts. */
const char *quorum_writer_prepare_describe_outcome(const struct gossip_quorum *quorum,
                                                   const struct commit *commit)
{
    const struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    return view == NULL || (replica_view_info(view)->options.flags & REPLICA_VIEW_PRIVATE) != 0
               ? "nothing was committed"
               : "the changes are kept";
}

/* It only ranks the voters, so a sum that wraps around does no harm. */
static uint64_t count_freeable(const struct commit_answer *answer)
{
    return answer->history_bytes + answer->holders.deleted_bytes;
}

static void describe_full_voters(const struct gossip_quorum *quorum, const struct commit *commit,
                                 const struct gossip_volume *volume, const char *outcome,
                                 char ret_text[REASON_MAX])
{
    char advice[GOSSIP_SPACE_ADVICE_SIZE];
    const struct commit_answer *most = &commit->answers[0];
    for (size_t i = 0; i < GOSSIP_SEATS_MAX; i++)
        if (count_freeable(&commit->answers[i]) > count_freeable(most) ||
            (most->holders.leased.bytes == 0 && commit->answers[i].holders.leased.bytes > 0))
            most = &commit->answers[i];
    gossip_space_advise(quorum->member, most->history_bytes, &most->holders, "a storage node", advice);
    snprintf(ret_text, REASON_MAX,
             "no majority of the storage nodes of \"%s\" has space for the commit; %s: raise --capacity or "
             "free disk space there%s",
             volume->name, outcome, advice);
}

/* No figure is named, because a failure is logged again whenever its text changes. */
static void describe_quota(const struct gossip_quorum *quorum, const struct commit *commit,
                           const struct gossip_volume *volume, const char *outcome, char ret_text[REASON_MAX])
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    struct replica_path_set waiting = {0};
    const char *remedy = "remove files with `remora rm`";

    /* The user has already removed files, but this commit has left those removals out. */
    if (view != NULL && replica_view_refused_list_removals(view, &waiting) == 0 && waiting.n > 0)
        remedy = "the mount's removals wait for a refused save, so publish them with `remora commit DIR`";
    replica_path_set_close(&waiting);

    snprintf(ret_text, REASON_MAX,
             "the commit would take \"%s\" over its quota; %s: %s, or raise the quota on a storage node with "
             "`remora volume set %s --quota SIZE`",
             volume->name, outcome, remedy, volume->name);
}

static void describe_refusal(const struct gossip_quorum *quorum, const struct commit *commit, int code,
                             const struct gossip_volume *volume, const char *outcome,
                             char ret_text[REASON_MAX])
{
    if (code == REPLICA_E_DENIED)
        snprintf(ret_text, REASON_MAX, "this node's credential may not write to the volume \"%s\"",
                 volume->name);
    else if (code == REPLICA_E_NOSPACE)
        describe_full_voters(quorum, commit, volume, outcome, ret_text);
    else if (code == REPLICA_E_QUOTA)
        describe_quota(quorum, commit, volume, outcome, ret_text);
    else if (code == REPLICA_E_IO && (volume->safeguards & GOSSIP_SAFEGUARD_AUDIT) != 0)
        snprintf(ret_text, REASON_MAX,
                 "the storage nodes of \"%s\" cannot write their audit logs or stores; %s: run `remora "
                 "doctor` there",
                 volume->name, outcome);
    else if (code == REPLICA_E_BUSY)
        snprintf(ret_text, REASON_MAX, "the storage nodes of \"%s\" hold too much uncommitted data; %s",
                 volume->name, outcome);
    else if (code == REPLICA_E_READONLY && gossip_origin_is(volume))
        snprintf(ret_text, REASON_MAX, "volume %s has an origin, so it is read-only; write to another volume",
                 volume->name);
    else if (code == REPLICA_E_LIMIT && volume->version == 1)
        snprintf(ret_text, REASON_MAX,
                 "\"%s\" would hold more than %d files and directories, including those of its tags, the "
                 "limit for a volume of version 1; remove some, or use a volume of version 2; %s",
                 volume->name, GOSSIP_VERSION1_INODES_MAX, outcome);
    else if (code == REPLICA_E_LIMIT)
        snprintf(
            ret_text, REASON_MAX,
            "a directory of \"%s\" would hold more than %d names; spread them over several directories; %s",
            volume->name, GOSSIP_VERSION2_CHILDREN_MAX, outcome);
    else
        snprintf(ret_text, REASON_MAX, "the storage nodes of \"%s\" refused the commit: %s", volume->name,
                 replica_error_text(code));
}

/* To callers a limit is like a full disk: ENOSPC. */
static int fail_refused(struct gossip_quorum *quorum, struct commit *commit,
                        const struct gossip_volume *volume, int code, struct gossip_update *update)
{
    const int rv =
        code == REPLICA_E_NOSPACE ? quorum_writer_upload_insist(quorum, commit, update) : REPLICA_E_REFUSED;
    char reason[REASON_MAX];
    if (rv != REPLICA_E_REFUSED)
        return rv;
    if (code == REPLICA_E_NOSPACE && commit->upload.failure != NULL)
        return quorum_writer_upload_fail(quorum, commit, code, "the storage nodes have no space for the data",
                                         update);
    describe_refusal(quorum, commit, code, volume, quorum_writer_prepare_describe_outcome(quorum, commit),
                     reason);
    return quorum_writer_end_fail(quorum, commit, code == REPLICA_E_LIMIT ? REPLICA_E_NOSPACE : code, reason,
                                  update);
}

static int weigh_answers(struct gossip_quorum *quorum, struct commit *commit,
                         const struct gossip_volume *volume, const struct gossip_quorum_event *event,
                         struct gossip_update *update)
{
    const struct gossip_configuration *configuration = &volume->configuration;
    gossip_seat_set ready = 0, refusing;
    int code = 0;
    assert(commit->phase == COMMIT_PREPARING);
    for (size_t i = 0; i < GOSSIP_SEATS_MAX; i++)
        ready |= (gossip_seat_set)commit->answers[i].ready << i;
    commit->sequence.has_majority =
        quorum_decides(quorum, configuration, ready) &&
        !quorum_writer_mint_awaits_clock(quorum, commit, configuration, event->time, update);
    if (commit->conditions.size > 0 && commit->sequence.has_majority && !commit->answers[0].ready) {
        quorum_writer_sequence_watch(quorum, commit, update); /* The first seat is the sequencer's. */
        return 0;
    }
    if (commit->sequence.has_majority && quorum_writer_reconcile_is_late(quorum, commit))
        return quorum_writer_reconcile_repeat(quorum, commit, update);
    if (commit->sequence.has_majority || (REPLICA_MUTANT(MINT_BY_MINORITY) && ready > 0))
        return quorum_writer_mint(quorum, commit, configuration, event, update);
    refusing = collect_codes(commit, true, &code);
    if (replica_stamp_is_zero(&commit->stamp) && gossip_configuration_blocked(configuration, refusing))
        return fail_refused(quorum, commit, volume, code, update);
    return 0;
}

int quorum_writer_prepare_tick(struct gossip_quorum *quorum, struct commit *commit,
                               const struct gossip_quorum_event *event, struct gossip_update *update)
{
    if (commit->phase != COMMIT_PREPARING || commit->clock_until_ms == 0 || commit->sequence.has_majority)
        return 0;
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    return volume != NULL && quorum_writer_prepare_is_current(commit, volume)
               ? weigh_answers(quorum, commit, volume, event, update)
               : 0;
}

int quorum_writer_prepare_expire(struct gossip_quorum *quorum, struct commit *commit,
                                 struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    char reason[REASON_MAX];
    int code = 0;
    gossip_seat_set refuse = collect_codes(commit, false, &code);
    bool gone = false;
    int rv = volume == NULL ? 0 : quorum_writer_gone_end(quorum, commit, volume, update, &gone);
    if (rv != 0 || gone)
        return rv;
    if (volume != NULL && gossip_configuration_blocked(&volume->configuration, refuse))
        return fail_refused(quorum, commit, volume, code, update);
    snprintf(reason, sizeof reason, "%s; %s%s%s",
             commit->sequence.has_majority
                 ? "the storage node that decides conditional commits was not ready in time, and replacing "
                   "it needs a majority of the control log's members (see `remora cluster status`)"
                 : "no majority of the volume's storage nodes was ready in time",
             quorum_writer_prepare_describe_outcome(quorum, commit),
             refuse != 0 ? "; some storage nodes report: " : "", refuse != 0 ? replica_error_text(code) : "");
    return quorum_writer_end_fail(quorum, commit, REPLICA_E_UNAVAILABLE, reason, update);
}

/* Whether bytes that a voter has got are progress. What a voter that restarted gets again counts again, but
 * in all no more than PROGRESS_SHARE times the whole: else one voter could keep a commit from its deadline
 * for ever. */
static bool rises(const struct commit *commit, struct commit_answer *answer, uint64_t arrived)
{
    uint64_t before = answer->arrived, limit = PROGRESS_SHARE * closure_bytes(commit);
    answer->arrived = arrived;
    if (arrived <= before || answer->progress >= limit)
        return false;
    answer->progress += arrived - before < limit ? arrived - before : limit;
    return true;
}

void quorum_writer_prepare_progress(const struct commit *commit,
                                    const struct gossip_configuration *configuration, uint64_t *ret_bytes,
                                    uint64_t *ret_total)
{
    uint64_t size = closure_bytes(commit), bytes = 0;
    struct gossip_seats seats;
    size_t asked = quorum_asked(configuration, &seats);
    for (size_t i = 0; i < asked; i++) {
        const struct commit_answer *answer = &commit->answers[i];
        bytes += answer->ready || answer->progress > size ? size : answer->progress;
    }
    *ret_bytes = commit->phase == COMMIT_UPLOADING ? commit->upload.bytes : bytes;
    *ret_total = commit->phase == COMMIT_UPLOADING ? commit->upload.total_bytes : size * asked;
}

static void tell_progress(const struct commit *commit, const struct gossip_configuration *configuration,
                          struct gossip_update *update)
{
    uint64_t bytes, total;
    quorum_writer_prepare_progress(commit, configuration, &bytes, &total);
    quorum_writer_tell_progress(commit, bytes, total, update);
}

/* *ret_again: it had said something before. */
static void note_answer(struct commit *commit, int seat, const struct quorum_prepared *prepared,
                        struct gossip_time time, bool *ret_again)
{
    struct commit_answer *answer = &commit->answers[seat];
    *ret_again = answer->any;
    if (rises(commit, answer, prepared->arrived) || !answer->has_answered ||
        (prepared->verdict == QUORUM_VERDICT_READY && !answer->was_ready))
        commit->progress_at_ms = time.now_ms;
    answer->any = answer->has_answered = true;
    answer->ready = prepared->verdict == QUORUM_VERDICT_READY;
    answer->was_ready |= answer->ready;
    answer->refused = prepared->verdict == QUORUM_VERDICT_REFUSED;
    answer->code = prepared->code;
    answer->hlc = prepared->hlc;
    answer->clock_ms = prepared->clock_ms;
}

int quorum_writer_prepare_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                  struct replica_pack_reader *reader, struct commit *commit,
                                  const struct gossip_volume *volume, struct gossip_update *update)
{
    const struct replica_id *from = &event->message.from->store;
    struct quorum_prepared prepared = {0};
    bool again;
    int seat = quorum_seat(&volume->configuration, from);
    if (REPLICA_READ(reader, quorum_wire_prepared, &prepared) != 0)
        return REPLICA_E_MALFORMED;
    quorum_heard_of(volume, prepared.epoch, prepared.phase, from, update);
    if (seat < 0)
        return REPLICA_E_DENIED;
    if (!replica_id_equal(from, &quorum->self.store))
        gossip_clocks_note(&quorum->clocks, from, prepared.clock_ms, event->time.now_ms);
    if (prepared.epoch != commit->epoch || prepared.phase != (uint64_t)commit->config_phase)
        return 0;
    if (commit->conditions.size > 0 && prepared.verdict == QUORUM_VERDICT_READY &&
        (!prepared.has_held || !gossip_configuration_take(&volume->configuration, &prepared.held) ||
         (commit->phase == COMMIT_PREPARING &&
          replica_vector_join(&commit->sequence.seen, &prepared.held) != 0)))
        return 0; /* A voter counts only with what it holds. */
    if ((commit->phase == COMMIT_MINTING || commit->phase == COMMIT_AWAITING) &&
        prepared.verdict == QUORUM_VERDICT_READY)
        commit->answers[seat].ready = true; /* one more that can mint it */
    if (commit->phase != COMMIT_PREPARING)
        return 0;
    if (prepared.verdict == QUORUM_VERDICT_KNOWN && !replica_stamp_is_zero(&commit->stamp)) {
        /* Minted in an earlier try: that coordinator or this voter drives it on. */
        commit->coordinator = *from;
        quorum_writer_enter(commit, COMMIT_MINTING);
        quorum_writer_mint_send(quorum, commit, update);
        quorum_writer_set_retry(quorum, commit, event->time, update);
        return 0;
    }
    note_answer(commit, seat, &prepared, event->time, &again);
    quorum_writer_gone_note(quorum, commit, seat, &prepared);
    commit->answers[seat].history_bytes = prepared.history_bytes;
    commit->answers[seat].holders = prepared.holders;
    if (again) /* what is ready at once needs no patience */
        tell_progress(commit, &volume->configuration, update);
    return weigh_answers(quorum, commit, volume, event, update);
}
