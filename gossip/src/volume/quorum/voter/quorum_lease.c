/* The leases of the proposals that a voter keeps: docs/internals/protocol-volumes.md, "Leases".
 *
 * A writer renews a lease with any PREPARE, MINT or GROUP_JOIN that names the proposal. It sends no PREPARE to a voter that
 * is ready, so that voter answers STALE once half of the lease has passed, and the writer prepares there again. 
 *
 * A writer stamps in private, so a voter never knows whether a proposal can still be minted:
 * - A plain proposal or a part is released. If its writer returns, MINT is answered STALE and the writer prepares again.
 * - A merged commit exists only at the voters, and ends by a verdict of the control log. The voter proposes to abort. If the
 *   verdict is to commit, it drives the commit itself (quorum_group_attempt.c). */
#include "volume/quorum/voter/quorum_proposals.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/early/quorum_early.h"
#include "volume/quorum/group/quorum_group.h"
#include "volume/quorum/voter/quorum_sequencer.h"

#include <assert.h>

/* Fractions of options.lease_ms; the comments give the defaults. */
#define ASK_SHARE                                                                                            \
    10 /* 60 s: from the last message of a writer to the question whether it still wants its proposal */
#define DEAD_SHARE 20  /* 30 s: the lease of a dead writer's proposal that belongs to a group */
#define TAG_SHARE  30  /* 20 s: the lease of a dead writer's creation of a tag */
#define SCAN_SHARE 120 /* 5 s: between scans, and the lease of a dead writer under pressure */

#define VERDICTS_PER_SCAN_MAX 16 /* The control log remembers few outcomes, so they are proposed slowly. */

static uint64_t share_ms(const struct gossip_quorum *quorum, uint32_t share)
{
    return quorum->options.lease_ms / share + 1;
}

static void begin_lease(const struct gossip_quorum *quorum, struct kept *kept)
{
    if (!kept->has_lease)
        kept->base = gossip_control_index(quorum->control);
    kept->has_lease = true;
    kept->has_lapsed = false;
    kept->renewed_ms = quorum->time.now_ms;
    kept->ask_at_ms = quorum->time.now_ms + share_ms(quorum, ASK_SHARE);
}

void quorum_lease_renew(const struct gossip_quorum *quorum, struct attached_voting *voting,
                        const struct replica_id *commit, const struct replica_id *writer,
                        struct gossip_update *update)
{
    struct kept *kept = quorum_proposals_find(voting, commit);
    if (kept == NULL || kept->releasing || !replica_id_equal(&kept->writer, writer) ||
        (kept->has_lease && REPLICA_MUTANT(PROPOSAL_WITHOUT_RENEWAL)))
        return;
    begin_lease(quorum, kept);
    gossip_update_wake(update, quorum->time.now_ms + share_ms(quorum, SCAN_SHARE));
}

bool quorum_lease_press(struct gossip_quorum *quorum, struct gossip_update *update)
{
    bool is_freeing = quorum_early_voter_drop(quorum, NULL, update);
    for (size_t i = 0; i < quorum->table->n && !REPLICA_MUTANT(PROPOSAL_IGNORE_PRESSURE); i++) {
        struct attached_voting *voting = quorum->table->items[i]->voting;
        if (voting == NULL)
            continue;
        if (voting->leases.orphans_n > 0) {
            voting->leases = (struct voting_leases){
                .is_pressed = true, .freeing_until_ms = quorum->time.now_ms + share_ms(quorum, SCAN_SHARE)};
            update->again = true;
        }
        is_freeing |= quorum->time.now_ms < voting->leases.freeing_until_ms &&
                      (voting->leases.is_pressed || voting->releases.n > 0);
    }
    return is_freeing;
}

/* Scanning */

struct scan {
    struct gossip_quorum *quorum;
    struct attached_volume *attached;
    const struct gossip_volume *volume;
    struct gossip_update *update;
    size_t verdicts_n;
};

/* The proposal of a former voter can never be minted as a merged commit. */
bool quorum_lease_may_be_merged(const struct gossip_volume *volume, const struct kept *kept)
{
    if (kept->has_role || kept->has_conditions || kept->tag.action == REPLICA_TAG_CREATE)
        return kept->role == COMMIT_MERGED;
    return (volume->features & GOSSIP_FEATURE_VERSIONS) != 0 &&
           gossip_configuration_has_seat(&volume->configuration, &kept->writer);
}

static bool needs_verdict(const struct gossip_volume *volume, const struct kept *kept)
{
    return quorum_lease_may_be_merged(volume, kept) && !REPLICA_MUTANT(PROPOSAL_END_WITHOUT_VERDICT);
}

