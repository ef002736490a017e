/* Requests, which the daemon drives by calling http_request_on_data: when the headers are here, for each piece of
 * a body, at its end, and after each resumption.
 *
 *   headers ──▸ body (thrown away) ──▸ asked: the handler was called ──it has answered──▸ answering ──▸ completed
 *                                         │                                                │  ▴
 *                                         └─not yet──▸ suspended ──its answer──▸ resumed ──┘  └─ a stream without bytes is suspended, too,
 *                                                                                                until node_http_request_wake
 *
 * A suspended request costs the daemon nothing, and its time does not run out. Completion can come in any state:
 * then `over` tells whoever was about to answer, and the request is gone. */
#include "platform/process/http_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define BLOCK_SIZE ((size_t)64 << 10) /* that a stream is asked for at once */

/* What is asked for */

const char *node_http_request_method(const struct node_http_request *request)
{
    return request->method;
}

const char *node_http_request_path(const struct node_http_request *request)
{
    return request->path;
}

const char *node_http_request_header(const struct node_http_request *request, const char *name)
{
    return MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
}

const char *node_http_request_cookie(const struct node_http_request *request, const char *name)
{
    return MHD_lookup_connection_value(request->connection, MHD_COOKIE_KIND, name);
}

bool node_http_request_argument(const struct node_http_request *request, const char *name,
                                const char **ret_value, size_t *ret_n)
{
    const char *value = NULL;
    size_t n = 0;
    if (MHD_lookup_connection_value_n(request->connection, MHD_GET_ARGUMENT_KIND, name, strlen(name), &value,
                                      &n) != MHD_YES)
        return false;
    *ret_value = value == NULL ? "" : value;
    *ret_n = value == NULL ? 0 : n;
    return true;
}

struct visit {
    bool (*visit)(void *context, const char *name);
    void *context;
};

static enum MHD_Result on_argument(void *context, enum MHD_ValueKind kind, const char *name,
                                   const char *value)
{
    const struct visit *visit = context;
    (void)kind, (void)value;
    return visit->visit(visit->context, name) ? MHD_YES : MHD_NO;
}

void node_http_request_each_argument(const struct node_http_request *request,
                                     bool (*visit)(void *context, const char *name), void *context)
{
    struct visit each = {visit, context};
    MHD_get_connection_values(request->connection, MHD_GET_ARGUMENT_KIND, on_argument, &each);
}

void node_http_request_on_over(struct node_http_request *request, void (*over)(void *context), void *context)
{
    assert(request->over == NULL || over == NULL); /* one may be taken back, none is forgotten */
    request->over = over;
    request->over_context = context;
}

/* Answers */

void node_http_request_set(struct node_http_request *request, const char *name, const char *value)
{
    size_t i = request->headers_n;
    assert(request->response == NULL); /* what is set after the answer does not go out */
    if (i == HTTP_HEADERS_MAX) {
        request->failed = true;
        return;
    }
    request->headers[i].name = strdup(name);
    request->headers[i].value = strdup(value);
    request->headers_n++;
    request->failed =
        request->failed || request->headers[i].name == NULL || request->headers[i].value == NULL;
}

static void set_life(const struct node_http_request *request, uint64_t until_ms)
{
    if (request->guest != NULL)
        request->guest->until_ms = until_ms;
}

static uint64_t life_from_now(const struct node_http_request *request)
{
    return node_now_ms() + request->http->limits.life_ms;
}

static void lay_aside(struct node_http_request *request)
{
    assert(!request->suspended);
    MHD_suspend_connection(request->connection);
    request->suspended = true;
    set_life(request, UINT64_MAX);
}

void http_request_resume(struct node_http_request *request)
{
    if (!request->suspended)
        return;
    request->suspended = false;
    MHD_resume_connection(request->connection);
    http_run_soon(request->http);
}

