/* upstream: blocking requests to the Hub. `authorization` is a client's header, or "" for none. */
#ifndef MIRROR_UPSTREAM_H
#define MIRROR_UPSTREAM_H

#include "platform/http/client.h"
#include "services/mirror/failure.h"
#include "services/mirror/inside.h"

#define MIRROR_AUTHORIZATION_MAX 3072               /* OAuth tokens are JWTs. */
#define MIRROR_DOCUMENT_MAX      ((size_t)64 << 20) /* a listing of about 200,000 files */

/* Sends a GET with the URL and the sink of request, until *stop is set. The caller closes the response. */
bool mirror_upstream_perform(struct mirror *mirror, const struct http_options *options,
                             struct http_request *request, const char *authorization, const atomic_bool *stop,
                             struct mirror_failure *ret_failure);

/* Gets a JSON response, with each of its pages on a line. url is taken. has_fallback: the caller can answer from older data,
 * so the request gives up before a client would. */
bool mirror_upstream_get(struct mirror *mirror, struct replica_buffer *url, const char *authorization,
                         bool has_fallback, struct replica_buffer *ret_body,
                         struct mirror_failure *ret_failure);

#endif
