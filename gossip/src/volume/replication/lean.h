/* When a cache omits the trees of tags (replica/lean.h), and how it gets them after all.
 *
 *   lean ──a reload that needs the trees has caught up, or the node gets a seat──▸ filling ──a whole image──▸ whole
 *
 * A replica that is filling takes no deltas, so that an image can cover all that it has.
 *
 * Invariant: a lean replica with a seat is unchecked (audit.h), so it neither votes nor serves metadata. */
#ifndef GOSSIP_SRC_LEAN_H
#define GOSSIP_SRC_LEAN_H

#include "replica/lean.h"
#include "volume/replication/replication.h"

/* Whether the replica takes stripped deltas and lean images. */
bool lean_is_possible(const struct gossip_replication *replication, const struct attached_volume *attached);
/* Keeps the replica whole. If it is lean, this starts the fill and returns true; GOSSIP_NOTE_APPLIED follows the fill. */
bool lean_want_trees(struct attached_volume *attached, struct gossip_update *update);
bool lean_is_filling(const struct attached_volume *attached);
/* Whether the fill waits for the truncation of the log, which keeps a summary of each commit. An image keeps none. */
bool lean_is_truncating(const struct attached_volume *attached);

/* lean_strip.c */
struct lean_records {
    struct replica_buffer bytes;
    size_t n;         /* Fewer than were given, if an op list is missing or the step's budget is spent. */
    bool is_stripped; /* At least one of them is. */
};
/* Converts `count` packed records for a lean replica. `out` starts zeroed, and the caller closes its bytes. */
void lean_strip_records(struct gossip_replication *replication, const struct attached_volume *attached,
                        const struct replica_buffer *records, size_t count, struct gossip_update *update,
                        struct lean_records *out);
void lean_strip_close(struct gossip_replication *replication);

#endif
