/* Mutual exclusion and fencing, for the programs of sim/locks.h. A holder cannot know at once that its session was revoked, so two
 * programs may both believe in a lock. The counters show whether that can do harm. */
#include "oracle/promises.h"

#include "replica/catalog_lock.h"
#include "world/locks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The op that a delta has for one path. */
struct op_search {
    struct replica_path path;
    bool is_found, is_removal;
    struct locks_counter counter;
};

static int match_op(void *context, const struct replica_op *op)
{
    struct op_search *search = context;
    if (op->target != REPLICA_TARGET_PATH || op->path.size != search->path.size ||
        memcmp(op->path.text, search->path.text, op->path.size) != 0)
        return 0;
    search->is_found = true;
    search->is_removal = op->tombstone;
    if (!op->tombstone && op->entry.blob.size == sizeof search->counter)
        memcpy(&search->counter, op->entry.blob.data, sizeof search->counter);
    return 1;
}

static struct op_search search_delta(const struct delta_seen *delta, struct replica_path path)
{
    struct op_search search = {.path = path};
    if (!delta->lost)
        ledger_each_op(delta, match_op, &search);
    return search;
}

static const struct volume_watched *locked_volume(const struct world *world)
{
    return &world->oracle->volumes[oracle_index(world, &world->locks->volume)];
}

static bool is_revoked(const struct world *world, const struct locks_program *program)
{
    const struct replica_tag_path path = replica_catalog_lock_path(&program->session);
    const struct volume_watched *volume = locked_volume(world);
    for (size_t i = 0; i < volume->deltas_n; i++)
        if (search_delta(volume->deltas[i], replica_tag_path_of(&path)).is_removal)
            return true;
    return false;
}

static bool are_different_files(const struct world_lock_program *a, const struct world_lock_program *b)
{
    return a->is_id_final && b->is_id_final && a->id != b->id;
}

void oracle_locks_granted(struct world *world, const struct locks_program *program)
{
    const struct world_lock_program *is = &program->is;
    if (world->oracle->history_lost)
        return;
    if (program->error == 0 && is->value < program->floor)
        world_fail(world, "program %" PRIu64 " has its lock, and misses an acknowledged increment",
                   program->number);
    for (size_t i = 0; i < world->locks->programs_n; i++) {
        const struct locks_program *other = world->locks->programs[i];
        if (other == program || !locks_is_holding(other) || !(is->is_exclusive || other->is.is_exclusive) ||
            is->first > other->is.last || other->is.first > is->last || are_different_files(is, &other->is))
            continue;
        oracle_mark(world, WORLD_MARK_LOCK_TAKEN_OVER);
        if (!is_revoked(world, other) && !is_revoked(world, program))
            world_fail(world,
                       "programs %" PRIu64 " and %" PRIu64 " have conflicting locks, and neither is revoked",
                       other->number, program->number);
    }
}

void oracle_locks_acknowledged(struct world *world, const struct locks_program *program)
{
    uint64_t *highest = &world->locks->acknowledged[program->is.first];
    *highest = program->is.value + 1 > *highest ? program->is.value + 1 : *highest;
    oracle_mark(world, WORLD_MARK_LOCKED_INCREMENT);
}

struct increment {
    struct replica_stamp stamp;
    struct locks_counter counter;
};

static int compare_increments(const void *a, const void *b)
{
    return replica_stamp_compare(&((const struct increment *)a)->stamp,
                                 &((const struct increment *)b)->stamp);
}

static void check_acknowledged(struct world *world, unsigned slot, const struct increment *increments,
                               size_t n)
{
    for (size_t i = 0; i < world->locks->programs_n; i++) {
        const struct locks_program *program = world->locks->programs[i];
        bool is_found = program->is.first != slot || program->is.code != 0 || !program->has_written;
        for (size_t k = 0; k < n && !is_found; k++)
            is_found = increments[k].counter.writer == program->number;
        if (!is_found)
            world_fail(world, "the acknowledged increment of program %" PRIu64 " was never committed",
                       program->number);
    }
}

/* In the order of the stamps, each version of a counter is the previous one plus 1, or a repetition of that write. */
static void check_counter(struct world *world, unsigned slot)
{
    const struct volume_watched *volume = locked_volume(world);
    struct increment *increments = calloc(volume->deltas_n + 1, sizeof *increments);
    struct locks_counter last = {0};
    char text[32];
    const struct replica_path path = {text, (size_t)snprintf(text, sizeof text, LOCKS_COUNTER_FORMAT, slot)};
    size_t n = 0;
    if (increments == NULL)
        abort();
    for (size_t i = 0; i < volume->deltas_n; i++) {
        const struct op_search search = search_delta(volume->deltas[i], path);
        if (search.is_found)
            increments[n++] = (struct increment){volume->deltas[i]->stamp, search.counter};
    }
    qsort(increments, n, sizeof *increments, compare_increments);
    for (size_t i = 0; i < n; last = increments[i++].counter)
        if (increments[i].counter.value != last.value + 1 && increments[i].counter.writer != last.writer)
            world_fail(world, "program %" PRIu64 " has committed the value %" PRIu64 " over %" PRIu64,
                       increments[i].counter.writer, increments[i].counter.value, last.value);
    check_acknowledged(world, slot, increments, n);
    free(increments);
}

void world_locks_check(struct world *world)
{
    for (unsigned slot = 0; world->locks != NULL && !world->oracle->history_lost && slot < WORLD_LOCK_SLOTS;
         slot++)
        check_counter(world, slot);
}
