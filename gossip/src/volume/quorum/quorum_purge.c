/* Proposals, offers and reloads that race with a purge (docs/internals/protocol-purge.md, "The fence").
 *
 * Invariant: a voter that knows a purge stores a proposal only if its writer has removed the purged data from it.
 * Merged commits state nothing about that. For them, the voter repeats its pass. */
#include "volume/quorum/quorum_purge.h"

#include "replica/error.h"
#include "replica/hlc.h"
#include "replica/mutant.h"
#include "replica/purge.h"
#include "volume/quorum/voter/quorum_proposals.h"
#include "volume/quorum/writer/quorum_writer.h"

/* Records of purges that are read for one proposal. Beyond them, only garbage collection removes the data of a lost race. */
#define PURGES_MAX 128
/* A commit can be stamped after the purge, by voters that have not applied the purge yet. */
#define RACE_MS 60000

static const struct replica_path RECORDS = {REPLICA_PURGE_RECORDS, sizeof REPLICA_PURGE_RECORDS - 1};

uint64_t quorum_purge_count(const struct gossip_quorum *quorum, const struct replica_id *volume)
{
    const struct replica_volume *replica = attached_volume_replica(quorum->table, volume);
    return replica == NULL ? 0 : replica_purge_state(replica)->records_n;
}

/* Writers */

static const struct replica_id *find_source(const struct replica_id *volume, const struct replica_id *origin)
{
    return replica_id_is_zero(origin) ? volume : origin;
}

/* The ops of a tag reference file data, but do not count it. */
static bool has_file_data(uint64_t byte_count, const struct replica_tag_change *tag)
{
    return byte_count > 0 || (tag->action != REPLICA_TAG_NONE && tag->action != REPLICA_TAG_CATALOG);
}

bool quorum_purge_is_list_stale(const struct gossip_quorum *quorum, const struct replica_id *volume,
                                const struct replica_op_list *ops)
{
    return has_file_data(ops->byte_count, &ops->tag) &&
           ops->purges_n < quorum_purge_count(quorum, find_source(volume, &ops->origin)) &&
           !REPLICA_MUTANT(LIST_PASSES_PURGE);
}

static bool copies_from(const struct commit *commit, const struct replica_id *volume)
{
    return commit->is_given && has_file_data(commit->byte_count, &commit->tag) &&
           replica_id_equal(find_source(&commit->volume, &commit->origin), volume);
}

/* After a restart, only the lack of frozen changes shows that the op list was supplied. */
static bool is_stamped_list(const struct commit *commit, const struct replica_view *view)
{
    return view != NULL && replica_view_info(view)->commit == REPLICA_COMMIT_STAMPED &&
           replica_view_info(view)->committing == 0 && has_file_data(commit->byte_count, &commit->tag);
}

int quorum_purge_end_lists(struct gossip_quorum *quorum, const struct replica_id *volume,
                           struct gossip_update *update)
{
    int rv = 0;
    if (!REPLICA_MUTANT(SHARED_UPLOAD_OUTLIVES_PURGE))
        quorum_writer_detach_end(quorum, volume, REPLICA_E_AGAIN, "", update);
    for (size_t i = 0; rv == 0 && i < quorum->commits_n; i++) {
        struct commit *commit = quorum->commits[i];
        struct replica_view *view = replica_view_find(quorum->views, &commit->view);
        if (copies_from(commit, volume) && commit->list_purges_n >= quorum_purge_count(quorum, volume))
            continue;
        if (replica_id_equal(&commit->volume, volume) && is_stamped_list(commit, view))
            replica_view_commit_note_purge(view, &update->log);
        if (!copies_from(commit, volume) || REPLICA_MUTANT(LIST_SURVIVES_PURGE))
            continue;
        if (commit->again)
            commit->upload.is_repeating = false;
        else if (replica_stamp_is_zero(&commit->stamp))
            rv = quorum_writer_end_fail(quorum, commit, REPLICA_E_STALE, QUORUM_PURGE_OVERTAKEN, update);
    }
    return rv;
}

bool quorum_purge_has_overtaken(const struct gossip_quorum *quorum, const struct commit *commit)
{
    const struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    return view != NULL && replica_view_info(view)->has_purged_commit;
}

bool quorum_purge_awaits_commit(const struct gossip_quorum *quorum, const struct replica_id *volume)
{
    for (size_t i = 0; i < quorum->commits_n && !REPLICA_MUTANT(PURGE_OVERTAKES_COMMIT); i++) {
        const struct commit *commit = quorum->commits[i];
        if ((replica_id_equal(&commit->volume, volume) && quorum_purge_has_overtaken(quorum, commit)) ||
            (copies_from(commit, volume) && commit->list_purges_n < quorum_purge_count(quorum, volume)))
            return true;
    }
    return false;
}

/* A catalog commit has no file data. A merged commit cannot be changed, and may have to be minted. */
void quorum_purge_set_count(const struct gossip_quorum *quorum, const struct commit *commit,
                            struct quorum_prepare *prepare)
{
    prepare->has_purges =
        commit->role != COMMIT_MERGED && !(commit->is_given && commit->tag.action == REPLICA_TAG_CATALOG);
    if (!quorum_purge_has_overtaken(quorum, commit) || REPLICA_MUTANT(STAMP_PASSES_PURGE))
        prepare->purges_n = quorum_purge_count(quorum, &commit->volume);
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

/* Voters */

bool quorum_purge_is_fenced(const struct attached_volume *attached, const struct quorum_prepare *asked)
{
    return asked->has_purges && asked->purges_n < replica_purge_state(attached->volume)->records_n &&
           !REPLICA_MUTANT(PURGE_WITHOUT_FENCE);
}

bool quorum_purge_may_have_raced(const struct attached_volume *attached, uint64_t hlc)
{
    const struct replica_purge_state *purges = replica_purge_state(attached->volume);
    return purges->records_n > 0 && replica_hlc_to_ms(hlc) <= replica_hlc_to_ms(purges->hlc) + RACE_MS &&
           !REPLICA_MUTANT(PURGE_WITHOUT_PROMISE);
}

/* Proposals without a count */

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
    if (asked->has_purges || proposal->tag.action == REPLICA_TAG_CATALOG ||
        replica_purge_state(attached->volume)->records_n == 0 ||
        quorum_proposals_is_kept(attached->voting, &proposal->commit))
        return;
    if (has_missed_purge(attached->volume, proposal, asked, &reads)) {
        replica_purge_repeat_with_wipe(attached->volume, &update->log);
        update->again = true;
    }
    update->reads += reads;
}
