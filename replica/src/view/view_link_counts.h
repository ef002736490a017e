/* view_link_counts: remembers how many names a view shows of the link objects that were looked up.
 *
 * Each lookup of a name reports that number, and finding it means reading all names, also the removed ones. A view therefore counts once, and then
 * adjusts the number with each name that it writes. Any other change of the overlay or the snapshot forgets all numbers.
 *
 * The readers of a view's pictures share its numbers, because a reader lives only until the next edit. Each change of links
 * begins an *epoch*. A reader uses the shared numbers while the view is in the epoch of the picture, and has its own afterwards.
 * No thread waits: one that finds the numbers in use does without them. */
#ifndef REPLICA_SRC_VIEW_LINK_COUNTS_H
#define REPLICA_SRC_VIEW_LINK_COUNTS_H

#include "replica/ids.h"

/* It starts zeroed, and is for one thread at a time. */
struct view_link_counts {
    struct view_link_table *table; /* NULL: nothing is remembered yet */
    uint64_t epoch;                /* of the picture; 0: this is the table's owner */
};

/* Gives a view its table at once, so that its pictures can share it. Without memory, they do not. */
void view_link_counts_init(struct view_link_counts *counts);
/* For a picture of the view, or a reader of the picture. The caller closes the result. */
struct view_link_counts view_link_counts_share(const struct view_link_counts *counts);
void view_link_counts_close(struct view_link_counts *counts);

bool view_link_counts_find(struct view_link_counts *counts, const struct replica_id *object, uint32_t *ret_n);
/* Remembers a number that the caller has counted after `find` had failed. */
void view_link_counts_add(struct view_link_counts *counts, const struct replica_id *object, uint32_t n);

/* The owner has given the object a name (1), or taken one (-1). */
void view_link_counts_adjust(const struct view_link_counts *counts, const struct replica_id *object,
                             int change);
/* The owner may have changed any name. */
void view_link_counts_forget(const struct view_link_counts *counts);

#endif
