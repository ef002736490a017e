/* web: the GET requests of the Hub and URL sources. It waits out rate limits, and sends the ranges of a file straight to the
 * target of its redirect, because the Hub counts each redirect toward a quota. Results are as in source.h. */
#ifndef CLI_IMPORT_WEB_H
#define CLI_IMPORT_WEB_H

#include "tools/cli/import/source.h"

struct import_web {
    struct import_source source;
    struct http_client *client;
    struct http_header
        authorization; /* sent if it has a name, and only to the origin of a request's address */
    struct replica_buffer probed,
        shortcut;       /* the address of the last probe, and its target on another origin */
    uint8_t first_byte; /* the sink of probes */
};

int import_web_init(struct import_web *web);
void import_web_close(struct import_web *web);
/* The value of an environment variable, or NULL if it is unset or empty. */
const char *import_web_variable(const char *name);

/* Requests request->address: into the sink if there is one, and else into the response's body. */
int import_web_start(struct import_web *web, struct import_request *request);
/* Waits for the outcome, which is in request->http and may be a failure. */
int import_web_wait(struct import_web *web, struct import_request *request);
/* Requests the first byte of request->address, waits as above, and remembers the target of a redirect. A HEAD would not do:
 * a signed URL is valid for one method. */
int import_web_probe(struct import_web *web, struct import_request *request);
/* Fails unless the outcome is a success that fits the size of the request's item. `about` begins the message. */
int import_web_check(struct import_web *web, const struct import_request *request, const char *about);
void import_web_release(struct import_request *request);

#endif
