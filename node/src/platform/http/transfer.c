#include "platform/http/transfer.h"

#include "platform/http/certificates.h"
#include "platform/http/dial.h"
#include "platform/http/format.h"
#include "platform/http/proxy.h"
#include "platform/http/url.h"
#include "replica/number.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define BODY_MAX_DEFAULT (1024 * 1024)
#define ERROR_BODY_MAX   (64 * 1024)   /* the rest of an error page is not read */
#define BUFFER_SIZE      (256L * 1024) /* for large bodies; libcurl's 16 KiB cost too many system calls */
/* The kernel would queue several MiB, and on a slow link an upload would seem stalled while they drain. */
#define UNSENT_MAX       (128 * 1024)
#define SLOW_STALL_MS    30000
#define FIRST_CONNECT_MS 10000
#define GATHER_MS        200 /* A slower connection is read anyway, so that it does not seem stalled. */
/* What the TLS library may have read from the socket and not passed on: four records, if it reads ahead. */
#define TLS_HELD_MAX (68 * 1024)

struct http_transfer {
    struct http_request *request;
    const struct http_options *options;
    struct http_url url;
    CURL *easy;
    struct http_sockets *sockets;
    struct http_dial dial;
    struct curl_slist *headers;
    uint64_t started_ms, progress_ms;
    uint64_t source_at;
    curl_off_t uploaded; /* to the socket, at the last check */
    uint64_t range_size; /* what a 206 has announced, or 0 */
    bool has_result;
    CURLcode result;
    char detail[CURL_ERROR_SIZE];
};

/* The first failure is the cause. */
__attribute__((format(printf, 3, 4))) static void
fail_attempt(struct http_request *request, enum http_failure failure, const char *format, ...)
{
    va_list arguments;
    if (request->failure != HTTP_OK)
        return;
    request->failure = failure;
    request->internal.outcome.is_transient = failure == HTTP_NETWORK;
    va_start(arguments, format);
    vsnprintf(request->message, sizeof request->message, format, arguments);
    va_end(arguments);
}

static void fail_locally(struct http_request *request, const char *action, int error)
{
    request->local_errno = error;
    fail_attempt(request, HTTP_LOCAL, "cannot %s: %s", action, http_data_error_text(error));
}

/* Callbacks of libcurl */

static void check_range(struct http_transfer *transfer)
{
    struct http_request *request = transfer->request;
    struct http_range range;
    if (strcmp(request->method, "HEAD") == 0) /* S3 describes a part of an object with a 206. */
        return;
    if (request->response.status != 206) {
        /* The whole resource is a correct response to a range that covers it; on_body checks that it fits. */
        if (request->is_ranged && (request->range_offset != 0 || request->response.status != 200))
            fail_attempt(request, HTTP_PROTOCOL, "%s does not support range requests",
                         transfer->url.authority);
    } else if (request->is_ranged && http_response_range(&request->response, &range) &&
               range.offset == request->range_offset &&
               (range.size == request->sink.size ||
                (range.size < request->sink.size && range.offset + range.size == range.total))) {
        transfer->range_size = range.size;
    } else {
        fail_attempt(request, HTTP_PROTOCOL, "%s sent a range that was not requested",
                     transfer->url.authority);
    }
}

static _Atomic uint64_t traffic;

uint64_t http_transfer_count_traffic(void)
{
    return atomic_load_explicit(&traffic, memory_order_relaxed);
}

static size_t on_header(char *line, size_t one, size_t n, void *context)
{
    struct http_transfer *transfer = context;
    struct http_request *request = transfer->request;
    (void)one;
    transfer->progress_ms = node_now_ms();
    if (http_response_add_line(&request->response, line, n) != 0)
        fail_attempt(request, HTTP_PROTOCOL, "%s sent malformed or oversized headers",
                     transfer->url.authority);
    else if (request->response.has_all_headers && http_response_is_success(&request->response))
        check_range(transfer);
    return request->failure == HTTP_OK ? n : 0;
}

