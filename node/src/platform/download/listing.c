#include "platform/download/listing.h"

#include "platform/http/format.h"
#include "replica/error.h"
#include "replica/number.h"

#define PAGES_MAX 100000 /* ends a server's endless chain of pages. In a bucket, only empty pages count. */

/* Buckets */

struct page_request {
    struct s3_request s3;
    struct node_loop *loop; /* while the request is running */
};

static void on_page(struct s3_request *s3)
{
    struct page_request *request = s3->context;
    node_loop_stop(request->loop);
    request->loop = NULL;
}

static void request_page(struct download_listing *listing, const char *prefix, const char *token,
                         struct page_request *request)
{
    *request = (struct page_request){.s3 = {.operation = S3_LIST,
                                            .bucket = listing->bucket,
                                            .key = prefix,
                                            .delimiter = listing->is_shallow ? "/" : NULL,
                                            .token = token,
                                            .outlasts_throttling = true,
                                            .done = on_page,
                                            .context = request},
                                     .loop = listing->downloader->loop};
    s3_client_submit(listing->client, &request->s3);
}

static void await_page(struct download_listing *listing, struct page_request *request)
{
    while (request->loop != NULL) {
        listing->downloader->awaits_login = s3_client_awaits_login(&request->s3);
        if (!download_step(listing->downloader))
            s3_client_cancel(&request->s3);
    }
    listing->downloader->awaits_login = false;
    listing->has_used_credentials |= s3_client_is_signed(&request->s3);
}

static int visit_object(struct download_listing *listing, const char *prefix, struct s3_entry *entry,
                        download_listing_object_fn visit)
{
    const size_t n = strlen(entry->key), prefix_n = strlen(prefix);
    const bool is_directory = entry->size == 0 && entry->key[n - 1] == '/';
    if ((entry->is_prefix && !listing->is_shallow) || strncmp(entry->key, prefix, prefix_n) != 0)
        return s3_error_set(&listing->error, S3_E_PROTOCOL,
                            "%s%s/%s: the server's listing has the invalid entry \"%s\"",
                            s3_client_scheme(listing->client), listing->bucket->name, prefix, entry->key);
    if (entry->size == 0 && n == prefix_n)
        return 0;
    entry->key[n - is_directory] = '\0';
    return visit(listing->context, entry->key + prefix_n, is_directory, entry);
}

static int list_pages(struct download_listing *listing, const char *prefix, const char *asked,
                      download_listing_object_fn visit)
{
    struct page_request request;
    unsigned empty_pages = 0;
    int rv = 0;
    request_page(listing, asked, NULL, &request);
    await_page(listing, &request);
    while (request.s3.error.cause == S3_OK) {
        struct s3_page page = request.s3.result.page;
        const bool is_last = page.next_token == NULL;
        request.s3.result.page = (struct s3_page){0};
        if (!is_last) /* The server works on the next page while this one is visited. */
            request_page(listing, asked, page.next_token, &request);
        for (size_t i = 0; rv == 0 && i < page.entries_n; i++)
            rv = visit_object(listing, prefix, &page.entries[i], visit);
        for (size_t i = 0; i < page.unnamed_n; i++)
            listing->skip(listing->context, page.entries[page.entries_n + i].key);
        if (page.entries_n == 0 && ++empty_pages > PAGES_MAX)
            rv = s3_error_set(&listing->error, S3_E_PROTOCOL, "the server's listing of %s%s/%s does not end",
                              s3_client_scheme(listing->client), listing->bucket->name, prefix);
        if (rv == 0 && !listing->downloader->may_wait(listing->downloader->context))
            rv = REPLICA_E_CANCELLED;
        if (rv != 0)
            s3_client_cancel(&request.s3);
        await_page(listing, &request);
        s3_page_close(&page);
        if (is_last || rv != 0)
            return rv;
    }
    listing->error = request.s3.error;
    return s3_error_code(listing->error.cause);
}

int download_listing_bucket(struct download_listing *listing, const char *prefix,
                            download_listing_object_fn visit)
{
    struct replica_buffer asked = {0};
    int rv = REPLICA_E_NOMEM;

    if (listing->within == NULL)
        return list_pages(listing, prefix, prefix, visit);

    http_format(&asked, "%s%s", prefix, listing->within);
    if (!asked.failed)
        rv = list_pages(listing, prefix, http_format_text(&asked), visit);
    replica_buffer_close(&asked);
    return rv;
}

/* The Hub */

