/* history: how a volume forgets.
 *
 *   promise   this store mints nothing at or below an hlc
 *   floor     an hlc and a vector: whatever is stamped at or below the one is covered by the other, and will
 *             be. It follows from the promises of all voters. So once all of the vector is applied, nothing
 *             can come that a tombstone at or below the hlc has to win against
 *   erase     all of a volume that is gone for good
 *   sweep     a pass over the map: superseded and lost versions go, and tombstones that nothing is left
 *             behind; then the known commit ids that the floor has passed by long enough
 *
 * What a sweep takes is fixed by a record in the log before it begins, so that after a crash nobody is shown,
 * or given, a past that is not whole. Records: docs/internals/storage-format.md, "Log". Pure. */
#ifndef REPLICA_HISTORY_H
#define REPLICA_HISTORY_H

#include "replica/volume.h"

/* Raised only. Holds once it is durable. */
void replica_volume_history_promise(struct replica_volume *volume, uint64_t hlc,
                                    struct replica_kv_batch *log);
/* Another floor; a lower one than is known changes nothing. */
void replica_volume_history_set_floor(struct replica_volume *volume, uint64_t hlc,
                                      const struct replica_vector *vector, struct replica_kv_batch *log);
/* Whether all of the floor's vector is held: then an id that is not known, under a stamp at or below the
 * floor, never was minted and never will be. */
bool replica_volume_history_is_expired(const struct replica_volume *volume, uint64_t hlc);
/* Whether the id of a commit with that stamp may have been swept, here or by the giver of an image. */
bool replica_volume_history_may_be_forgotten(const struct replica_volume *volume, uint64_t hlc);

/* Remembers where the volume stands now, if that is news and the last time was so long ago. At most
 * REPLICA_TIMES_MAX are kept; the older, the rarer. Under a clock that was set back nothing is remembered for
 * four times as long: history is kept a while longer. */
#define REPLICA_TIMES_MAX 48
void replica_volume_history_note_time(struct replica_volume *volume, uint64_t wall_ms, uint64_t every_ms,
                                      struct replica_kv_batch *log);
/* The highest apply_seq that is known to have been reached by then; 0: none. */
uint64_t replica_volume_history_reached(const struct replica_volume *volume, uint64_t wall_ms);
/* The next one remembered after seq; UINT64_MAX: none. */
uint64_t replica_volume_history_next_time(const struct replica_volume *volume, uint64_t seq);

/* Begins a sweep, if it would take anything that none before it took; it may go on once the log is durable.
 * seq: states before this place need not be whole any more; contents_seq (≥ seq): nor their contents be kept:
 * who holds deltas by the log must find what it names, so for others' sake no later than it begins. Neither
 * goes beyond the last checkpoint. ids_span: the hlc distance below the floor within which commit ids are kept. */
bool replica_volume_sweep_begin(struct replica_volume *volume, uint64_t seq, uint64_t contents_seq,
                                uint64_t ids_span, struct replica_kv_batch *log);
/* From this place on states are whole, with the contents that they name, as far as this node has heard
 * from the voters (replica/horizon.h). */
uint64_t replica_volume_whole_from(const struct replica_volume *volume);
/* Continues replica_volume_commits with the commits that have left the log; their deltas have no ops.
 * Errors: EXPIRED (nothing is known of the next one), CORRUPT, IO, NOMEM. */
int replica_volume_summaries(const struct replica_volume *volume, uint64_t before_seq, size_t max,
                             int (*visit)(void *context, uint64_t apply_seq, bool committed,
                                          const struct replica_delta *delta),
                             void *context);
bool replica_volume_is_sweeping(const struct replica_volume *volume);
/* A bounded piece of it; what earlier steps wrote must be applied. AGAIN until 0. */
int replica_volume_sweep(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log,
                         struct replica_kv_batch *map);

/* A volume that is gone for good, and has no replica_volume any more, leaves the map; once that is durable,
 * it leaves the log. A bounded piece for each call, from position on (caller-owned, empty at first): AGAIN
 * until 0. Whoever is interrupted begins anew. */
int replica_volume_erase_map(struct replica_kv *kv, const struct replica_id *volume,
                             struct replica_buffer *position, size_t *reads, struct replica_kv_batch *map);
int replica_volume_erase_log(struct replica_kv *kv, const struct replica_id *volume,
                             struct replica_buffer *position, size_t *reads, struct replica_kv_batch *log);

#endif
