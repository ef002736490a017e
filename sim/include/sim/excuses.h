/* excuses: the cases in which an oracle accepts what it would otherwise report, because a fault explains it.
 *
 * An excuse that applies often hides defects. So the oracles count each one, and `remora-sim check --rates` fails if more
 * seeds need it than its limit allows. Add none if the simulator can repeat the step after the fault instead
 * (docs/internals/simulation.md, "Oracles"). */
#ifndef SIM_EXCUSES_H
#define SIM_EXCUSES_H

#include <stdbool.h>
#include <stdint.h>

struct world;

/* X(symbol, its limit in percent of the seeds, what was accepted) */
#define WORLD_EXCUSE_TABLE(X)                                                                                \
    X(HELD_TWICE, 1, "a voter held the second dot of a commit whose data was damaged")                       \
    X(HELD_ON_DAMAGED_DISK, 1, "a voter with a damaged disk held a delta without its data or op list")       \
    X(DOT_DIED_UNSEEN, 8, "a commit was given up or decided again after its only dot was lost")              \
    X(CATALOG_SPLIT, 1, "a recovery minted a catalog commit in two parts")                                   \
    X(PUT_ROTTED, 1, "a put was reverted because its data was damaged on the writer's disk")                 \
    X(ANNOUNCED_THEN_DROPPED, 1, "a node announced data that the same step evicted or found damaged")        \
    X(ANNOUNCED_SPAN, 1, "a node announced chunks of a span that an heir had discarded")                     \
    X(DRAFT_ON_FAILED_DISK, 1, "a failed disk lost a synced draft")                                          \
    X(GROUP_FORGOTTEN, 1, "a member left a minted group commit whose verdict was forgotten")                 \
    X(FAILED_CHANGE_FROM_BACKUP, 1, "an older copy of a disk committed a change that had failed")            \
    X(BUCKET_LIE, 5, "data was missing from the bucket after a false upload")                                \
    X(BUCKET_NEVER_OWNED, 1, "the erasure of a volume that never won its prefix stayed pending")             \
    X(BUCKET_ERASURE_OVERTAKEN, 1, "a delayed request created metadata after an erasure's last scan")        \
    X(BUCKET_EXPIRED_HISTORY, 1, "a recovery replayed a version whose data had expired")                     \
    X(BUCKET_DROPPED_BY_FAULT, 1, "a voter lost unverified data at a restart or by a fault")                 \
    X(BUCKET_UPLOAD_REPEATED, 1, "an object was uploaded twice after a commit had timed out")                \
    X(BUCKET_DATA_LOST, 1, "a recovery point lacked data that all voters had lost")                          \
    X(BUCKET_HISTORY_GAP, 1, "a recovery point lacked a version that may have expired")                      \
    X(BUCKET_HISTORY_FREED, 1, "a recovery point lacked a freed version that all maps referenced again")     \
    X(PURGE_WRITTEN_AGAIN, 1, "an older copy of a disk wrote a purged file again")                           \
    X(PURGE_BACKUP, 1, "a disk that was rolled back or copied had purged data at a confirmation")

enum world_excuse {
#define X(symbol, percent, text) WORLD_EXCUSE_##symbol,
    WORLD_EXCUSE_TABLE(X)
#undef X
        WORLD_EXCUSES
};

const char *world_excuse_text(enum world_excuse excuse);
/* How often this world has needed it so far. */
uint64_t world_excused(const struct world *world, enum world_excuse excuse);
/* How many of that many seeds may need it. The result allows for chance in a short run. */
uint64_t world_excuse_limit(enum world_excuse excuse, uint64_t seeds_n);

#endif
