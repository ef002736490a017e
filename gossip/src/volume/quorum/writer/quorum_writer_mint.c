/* A commit's stamp, fixed once, and the requests to mint it until its fate is known. */
#include "volume/quorum/group/quorum_group.h"

#include "replica/error.h"

#include "replica/hlc.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "volume/quorum/quorum_purge.h"

#include <assert.h>

#define NO_EPOCH 0 /* nobody mints in it */

static void send_mint(const struct gossip_quorum *quorum, const struct commit *commit,
                      const struct replica_id *voter, uint64_t epoch, bool durable,
                      struct gossip_update *update)
{
    const struct quorum_mint mint = {commit->id, epoch, commit->config_phase, commit->stamp.hlc,
                                     quorum_writer_gone_is_stuck(quorum, commit)};
    QUORUM_SEND(update, voter, QUORUM_MINT, &commit->volume, quorum_wire_mint, &mint,
                durable && !REPLICA_MUTANT(MINT_BEFORE_STAMP_SYNCED));
}

/* To others it leaves once the stamp is synced. To ourselves at once: the dot comes into the same log behind
 * the stamp, so none of it outlives the stamp, and nobody hears of it before both are synced. */
void quorum_writer_mint_send(const struct gossip_quorum *quorum, struct commit *commit,
                             struct gossip_update *update)
{
    bool own = replica_id_equal(&commit->coordinator, &quorum->table->self);
    assert(commit->phase == COMMIT_MINTING);
    assert(!replica_stamp_is_zero(&commit->stamp));
    if (commit->conditions.size > 0)
        quorum_writer_sequence_send(quorum, commit, &commit->coordinator, !commit->sequence.has_majority,
                                    update);
    else
        send_mint(quorum, commit, &commit->coordinator, commit->epoch, !own, update);
}

/* Only voters mint. This store if it may, else a prepared voter that seems alive, else any prepared one;
 * never the one that did not answer if there is another. Only the sequencer mints a conditional commit. */
bool quorum_writer_mint_choose(struct gossip_quorum *quorum, struct commit *commit,
                               const struct gossip_configuration *configuration)
{
    struct replica_id before = commit->coordinator;
    int best = -1, best_score = -1;
    size_t start = gossip_random_below(&quorum->random, configuration->voters_n);
    for (size_t k = 0; k < configuration->voters_n; k++) {
        size_t i = (start + k) % configuration->voters_n;
        const struct replica_id *voter = &configuration->voters[i];
        int score;
        if (!commit->answers[i].ready ||
            (commit->conditions.size > 0 && !gossip_configuration_is_sequencer(configuration, voter)))
            continue;
        score = (replica_id_equal(voter, &before) ? 0 : 4) +
                (gossip_member_is_alive(quorum->member, voter) ? 2 : 0) +
                (replica_id_equal(voter, &quorum->table->self) ? 1 : 0);
        if (score > best_score) {
            best_score = score;
            best = (int)i;
        }
    }
    if (best >= 0)
        commit->coordinator = configuration->voters[best];
    return best >= 0;
}

void quorum_writer_mint_ask_whether_expired(struct gossip_quorum *quorum, const struct commit *commit,
                                            const struct gossip_configuration *configuration,
                                            struct gossip_update *update)
{
    size_t any = (size_t)gossip_random_below(&quorum->random, configuration->voters_n);
    if (replica_stamp_is_zero(&commit->stamp))
        return;
    if (commit->conditions.size >
        0) { /* Its real stamp may be above the floor, which only the sequencer knows. */
        quorum_writer_sequence_send(quorum, commit, gossip_configuration_sequencer(configuration), true,
                                    update);
        return;
    }
    for (size_t i = 0; i < configuration->voters_n; i++) /* A stuck commit needs every voter's promise. */
        if (i == any || quorum_writer_gone_is_stuck(quorum, commit))
            send_mint(quorum, commit, &configuration->voters[i], NO_EPOCH, true, update);
}

#define CLOCK_WAIT_MS 1000 /* for a third clock; a voter that is busy with a sync answers within it */

