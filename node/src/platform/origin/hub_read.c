/* Reads and resolutions on the Hub.
 *
 *   a read        READING_LINK if it has an acceptable link, and else READING_FILE, which follows redirects
 *   a resolution  RESOLVING, a HEAD of the file. A test of the result goes on with READING_LINK, and after a
 *                 refusal with READING_FILE: if only that works, the server signs each URL for one request.
 *
 * The URL of a repository's file names a commit, which fixes the version. The CDN's ETags are not the listed
 * ids, so a response is checked by its size, and by its commit if it names one. A bucket has no commits. Only
 * the Hub's redirect proves the version there, so a read without a link begins with RESOLVING.
 *
 * Invariant: the token goes only to the Hub's own URLs for the file that is read. */
#include "platform/origin/hub.h"

#include "platform/http/format.h"
#include "platform/http/url.h"
#include "replica/number.h"

#include <assert.h>
#include <errno.h>

#define REDIRECTS_MAX 10

static void send_request(struct origin_read *read);

static struct origin_hub *hub_of(const struct origin_read *read)
{
    return (struct origin_hub *)read->client;
}

static bool is_in_bucket(const struct origin_read *read)
{
    return hub_of(read)->repo.type == HUB_BUCKET;
}

static void finish_read(struct origin_read *read)
{
    struct origin_hub_read *state = read->state;

    http_response_close(&state->http.response);
    http_format_wipe(&state->url);
    replica_buffer_close(&state->held);
    if (!state->is_resolution || read->error.cause != S3_OK)
        http_format_wipe(&read->new_link);
    origin_read_end(read);
}

/* URLs */

static void append_path(const struct origin_read *read, struct replica_buffer *out)
{
    const char *directory = hub_of(read)->directory;

    if (directory[0] != '\0')
        http_format(out, "%s/", directory);
    http_format(out, "%s", read->object->key);
}

static void aim_at_file(struct origin_read *read)
{
    const struct origin_hub *hub = hub_of(read);
    struct origin_hub_read *state = read->state;
    struct replica_buffer path = {0};

    append_path(read, &path);
    replica_buffer_clear(&state->url);
    hub_repo_file_url(&state->url, hub->settings.endpoint, &hub->repo, read->object->revision,
                      http_format_text(&path));
    state->url.failed |= path.failed;
    state->is_foreign = false;
    replica_buffer_close(&path);
}

/* The Hub serves the files that are not in LFS from such a path on its own host. */
static bool is_cache_of_file(const struct origin_read *read, const struct http_url *url)
{
    struct replica_buffer expected = {0}, found = {0};

    hub_repo_cache_path(&expected, &hub_of(read)->repo, read->object->revision);
    append_path(read, &expected);
    http_format(&found, "%.*s", (int)strcspn(url->rest, "?#"), url->rest);

    const bool is_same = !expected.failed && !found.failed && http_url_decode_path((char *)found.data) == 0 &&
                         strcmp(http_format_text(&expected), http_format_text(&found)) == 0;
    replica_buffer_close(&expected);
    replica_buffer_close(&found);
    return is_same;
}

enum target {
    TARGET_INVALID,
    TARGET_HUB,      /* Any other path of the Hub could be a private file that this node's token may read. */
    TARGET_CACHE,    /* the Hub's own copy of the file */
    TARGET_CDN,      /* with TLS, or on the machine of an endpoint without it */
    TARGET_INSECURE, /* It could be a service that trusts this machine, such as that of its metadata. */
};

static enum target classify_target(const struct origin_read *read, const char *text)
{
    struct http_url endpoint, url;

    if (http_url_parse(hub_of(read)->settings.endpoint, &endpoint) != 0 || http_url_parse(text, &url) != 0)
        return TARGET_INVALID;
    if (http_url_same_origin(&endpoint, &url))
        return is_cache_of_file(read, &url) ? TARGET_CACHE : TARGET_HUB;
    if (url.tls)
        return TARGET_CDN;
    if (endpoint.tls)
        return TARGET_INVALID;

    const bool is_local = http_url_is_loopback(&endpoint) && http_url_is_loopback(&url);
    return is_local || strcmp(endpoint.host, url.host) == 0 ? TARGET_CDN : TARGET_INSECURE;
}

static void read_link(struct origin_read *read, const char *link)
{
    struct origin_hub_read *state = read->state;

    state->stage = ORIGIN_HUB_READING_LINK;
    state->is_foreign = classify_target(read, link) != TARGET_CACHE;
    replica_buffer_clear(&state->url);
    http_format(&state->url, "%s", link);
    send_request(read);
}