static int refuse_listing(struct download_listing *listing, enum hub_refusal refusal, const char *prohibition)
{
    struct hub_caller caller = {
        .repo = listing->repo, .prohibition = prohibition, .is_token_rejected = listing->is_token_rejected};
    char text[HUB_EXPLANATION_TEXT];

    if (listing->is_token_rejected || listing->downloader->authorization[0] != '\0')
        caller.token_source = listing->token_source;
    hub_answer_explain(refusal, &caller, text);
    s3_error_set(&listing->error, S3_E_OTHER, "%s", text);

    if (prohibition != NULL || (listing->is_token_rejected && refusal == HUB_REFUSAL_REPO))
        return REPLICA_E_DENIED;
    return refusal == HUB_REFUSAL_GATED  ? REPLICA_E_DENIED
           : refusal == HUB_REFUSAL_RATE ? REPLICA_E_UNAVAILABLE
                                         : REPLICA_E_NOTFOUND;
}

int download_listing_refuse(struct download_listing *listing, enum hub_refusal refusal)
{
    return refuse_listing(listing, refusal, NULL);
}

static int fetch_document(struct download_listing *listing, struct download *download)
{
    const struct http_request *http = &download->http;
    struct downloader *downloader = listing->downloader;

    download_start(downloader, download);
    enum download_outcome outcome = download_wait(download);
    if (downloader->authorization[0] != '\0' && hub_answer_rejects_token(&http->response)) {
        listing->is_token_rejected = true;
        downloader->authorization = "";
        download_start(downloader, download);
        outcome = download_wait(download);
    }

    if (outcome == DOWNLOAD_OK || outcome == DOWNLOAD_STOPPED)
        return outcome == DOWNLOAD_OK ? 0 : REPLICA_E_CANCELLED;
    if (hub_answer_refusal(&http->response) == HUB_REFUSAL_RATE)
        downloader->paused_until_ms =
            node_now_ms() + replica_min(http_response_pause_s(&http->response), HUB_PAUSE_S_MAX) * 1000;
    if (hub_answer_refusal(&http->response) != HUB_REFUSAL_OTHER)
        return refuse_listing(listing, hub_answer_refusal(&http->response),
                              hub_answer_prohibition(&http->response));
    s3_error_set(&listing->error, S3_E_OTHER, "%s%s", http->message,
                 http->failure == HTTP_TLS ? "; SSL_CERT_FILE names the certificates to trust" : "");
    return outcome == DOWNLOAD_UNAVAILABLE ? REPLICA_E_UNAVAILABLE
           : outcome == DOWNLOAD_DENIED    ? REPLICA_E_DENIED
                                           : REPLICA_E_IO;
}

static int fail_malformed(struct download_listing *listing)
{
    return s3_error_set(&listing->error, S3_E_PROTOCOL,
                        "the response of %s is not that of a Hub; check HF_ENDPOINT", listing->endpoint);
}

int download_listing_pin(struct download_listing *listing, const char *revision,
                         struct hub_revision *ret_pinned)
{
    struct download download = {0};
    const struct replica_buffer *body = &download.http.response.body;
    hub_repo_api_url(&download.url, listing->endpoint, listing->repo, "revision", revision);
    int rv = fetch_document(listing, &download);
    if (rv == 0 && (hub_answer_revision(body->data, body->size, ret_pinned) != 0 ||
                    (hub_repo_is_hex(revision, HUB_SHA1_HEX) && strcmp(revision, ret_pinned->commit) != 0)))
        rv = fail_malformed(listing);
    download_close(&download);
    return rv;
}

int download_listing_hub(struct download_listing *listing, const char *commit,
                         int (*visit)(void *context, const struct hub_entry *entry))
{
    struct download download = {0};
    const struct http_response *response = &download.http.response;
    unsigned pages = 0;
    int rv;
    hub_repo_subtree_url(&download.url, listing->endpoint, listing->repo, commit,
                         listing->within != NULL ? listing->within : "");
    if (listing->is_shallow) {
        download.url.size = strcspn(http_format_text(&download.url), "?");
        http_format(&download.url, "?recursive=false");
    }
    do {
        rv = fetch_document(listing, &download);
        if (rv == 0 && listing->repo->type == HUB_BUCKET)
            rv = hub_answer_bucket_tree(response->body.data, response->body.size, visit, listing->context);
        else if (rv == 0)
            rv = hub_answer_tree(response->body.data, response->body.size, visit, listing->context);
        if (rv == REPLICA_E_MALFORMED || ++pages > PAGES_MAX)
            rv = fail_malformed(listing);
    } while (rv == 0 && hub_answer_next_page(response, &download.url));
    download_close(&download);
    return rv;
}
