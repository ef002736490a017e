/* view_salvage: what remains of a view's uncommitted changes after some of their data was destroyed.
 *
 * A power failure keeps the records of a view, but not the bytes of unsynced files. A program that saves a checkpoint
 * and then removes the old one would lose both, if only the destroyed file were forgotten. So there are three rules:
 *
 * 1. A destroyed file gets its previous version back. The surviving files stay.
 * 2. The removals and renames that followed the first destroyed write are undone. If one of them has discarded an
 *    uncommitted file, that file counts as destroyed too.
 * 3. A rename stays if it only puts surviving new data in place: a file, or a directory without a destroyed file.
 *
 * Only the overlay is read, because the map may be behind when a node starts. Pure. */
#ifndef REPLICA_VIEW_SALVAGE_H
#define REPLICA_VIEW_SALVAGE_H

#include "replica/view.h"

/* All pointers are borrowed. */
struct replica_view_damage {
    const uint64_t *drafts; /* that are destroyed, in ascending order */
    size_t drafts_n;
    struct replica_contents *contents; /* Uncommitted contents that it lacks are destroyed too. */
};

/* Applies the rules before the peer starts, and thaws a commit that has no stamp. *ret_undone_n: the number of removed or
 * renamed paths that are back. Errors: CORRUPT, IO, NOMEM. */
int replica_view_salvage(struct replica_view *view, const struct replica_view_damage *damage,
                         struct replica_kv_batch *log, uint64_t *ret_undone_n);

/* Call this at each start with the number of the newest draft, so that further changes are ordered after the stored ones. */
void replica_view_salvage_resume(struct replica_views *views, uint64_t newest_draft);

#endif