static void read_file(struct origin_read *read)
{
    struct origin_hub_read *state = read->state;

    state->stage = ORIGIN_HUB_READING_FILE;
    aim_at_file(read);
    send_request(read);
}

static void resolve_file(struct origin_read *read)
{
    struct origin_hub_read *state = read->state;

    state->stage = ORIGIN_HUB_RESOLVING;
    aim_at_file(read);
    send_request(read);
}

/* Bodies, on a thread of the HTTP client */

static bool names_other(const struct http_response *response, const char *header, const char *listed)
{
    const char *value = http_response_header(response, header);

    return value != NULL && strcmp(value, listed) != 0;
}

/* What a response of the Hub itself, which may be a redirect, says about the version. */
static enum origin_verdict judge_version(const struct origin_read *read, const struct http_response *response)
{
    const struct replica_origin_object *object = read->object;

    if (!is_in_bucket(read))
        return names_other(response, "X-Repo-Commit", object->revision) ? ORIGIN_OTHER_VERSION
                                                                        : ORIGIN_LISTED;
    if (http_response_header(response, "X-Xet-Hash") == NULL)
        return ORIGIN_UNPROVEN;
    return names_other(response, "X-Xet-Hash", object->version) ? ORIGIN_OTHER_VERSION : ORIGIN_LISTED;
}

static enum origin_verdict judge_body(const struct origin_read *read, uint64_t size)
{
    const struct origin_hub_read *state = read->state;
    const struct http_response *response = &state->http.response;
    const bool is_bucket_link = is_in_bucket(read) && state->stage == ORIGIN_HUB_READING_LINK;
    const enum origin_verdict verdict = is_bucket_link ? ORIGIN_LISTED : judge_version(read, response);

    /* A version never changes its size, so such a body is something else, such as a proxy's page. */
    if (verdict == ORIGIN_LISTED && size != read->object->size)
        return ORIGIN_UNPROVEN;
    return verdict;
}

/* A proxy may send a whole file in chunks, without its size. The HTTP client limits it to the range. */
static int receive_body(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct origin_read *read = context;
    struct origin_hub_read *state = read->state;
    const struct http_response *response = &state->http.response;

    if (at == 0) {
        const uint64_t size = origin_read_stated_size(response);

        state->is_holding = size == UINT64_MAX && response->status == 200;
        if (!state->is_holding)
            read->verdict = judge_body(read, size);
    }

    if (!state->is_holding)
        return origin_read_write(read, state->http.range_offset + at, bytes, n);
    return replica_buffer_append(&state->held, bytes, n) == 0 ? 0 : ENOMEM;
}

static void release_body(struct origin_read *read)
{
    struct origin_hub_read *state = read->state;

    assert(state->http.range_offset == 0);

    if (!http_response_has_known_end(&state->http.response)) {
        read->verdict = ORIGIN_UNPROVEN;
        return;
    }

    read->verdict = judge_body(read, state->held.size);
    const int error = origin_read_write(read, 0, state->held.data, state->held.size);
    if (error != 0)
        origin_read_fail(read, S3_E_LOCAL, "cannot store the download: %s", http_data_error_text(error));
}

/* The pause that the Hub itself asks for, or 0. It rounds the time down. */
static uint32_t requested_pause_ms(const struct origin_hub_read *state, bool has_left_hub)
{
    const struct http_response *response = &state->http.response;
    const uint64_t seconds = http_response_pause_s(response);

    if (state->is_foreign || has_left_hub || response->status != 429 || seconds == 0)
        return 0;
    return (uint32_t)(replica_min(seconds, HUB_PAUSE_S_MAX) + 1) * 1000;
}

/* Returns whether the HTTP client is to retry. A pause concerns all requests, so the caller takes it. */
static bool inspect_response(struct http_request *http)
{
    struct origin_read *read = http->context;
    const struct origin_hub_read *state = read->state;

    if (state->is_holding)
        release_body(read);
    return http_client_is_transient(http->response.status) &&
           requested_pause_ms(state, http->internal.left_origin) == 0;
}

/* Failures */

static enum s3_cause cause_of_failure(enum http_failure failure)
{
    switch (failure) {
    case HTTP_CANCELLED:
        return S3_E_CANCELLED;
    case HTTP_NETWORK:
        return S3_E_UNAVAILABLE;
    case HTTP_PROTOCOL:
        return S3_E_PROTOCOL;
    case HTTP_TLS:
        return S3_E_TLS;
    default:
        return S3_E_LOCAL;
    }
}

