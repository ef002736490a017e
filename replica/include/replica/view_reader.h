/* Reading a view on threads that do not own it.
 *
 * The thread that writes a view takes a picture of it after each change; a picture never changes. Each thread
 * that reads makes a reader of it: a view of its own, for replica_view_info, replica_view_lookup and
 * replica_view_list, and for nothing that writes. A reader finds everything as it was when the picture was
 * taken, whatever is written, committed, reloaded or swept meanwhile.
 *
 * A picture holds snapshots of the log kv and of the map kv (replica/kv.h), so it should live for seconds.
 * Pure: who shares a picture between threads counts its users. */
#ifndef REPLICA_VIEW_READER_H
#define REPLICA_VIEW_READER_H

#include "replica/view.h"

struct replica_view_picture;

/* Of the view as it is now: all that was written into log batches must have been applied. The picture is
 * returned to the caller, and must be destroyed before the kvs of the view. Errors: NOMEM. */
int replica_view_picture_new(const struct replica_view *view, struct replica_view_picture **ret_picture);
/* The same without a view. Its readers show the empty snapshot 0, and serve to compare the volume's states by their
 * apply_seq (replica/tree.h). */
int replica_view_picture_of_volume(const struct replica_views *views, const struct replica_id *volume,
                                   struct replica_view_picture **ret_picture);
/* Makes a new picture, which has no readers yet, show the view as replica_view_reload with the same arguments would
 * leave it. The view itself does not change. */
void replica_view_picture_advance(struct replica_view_picture *picture, uint64_t snapshot,
                                  bool (*covers)(void *context, const struct replica_id *commit,
                                                 const struct replica_dot *dot),
                                  void *context);
void replica_view_picture_destroy(struct replica_view_picture **picture);

/* For one thread at a time; any thread may make one. The picture is borrowed, and outlives the reader.
 * Errors: NOTFOUND (the view was being closed), CORRUPT, IO, NOMEM. */
int replica_view_reader_new(const struct replica_view_picture *picture, struct replica_view **ret_reader);
void replica_view_reader_destroy(struct replica_view **reader);

/* Whether what a batch of the log writes may change what that view shows, so that a new picture is due. */
bool replica_view_reader_is_stale(const struct replica_kv_batch *log, const struct replica_id *view);

/* How often changes of the view have been undone because their data was lost (replica_view_lost_*), since it was loaded. */
uint64_t replica_view_reader_undone(const struct replica_view *view);

/* Visits the paths, as callers of the view name them, of which such a batch says what is there; not what lies
 * below a directory that was moved or removed whole. Stops at the first non-zero result of visit, and returns
 * it. */
int replica_view_reader_each_path(const struct replica_kv_batch *log, const struct replica_view_info *view,
                                  int (*visit)(void *context, struct replica_path path), void *context);

#endif
