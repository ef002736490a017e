/* Faults of nodes. Each is over, going on (run->active) or, if the atlas leaves it out, nothing at all; a
 * fault without a length is over at once. Several of a kind may go on at one node: it gets well with the end
 * of the last one, so what lasts is set anew from all of them at each beginning and each end. */
#include "plan/atlas.h"
#include "plan/inside.h"

#include "replica/error.h"

#include <assert.h>

#define ASKING_MS 3000   /* for so long a store that starts waits for answers (away_ms of the control log) */
#define PPM_MAX   500000 /* of all drifts of a clock together: no clock stands still or goes back */

/* Sums a field over all faults of a kind that go on at a node. */
static int64_t sum(const struct run *run, enum plan_kind kind, size_t node, enum plan_field field)
{
    int64_t total = 0;
    for (size_t i = 0; i < run->plan->n; i++)
        if (run->active[i] && run->plan->steps[i].kind == kind && plan_strikes(&run->plan->steps[i], node))
            total += run->plan->steps[i].values[field];
    return total;
}

/* Ends of processes */

static bool takes_down(enum plan_kind kind)
{
    return kind == STEP_STOP || kind == STEP_KILL || kind == STEP_POWER || kind == STEP_DIE ||
           kind == STEP_WIPE || kind == STEP_ROTTEN || kind == STEP_FULL || kind == STEP_NOSYNC ||
           kind == STEP_TEAR || kind == STEP_EIO || kind == STEP_ENOSPC;
}

static bool is_held_down(const struct run *run, size_t node)
{
    for (size_t i = 0; i < run->plan->n; i++)
        if (run->active[i] && takes_down(run->plan->steps[i].kind) &&
            plan_strikes(&run->plan->steps[i], node))
            return true;
    return false;
}

static void restart(struct run *run, enum plan_kind kind, size_t node)
{
    if (is_held_down(run, node))
        return;
    world_node_crash_at_write(run->world, node, 0);
    world_disk_fail_at_write(run->world, node, 0);
    world_disk_fail_sync(run->world, node, false);
    world_disk_fail_at_operation(run->world, node, 0, 0);
    /* Only the process ends, so the next one can read data whose sync has failed. */
    if (world_disk_has_failed_operation(run->world, node))
        world_node_crash(run->world, node, true);
    if (world_disk_has_failed(run->world, node))
        world_node_crash(run->world, node, false);
    if (kind == STEP_STOP) /* it may still be on its way out */
        world_node_crash(run->world, node, true);
    if (!world_node_is_up(run->world, node))
        world_node_boot(run->world, node);
}

static void wipe(struct run *run, size_t node)
{
    world_node_crash(run->world, node, false);
    world_disk_wipe(run->world, node);
    run->wiped = run->emptied[node] = true;
}

/* Whether nothing that one of two nodes sends is seen by the other, or only later. */
static bool parts(const struct plan_step *step, size_t node, size_t other)
{
    bool to = (step->values[FIELD_FROM] >> node & step->values[FIELD_TO] >> other & 1) != 0;
    bool from = (step->values[FIELD_FROM] >> other & step->values[FIELD_TO] >> node & 1) != 0;
    if (plan_is_between(step->kind))
        return to || from;
    return (takes_down(step->kind) || step->kind == STEP_PAUSE || step->kind == STEP_BLOCK) &&
           (plan_strikes(step, node) || plan_strikes(step, other));
}

/* Who would not tell a node what it has forgotten, and that node. */
static int64_t find_silent(const struct run *run, size_t node)
{
    int64_t silent = (int64_t)1 << node;
    for (size_t other = 0; other < run->nodes; other++) {
        bool is_silent = !world_node_is_up(run->world, other);
        for (size_t i = 0; i < run->plan->n; i++)
            is_silent = is_silent || (run->active[i] && parts(&run->plan->steps[i], node, other));
        silent |= (int64_t)is_silent << other;
    }
    return silent;
}

/* The store comes back as it was, and has to find out that it has said more since: from others, who have to
 * be there. */
static void roll_back(struct run *run, size_t node)
{
    if (run->alone[node] || !atlas_decides_without(run, find_silent(run, node)))
        return;
    world_node_crash(run->world, node, false);
    world_disk_roll_back(run->world, node);
    run->forgetful[node] = world_store(run->world, node);
    run->asking_until_ms = world_now(run->world) + ASKING_MS;
}

