/* Erases the layers of closed views, and those that a failure or a restart has left unfinished. A pass over all layers follows
 * each start, and each event that may have left one. */
#include "volume/quorum/reader/quorum_cut.h"

#include "replica/error.h"
#include "volume/quorum/partial/quorum_partial.h"

static bool is_used(const struct gossip_quorum *quorum, const struct replica_id *view)
{
    for (size_t i = 0; i < quorum->reloads_n; i++)
        if (quorum->reloads[i]->cut != NULL && replica_id_equal(&quorum->reloads[i]->options.id, view))
            return true;
    return replica_view_find_to_close(quorum->views, view) != NULL ||
           quorum_partial_find(quorum, view) != NULL;
}

int quorum_cut_erase_unused(struct gossip_quorum *quorum, struct gossip_update *update)
{
    struct quorum_layers *layers = &quorum->layers;
    int rv = 0;
    if (!layers->is_passing && layers->is_due) {
        memset(&layers->view, 0, sizeof layers->view);
        layers->is_passing = true;
        layers->is_due = false;
    }
    if (layers->is_passing && layers->position.size == 0) {
        rv = replica_layer_next(quorum->table->log, &layers->view, &layers->view);
        layers->is_passing = rv == 0;
        update->reads++;
    }
    if (layers->is_passing && !is_used(quorum, &layers->view))
        rv = replica_layer_erase(quorum->table->log, &layers->view, &layers->position, &update->reads,
                                 &update->log);
    update->again = update->again || layers->is_passing || layers->is_due;
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_AGAIN ? 0 : rv;
}

/* An image takes the place of a lost map, and views of any snapshot then show the newest state. A cut must never do that.
 * Such a view has no overlay, so one call closes it. */
int quorum_cut_erase_lost(struct gossip_quorum *quorum, struct gossip_update *update)
{
    int rv = 0;
    for (size_t i = replica_view_table_count(quorum->views); i > 0 && rv == 0; i--) {
        struct replica_view *view = replica_view_table_at(quorum->views, i - 1);
        const struct replica_view_options *options = &replica_view_info(view)->options;
        const struct attached_volume *attached = attached_volume_find(quorum->table, &options->volume);
        if (replica_view_is_cut(options) && attached != NULL &&
            replica_volume_state(attached->volume)->map_lost)
            rv = replica_view_close(view, SIZE_MAX, &update->log);
    }
    return rv;
}
