/* What must hold between any two steps. These are assertions about our own code: nothing that a peer, an app
 * or the disk says can make them fail. */
#include "volume/quorum/group/quorum_group.h"
#include "volume/quorum/partial/quorum_partial.h"
#include "volume/quorum/voter/quorum_voter.h"
#include "volume/replication/activity.h"

#include <assert.h>

static void check_commit(const struct gossip_quorum *quorum, const struct commit *commit)
{
    /* a view has one commit in flight */
    assert(commit->role == COMMIT_MERGED || quorum_writer_find(quorum, &commit->view) == commit);
    assert(commit->callers_n <= CALLERS_MAX);
    assert(commit->later_n <= CALLERS_MAX);
    if (commit->again)
        return; /* it has ended, and the next step begins another one in its place */
    assert(!replica_id_is_zero(&commit->id));
    assert(commit->draft == 0 || commit->phase == COMMIT_SETTLING);
    assert(commit->phase >= COMMIT_PREPARING || replica_stamp_is_zero(&commit->stamp));
    assert(commit->role != COMMIT_PART || replica_stamp_is_zero(&commit->stamp));
    assert((commit->phase != COMMIT_PREPARING && commit->phase != COMMIT_MINTING) ||
           commit->proposal.size > 0);
    assert(commit->phase < COMMIT_MINTING || !replica_stamp_is_zero(&commit->stamp));
    assert(commit->phase != COMMIT_APPLYING || commit->dot.seq > 0);
    assert(!commit->withdrawn || replica_stamp_is_zero(&commit->stamp)); /* nobody was asked to mint it */
    assert(!commit->is_detached || replica_stamp_is_zero(&commit->stamp));
    assert(commit->lacking_n <= QUORUM_LACKING_MAX);
}

static void check_group_member(const struct gossip_quorum *quorum, const struct group_view *member)
{
    const struct replica_view *view = replica_view_find(quorum->views, &member->view);
    assert(member->counted <= member->callers_n);
    assert((member->standing <= GROUP_OVERDUE) == replica_id_is_zero(&member->attempt.id));
    assert(member->part == NULL || quorum_writer_find(quorum, &member->view) == member->part);
    assert((member->standing == GROUP_READY) ==
           (member->part != NULL && member->part->phase == COMMIT_AWAITING));
    assert(view == NULL || replica_view_info(view)->commit != REPLICA_COMMIT_JOINED ||
           member->standing == GROUP_READY);
}

static void check_group(const struct group *group)
{
    assert(group->roster.arrived <= group->roster.size);
    assert((group->phase == GROUP_PHASE_MERGING) == (group->merge != NULL));
    assert(group->commit == NULL || !group->commit->again);
    /* Only a verdict gives the merged commit its stamp. */
    assert(group->commit == NULL ||
           replica_stamp_is_zero(&group->commit->stamp) == (group->phase != GROUP_PHASE_DRIVING));
}

static void check_reload(const struct reload *reload)
{
    assert((reload->answered & ~reload->heard) == 0); /* what a seat holds is known if it has answered */
    assert(reload->phase == RELOAD_ASKING || reload->joined || reload->mode == GOSSIP_RELOAD_LOCAL);
}

static void check_voting(const struct attached_voting *voting)
{
    assert(voting->prepares_n <= PREPARES_MAX);
    assert(voting->prepared_n <= PREPARED_MAX);
    assert(voting->aheads_n <= AHEAD_MAX);
    assert(voting->waiters_n <= WAITERS_MAX);
    assert(voting->followers_n <= FOLLOWERS_MAX);
    for (size_t i = 0; i < voting->prepares_n; i++)
        assert(!voting->prepares[i].done); /* those are swept in the step that answers their writers */
}

void quorum_check_invariants(const struct gossip_quorum *quorum)
{
    quorum_partial_check_invariants(quorum);
    assert(quorum->commits_n <= COMMITS_MAX);
    assert(quorum->reloads_n <= RELOADS_MAX);
    assert(quorum->offers_n <= OFFERS_MAX);
    assert(quorum->offered_n <= OFFERS_MAX);
    assert(quorum->offered_at <= quorum->offered_n);
    for (size_t i = 0; i < quorum->commits_n; i++)
        check_commit(quorum, quorum->commits[i]);
    for (size_t i = 0; i < quorum->group_members_n; i++)
        check_group_member(quorum, quorum->group_members[i]);
    for (size_t i = 0; i < quorum->groups_n; i++)
        check_group(quorum->groups[i]);
    for (size_t i = 0; i < quorum->reloads_n; i++)
        check_reload(quorum->reloads[i]);
    for (size_t i = 0; i < quorum->table->n; i++) {
        const struct attached_volume *attached = quorum->table->items[i];
        if (attached->voting != NULL)
            check_voting(attached->voting);
        assert(!quorum_voter_is_at_work(attached) || activity_is_marked(attached));
    }
}
