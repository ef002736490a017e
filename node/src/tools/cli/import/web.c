#include "tools/cli/import/web.h"

#include "platform/http/format.h"
#include "platform/hub/answer.h"
#include "tools/cli/patience.h"

#include <inttypes.h>
#include <stdlib.h>

#define REDIRECTS_MAX 10
#define PAUSES_MAX    5   /* of one request, for a rate limit */
#define PAUSE_S_MAX   600 /* twice the Hub's window */

int import_web_init(struct import_web *web)
{
    static const char *const CA_VARIABLES[] = {"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"};
    struct http_options options = {.connections = web->source.type->connections,
                                   .threads = IMPORT_HTTP_THREADS,
                                   .stall_ms = web->source.cli->timeout_ms};
    char message[HTTP_MESSAGE_MAX];
    for (size_t i = 0; options.ca_file == NULL && i < sizeof CA_VARIABLES / sizeof CA_VARIABLES[0]; i++)
        options.ca_file = import_web_variable(CA_VARIABLES[i]);
    return http_client_new(web->source.loop, &options, &web->client, message) == 0
               ? 0
               : cli_fail(CLI_FAILED, "%s", message);
}

void import_web_close(struct import_web *web)
{
    http_client_destroy(&web->client);
    replica_buffer_close(&web->probed);
    replica_buffer_close(&web->shortcut);
}

const char *import_web_variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* The pause that a 429 asks for, or 0. */
static uint64_t requested_pause_s(const struct http_response *response)
{
    return response->status == 429 ? http_response_pause_s(response) : 0;
}

/* A requested pause may last minutes, so import_web_wait takes it and tells the user. */
static bool is_worth_retrying(struct http_request *http)
{
    return http_client_is_transient(http->response.status) && requested_pause_s(&http->response) == 0;
}

static void on_web_response(struct http_request *http)
{
    import_source_end_request(http->context);
}

static bool is_same_text(const struct replica_buffer *a, const struct replica_buffer *b)
{
    return replica_bytes_compare(a->data, a->size, b->data, b->size) == 0;
}

static void replace_text(struct replica_buffer *buffer, const char *text)
{
    replica_buffer_clear(buffer);
    http_format(buffer, "%s", text);
}

/* A file that fits into one request needs no range. */
static bool needs_range(const struct import_request *request)
{
    if (request->item == NULL)
        return request->sink.kind != HTTP_DATA_NONE;
    return request->sink.size != request->item->size;
}

int import_web_start(struct import_web *web, struct import_request *request)
{
    const bool has_shortcut = web->shortcut.size > 0 && is_same_text(&request->address, &web->probed);
    replace_text(&request->shortcut, has_shortcut ? http_format_text(&web->shortcut) : "");
    if (request->address.failed || request->shortcut.failed)
        return cli_no_memory();
    http_response_close(&request->http.response);
    request->http = (struct http_request){
        .method = "GET",
        .url = http_format_text(has_shortcut ? &request->shortcut : &request->address),
        .headers = &web->authorization,
        .headers_n = web->authorization.name != NULL && !has_shortcut,
        .sink = request->sink,
        .body_max = HUB_ANSWER_SIZE_MAX,
        .is_ranged = needs_range(request),
        .range_offset = request->offset,
        .redirects_max = REDIRECTS_MAX,
        .inspect = is_worth_retrying,
        .done = on_web_response,
        .context = request,
    };
    request->source = &web->source;
    request->is_running = true;
    http_client_submit(web->client, &request->http);
    return 0;
}

static int pause_for_rate_limit(struct import_web *web, struct import_request *request, uint64_t pause_s)
{
    const uint64_t until_ms = request->ended_ms + pause_s * 1000;
    if (until_ms > node_now_ms() + CLI_SILENCE_MS) {
        cli_progress_hide(&web->source.cli->progress);
        cli_warn("%s: the server's rate limit is reached; waiting %" PRIu64 " s", web->source.name, pause_s);
    }
    return import_source_wait(request, until_ms);
}

int import_web_wait(struct import_web *web, struct import_request *request)
{
    const struct http_response *response = &request->http.response;
    unsigned pauses = 0;
    int code;
    while ((code = import_source_wait(request, 0)) == 0) {
        const uint64_t pause_s = requested_pause_s(response);
        if (pause_s > 0 && pause_s <= PAUSE_S_MAX && pauses++ < PAUSES_MAX)
            code = pause_for_rate_limit(web, request, pause_s);
        else if (request->shortcut.size == 0 || response->status / 100 != 4)
            break;
        else if (is_same_text(&request->shortcut, &web->shortcut)) /* The signed URL has expired. */
            replica_buffer_clear(&web->shortcut);
        if (code != 0 || (code = import_web_start(web, request)) != 0)
            break;
    }
    if (code == 0 && response->foreign_url != NULL && is_same_text(&request->address, &web->probed))
        replace_text(&web->shortcut, response->foreign_url);
    return code;
}

int import_web_probe(struct import_web *web, struct import_request *request)
{
    int code;
    replace_text(&web->probed, http_format_text(&request->address));
    replica_buffer_clear(&web->shortcut);
    request->sink = (struct http_data){.kind = HTTP_DATA_MEMORY, .memory = &web->first_byte, .size = 1};
    code = import_web_start(web, request);
    return code == 0 ? import_web_wait(web, request) : code;
}

static bool has_listed_size(const struct import_request *request)
{
    const struct http_response *response = &request->http.response;
    struct http_range range;
    if (request->item == NULL || request->item->size == IMPORT_SIZE_UNKNOWN)
        return true;
    if (response->status != 206)
        return response->size == request->item->size;
    return response->size == request->sink.size && http_response_range(response, &range) &&
           (range.total == request->item->size || range.total == UINT64_MAX);
}

int import_web_check(struct import_web *web, const struct import_request *request, const char *about)
{
    const struct http_request *http = &request->http;
    const unsigned status = http->response.status;
    struct cli *cli = web->source.cli;
    struct http_range range;
    if (status == 200 && http_response_range(&http->response, &range) && range.size != range.total)
        return import_report_fail(cli, CLI_FAILED,
                                  "%s: the server sent a part of the file as if it were the whole", about);
    if (status == 200 && http->is_ranged && http->failure == HTTP_PROTOCOL)
        return import_report_fail(
            cli, CLI_FAILED,
            "%s: the server ignores range requests, which this import needs; use another mirror", about);
    if (status / 100 == 2 && status != 200 && status != 206)
        return import_report_fail(
            cli, CLI_FAILED, "%s: the server answered HTTP %u instead of sending the file", about, status);
    if (http->failure != HTTP_OK)
        return import_report_fail(
            cli, http->failure == HTTP_NETWORK ? CLI_UNAVAILABLE : CLI_FAILED, "%s: %s%s", about,
            http->message,
            http->failure == HTTP_TLS ? "; SSL_CERT_FILE names the certificates to trust" : "");
    if (status == 401 || status == 403)
        return import_report_fail(cli, CLI_DENIED, "%s: the server denies access (HTTP %u)", about, status);
    if (http_client_is_transient(status))
        return import_report_fail(cli, CLI_UNAVAILABLE,
                                  "%s: the server is unavailable (HTTP %u); try again later", about, status);
    if (status != 200 && status != 206)
        return import_report_fail(cli, CLI_FAILED, "%s: the server answered HTTP %u; check the address",
                                  about, status);
    return has_listed_size(request) ? 0 : import_source_fail_changed(&web->source, request->item);
}

void import_web_release(struct import_request *request)
{
    http_client_cancel(&request->http);
    import_source_drain(request);
    http_response_close(&request->http.response);
}
