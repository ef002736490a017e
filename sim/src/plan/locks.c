/* The steps that take file locks. */
#include "plan/inside.h"

#include "sim/locks.h"

#define FILE_ID  7
#define ATTEMPTS 3 /* A node may restart because of a fault that hits only now. */

void plan_locks_start(struct run *run, const struct plan_step *step, const struct replica_id *view_id)
{
    const size_t node = (size_t)step->values[FIELD_NODE];
    const struct replica_view *view = world_view_find(run->world, node, view_id);
    const uint64_t bits = (uint64_t)step->values[FIELD_FILL];
    const uint64_t first = (uint64_t)step->values[FIELD_CHUNK] % WORLD_LOCK_SLOTS;
    const uint64_t end = first + (uint64_t)step->values[FIELD_CHUNKS];
    if (view != NULL && replica_id_is_zero(&run->locked))
        run->locked = replica_view_info(view)->options.volume;
    if (view == NULL)
        return;
    (void)world_locks_start(
        run->world, node, &run->locked,
        (struct world_lock_program){.first = first,
                                    .last = (end < WORLD_LOCK_SLOTS ? end : WORLD_LOCK_SLOTS) - 1,
                                    .is_exclusive = (bits & 3) != 3,
                                    .closes = bits >> 2 & 1,
                                    .writes_early = bits >> 3 & 1,
                                    .survives = bits >> 4 & 1,
                                    .has_journal = (bits >> 12 & 3) != 0,
                                    .has_closed = (bits >> 9 & 7) == 6,
                                    .id = bits >> 14 == 0 ? 0 : FILE_ID,
                                    .is_id_final = bits >> 15 & 1,
                                    .mode = (bits >> 5 & 15) < 13   ? GOSSIP_LOCK_WAIT
                                            : (bits >> 5 & 15) < 15 ? GOSSIP_LOCK_TRY
                                                                    : GOSSIP_LOCK_TEST,
                                    .patience_ms =
                                        (bits >> 9 & 7) == 7 ? (uint32_t)(1 + (bits >> 12 & 15) * 100) : 0,
                                    .hold_ms = (uint32_t)step->values[FIELD_MORE]});
}

bool plan_locks_end(struct run *run)
{
    const struct world_lock_program program = {
        .last = WORLD_LOCK_SLOTS - 1, .mode = GOSSIP_LOCK_WAIT, .is_exclusive = true};
    const struct gossip_peer *peer = world_peer(run->world, run->nodes - 1);
    const struct gossip_volume *volume =
        peer == NULL ? NULL : gossip_control_volume(gossip_peer_control(peer), &run->locked);
    int code = volume == NULL || volume->deleted ? 0 : WORLD_PENDING;
    const int expected = code != 0 && volume->bucket.is_fenced ? REPLICA_E_READONLY : 0;
    for (int i = 0; i < ATTEMPTS && code != expected && world_failure(run->world) == NULL; i++)
        code = world_locks_wait(run->world,
                                world_locks_start(run->world, run->nodes - 1, &run->locked, program));
    if (code != expected)
        world_fail(run->world, "no lock can be taken any more (code %d)", code);
    return world_failure(run->world) == NULL;
}
