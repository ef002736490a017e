/* Which need records count (replica/need.h), and the one sweep that removes the others of all volumes. */
#include "retention/retention.h"

#include "replica/mutant.h"
#include "volume/replication/image.h"

#define DEAD_MAX       64 /* records of one content that a lookup examines; with more, it stays until the sweep */
#define SWEEP_RECORDS  250 /* in one step */
#define SWEEP_STEP_MS  20
#define SWEEP_PAUSE_MS 60000 /* between passes */
#define OWNER_READS    3

static int find_owner(const struct gossip_retention *retention, const struct replica_need *need,
                      struct replica_need_owner *ret_owner)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, &need->volume);
    *ret_owner = (struct replica_need_owner){.kind = REPLICA_NEED_NONE};
    if (replica_view_find(retention->views, &need->owner) != NULL) {
        ret_owner->kind = REPLICA_NEED_RESCUE;
        return 0;
    }
    if (attached == NULL)
        return 0;
    const int rv = replica_need_find_owner(attached->volume, &need->owner, ret_owner);
    /* A rewind forgets the commit ids before it replaces the log, and an import may be continued after a restart. */
    if (ret_owner->kind == REPLICA_NEED_NONE &&
        (image_is_coming(attached) || retention_kept_is_diverged(retention, &need->volume) ||
         gossip_control_volume(retention->control, &need->volume) == NULL))
        ret_owner->kind = REPLICA_NEED_IMPORT;
    return rv;
}

struct lookup {
    const struct gossip_retention *retention;
    struct replica_need *need;
    struct replica_need_owner *owner;
};

static int stop_at_live(void *context, const struct replica_need *need)
{
    const struct lookup *lookup = context;
    const int rv = find_owner(lookup->retention, need, lookup->owner);
    *lookup->need = *need;
    return rv != 0 ? rv
                   : replica_need_is_live(lookup->owner, &need->content) || REPLICA_MUTANT(COUNT_DEAD_NEEDS);
}

int retention_needs_find(const struct gossip_retention *retention, const struct replica_id *volume,
                         const struct replica_content_id *content, struct replica_need *ret_need,
                         struct replica_need_owner *ret_owner)
{
    size_t left = DEAD_MAX;
    const int rv = replica_need_scan(
        retention->log, &(struct replica_need_range){.content = content, .volume = volume, .left = &left},
        stop_at_live, &(struct lookup){retention, ret_need, ret_owner});
    return rv > 0 || rv == REPLICA_E_AGAIN ? 0 : rv == 0 ? REPLICA_E_NOTFOUND : rv;
}

struct sweep {
    const struct gossip_retention *retention;
    struct gossip_update *update;
    /* The records of a large commit follow each other, and share one lookup. */
    bool has_last;
    struct replica_need last;
    struct replica_need_owner owner;
};

static int sweep_record(void *context, const struct replica_need *need)
{
    struct sweep *sweep = context;
    if (!sweep->has_last || !replica_id_equal(&need->owner, &sweep->last.owner) ||
        !replica_id_equal(&need->volume, &sweep->last.volume)) {
        if (sweep->update->reads >= GOSSIP_STEP_READS_MAX)
            return REPLICA_E_AGAIN;
        const int rv = find_owner(sweep->retention, need, &sweep->owner);
        if (rv != 0)
            return rv;
        sweep->update->reads += OWNER_READS;
        sweep->has_last = true;
        sweep->last = *need;
    }
    sweep->update->reads++;
    if (!replica_need_is_live(&sweep->owner, &need->content) || REPLICA_MUTANT(SWEEP_LIVE_NEEDS))
        replica_need_remove(need, &sweep->update->log);
    return 0;
}

int retention_needs_sweep(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct retention_needs *needs = &retention->needs;
    size_t left = SWEEP_RECORDS;
    int rv = 0;
    if (now_ms >= needs->at_ms) {
        rv = replica_need_scan(retention->log,
                               &(struct replica_need_range){.position = &needs->position, .left = &left},
                               sweep_record, &(struct sweep){.retention = retention, .update = update});
        needs->at_ms = now_ms + (rv == 0 ? SWEEP_PAUSE_MS : SWEEP_STEP_MS);
        if (rv == 0)
            replica_buffer_close(&needs->position);
    }
    gossip_update_wake(update, needs->at_ms);
    return rv == REPLICA_E_AGAIN ? 0 : rv;
}
