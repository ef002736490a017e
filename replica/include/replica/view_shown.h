/* view_shown: what a view shows besides its snapshot, so that voters keep that data (replica/reclaim.h).
 *
 * An uncommitted change, such as a rename or a write to a part of a file, can reference data of the snapshot at which it was
 * made. The view therefore remembers such a snapshot across reloads, as a *basis*, until the change is committed. A view also
 * shows its own commits until it reloads. Pure. */
#ifndef REPLICA_VIEW_SHOWN_H
#define REPLICA_VIEW_SHOWN_H

#include "replica/view.h"

#define REPLICA_VIEW_BASES_MAX 8   /* With more, the last one stands for all later states too. */
#define REPLICA_VIEW_OWN_MAX   256 /* own commits whose ids a view has in memory */

struct replica_view_basis {
    uint64_t generation; /* the newest one that was written at this snapshot */
    struct replica_vector vector;
    bool includes_later;
};

/* Whether the view may reference any state before its snapshot. Bases are not stored, so that is also the case for changes
 * from before a restart. */
bool replica_view_shown_has_unknown_basis(const struct replica_view *view);
/* Returns the number of bases. They are borrowed until the view changes. */
size_t replica_view_shown_bases(const struct replica_view *view,
                                const struct replica_view_basis *ret_bases[REPLICA_VIEW_BASES_MAX]);
/* The newest own commits that the snapshot does not cover. If it returns the maximum, there may be older ones. */
size_t replica_view_shown_own(const struct replica_view *view,
                              struct replica_id ret_commits[REPLICA_VIEW_OWN_MAX]);
/* Finds a view of that volume that needs the content, as in replica_view_table_needs, or NULL. Errors: CORRUPT, IO, NOMEM. */
int replica_view_table_find_uncommitted(struct replica_views *views, const struct replica_id *volume,
                                        const struct replica_content_id *content,
                                        const struct replica_view **ret_view);

#endif
