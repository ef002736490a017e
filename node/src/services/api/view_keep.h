/* view.keep: a private view whose uncommitted changes outlive its connection.
 *
 *   private ◀──view.keep──▶ reserved ──its connection ends with changes──▶ kept ──committed──▶ closed
 *
 * A reserved view is private, and already has its label. The label follows from the view's id and is stored with the view,
 * so the state also survives a restart of the node. A kept view is an ordinary view with a label.
 *
 * The background commit publishes its changes. If the view is held, or has the changes of a failed group or conditional
 * commit, they wait for an explicit commit instead. Loop thread only. */
#ifndef NODE_API_VIEW_KEEP_H
#define NODE_API_VIEW_KEEP_H

#include "services/api/call.h"

void api_view_keep(struct api_call *call);

/* Whether a private view that has lost its connection is to be kept instead of closed. */
bool api_view_keep_is_due(const struct replica_view_info *info);
/* The edit that keeps such a view. context is the node_api. */
int api_view_keep_edit(void *context, struct replica_view *view, struct replica_kv_batch *log);
/* Task: waits until the views of the connections that have ended are kept. */
void api_view_keep_await(struct api_call *call);
/* Whether a kept view has been committed, and is not mounted. */
bool api_view_keep_is_spent(const struct node_api *api, const struct replica_view_info *info);

bool api_view_keep_is_kept(const struct replica_view_info *info);
/* The number of kept views of a volume that the caller may use. */
size_t api_view_keep_count(const struct api_call *call, const struct replica_id *volume);

#endif
