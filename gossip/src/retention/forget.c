/* Forgetting: what a volume has left here goes some time after it was deleted for good.
 *
 *   FORGET_MAP ──▶ FORGET_SYNCING ──▶ FORGET_LOG ──▶ the next volume, if there is one
 *
 * The registry lets go of a deleted volume after a day, and every copy of it likewise. An hour later, and
 * once no view shows it any more, its records are erased: from the map first, and only when that is durable
 * from the log, which knows until the end that this is under way. Collection then finds its contents
 * unnamed. */
#include "retention/retention.h"

#include "replica/error.h"
#include "replica/history.h"

#include <assert.h>

#define FORGET_LOOK_MS  60000   /* between looks for such volumes */
#define FORGET_AFTER_MS 3600000 /* for people who notice that something is wrong */
#define FORGET_STEP_MS  20      /* between pieces, so that commits are applied in between */

/* One that is gone, and has been for long enough. A crowded table does not wait for an hour, because new volumes need the room. */
static struct attached_volume *find_gone(struct gossip_retention *retention, uint64_t now_ms)
{
    const uint64_t after_ms = retention->table->n > GOSSIP_VOLUMES_MAX ? FORGET_LOOK_MS : FORGET_AFTER_MS;
    for (size_t i = 0; i < retention->table->n; i++) {
        struct attached_volume *attached = retention->table->items[i];
        if (gossip_control_volume(retention->control, &attached->id) != NULL ||
            replica_view_table_oldest_seq(retention->views, &attached->id) != UINT64_MAX)
            attached->gone_ms = 0;
        else if (attached->gone_ms == 0)
            attached->gone_ms = now_ms;
        else if (now_ms >= attached->gone_ms + after_ms)
            return attached;
    }
    return NULL;
}

static int erase_some(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_forget *forget = &retention->forget;
    const struct replica_id *volume = &retention->table->leaving;
    int rv = 0;
    assert(!replica_id_is_zero(volume));
    if (forget->stage == FORGET_MAP)
        rv =
            replica_volume_erase_map(retention->map, volume, &forget->position, &update->reads, &update->map);
    else if (forget->stage == FORGET_LOG)
        rv =
            replica_volume_erase_log(retention->log, volume, &forget->position, &update->reads, &update->log);
    else if (!forget->asked)
        forget->asked = apply_sync_map(retention->replication, update);
    if (rv != 0 || forget->stage == FORGET_SYNCING)
        return rv == REPLICA_E_AGAIN ? 0 : rv;
    replica_buffer_close(&forget->position);
    if (forget->stage == FORGET_LOG) {
        retention_pins_forget(retention, volume, update);
        attached_volume_erased(retention->table, &update->log);
    }
    forget->stage = forget->stage == FORGET_MAP ? FORGET_SYNCING : FORGET_MAP;
    return 0;
}

int retention_forget(struct gossip_retention *retention, struct gossip_time time,
                     struct gossip_update *update)
{
    struct retention_forget *forget = &retention->forget;
    struct attached_volume *gone;
    if (time.now_ms < forget->at_ms || update->reads >= GOSSIP_STEP_READS_MAX / 2) {
        gossip_update_wake(update, forget->at_ms);
        return 0;
    }
    if (replica_id_is_zero(&retention->table->leaving) && (gone = find_gone(retention, time.now_ms)) != NULL)
        attached_volume_leave(retention->table, gone, quorum_voter_close, &update->log);
    forget->at_ms =
        time.now_ms + (replica_id_is_zero(&retention->table->leaving) ? FORGET_LOOK_MS : FORGET_STEP_MS);
    gossip_update_wake(update, forget->at_ms);
    return replica_id_is_zero(&retention->table->leaving) ? 0 : erase_some(retention, update);
}

void retention_forget_map_synced(struct gossip_retention *retention)
{
    assert(!retention->forget.asked || retention->forget.stage == FORGET_SYNCING);
    if (retention->forget.asked)
        retention->forget.stage = FORGET_LOG;
    retention->forget.asked = false;
}
