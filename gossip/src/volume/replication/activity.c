/* Each volume has one byte in the table, so that a step can skip eight idle volumes at a time without touching them. */
#include "volume/replication/activity.h"

#include "replica/number.h"
#include "volume/volume_message.h"

#include <string.h>

/* A mark sets the first two bits of FRESH and of ACTIVE. Each timer step or sweep clears one, so that it lasts a whole period. */
enum {
    FRESH_NEW = 1 << 0,
    FRESH = FRESH_NEW | 1 << 1,
    ACTIVE_NEW = 1 << 2,
    ACTIVE = ACTIVE_NEW | 1 << 3,
    SWEPT = 1 << 4, /* The latest sweep includes it. */
    ATTACHED = 1 << 5,
};

static size_t find_next(const struct attached_volume_table *table, size_t from, uint8_t bits)
{
    for (uint64_t word; from + sizeof word <= table->n; from += sizeof word) {
        memcpy(&word, table->activity + from, sizeof word);
        if (word & UINT64_C(0x0101010101010101) * bits)
            break;
    }
    while (from < table->n && !(table->activity[from] & bits))
        from++;
    return from;
}

static void age(uint8_t *state, uint8_t newer, uint8_t both)
{
    *state = (uint8_t)(*state & ~(*state & newer ? newer : both));
}

void activity_begin_step(struct attached_volume_table *table)
{
    table->due = table->n < ACTIVITY_VOLUMES_MIN          ? ATTACHED
                 : table->active_n < ACTIVITY_VOLUMES_MIN ? FRESH | ACTIVE
                                                          : FRESH;
}

static void begin_sweep(struct attached_volume_table *table, uint64_t now_ms)
{
    const uint64_t slices = replica_min(1 + table->n / ACTIVITY_SLICE_MIN, ACTIVITY_SLICES_MAX);
    table->due |= SWEPT;
    table->sweep_ms = now_ms + ACTIVITY_SWEEP_MS;
    table->sweeps++;
    table->active_n = 0;
    for (size_t i = 0; i < table->n; i++) {
        uint8_t *state = &table->activity[i];
        age(state, ACTIVE_NEW, ACTIVE);
        *state = (uint8_t)((i + table->sweeps) % slices == 0 ? *state | SWEPT : *state & ~SWEPT);
        table->active_n += (*state & ACTIVE) != 0;
    }
}

void activity_begin_timers(struct attached_volume_table *table, uint64_t now_ms, struct gossip_update *update)
{
    for (size_t i = find_next(table, 0, FRESH); i < table->n; i = find_next(table, i + 1, FRESH))
        age(&table->activity[i], FRESH_NEW, FRESH);
    if (now_ms >= table->sweep_ms)
        begin_sweep(table, now_ms);
    const uint64_t next_round_ms = now_ms + table->active_n / ACTIVITY_ROUND_RATE;
    if (now_ms >= table->round_ms)
        table->due |= ACTIVE;
    if (now_ms >= table->round_ms || next_round_ms < table->round_ms)
        table->round_ms = next_round_ms;
    if (!(table->due & (ATTACHED | ACTIVE)))
        gossip_update_wake(update, table->round_ms);
    if (!(table->due & ATTACHED))
        gossip_update_wake(update, table->sweep_ms);
}

static uint8_t *state_of(const struct attached_volume *attached)
{
    return &attached->table->activity[attached_volume_position(attached->table, &attached->id)];
}

void activity_mark(struct attached_volume *attached)
{
    if (attached == NULL)
        return;
    uint8_t *state = state_of(attached);
    attached->table->active_n += (*state & ACTIVE) == 0;
    *state |= FRESH | ACTIVE;
}

void activity_mark_by_message(struct attached_volume_table *table, const struct gossip_message *message)
{
    struct replica_pack_reader reader;
    struct replica_id volume;
    if (volume_message_open(message, 1, REPLICA_CODEC_FIELDS_MAX, &reader, &volume) == 0)
        activity_mark(attached_volume_find(table, &volume));
}

bool activity_is_marked(const struct attached_volume *attached)
{
    return *state_of(attached) & FRESH_NEW;
}

bool activity_is_idle(const struct attached_volume *attached)
{
    return !(*state_of(attached) & (FRESH | ACTIVE));
}

size_t activity_next(const struct attached_volume_table *table, size_t from)
{
    return find_next(table, from, table->due);
}

void activity_insert(struct attached_volume_table *table, size_t index)
{
    memmove(table->activity + index + 1, table->activity + index, table->n - 1 - index);
    table->activity[index] = ATTACHED;
}

void activity_remove(struct attached_volume_table *table, size_t index)
{
    table->active_n -= (table->activity[index] & ACTIVE) != 0;
    memmove(table->activity + index, table->activity + index + 1, table->n - index);
}
