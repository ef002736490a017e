/* The inside of http: connections (http.c) and their requests (http_request.c). */
#ifndef NODE_HTTP_INTERNAL_H
#define NODE_HTTP_INTERNAL_H

#include "platform/process/http.h"

#include <microhttpd.h>

#define HTTP_HEADERS_MAX 16

/* One connection, which has one request at a time. */
struct http_guest {
    int fd; /* -1: nobody */
    uint64_t until_ms;
};

struct node_http {
    struct MHD_Daemon *daemon;
    struct node_watch *watch;
    struct node_timer *timer;
    struct node_http_limits limits;
    node_http_handler handle;
    void *context;
    struct http_guest *guests; /* limits.connections */
    bool serving;              /* inside of serve: it ends by looking at what was woken */
    bool woken;                /* a request goes on that the daemon had laid aside */
    struct replica_list requests;
};

struct node_http_request {
    struct node_http *http;
    struct http_guest *guest; /* NULL: all places were taken when it connected, and nobody watches its time */
    struct MHD_Connection *connection;
    const char *method, *path;
    bool asked;     /* the handler has been called */
    bool suspended; /* the daemon does not look at it until it is woken */
    struct {
        char *name, *value;
    } headers[HTTP_HEADERS_MAX];
    size_t headers_n;
    bool failed; /* a header had no room */
    unsigned status;
    struct MHD_Response *response; /* NULL: not answered yet */
    node_http_read read;
    void *read_context;
    void (*over)(void *context);
    void *over_context;
    struct replica_link link; /* of the server's */
};

/* http_request.c: what the daemon calls. */
enum MHD_Result http_request_on_data(void *context, struct MHD_Connection *connection, const char *url,
                                     const char *method, const char *version, const char *upload,
                                     size_t *upload_size, void **state);
void http_request_on_completed(void *context, struct MHD_Connection *connection, void **state,
                               enum MHD_RequestTerminationCode how);
void http_request_resume(struct node_http_request *request);

/* http.c */
void http_run_soon(struct node_http *http);

#endif
