#include "volume/replication/activity.h"

#include "replica/number.h"
#include "volume/volume_message.h"

#define ACTIVE_SWEEPS 2 /* A mark lasts for at least one whole period between sweeps. */

void activity_begin_step(struct attached_volume_table *table)
{
    table->is_sweep = false;
}

void activity_begin_timers(struct attached_volume_table *table, uint64_t now_ms)
{
    if (now_ms < table->sweep_ms)
        return;
    table->is_sweep = true;
    table->sweep_ms = now_ms + ACTIVITY_SWEEP_MS;
    table->sweeps++;
    const uint64_t slices = replica_min(1 + table->n / ACTIVITY_SLICE_MIN, ACTIVITY_SLICES_MAX);
    for (size_t i = 0; i < table->n; i++) {
        table->items[i]->is_swept = (i + table->sweeps) % slices == 0;
        if (table->items[i]->activity > 0)
            table->items[i]->activity--;
    }
}

void activity_mark(struct attached_volume *attached)
{
    if (attached != NULL)
        attached->activity = ACTIVE_SWEEPS;
}

void activity_mark_by_message(struct attached_volume_table *table, const struct gossip_message *message)
{
    struct replica_pack_reader reader;
    struct replica_id volume;
    if (volume_message_open(message, 1, REPLICA_CODEC_FIELDS_MAX, &reader, &volume) == 0)
        activity_mark(attached_volume_find(table, &volume));
}
