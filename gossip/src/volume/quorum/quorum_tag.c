/* The creation of a tag without a condition, by a writer of 0.2 or in a cluster that has such a node.
 *
 * A voter is ready for such a proposal only if it knows of no other write to that pointer which the writer had not seen:
 * neither in its map, nor among the deltas that it has stored but not applied, nor among the proposals that it keeps. Two
 * majorities share a voter, so at most one of two rivals gets a stamp, unless the voters change. If no voter is older, the
 * sequencer has the last word (quorum_sequencer.c). */
#include "volume/quorum/quorum_proposals.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <string.h>

/* Deltas that are read for one check; with more, the writer waits for the voter to catch up. */
#define UNAPPLIED_MAX 64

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
static bool keeps_rival(const struct attached_voting *voting, const struct replica_delta *creation)
{
    for (const struct kept *kept = voting->kept; kept < voting->kept + voting->kept_n; kept++)
        if (!kept->releasing && sets_same_tag(&kept->tag, &creation->tag) &&
            replica_stamp_compare(&kept->tag.base, &creation->tag.base) >= 0 &&
            (creation->conditions_size == 0 ||
             (!kept->has_conditions && kept->tag.action == REPLICA_TAG_CREATE)))
            return true;
    return false;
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
int quorum_tag_check_pointer(const struct replica_volume *volume, const struct replica_tag_change *creation,
                             bool counts_removal)
{
    const struct replica_tag_path path = replica_tag_pointer_path(creation->name);
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH,
                                             .path = replica_tag_path_of(&path)};
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_map_get(replica_volume_map(volume), &name, replica_volume_state(volume)->applied_seq,
                         &version);
    if (rv == 0 && (counts_removal || !version.tombstone) &&
        replica_stamp_compare(&version.stamp, &creation->base) > 0)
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
    return rv < 0 ? rv : quorum_tag_check_pointer(attached->volume, &proposal->tag, false);
}

int quorum_tag_check(const struct attached_volume *attached, const struct replica_delta *proposal,
                     bool has_stamp, struct gossip_update *update)
{
    if (proposal->tag.action != REPLICA_TAG_CREATE || has_stamp ||
        quorum_proposals_is_kept(attached->voting, &proposal->commit))
        return 0;
    /* At the end of an upgrade, a voter may still mint the rival without the sequencer. */
    if (proposal->conditions_size > 0)
        return keeps_rival(attached->voting, proposal) ? REPLICA_E_BUSY : 0;
    return keeps_rival(attached->voting, proposal) ? REPLICA_E_EXISTS
                                                   : check_volume(attached, proposal, update);
}