/* response: taken; NULL: there was no memory. */
static void respond(struct node_http_request *request, unsigned status, struct MHD_Response *response)
{
    assert(request->response == NULL); /* each request is answered once */
    for (size_t i = 0; response != NULL && i < request->headers_n && !request->failed; i++)
        request->failed =
            MHD_add_response_header(response, request->headers[i].name, request->headers[i].value) != MHD_YES;
    if (response != NULL && request->failed) { /* never without the headers that make it safe */
        MHD_destroy_response(response);
        response = MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT);
        status = MHD_HTTP_INTERNAL_SERVER_ERROR;
    }
    if (response != NULL && !request->http->limits.keeps)
        MHD_add_response_header(response, "Connection", "close");
    request->response = response;
    request->status = status;
    request->failed = response == NULL;
    http_request_resume(request);
}

void node_http_request_reply(struct node_http_request *request, unsigned status, struct replica_buffer *body)
{
    struct MHD_Response *response = NULL;
    set_life(request, life_from_now(request));
    if (!body->failed && body->size == 0)
        response = MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT);
    else if (!body->failed)
        response = MHD_create_response_from_buffer(body->size, body->data, MHD_RESPMEM_MUST_FREE);
    if (response != NULL && body->size > 0)
        replica_buffer_init(body); /* it was taken */
    else
        replica_buffer_close(body);
    respond(request, status, response);
}

void node_http_request_reply_static(struct node_http_request *request, unsigned status, const void *body,
                                    size_t n)
{
    set_life(request, life_from_now(request));
    respond(request, status, MHD_create_response_from_buffer(n, (void *)body, MHD_RESPMEM_PERSISTENT));
}

static ssize_t on_read(void *context, uint64_t at, char *buffer, size_t n)
{
    struct node_http_request *request = context;
    ssize_t got = request->read(request->read_context, at, buffer, n);
    if (got == 0)
        lay_aside(request);
    return got < 0 ? (ssize_t)MHD_CONTENT_READER_END_WITH_ERROR : got;
}

void node_http_request_stream(struct node_http_request *request, unsigned status, uint64_t size,
                              node_http_read read, void *context)
{
    request->read = read;
    request->read_context = context;
    set_life(request, UINT64_MAX);
    respond(request, status, MHD_create_response_from_callback(size, BLOCK_SIZE, on_read, request, NULL));
}

void node_http_request_wake(struct node_http_request *request)
{
    if (request->response != NULL)
        http_request_resume(request);
}

/* From the daemon */

static struct node_http_request *new_request(struct node_http *http, struct MHD_Connection *connection,
                                             const char *method, const char *path)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    struct node_http_request *request = calloc(1, sizeof *request);
    if (request == NULL)
        return NULL;
    request->http = http;
    request->guest = info == NULL ? NULL : info->socket_context;
    request->connection = connection;
    request->method = method;
    request->path = path;
    replica_list_prepend(&http->requests, &request->link);
    return request;
}

enum MHD_Result http_request_on_data(void *context, struct MHD_Connection *connection, const char *url,
                                     const char *method, const char *version, const char *upload,
                                     size_t *upload_size, void **state)
{
    struct node_http *http = context;
    struct node_http_request *request = *state;
    (void)version, (void)upload;
    if (request == NULL) {
        *state = new_request(http, connection, method, url);
        return *state != NULL ? MHD_YES : MHD_NO;
    }
    if (*upload_size > 0) { /* nobody needs a body; it ends with the connection's life at the latest */
        *upload_size = 0;
        return MHD_YES;
    }
    if (!request->asked) {
        request->asked = true;
        http->handle(http->context, request);
    }
    if (request->response != NULL)
        return MHD_queue_response(connection, request->status, request->response);
    if (request->failed)
        return MHD_NO;
    lay_aside(request);
    return MHD_YES;
}

void http_request_on_completed(void *context, struct MHD_Connection *connection, void **state,
                               enum MHD_RequestTerminationCode how)
{
    struct node_http_request *request = *state;
    (void)context, (void)connection, (void)how;
    if (request == NULL)
        return;
    *state = NULL;
    if (request->over != NULL)
        request->over(request->over_context);
    set_life(request, life_from_now(request)); /* for the next one */
    if (request->response != NULL)
        MHD_destroy_response(request->response);
    replica_list_remove(&request->http->requests, &request->link);
    for (size_t i = 0; i < request->headers_n; i++) {
        free(request->headers[i].name);
        free(request->headers[i].value);
    }
    free(request);
}
