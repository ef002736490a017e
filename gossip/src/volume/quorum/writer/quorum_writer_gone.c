/* Files whose bytes nobody has any more. A view may move or copy a file that its node never read. If that is
 * replaced meanwhile, the volume keeps the bytes for as long as history goes back; a commit that names them
 * later than that could never be made, nor anything else that the view has written. So once nothing comes in
 * any more, and neither this node nor enough voters to decide have them, these files are as they were before,
 * at both ends of a move, and the callers hear which. */
#include "volume/quorum/writer/quorum_writer.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/quorum_purge.h"

#include <assert.h>
#include <stdio.h>

#define REASON_MAX (REPLICA_PATH_MAX + 512)
#define STUCK_MS   60000 /* without progress, before a stamped commit is given up */

static bool is_supplied(const struct gossip_quorum *quorum, const struct commit *commit,
                        const struct replica_content_id *content)
{
    return replica_contents_state(quorum->table->contents, content) >= REPLICA_CONTENTS_FILLED ||
           attached_volume_table_derives(quorum->table, &commit->volume, content);
}

static struct lacking *find_lacking(struct commit *commit, const struct replica_content_id *content)
{
    struct lacking *unused = NULL;
    for (size_t i = 0; i < commit->lacking_n; i++) {
        if (replica_content_id_equal(&commit->lacking[i].content, content))
            return &commit->lacking[i];
        if (commit->lacking[i].seats == 0)
            unused = &commit->lacking[i];
    }
    if (unused == NULL && commit->lacking_n < QUORUM_LACKING_MAX)
        unused = &commit->lacking[commit->lacking_n++];
    if (unused != NULL)
        *unused = (struct lacking){.content = *content};
    return unused;
}

void quorum_writer_gone_note(const struct gossip_quorum *quorum, struct commit *commit, int seat,
                             const struct quorum_prepared *prepared)
{
    const gossip_seat_set bit = (gossip_seat_set)1 << seat;
    assert(seat >= 0);
    assert(seat < GOSSIP_SEATS_MAX);
    for (size_t i = 0; i < commit->lacking_n; i++)
        commit->lacking[i].seats &= ~bit;
    for (size_t i = 0; i < prepared->lacking_n; i++) {
        const struct replica_content_id *content = &prepared->lacking[i];
        struct lacking *lacking = is_supplied(quorum, commit, content) ? NULL : find_lacking(commit, content);
        if (lacking != NULL)
            lacking->seats |= bit;
    }
}

static bool is_gone(const struct gossip_quorum *quorum, const struct commit *commit,
                    const struct gossip_volume *volume, const struct lacking *lacking)
{
    return gossip_configuration_blocked(&volume->configuration, lacking->seats) &&
           !is_supplied(quorum, commit, &lacking->content);
}

bool quorum_writer_gone_is_stuck(const struct gossip_quorum *quorum, const struct commit *commit)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    if (volume == NULL || commit->phase != COMMIT_PREPARING)
        return false;
    if (quorum_purge_has_overtaken(quorum, commit))
        return true;
    if (quorum->time.now_ms < commit->progress_at_ms + STUCK_MS || REPLICA_MUTANT(AWAIT_LOST_DATA))
        return false;
    for (size_t i = 0; i < commit->lacking_n; i++)
        if (is_gone(quorum, commit, volume, &commit->lacking[i]))
            return true;
    return false;
}

int quorum_writer_gone_end(struct gossip_quorum *quorum, struct commit *commit,
                           const struct gossip_volume *volume, struct gossip_update *update, bool *ret_gone)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    char name[REPLICA_PATH_MAX + 1] = "", reason[REASON_MAX];
    size_t n = 0;
    int rv = 0;
    for (size_t i = 0; i < commit->lacking_n && (view != NULL || commit->is_detached) && rv == 0; i++)
        if (is_gone(quorum, commit, volume, &commit->lacking[i])) {
            if (commit->is_given || commit->is_detached) {
                *ret_gone = true;
                return commit->is_detached
                           ? quorum_writer_end_fail(quorum, commit, REPLICA_E_ABSENT, "", update)
                           : quorum_writer_given_fail_gone(quorum, commit, update);
            }
            rv = replica_view_lost_undo_content(view, &commit->lacking[i].content, &update->log, name, &n);
        }
    *ret_gone = n > 0;
    if (rv != 0 || n == 0)
        return rv;
    snprintf(reason, sizeof reason,
             "no node has the data of /%s any more%s: it is damaged, or was replaced or removed elsewhere "
             "too long ago; the changes that need it were reverted, and the other changes are kept: reload, "
             "then commit again",
             name, n > 1 ? ", nor that of other files" : "");
    return quorum_writer_end_revert(quorum, commit, REPLICA_E_STALE, reason, update);
}
