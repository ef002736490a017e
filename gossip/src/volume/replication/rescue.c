#include "volume/replication/rescue.h"

#include "replica/error.h"

#include <stdio.h>

#define TABLE_MAX (2 * (size_t)REPLICA_VIEWS_MAX) /* views, of which at least half are rescues */

#define NAME_KEPT                                                                                            \
    47 /* characters of the volume's name, so that the label is no longer than a volume's name may be */

const struct replica_view_options *rescue_find(struct replica_views *views, const struct replica_id *volume)
{
    const struct replica_view_options *newest = NULL;
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_options *options =
            &replica_view_info(replica_view_table_at(views, i))->options;
        if (options->flags & REPLICA_VIEW_RESCUE && replica_id_equal(&options->volume, volume) &&
            (newest == NULL || options->snapshot > newest->snapshot))
            newest = options;
    }
    return newest;
}

int rescue_open(struct gossip_replication *replication, const struct attached_volume *attached,
                const char *name, struct gossip_update *update, struct replica_id *ret_view)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const struct replica_view_options *newest = rescue_find(replication->views, &attached->id);
    struct replica_view_options options = {.volume = attached->id,
                                           .sub = {"", 0},
                                           .flags = REPLICA_VIEW_READ_ONLY | REPLICA_VIEW_FIXED |
                                                    REPLICA_VIEW_RESCUE,
                                           .snapshot = state->applied_seq,
                                           .vector = state->applied};
    struct replica_view *view;
    char id[33];
    const bool is_lost = replication_configuration(replication, attached) == NULL;
    if (options.snapshot < attached->loaded_seq && is_lost)
        options.snapshot =
            attached->loaded_seq; /* after a restart the map is still catching up with the log */
    if (newest != NULL && newest->snapshot == options.snapshot) { /* an earlier image was given up */
        *ret_view = newest->id;
        return 0;
    }
    /* A rewind can wait, but a lost volume would be erased. An attached volume is lost only once. */
    if (!is_lost && replica_view_table_count(replication->views) >= TABLE_MAX)
        return REPLICA_E_NOSPACE;
    gossip_random_id(&replication->random, &options.id);
    replica_id_format(&options.id, id);
    snprintf(options.label, sizeof options.label, "%.*s.rescued-%.8s", NAME_KEPT, name, id);
    *ret_view = options.id;
    return replica_view_open(replication->views, &options, &update->log, &view);
}

int rescue_move(struct replica_views *views, const struct replica_id *rescue, uint64_t snapshot,
                struct gossip_update *update)
{
    const struct replica_vector none = {.n = 0}; /* nothing is committed from a rescue */
    struct replica_view *view = replica_view_find(views, rescue);
    return view == NULL ? 0 : replica_view_reload(view, snapshot, &none, 1, NULL, NULL, &update->log);
}
