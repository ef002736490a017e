/* Proposals, offers and reloads that race with a purge (docs/internals/protocol-purge.md, "The fence").
 *
 * A writer that has missed a purge may propose the purged data. If it can still change its commit, the voter stores nothing.
 * A tag or a stamped commit passes that fence, and brings the data back even if it never gets a dot. */
#include "volume/quorum/quorum_purge.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/purge.h"
#include "volume/quorum/quorum_proposals.h"

/* Records of purges that are read for one proposal. Beyond them, only garbage collection removes the data of a lost race. */
#define PURGES_MAX 128

static const struct replica_path RECORDS = {REPLICA_PURGE_RECORDS, sizeof REPLICA_PURGE_RECORDS - 1};

uint64_t quorum_purge_count(const struct gossip_quorum *quorum, const struct replica_id *volume)
{
    const struct replica_volume *replica = attached_volume_replica(quorum->table, volume);
    return replica == NULL ? 0 : replica_purge_state(replica)->records_n;
}

uint64_t quorum_purge_count_seen(const struct gossip_quorum *quorum, const struct replica_id *volume,
                                 const struct replica_view *view)
{
    const struct replica_volume *replica = attached_volume_replica(quorum->table, volume);
    uint64_t n;
    if (view == NULL || replica == NULL)
        return quorum_purge_count(quorum, volume);
    return replica_map_children(replica_volume_map(replica), RECORDS,
                                replica_view_info(view)->options.snapshot, &n) == 0
               ? n
               : 0;
}

int quorum_purge_delays_reload(const struct attached_volume *attached, const struct replica_view *view,
                               bool *ret_delays)
{
    const struct replica_view_info *info = replica_view_info(view);
    bool is_adopted = true;
    const int rv =
        (info->dirty > 0 || info->commit == REPLICA_COMMIT_FROZEN) && !REPLICA_MUTANT(RELOAD_PASSES_PURGE)
            ? replica_purge_is_adopted(attached->volume, &is_adopted)
            : 0;
    *ret_delays = !is_adopted;
    return rv;
}

bool quorum_purge_is_fenced(const struct attached_volume *attached, const struct quorum_prepare *asked)
{
    return asked->has_purges && asked->purges_n < replica_purge_state(attached->volume)->records_n &&
           !REPLICA_MUTANT(PURGE_WITHOUT_FENCE);
}

struct purge_search {
    const struct replica_volume *volume;
    const struct replica_vector *deps;
    bool has_stamp;
};

/* A commit id that has been forgotten is below the log's base, and older than any proposal without a stamp. */
static int is_unseen_purge(void *context, struct replica_path name, const struct replica_version *record)
{
    const struct purge_search *search = context;
    const struct replica_volume_state *state = replica_volume_state(search->volume);
    struct replica_dot dot;
    (void)name;
    if (replica_volume_find(search->volume, &record->stamp.commit, search->deps, &dot) != REPLICA_E_NOTFOUND)
        return false;
    return replica_volume_find(search->volume, &record->stamp.commit, &state->applied, &dot) == 0 ||
           (search->has_stamp && !replica_vector_covers(search->deps, &state->base));
}

/* The deps also cover all commits of former voters, and what an upload has seen. Only the writer's count shows such a purge.
 * The deps are still needed, because the count is optional, and concurrent purges can make it too high. */
static bool has_missed_purge(const struct replica_volume *volume, const struct replica_delta *proposal,
                             const struct quorum_prepare *asked, size_t *reads)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    bool more;
    if (asked->has_seen && asked->seen_purges_n < replica_purge_state(volume)->records_n &&
        !REPLICA_MUTANT(PURGE_SEEN_BY_DEPS))
        return true;
    return !replica_vector_covers(&proposal->deps, &state->applied) &&
           replica_map_list(replica_volume_map(volume), RECORDS, (struct replica_path){"", 0},
                            state->applied_seq, PURGES_MAX, reads, &more, is_unseen_purge,
                            &(struct purge_search){volume, &proposal->deps, asked->has_stamp}) > 0;
}

void quorum_purge_note_proposal(const struct attached_volume *attached, const struct replica_delta *proposal,
                                const struct quorum_prepare *asked, struct gossip_update *update)
{
    size_t reads = 0;
    if ((proposal->tag.action == REPLICA_TAG_NONE &&
         (!asked->has_stamp || REPLICA_MUTANT(STAMP_PASSES_PURGE))) ||
        proposal->tag.action == REPLICA_TAG_CATALOG ||
        replica_purge_state(attached->volume)->records_n == 0 ||
        quorum_proposals_is_kept(attached->voting, &proposal->commit))
        return;
    if (has_missed_purge(attached->volume, proposal, asked, &reads)) {
        replica_purge_repeat_with_wipe(attached->volume, &update->log);
        update->again = true;
    }
    update->reads += reads;
}
