#include "services/mirror/upstream.h"

#include "platform/http/format.h"
#include "platform/http/url.h"

#include <sys/param.h>

#define SMALL_MAX (256u << 10) /* one to three pages of a listing */
#define PAGES_MAX 1000

static const struct http_options QUICK = {.attempts = 1, .stall_ms = 3000, .attempt_ms = 30000};
static const struct http_options PATIENT = {
    .attempts = 3, .stall_ms = 8000, .attempt_ms = 60000, .retry_ms = 5000};

static bool is_serving(void *mirror)
{
    return !((const struct mirror *)mirror)->is_stopping;
}

bool mirror_upstream_open(struct mirror *mirror, const struct http_options *options,
                          const char *authorization, struct downloader *ret_downloader,
                          struct mirror_failure *ret_failure)
{
    *ret_downloader = (struct downloader){.options = *options,
                                          .authorization = authorization,
                                          .is_token_optional = true,
                                          .patience_ms = options->retry_ms,
                                          .may_wait = is_serving,
                                          .context = mirror,
                                          .requests = &mirror->counters.upstream_requests,
                                          .bytes = &mirror->counters.upstream_bytes};
    return download_init_downloader(ret_downloader) == 0 || mirror_failure_no_memory(ret_failure);
}

bool mirror_upstream_wait(struct download *download, struct mirror_failure *ret_failure)
{
    const enum download_outcome outcome = download_wait(download);
    const struct http_response *response = &download->http.response;
    const bool is_file = download->sink.kind != HTTP_DATA_NONE;
    enum hub_refusal refusal;
    struct http_url target = {0};
    if (outcome == DOWNLOAD_STOPPED)
        return mirror_failure_set(ret_failure, 503, "the node is stopping");
    /* Another host has not seen the token, so it may deliver file data, but decides nothing about a repository. */
    if (response->foreign_url != NULL && !is_file) {
        (void)http_url_parse(response->foreign_url, &target);
        return mirror_failure_set(
            ret_failure, 502,
            "the upstream redirects to %s://%s; if you trust that host, set --hub-upstream to it",
            target.tls ? "https" : "http", target.authority);
    }
    if (outcome == DOWNLOAD_OK)
        return true;
    if (response->status == 429 || (response->status == 503 && is_file)) {
        mirror_failure_refuse(ret_failure, 429, HUB_REFUSAL_RATE);
        ret_failure->pause_s = (uint32_t)MIN(http_response_pause_s(response), UINT32_MAX);
        return false;
    }
    refusal = hub_answer_refusal(response);
    if (refusal == HUB_REFUSAL_OTHER)
        return mirror_failure_set(ret_failure, 502, "the Hub is unavailable: %s", download->http.message);
    return mirror_failure_refuse(ret_failure, response->status, refusal);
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

bool mirror_upstream_get(struct mirror *mirror, struct mirror_request request,
                         struct replica_buffer *ret_body, struct mirror_failure *ret_failure)
{
    struct downloader downloader;
    struct download page = {.url = request.url, .form = request.form};
    bool ok = mirror_upstream_open(mirror, request.has_fallback ? &QUICK : &PATIENT, request.authorization,
                                   &downloader, ret_failure);
    bool more = ok;
    downloader.is_token_optional = !request.tests_token;
    for (unsigned pages = 0; more && pages < PAGES_MAX; pages++) {
        download_start(&downloader, &page);
        ok = mirror_upstream_wait(&page, ret_failure) &&
             append_page(ret_body, &page.http.response.body, ret_failure);
        more = ok && hub_answer_next_page(&page.http.response, &page.url);
        if (more && request.must_be_small && ret_body->size > SMALL_MAX)
            more = ok = mirror_failure_set(ret_failure, MIRROR_NOT_SMALL, "the listing is large");
    }
    if (more)
        ok = mirror_failure_set(ret_failure, 502, "the Hub's listing has more than %d pages", PAGES_MAX);
    if (!ok)
        replica_buffer_close(ret_body);
    download_close(&page);
    download_close_downloader(&downloader);
    return ok;
}
