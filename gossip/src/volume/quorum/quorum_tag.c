/* A voter's check that the creation of a tag is exclusive.
 *
 * A voter is ready for a proposal with REPLICA_TAG_CREATE only if it knows of no other write to that pointer which the
 * writer had not seen: neither in its map, nor among the deltas that it has stored but not applied, nor among the
 * proposals that it keeps. Two majorities share a voter, so at most one of two concurrent creations gets a stamp.
 *
 * A creation with a stamp is minted only after the control log has recorded the verdict to commit it. The voters can
 * therefore end the proposal of a lost writer by the verdict to abort (quorum_lease.c), whichever release the writer runs.
 * The control log forgets verdicts, so a stamped creation that may have had one is checked for rivals again. */
#include "volume/quorum/quorum_proposals.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/tag.h"

#include <string.h>

#define UNAPPLIED_MAX                                                                                        \
    64 /* deltas that are read for one check; with more, the writer waits for the voter to catch up */

/* Results of visiting a delta. */
enum { SCAN_COMPLETE = 1, SCAN_FOUND, SCAN_TOO_LONG };

struct scan {
    const struct replica_tag_change *creation;
    uint64_t applied_seq;
    size_t n;
};

static bool sets_same_tag(const struct replica_tag_change *other, const struct replica_tag_change *creation)
{
    return (other->action == REPLICA_TAG_CREATE || other->action == REPLICA_TAG_MOVE) &&
           strcmp(other->name, creation->name) == 0;
}

/* A proposal with an older base belongs to an earlier life of the name, which has been deleted since. */
bool quorum_tag_is_rival(const struct replica_tag_change *kept, const struct replica_tag_change *creation)
{
    return sets_same_tag(kept, creation) && replica_stamp_compare(&kept->base, &creation->base) >= 0;
}

static int visit_unapplied(void *context, uint64_t apply_seq, bool committed,
                           const struct replica_delta *delta)
{
    struct scan *scan = context;
    const struct replica_stamp stamp = replica_delta_stamp(delta);
    (void)committed;
    if (apply_seq != 0 && apply_seq <= scan->applied_seq)
        return SCAN_COMPLETE;
    if (sets_same_tag(&delta->tag, scan->creation) &&
        replica_stamp_compare(&stamp, &scan->creation->base) > 0)
        return SCAN_FOUND;
    return ++scan->n == UNAPPLIED_MAX ? SCAN_TOO_LONG : 0;
}

/* A live pointer that is older than the writer's base only shows that this voter has not applied the deletion yet. */
static int check_map(const struct replica_volume *volume, const struct replica_tag_change *creation)
{
    const struct replica_tag_path path = replica_tag_pointer_path(creation->name);
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH,
                                             .path = replica_tag_path_of(&path)};
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_map_get(replica_volume_map(volume), &name, replica_volume_state(volume)->applied_seq,
                         &version);
    if (rv == 0 && !version.tombstone && replica_stamp_compare(&version.stamp, &creation->base) > 0)
        rv = REPLICA_E_EXISTS;
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Whether the volume has a write to the pointer that the writer had not seen. Errors: as quorum_tag_check. */
static int check_volume(const struct attached_volume *attached, const struct replica_delta *proposal,
                        struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    struct scan scan = {.creation = &proposal->tag, .applied_seq = state->applied_seq};
    int rv;
    if (state->map_lost)
        return REPLICA_E_BUSY;
    rv = replica_volume_commits(attached->volume, 0, UNAPPLIED_MAX, visit_unapplied, &scan);
    update->reads += 2 * scan.n + 3;
    if (rv == SCAN_TOO_LONG || rv == REPLICA_E_NOTFOUND)
        return REPLICA_E_BUSY;
    if (rv == SCAN_FOUND)
        return REPLICA_E_EXISTS;
    return rv < 0 ? rv : check_map(attached->volume, &proposal->tag);
}

/* No kept proposal has guarded the name here. If a rival has taken it, the writer needs a verdict to end its commit. */
static int check_again(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                       const struct replica_delta *proposal, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    struct replica_dot dot;
    int rv = replica_volume_find(attached->volume, &proposal->commit, &state->stored, &dot);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    if (quorum_proposals_has_rival(attached->voting, &proposal->tag) ||
        !replica_vector_covers(&state->held, &state->committed))
        return REPLICA_E_BUSY;
    rv = check_volume(attached, proposal, update);
    if (rv == REPLICA_E_EXISTS)
        gossip_update_decide(update, &proposal->commit, gossip_control_index(quorum->control), 0);
    return rv;
}

int quorum_tag_check(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                     const struct gossip_volume *volume, const struct replica_delta *proposal, bool has_stamp,
                     struct gossip_update *update)
{
    uint64_t verdict;
    int rv;
    if (proposal->tag.action != REPLICA_TAG_CREATE)
        return 0;
    rv = gossip_control_verdict(quorum->control, &proposal->commit, 0, &verdict);
    if (rv == 0 && !REPLICA_MUTANT(TAG_MINT_WITHOUT_VERDICT))
        return verdict == 0 ? REPLICA_E_EXPIRED : 0;
    if (quorum_proposals_is_kept(attached->voting, &proposal->commit))
        return 0;
    if (!has_stamp)
        return quorum_proposals_has_rival(attached->voting, &proposal->tag)
                   ? REPLICA_E_EXISTS
                   : check_volume(attached, proposal, update);
    /* An older voter may have minted it without a verdict. A voter of unknown version is no reason to skip the check: it may
     * have been known when the proposal was aborted, and if it is older, there was no abort and the check finds no rival. */
    return rv == REPLICA_E_EXPIRED && !quorum_has_older_voter(quorum, volume, GOSSIP_FEATURE_LIFETIMES) &&
                   !REPLICA_MUTANT(TAG_TRUST_OLD_STAMP)
               ? check_again(quorum, attached, proposal, update)
               : 0;
}

int quorum_tag_decide(const struct gossip_quorum *quorum, struct attached_voting *voting,
                      const struct quorum_mint *asked, struct gossip_update *update)
{
    struct kept *kept = quorum_proposals_find(voting, &asked->commit);
    uint64_t verdict;
    int rv;
    if (REPLICA_MUTANT(TAG_MINT_WITHOUT_VERDICT))
        return 0;
    if (kept == NULL) /* Another voter has minted it, and this one does not hold that dot yet. */
        return REPLICA_E_STALE;
    rv = quorum_lease_verdict(quorum, voting, kept, &verdict);
    if (rv == 0)
        return verdict == asked->hlc ? 0 : verdict == 0 ? REPLICA_E_EXPIRED : REPLICA_E_REFUSED;
    if (rv == REPLICA_E_EXPIRED)
        return REPLICA_E_STALE;
    kept->mint = *asked;
    gossip_update_decide(update, &asked->commit, kept->base, asked->hlc);
    return REPLICA_E_BUSY;
}