/* For how long the writer may be silent. */
static uint64_t lease_of(const struct gossip_quorum *quorum, const struct kept *kept, bool is_pressed)
{
    if (gossip_member_is_alive(quorum->member, &kept->writer))
        return quorum->options.lease_ms;
    if (is_pressed)
        return share_ms(quorum, SCAN_SHARE);
    if (kept->tag.action == REPLICA_TAG_CREATE)
        return share_ms(quorum, TAG_SHARE);
    if (kept->role == COMMIT_MERGED || (kept->role == COMMIT_PART && !REPLICA_MUTANT(GROUP_KEEP_PARTS)))
        return share_ms(quorum, DEAD_SHARE);
    return quorum->options.lease_ms;
}

/* A voter that lags may not know that the commit has happened. */
static void propose_abort(struct scan *scan, const struct kept *kept)
{
    const struct replica_volume_state *state = replica_volume_state(scan->attached->volume);
    const struct group_attempt attempt = {.id = kept->commit, .base = kept->base};
    if (scan->verdicts_n == VERDICTS_PER_SCAN_MAX || !replica_vector_covers(&state->held, &state->committed))
        return;
    scan->verdicts_n++;
    (void)quorum_group_attempt_recover(scan->quorum, &scan->attached->id, &attempt, scan->update);
}

/* Tells the writer how its proposal stands. It answers ABANDON if it does not drive the commit any more. */
static void ask_writer(const struct scan *scan, struct kept *kept)
{
    const struct gossip_time time = scan->quorum->time;
    const bool wants_renewal = time.now_ms - kept->renewed_ms >= scan->quorum->options.lease_ms / 2;
    kept->ask_at_ms = time.now_ms + share_ms(scan->quorum, ASK_SHARE);
    if (!quorum_group_attempt_adopt(scan->quorum, scan->attached, &kept->commit, scan->update))
        quorum_prepare_tell_writer(scan->attached, scan->volume, &kept->commit, &kept->writer, wants_renewal,
                                   time, scan->update);
}

/* It may remove the entry. */
static int check_lease(struct scan *scan, struct kept *kept)
{
    const struct gossip_quorum *quorum = scan->quorum;
    struct attached_voting *voting = scan->attached->voting;
    const struct replica_id commit = kept->commit;
    const bool by_verdict = needs_verdict(scan->volume, kept) && !replica_id_is_zero(&commit);
    uint64_t silent_ms, verdict;
    struct replica_dot dot;
    int rv;
    assert(!kept->releasing);
    if (!kept->has_lease)
        begin_lease(quorum, kept);
    if (by_verdict && gossip_control_verdict(quorum->control, &commit, kept->base, &verdict) != 0)
        kept->base = gossip_control_index(quorum->control);
    silent_ms = quorum->time.now_ms - kept->renewed_ms;
    kept->has_lapsed |=
        silent_ms >= lease_of(quorum, kept, voting->leases.is_pressed) && !REPLICA_MUTANT(PROPOSAL_FOR_EVER);
    voting->leases.orphans_n += !kept->has_lapsed && silent_ms >= lease_of(quorum, kept, true);
    if (!kept->has_lapsed && quorum->time.now_ms < kept->ask_at_ms)
        return 0;
    rv = replica_volume_find(scan->attached->volume, &commit,
                             &replica_volume_state(scan->attached->volume)->stored, &dot);
    scan->update->reads += 3;
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    if (rv == 0 || (kept->has_lapsed && !by_verdict))
        return quorum_proposals_release(scan->attached, &commit, scan->update);
    if (kept->has_lapsed && by_verdict)
        propose_abort(scan, kept);
    if (quorum->time.now_ms >= kept->ask_at_ms)
        ask_writer(scan, kept);
    return 0;
}

int quorum_lease_scan(struct gossip_quorum *quorum, struct attached_volume *attached,
                      const struct gossip_volume *volume, struct gossip_update *update)
{
    struct scan scan = {.quorum = quorum, .attached = attached, .volume = volume, .update = update};
    struct attached_voting *voting = attached->voting;
    struct voting_leases *leases = &voting->leases;
    int rv = attached->may_have_strays ? quorum_proposals_load(attached) : 0;
    if (rv != 0)
        return rv;
    attached->may_have_strays = false;
    if (leases->left_n == 0 && quorum->time.now_ms >= leases->scan_at_ms) {
        leases->left_n = voting->kept_n;
        leases->orphans_n = 0;
        leases->scan_at_ms = voting->kept_n == 0 ? 0 : quorum->time.now_ms + share_ms(quorum, SCAN_SHARE);
    }
    /* The last entry takes the place of a removed one, so a scan from the end misses none. */
    for (; rv == 0 && leases->left_n > 0 && update->reads < GOSSIP_STEP_READS_MAX; leases->left_n--)
        if (leases->left_n <= voting->kept_n && !voting->kept[leases->left_n - 1].releasing)
            rv = check_lease(&scan, &voting->kept[leases->left_n - 1]);
    if (leases->left_n > 0)
        update->again = true;
    else
        leases->is_pressed = false;
    if (voting->kept_n > 0)
        gossip_update_wake(update, leases->scan_at_ms);
    return rv;
}
