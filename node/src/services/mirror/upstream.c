#include "services/mirror/upstream.h"

#include "platform/http/blocking.h"
#include "platform/http/format.h"

#define REDIRECTS_MAX 5
#define PAGES_MAX     1000

static const struct http_options QUICK = {.attempts = 1, .stall_ms = 3000, .attempt_ms = 30000};
static const struct http_options PATIENT = {
    .attempts = 3, .stall_ms = 8000, .attempt_ms = 60000, .retry_ms = 5000};

bool mirror_upstream_perform(struct mirror *mirror, const struct http_options *options,
                             struct http_request *request, const char *authorization, const atomic_bool *stop,
                             struct mirror_failure *ret_failure)
{
    const struct http_header header = {"Authorization", authorization};
    const struct http_response *response = &request->response;
    request->method = "GET";
    request->headers = &header;
    request->headers_n = authorization[0] != '\0';
    request->redirects_max = REDIRECTS_MAX;
    http_blocking_perform(options, request, stop);
    request->headers = NULL;
    mirror->counters.upstream_requests += request->traffic.requests;
    if (request->failure != HTTP_OK)
        return mirror_failure_set(ret_failure, 502, "the Hub is unavailable: %s", request->message);
    /* Another host has not seen the token, so it may deliver file data, but decides nothing about a repository. */
    if (response->foreign_url != NULL && (!request->is_ranged || !http_response_is_success(response)))
        return mirror_failure_set(ret_failure, 502,
                                  "the Hub redirected to another host, which answered with HTTP %u",
                                  response->status);
    if (response->status == 200 || response->status == 206)
        return true;
    if (response->status == 429)
        return mirror_failure_set(ret_failure, 429, "the Hub's rate limit is reached; try again later");
    if (hub_answer_refusal(response) == HUB_REFUSAL_OTHER)
        return mirror_failure_set(ret_failure, 502, "the Hub is unavailable: it answered with HTTP %u",
                                  response->status);
    return mirror_failure_refuse(ret_failure, response->status, hub_answer_refusal(response));
}

/* In JSON, a line break can only be white space. */
static bool append_page(struct replica_buffer *body, struct replica_buffer *page,
                        struct mirror_failure *ret_failure)
{
    if (body->size + page->size >= MIRROR_DOCUMENT_MAX)
        return mirror_failure_set(ret_failure, 502,
                                  "the repository has too many files for the endpoint; use `remora import`");
    for (size_t i = 0; i < page->size; i++)
        if (page->data[i] == '\n')
            page->data[i] = ' ';
    http_format(body, "%s\n", http_format_text(page));
    return !body->failed || mirror_failure_no_memory(ret_failure);
}

bool mirror_upstream_get(struct mirror *mirror, struct replica_buffer *url, const char *authorization,
                         bool has_fallback, struct replica_buffer *ret_body,
                         struct mirror_failure *ret_failure)
{
    bool ok = true, more = true;
    for (unsigned pages = 0; ok && more && pages < PAGES_MAX; pages++) {
        struct http_request request = {.url = http_format_text(url), .body_max = HUB_ANSWER_SIZE_MAX};
        ok = (!url->failed || mirror_failure_no_memory(ret_failure)) &&
             mirror_upstream_perform(mirror, has_fallback ? &QUICK : &PATIENT, &request, authorization,
                                     &mirror->is_stopping, ret_failure) &&
             append_page(ret_body, &request.response.body, ret_failure);
        more = ok && hub_answer_next_page(&request.response, url);
        http_response_close(&request.response);
    }
    if (more)
        ok = mirror_failure_set(ret_failure, 502, "the Hub's listing has more than %d pages", PAGES_MAX);
    if (!ok)
        replica_buffer_close(ret_body);
    replica_buffer_close(url);
    return ok;
}