static size_t on_body(char *bytes, size_t one, size_t n, void *context)
{
    struct http_transfer *transfer = context;
    struct http_request *request = transfer->request;
    struct http_response *response = &request->response;
    const bool is_success = http_response_is_success(response);
    const bool has_sink = is_success && request->sink.kind != HTTP_DATA_NONE;
    const uint64_t body_max = request->body_max != 0 ? request->body_max : BODY_MAX_DEFAULT;
    const uint64_t limit = has_sink ? request->sink.size : is_success ? body_max : ERROR_BODY_MAX;
    int error = 0;
    (void)one;
    transfer->progress_ms = node_now_ms();
    request->internal.outcome.bytes_received += n;
    atomic_fetch_add_explicit(&traffic, is_success, memory_order_relaxed);
    if (n > limit - response->size) {
        if (is_success)
            fail_attempt(request, HTTP_PROTOCOL, "%s sent more than the expected %" PRIu64 " B",
                         transfer->url.authority, limit);
        return 0;
    }
    if (has_sink)
        error = http_data_write(&request->sink, response->size, bytes, n);
    else
        http_format_bytes(&response->body, bytes, n);
    if (error != 0 || response->body.failed) {
        fail_locally(request, "store the downloaded data", error != 0 ? error : ENOMEM);
        return 0;
    }
    response->size += n;
    return n;
}

static size_t on_upload(char *bytes, size_t one, size_t n, void *context)
{
    struct http_transfer *transfer = context;
    struct http_request *request = transfer->request;
    const uint64_t left = request->source.size - transfer->source_at;
    int error;
    (void)one;
    n = left < n ? (size_t)left : n;
    error = http_data_read(&request->source, transfer->source_at, bytes, n);
    if (error != 0) {
        fail_locally(request, "read the data to upload", error);
        return CURL_READFUNC_ABORT;
    }
    transfer->progress_ms = node_now_ms();
    transfer->source_at += n;
    request->internal.outcome.bytes_sent += n;
    return n;
}

/* libcurl starts over by itself if a reused connection turns out to be closed. */
static int on_rewind(void *context, curl_off_t offset, int origin)
{
    struct http_transfer *transfer = context;
    if (origin != SEEK_SET || offset != 0)
        return CURL_SEEKFUNC_CANTSEEK;
    transfer->source_at = 0;
    return CURL_SEEKFUNC_OK;
}

static int on_socket(void *context, curl_socket_t fd, curlsocktype purpose)
{
    struct http_transfer *transfer = context;
    (void)purpose;
    http_dial_on_socket(&transfer->dial, transfer->easy, fd);
    transfer->source_at = 0; /* libcurl would not rewind it if the dial restarts the handle. */
    http_sockets_add(transfer->sockets, fd);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){UNSENT_MAX}, sizeof(int));
    return fcntl(fd, F_SETFD, FD_CLOEXEC) == 0 ? CURL_SOCKOPT_OK : CURL_SOCKOPT_ERROR;
}

/* Starting */

static void add_header(struct http_transfer *transfer, const char *name, const char *value)
{
    struct replica_buffer line = {0};
    struct curl_slist *headers;
    if (strpbrk(value, "\r\n") != NULL) {
        fail_attempt(transfer->request, HTTP_INVALID, "the header %s contains a line break", name);
        return;
    }
    http_format(&line, "%s: %s", name, value);
    headers = line.failed ? NULL : http_libcurl.slist_append(transfer->headers, http_format_text(&line));
    if (headers == NULL)
        fail_locally(transfer->request, "build a request", ENOMEM);
    else
        transfer->headers = headers;
    http_format_wipe(&line);
}

static void add_headers(struct http_transfer *transfer)
{
    const struct http_request *request = transfer->request;
    add_header(transfer, "Host", transfer->url.authority); /* exactly what a signature covers */
    add_header(transfer, "Accept-Encoding", request->accepts_gzip ? "gzip" : "identity");
    /* Asking first costs a round trip. But a server that refuses an upload may reset the connection before its
     * response is read, so a retry asks. An empty value removes libcurl's own header. */
    add_header(transfer, "Expect", request->attempts > 1 && request->source.size > 0 ? "100-continue" : "");
    if (request->is_ranged) {
        char range[64];
        snprintf(range, sizeof range, "bytes=%" PRIu64 "-%" PRIu64, request->range_offset,
                 request->range_offset + request->sink.size - 1);
        add_header(transfer, "Range", range);
    }
    for (size_t i = 0; i < request->headers_n && !request->internal.left_origin; i++)
        add_header(transfer, request->headers[i].name, request->headers[i].value);
}

#define SET(option, value) (http_libcurl.easy_setopt(transfer->easy, CURLOPT_##option, value) == CURLE_OK)

