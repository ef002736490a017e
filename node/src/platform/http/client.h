/* client: an asynchronous HTTP/1.1 client for http and https URLs, on libcurl.
 *
 * Requests are submitted and completed on the loop. Name resolution, TLS and the copying of bodies run on the
 * client's own threads (lane.h), so nothing here blocks the loop. All functions are for the loop's thread.
 *
 *   submit ──▸ QUEUED ──▸ RUNNING ──▸ done
 *                          ▴   │ a transient failure
 *                          DELAYED
 *
 * Each stay in RUNNING is one attempt (transfer.h), and a redirect starts the next one at once. A request is QUEUED
 * while `connections` others are RUNNING or DELAYED, so the whole client slows down for an overloaded server.
 *
 * Every request must be idempotent, because it may be repeated. Connections are reused. Proxies come from the
 * environment (proxy.h). A body is never decompressed.
 * A message names the host, but never the path, the query or a header, since those may be secret. */
#ifndef HTTP_CLIENT_H
#define HTTP_CLIENT_H

#include "platform/http/data.h"
#include "platform/http/response.h"
#include "platform/process/loop.h"

#include <stdatomic.h>

#define HTTP_MESSAGE_MAX 768
#define HTTP_THREADS_MAX 16

/* Zero selects a default. */
struct http_options {
    const char *ca_file;  /* PEM certificates to trust instead of the system's; copied */
    unsigned connections; /* requests that are served at once (64) */
    unsigned threads;     /* that share them (1), for links that are faster than one core's TLS */
    unsigned attempts;    /* of a request (6) */
    uint32_t stall_ms;    /* an attempt fails after this long without a byte in either direction (30 s) */
    uint32_t attempt_ms;  /* an attempt fails after this long in any case (no limit) */
    uint32_t backoff_ms;  /* the first retry waits a random time up to this (200); it doubles up to 20 s */
    uint32_t retry_ms;    /* no retry starts later than this after a request's first trouble (no limit) */
    bool ignores_proxies;
};

enum http_failure {
    HTTP_OK, /* a complete response arrived, with any status */
    HTTP_CANCELLED,
    HTTP_INVALID,  /* the URL or a header cannot be sent */
    HTTP_NETWORK,  /* no connection, a broken one, or a timeout; it was retried */
    HTTP_TLS,      /* the server's certificate is not trusted, or the CA file is unusable */
    HTTP_PROTOCOL, /* the response is malformed, too large, another range, or a forbidden redirect */
    HTTP_LOCAL,    /* no memory, or the caller's file failed: see local_errno */
};

struct http_header {
    const char *name, *value;
};

/* Totals of the attempts that have ended. Bytes are those of bodies. */
struct http_counters {
    uint64_t requests; /* attempts, including retries and redirects */
    uint64_t retries;
    uint64_t errors; /* attempts without a response, or with a status from 400 on */
    uint64_t connections;
    uint64_t bytes_sent, bytes_received;
};

struct http_client;
struct http_transfer;

/* The caller owns it and zeroes what it does not set. It is borrowed, with all that it points to, until done. */
struct http_request {
    const char *method;
    const char *url; /* sent as it is: "." and ".." segments are kept */
    const struct http_header *headers;
    size_t headers_n;
    struct http_data source; /* the body to send */
    /* Receives the body of a 2xx response. A longer body fails. After a failure the sink's bytes are undefined. */
    struct http_data sink;
    size_t body_max; /* without a sink: the limit of response.body (0: 1 MiB) */
    /* Requests sink.size (> 0) bytes from range_offset on, and accepts nothing else, except fewer at the end. */
    bool is_ranged;
    uint64_t range_offset;
    bool accepts_gzip; /* The body may have that encoding. */
    /* Redirects of a GET or HEAD to follow; with 0, the redirect is the response. Once a redirect leaves the origin,
     * none of `headers` is sent. A redirect from https to http fails. */
    unsigned redirects_max;
    bool is_slow; /* The server works on it for long, so it may be silent for at least 30 s. */
    /* For this long after the request's first trouble, a 429 or 503 is retried without counting as an attempt. */
    uint32_t throttle_ms;
    uint32_t
        *throttles; /* Unless NULL, the loop increments it as soon as the first attempt gets 429 or 503. */

    /* Optional, on the loop before each attempt: may set the fields above, to sign them. False: out of memory. */
    bool (*prepare)(struct http_request *request);
    /* Optional, on a thread of the client after each complete response, which it may parse. Returns whether to
     * retry. Without it, http_client_is_transient decides. */
    bool (*inspect)(struct http_request *request);
    /* On the loop, exactly once, and never from within submit or cancel. It may free or resubmit the request. */
    void (*done)(struct http_request *request);
    void *context;

    /* Results. The caller closes the response; submitting the request again also does. */
    enum http_failure failure;
    char message[HTTP_MESSAGE_MAX]; /* unless HTTP_OK */
    int local_errno;
    struct http_response response;
    unsigned attempts;
    struct http_counters traffic; /* of this request alone */

    struct http_internal {
        struct http_client *client;
        enum { HTTP_IDLE, HTTP_QUEUED, HTTP_RUNNING, HTTP_DELAYED, HTTP_FINISHING } state;
        struct replica_link link; /* in the client's list for that state */
        struct node_post post;
        atomic_bool is_cancelled;
        unsigned lane, redirects, throttled;
        uint64_t retry_at_ms, trouble_ms; /* trouble_ms: when its first failed attempt last made progress */
        char *location;                   /* the URL after redirects */
        bool left_origin;                 /* through one of them */
        /* Written by the lane while RUNNING. */
        struct replica_link in_lane;
        struct http_transfer *transfer;
        struct http_outcome {
            bool is_transient;
            char *redirect;
            uint64_t bytes_sent, bytes_received, connections, progress_ms;
        } outcome;
    } internal;
};

/* Loads libcurl, so that http_client_new need not. Any thread. */
void http_client_preload(void);
/* The first call in a process loads libcurl, which takes some milliseconds.
 * Errors, with a sentence in ret_message: IO (libcurl is missing), NOMEM. */
int http_client_new(struct node_loop *loop, const struct http_options *options,
                    struct http_client **ret_client, char ret_message[HTTP_MESSAGE_MAX]);
/* Every request must be done. */
void http_client_destroy(struct http_client **client);

/* The queue links the callers' requests and allocates nothing, so the callers limit its length. */
void http_client_submit(struct http_client *client, struct http_request *request);
/* Makes done come soon, with HTTP_CANCELLED. The server may still carry out what was sent. Does nothing to a request
 * that is done. */
void http_client_cancel(struct http_request *request);

void http_client_add_counters(struct http_counters *sum, const struct http_counters *more);
const struct http_counters *http_client_counters(const struct http_client *client);
/* A counter that grows while any client of this process sends a body, or receives one that is not an error's. Any thread. */
uint64_t http_transfer_count_traffic(void);
/* Whether a status asks for a retry: 408, 429, 500, 502, 503 or 504. Any thread. */
bool http_client_is_transient(unsigned status);

#endif
