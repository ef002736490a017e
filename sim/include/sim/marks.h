/* marks: interesting states, each of which a long run must reach. The oracles notice them from outside, by
 * looking at nodes, messages and answers; remora-sim check counts them over its seeds. */
#ifndef SIM_MARKS_H
#define SIM_MARKS_H

#include <stdbool.h>
#include <stdint.h>

struct world;

/* X(symbol, what was reached) */
#define WORLD_MARK_TABLE(X)                                                                                  \
    X(STORED_LESS, "a store came back without deltas that it had not synced")                                \
    X(MAP_BEHIND, "a node started with deltas in order that its map did not show yet")                       \
    X(MINTER_DIED, "a coordinator went down while nobody else had its newest dot")                           \
    X(DOT_MINTED_AGAIN, "a dot that no other store had seen was lost, and means something else now")         \
    X(TWO_DOTS, "one commit id has dots of two coordinators")                                                \
    X(CONDITION_HELD, "a conditional commit was minted")                                                     \
    X(CONDITION_FAILED, "a conditional commit lost")                                                         \
    X(SEQUENCER_CHANGED, "a conditional commit was minted after a change of voters or of the sequencer")     \
    X(LEFTOVERS_PUBLISHED, "leftovers were published at their paths")                                        \
    X(LEFTOVERS_SET_ASIDE, "leftovers were set aside")                                                       \
    X(LEFTOVERS_BESIDE_HEIR, "leftovers were set aside, and a new writer's file was published")              \
    X(VOTERS_CHANGED, "other stores became the voters of a volume")                                          \
    X(VOTERS_FORGOTTEN, "a volume has had so many voters that it does not name the first any more")          \
    X(CHANGE_GIVEN_UP, "a change of voters was given up")                                                    \
    X(DOT_CUT_OFF, "a change of voters cut off a dot that had not been committed")                           \
    X(JOINT_MINTER_DIED, "a joint configuration lost its coordinator between prepare and commit")            \
    X(MEMBERS_CHANGED, "the control log got other members")                                                  \
    X(LOG_CUT, "a log was cut")                                                                              \
    X(IMAGE_TAKEN, "a store took an image of what it lacked")                                                \
    X(BUNDLE_TAKEN, "an image came through the swarm")                                                       \
    X(LEAN, "a cache omitted the trees of tags")                                                             \
    X(FILLED, "such a cache got the trees after all")                                                        \
    X(IMAGE_AMID_COMMITS, "a store took an image while commits went on")                                     \
    X(REMOVALS_FORGOTTEN, "a map forgot what had been removed")                                              \
    X(COMMIT_INDETERMINATE, "a commit was answered INDETERMINATE")                                           \
    X(COMMIT_UNAVAILABLE, "a commit was answered UNAVAILABLE, and its drafts thawed")                        \
    X(COMMIT_PAST, "a commit named a file whose bytes nobody had any more")                                  \
    X(COMMIT_ACROSS_LIVES, "a node started with a stamped commit in flight")                                 \
    X(COMMIT_THAWED_AT_START, "a node started with a frozen commit that had no stamp")                       \
    X(COMMIT_OF_MANY, "a commit was so large that its op list is a content")                                 \
    X(GROUP_COMMITTED, "a group commit was minted")                                                          \
    X(GROUP_ABORTED, "a member of a group thawed after it had said READY")                                   \
    X(GROUP_ACROSS_LIVES, "a node started as a READY member of a group")                                     \
    X(GROUP_TAKEN_OVER, "a voter drove a group commit after its gatherer had fallen silent")                 \
    X(RELOAD_UNAVAILABLE, "a reload was answered UNAVAILABLE")                                               \
    X(RELOAD_AHEAD, "a reload showed a commit that had not returned yet")                                    \
    X(DELTA_WAITS, "a voter stored a delta that it could not hold yet")                                      \
    X(APPLIED_BELOW, "a commit was applied where a newer one had already written")                           \
    X(CHUNKS_SHARED, "two contents of a store shared chunks")                                                \
    X(PARTIAL_READ, "a range was read from a partly present content")                                        \
    X(PARTIAL_RECOVERED, "a node started with a partly present content")                                     \
    X(EVICTED, "a cache evicted data")                                                                       \
    X(FOLDED, "folding a version freed space")                                                               \
    X(PUNCHED, "a range was punched out of a data file")                                                     \
    X(STORE_FULL, "a store had no space for a written file")                                                 \
    X(WRITE_TORN, "a loss of power tore a write to a data file")                                             \
    X(NAME_LOST, "a loss of power undid the creation or removal of a file")                                  \
    X(DIED_IN_STORE, "power was lost in the middle of a call of the store")                                  \
    X(DISK_ERROR, "an operation on a data file failed with EIO or ENOSPC")                                   \
    X(DRAFT_KEPT, "a start kept a draft")                                                                    \
    X(WRITE_REPORTED, "a start reported a lost write")                                                       \
    X(DAMAGE_FOUND, "a store found a damaged content")                                                       \
    X(BUCKET_CLAIMED, "a writer's claim became a location")                                                  \
    X(BUCKET_PREFIX, "a location with a prefix was committed")                                               \
    X(BUCKET_VERIFIED, "a verified location was committed")                                                  \
    X(BUCKET_VOTER_DROPPED, "a voter dropped the bytes of a file that it had held")                          \
    X(BUCKET_LIED, "a writer uploaded wrong bytes")                                                          \
    X(BUCKET_DUPLICATE, "a node uploaded the same object again")                                             \
    X(BUCKET_POINT, "a recovery point was imported and compared")                                            \
    X(BUCKET_DELETED, "a data object was deleted")                                                           \
    X(BUCKET_RECOVERED, "a lost cluster's volume was recovered from its bucket")                             \
    X(BUCKET_ERASED, "the objects of a deleted volume were erased")                                          \
    X(BUCKET_ERASURE_CANCELLED, "a volume was undeleted before its erasure")                                 \
    X(ORIGIN_READ, "an object of an origin was read")                                                        \
    X(ORIGIN_CHANGED, "a read failed because its object had changed")                                        \
    X(BUCKET_TAKEN_OVER, "a volume was recovered while its owner was alive")                                 \
    X(PURGED, "a committed version was purged")                                                              \
    X(PURGE_REPEATED, "a purge found more versions after its barrier")                                       \
    X(PURGE_COMPLETED, "a purge ran to its end")                                                             \
    X(PURGE_CONFIRMED, "a survey confirmed a purge")                                                         \
    X(SLICE_READ, "a view was read before it was on the map")                                                \
    X(SLICE_OF_TAG, "a tag was read from a partial layer")                                                   \
    X(SLICE_MISSING, "a read needed a slice that had not arrived")                                           \
    X(SHARED_VISIBLE, "a rank saw the files that others had closed")                                         \
    X(SHARED_LOST, "a rank lost the race for a name")                                                        \
    X(SHARED_STRANDED, "a file's directory was renamed before its close")                                    \
    X(APPEND_MERGED, "an append was repeated on newer data")                                                 \
    X(CONFLICT_COPIED, "a save that had lost to a later write got a copy")                                   \
    X(CONFLICT_LOG_SHARED, "a commit published the lines that another node had appended")                    \
    X(LOCKED_INCREMENT, "an increment under a file lock was acknowledged")                                   \
    X(LOCKS_LOST, "a holder lost its file locks")                                                            \
    X(LOCK_TAKEN_OVER, "a lock was granted while its former holder still believed in it")                    \
    X(LEADER_CHANGED, "the control log got a second leader")                                                 \
    X(LEADER_CUT_ENTRIES, "a member cut entries off its control log that another leader had not")

enum world_mark {
#define X(symbol, text) WORLD_MARK_##symbol,
    WORLD_MARK_TABLE(X)
#undef X
        WORLD_MARKS
};

const char *world_mark_text(enum world_mark mark);
/* Whether a run of so many seeds with the default settings has to reach it. */
bool world_mark_is_due(enum world_mark mark, uint64_t seeds_n, bool has_bucket);
/* How often this world has reached it so far. */
uint64_t world_marked(const struct world *world, enum world_mark mark);

#endif
