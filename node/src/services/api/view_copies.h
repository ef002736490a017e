/* view_copies: names the files that a view has committed to lost+found-… (replica/view_copies.h) in the API's answers, and
 * the other results of its conflicts. Loop only. */
#ifndef NODE_API_VIEW_COPIES_H
#define NODE_API_VIEW_COPIES_H

#include "services/api/api_internal.h"

/* Adds the list `conflicts` with those that were written from that generation on, unless it is empty. */
void api_view_copies_pack(struct api_pack *out, const struct replica_view *view, uint64_t generation);
/* An explicit commit has succeeded. Adds the copies of which no caller has been told to its answer, and returns 0. If one of them was
 * changed in place, fails the call instead, because the caller would take that change for published. */
int api_view_copies_tell(struct api_call *call, struct replica_view *view);
/* Adds the lists `lost` and `unseen` with what no answer has reported yet, and counts that as reported. The view may be closed. */
void api_view_copies_tell_losses(struct api_call *call, const struct replica_id *view);

#endif
