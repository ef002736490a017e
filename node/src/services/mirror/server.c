/* libmicrohttpd with a thread for each connection. Unlike process/http.h, it keeps hashing and sending off the loop. */
#include "services/mirror/serve.h"

#include "daemon/audit/audit.h"
#include "platform/download/download.h"
#include "platform/http/format.h"
#include "platform/process/descriptors.h"
#include "replica/number.h"

#include <microhttpd.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define CONNECTIONS_MAX 256 /* Each uses up to four of the API's connections. Further ones are closed. */
#define IDLE_S          120
#define FORM_MAX        ((size_t)1 << 20)
#define RETRY_AFTER_S   5

static const char *request_value(struct MHD_Connection *connection, enum MHD_ValueKind kind, const char *name)
{
    const char *value = MHD_lookup_connection_value(connection, kind, name);
    return value ? value : "";
}

static void read_headers(struct MHD_Connection *connection, struct mirror_exchange *exchange)
{
    const char *recursive = request_value(connection, MHD_GET_ARGUMENT_KIND, "recursive");
    exchange->authorization = request_value(connection, MHD_HEADER_KIND, "Authorization");
    exchange->range = request_value(connection, MHD_HEADER_KIND, "Range");
    exchange->if_range = request_value(connection, MHD_HEADER_KIND, "If-Range");
    exchange->is_recursive = strcasecmp(recursive, "true") == 0 || strcmp(recursive, "1") == 0;
}

static void add_response_header(struct MHD_Response *response, const char *name, const char *value)
{
    if (response != NULL && value != NULL && value[0] != '\0')
        MHD_add_response_header(response, name, value);
}

static ssize_t read_body(void *body, uint64_t at, char *data, size_t n)
{
    (void)at;
    n = body ? mirror_body_read(body, data, n) : 0;
    return n > 0 ? (ssize_t)n : (ssize_t)MHD_CONTENT_READER_END_WITH_ERROR;
}

static struct MHD_Response *file_response(const struct mirror_exchange *exchange)
{
    const size_t block = exchange->body && exchange->size > 0 ? CLIENT_DATA_MAX : 1;
    struct MHD_Response *response =
        MHD_create_response_from_callback(exchange->size, block, read_body, exchange->body, NULL);
    add_response_header(response, "Content-Type", "application/octet-stream");
    add_response_header(response, "Accept-Ranges", "bytes");
    add_response_header(response, "ETag", exchange->etag);
    return response;
}

static struct MHD_Response *json_response(const struct replica_buffer *json)
{
    struct MHD_Response *response =
        json->failed ? NULL : MHD_create_response_from_buffer(json->size, json->data, MHD_RESPMEM_PERSISTENT);
    add_response_header(response, "Content-Type", "application/json");
    return response;
}

/* Some clients read only the Hub's own header. */
static void add_pause_headers(struct MHD_Response *response, const struct mirror_failure *failure)
{
    char seconds[16], limit[32];
    snprintf(seconds, sizeof seconds, "%u", failure->pause_s != 0 ? failure->pause_s : RETRY_AFTER_S);
    snprintf(limit, sizeof limit, "\"api\";r=0;t=%s", seconds);
    add_response_header(response, "Retry-After", seconds);
    add_response_header(response, "RateLimit", failure->pause_s != 0 ? limit : NULL);
    add_response_header(response, DOWNLOAD_PENDING_HEADER, failure->is_pending ? "1" : NULL);
}

static struct MHD_Response *failure_response(struct mirror_exchange *exchange)
{
    const struct mirror_failure *failure = &exchange->failure;
    struct MHD_Response *response;
    http_format(&exchange->json, "{\"error\":\"%s\"}\n", failure->text);
    response = json_response(&exchange->json);
    add_response_header(response, "X-Error-Message", failure->text);
    add_response_header(response, "X-Error-Code", hub_answer_refusal_code(failure->refusal));
    if (failure->status == 429)
        add_pause_headers(response, failure);
    return response;
}

