#include "services/mirror/upstream.h"

#include "platform/http/format.h"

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
    enum hub_refusal refusal;
    if (outcome == DOWNLOAD_STOPPED)
        return mirror_failure_set(ret_failure, 503, "the node is stopping");
    /* Another host has not seen the token, so it may deliver file data, but decides nothing about a repository. */
    if (response->foreign_url != NULL && download->sink.kind == HTTP_DATA_NONE)
        return mirror_failure_set(ret_failure, 502,
                                  "the Hub redirected to another host, which answered with HTTP %u",
                                  response->status);
    if (outcome == DOWNLOAD_OK)
        return true;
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

bool mirror_upstream_get(struct mirror *mirror, struct replica_buffer *url, const char *authorization,
                         bool has_fallback, struct replica_buffer *ret_body,
                         struct mirror_failure *ret_failure)
{
    struct downloader downloader;
    struct download page = {.url = *url};
    bool ok = mirror_upstream_open(mirror, has_fallback ? &QUICK : &PATIENT, authorization, &downloader,
                                   ret_failure);
    bool more = ok;
    for (unsigned pages = 0; more && pages < PAGES_MAX; pages++) {
        download_start(&downloader, &page);
        ok = mirror_upstream_wait(&page, ret_failure) &&
             append_page(ret_body, &page.http.response.body, ret_failure);
        more = ok && hub_answer_next_page(&page.http.response, &page.url);
    }
    if (more)
        ok = mirror_failure_set(ret_failure, 502, "the Hub's listing has more than %d pages", PAGES_MAX);
    if (!ok)
        replica_buffer_close(ret_body);
    download_close(&page);
    download_close_downloader(&downloader);
    return ok;
}