/* The clocks of this node and of the other seats that have answered, in ascending order. Returns their number. */
static size_t list_clocks(const struct gossip_quorum *quorum, const struct commit *commit,
                          const struct gossip_configuration *configuration, uint64_t own_ms,
                          uint64_t ret_ms[GOSSIP_SEATS_MAX + 1])
{
    const int own_seat = quorum_seat(configuration, &quorum->self.store);
    size_t n = 1;
    ret_ms[0] = own_ms;
    for (int seat = 0; seat < GOSSIP_SEATS_MAX; seat++) {
        if (seat == own_seat || !commit->answers[seat].any)
            continue;
        size_t at = n++;
        for (; at > 0 && ret_ms[at - 1] > commit->answers[seat].clock_ms; at--)
            ret_ms[at] = ret_ms[at - 1];
        ret_ms[at] = commit->answers[seat].clock_ms;
    }
    return n;
}

bool quorum_writer_mint_awaits_clock(const struct gossip_quorum *quorum, struct commit *commit,
                                     const struct gossip_configuration *configuration,
                                     struct gossip_time time, struct gossip_update *update)
{
    uint64_t clocks[GOSSIP_SEATS_MAX + 1], wait_ms = CLOCK_WAIT_MS;
    bool is_expected = false;
    if (!replica_stamp_is_zero(&commit->stamp) || commit->role == COMMIT_PART ||
        list_clocks(quorum, commit, configuration, time.wall_ms, clocks) != 2 ||
        clocks[1] - clocks[0] <= REPLICA_HLC_SKEW_MS || REPLICA_MUTANT(STAMP_BY_TWO_CLOCKS))
        return false;
    for (size_t i = 0; i < configuration->voters_n; i++)
        is_expected |=
            !commit->answers[i].any && gossip_member_is_alive(quorum->member, &configuration->voters[i]);
    for (size_t i = 0; i < commit->callers_n; i++)
        wait_ms = replica_min(wait_ms, commit->callers[i].timeout_ms / 2);
    if (commit->clock_until_ms == 0)
        commit->clock_until_ms = commit->progress_at_ms + wait_ms;
    if (!is_expected || time.now_ms >= commit->clock_until_ms)
        return false;
    gossip_update_wake(update, commit->clock_until_ms);
    return true;
}

/* One wrong clock cannot move the median of three. Between a writer and the only voter, the voter counts. */
static uint64_t agreed_time(const struct gossip_quorum *quorum, const struct commit *commit,
                            const struct gossip_configuration *configuration, uint64_t own_ms)
{
    uint64_t clocks[GOSSIP_SEATS_MAX + 1];
    const size_t n = list_clocks(quorum, commit, configuration, own_ms, clocks);
    return n == 2 && configuration->voters_n == 1 ? commit->answers[0].clock_ms : clocks[(n - 1) / 2];
}

/* The stamp rule prefers the lower clock, so a slow one would put the commit into versions of the past. */
static uint64_t correct_if_slow(uint64_t clock_ms, uint64_t agreed_ms)
{
    return clock_ms + REPLICA_HLC_SKEW_MS < agreed_ms && !REPLICA_MUTANT(STAMP_BY_SLOW_CLOCK) ? agreed_ms
                                                                                              : clock_ms;
}

/* Nothing tells which of two voters' clocks is right. The stamp follows the lower one, and records the doubt. */
static uint64_t mark_if_disputed(const struct gossip_quorum *quorum, const struct commit *commit,
                                 const struct gossip_configuration *configuration, uint64_t own_ms,
                                 uint64_t hlc)
{
    uint64_t clocks[GOSSIP_SEATS_MAX + 1];
    const size_t n = list_clocks(quorum, commit, configuration, own_ms, clocks);
    return n == 2 && configuration->voters_n > 1 && !REPLICA_MUTANT(STAMP_NEVER_DISPUTED)
               ? replica_hlc_dispute(hlc, clocks[1])
               : hlc;
}