/* Both are one store until they hear of each other. */
static bool clone(struct run *run, size_t of, size_t node)
{
    if (!world_node_is_up(run->world, node) || !atlas_may_clone(run, of, node) ||
        !atlas_decides_without(run, find_silent(run, of) | find_silent(run, node)))
        return false;
    world_node_crash(run->world, node, false);
    world_disk_clone(run->world, of, node);
    run->forgetful[of] = run->forgetful[node] = world_store(run->world, of);
    run->asking_until_ms = world_now(run->world) + ASKING_MS;
    world_node_boot(run->world, node);
    return true;
}

/* Only a new disk helps, whether or not anybody has come upon the damage. */
static void replace_rotten(struct run *run, size_t node)
{
    if (run->rotten[node])
        wipe(run, node);
    run->rotten[node] = false;
}

/* Damage in silence */

/* A map is rebuilt from the log. If that was truncated, as by a lean cache that has got a seat, other voters must supply it. */
static bool can_restore_map(const struct run *run, size_t node)
{
    const struct gossip_peer *peer = world_peer(run->world, node);
    for (size_t i = 0; peer != NULL && i < gossip_control_volumes(gossip_peer_control(peer)); i++) {
        const struct gossip_volume *entry = gossip_control_volume_at(gossip_peer_control(peer), i);
        const struct replica_volume *volume = gossip_peer_volume(peer, &entry->id);
        if (volume != NULL && replica_volume_state(volume)->base_seq > 0 &&
            entry->configuration.voters_n == 1 && entry->configuration.next_n == 0)
            return false;
    }
    return run->plan->settings[SETTING_LOG] == 0 && run->plan->settings[SETTING_HISTORY] == 0 &&
           !plan_has_step(run->plan, STEP_PURGE);
}

static bool damage(struct run *run, const struct plan_step *step, size_t node)
{
    enum world_damage kind = step->kind == STEP_FLIP  ? WORLD_DAMAGE_FLIP
                             : step->kind == STEP_MAP ? WORLD_DAMAGE_MAP
                                                      : WORLD_DAMAGE_MISDIRECT;
    return ((kind == WORLD_DAMAGE_MAP && can_restore_map(run, node)) || atlas_may_damage(run, node)) &&
           world_disk_damage(run->world, node, kind, (uint64_t)step->values[FIELD_PLACE]);
}

/* What lasts */

static void set_disk(struct run *run, size_t node)
{
    struct world_disk disk = run->disk;
    uint32_t more_ms = (uint32_t)sum(run, STEP_SLOW, node, FIELD_MORE);
    disk.sync.min_ms += more_ms;
    disk.sync.max_ms += more_ms;
    world_disk_set(run->world, node, more_ms == 0 ? NULL : &disk);
}

static void set_cache_size(struct run *run, size_t node)
{
    uint64_t bytes = (uint64_t)sum(run, STEP_CACHE, node, FIELD_SIZE);
    world_disk_set_cache_size(run->world, node, bytes > 0 ? bytes : RUN_CACHE_BYTES);
}

