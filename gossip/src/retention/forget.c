/* Forgetting: what a volume has left here goes some time after it was deleted for good.
 *
 *   FORGET_MAP ──▶ FORGET_SYNCING ──▶ FORGET_LOG ──▶ the next volume, if there is one
 *
 * The registry lets go of a deleted volume after a day, and every copy of it likewise. An hour later, and
 * once no view shows it any more, its records are erased: from the map first, and only when that is durable
 * from the log, which knows until the end that this is under way. A content is deleted with its last reference, or
 * else by collection.
 *
 * A volume that an operator has freed does not wait for that hour, because the registry says that nothing is wrong. */
#include "retention/retention.h"

#include "replica/error.h"
#include "replica/history.h"
#include "replica/number.h"

#include <assert.h>

#define FORGET_LOOK_MS  60000   /* between looks for such volumes */
#define FORGET_AFTER_MS 3600000 /* for people who notice that something is wrong */
#define FORGET_STEP_MS  20      /* between pieces, so that commits are applied in between */
#define DELETION_READS  4

static bool is_shown(const struct gossip_retention *retention, const struct replica_id *volume)
{
    return replica_view_table_oldest_seq(retention->views, volume) != UINT64_MAX;
}

/* How long a volume must have been gone. */
static uint64_t delay_ms(const struct gossip_retention *retention, const struct replica_id *volume)
{
    /* The other modules notice in their next step that a volume is gone, and need its replica until then. */
    if (gossip_control_is_freed(retention->control, volume))
        return FORGET_STEP_MS;

    /* A crowded table does not wait for an hour, because new volumes need the room. */
    return retention->table->n > GOSSIP_VOLUMES_MAX ? FORGET_LOOK_MS : FORGET_AFTER_MS;
}

/* Whether a freed volume is being erased, or can be. */
static bool has_freed(const struct gossip_retention *retention)
{
    for (size_t i = 0; i < retention->table->n; i++) {
        const struct replica_id *volume = &retention->table->items[i]->id;
        if (gossip_control_is_freed(retention->control, volume) && !is_shown(retention, volume))
            return true;
    }
    return gossip_control_is_freed(retention->control, &retention->table->leaving);
}

/* One that is gone, and has been for long enough. */
static struct attached_volume *find_gone(struct gossip_retention *retention, uint64_t now_ms)
{
    for (size_t i = 0; i < retention->table->n; i++) {
        struct attached_volume *attached = retention->table->items[i];
        if (gossip_control_volume(retention->control, &attached->id) != NULL ||
            is_shown(retention, &attached->id))
            attached->gone_ms = 0;
        else if (attached->gone_ms == 0)
            attached->gone_ms = now_ms;
        else if (now_ms >= attached->gone_ms + delay_ms(retention, &attached->id))
            return attached;
    }
    return NULL;
}

struct erasing {
    struct gossip_retention *retention;
    struct gossip_update *update;
};

/* To a full voter, this data is like freed history: it cannot wait for collection, nor for offers that outlast their commits. */
static void order_deletion(void *context, const struct replica_id *volume,
                           const struct replica_content_id *content, struct replica_path path)
{
    const struct erasing *erasing = context;
    struct gossip_retention *retention = erasing->retention;
    (void)path;

    if (!replica_id_equal(volume, &retention->table->leaving) ||
        replica_contents_state(retention->contents, content) == REPLICA_CONTENTS_ABSENT)
        return;

    retention_orders_add(retention,
                         &(struct retention_order){retention_orders_delete, .caller = RETENTION_BY_HISTORY,
                                                   .content = *content},
                         erasing->update);
    erasing->update->reads += DELETION_READS;
    erasing->update->sync = true; /* The disk gets the space back with the next sync. */
}

static int erase_map(struct gossip_retention *retention, struct gossip_update *update)
{
    const int rv = replica_volume_erase_map(retention->map, &retention->table->leaving,
                                            &retention->forget.position, &update->reads, &update->map);

    /* A map that is behind may lack another volume's references to the same data. Collection waits for it. */
    if ((rv == 0 || rv == REPLICA_E_AGAIN) && retention_kept_is_known(retention))
        replica_reclaim_each_unreferenced(&update->map, order_deletion, &(struct erasing){retention, update});
    return rv;
}

static int erase_some(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_forget *forget = &retention->forget;
    const struct replica_id *volume = &retention->table->leaving;
    int rv = 0;
    assert(!replica_id_is_zero(volume));
    if (forget->stage == FORGET_MAP)
        rv = erase_map(retention, update);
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
        retention_collect_soon(retention, update);
        gossip_swarm_note_space(retention->swarm);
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
    const bool is_idle = replica_id_is_zero(&retention->table->leaving) && !has_freed(retention);
    forget->at_ms = time.now_ms + (is_idle ? FORGET_LOOK_MS : FORGET_STEP_MS);
    gossip_update_wake(update, forget->at_ms);
    return replica_id_is_zero(&retention->table->leaving) ? 0 : erase_some(retention, update);
}

bool retention_forget_hurry(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_forget *forget = &retention->forget;
    if (!has_freed(retention))
        return false;

    forget->at_ms = replica_min(forget->at_ms, retention->usage.cache.now_ms + FORGET_STEP_MS);
    gossip_update_wake(update, forget->at_ms);
    return true;
}

void retention_forget_map_synced(struct gossip_retention *retention)
{
    assert(!retention->forget.asked || retention->forget.stage == FORGET_SYNCING);
    if (retention->forget.asked)
        retention->forget.stage = FORGET_LOG;
    retention->forget.asked = false;
}
