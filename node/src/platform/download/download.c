#include "platform/download/download.h"

#include "platform/http/format.h"
#include "platform/http/url.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

#define TICK_MS        100
#define REDIRECTS_MAX  10
#define BACKOFF_MS_MIN 1000
#define BACKOFF_MS_MAX 20000
#define RANGE_MAX      ((uint64_t)1 << 30) /* The Hub's CDN refuses to send tens of GB in one response. */
#define BODY_MAX       (32u << 20)         /* The Hub's information about a revision names every file. */

static void send_request(struct download *download);

static bool is_same_text(const struct replica_buffer *a, const struct replica_buffer *b)
{
    return replica_bytes_compare(a->data, a->size, b->data, b->size) == 0;
}

static void replace_text(struct replica_buffer *buffer, const char *text)
{
    replica_buffer_clear(buffer);
    http_format(buffer, "%s", text);
}

/* One request */

/* On a thread of the HTTP client. A server without ranges repeats bytes that the sink already has. */
static int receive_bytes(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct download *download = context;
    const uint64_t position = download->http.range_offset + at, next = download->offset + download->received;
    const size_t known = MIN(n, next - position);
    int error = 0;
    assert(position <= next);
    if (download->downloader->bytes != NULL)
        *download->downloader->bytes += n;
    if (known < n)
        error = http_data_write(&download->sink, download->received, (const char *)bytes + known, n - known);
    download->received += error == 0 ? n - known : 0;
    return error;
}

/* Each attempt asks for what is missing. A connection that broke after the last byte repeats that byte. */
static bool choose_range(struct http_request *http)
{
    struct download *download = http->context;
    uint64_t size;
    if (!download->is_immutable)
        download->received = 0;
    http->range_offset =
        download->lacks_ranges ? 0 : download->offset + MIN(download->received, download->sink.size - 1);
    size = download->offset + download->sink.size - http->range_offset;
    if (download->is_immutable && !download->lacks_ranges)
        size = MIN(size, RANGE_MAX);
    http->sink = (struct http_data){
        .kind = HTTP_DATA_STREAM, .size = size, .write = receive_bytes, .context = download};
    http->is_ranged = size != download->file_size;
    return true;
}

static bool is_throttled(const struct http_response *response)
{
    return response->status == 429 || response->status == 503;
}

/* The pause that a throttling server asks for, or 0. */
static uint64_t requested_pause_ms(const struct http_response *response)
{
    return is_throttled(response) ? MIN(http_response_pause_s(response), UINT32_MAX) * 1000 : 0;
}

/* A requested pause may last minutes, so the downloader takes it, and its caller can tell the user. */
static bool is_worth_retrying(struct http_request *http)
{
    return http_client_is_transient(http->response.status) && requested_pause_ms(&http->response) == 0;
}

static bool pause_if_throttled(struct download *download)
{
    struct downloader *downloader = download->downloader;
    const struct http_response *response = &download->http.response;
    const bool is_pending = http_response_header(response, DOWNLOAD_PENDING_HEADER) != NULL;
    const uint64_t now_ms = node_now_ms();
    const uint64_t patience_ms = download->received > 0 ? DOWNLOAD_PATIENCE_MS : downloader->patience_ms;
    uint64_t pause_ms = requested_pause_ms(response);
    if (!is_throttled(response))
        return false;
    if (download->throttled_ms == 0 || is_pending)
        download->throttled_ms = now_ms;
    if (pause_ms == 0)
        pause_ms = MIN(BACKOFF_MS_MAX, BACKOFF_MS_MIN + (now_ms - download->throttled_ms) / 2);
    if (now_ms + pause_ms > download->throttled_ms + patience_ms)
        return false;
    download->state = DOWNLOAD_PAUSED;
    download->resume_ms = now_ms + pause_ms;
    if (!is_pending)
        downloader->paused_until_ms = download->resume_ms;
    replica_list_append(&downloader->paused, &download->link);
    return true;
}

/* Returns whether the server has refused the request's shortcut, as it does when the signature has expired. */
static bool review_shortcut(struct download *download)
{
    struct downloader *downloader = download->downloader;
    const struct http_response *response = &download->http.response;
    const bool is_refused =
        download->shortcut.size > 0 && response->status / 100 == 4 && !is_throttled(response);
    const bool is_success = http_response_is_success(response);
    if (!is_same_text(&download->url, &downloader->located))
        return is_refused;
    if (downloader->shortcut.size == 0) {
        if (response->foreign_url != NULL &&
            (download->is_head || (is_success && downloader->shortcuts == DOWNLOAD_FROM_GET)))
            replace_text(&downloader->shortcut, response->foreign_url);
        downloader->has_shortcut_worked = false;
    } else if (is_same_text(&download->shortcut, &downloader->shortcut)) {
        assert(downloader->shortcuts != DOWNLOAD_FROM_NOWHERE);
        downloader->has_shortcut_worked |= is_success;
        if (is_refused)
            replica_buffer_clear(&downloader->shortcut);
        if (is_refused && !downloader->has_shortcut_worked)
            downloader->shortcuts++;
    }
    return is_refused;
}