/* False: the atlas leaves it out, or there is nothing to be damaged. */
static bool begin_at(struct run *run, const struct plan_step *step, size_t node)
{
    struct world *world = run->world;
    uint64_t for_ms = (uint64_t)step->values[FIELD_FOR], write = (uint64_t)step->values[FIELD_WRITE];
    switch (step->kind) {
    case STEP_STOP:
        world_node_leave(world, node);
        break;
    case STEP_KILL:
    case STEP_POWER:
        world_node_crash(world, node, step->kind == STEP_KILL);
        break;
    case STEP_DIE:
        world_node_crash_at_write(world, node, write);
        break;
    case STEP_WIPE:
        if (!atlas_may_lose(run, node))
            return false;
        wipe(run, node);
        break;
    case STEP_BACK:
        world_disk_keep(world, node);
        run->alone[node] = atlas_is_alone(run, node);
        break;
    case STEP_CLONE:
        return clone(run, (size_t)step->values[FIELD_OF], node);
    case STEP_ROTTEN:
        run->rotten[node] = run->rotten[node] || (atlas_may_lose(run, node) &&
                                                  world_disk_damage(world, node, WORLD_DAMAGE_LOG,
                                                                    (uint64_t)step->values[FIELD_PLACE]));
        return run->rotten[node];
    case STEP_FULL:
        world_disk_fail_at_write(world, node, write);
        break;
    case STEP_NOSYNC:
        world_disk_fail_sync(world, node, true);
        break;
    case STEP_TEAR:
        world_disk_crash_at_operation(world, node, (uint64_t)step->values[FIELD_OPERATION]);
        break;
    case STEP_EIO:
    case STEP_ENOSPC:
        world_disk_fail_at_operation(world, node, (uint64_t)step->values[FIELD_OPERATION],
                                     step->kind == STEP_EIO ? REPLICA_E_IO : REPLICA_E_NOSPACE);
        break;
    case STEP_FLIP:
    case STEP_MISDIRECT:
    case STEP_MAP:
        return damage(run, step, node);
    case STEP_PAUSE:
        world_node_pause(world, node, for_ms);
        break;
    case STEP_BLOCK:
        world_node_block(world, node, for_ms);
        break;
    default:
        break;
    }
    return true;
}

static void end_at(struct run *run, enum plan_kind kind, size_t node)
{
    if (kind == STEP_BACK)
        roll_back(run, node);
    if (kind == STEP_ROTTEN)
        replace_rotten(run, node);
    if (kind == STEP_BACK || takes_down(kind))
        restart(run, kind, node);
}

static int32_t limit_drift(int64_t ppm)
{
    return (int32_t)(ppm > PPM_MAX ? PPM_MAX : ppm < -PPM_MAX ? -PPM_MAX : ppm);
}

/* What is as long as its fault, at its beginning and its end. */
static void set_lasting(struct run *run, enum plan_kind kind, size_t node)
{
    switch (kind) {
    case STEP_CROWDED:
        world_disk_fill(run->world, node, sum(run, kind, node, FIELD_FOR) > 0);
        break;
    case STEP_CACHE:
        set_cache_size(run, node);
        break;
    case STEP_SLOW:
        set_disk(run, node);
        break;
    case STEP_CLOCK:
        world_clock_set(run->world, node, sum(run, kind, node, FIELD_OFFSET));
        break;
    case STEP_DRIFT:
        world_clock_set_drift(run->world, node, limit_drift(sum(run, kind, node, FIELD_OFFSET)));
        break;
    default:
        break;
    }
}

/* False: nothing was done. */
static bool change(struct run *run, size_t at, bool begins)
{
    const struct plan_step *step = &run->plan->steps[at];
    bool done = step->kind >= STEP_CUT || plan_is_bucket_fault(step->kind);
    run->active[at] = begins && plan_lasts(step->kind);
    for (size_t node = 0; node < run->nodes; node++) {
        if (!plan_strikes(step, node))
            continue;
        if (begins)
            done = begin_at(run, step, node) || done;
        else
            end_at(run, step->kind, node);
        set_lasting(run, step->kind, node);
    }
    if (step->kind >= STEP_CUT)
        fault_set_network(run, step, begins);
    if (plan_is_bucket_fault(step->kind))
        plan_bucket_set_faults(run);
    return done;
}

/* Whether somebody could not be asked any more who was there when a disk went back. */
static bool silences(const struct run *run, enum plan_kind kind)
{
    return world_now(run->world) < run->asking_until_ms &&
           (kind >= STEP_CUT || takes_down(kind) || kind == STEP_PAUSE || kind == STEP_BLOCK);
}

bool fault_begin(struct run *run, size_t at)
{
    assert(plan_is_fault(run->plan->steps[at].kind));
    assert(!run->active[at]);
    if (run->plan->steps[at].kind == STEP_LOSE || run->plan->steps[at].kind == STEP_TAKEOVER)
        return plan_recovery_begin(run, &run->plan->steps[at]);
    return !silences(run, run->plan->steps[at].kind) && change(run, at, true);
}

bool fault_end(struct run *run, size_t at)
{
    assert(plan_lasts(run->plan->steps[at].kind));
    if (!run->active[at])
        return false;
    (void)change(run, at, false);
    return true;
}