/* libcurl tries a host's next address after half of this time. The time includes the name lookup and the TLS
 * handshake, so only the first attempt is impatient. */
static uint32_t connect_timeout_ms(const struct http_transfer *transfer)
{
    const uint32_t stall_ms = transfer->options->stall_ms;

    if (transfer->request->attempts == 1 && stall_ms > FIRST_CONNECT_MS)
        return FIRST_CONNECT_MS;
    return stall_ms;
}

/* The empty strings keep libcurl from reading the environment. */
static bool set_proxy(struct http_transfer *transfer)
{
    const char *proxy = transfer->options->ignores_proxies ? NULL : http_proxy_choose(&transfer->url);

    transfer->request->response.may_be_from_proxy = proxy != NULL && !transfer->url.tls;
    if (proxy == NULL)
        return SET(PROXY, "");
    return SET(PROXY, proxy) && SET(PROXYPORT, (long)http_proxy_default_port(proxy)) && SET(NOPROXY, "");
}

static bool set_connection(struct http_transfer *transfer)
{
    const struct http_options *options = transfer->options;
    if (!http_certificates_set(transfer->easy, options->ca_file))
        return false;
#if LIBCURL_VERSION_NUM >= 0x075700
    (void)SET(QUICK_EXIT,
              1L); /* Otherwise ending an attempt waits for a name server that does not respond. */
#endif
    /* HTTP/2 would put all requests on one connection, and servers limit the rate of each. */
    return SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && set_proxy(transfer) &&
           SET(SUPPRESS_CONNECT_HEADERS, 1L) && SET(CONNECTTIMEOUT_MS, (long)connect_timeout_ms(transfer)) &&
           SET(NOSIGNAL, 1L) && SET(CLOSESOCKETFUNCTION, http_sockets_on_close) &&
           SET(CLOSESOCKETDATA, transfer->sockets) && SET(SOCKOPTFUNCTION, on_socket) &&
           SET(SOCKOPTDATA, transfer) && http_dial_begin(&transfer->dial, transfer->easy, &transfer->url);
}

static bool set_request(struct http_transfer *transfer, const char *url)
{
    const struct http_request *request = transfer->request;
    if (request->source.kind != HTTP_DATA_NONE &&
        !(SET(UPLOAD, 1L) && SET(INFILESIZE_LARGE, (curl_off_t)request->source.size) &&
          SET(READFUNCTION, on_upload) && SET(READDATA, transfer) && SET(SEEKFUNCTION, on_rewind) &&
          SET(SEEKDATA, transfer)))
        return false;
    if ((request->source.size > BUFFER_SIZE && !SET(UPLOAD_BUFFERSIZE, BUFFER_SIZE)) ||
        (request->sink.size > BUFFER_SIZE && !SET(BUFFERSIZE, BUFFER_SIZE)))
        return false;
    return SET(URL, url) && SET(PATH_AS_IS, 1L) &&
           (strcmp(request->method, "HEAD") == 0 ? SET(NOBODY, 1L) : SET(CUSTOMREQUEST, request->method)) &&
           SET(HTTPHEADER, transfer->headers) && SET(USERAGENT, "remora/" REMORA_VERSION) &&
           SET(HEADERFUNCTION, on_header) && SET(HEADERDATA, transfer) && SET(WRITEFUNCTION, on_body) &&
           SET(WRITEDATA, transfer) && SET(ERRORBUFFER, transfer->detail) && SET(PRIVATE, transfer);
}

static void free_transfer(struct http_transfer *transfer)
{
    transfer->request->internal.transfer = NULL;
    http_libcurl.easy_cleanup(transfer->easy);
    http_dial_close(&transfer->dial);
    http_libcurl.slist_free_all(transfer->headers);
    free(transfer);
}

