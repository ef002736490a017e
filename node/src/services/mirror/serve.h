/* serve: turns one request into its response, on the connection's thread. It knows nothing of the HTTP library. */
#ifndef MIRROR_SERVE_H
#define MIRROR_SERVE_H

#include "services/mirror/body.h"

struct mirror_exchange {
    /* The request. The texts are borrowed until the exchange is closed, and are "" if absent. */
    const char *method, *target, *authorization, *range, *if_range;
    bool is_recursive;
    struct replica_buffer form;

    /* The response: a failure, a file if it has an etag, or else JSON. Empty headers are not sent. */
    struct mirror_failure failure;
    struct replica_buffer json;
    char commit[HUB_SHA1_HEX + 1], etag[HUB_SHA256_HEX + 3], content_range[80];
    uint64_t size;
    struct mirror_body *body; /* NULL for HEAD */

    struct mirror_usage *usage;
};

/* False: the response is exchange->failure. */
bool mirror_serve(struct mirror *mirror, struct mirror_exchange *exchange);
void mirror_serve_close(struct mirror *mirror, struct mirror_exchange *exchange);

#endif