static bool drop_refused_token(struct download *download)
{
    struct downloader *downloader = download->downloader;
    const struct http_response *response = &download->http.response;
    if (!downloader->is_token_optional || downloader->authorization[0] == '\0' ||
        response->foreign_url != NULL || (response->status != 401 && response->status != 403))
        return false;
    downloader->authorization = "";
    return true;
}

static bool ignores_range(const struct http_request *http)
{
    return http->is_ranged && http->response.status == 200 && http->failure == HTTP_PROTOCOL;
}

/* Whether another request may get further than the last one. */
static bool prepare_next_request(struct download *download)
{
    const struct http_request *http = &download->http;
    if (review_shortcut(download) || drop_refused_token(download))
        return true;
    if (!download->is_immutable)
        return false;
    if (ignores_range(http) && download->offset + download->sink.size == download->file_size)
        return download->lacks_ranges = true;
    return (http->failure == HTTP_OK || http->failure == HTTP_NETWORK) &&
           download->received > download->received_before && download->received < download->sink.size;
}

static void end_request(struct http_request *http)
{
    struct download *download = http->context;
    struct downloader *downloader = download->downloader;
    assert(download->state == DOWNLOAD_REQUESTING);
    assert(download->received <= download->sink.size);
    download->state = DOWNLOAD_ENDED;
    if (downloader->requests != NULL)
        *downloader->requests += http->traffic.requests;
    if (download->received > download->received_before)
        download->throttled_ms = 0;
    if (http->failure != HTTP_CANCELLED && !pause_if_throttled(download) && prepare_next_request(download))
        send_request(download);
    node_loop_stop(downloader->loop);
}

static void send_request(struct download *download)
{
    struct downloader *downloader = download->downloader;
    struct http_request *http = &download->http;
    const bool has_shortcut =
        downloader->shortcut.size > 0 && is_same_text(&download->url, &downloader->located);
    assert(download->state == DOWNLOAD_ENDED);
    replace_text(&download->shortcut, has_shortcut ? http_format_text(&downloader->shortcut) : "");
    http_response_close(&http->response);
    *http = (struct http_request){
        .method = download->form != NULL ? "POST"
                  : download->is_head    ? "HEAD"
                                         : "GET",
        .url = http_format_text(has_shortcut ? &download->shortcut : &download->url),
        .headers = download->headers,
        .body_max = BODY_MAX,
        .redirects_max = REDIRECTS_MAX,
        .prepare = download->sink.kind != HTTP_DATA_NONE ? choose_range : NULL,
        .inspect = is_worth_retrying,
        .done = end_request,
        .context = download,
        .failure = HTTP_LOCAL, /* unless it is submitted */
        .message = "out of memory",
    };
    if (downloader->authorization[0] != '\0' && !has_shortcut)
        download->headers[http->headers_n++] =
            (struct http_header){"Authorization", downloader->authorization};
    if (download->form != NULL) {
        download->headers[http->headers_n++] =
            (struct http_header){"Content-Type", "application/x-www-form-urlencoded"};
        http->source = (struct http_data){
            .kind = HTTP_DATA_MEMORY, .memory = (char *)download->form, .size = strlen(download->form)};
    }
    if (download->url.failed || download->shortcut.failed ||
        (downloader->client == NULL &&
         http_client_new(downloader->loop, &downloader->options, &downloader->client, http->message) != 0))
        return;
    download->received_before = download->received;
    download->state = DOWNLOAD_REQUESTING;
    http_client_submit(downloader->client, http);
}

/* The outcome */

__attribute__((format(printf, 3, 4))) static enum download_outcome
explain_outcome(struct download *download, enum download_outcome outcome, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(download->http.message, sizeof download->http.message, format, arguments);
    va_end(arguments);
    return outcome;
}

static bool has_expected_size(const struct download *download)
{
    const struct http_response *response = &download->http.response;
    struct http_range range;
    if (download->sink.kind == HTTP_DATA_NONE || download->file_size == DOWNLOAD_SIZE_UNKNOWN)
        return true;
    if (response->status != 206)
        return response->size == download->file_size;
    return download->received == download->sink.size && http_response_range(response, &range) &&
           (range.total == download->file_size || range.total == UINT64_MAX);
}