static uint64_t choose_hlc(const struct gossip_quorum *quorum, const struct commit *commit,
                           const struct gossip_configuration *configuration, struct gossip_time time)
{
    const uint64_t agreed_ms = agreed_time(quorum, commit, configuration, time.wall_ms);
    uint64_t clocks[GOSSIP_SEATS_MAX], highest = 0;
    size_t n = 0;
    for (size_t i = 0; i < GOSSIP_SEATS_MAX; i++) {
        if (!commit->answers[i].ready)
            continue;
        clocks[n++] = REPLICA_MUTANT(STAMP_BY_OWN_CLOCK)
                          ? time.wall_ms
                          : correct_if_slow(commit->answers[i].clock_ms, agreed_ms);
        if (commit->answers[i].hlc > highest && !REPLICA_MUTANT(STAMP_BY_CLOCK_ALONE))
            highest = commit->answers[i].hlc;
    }
    const uint64_t hlc = replica_hlc_stamp(highest, correct_if_slow(time.wall_ms, agreed_ms), clocks, n);
    return mark_if_disputed(quorum, commit, configuration, time.wall_ms, hlc);
}

int quorum_writer_mint(struct gossip_quorum *quorum, struct commit *commit,
                       const struct gossip_configuration *configuration,
                       const struct gossip_quorum_event *event, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    int rv = 0;
    assert(commit->phase == COMMIT_PREPARING);
    if (commit->is_detached && !REPLICA_MUTANT(SHARED_UPLOAD_IS_MINTED)) {
        quorum_writer_detach_prepared(commit, update);
        return 0;
    }
    if (commit->role == COMMIT_PART)
        return quorum_group_member_prepared(quorum, commit, update);
    if (commit->role == COMMIT_MERGED && replica_stamp_is_zero(&commit->stamp)) {
        quorum_group_attempt_prepared(quorum, commit, choose_hlc(quorum, commit, configuration, event->time),
                                      update);
        return 0;
    }
    if (replica_stamp_is_zero(&commit->stamp) || REPLICA_MUTANT(STAMP_AT_EACH_TRY)) {
        commit->stamp.hlc = choose_hlc(quorum, commit, configuration, event->time);
        commit->stamp.commit = commit->id;
        commit->progress_at_ms = event->time.now_ms;
        if (view != NULL)
            rv = replica_view_commit_stamp(view, &commit->stamp, &update->log);
        if (rv != 0)
            return rv;
    }
    if (!quorum_writer_mint_choose(quorum, commit, configuration))
        return 0;
    quorum_writer_enter(commit, COMMIT_MINTING);
    quorum_writer_mint_send(quorum, commit, update);
    quorum_writer_set_retry(quorum, commit, event->time, update);
    return 0;
}

int quorum_writer_mint_decided(struct gossip_quorum *quorum, struct commit *commit, uint64_t hlc,
                               const struct gossip_quorum_event *event, struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    assert(commit->role == COMMIT_MERGED);
    assert(commit->phase == COMMIT_AWAITING);
    commit->stamp = (struct replica_stamp){.hlc = hlc, .commit = commit->id};
    quorum_writer_enter(commit, COMMIT_PREPARING);
    return volume != NULL && quorum_writer_prepare_is_current(commit, volume)
               ? quorum_writer_mint(quorum, commit, &volume->configuration, event, update)
               : quorum_writer_prepare_start(quorum, commit, event, update);
}

/* The commit may have been published, and replaced since. Publishing its changes again could undo later commits, so only a
 * user who has been told may do that. If nobody waits for this commit, the view's next commit reports it. */
static int end_forgotten(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    bool is_told = false;
    for (size_t i = 0; i < commit->callers_n; i++)
        is_told |= commit->callers[i].token != 0;
    for (; commit->later_n > 0; commit->later_n--) {
        const uint64_t token = commit->later[commit->later_n - 1].token;
        is_told |= token != 0;
        quorum_answer_code(update, token, REPLICA_E_INDETERMINATE, GOSSIP_COMMIT_IN_DOUBT, true);
    }
    quorum_writer_answer_code(commit, REPLICA_E_INDETERMINATE, GOSSIP_COMMIT_IN_DOUBT, true, update);
    if (view != NULL && replica_view_info(view)->commit == REPLICA_COMMIT_STAMPED) {
        const int rv = replica_view_commit_note_forgotten(view, commit->stamp.hlc, &update->log);
        if (rv != 0)
            return rv;
    }
    if (view != NULL && !is_told)
        replica_view_doubt(view, true, &update->log);
    if (view != NULL && (replica_view_info(view)->options.flags & REPLICA_VIEW_AUTO) != 0)
        replica_view_hold(view, true, &update->log);
    return quorum_writer_end_fail(quorum, commit, REPLICA_E_EXPIRED, GOSSIP_COMMIT_IN_DOUBT, update);
}

