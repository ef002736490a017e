/* upstream: blocking requests to the Hub. `authorization` is a client's header, or "" for none. */
#ifndef MIRROR_UPSTREAM_H
#define MIRROR_UPSTREAM_H

#include "platform/download/download.h"
#include "services/mirror/failure.h"
#include "services/mirror/inside.h"

#define MIRROR_AUTHORIZATION_MAX 3072               /* OAuth tokens are JWTs. */
#define MIRROR_DOCUMENT_MAX      ((size_t)64 << 20) /* a listing of about 200,000 files */

/* The caller closes ret_downloader, also after a failure. */
bool mirror_upstream_open(struct mirror *mirror, const struct http_options *options,
                          const char *authorization, struct downloader *ret_downloader,
                          struct mirror_failure *ret_failure);
/* Waits for the end of a download, and describes its failure for the endpoint's clients. */
bool mirror_upstream_wait(struct download *download, struct mirror_failure *ret_failure);

/* Gets a JSON response, with each of its pages on a line. url is taken. has_fallback: the caller can answer from older data,
 * so the request gives up before a client would. */
bool mirror_upstream_get(struct mirror *mirror, struct replica_buffer *url, const char *authorization,
                         bool has_fallback, struct replica_buffer *ret_body,
                         struct mirror_failure *ret_failure);

#endif
