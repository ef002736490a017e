/* leveldb_gaps: remembers ranges of keys that have no record, so that cursors can jump over them.
 *
 * LevelDB keeps deleted and overwritten records until a compaction, and an iterator steps over each of them on its way to the next
 * live key. After N names were deleted, N searches for missing names would thus take N² steps. A cursor therefore adds the *gap*
 * that a slow move has crossed, and later moves into that gap seek its end.
 *
 * Each state of the database has a *version*, which is odd during a write. Invariant: a gap has no record in any state from its
 * own version on. Gaps are only hints, so they are dropped for lack of memory or places. Any thread may call these functions. */
#ifndef REPLICA_KV_LEVELDB_GAPS_H
#define REPLICA_KV_LEVELDB_GAPS_H

#include "replica/kv.h"

#include <pthread.h>

#define LEVELDB_GAPS_MAX 256 /* Then the one that was used least recently is dropped. */

struct leveldb_gap {
    struct replica_buffer start, end; /* It includes the start, and excludes the end. */
    uint64_t version;
    uint64_t used; /* the value of `uses` when it was added or found */
};

struct leveldb_gaps {
    pthread_mutex_t lock;
    _Atomic uint64_t version;  /* of the database; it changes only under the lock */
    struct leveldb_gap *items; /* sorted; they neither overlap nor touch */
    size_t n, capacity;
    uint64_t uses;
};

void leveldb_gaps_init(struct leveldb_gaps *gaps);
void leveldb_gaps_close(struct leveldb_gaps *gaps);

/* Every write to the database lies between these two calls, and there is one write at a time. */
void leveldb_gaps_begin_write(struct leveldb_gaps *gaps, const struct replica_kv_batch *batch);
void leveldb_gaps_end_write(struct leveldb_gaps *gaps, bool has_failed);

/* A cursor reads this before it creates its iterator. */
uint64_t leveldb_gaps_version(const struct leveldb_gaps *gaps);

/* Whether the key lies in a gap that holds for a cursor of that version. If so, ret_end gets the end of the gap. */
bool leveldb_gaps_find(struct leveldb_gaps *gaps, uint64_t version, const struct replica_buffer *key,
                       struct replica_buffer *ret_end);

/* A cursor of that version has found no record from `start` up to `end`, which is greater. Both are copied. Returns false if a
 * later write may have put a key there. If the cursor has run into a known gap from below, *common_n is lowered to the number of
 * bytes that the starts of both have in common. */
bool leveldb_gaps_add(struct leveldb_gaps *gaps, uint64_t version, const struct replica_buffer *start,
                      const struct replica_buffer *end, size_t *common_n);

#endif
