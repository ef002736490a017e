/* Calls on a view that was opened before this node had all names (gossip/partial.h) wait for those that they need. */
#ifndef NODE_API_PARTIAL_H
#define NODE_API_PARTIAL_H

#include "services/api/call.h"

/* Whether the call's parameters name such a view, and the method has to wait. */
bool api_partial_is_lacking(struct api_call *call);
/* A task that ends when it no longer has to, or answers the call. */
void api_partial_await(struct api_call *call);
/* For a method that reads on. Returns false if the call's view has all that the read needs. Otherwise it is an operation that
 * waits for that, and borrows the paths until then. */
bool api_partial_await_read(struct api_call *call, const struct replica_view_read *read);

#endif