static void explain_refusal(struct origin_read *read, enum hub_refusal refusal)
{
    struct origin_hub *hub = hub_of(read);
    const struct origin_hub_read *state = read->state;
    struct hub_caller caller = {.repo = &hub->repo,
                                .prohibition = hub_answer_prohibition(&state->http.response),
                                .is_token_rejected = hub->is_token_rejected};
    enum s3_cause cause = S3_E_UNAVAILABLE;
    char text[HUB_EXPLANATION_TEXT];

    if (refusal == HUB_REFUSAL_REVISION || refusal == HUB_REFUSAL_ENTRY)
        cause = S3_E_NO_OBJECT;
    if (refusal == HUB_REFUSAL_REPO || refusal == HUB_REFUSAL_GATED) {
        cause = hub->is_token_rejected ? S3_E_EXPIRED : S3_E_NO_PERMISSION;
        hub->base.is_outdated = true; /* The token's file may have changed. */
        read->is_origin_refused = true;
    }

    if (hub->settings.bearer.size > 0)
        caller.token_source = hub->settings.token_source;
    hub_answer_explain(refusal, &caller, text);
    origin_read_fail(read, cause, "%s (HTTP %u)", text, state->http.response.status);
}

/* Only the Hub itself can say that a file is gone or forbidden. Its CDN sometimes refuses a valid URL. */
static void explain_response(struct origin_read *read)
{
    const struct origin_hub_read *state = read->state;
    const struct http_request *http = &state->http;
    const struct http_response *response = &http->response;
    const bool has_left_hub = response->foreign_url != NULL;

    read->pause_ms = requested_pause_ms(state, has_left_hub);

    if (http->failure != HTTP_OK)
        origin_read_fail(read, cause_of_failure(http->failure), "%s", http->message);
    else if (state->is_foreign || has_left_hub)
        origin_read_fail(read, S3_E_UNAVAILABLE,
                         "the Hub's CDN refuses the URL that the Hub has signed (HTTP %u)", response->status);
    else if (response->status == 429 || hub_answer_is_own(response))
        explain_refusal(read, hub_answer_refusal(response));
    else
        origin_read_fail(read, S3_E_UNAVAILABLE, "the Hub, or a proxy before it, fails the request (HTTP %u)",
                         response->status);
}

static bool is_delivered(const struct http_request *http)
{
    return http->failure == HTTP_OK &&
           (http_response_is_success(&http->response) || http->response.status == 416);
}

/* Whether another link might work. A server that throttles would throttle that one too. */
static bool is_link_dead(const struct http_request *http)
{
    if (http->failure != HTTP_OK)
        return http->failure == HTTP_NETWORK || http->failure == HTTP_TLS;
    return !is_delivered(http) && http->response.status != 429;
}

/* Stages */

static void body_received(struct origin_read *read)
{
    const struct origin_hub_read *state = read->state;
    const bool is_refused = state->stage == ORIGIN_HUB_READING_LINK && is_link_dead(&state->http);

    if (is_refused && state->is_resolution && !is_in_bucket(read)) {
        http_format_wipe(&read->new_link);
        read_file(read);
        return;
    }

    if (!is_delivered(&state->http))
        explain_response(read);

    const bool has_given_link = !state->is_resolution && read->new_link.size == 0;
    read->is_link_refused = is_refused && has_given_link && !read->is_origin_refused;
    finish_read(read);
}

/* new_link has the result, and is empty if the server sends the file itself. */
static void use_resolution(struct origin_read *read)
{
    const struct origin_hub_read *state = read->state;
    const bool is_done = state->is_resolution && (read->link == NULL || read->new_link.size == 0);

    if (read->new_link.failed)
        s3_error_no_memory(&read->error);

    if (read->verdict != ORIGIN_LISTED || read->error.cause != S3_OK || is_done)
        finish_read(read);
    else if (read->new_link.size > 0)
        read_link(read, http_format_text(&read->new_link));
    else
        read_file(read);
}

static void locate_redirect(const struct origin_hub_read *state, const char *location,
                            struct replica_buffer *out)
{
    const char *url = http_format_text(&state->url);
    struct http_url base;

    if (location[0] == '/' && location[1] != '/' && http_url_parse(url, &base) == 0)
        http_format(out, "%.*s", (int)(base.rest - url), url);
    http_format(out, "%s", location);
}

