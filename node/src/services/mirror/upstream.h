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

#define MIRROR_NOT_SMALL 413 /* This status never reaches a client. */

struct mirror_request {
    struct replica_buffer url; /* taken */
    const char *form;          /* the body of a POST, or NULL */
    const char *authorization;
    bool tests_token;   /* Otherwise a refused token is dropped, because a public repository needs none. */
    bool has_fallback;  /* The caller has older data, so the request gives up before a client would. */
    bool must_be_small; /* A listing fails with MIRROR_NOT_SMALL after its first few pages. */
};

/* Gets a JSON response, with each of its pages on a line. */
bool mirror_upstream_get(struct mirror *mirror, struct mirror_request request,
                         struct replica_buffer *ret_body, struct mirror_failure *ret_failure);

#endif