/* Returns is_served, or false if the volume is audited and the request cannot be recorded. */
static bool record_exchange(struct mirror *mirror, struct MHD_Connection *connection,
                            struct mirror_exchange *exchange, bool is_served)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    const unsigned status = exchange->failure.status;
    struct replica_id volume;
    struct audit_record record = {
        .route = AUDIT_ROUTE_HUB, .event = exchange->body != NULL ? "open" : "request", .volume = &volume};
    char address[NI_MAXHOST];
    if (!audit_volumes_find(mirror->audit, mirror->config->volume, strlen(mirror->config->volume), false,
                            &volume))
        return is_served;
    if (!is_served)
        record.error = status == 401 || status == 403 ? REPLICA_E_DENIED
                       : status == 404                ? REPLICA_E_NOTFOUND
                                                      : REPLICA_E_REFUSED;
    audit_record_begin(mirror->audit, &record);
    audit_line_string(&record.fields, "url", exchange->target);
    audit_line_string(&record.fields, "revision", exchange->commit);
    if (info != NULL && getnameinfo(info->client_addr, sizeof(struct sockaddr_in6), address, sizeof address,
                                    NULL, 0, NI_NUMERICHOST) == 0)
        audit_line_string(&record.fields, "address", address);
    if (audit_record_end(mirror->audit, &record) == 0)
        return is_served;
    replica_buffer_clear(&exchange->json);
    exchange->content_range[0] = '\0';
    return mirror_failure_set(&exchange->failure, 503,
                              "the node cannot write its audit log; run `remora doctor` there");
}

static enum MHD_Result send_response(struct mirror *mirror, struct MHD_Connection *connection,
                                     struct mirror_exchange *exchange)
{
    const bool ok = record_exchange(mirror, connection, exchange, mirror_serve(mirror, exchange));
    const unsigned status = !ok ? exchange->failure.status : exchange->content_range[0] != '\0' ? 206 : 200;
    struct MHD_Response *response = !ok                         ? failure_response(exchange)
                                    : exchange->etag[0] != '\0' ? file_response(exchange)
                                                                : json_response(&exchange->json);
    enum MHD_Result result;
    mirror->counters.requests++;
    mirror->counters.errors += status >= 500;
    if (response == NULL)
        return MHD_NO;
    add_response_header(response, "X-Repo-Commit", exchange->commit);
    add_response_header(response, "Content-Range", exchange->content_range);
    result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

/* Called after the headers, for each part of a body, and at the end of the request. */
static enum MHD_Result handle_request(void *mirror, struct MHD_Connection *connection, const char *target,
                                      const char *method, const char *version, const char *upload,
                                      size_t *upload_n, void **state)
{
    struct mirror_exchange *exchange = *state;
    (void)version;
    if (exchange == NULL)
        return (*state = calloc(1, sizeof *exchange)) ? MHD_YES : MHD_NO;
    if (*upload_n > 0) {
        exchange->form.failed |= exchange->form.size + *upload_n > FORM_MAX;
        if (!exchange->form.failed)
            http_format_bytes(&exchange->form, upload, *upload_n);
        *upload_n = 0;
        return MHD_YES;
    }
    if (exchange->method != NULL) /* A daemon that is stopping has dropped the response. */
        return MHD_NO;
    exchange->method = method;
    exchange->target = target;
    read_headers(connection, exchange);
    return send_response(mirror, connection, exchange);
}

static void end_exchange(void *mirror, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode how)
{
    (void)connection, (void)how;
    if (*state != NULL)
        mirror_serve_close(mirror, *state);
    free(*state);
    *state = NULL;
}

static size_t keep_escapes(void *context, struct MHD_Connection *connection, char *text)
{
    (void)context, (void)connection;
    return strlen(text);
}

int mirror_server_start(struct mirror *mirror)
{
    if (listen(mirror->listen_fd, CONNECTIONS_MAX) != 0) /* The ranks of a job connect at the same time. */
        return REPLICA_E_IO;
    mirror->daemon = MHD_start_daemon(
        MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC, 0, NULL, NULL,
        handle_request, mirror, MHD_OPTION_LISTEN_SOCKET, mirror->listen_fd, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)replica_min(CONNECTIONS_MAX, node_descriptors_hub_max()), MHD_OPTION_CONNECTION_TIMEOUT,
        (unsigned)IDLE_S, MHD_OPTION_NOTIFY_COMPLETED, end_exchange, mirror, MHD_OPTION_UNESCAPE_CALLBACK,
        keep_escapes, NULL, MHD_OPTION_END);
    mirror->listen_fd = -1; /* The daemon closes it, also if it fails. */
    return mirror->daemon ? 0 : REPLICA_E_IO;
}

void mirror_server_stop(struct mirror *mirror)
{
    if (mirror->daemon != NULL)
        MHD_stop_daemon(mirror->daemon);
}
