/* Healing: what was damaged here, and what this store must hold, is fetched again at once. A voter must
 * hold what its volumes name, and what is pinned by a proposal or a delta that was not applied yet;
 * meanwhile it is absent, so nothing that needs it is acked anew. What a cache has lost is fetched when
 * somebody reads it, and so is what a voter has only cached from the volume's bucket. */
#include "retention/retention.h"

/* In ascending order of precedence */
enum duty { DUTY_NONE, DUTY_IN_BUCKET, DUTY_HOLD };

static int find_duty(const struct gossip_retention *retention, const struct replica_id *volume,
                     const struct replica_content_id *content, enum duty *ret_duty)
{
    bool refers = false, is_by_seat = true, is_in_bucket = false;
    int rv = retention_reasons_refer(retention, volume, content, &refers);
    if (rv == 0 && refers)
        rv = retention_kept_is_by_seat(retention, volume, content, &is_by_seat);
    if (rv == 0 && !is_by_seat)
        rv = retention_kept_is_in_bucket(retention, volume, content, &is_in_bucket);
    *ret_duty = is_in_bucket ? DUTY_IN_BUCKET : refers ? DUTY_HOLD : DUTY_NONE;
    return rv;
}

int retention_heal(struct gossip_retention *retention, const struct replica_content_id *content,
                   struct gossip_update *update)
{
    /* It is asked for even while a reader waits for a part of it, since the reader may give up. */
    for (size_t i = 0; i < retention->table->n; i++) {
        const struct replica_id *volume = &retention->table->items[i]->id;
        enum duty duty;
        int rv;
        if (!gossip_control_has_seat(retention->control, volume, &retention->self))
            continue;
        rv = find_duty(retention, volume, content, &duty);
        update->reads += 4;
        if (rv == 0 && duty == DUTY_HOLD)
            gossip_update_note(update, GOSSIP_NOTE_WANT, volume, NULL, content);
        if (rv != 0 || duty == DUTY_HOLD)
            return rv;
    }
    return 0;
}

bool retention_heal_is_left_to_bucket(const struct gossip_retention *retention,
                                      const struct replica_content_id *content)
{
    enum duty highest = DUTY_NONE;
    for (size_t i = 0; i < retention->table->n; i++) {
        const struct replica_id *volume = &retention->table->items[i]->id;
        enum duty duty = DUTY_NONE;
        if (gossip_control_has_seat(retention->control, volume, &retention->self) &&
            find_duty(retention, volume, content, &duty) != 0)
            return false;
        highest = duty > highest ? duty : highest;
    }
    return highest == DUTY_IN_BUCKET;
}