static void follow_redirect(struct origin_read *read, const char *location)
{
    struct origin_hub_read *state = read->state;

    locate_redirect(state, location, &read->new_link);
    const enum target target = classify_target(read, http_format_text(&read->new_link));

    /* The repository was renamed. */
    if (target == TARGET_HUB && state->redirects++ < REDIRECTS_MAX) {
        http_format_wipe(&state->url);
        state->url = read->new_link;
        read->new_link = (struct replica_buffer){0};
        send_request(read);
        return;
    }

    if (target == TARGET_HUB || target == TARGET_INVALID)
        replica_buffer_clear(&read->new_link);
    read->verdict = judge_version(read, &state->http.response);
    use_resolution(read);
}

static void head_received(struct origin_read *read)
{
    const struct origin_hub_read *state = read->state;
    const struct http_response *response = &state->http.response;
    const char *location = http_response_header(response, "Location");
    const bool is_answered = state->http.failure == HTTP_OK && !http_client_is_transient(response->status);

    if (is_answered && response->status / 100 == 3 && location != NULL) {
        follow_redirect(read, location);
    } else if (is_answered && (http_response_is_success(response) || !hub_answer_is_own(response))) {
        /* A mirror may send the file itself, or refuse the method. The GET is then judged. */
        read->verdict = ORIGIN_LISTED;
        use_resolution(read);
    } else {
        explain_response(read);
        finish_read(read);
    }
}

/* Requests */

static void response_ended(struct http_request *http)
{
    struct origin_read *read = http->context;
    const struct origin_hub_read *state = read->state;

    read->traffic.requests += http->traffic.requests;
    read->traffic.retries += http->traffic.retries;
    read->traffic.bytes_received += http->traffic.bytes_received;

    if (http->failure == HTTP_OK && http->headers_n > 0 && hub_answer_rejects_token(&http->response)) {
        hub_of(read)->is_token_rejected = true;
        send_request(read);
    } else if (state->stage == ORIGIN_HUB_RESOLVING) {
        head_received(read);
    } else {
        body_received(read);
    }
}

static bool prepare_attempt(struct http_request *http)
{
    struct origin_read *read = http->context;
    struct origin_hub_read *state = read->state;

    if (!http->is_ranged)
        return !state->url.failed;

    const struct origin_range range = origin_read_begin_attempt(read);
    http->range_offset = range.offset;
    http->sink = (struct http_data){.kind = HTTP_DATA_STREAM,
                                    .size = range.size,
                                    .write = receive_body,
                                    .count_awaited = origin_read_count_awaited,
                                    .context = read};
    state->is_holding = false;
    replica_buffer_clear(&state->held);
    return !state->url.failed;
}

/* A redirect never leaves TLS, but a link without it could lead anywhere. */
static unsigned count_redirects(const struct origin_read *read)
{
    const struct origin_hub_read *state = read->state;
    struct http_url url;

    if (state->stage == ORIGIN_HUB_READING_FILE)
        return REDIRECTS_MAX;
    if (state->is_foreign && http_url_parse(http_format_text(&state->url), &url) == 0 && url.tls)
        return REDIRECTS_MAX;
    return 0;
}

static void send_request(struct origin_read *read)
{
    const struct origin_hub *hub = hub_of(read);
    struct origin_hub_read *state = read->state;
    const bool is_head = state->stage == ORIGIN_HUB_RESOLVING;
    const bool has_token = hub->settings.bearer.size > 0 && !hub->is_token_rejected && !state->is_foreign;

    read->verdict = ORIGIN_NO_BODY;
    state->authorization = (struct http_header){"Authorization", http_format_text(&hub->settings.bearer)};

    http_response_close(&state->http.response);
    state->http = (struct http_request){.method = is_head ? "HEAD" : "GET",
                                        .url = http_format_text(&state->url),
                                        .headers = &state->authorization,
                                        .headers_n = has_token,
                                        .is_ranged = !is_head,
                                        .redirects_max = count_redirects(read),
                                        .throttles = read->throttles,
                                        .prepare = prepare_attempt,
                                        .inspect = inspect_response,
                                        .done = response_ended,
                                        .context = read};
    http_client_submit(hub->http, &state->http);
}

void origin_hub_read(struct origin_read *read)
{
    enum target target = TARGET_INVALID;

    if (read->link != NULL)
        target = classify_target(read, read->link);

    read->relies_on_link = target == TARGET_CDN;
    if (target == TARGET_CDN || target == TARGET_CACHE)
        read_link(read, read->link);
    else if (is_in_bucket(read))
        resolve_file(read);
    else
        read_file(read);
}

void origin_hub_read_resolve(struct origin_read *read)
{
    struct origin_hub_read *state = read->state;

    state->is_resolution = true;
    resolve_file(read);
}

void origin_hub_read_cancel(struct origin_read *read)
{
    struct origin_hub_read *state = read->state;

    http_client_cancel(&state->http);
}