static const char *describe_expiry(const struct gossip_quorum *quorum, const struct commit *commit)
{
    if (quorum_purge_has_overtaken(quorum, commit))
        return QUORUM_PURGE_OVERTAKEN;
    if (quorum_writer_gone_is_stuck(quorum, commit))
        return QUORUM_DATA_LOST;
    return "the commit took so long that the volume's storage nodes no longer accept it; nothing was "
           "committed: try again";
}

int quorum_writer_mint_receive_outcome(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                       struct replica_pack_reader *reader, struct commit *commit,
                                       const struct gossip_volume *volume, struct gossip_update *update)
{
    struct quorum_outcome outcome = {0};
    if (REPLICA_READ(reader, quorum_wire_outcome, &outcome) != 0)
        return REPLICA_E_MALFORMED;
    if (!gossip_configuration_has_seat(&volume->configuration, &event->message.from->store))
        return REPLICA_E_DENIED;
    if (commit->phase != COMMIT_MINTING &&
        (commit->phase != COMMIT_PREPARING || outcome.code != REPLICA_E_EXPIRED))
        return 0;
    if (commit->conditions.size > 0 && outcome.code == 0 && outcome.hlc == 0)
        return REPLICA_E_MALFORMED;
    if (commit->conditions.size > 0 && outcome.code == REPLICA_E_EXPIRED && outcome.hlc != commit->stamp.hlc)
        return 0;
    if (commit->conditions.size > 0 && outcome.code == 0)
        commit->stamp.hlc = outcome.hlc;
    if (outcome.code == 0)
        return quorum_writer_end_succeed(quorum, commit, &outcome.dot, &outcome.held, event->time, update);
    if (outcome.code == REPLICA_E_STALE)
        return quorum_writer_prepare_start(quorum, commit, event, update);
    if (outcome.code == REPLICA_E_EXPIRED && outcome.may_be_forgotten &&
        !replica_stamp_is_zero(&commit->stamp))
        return end_forgotten(quorum, commit, update);
    if (outcome.code == REPLICA_E_EXPIRED && !replica_stamp_is_zero(&commit->stamp))
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_EXPIRED, describe_expiry(quorum, commit),
                                      update);
    if (outcome.code == REPLICA_E_AGAIN && commit->conditions.size > 0)
        quorum_writer_sequence_hear_delay(quorum, commit, &volume->configuration, &event->message.from->store,
                                          update);
    return 0; /* not able yet: the retry asks again */
}

/* Once the log has a committed delta with the commit's own id, it has happened, whoever minted it. */
int quorum_writer_mint_look_for_own(struct gossip_quorum *quorum, struct commit *commit, bool patient,
                                    struct gossip_time time, struct gossip_update *update)
{
    static const struct replica_vector unknown;
    struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    struct replica_dot dot;
    int rv;
    if (attached == NULL || commit->phase != COMMIT_MINTING || commit->again ||
        (patient && !replica_id_equal(&commit->coordinator, &quorum->table->self)) ||
        quorum_mint_awaits_majority(attached, &commit->id)) /* spares the log a question for each */
        return 0;
    rv = replica_volume_find(attached->volume, &commit->id,
                             &replica_volume_state(attached->volume)->committed, &dot);
    update->reads++;
    if (rv == 0 && commit->conditions.size > 0)
        rv = replica_volume_find_hlc(attached->volume, &commit->id, &commit->stamp.hlc);
    if (rv == REPLICA_E_NOTFOUND)
        return 0;
    return rv != 0 ? rv : quorum_writer_end_succeed(quorum, commit, &dot, &unknown, time, update);
}
