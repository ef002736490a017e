/* blocking: one request on a connection of its own, for a thread that may wait. */
#ifndef HTTP_BLOCKING_H
#define HTTP_BLOCKING_H

#include "platform/http/client.h"

/* Returns when the request is done; its `done` and `context` are overwritten. Another thread cancels it by setting
 * *stop. */
void http_blocking_perform(const struct http_options *options, struct http_request *request,
                           const atomic_bool *stop);

#endif