static enum download_outcome judge_response(struct download *download)
{
    const struct http_request *http = &download->http;
    const unsigned status = http->response.status;
    struct http_range range;
    struct http_url target;
    if (status == 200 && http_response_range(&http->response, &range) && range.size != range.total)
        return explain_outcome(download, DOWNLOAD_FAILED,
                               "the server sent a part of the file as if it were the whole");
    if (ignores_range(http))
        return explain_outcome(download, DOWNLOAD_FAILED,
                               "the server ignores range requests; use another mirror");
    if (status / 100 == 2 && status != 200 && status != 206)
        return explain_outcome(download, DOWNLOAD_FAILED,
                               "the server answered HTTP %u instead of sending the file", status);
    if (http->failure != HTTP_OK)
        return http->failure == HTTP_NETWORK ? DOWNLOAD_UNAVAILABLE : DOWNLOAD_FAILED;
    if (status == 401 && http->response.foreign_url != NULL &&
        http_url_parse(http->response.foreign_url, &target) == 0)
        return explain_outcome(download, DOWNLOAD_DENIED,
                               "the server redirects to %s, which denies access (HTTP 401); a token does not "
                               "follow redirects, so use that host directly",
                               target.authority);
    if (status == 401 || status == 403)
        return explain_outcome(download, DOWNLOAD_DENIED, "the server denies access (HTTP %u)", status);
    if (http_client_is_transient(status))
        return explain_outcome(download, DOWNLOAD_UNAVAILABLE,
                               "the server is unavailable (HTTP %u); try again later", status);
    if (status / 100 != 2)
        return explain_outcome(download, DOWNLOAD_FAILED, "the server answered HTTP %u; check the address",
                               status);
    if (!has_expected_size(download))
        return explain_outcome(download, DOWNLOAD_CHANGED, "the file does not have its listed size");
    return DOWNLOAD_OK;
}

/* The downloader */

static void stop_loop(void *loop)
{
    node_loop_stop(loop);
}

int download_init_downloader(struct downloader *downloader)
{
    const int rv = node_loop_new(&downloader->loop);
    return rv == 0 ? node_loop_timer_new(downloader->loop, stop_loop, downloader->loop, &downloader->tick)
                   : rv;
}

void download_close_downloader(struct downloader *downloader)
{
    assert(downloader->paused.n == 0);
    http_client_destroy(&downloader->client);
    if (downloader->loop !=
        NULL) { /* Other users of the loop may have posted callbacks: see s3_client_destroy. */
        node_loop_stop(downloader->loop);
        (void)node_loop_run(downloader->loop);
    }
    node_loop_timer_destroy(&downloader->tick);
    node_loop_destroy(&downloader->loop);
    replica_buffer_close(&downloader->located);
    replica_buffer_close(&downloader->shortcut);
}

static void end_pause(struct download *download)
{
    assert(download->state == DOWNLOAD_PAUSED);
    replica_list_remove(&download->downloader->paused, &download->link);
    download->state = DOWNLOAD_ENDED;
}

bool download_step(struct downloader *downloader)
{
    REPLICA_LIST_EACH (struct download, download, &downloader->paused, link) {
        if (node_now_ms() >= download->resume_ms) {
            end_pause(download);
            send_request(download);
        }
    }
    node_loop_timer_set(downloader->tick, node_now_ms() + TICK_MS);
    (void)node_loop_run(downloader->loop);
    return downloader->may_wait(downloader->context);
}

void download_locate(struct downloader *downloader, const struct replica_buffer *url)
{
    struct download probe = {.is_head = true};
    if (!is_same_text(url, &downloader->located)) {
        replace_text(&downloader->located, http_format_text(url));
        replica_buffer_clear(&downloader->shortcut);
        downloader->shortcuts = DOWNLOAD_FROM_HEAD;
    }
    if (downloader->shortcut.size > 0 || downloader->shortcuts != DOWNLOAD_FROM_HEAD)
        return;
    replace_text(&probe.url, http_format_text(url));
    download_start(downloader, &probe);
    (void)download_wait(&probe);
    download_close(&probe);
    if (downloader->shortcut.size == 0)
        downloader->shortcuts = DOWNLOAD_FROM_GET;
}

void download_start(struct downloader *downloader, struct download *download)
{
    assert(download->received == 0);
    download->downloader = downloader;
    download->throttled_ms = 0;
    send_request(download);
}

enum download_outcome download_wait(struct download *download)
{
    node_loop_stop(
        download->downloader->loop); /* Even if this download has ended, the others take a short step. */
    do {
        if (!download_step(download->downloader))
            return DOWNLOAD_STOPPED;
    } while (download->state != DOWNLOAD_ENDED);
    return judge_response(download);
}

void download_close(struct download *download)
{
    if (download->state == DOWNLOAD_PAUSED)
        end_pause(download);
    http_client_cancel(&download->http);
    while (download->state != DOWNLOAD_ENDED)
        (void)node_loop_run(download->downloader->loop);
    http_response_close(&download->http.response);
    replica_buffer_close(&download->url);
    replica_buffer_close(&download->shortcut);
}
