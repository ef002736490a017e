/* Commits that were interrupted by a restart. A commit with a stamp is driven to its end, and the part of a
 * group waits for the group's outcome. Any other commit certainly did not happen, so its drafts are thawed. */
#include "volume/quorum/writer/quorum_writer.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/group/quorum_group.h"

/* What this store proposed under an earlier identity (quorum_amnesia.c) goes on as its own: voters take a
 * proposal from its writer alone. */
static int sign(const struct replica_id *self, struct replica_delta *delta, struct replica_buffer *proposal)
{
    struct replica_buffer record;
    if (replica_id_equal(&delta->node, self))
        return 0;
    delta->node = *self;
    replica_buffer_init(&record);
    replica_delta_pack(&record, delta);
    replica_buffer_close(proposal);
    *proposal = record;
    return record.failed ? REPLICA_E_NOMEM : 0;
}

int quorum_writer_resume(struct gossip_quorum *quorum, struct commit *commit,
                         const struct replica_stamp *stamp, struct gossip_update *update)
{
    struct replica_delta delta;
    if (replica_delta_decode(commit->proposal.data, commit->proposal.size, &delta) != 0)
        return REPLICA_E_CORRUPT;
    if (delta.conditions_size > 0 &&
        replica_buffer_append(&commit->conditions, delta.conditions, delta.conditions_size) != 0)
        return REPLICA_E_NOMEM;
    commit->stamp = *stamp;
    commit->op_count = delta.op_count;
    commit->byte_count = delta.byte_count;
    commit->tag = delta.tag;
    commit->is_background = delta.is_background;
    if (delta.ops == NULL)
        commit->ops_content = delta.ops_content;
    quorum_writer_enter(commit, COMMIT_PREPARING);
    quorum_writer_set_retry(quorum, commit, quorum->time, update);
    return sign(&quorum->table->self, &delta, &commit->proposal);
}

static int resume_stamped(struct gossip_quorum *quorum, struct replica_view *view,
                          struct gossip_update *update)
{
    const struct replica_view_info *info = replica_view_info(view);
    struct commit *commit = quorum_writer_add(quorum, &info->options.id, &info->options.volume, COMMIT_PLAIN);
    int rv;
    if (commit == NULL)
        return REPLICA_E_NOMEM;
    commit->id = info->commit_id;
    rv = replica_view_commit_journal_read(view, &commit->proposal);
    return rv != 0 ? rv : quorum_writer_resume(quorum, commit, &info->stamp, update);
}

int quorum_writer_resume_all(struct gossip_quorum *quorum, struct gossip_update *update)
{
    int rv = 0;
    for (size_t i = 0; i < replica_view_table_count(quorum->views) && rv == 0; i++) {
        struct replica_view *view = replica_view_table_at(quorum->views, i);
        const struct replica_view_info *info = replica_view_info(view);
        size_t lost;
        if (quorum_writer_find(quorum, &info->options.id) != NULL)
            continue;
        if (info->commit == REPLICA_COMMIT_FROZEN ||
            (info->commit == REPLICA_COMMIT_JOINED && REPLICA_MUTANT(GROUP_FORGET_ATTEMPT)))
            rv = replica_view_commit_thaw(view, &update->log);
        if (rv == 0)
            rv = replica_view_lost_forget(view, quorum->table->contents, &update->log, &lost);
        if (rv == 0 && info->dirty + info->committing > 0)
            rv = quorum_writer_upload_recall_written(quorum, view);
        if (rv == 0 && info->commit == REPLICA_COMMIT_STAMPED)
            rv = resume_stamped(quorum, view, update);
        if (rv == 0 && info->commit == REPLICA_COMMIT_JOINED)
            rv = quorum_group_member_resume(quorum, view, update);
    }
    return rv;
}