bool http_transfer_start(struct http_request *request, const struct http_options *options, CURLM *multi,
                         struct http_sockets *sockets)
{
    const char *url = request->internal.location != NULL ? request->internal.location : request->url;
    struct http_transfer *transfer = malloc(sizeof *transfer);
    const uint64_t now_ms = node_now_ms();
    if (transfer == NULL) {
        fail_locally(request, "build a request", ENOMEM);
        return false;
    }
    *transfer = (struct http_transfer){.request = request,
                                       .options = options,
                                       .sockets = sockets,
                                       .started_ms = now_ms,
                                       .progress_ms = now_ms};
    request->internal.transfer = transfer;
    /* libcurl follows no redirects here, so this check is what keeps it from its other protocols. */
    if (http_url_parse(url, &transfer->url) != 0)
        fail_attempt(request, HTTP_INVALID, "the address is not a plain http or https URL");
    else
        add_headers(transfer);
    if (request->failure == HTTP_OK &&
        ((transfer->easy = http_libcurl.easy_init()) == NULL || !set_connection(transfer) ||
         !set_request(transfer, url) || http_libcurl.multi_add_handle(multi, transfer->easy) != CURLM_OK))
        fail_locally(request, "build a request", ENOMEM);
    if (request->failure != HTTP_OK)
        free_transfer(transfer);
    return request->failure == HTTP_OK;
}

/* Waiting */

/* A download on a shared link arrives in single packets, and a wake-up for each costs more than its copy. */
void http_transfer_gather(struct http_request *request, uint64_t now_ms)
{
    const struct http_transfer *transfer = request->internal.transfer;
    const struct http_data *sink = &request->sink;
    long port = 0;

    /* Only the body of a range has a known end, which the mark must not pass. */
    if (sink->count_awaited == NULL || transfer->range_size == 0)
        return;

    /* libcurl does not see the bytes below a mark, so they would not count as progress. */
    if (now_ms >= transfer->progress_ms + GATHER_MS)
        return;

    const uint64_t left = replica_excess(transfer->range_size, request->response.size);
    uint64_t awaited = replica_min(sink->count_awaited(sink->context), left);
    if (transfer->url.tls)
        awaited = replica_excess(awaited, TLS_HELD_MAX);

    /* libcurl tells a transfer's socket only after its end, but the socket's port at any time. */
    http_libcurl.easy_getinfo(transfer->easy, CURLINFO_LOCAL_PORT, &port);
    if (awaited > 0 && port > 0)
        http_sockets_await(transfer->sockets, (uint16_t)port, (int)replica_min(awaited, BUFFER_SIZE));
}

/* Ending */

/* libcurl's detailed text is shown only for TLS: elsewhere it can quote a URL, such as a proxy's with its password. */
static void explain_result(const struct http_transfer *transfer)
{
    struct http_request *request = transfer->request;
    const char *host = transfer->url.authority, *summary = http_libcurl.easy_strerror(transfer->result);
    const char *detail = transfer->detail[0] != '\0' ? transfer->detail : summary;
    long error = 0, proxy_status = 0;
    http_libcurl.easy_getinfo(transfer->easy, CURLINFO_OS_ERRNO, &error);
    http_libcurl.easy_getinfo(transfer->easy, CURLINFO_HTTP_CONNECTCODE, &proxy_status);
    if (transfer->result == CURLE_PEER_FAILED_VERIFICATION && transfer->options->ca_file == NULL &&
        http_certificates_are_missing(transfer->easy))
        fail_attempt(request, HTTP_TLS,
                     "cannot verify the TLS certificate of %s: this machine has no certificate authorities; "
                     "install the package ca-certificates",
                     host);
    else if (transfer->result == CURLE_PEER_FAILED_VERIFICATION ||
             transfer->result == CURLE_SSL_CACERT_BADFILE)
        fail_attempt(request, HTTP_TLS, "cannot verify the TLS certificate of %s: %s", host, detail);
    else if (transfer->result == CURLE_SSL_CONNECT_ERROR)
        fail_attempt(request, HTTP_NETWORK,
                     "the TLS handshake with %s failed: %s; a server without TLS needs an http:// URL", host,
                     detail);
    else if (transfer->result == CURLE_OUT_OF_MEMORY)
        fail_locally(request, "send a request", ENOMEM);
    else if (proxy_status >= 300)
        fail_attempt(request, HTTP_NETWORK, "the proxy refused to connect to %s (HTTP %ld)", host,
                     proxy_status);
    else if (transfer->result == CURLE_UNSUPPORTED_PROTOCOL || transfer->result == CURLE_WEIRD_SERVER_REPLY)
        fail_attempt(request, HTTP_PROTOCOL, "%s does not respond with HTTP", host);
    else if (transfer->result == CURLE_OPERATION_TIMEDOUT && request->response.status == 0)
        fail_attempt(request, HTTP_NETWORK, "%s did not respond for %g s", host,
                     connect_timeout_ms(transfer) / 1000.0);
    else if (transfer->result == CURLE_COULDNT_CONNECT)
        fail_attempt(request, HTTP_NETWORK, "cannot connect to %s or its proxy: %s", host,
                     error != 0 ? strerror((int)error) : summary);
    else
        fail_attempt(request, HTTP_NETWORK, "the request to %s failed: %s", host, summary);
}

