/* response: the status, headers and small body that a server sent, all of it untrusted. Any thread. */
#ifndef HTTP_RESPONSE_H
#define HTTP_RESPONSE_H

#include "replica/buffer.h"

#define HTTP_HEADERS_SIZE_MAX (64 * 1024) /* S3 allows 8 KiB; signed redirects and cookies take a few more */

struct http_response {
    unsigned status;               /* 0: no status line arrived */
    bool has_all_headers;          /* the empty line after the final status has arrived */
    bool may_be_from_proxy;        /* The request went to a proxy, and not through a TLS tunnel. */
    size_t headers_size;           /* as received, including interim responses */
    struct replica_buffer headers; /* name NUL value NUL ... */
    struct replica_buffer body;    /* NUL-terminated: the body of an error, or of a request without a sink */
    uint64_t size;                 /* bytes of the body that were stored, in the sink or in `body` */
    /* The URL that responded after a redirect, or NULL. It may be signed, and thus a secret. */
    char *location;
    const char *foreign_url; /* `location` if a redirect has left the origin; else NULL */
};

struct http_range {
    uint64_t offset, size;
    uint64_t total; /* of the whole resource; UINT64_MAX if the server does not say */
};

/* Takes the next line of the head, with its line ending. Errors: MALFORMED, TOOBIG, NOMEM. */
int http_response_add_line(struct http_response *response, const char *line, size_t n);
/* Frees the buffers, and leaves an empty response. */
void http_response_close(struct http_response *response);

bool http_response_is_success(const struct http_response *response);
/* False: the body simply ends with its connection, and may have been cut. */
bool http_response_has_known_end(const struct http_response *response);
/* The seconds that the server asks the client to wait before a retry, or 0. */
uint64_t http_response_pause_s(const struct http_response *response);
/* The Content-Encoding that has to be undone to get the file (borrowed), or NULL. */
const char *http_response_encoding(const struct http_response *response);
/* The value of the first header of that name, in any case (borrowed); NULL if there is none. */
const char *http_response_header(const struct http_response *response, const char *name);
/* These return false if the header is missing or malformed. */
bool http_response_number(const struct http_response *response, const char *name, uint64_t *ret_number);
bool http_response_time(const struct http_response *response, const char *name, uint64_t *ret_ms);
bool http_response_range(const struct http_response *response, struct http_range *ret_range);

#endif
