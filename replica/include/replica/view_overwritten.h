/* view_overwritten: the files that programs have last truncated in order to save them again.
 *
 * A program that raises an exception closes its files, which looks like the end of a save. Only such a file can then be
 * half-written: a rename brings a whole file, and a log or a database recovers by itself.
 *
 * The list only serves advice, so it is kept in memory, and may lack files. Pure. */
#ifndef REPLICA_VIEW_OVERWRITTEN_H
#define REPLICA_VIEW_OVERWRITTEN_H

#include "replica/view.h"

#define REPLICA_VIEW_OVERWRITTEN_MAX 8 /* A user has to read them all. */

/* Puts a copy of the path, as the view shows it, at the front of the list. */
void replica_view_overwritten_add(struct replica_view *view, struct replica_path path);
/* Position 0 is the latest file. Returns a borrowed path, or NULL after the last one. */
const char *replica_view_overwritten_at(const struct replica_view *view, size_t position);
void replica_view_overwritten_clear(struct replica_view *view);

#endif