static void note_redirect(const struct http_transfer *transfer)
{
    struct http_request *request = transfer->request;
    char *target = NULL;
    if (request->redirects_max == 0 ||
        (strcmp(request->method, "GET") != 0 && strcmp(request->method, "HEAD") != 0))
        return;
    http_libcurl.easy_getinfo(transfer->easy, CURLINFO_REDIRECT_URL, &target);
    if (target != NULL && (request->internal.outcome.redirect = strdup(target)) == NULL)
        fail_locally(request, "follow a redirect", ENOMEM);
}

static void judge_result(const struct http_transfer *transfer)
{
    struct http_request *request = transfer->request;
    const struct http_response *response = &request->response;
    /* A refusal counts even if the connection broke afterwards, as it does in the middle of an upload. */
    const bool is_refused = response->has_all_headers && response->status >= 400;
    if (transfer->result != CURLE_OK && !is_refused)
        explain_result(transfer);
    else if (!response->has_all_headers ||
             (transfer->range_size != 0 && response->size != transfer->range_size))
        fail_attempt(request, HTTP_NETWORK, "%s sent an incomplete response", transfer->url.authority);
    else if (response->status / 100 == 3)
        note_redirect(transfer);
    if (request->failure == HTTP_OK && request->internal.outcome.redirect == NULL)
        request->internal.outcome.is_transient =
            request->inspect != NULL ? request->inspect(request) : http_client_is_transient(response->status);
}

void http_transfer_set_result(CURL *easy, CURLcode result)
{
    char *context = NULL;
    struct http_transfer *transfer;
    http_libcurl.easy_getinfo(easy, CURLINFO_PRIVATE, &context);
    transfer = (void *)context;
    transfer->has_result = true;
    transfer->result = result;
}

static void note_upload_progress(struct http_transfer *transfer, uint64_t now_ms)
{
    curl_off_t uploaded = 0;
    http_libcurl.easy_getinfo(transfer->easy, CURLINFO_SIZE_UPLOAD_T, &uploaded);
    if (uploaded != transfer->uploaded && transfer->progress_ms < now_ms)
        transfer->progress_ms = now_ms;
    if (uploaded != transfer->uploaded)
        atomic_fetch_add_explicit(&traffic, 1, memory_order_relaxed);
    transfer->uploaded = uploaded;
}

bool http_transfer_end_if_due(struct http_request *request, CURLM *multi, uint64_t now_ms)
{
    struct http_transfer *transfer = request->internal.transfer;
    const struct http_options *options = transfer->options;
    const uint32_t stall_ms =
        request->is_slow && options->stall_ms < SLOW_STALL_MS ? SLOW_STALL_MS : options->stall_ms;
    long connections = 0;
    note_upload_progress(transfer, now_ms);
    if (atomic_load(&request->internal.is_cancelled))
        fail_attempt(request, HTTP_CANCELLED, "the request was cancelled");
    else if (transfer->has_result)
        judge_result(transfer);
    else if (now_ms >= transfer->progress_ms + stall_ms)
        fail_attempt(request, HTTP_NETWORK, "%s did not respond for %g s", transfer->url.authority,
                     stall_ms / 1000.0);
    else if (options->attempt_ms != 0 && now_ms >= transfer->started_ms + options->attempt_ms)
        fail_attempt(request, HTTP_NETWORK, "%s did not respond within %g s", transfer->url.authority,
                     options->attempt_ms / 1000.0);
    else if (!http_dial_check(&transfer->dial, multi, transfer->easy, &transfer->url))
        fail_locally(request, "build a request", ENOMEM);
    else
        return false;
    http_libcurl.easy_getinfo(transfer->easy, CURLINFO_NUM_CONNECTS, &connections);
    request->internal.outcome.progress_ms = transfer->progress_ms;
    request->internal.outcome.connections = (uint64_t)connections;
    http_libcurl.multi_remove_handle(multi, transfer->easy);
    free_transfer(transfer);
    return true;
}
